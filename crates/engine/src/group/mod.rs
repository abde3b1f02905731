//! A producer group whose clients run in this process: one task per producer, and one client per
//! producer or per `share` producers.
//!
//! Schedule, keys, payloads and metrics are the same for every engine; only the [`client::Client`]
//! differs.

pub(crate) mod client;
pub(crate) mod handle;
mod records;
pub(crate) mod sender;
pub(crate) mod state;
#[cfg(test)]
mod tests;

use crate::EngineContext;
use crate::group::client::ClientFactory;
use crate::group::handle::RunningGroup;
use crate::group::state::Group;
use chaos_model::ProducerSpec;
use chaos_recording::event::Event;

pub(crate) fn start_group<M: ClientFactory>(
    spec: &ProducerSpec,
    context: &EngineContext,
    factory: M,
) -> RunningGroup<M> {
    context.events.emit(
        context.clock.now(),
        Event::GroupStarted {
            group: spec.name.clone(),
            warnings: Vec::new(),
        },
    );
    RunningGroup::start(Group::new(spec, context, factory), context.load_start)
}
