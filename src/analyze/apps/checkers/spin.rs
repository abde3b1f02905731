//! A process that moves no records does not keep a CPU busy.

use super::Instance;
use crate::analyze::apps::processes::Sample;
use crate::analyze::window::SECOND_US;
use crate::model::thresholds::{RATE_FACTOR, SPIN_CPU_PERCENT, SUSTAINED};

pub(super) fn check(instance: &Instance<'_>) -> Option<(i64, String)> {
    let (before, after) = instance.evidence.processes?.around_faults(instance.index, instance.evidence.faults.as_ref()?)?;
    let usual = before.iter().filter_map(|one| one.cpu_percent).min()?;
    let is_spinning = |one: &Sample| one.cpu_percent >= Some(SPIN_CPU_PERCENT.max(RATE_FACTOR * usual)) && !one.has_worked;
    let spin = after.split(|one| !is_spinning(one)).find(|run| run.len() as u64 >= SUSTAINED.as_secs())?;
    let mean = spin.iter().filter_map(|one| one.cpu_percent).sum::<u64>() / spin.len() as u64;
    let from = spin.first()?.at_us / SECOND_US;
    let text = format!(
        "{} used {mean} % of a core for {} s from {from} s on without reading or writing a record; before the faults it used {usual} %.",
        instance.name,
        spin.len()
    );
    Some((from, text))
}
