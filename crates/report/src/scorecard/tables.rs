//! The wording and tables that all formats of a scorecard share.

use super::{AppScore, BugScore, FaultScore, Scorecard};
use crate::text::apps::NOT_CHECKED;
use crate::text::table::{Cell, Row, Table, Titled, Tone};
use chaos_analysis::apps::model::Exposure;
use chaos_analysis::count::Count;
use chaos_analysis::findings::Verdict;
use chaos_analysis::problems::Kind;
use chaos_common::digits::{grouped, joined, moment_ms, span_ms};

const OUTAGES: &str = "Longest outage by fault";

const UNKNOWN: &str = "unknown";

pub(super) const LEGEND: [&str; 3] = [
    "Outages are measured on the wire. 0: no outage above 1 s. hang: a partition never recovered. \
     crash: the process failed. lost: records that were lost during this fault. n/a: the fault \
     does not apply to the application. -: not measured, because the application was idle, stalled or \
     down, or the fault was not injected.",
    "Over several runs, outages and traffic are medians; failed, lost and duplicated records are \
     from the worst run.",
    "Failed records and exact duplicates are known only if the application prints \
     verifiable-client JSON lines. A flow counts duplicates without them. `reference` is the \
     built-in producer.",
];

impl Scorecard {
    /// For example `Kafka 4.3.0, 3 runs, 2 cores, AMD EPYC`.
    pub(super) fn subtitle(&self) -> String {
        let runs = format!(
            "{} {}",
            self.runs.len(),
            if self.runs.len() == 1 { "run" } else { "runs" }
        );
        let kafka = self
            .kafka
            .as_ref()
            .map(|version| format!("Kafka {version}"));
        let cores = self
            .cores
            .as_ref()
            .map(|cores| format!("{cores} {}", if cores == "1" { "core" } else { "cores" }));
        [kafka, Some(runs), cores, self.cpu.clone()]
            .into_iter()
            .flatten()
            .collect::<Vec<_>>()
            .join(", ")
    }

    pub(super) fn outages(&self) -> Titled {
        let mut table = Table::new(&["<application", "<verdict"]);
        for fault in &self.faults {
            table.column(fault.name.to_owned());
        }
        for app in &self.apps {
            let verdict = match tone(Some(app.verdict)) {
                Tone::Plain => Tone::Good,
                other => other,
            };
            let mut cells = vec![
                Cell::from(app.name.clone()),
                Cell::with_tone(app.verdict.word(), verdict),
            ];
            cells.extend(app.faults.iter().map(|fault| Cell {
                detail: fault.detail(app.trusted_runs),
                ..Cell::with_tone(fault.summary(app.trusted_runs), tone(fault.verdict))
            }));
            table.push(Row {
                cells,
                ..Row::default()
            });
        }
        Titled::new(OUTAGES, table)
    }

    pub(super) fn totals(&self) -> Titled {
        let titles = [
            "<application",
            "<client",
            "<acks",
            "acknowledged",
            "fetched",
            "failed",
            "lost",
            "duplicated",
            "Metadata",
            "<bugs",
        ];
        let mut table = Table::new(&titles);
        let has_consumers = self.apps.iter().any(|app| app.fetched > Some(0));
        let count = |count: Option<u64>| count.map_or(UNKNOWN.to_owned(), grouped);
        let median = |median: Option<i64>| count(median.map(i64::unsigned_abs));
        let list = |names: Vec<&str>, empty: &str| {
            if names.is_empty() {
                empty.to_owned()
            } else {
                names.join(", ")
            }
        };
        for app in &self.apps {
            let harmed = |records: Option<u64>, kind| match records {
                Some(at_least) => Count {
                    at_least,
                    is_exact: !app.lower_bounds.contains(&kind),
                }
                .to_string(),
                None => UNKNOWN.to_owned(),
            };
            table.row([
                app.name.clone(),
                list(app.clients.iter().map(String::as_str).collect(), UNKNOWN),
                joined(
                    app.acks.iter().map(|acks| {
                        if *acks < 0 {
                            "all".to_owned()
                        } else {
                            acks.to_string()
                        }
                    }),
                    ", ",
                ),
                median(app.acknowledged),
                if has_consumers {
                    median(app.fetched)
                } else {
                    String::new()
                },
                count(app.failed),
                if app.lost.is_none() && app.to_check.is_some() {
                    NOT_CHECKED.to_owned()
                } else {
                    harmed(app.lost, Kind::Lost)
                },
                harmed(app.duplicated, Kind::Duplicated),
                median(app.metadata_requests),
                list(
                    app.bugs.iter().map(|bug| bug.bug.as_str()).collect(),
                    if app.trusted_runs == 0 {
                        UNKNOWN
                    } else {
                        "none"
                    },
                ),
            ]);
        }
        Titled::new("Records, Metadata requests and known bugs", table)
    }

    /// Bugs, crashes and reasons for unknown results, each with its application, after the results
    /// of the flows. Other failures are listed only if the application has no block.
    pub(super) fn findings(&self) -> Vec<String> {
        let mut lines = self.flows.clone();
        for app in &self.apps {
            let bugs = app.bugs.iter().map(|bug| bug.describe(app.runs));
            let has_block = self.problems.iter().any(|listed| {
                listed.has_block()
                    && !listed.problem.reasons.is_empty()
                    && listed.problem.concerns(&app.name)
            });
            let failures = if has_block { &[] } else { &app.failures[..] };
            // A block has the crash of the worst run.
            let crashes = if has_block && self.runs.len() == 1 {
                &[]
            } else {
                &app.crashes[..]
            };
            let all = bugs
                .chain(app.early_failure())
                .chain(crashes.iter().chain(failures).chain(&app.unknown).cloned());
            lines.extend(all.map(|line| format!("{}: {line}", app.name)));
        }
        lines
    }

    /// Why the suite as a whole is incomplete, if it is.
    pub(super) fn incompleteness(&self) -> Option<String> {
        if self.unfinished_runs.is_empty() {
            return self
                .apps
                .is_empty()
                .then(|| "the runs contain no applications".to_owned());
        }
        Some(format!(
            "unfinished runs are left out: {}",
            self.unfinished_runs.join(", ")
        ))
    }

    pub(super) fn all_warnings(&self) -> Vec<String> {
        self.incompleteness()
            .into_iter()
            .chain(self.warnings.iter().cloned())
            .collect()
    }
}

impl AppScore {
    pub(super) fn early_failure(&self) -> Option<String> {
        (self.early_failures > 0).then(|| {
            format!(
                "crashed or hung before the first fault{}",
                share(self.early_failures, self.trusted_runs)
            )
        })
    }
}

impl BugScore {
    pub(super) fn describe(&self, runs: usize) -> String {
        format!(
            "{}{} ({} at {}): {}",
            self.bug,
            share(self.runs, runs),
            self.run,
            moment_ms(self.at_ms),
            self.evidence
        )
    }
}

impl FaultScore {
    /// The worst outcome, or the median outage.
    pub(super) fn summary(&self, runs: usize) -> String {
        if self.crashes > 0 {
            return format!("crash{}", share(self.crashes, runs));
        }
        if let Some(lost) = self.lost {
            return format!("lost {}", grouped(lost));
        }
        if self.hangs > 0 {
            return format!("hang{}", share(self.hangs, runs));
        }
        match self.outage_ms {
            Some(outage) => span_ms(outage.median),
            None if self.exposure == Some(Exposure::NotTested) => "not tested".to_owned(),
            None if self.exposure == Some(Exposure::DoesNotApply) => "n/a".to_owned(),
            None if self.verdict == Some(Verdict::Unknown) => UNKNOWN.to_owned(),
            None => "-".to_owned(),
        }
    }

    /// Details that the summary omits; may be empty.
    pub(super) fn detail(&self, runs: usize) -> String {
        let mut parts = Vec::new();
        if (self.crashes > 0 || self.lost.is_some()) && self.hangs > 0 {
            parts.push(format!("hang{}", share(self.hangs, runs)));
        }
        if let Some(outage) = self.outage_ms {
            if outage.min < outage.max {
                parts.push(format!(
                    "{} to {}",
                    span_ms(outage.min),
                    span_ms(outage.max)
                ));
            } else if self.verdict == Some(Verdict::Fail) {
                parts.push(span_ms(outage.median));
            }
            if outage.runs < runs {
                parts.push(format!("measured in{}", share(outage.runs, runs)));
            }
        }
        parts.join(", ")
    }
}

fn tone(verdict: Option<Verdict>) -> Tone {
    match verdict {
        Some(Verdict::Pass) => Tone::Plain,
        Some(Verdict::Fail | Verdict::Hang) => Tone::Bad,
        _ => Tone::Unknown,
    }
}

/// ` 1/3`, or nothing for a single run.
fn share(count: usize, runs: usize) -> String {
    if runs > 1 {
        format!(" {count}/{runs}")
    } else {
        String::new()
    }
}
