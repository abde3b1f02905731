//! After the faults, a record costs about as much CPU time as before. A rise can have other reasons
//! than a bug, so it is only a warning.

use std::ops::Range;

use crate::processes::{ProcessFacts, Sample};

/// The end of a process that is compared with its baseline.
const FINAL_SAMPLES: usize = 10;
/// Smaller batches and retries raise the cost by less.
const COST_FACTOR: u64 = 5;
/// Below this share of a core, the cost is mostly that of timers and heartbeats.
const CPU_PERCENT_MIN: u64 = 20;

/// The median share of a core, and the records per second.
fn cost(samples: &[Sample]) -> Option<(u64, f64)> {
    let mut shares = Vec::from_iter(samples.iter().filter_map(|sample| sample.cpu_percent));
    shares.sort_unstable();
    Some((
        *shares.get(shares.len() / 2)?,
        samples
            .iter()
            .map(|sample| sample.records as f64)
            .sum::<f64>()
            / samples.len() as f64,
    ))
}

pub(super) fn warning(app: &str, processes: &ProcessFacts, faults: &Range<i64>) -> Option<String> {
    processes.samples.keys().find_map(|instance| {
        let (before, after) = processes.around_faults(*instance, faults)?;
        let (usual, usual_rate) = cost(before)?;
        let (last, rate) = cost(after.rchunks_exact(FINAL_SAMPLES).next()?)?;
        let allowed = (COST_FACTOR * usual) as f64 * (rate / usual_rate).max(1.0);
        (rate > 0.0 && last >= CPU_PERCENT_MIN && last as f64 >= allowed).then(|| {
            format!(
                "`{app}/{instance}` used {last} % of a core to read and write {rate:.0} records/s \
                 after the faults, and {usual} % for {usual_rate:.0} records/s before"
            )
        })
    })
}
