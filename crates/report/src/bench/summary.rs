//! The sentences of a benchmark, for the terminal and the page.

use std::collections::BTreeSet;
use std::path::Path;

use super::{LATENCIES, PAGE, Report, p99_spread_us};
use crate::document::{
    Block, Document, Emphasis, Head, LabelledRow, Name, Phrase, Section, Statement,
};
use crate::headline::traffic;
use crate::problem::WIDTH;
use crate::text::style::Style;
use crate::text::table::{Table, Titled};
use chaos_analysis::bench::{BenchRun, Capacity, CatchUp, Goal, Level, Purpose, describe_changes};
use chaos_analysis::findings::Quantiles;
use chaos_analysis::load_test::model::{LimitKind, LoadTest};
use chaos_common::digits::{counted, grouped, joined, listed, span_us};
use chaos_common::ordering::Tree;

fn row(label: &'static str, text: impl Into<Phrase>, is_alarming: bool) -> LabelledRow {
    LabelledRow::new(label, text).alarming_if(is_alarming)
}

fn throughput(rate: f64, test: &LoadTest) -> Phrase {
    traffic::per_second(rate, test.value_bytes.map(|bytes| (bytes * rate) as u64))
}

/// The count and the time behind the rate of writes.
fn records(run: &BenchRun, test: &LoadTest) -> Option<LabelledRow> {
    let written = test.written?;
    let time = span_us((test.seconds * 1e6).round() as u64);
    let mut text = Phrase::figure(grouped(written)) + &format!(" written in {time}");
    if let Some(all) = run.acknowledged.filter(|all| *all != written) {
        text += &format!(" of measured time, and {} in the whole run", grouped(all));
    }
    Some(row("Records", text, false))
}

/// Benchmarks before 2.0 have no mean and no p95.
fn latency(times: Quantiles, mean_us: Option<u64>, p95_us: Option<u64>) -> String {
    let p99_us = times.reliable_p99_us();
    let figures = [
        ("p50", Some(times.p50_us)),
        ("mean", mean_us),
        // Too few records have no tail.
        ("p95", p99_us.and(p95_us)),
        ("p99", p99_us),
        ("max", Some(times.max_us)),
    ];
    let known = figures
        .into_iter()
        .filter_map(|(name, time_us)| Some(format!("{name} {}", span_us(time_us?))));
    joined(known, ", ")
}

fn whole(rate: f64) -> String {
    grouped(rate.round() as u64)
}

fn range([low, high]: [String; 2]) -> String {
    if low == high {
        low
    } else {
        format!("{low} to {high}")
    }
}

fn catch_up(
    CatchUp {
        down_ms,
        duration_ms,
        written_per_second,
    }: CatchUp,
) -> LabelledRow {
    let down = span_us(1_000 * down_ms.unsigned_abs());
    let mut text = match duration_ms {
        Some(ms) => {
            Phrase::figure(span_us(1_000 * ms.unsigned_abs()))
                + &format!(" from its start until it was in sync, after {down} down")
        }
        None => format!("it was not in sync when the wait ended, after {down} down").into(),
    };
    text.extend(
        written_per_second
            .map(|rate| format!("; {} records/s were written meanwhile", whole(rate))),
    );
    row("Catch-up", text, duration_ms.is_none())
}

/// The load, and the median and range of each p99.
fn level_cells((percent, runs): Level<'_, '_>) -> [String; 3] {
    let [produce, end_to_end] = LATENCIES.map(|(_, latency)| {
        match p99_spread_us(runs, latency).map(|spread| spread.map(span_us)) {
            Some([_, median, _]) if runs.len() == 1 => format!("{median} (one run)"),
            Some([low, median, high]) => format!("{median} ({})", range([low, high])),
            None => "unknown".to_owned(),
        }
    });
    [
        format!(
            "{}/s ({percent} %)",
            grouped(runs[0].variation.rate.unwrap_or(0))
        ),
        produce,
        end_to_end,
    ]
}

/// The rate of each trial of client settings.
fn trials(runs: &[BenchRun]) -> String {
    let is_trial = |run: &&BenchRun| {
        let purpose = run.variation.purpose;
        matches!(purpose, Purpose::Trial(_)) && !purpose.relieves_brokers()
    };
    let outcome = |run: &BenchRun| {
        let changes = describe_changes(&run.variation.changes);
        match run.clean_result().and_then(LoadTest::records_per_second) {
            Some(rate) => format!("{} records/s with {changes}", whole(rate)),
            None => format!("no result with {changes}"),
        }
    };
    let outcomes = Vec::from_iter(runs.iter().filter(is_trial).map(outcome));
    if outcomes.is_empty() {
        return "no other client setting was tried".to_owned();
    }
    format!("trials gave {}", outcomes.join(", "))
}

impl Report<'_> {
    /// `lead` comes before the rate.
    fn capacity(
        &self,
        label: &'static str,
        lead: &str,
        capacity: &Capacity<'_>,
    ) -> Option<LabelledRow> {
        let latest = capacity.maxima.last()?;
        let maximum = range(capacity.maximum()?.map(whole));
        let spread = format!("{maximum} in {}", counted(capacity.maxima.len(), "run"));
        if self.bench.goal == Goal::Limit {
            let rate = throughput(latest.records_per_second()?, latest);
            let rest = format!(" at the maximum rate for {:.0} s; {spread}", latest.seconds);
            return Some(row(label, rate.preceded_by(lead) + &rest, false));
        }
        let mut text = match &capacity.held {
            Some(held) => {
                throughput(held.rate as f64, latest).preceded_by(lead)
                    + &format!(", held for {} s", held.seconds)
            }
            None => "no rate was held".to_owned().into(),
        };
        let p99_us = capacity
            .held
            .as_ref()
            .and_then(|held| p99_spread_us(&held.runs, LATENCIES[0].1));
        text.extend(
            p99_us.map(|[low, _, high]| {
                format!(" with a p99 of {}", range([low, high].map(span_us)))
            }),
        );
        text.extend(
            capacity
                .failed
                .map(|failed| format!("; {} was not sustained", grouped(failed))),
        );
        // Throttled clients can get less than their quota.
        let overloaded = if latest.is_throttled {
            "throttled clients got"
        } else {
            "the maximum was"
        };
        Some(row(
            label,
            text + &format!("; {overloaded} {spread}"),
            capacity.held.is_none(),
        ))
    }

    /// The rate that a search has found.
    fn cluster_rate(&self) -> Option<LabelledRow> {
        let lead = if self.results.is_lower_bound() {
            "at least "
        } else {
            ""
        };
        self.capacity("Cluster", lead, &self.results.cluster)
    }

    /// The rows below that rate.
    fn rows_of_search(&self) -> Vec<LabelledRow> {
        let results = &self.results;
        let changes = &self.results.cluster.changes;
        let mut rows = Vec::new();
        if !changes.is_empty() {
            rows.push(row("Tuned with", describe_changes(changes), false));
            rows.extend(self.capacity("Untuned", "", results.starting()));
        } else if results.cluster.maximum().is_some() {
            let text = format!("yours; {}", trials(&self.bench.runs));
            rows.push(row("Settings", text, false));
        }
        rows.extend(results.burst.map(|burst| {
            let rate = whole(burst.records_per_second);
            let end = burst.end_ms / 1_000;
            row(
                "Burst",
                format!("up to {rate} records/s at first, until {end} s after the start"),
                false,
            )
        }));
        if let Some(broker) = self.bench.broker_down {
            rows.extend(self.capacity(
                "Broker down",
                &format!("without broker {broker}, "),
                &results.without_broker,
            ));
            let unknown = results
                .without_broker
                .held
                .as_ref()
                .map(|_| row("Catch-up", "unknown".to_owned(), true));
            rows.extend(results.catch_up().map(catch_up).or(unknown));
        }
        // A problem and the warning of a dropped trial have their errors in them. What fails when
        // an overloaded run ends is no result.
        let is_other = |run: &&BenchRun| {
            !matches!(run.variation.purpose, Purpose::Trial(_))
                && results
                    .unusable
                    .is_none_or(|unusable| unusable.run != run.run)
        };
        let of_run = |run: &BenchRun| {
            // Connections to a stopped broker are expected to fail.
            let test = run.load_test.as_ref().filter(|test| {
                test.unacknowledged > 0 || !matches!(run.variation.purpose, Purpose::BrokerDown(_))
            })?;
            Some(format!(
                "{}: {}",
                run.variation.describe(),
                test.errors.as_ref()?
            ))
        };
        let mut errors = self.bench.runs.iter().filter(is_other).filter_map(of_run);
        rows.extend(errors.next().map(|errors| row("Errors", errors, true)));
        rows.extend(results.unusable.map(|run| {
            let problem = run.why_unusable();
            row(
                "Problem",
                format!("{}: {problem}", run.variation.describe()),
                true,
            )
        }));
        rows
    }

    pub(super) fn rows(&self) -> Vec<LabelledRow> {
        let (mut rate, others) = match self.bench.runs.first() {
            Some(run) if self.bench.goal == Goal::Run || run.is_interrupted => {
                (Self::rate_of_run(run), Self::rows_of_run(run))
            }
            _ => (self.cluster_rate(), self.rows_of_search()),
        };
        let lost = self
            .bench
            .runs
            .iter()
            .filter_map(|run| run.load_test.as_ref())
            .flat_map(|test| &test.lost_brokers);
        let lost = Vec::from_iter(BTreeSet::of(lost.map(|lost| lost.broker)));
        if let Some(rate) = &mut rate
            && !lost.is_empty()
        {
            rate.text += &format!("; broker {} failed during the benchmark", listed(&lost));
            rate.emphasis = Emphasis::Alarming;
        }
        let mut rows = Vec::from_iter(rate.into_iter().chain(others));
        if self.first.is_unoptimised() {
            rows.push(traffic::unoptimised());
        }
        rows
    }

    fn rate_of_run(run: &BenchRun) -> Option<LabelledRow> {
        let test = run.load_test.as_ref()?;
        let mut text = throughput(test.written_per_second?, test) + " written";
        let read = test.read_per_second;
        text.extend(read.map(|rate| format!(", {} read", throughput(rate, test))));
        Some(row("Throughput", text, false))
    }

    /// The rows below that rate.
    fn rows_of_run(run: &BenchRun) -> Vec<LabelledRow> {
        let mut rows = Vec::new();
        if let Some(test) = run
            .load_test
            .as_ref()
            .filter(|test| test.written_per_second.is_some())
        {
            rows.extend(records(run, test));
            let remark = if test.limit.is_some() {
                ", with the wait in the clients' queues"
            } else {
                ""
            };
            let more = [
                (test.latency_mean_us, test.latency_p95_us),
                (test.end_to_end_mean_us, test.end_to_end_p95_us),
            ];
            for ((label, times), (mean_us, p95_us)) in LATENCIES.into_iter().zip(more) {
                if let Some(times) = times(test) {
                    rows.push(row(label, latency(times, mean_us, p95_us) + remark, false));
                }
            }
            let label = if test.limit.is_some() {
                "Overload"
            } else {
                "Shortfall"
            };
            rows.extend(test.describe_shortfall().map(|text| row(label, text, true)));
        }
        rows.extend(run.backlogs.iter().map(traffic::backlog));
        let problem = run
            .problem
            .clone()
            .map(|problem| row("Problem", problem, true));
        rows.extend(problem.or_else(|| Some(row("Errors", run.errors.clone()?, true))));
        rows
    }

    /// What to do if chaos was the limit.
    pub(super) fn workers_advice(&self) -> Option<String> {
        let is_own = matches!(
            self.results.limit.as_ref()?.kind,
            LimitKind::Generator | LimitKind::MachineCpu
        );
        let more = counted(self.workers as usize, "worker");
        let all = 2 * self.workers;
        // Workers run no Java clients.
        let can_divide = self.first.groups.iter().all(|group| group.engine != "java");
        (is_own && can_divide && self.bench.goal != Goal::Run).then(|| {
            format!(
                "To try twice the load, add {more} on CPUs that no broker uses: --workers {all}, \
                 with twice the --producers."
            )
        })
    }

    /// What the first run's clients were set to, by their kind.
    pub(super) fn settings(&self) -> Vec<(&'static str, String)> {
        let Some(test) = self
            .bench
            .runs
            .first()
            .and_then(|run| run.load_test.as_ref())
        else {
            return Vec::new();
        };
        let mut lines = Vec::new();
        // The result above them is that of other settings.
        let lead = if self.results.cluster.changes.is_empty() {
            ""
        } else {
            "before tuning, "
        };
        for group in &self.first.groups {
            let mut text = format!("{lead}{} ({})", group.producers, group.engine);
            if let Some(size) = test.value_bytes {
                text += &format!(", values of {} B", grouped(size.round() as u64));
            }
            let properties = test.main_settings(&group.name).join(", ");
            lines.push(("Producers", format!("{text}; {properties}")));
        }
        for consumer in &self.first.consumers {
            let properties = test.main_settings(&consumer.name);
            if !properties.is_empty() {
                lines.push(("Consumers", format!("{lead}{}", properties.join(", "))));
            }
        }
        lines
    }

    /// The median and the range of the runs at each share of the sustained rate.
    pub(super) fn levels(&self) -> Titled {
        let mut table = Table::new(&["<Latency with", "<load", "produce p99", "end-to-end p99"]);
        for (settings, levels) in self.latency_curves() {
            for level in levels {
                table.row([settings.to_owned()].into_iter().chain(level_cells(level)));
            }
        }
        Titled::new("The median and the range of the runs", table.within(WIDTH))
    }

    pub fn text(&self, folder_with_page: Option<&Path>, style: Style) -> String {
        let mut rows = self.rows();
        let settings = self.settings().into_iter();
        rows.extend(settings.map(|(label, text)| row(label, text, false)));
        let workers = self
            .workers_advice()
            .map(|advice| row("Workers", advice, false));
        let mut results = vec![Block::Rows(rows)];
        results.extend(self.results.limit.clone().map(Block::from));
        results.push(Block::Rows(Vec::from_iter(workers)));

        let warnings = self.warnings.iter().cloned().map(LabelledRow::warning);
        let mut ending = vec![Block::Rows(warnings.collect())];
        ending.extend(folder_with_page.map(|folder| Block::Path("Report", folder.join(PAGE))));

        let blocks = vec![
            Block::Group(results),
            Block::UntitledTable(self.levels(), None),
            Block::Group(ending),
        ];
        let document = Document {
            head: Head {
                statement: self.first.cluster().map(Statement::Answer),
                ..Head::new(Name::Plan(self.bench.plan.clone()))
            },
            sections: vec![Section::new("overview", "Overview", blocks)],
            width: WIDTH,
        };
        document.text(style.colour)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_analysis::bench::Variation;

    fn run(purpose: Purpose, change: &str, written_per_second: Option<f64>) -> BenchRun {
        let variation = Variation {
            purpose,
            changes: vec![format!("producers.p.config.{change}")],
            ..Variation::default()
        };
        let load_test = written_per_second.map(|rate| LoadTest {
            written_per_second: Some(rate),
            ..LoadTest::default()
        });
        BenchRun {
            load_test,
            ..BenchRun::new(String::new(), variation)
        }
    }

    #[test]
    fn only_trials_of_client_settings_are_listed_each_with_its_rate_if_it_has_one() {
        let batching = Purpose::Trial(LimitKind::Batching);
        let runs = [
            run(Purpose::SmallBatches, r#""batch.size"=4096"#, Some(500.0)),
            run(
                Purpose::Trial(LimitKind::Replication),
                "acks=1",
                Some(9_000.0),
            ),
            run(batching, r#""batch.size"=65536"#, Some(2_000.4)),
            run(batching, r#""batch.size"=262144"#, None),
        ];
        assert_eq!(trials(&runs[..2]), "no other client setting was tried");
        assert_eq!(
            trials(&runs),
            "trials gave 2,000 records/s with batch.size=65536, no result with batch.size=262144"
        );
    }
}
