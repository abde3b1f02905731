//! Values that the tests of engines and workloads start from.

#![cfg_attr(not(test), allow(dead_code, reason = "other crates use only a part"))]

use super::*;
use crate::share::Share;
use crate::workload::{Starting, Workload};
use chaos_common::ids::BrokerId;
use chaos_model::LoadProfile;
use chaos_model::{Active, EngineKind, Load, RecordSpec};
use chaos_plan::Scenario;
use chaos_recording::event::RunStarted;

/// One native producer, `g`, that sends 100-byte records without keys to `orders` as fast as it
/// can.
pub(crate) fn group() -> ProducerSpec {
    ProducerSpec {
        name: "g".to_owned(),
        count: 1,
        engine: EngineKind::Native,
        share: None,
        topics: vec!["orders".into()],
        load: Load::Max,
        record: RecordSpec {
            size_bytes: 100,
            keys: None,
        },
        active: Active {
            from: Duration::ZERO,
            until: None,
        },
        ramp: Duration::ZERO,
        config: [].into(),
        bootstrap: None,
        profile: LoadProfile::default(),
        content: None,
        transaction: None,
    }
}

/// A context without brokers or an audit. `steady` begins at the origin of `events`.
pub fn context(clock: &Clock, load_start: Moment, events: EventSink) -> EngineContext {
    let clock = clock.clone();
    let security = Security::plaintext();
    let steady = events.origin();
    let ledger = Arc::new(Ledger::new(0));
    let generator = Arc::new(Generator::new());
    EngineContext {
        clock,
        bootstrap: Vec::new(),
        security,
        load_start,
        steady,
        seed: 7,
        events,
        ledger,
        worker: 0,
        generator,
        share: Share::default(),
        contents: Contents::new(),
        is_load_test: false,
    }
}

/// A plan's consumers and requesters, and its producers or each worker's share of them. All run on
/// the caller's runtime, and so in its virtual time.
pub fn on_this_runtime<'a>(plan: &'a Scenario, shares: &[Share]) -> Vec<Box<dyn Workload + 'a>> {
    let producers = || producers::workloads(plan).into_iter().map(Result::unwrap);
    let mut all: Vec<Box<dyn Workload + 'a>> = vec![
        Box::new(Local::Consumers(plan)),
        Box::new(Local::Requesters(plan)),
    ];
    if shares.is_empty() {
        all.extend(producers());
    }
    for (worker, share) in (1..).zip(shares) {
        all.extend(
            producers()
                .map(|group| Box::new(Local::Producers(plan, group, worker, share.clone())) as _),
        );
    }
    all
}

#[derive(Debug)]
enum Local<'a> {
    Consumers(&'a Scenario),
    Requesters(&'a Scenario),
    Producers(&'a Scenario, Box<dyn Workload + 'a>, u32, Share),
}

impl Workload for Local<'_> {
    fn describe(&self, _: &mut RunStarted) {}

    fn start<'a>(
        &'a self,
        brokers: &'a [(BrokerId, HostPort)],
        context: &'a EngineContext,
    ) -> Starting<'a> {
        Box::pin(async move {
            let work = match self {
                Self::Consumers(plan) => {
                    let state = |spec| {
                        consumers::ConsumerState::of(
                            plan,
                            spec,
                            Default::default(),
                            brokers,
                            context,
                        )
                    };
                    consumers::work(plan.consumers.iter().map(state).collect())
                }
                Self::Requesters(plan) => requesters::work(&plan.requesters, brokers, context),
                Self::Producers(plan, group, worker, share) => {
                    let generator = Arc::new(Generator::new());
                    let context = EngineContext {
                        events: context.events.of_worker(*worker),
                        worker: *worker,
                        generator,
                        share: share.clone(),
                        is_load_test: plan.is_load_test(),
                        ..context.clone()
                    };
                    return group.start(brokers, &context).await;
                }
            };
            let (handle, work) = work.split(context.clone());
            tokio::spawn(work);
            Ok(Box::new(handle) as _)
        })
    }
}
