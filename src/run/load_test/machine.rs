//! The CPU time of this machine, and the CPU limit of this process.

use std::path::Path;

use procfs_core::{CpuTime, ExplicitSystemInfo, FromRead, FromReadSI, KernelStats, ProcessCGroups};
use tokio_util::task::AbortOnDropHandle;

use chaos_common::clock::Clock;
use chaos_recording::channel::EventSink;
use chaos_recording::load_test::LoadEvent;
use chaos_recording::second::{second_end, second_of};

/// Reports the machine's CPU time once a second, until it is dropped. Without `/proc` it reports
/// nothing.
pub(in crate::run) fn watch_machine(clock: Clock, events: EventSink) -> AbortOnDropHandle<()> {
    AbortOnDropHandle::new(tokio::spawn(async move {
        let mut before = None;
        for second in second_of(clock.now(), events.origin()).. {
            let end = second_end(second, events.origin());
            clock.sleep_until(Some(end)).await;
            let Some((busy, all)) = ticks() else { return };
            if let Some((busy_before, all_before)) = before.replace((busy, all)) {
                let busy_ticks = busy.saturating_sub(busy_before);
                let all_ticks = all.saturating_sub(all_before);
                events.emit(
                    end,
                    LoadEvent::Machine {
                        second,
                        busy_ticks,
                        all_ticks,
                    }
                    .into_event(),
                );
            }
        }
    }))
}

/// Measures how busy the machine is from its creation on. Without `/proc` it measures nothing.
pub(in crate::run) struct MachineUse(Option<(u64, u64)>);

impl MachineUse {
    pub(in crate::run) fn start() -> Self {
        Self(ticks())
    }

    pub(in crate::run) fn busy_percent(&self) -> Option<u64> {
        let ((busy_before, all_before), (busy, all)) = self.0.zip(ticks())?;
        (100 * busy.saturating_sub(busy_before)).checked_div(all.saturating_sub(all_before))
    }
}

/// The busy ticks and all ticks since the machine started. Time that a hypervisor took was not
/// available either.
fn ticks() -> Option<(u64, u64)> {
    // Only ratios of ticks are used.
    let units = ExplicitSystemInfo {
        boot_time_secs: 0,
        ticks_per_second: 100,
        page_size: 4_096,
        is_little_endian: true,
    };
    let CpuTime {
        user,
        nice,
        system,
        idle,
        iowait,
        irq,
        softirq,
        steal,
        ..
    } = KernelStats::from_file("/proc/stat", &units).ok()?.total;
    let busy = user + nice + system + [irq, softirq, steal].into_iter().flatten().sum::<u64>();
    Some((busy, busy + idle + iowait.unwrap_or(0)))
}

/// The lowest CPU limit of this process's cgroup and its ancestors, in cgroup v1 or v2.
pub(super) fn own_cpus() -> Option<f64> {
    let groups = ProcessCGroups::from_file("/proc/self/cgroup").ok()?.0;
    let of_cpu = groups
        .iter()
        .filter(|group| group.hierarchy == 0 || group.controllers.iter().any(|name| name == "cpu"));
    let directories = of_cpu.map(|group| {
        format!(
            "/sys/fs/cgroup/{}{}",
            if group.hierarchy == 0 { "" } else { "cpu" },
            group.pathname
        )
    });
    directories
        .filter_map(|directory| {
            Path::new(&directory)
                .ancestors()
                .filter_map(cpus_in)
                .reduce(f64::min)
        })
        .reduce(f64::min)
}

fn cpus_in(directory: &Path) -> Option<f64> {
    let read = |name| std::fs::read_to_string(directory.join(name)).ok();
    let text = read("cpu.max").or_else(|| {
        Some(format!(
            "{} {}",
            read("cpu.cfs_quota_us")?,
            read("cpu.cfs_period_us")?
        ))
    })?;
    // Without a limit, the quota is `max` or -1.
    let mut numbers = text.split_whitespace().map(|word| word.parse::<u64>().ok());
    Some(numbers.next()?? as f64 / numbers.next()?? as f64)
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_cpu_limit_is_read_from_either_cgroup_version() {
        let directory = tempfile::tempdir().unwrap();
        let files = [
            ("cfs_period_us", "100000"),
            ("cfs_quota_us", "-1"),
            ("cfs_quota_us", "15000"),
            ("max", "max 1000"),
            ("max", "2500 1000"),
        ];
        let found = files.map(|(name, text)| {
            std::fs::write(
                directory.path().join(format!("cpu.{name}")),
                format!("{text}\n"),
            )
            .unwrap();
            super::cpus_in(directory.path())
        });
        assert_eq!(found, [None, None, Some(0.15), None, Some(2.5)]);
    }
}
