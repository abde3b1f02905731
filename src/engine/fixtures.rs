//! Values that the tests of engines and workloads start from.

use super::*;
use crate::model::{Active, EngineKind, Load, RecordSpec};

/// One native producer, `g`, that sends 100-byte records without keys to `orders` as fast as it can.
pub(crate) fn group() -> ProducerGroup {
    ProducerGroup {
        name: "g".to_owned(),
        count: 1,
        engine: EngineKind::Native,
        share: None,
        topics: vec!["orders".into()],
        load: Load::Max,
        record: RecordSpec { size_bytes: 100, keys: None },
        active: Active { from: Duration::ZERO, until: None },
        ramp: Duration::ZERO,
        config: [].into(),
        bootstrap: None,
    }
}

/// A context without brokers or an audit. `steady` begins at the origin of `events`.
pub(crate) fn context(clock: &Clock, load_start: Moment, events: EventSink) -> EngineContext {
    let clock = clock.clone();
    let security = Security::plaintext();
    let steady = events.origin();
    let (ledger, generator) = (Arc::new(Ledger::new(0)), Arc::new(Generator::new()));
    EngineContext { clock, bootstrap: Vec::new(), security, load_start, steady, seed: 7, facts: events, ledger, worker: 0, generator }
}
