//! A producer group whose clients run in this process: one task per producer, and one client per producer or per `share` producers.
//!
//! Schedule, keys, payloads and metrics are the same for every engine; only the [`client::Client`] differs.

pub(crate) mod client;
pub(crate) mod handle;
mod records;
pub(crate) mod sender;
pub(crate) mod state;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use crate::engine::EngineContext;
use crate::engine::group::client::ClientFactory;
use crate::engine::group::handle::RunningGroup;
use crate::engine::group::state::{Group, RunSettings};
use crate::engine::recorder::GroupRecorder;
use crate::model::ProducerGroup;
use crate::record::event::Event;

pub(crate) fn start_group<M: ClientFactory>(spec: &ProducerGroup, context: &EngineContext, factory: M) -> RunningGroup<M> {
    context.facts.emit(context.clock.now(), Event::GroupStarted { group: spec.name.clone(), warnings: Vec::new() });
    let recorder = Arc::new(GroupRecorder::new(spec, context.facts.clone(), Arc::clone(&context.ledger), M::SUPPORTED));
    let settings = RunSettings {
        clock: context.clock.clone(),
        load_start: context.load_start,
        seed: context.seed,
        generator: Arc::clone(&context.generator),
    };
    RunningGroup::start(Group::new(spec, settings, recorder, factory), context.load_start)
}
