//! `seconds.csv`: producer metrics, one row per second and group.

use super::cell;
use super::requesters::times;
use crate::error::{RecordError, Result};
use crate::event::{GroupSecond, UNKNOWN_REASON};

pub(super) const COLUMNS: &str = "second,worker,group,due,sent,ok,failed,indeterminate,blocked_metadata,blocked_memory,\
     in_flight,buffer_free_bytes,metadata_requests,metadata_requests_age,metadata_requests_error,\
     metadata_requests_disconnect,metadata_requests_other,metadata_request_bytes,\
     metadata_response_bytes,metadata_age_max_ms,cached_partitions_min,cached_partitions_max,\
     partitions_used_max,response_p50_us,response_p99_us,response_max_us,service_p50_us,\
     service_p99_us,service_max_us";

pub(super) fn row(worker: u32, second: &GroupSecond) -> Result<Vec<String>> {
    let mut row = vec![
        second.second.to_string(),
        worker.to_string(),
        second.group.clone(),
    ];
    row.extend(counts(second).map(cell));
    for name in ["response_ok", "service_ok"] {
        row.extend(times(
            second
                .histogram(name)
                .map_err(RecordError::histogram(&second.group, second.second))?
                .as_ref(),
        ));
    }
    Ok(row)
}

/// A value is `None` if the group's client does not report it.
fn counts(second: &GroupSecond) -> [Option<u64>; 20] {
    let [all, age, error, disconnect, other] = requests(second);
    [
        Some(second.counts.due),
        Some(second.counts.sent),
        Some(second.counts.ok),
        Some(second.counts.failed),
        Some(second.counts.indeterminate),
        second.blocked_metadata,
        second.blocked_memory,
        Some(second.in_flight),
        second.buffer_free_bytes,
        all,
        age,
        error,
        disconnect,
        other,
        second.metadata_request_bytes,
        second.metadata_response_bytes,
        second.metadata_age_max_ms,
        second.cached_partitions_min.map(u64::from),
        second.cached_partitions_max.map(u64::from),
        Some(u64::from(second.partitions_used_max)),
    ]
}

/// Metadata requests: the total, then by reason (age, error, disconnect, other). The breakdown is
/// unknown if any request's reason is.
fn requests(second: &GroupSecond) -> [Option<u64>; 5] {
    let Some(reasons) = &second.metadata_requests else {
        return [None; 5];
    };
    let by = |names: &[&str]| {
        names
            .iter()
            .filter_map(|name| reasons.get(*name))
            .sum::<u64>()
    };
    let all = reasons.values().sum::<u64>();
    let are_known = by(&[UNKNOWN_REASON]) == 0;
    let age = by(&["age"]);
    let error = by(&["produce_error", "metadata_error"]);
    let disconnect = by(&["disconnect"]);
    let of_reason = [age, error, disconnect, all - age - error - disconnect]
        .map(|count| are_known.then_some(count));
    let [age, error, disconnect, other] = of_reason;
    [Some(all), age, error, disconnect, other]
}
