//! `requesters.csv`: requester metrics, one row per second and group. Written only if the run has
//! requesters.

use std::collections::BTreeMap;

use super::cell;
use crate::error::{RecordError, Result};
use crate::event::RequesterSecond;
use crate::histogram::LatencyHistogram;

pub(super) const COLUMNS: &str = "second,worker,group,due,sent,ok,failed,in_flight,connected,request_bytes,response_bytes,\
     round_trip_p50_us,round_trip_p99_us,round_trip_max_us,response_p50_us,response_p99_us,\
     response_max_us,by_node,errors,topics_max,partitions_max";

pub(super) fn row(worker: u32, second: &RequesterSecond) -> Result<Vec<String>> {
    let unreadable = RecordError::histogram(&second.group, second.second);
    let counts = [
        second.due,
        second.sent,
        second.ok,
        second.failed,
        second.in_flight,
        second.connected,
        second.request_bytes,
        second.response_bytes,
    ];
    let mut row = vec![
        second.second.to_string(),
        worker.to_string(),
        second.group.clone(),
    ];
    row.extend(counts.map(|count| count.to_string()));
    row.extend(times(second.round_trips().map_err(unreadable)?.as_ref()));
    row.extend(times(second.responses().map_err(unreadable)?.as_ref()));
    row.extend([
        listed(&second.by_node),
        listed(&second.errors),
        cell(second.topics_max),
        cell(second.partitions_max),
    ]);
    Ok(row)
}

/// Median, p99 and maximum. The cells are empty without responses.
pub(super) fn times(histogram: Option<&LatencyHistogram>) -> [String; 3] {
    let quantile = |share| cell(histogram.and_then(|histogram| histogram.quantile_us(share)));
    [
        quantile(0.5),
        quantile(0.99),
        cell(histogram.map(LatencyHistogram::max_us)),
    ]
}

/// `1=50 2=51`.
pub(super) fn listed(counts: &BTreeMap<String, u64>) -> String {
    counts
        .iter()
        .map(|(name, count)| format!("{name}={count}"))
        .collect::<Vec<_>>()
        .join(" ")
}
