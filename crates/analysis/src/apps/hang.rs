//! A hang of an application, as `run.json` holds it and as a verdict words it.

use serde::Serialize;

use super::model::App;
use crate::explanation::model::Subject;
use chaos_common::digits::{counted, grouped, seconds};
use chaos_common::masking::Masked;
use chaos_recording::apps::StallKind;

const PARTITIONS_NAMED_MAX: usize = 4;

/// A stall that never ended, with its evidence.
#[derive(Clone, Debug, Serialize)]
pub struct AppHang {
    pub symptom: StallKind,
    pub(crate) instance: Option<u32>,
    pub start_ms: i64,
    pub(crate) duration_ms: i64,
    pub(crate) partitions: Vec<String>,
    pub(crate) unread: Option<u64>,
    pub(crate) not_fetched: Option<u64>,
    /// The requests that it waits for or repeats, and its last responses.
    pub(crate) evidence: Vec<String>,
    /// Those of them that it waits for or repeats.
    #[serde(skip)]
    pub(crate) requests: Vec<(Subject, String)>,
    pub(crate) last_output: Vec<Masked>,
    /// The line of its output that began its last series of errors.
    pub(crate) logged_error: Option<Masked>,
}

impl AppHang {
    /// `` `app` stopped committing at 3.0 s and had not resumed 52.1 s later; 2,650 records of
    /// orders/0 and orders/1 were waiting ``.
    pub fn describe(&self, application: &App) -> String {
        // The reads of a group belong to no single instance.
        let app = application.instance_name(self.instance.filter(|_| !self.symptom.is_of_reads()));
        // A pause is no explanation if it followed a failure, or if the application's input is
        // waiting too.
        let may_be_pause = !application.hangs_after_failure
            && self.logged_error.is_none()
            && !application
                .stalls()
                .iter()
                .any(|stall| stall.symptom.is_of_reads());
        let what = match self.symptom {
            StallKind::NeverFetched => "had subscribed, but did not fetch new input from",
            StallKind::CommitsStopped => "stopped committing what it fetched at",
            StallKind::FetchesNothing => "kept fetching, but stopped advancing at",
            StallKind::FetchesStopped => "stopped reading at",
            StallKind::Unacknowledged if self.partitions.is_empty() => {
                "began to wait for a response at"
            }
            StallKind::Unacknowledged => "stopped getting acknowledgements at",
            StallKind::InTransaction => "stopped committing its transactions at",
            StallKind::CannotWrite => "kept trying to write without success from",
            StallKind::Silent => "had written regularly, but fell silent at",
            StallKind::NotResumed => "did no more work after a rule had fired at",
        };
        let [start, duration] = [self.start_ms, self.duration_ms].map(|ms| seconds(ms * 1_000));
        let mut text = format!("{app} {what} {start} s, and had not resumed {duration} s later");
        if self.symptom.is_of_reads() {
            text += &format!("; {}", self.describe_backlog());
        } else if matches!(self.symptom, StallKind::Silent | StallKind::NotResumed) && may_be_pause
        {
            let later = application.seconds.iter().filter(|second| {
                second.second * 1_000 > self.start_ms
                    && self
                        .instance
                        .is_none_or(|stalled| stalled == second.instance)
            });
            text += &match later.map(|second| second.counts.fetched).sum::<u64>() {
                0 => "; if it may pause, declare `writes = \"irregular\"`".to_owned(),
                fetched => format!(
                    "; it fetched at least {} in that time",
                    counted(fetched as usize, "record")
                ),
            };
        }
        text
    }

    /// `2,650 records unread on orders/0, orders/1`.
    pub(crate) fn describe_backlog(&self) -> String {
        let more = self.partitions.len().saturating_sub(PARTITIONS_NAMED_MAX);
        let rest = if more > 0 {
            format!(" and {more} more")
        } else {
            String::new()
        };
        let named = self.partitions[..self.partitions.len() - more].join(", ");
        let uncommitted = self
            .unread
            .zip(self.not_fetched)
            .map(|(both, unread)| both.saturating_sub(unread))
            .filter(|count| *count > 0);
        let unread = self.not_fetched.or(self.unread);
        let unread = unread.map_or_else(
            || "an unknown number of records".to_owned(),
            |count| counted(count as usize, "record"),
        );
        let uncommitted = uncommitted
            .map(|count| format!(" and {} read but uncommitted", grouped(count)))
            .unwrap_or_default();
        format!("{unread} unread{uncommitted} on {named}{rest}")
    }
}
