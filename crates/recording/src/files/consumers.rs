//! `consumers.csv`: consumer metrics, one row per second and consumer. Written only if the run has
//! consumers.

use super::cell;
use super::requesters::{listed, times};
use crate::consumers::ConsumerSecond;
use crate::error::{RecordError, Result};

pub(super) const COLUMNS: &str = "second,worker,group,records,undated,bytes,behind,without_leader,\
                                  end_to_end_p50_us,end_to_end_p99_us,end_to_end_max_us,errors";

pub(super) fn row(worker: u32, second: &ConsumerSecond) -> Result<Vec<String>> {
    let unreadable = RecordError::histogram(&second.group, second.second);
    let mut row = vec![
        second.second.to_string(),
        worker.to_string(),
        second.group.clone(),
    ];
    row.extend([second.records, second.undated, second.bytes].map(|count| count.to_string()));
    row.extend([cell(second.behind), second.without_leader.to_string()]);
    row.extend(times(second.times().map_err(unreadable)?.as_ref()));
    row.push(listed(&second.errors));
    Ok(row)
}
