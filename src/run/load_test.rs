//! Observes what can limit a load test besides Kafka and its clients: the machine's CPU and the links to the brokers.

use std::time::Duration;

use futures_util::future::join_all;
use procfs_core::{CpuTime, ExplicitSystemInfo, FromReadSI, KernelStats};
use tokio_util::task::AbortOnDropHandle;

use crate::clock::Clock;
use crate::cluster::load_listeners;
use crate::cluster::runtime::Deployment;
use crate::kafka::admin::{Caller, Traffic};
use crate::model::Load;
use crate::plan::Scenario;
use crate::record::channel::EventSink;
use crate::record::event::Event;
use crate::record::load_test::LoadEvent;
use crate::record::second::{second_end, second_of};

/// The probe doubles its request between these sizes, until one takes long enough to be timed.
const PROBE_BYTES: [usize; 2] = [64 << 10, 4 << 20];
const PROBE_TIME: Duration = Duration::from_millis(400);
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// Reports the machine's CPU time once a second, until it is dropped. Without `/proc` it reports nothing.
pub(super) fn watch_machine(clock: Clock, events: EventSink) -> AbortOnDropHandle<()> {
    AbortOnDropHandle::new(tokio::spawn(async move {
        let mut before = None;
        for second in second_of(clock.now(), events.origin()).. {
            let end = second_end(second, events.origin());
            clock.sleep_until(Some(end)).await;
            let Some((busy, all)) = ticks() else { return };
            if let Some((busy_before, all_before)) = before.replace((busy, all)) {
                let (busy_ticks, all_ticks) = (busy.saturating_sub(busy_before), all.saturating_sub(all_before));
                events.emit(end, LoadEvent::Machine { second, busy_ticks, all_ticks }.into_event());
            }
        }
    }))
}

/// The busy ticks and all ticks since the machine started. Time that a hypervisor took was not available either.
fn ticks() -> Option<(u64, u64)> {
    // Only ratios of ticks are used.
    let units = ExplicitSystemInfo { boot_time_secs: 0, ticks_per_second: 100, page_size: 4_096, is_little_endian: true };
    let CpuTime { user, nice, system, idle, iowait, irq, softirq, steal, .. } = KernelStats::from_file("/proc/stat", &units).ok()?.total;
    let busy = user + nice + system + [irq, softirq, steal].into_iter().flatten().sum::<u64>();
    Some((busy, busy + idle + iowait.unwrap_or(0)))
}

/// After a load at the maximum rate, measures what the links carry without Kafka's work. If a broker fails, nothing is reported.
pub(super) async fn probe_link(plan: &Scenario, cluster: &dyn Deployment, clock: &Clock, events: &EventSink) {
    let Some(group) = plan.producers.iter().find(|group| group.load == Load::Max).filter(|_| plan.is_load_test()) else { return };
    // The proxy finds the group's link by this client ID.
    let identity = cluster.access().clients.named(&format!("{}-look", group.name));
    let probe = async |(_, listener)| {
        let mut caller = Caller::new(listener, identity.clone(), PROBE_TIMEOUT, clock.clone(), Traffic::default());
        caller.connect().await.ok()?;
        let mut bytes = PROBE_BYTES[0];
        loop {
            let began = clock.now();
            caller.send_padding(bytes).await.ok()?;
            let took = clock.now().since(began);
            if took >= PROBE_TIME || bytes >= PROBE_BYTES[1] {
                return Some((bytes as f64 / took.as_secs_f64()) as u64);
            }
            bytes *= 2;
        }
    };
    let rates: Option<Vec<u64>> = join_all(load_listeners(cluster.nodes()).into_iter().map(probe)).await.into_iter().collect();
    let event: Option<Event> = rates.map(|bytes_per_second| LoadEvent::Link { bytes_per_second }.into_event());
    event.into_iter().for_each(|event| events.emit(clock.now(), event));
}
