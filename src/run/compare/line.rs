//! A one-line summary of a comparison's run: its verdict and key metrics.

use crate::ui::colour::Tone;
use chaos_analysis::Findings;
use chaos_analysis::count::Count;
use chaos_analysis::findings::Verdict;
use chaos_analysis::problems::Kind;
use chaos_common::digits::grouped;

pub(super) fn run_line(findings: &Findings) -> (Tone, String) {
    let tone = match findings.verdict {
        Verdict::Pass => Tone::Good,
        Verdict::Fail | Verdict::Hang => Tone::Bad,
        Verdict::Unknown | Verdict::Interrupted => Tone::Warning,
    };
    let mut parts = vec![findings.verdict.word().to_owned()];
    // Outages and failed records have their own parts.
    let worst = findings
        .problems
        .first()
        .filter(|problem| !problem.reasons.is_empty() || problem.kind <= Kind::Latency);
    parts.extend(worst.map(|problem| problem.effect.clone()));
    let outages = findings
        .steps
        .iter()
        .filter(|step| !step.has_parts)
        .flat_map(|step| &step.outages);
    if let Some(ms) = outages
        .filter_map(|outages| Some(outages.outage_ms?.max))
        .max()
    {
        parts.push(format!(
            "longest outage {}.{} s",
            ms / 1000,
            ms % 1000 / 100
        ));
    }
    let totals = &findings.totals;
    // The wire shows neither the records that an application was due to send, nor all that it gave
    // up.
    let is_exact = findings
        .apps
        .iter()
        .all(|app| !app.is_process() || !app.writes() || app.is_verifiable());
    parts.push(
        match (Count {
            at_least: totals.failed + totals.indeterminate,
            is_exact,
        }) {
            Count::UNKNOWN => "failed records unknown".to_owned(),
            count if is_exact => format!(
                "{count} of {} records failed or indeterminate",
                grouped(totals.due)
            ),
            count => format!("{} failed or indeterminate", count.records()),
        },
    );
    (tone, parts.join("; "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_analysis::Analysis;
    use chaos_recording::sample::{Pair, Sample};

    #[test]
    fn the_line_has_the_verdict_the_longest_outage_and_the_record_counts() {
        let stream = Sample::new(&[("steady", 1)])
            .pairs("steady", 1, 2)
            .load("steady", -2, 20)
            .step(1, "kill", "2", 10_000)
            .gap(Pair("steady", 0, 0), 10_000, Some(19_000));
        let analysis = Analysis::of_sample(&stream.end(20_000));
        let (tone, line) = run_line(&analysis.finish());
        assert_eq!(tone, Tone::Good);
        assert!(
            line.starts_with("PASS; longest outage 9.0 s; 0 of "),
            "{line}"
        );
        let (tone, line) = run_line(&Analysis::new().finish());
        assert_eq!(tone, Tone::Warning);
        assert!(line.starts_with("INTERRUPTED; "), "{line}");
    }
}
