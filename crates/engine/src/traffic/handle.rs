//! Reports the proxy's observations for as long as a workload runs.

use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::Wire;
use crate::{EngineContext, EngineError, GroupHandle};
use chaos_app_tracker::{Input, Role};
use chaos_audit::service::GroupService;
use chaos_common::clock::Moment;
use chaos_recording::apps::AppEvent;
use chaos_recording::event::Event;
use chaos_recording::second::each_second;

/// How often overdue requests are checked and events are emitted.
const TICK_INTERVAL: Duration = Duration::from_millis(250);

/// Time for the proxy to see the connections of exited clients close.
const CLOSE_TIME_MAX: Duration = Duration::from_millis(100);

#[derive(Debug)]
struct Observed {
    clients: Box<dyn GroupHandle>,
    wires: Vec<Wire>,
    closed: CancellationToken,
    reporting: Vec<AbortOnDropHandle<()>>,
}

/// Adds the reporting of these proxies to the handle of their clients.
pub(crate) fn observed(
    clients: Box<dyn GroupHandle>,
    wires: Vec<Wire>,
    context: &EngineContext,
) -> Box<dyn GroupHandle> {
    if wires.is_empty() {
        return clients;
    }
    let closed = CancellationToken::new();
    let start = |wire: &Wire| {
        AbortOnDropHandle::new(tokio::spawn(report(
            wire.clone(),
            context.clone(),
            closed.clone(),
        )))
    };
    Box::new(Observed {
        clients,
        reporting: wires.iter().map(start).collect(),
        wires,
        closed,
    })
}

async fn report(
    wire: Wire,
    EngineContext {
        clock,
        events,
        load_start,
        steady,
        ledger,
        ..
    }: EngineContext,
    closed: CancellationToken,
) {
    let is_app = wire.tracker().outbox.role == Role::App;
    let report_service = |service| is_app.then(|| ledger.service.report(&wire.name, service));
    report_service(GroupService::default());
    wire.apply(Input::LoadStarted {
        start: load_start,
        steady,
    });
    let flush = || {
        let mut tracker = wire.tracker();
        let derived = tracker.outbox.take();
        let inputs = tracker.history.inputs;
        drop(tracker);
        if let Some((first_us, _)) = derived.first()
            && is_app
        {
            events.emit_us(*first_us, AppEvent::History { inputs }.of(&wire.name));
        }
        for (time_us, event) in derived {
            events.emit_us(time_us, event);
        }
    };
    let ticks = closed.run_until_cancelled(async {
        loop {
            tokio::time::sleep(TICK_INTERVAL).await;
            wire.apply(Input::Tick);
            flush();
        }
    });
    let seconds = each_second(
        &clock,
        clock.now().max(load_start),
        steady,
        &closed,
        |second, at, is_last| {
            if let Some(evidence) = wire.printed.lock().take(&wire.name, second) {
                events.emit(at, evidence.into_event());
            }
            let mut tracker = wire.tracker();
            if is_last {
                tracker.apply(at, Input::Finished);
            }
            tracker.apply(
                at,
                Input::Second {
                    second,
                    is_refusing: wire.proxy.is_refusing(),
                },
            );
            report_service(tracker.service);
        },
    );
    tokio::join!(ticks, seconds);
    flush();
    let writer = wire.history.lock().take();
    if let Some(mut writer) = writer
        && let Err(cut_off) = writer.finish()
    {
        let why = cut_off.to_string();
        events.emit(clock.now(), AppEvent::HistoryCutOff { why }.of(&wire.name));
    }
    if let Some(connections) = Some(wire.proxy.refused()).filter(|refused| *refused > 0) {
        events.emit(clock.now(), Event::ProxyRefused { connections });
    }
    ledger.claims().apps.claims.extend(
        wire.tracker()
            .claims
            .take()
            .map(|claims| (wire.name.clone(), claims)),
    );
}

impl GroupHandle for Observed {
    fn stop_sending(&self, end: Moment) {
        self.clients.stop_sending(end);
    }

    fn finish(self: Box<Self>, drain: Duration) -> BoxFuture<'static, ()> {
        let Self {
            clients,
            wires,
            closed,
            reporting,
        } = *self;
        for wire in &wires {
            wire.apply(Input::Closed);
        }
        Box::pin(async move {
            clients.finish(drain).await;
            tokio::time::sleep(CLOSE_TIME_MAX).await;
            closed.cancel();
            join_all(reporting).await;
        })
    }

    fn failed(&self) -> BoxFuture<'static, EngineError> {
        self.clients.failed()
    }
}
