//! The protocol side of the proxy: decodes what passes between a client and a broker, rewrites
//! broker addresses and injects faults. Pure.
//!
//! ```text
//! client -> framer -> tap (request) ------------> broker
//! client <- tap (response: rewrite, fault) <- framer <- broker
//! ```
//!
//! Frames are forwarded as the buffers that they were read into, unless a response has to change.
//! `cluster::proxy` has the sockets, and `engine::traffic` turns the observations into events.

mod aborted;
mod coordination;
pub mod errors;
mod fault;
mod framer;
mod login;
mod model;
mod namespace;
mod preconditions;
mod request;
mod response;
mod rules;
mod tap;
#[cfg(test)]
pub(crate) mod tests;

use bytes::Bytes;
use rand_chacha::ChaCha12Rng;
use rand_chacha::rand_core::SeedableRng;

pub use self::fault::Fault;
pub use self::framer::Framer;
pub use self::login::{Login, LoginPolicy};
pub use self::model::*;
pub use self::namespace::{Denial, NamespaceSpec};
pub use self::rules::{Rule, Rules};
pub use self::tap::{CloseReason, Tap, TapContext};
use chaos_common::clock::Moment;
use chaos_common::ids::ClientPhase;

/// Passes arbitrary bytes through a proxied connection, as requests and then as responses, and
/// returns how many frames came out. The first byte selects a fault and a namespace. This is the
/// entry point of the fuzzer.
#[doc(hidden)]
#[must_use]
pub fn fuzz(data: &[u8]) -> usize {
    let [choice, stream @ ..] = data else {
        return 0;
    };
    let mut rng = ChaCha12Rng::seed_from_u64(0);
    let mut tap = Tap::default();
    let namespace = (*choice >= 128).then(|| NamespaceSpec {
        existing_topics: ["orders".into()].into(),
        ..NamespaceSpec::with_prefix("fuzz-")
    });
    let mut view = ProxyView::new(ProxyHost::default(), namespace, None, true);
    let mut rules = Rules::new(
        fault::samples()
            .nth(usize::from(*choice % 64))
            .map(Rule::always)
            .as_slice(),
    );
    let mut context = TapContext {
        broker: chaos_common::ids::BrokerId(1),
        now: Moment(1),
        view: &mut view,
        rules: &mut rules,
        phase: &|| ClientPhase::Steady,
        rng: &mut rng,
        listener: &mut |_, _| Ok(1),
        observe: &mut |_: ProxyEvent<'_>| {},
    };
    let mut framer = Framer::new(data.len());
    let mut frames = Vec::new();
    let _ = stream
        .chunks(97)
        .try_for_each(|piece| framer.push(Bytes::copy_from_slice(piece), &mut frames));
    let mut responses = frames.split_off(frames.len().div_ceil(2)).into_iter();
    let forwarded = frames
        .into_iter()
        .map_while(|frame| tap.request(frame, &mut context).ok())
        .flatten()
        .count();
    forwarded
        + std::iter::from_fn(|| tap.next_response(|| responses.next(), &mut context).ok()?).count()
}
