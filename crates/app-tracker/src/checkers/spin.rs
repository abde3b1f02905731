//! A process that moves no records does not keep a CPU busy.

use std::time::Duration;

use super::Instance;
use crate::processes::Sample;
use chaos_common::clock::SECOND_US;

/// The share of one core. A busy loop gets at least this on a machine that it shares with the
/// brokers.
const SPIN_CPU_PERCENT: u64 = 40;
/// A rate is raised at this multiple of the baseline's, which is measured over only a few seconds.
const RATE_FACTOR: u64 = 5;
/// A busy loop is always runnable, however little CPU time it gets.
const RUNNABLE_PERCENT: u64 = 80;
/// A garbage collection or a compilation takes less.
const SPIN_TIME: Duration = Duration::from_secs(10);

pub(super) fn check(instance: &Instance<'_>) -> Option<(i64, String)> {
    let (before, after) = instance
        .evidence
        .processes
        .around_faults(instance.index, instance.evidence.faults.as_ref()?)?;
    let usual = before
        .iter()
        .filter_map(|sample| sample.cpu_percent)
        .min()?;
    let usually_runnable = before
        .iter()
        .filter_map(|sample| sample.runnable_percent)
        .min()
        .unwrap_or(0);
    let is_spinning = |sample: &Sample| {
        let is_runnable =
            sample.runnable_percent >= Some(RUNNABLE_PERCENT.max(RATE_FACTOR * usually_runnable));
        (is_runnable || sample.cpu_percent >= Some(SPIN_CPU_PERCENT.max(RATE_FACTOR * usual)))
            && !sample.has_worked
    };
    let spin = after
        .split(|sample| !is_spinning(sample))
        .find(|run| run.len() as u64 >= SPIN_TIME.as_secs())?;
    let mean = spin
        .iter()
        .filter_map(|sample| sample.cpu_percent)
        .sum::<u64>()
        / spin.len() as u64;
    let from = spin.first()?.at_us / SECOND_US;
    let waited = if mean < SPIN_CPU_PERCENT {
        ", and waited for more,"
    } else {
        ""
    };
    let text = format!(
        "{} used {mean} % of a core{waited} for {} s from {from} s on without reading or writing \
         a record; before the faults it used {usual} %.",
        instance.name,
        spin.len()
    );
    Some((from, text))
}
