//! Runs a plan's load and audit against the programmed broker, in virtual time.

use std::sync::Arc;
use std::time::Duration;

use super::Recording;
use super::broker::{Broker, Program};
use crate::run::load::Load;
use crate::run::phases::PhaseMachine;
use crate::run::started;
use crate::run::stop::{Stop, StopCause};
use crate::ui::{Screen, Style};
use chaos_audit::ledger::RECORDS_MAX;
use chaos_audit::{Ledger, events, reader};
use chaos_cluster::RunId;
use chaos_common::clock::Clock;
use chaos_common::ids::{BrokerId, StepNumber};
use chaos_engine::generator::Generator;
use chaos_engine::share::{Division, Share};
use chaos_engine::{EngineContext, fixtures};
use chaos_plan::Scenario;
use chaos_recording::channel::{self, EventSink};
use chaos_recording::event::{Event, StepOutcome};
use chaos_recording::load_test::LoadEvent;
use chaos_recording::steps::{Effect, NodeEffect, Subject};
use chaos_recording::workers::{WorkerEnvelope, WorkerEvent};

const HEAD: &str = "name = 'p'\ncluster = { nodes = 1 }\ntopic = [{ name = 't', partitions = 1, \
                    replication = 1 }]\n";

#[derive(Default)]
pub(super) struct Experiment {
    /// The plan's clients and phases.
    pub(super) plan: String,
    /// Its stall is recorded as a step.
    pub(super) broker: Program,
    pub(super) workers: u32,
    /// Since the start of `steady`.
    pub(super) interrupted_after: Option<Duration>,
}

impl Experiment {
    pub(super) fn record(self) -> Recording {
        let plan = chaos_plan::read("p.toml", &format!("{HEAD}{}", self.plan))
            .unwrap_or_else(|problems| panic!("{problems}"))
            .plan;
        tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .start_paused(true)
            .build()
            .unwrap()
            .block_on(self.run(&plan))
    }

    async fn run(self, plan: &Scenario) -> Recording {
        let clock = Clock::real();
        let stop = Stop::without_panic_hook();
        let load_start = clock.now() + Duration::from_millis(100);
        let phases = PhaseMachine::start(plan.phases, !self.broker.stall_ms.is_empty(), load_start);
        let steady = phases.steady_at;
        let broker = Broker::start(self.broker.clone(), &clock, steady).await;
        let (sink, mut source) = channel::channel(steady, 0, channel::CAPACITY);
        let described = started::workloads(plan, &mut Vec::new()).unwrap();
        let run = started::event(
            plan,
            &described,
            &RunId::new("run-1").unwrap(),
            None,
            &[],
            clock.wall_time_of(steady),
        );
        // The plan lacks the step of a stall.
        let criteria = started::criteria(plan)
            .filter(|event| self.broker.stall_ms.is_empty() || LoadEvent::of(event).is_none());
        for event in [Event::RunStarted(Box::new(run))]
            .into_iter()
            .chain(criteria)
        {
            sink.emit(clock.now(), event);
        }
        let shares = if self.workers > 0 {
            Division::of(plan, self.workers).unwrap().workers
        } else {
            Vec::new()
        };
        emit_for_workers(
            &sink,
            &clock,
            &shares,
            |[producers, requesters, members]| WorkerEvent::Started {
                name: "w".to_owned(),
                producers,
                requesters,
                members,
                system_clock_offset_us: 0,
            },
        );
        let context = EngineContext {
            bootstrap: vec![broker.address.clone()],
            ledger: Arc::new(Ledger::new(RECORDS_MAX)),
            generator: Arc::new(Generator::new()),
            share: Share::default(),
            contents: Default::default(),
            is_load_test: plan.is_load_test(),
            ..fixtures::context(&clock, load_start, sink.clone())
        };
        let workloads = fixtures::on_this_runtime(plan, &shares);
        let workloads = Vec::from_iter(workloads.iter().map(|workload| &**workload));
        let screen = Screen::new(Style::Quiet, false, clock.clone());
        let brokers = vec![(BrokerId(1), broker.address.clone())];
        let load = Load {
            screen: &screen,
            stop: &stop,
            phases,
            workloads: &workloads,
            brokers,
            context: &context,
        };
        let interrupt = async {
            if let Some(after) = self.interrupted_after {
                clock.sleep_until(Some(steady + after)).await;
                stop.request(StopCause::Signal("SIGINT"));
            }
        };
        let never = tokio_util::sync::CancellationToken::new();
        tokio::join!(load.run_until(self.stall_step(&context), &never), interrupt)
            .0
            .unwrap();
        emit_for_workers(&sink, &clock, &shares, |_| WorkerEvent::Finished);
        if self.interrupted_after.is_none() {
            audit(&context).await;
        }
        sink.emit(
            clock.now(),
            Event::RunEnded {
                interrupted: self.interrupted_after.map(|_| "SIGINT".to_owned()),
                cause: Default::default(),
            },
        );
        Recording {
            events: std::iter::from_fn(|| source.try_next()).collect(),
            served: broker.served(),
        }
    }

    async fn stall_step(
        &self,
        EngineContext {
            clock,
            steady,
            events: sink,
            ..
        }: &EngineContext,
    ) {
        let at = |ms: i64| Some(*steady + Duration::from_millis(ms as u64));
        let step = StepNumber(1);
        let action = "pause".to_owned();
        let target = "1".to_owned();
        clock.sleep_until(at(self.broker.stall_ms.start)).await;
        let nodes = vec![BrokerId(1)];
        sink.emit(
            clock.now(),
            Event::StepRequested {
                step,
                parent: None,
                round: None,
                action,
                target,
                nodes,
                was_controller: None,
                effect: Effect::Fault(NodeEffect::Paused),
                subject: Subject::Cluster,
            },
        );
        sink.emit(clock.now(), Event::StepAcknowledged { step });
        sink.emit(
            clock.now(),
            Event::StepFinished {
                step,
                outcome: StepOutcome::Done,
                detail: String::new(),
            },
        );
        clock.sleep_until(at(self.broker.stall_ms.end)).await;
    }
}

/// The clock of worker N is accurate to N tenths of a millisecond.
fn emit_for_workers(
    sink: &EventSink,
    clock: &Clock,
    shares: &[Share],
    event: impl Fn([u32; 3]) -> WorkerEvent,
) {
    for (worker, share) in (1..).zip(shares) {
        let envelope = WorkerEnvelope {
            event: event(share.counts()),
            clock_error_us: 100 * u64::from(worker),
        };
        sink.of_worker(worker)
            .emit(clock.now(), Event::Worker(Box::new(envelope)));
    }
}

async fn audit(
    EngineContext {
        clock,
        bootstrap,
        security,
        ledger,
        events: sink,
        ..
    }: &EngineContext,
) {
    let job = reader::Job {
        clock: clock.clone(),
        security: security.clone(),
        brokers: reader::Brokers::Known([(BrokerId(1), bootstrap[0].clone())].into()),
        topics: ["t".into()].into(),
        within: Duration::from_secs(10),
    };
    let index = Arc::new(ledger.take());
    let reading = reader::read(&job, &index, &Arc::default()).await;
    let context = events::AuditContext {
        took: Duration::ZERO,
        refused: ledger.refused(),
        unidentified: Vec::new(),
    };
    for event in events::events(reading, &index, context) {
        sink.emit(clock.now(), event);
    }
}
