//! `consumers.csv`: consumer metrics, one row per second and consumer. Written only if the run has consumers.

use super::cell;
use super::requesters::{listed, times};
use crate::record::consumers::ConsumerSecond;
use crate::record::error::{RecordError, Result};
use crate::record::histogram::HistogramError;

pub(super) const COLUMNS: &str = "second,worker,group,records,undated,bytes,behind,without_leader,end_to_end_p50_us,end_to_end_p99_us,\
end_to_end_max_us,errors";

pub(super) fn row(worker: u32, second: &ConsumerSecond) -> Result<Vec<String>> {
    let unreadable = |source: HistogramError| RecordError::Histogram { group: second.group.clone(), second: second.second, source };
    let mut row = vec![second.second.to_string(), worker.to_string(), second.group.clone()];
    row.extend([second.records, second.undated, second.bytes].map(|count| count.to_string()));
    row.extend([cell(second.behind), second.without_leader.to_string()]);
    row.extend(times(second.times().map_err(unreadable)?.as_ref()));
    row.push(listed(&second.errors));
    Ok(row)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::event::Event;
    use crate::record::files::tests::written_on_first_row;
    use crate::record::sample::Sample;

    #[test]
    fn a_row_per_second_and_no_file_without_any() {
        let sample = Sample::new(&[]).consumer("reader", 0, 2, |second| {
            if second.second == 1 {
                (second.records, second.end_to_end, second.behind, second.without_leader) = (0, None, None, 3);
                second.errors.insert("6".to_owned(), 2);
            }
        });
        let text = written_on_first_row(COLUMNS, &sample, |event| {
            if let Event::ConsumerSecond(second) = event { Some(row(0, second).unwrap()) } else { None }
        });
        let rows: Vec<&str> = text.lines().collect();
        assert_eq!(rows, [COLUMNS, "0,0,reader,100,1,20000,5,0,4001,9000,9000,", "1,0,reader,0,1,20000,,3,,,,6=2"]);
    }
}
