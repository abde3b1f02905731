//! What limits the meaning of a benchmark's results.

use chaos_analysis::bench::{Bench, DEFAULT_BATCH_BYTES, Goal, Purpose, Results};
use chaos_common::digits::{grouped, span_us};
use chaos_common::ids::BrokerId;
use chaos_recording::run::RunStarted;
use chaos_recording::unapplied::Unapplied;

pub(super) fn all(
    bench: &Bench,
    results: &Results<'_>,
    first: &RunStarted,
    scraped: &[BrokerId],
) -> Vec<String> {
    let mut warnings = Vec::from_iter(first.unapplied.iter().map(Unapplied::summary));
    let levels = || {
        results
            .tuned_levels()
            .into_iter()
            .chain(results.starting().levels())
    };
    let shown = || {
        levels()
            .flat_map(|(_, runs)| runs)
            .copied()
            .chain(bench.runs.first().filter(|_| bench.goal == Goal::Run))
    };
    for (text, runs) in [
        (
            "the load generator sent late, which the latency includes",
            Vec::from_iter(shown().filter(|run| run.is_late)),
        ),
        (
            "the clients were still catching up from the warm-up, which raises the throughput \
                 and the latency",
            Vec::from_iter(shown().filter(|run| {
                run.load_test
                    .as_ref()
                    .is_some_and(|test| test.is_catching_up)
            })),
        ),
    ] {
        let mut loads = Vec::from_iter(runs.iter().map(|run| run.variation.describe()));
        loads.dedup();
        if !loads.is_empty() {
            warnings.push(format!("{text}: {}", loads.join(", ")));
        }
    }
    warnings.extend_from_slice(&results.dropped);
    if let Some(test) = bench
        .runs
        .first()
        .and_then(|run| run.load_test.as_ref())
        .filter(|test| test.errors.is_some())
        && let Some((property, limit @ ..DEFAULT_BATCH_BYTES)) = test.allowed.batch_bytes
    {
        warnings.push(format!(
            "the topic's {property} is below the default batch size; use -X \
                 batch.size={limit}, and smaller records than that"
        ));
    }
    if let waited_ms @ 1.. = bench
        .runs
        .iter()
        .map(|run| run.controller_wait_ms)
        .sum::<u64>()
    {
        warnings.push(format!(
            "the creation of topics waited {} for the quota controller_mutation_rate; to \
                 create fewer partitions, use --partitions or --topic",
            span_us(1_000 * waited_ms)
        ));
    }
    if let Some(test) = bench
        .runs
        .iter()
        .rfind(|run| run.variation.names_limit)
        .and_then(|run| run.load_test.as_ref())
    {
        let missing = scraped
            .iter()
            .filter(|broker| !test.brokers_with_metrics.contains(broker));
        warnings.extend(missing.map(|broker| {
            format!(
                "the metrics of broker {broker} are unknown: its endpoint did not respond \
                     twice under load"
            )
        }));
    }
    let is_cut_short = results
        .cluster
        .held
        .as_ref()
        .is_some_and(|held| held.is_cut_short);
    let is_unmeasured = bench
        .runs
        .iter()
        .any(|run| run.is_too_short() && !run.is_interrupted)
        || results.unusable.is_some_and(|run| run.load_test.is_none());
    if let Some(records) = bench.record_limit
        && (is_cut_short || is_unmeasured)
    {
        warnings.push(format!(
            "the brokers' free disk space limits each run to {} records",
            grouped(records)
        ));
    }
    let pauses = bench
        .runs
        .iter()
        .zip(bench.runs.iter().skip(1))
        .filter(|(before, run)| {
            let is_planned = before.variation.names_limit || !run.variation.pause.is_zero();
            let is_search = !matches!(
                run.variation.purpose,
                Purpose::Level(_) | Purpose::TunedLevel(_) | Purpose::BrokerDown(_)
            );
            let has_measured = run.run.is_some() && !run.is_interrupted;
            is_search && !is_planned && !run.is_continuous && has_measured
        });
    let others = [
        (
            is_cut_short,
            "the rate was held for less than the planned time, because the load had to pause \
                 between two runs",
        ),
        (
            pauses.count() > 0,
            "the load paused between runs, so burst credit could recover",
        ),
        (
            results.is_still_rising,
            "the rate was still rising when the trials ended; start from higher settings to \
                 go further",
        ),
        (
            bench.runs.iter().any(|run| run.is_interrupted),
            "the last run was interrupted, and its figures cover only the time until then",
        ),
        (results.next.is_some(), "the benchmark is incomplete"),
    ];
    warnings.extend(
        others
            .into_iter()
            .filter(|(applies, _)| *applies)
            .map(|(_, text)| text.to_owned()),
    );
    warnings
}
