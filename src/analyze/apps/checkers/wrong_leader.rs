//! A producer sends to the leader that it was last given.

use super::{Instance, Misrouted};
use crate::analyze::window::SECOND_US;
use crate::model::thresholds::{PERSISTENT, REPEATS_MIN};

pub(super) fn check(instance: &Instance<'_>) -> Option<(i64, String)> {
    let is_lasting =
        |one: &&Misrouted| one.requests >= REPEATS_MIN as u64 && one.during.end - one.during.start >= PERSISTENT.as_micros() as i64;
    let Misrouted { partition, node, leader, known_since_us, during, .. } =
        instance.evidence.misrouted.iter().filter(|one| one.instance == instance.index).find(is_lasting)?;
    let since = known_since_us / SECOND_US;
    let lasted = (during.end - known_since_us) / SECOND_US;
    let text = format!(
        "{} learned at {since} s that broker {leader} leads {partition}, but kept sending to broker {node} for {lasted} s.",
        instance.name
    );
    Some((since, text))
}
