//! Wires up a run's clients, probes and steps for the duration of the load.

use std::sync::Arc;
use std::time::Duration;

use super::{ClusterSource, Run};
use crate::run::intake::Intake;
use crate::run::load::Load;
use crate::run::load_test::Observer;
use crate::run::phases::PhaseMachine;
use crate::run::repair_watch::RepairWatch;
use crate::run::steps::StepRecorder;
use crate::run::{RunError, brokers, handover, layers, load_test, scope, workers};
use crate::ui::colour::Tone;
use chaos_audit::Ledger;
use chaos_cluster::LinkProxy;
use chaos_cluster::runtime::Deployment;
use chaos_common::clock::{Moment, millis};
use chaos_engine::EngineContext;
use chaos_engine::generator::Generator;
use chaos_engine::worker::Fleet;
use chaos_engine::workload::Workload;
use chaos_member::control::Control;
use chaos_model::WatchSpec;
use chaos_probe::BrokerProbe;
use chaos_recording::channel::EventSink;
use chaos_recording::event::Event;
use chaos_recording::steps::{RunEvent, Watched};
use chaos_steps::fault::StepRunner;

/// For the analysis to reach the end of the load.
const INTAKE_TIMEOUT: Duration = Duration::from_secs(5);

impl Run<'_> {
    pub(super) async fn load(
        &self,
        cluster: &Arc<dyn Deployment>,
        load_start: Moment,
        mut phases: PhaseMachine,
        ledger: &Arc<Ledger>,
        events: EventSink,
        intake: &Intake,
    ) -> Result<(), RunError> {
        let plan = &self.options.plan;
        let handover = self.options.handover.as_deref();
        if handover.is_some_and(|handover| handover.measurement.is_some()) {
            phases.drain = handover::DRAIN;
        }
        let security = cluster.access().clients;
        let context = EngineContext {
            clock: self.clock.clone(),
            bootstrap: chaos_cluster::load_bootstrap(cluster.nodes()),
            security: security.clone(),
            load_start,
            steady: phases.steady_at,
            seed: plan.seed,
            events: events.clone(),
            ledger: Arc::clone(ledger),
            worker: 0,
            generator: Arc::new(Generator::new()),
            share: self.fleet.as_ref().map(Fleet::share).unwrap_or_default(),
            contents: self.contents.clone(),
            is_load_test: plan.is_load_test(),
        };
        let prober = layers::start_prober(&**cluster, plan, self.clock, events.clone())?;
        let repairs = RepairWatch::new(Arc::clone(cluster), Arc::clone(&self.late_repair));
        let step_events = Arc::new(StepRecorder::new(
            events.clone(),
            Some(prober.nudge()),
            Some(repairs),
        ));
        let steps_at = phases.steps_at;
        // A shared cluster's proxy has counts from earlier runs.
        let refused_before = cluster.link_proxy().map_or(0, LinkProxy::refused);
        let runner = StepRunner::on(
            cluster,
            self.clock.clone(),
            plan.seed,
            Arc::clone(&self.guards),
            Arc::clone(&step_events) as _,
        );
        let mut members = Control {
            prefix: plan.prefix(),
            ..Control::default()
        };
        for workload in &self.workloads {
            workload.register(&mut members);
        }
        let runner = runner.with_members(members);
        let steps = async {
            match plan.watch {
                Some(watch) => self.watch(watch, &events).await,
                // Step failures are recorded as events, and reach the verdict that way.
                None => {
                    _ = runner
                        .with_ledger(Arc::clone(ledger))
                        .run(&plan.steps, steps_at)
                        .await;
                }
            }
        };
        let broker_probe = BrokerProbe::new(
            scope::watched(plan).0,
            brokers::POLL_TIMEOUT,
            &security,
            self.clock.clone(),
            prober.traffic(),
        );
        let polling = brokers::watch(
            Arc::clone(cluster) as _,
            broker_probe,
            self.clock.clone(),
            events.clone(),
        );
        let watch = context.generator.watch(self.clock.clone(), events.clone());
        let brokers = chaos_cluster::load_listeners(cluster.nodes());
        let workloads: Vec<&dyn Workload> = self
            .workloads
            .iter()
            .map(|workload| &**workload)
            .chain(self.fleet.iter().map(|fleet| fleet as _))
            .collect();
        let load = Load {
            screen: self.screen,
            stop: self.stop,
            phases,
            workloads: &workloads,
            brokers,
            context: &context,
        };
        // Only the CPU of a machine that runs clients or brokers can limit the load.
        let is_local = !self.is_existing
            || self
                .options
                .site
                .workers
                .is_none_or(|workers| workers.job.is_none());
        let machine = (plan.is_load_test() && is_local)
            .then(|| load_test::watch_machine(self.clock.clone(), events.clone()));
        let names_limit = handover.map(|handover| handover.names_limit);
        let metrics = handover
            .map(|handover| handover.metrics.clone())
            .unwrap_or_default();
        let limited = plan.producers.iter().find(|group| {
            plan.is_load_test()
                && (group.load == chaos_model::Load::Max || names_limit == Some(true))
        });
        let observer = limited.map(|group| Observer {
            plan,
            group,
            cluster: &**cluster,
            metrics: &metrics,
            clock: self.clock,
            events: &events,
        });
        let beside = async {
            self.clock.sleep_until(Some(load_start)).await;
            if let Some(handover) = &handover {
                handover.take_over(context.steady);
            }
            Some(observer.as_ref()?.watch().await)
        };
        let machine_use = load_test::MachineUse::start();
        let outcome = tokio::select! {
            outcome = load.run_until(steps, &intake.completed) => outcome,
            Some(never) = Box::pin(beside) => match never {},
        };
        drop(machine);
        // A load test names the machine if that is its limit.
        if !plan.is_load_test()
            && let Some(percent) = machine_use.busy_percent()
        {
            events.emit(
                self.clock.now(),
                RunEvent::MachineBusy { percent }.into_event(),
            );
        }
        watch.finish().await;
        polling.abort();
        // Wait for the task, so that it emits nothing after the run's last event.
        let _ = polling.await;
        prober.finish().await;
        step_events.cancel_open(self.clock.now());
        let connections = cluster
            .link_proxy()
            .map_or(0, LinkProxy::refused)
            .saturating_sub(refused_before);
        if connections > 0 {
            events.emit(self.clock.now(), Event::ProxyRefused { connections });
        }
        if let Some(observer) = observer
            && outcome.is_ok()
            && names_limit != Some(false)
        {
            let mut load_on_links = intake.load_on_links.clone();
            self.unless_stopped(tokio::time::timeout(
                INTAKE_TIMEOUT,
                load_on_links.changed(),
            ))
            .await;
            // Workers in pods have other links. The padding is faster than the load, so it would
            // exceed a rate that the user has set.
            let may_pad =
                is_local && (!self.is_existing || observer.group.load == chaos_model::Load::Max);
            let load = load_on_links.borrow().filter(|_| may_pad);
            self.unless_stopped(Box::pin(observer.probe_links(load)))
                .await;
        }
        // After a stop, a shared cluster is not used for another run.
        let stays = cluster.outlives_run()
            || (matches!(self.source, ClusterSource::Lent(_)) && self.stop.cause().is_none());
        self.undo_faults(cluster.as_ref(), stays).await;
        if let Some(fleet) = &self.fleet {
            workers::collect(fleet, ledger, outcome.is_ok(), self.screen, self.stop).await;
        }
        outcome
    }

    /// Waits for the end of a watch. `Supervisor` detects what happens meanwhile.
    async fn watch(&self, WatchSpec { duration }: WatchSpec, events: &EventSink) {
        self.screen.note(
            Tone::Plain,
            "watching; start the maintenance now, and press Ctrl-C to finish",
        );
        self.screen.phase("watching", duration);
        let began = self.clock.now();
        let ended_by = tokio::select! {
            signal = self.stop.next_signal() => signal.map(str::to_owned),
            () = self.clock.sleep_until(duration.map(|duration| began + duration)) => None,
        };
        let watched = Watched {
            duration_ms: millis(self.clock.now().since(began)),
            planned_ms: duration.map(millis),
            ended_by,
        };
        events.emit(self.clock.now(), RunEvent::Watched(watched).into_event());
    }
}
