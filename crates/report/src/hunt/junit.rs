//! `hunt.xml`: a test case for the whole hunt, and one for each fault. A fault fails only for a
//! confirmed symptom, and is skipped without a result.

use super::Problems;
use crate::junit::cases::{Case, ERROR, FAILURE, SKIPPED, suites};
use crate::problem::one_line;
use chaos_analysis::findings::Verdict;
use chaos_hunt::{FaultCoverage, FaultResult, Finding, Summary};

pub fn junit(summary: &Summary, problems: &Problems) -> String {
    let message = |finding: &Finding| {
        let detail = problems
            .of(finding)
            .map_or_else(|| finding.detail.clone(), one_line);
        format!(
            "{}\n{detail}\n{} Plan: {}",
            finding.description,
            super::repeats(finding),
            finding.plan
        )
    };
    let findings = summary
        .findings
        .iter()
        .chain(&summary.unconfirmed)
        .map(message);
    let text = Vec::from_iter(findings.chain(summary.reasons.iter().cloned())).join("\n\n");
    let whole = match summary.verdict {
        Verdict::Pass => None,
        Verdict::Fail | Verdict::Hang => Some((FAILURE, text)),
        Verdict::Unknown => Some((ERROR, text)),
        Verdict::Interrupted => Some((ERROR, format!("the hunt was interrupted\n{text}"))),
    };
    let cases = std::iter::once(("the hunt found no problem", whole))
        .chain(summary.coverage.iter().map(case));
    suites(&[("hunt", cases.collect())])
}

fn case(cell: &FaultCoverage) -> Case<'_> {
    let kind = match cell.result {
        FaultResult::Broke => Some(FAILURE),
        FaultResult::Slow | FaultResult::StoppedByDesign | FaultResult::Held => None,
        FaultResult::Unconfirmed | FaultResult::NeverFired | FaultResult::NotTried => Some(SKIPPED),
    };
    (
        &cell.description,
        kind.map(|kind| (kind, super::layout::result_label(cell.result).to_owned())),
    )
}
