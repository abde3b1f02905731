//! `hunt.xml`: a test case for each fault. A finding is a failure, an unconfirmed one an error, and a fault that was not tried is skipped.

use crate::analyze::findings::Verdict;
use crate::hunt::{FaultCoverage, FaultResult, Summary};
use crate::report::junit::cases::{Case, ERROR, FAILURE, SKIPPED, suites};

pub(crate) fn junit(summary: &Summary) -> String {
    let problems = summary.findings.iter().chain(&summary.unconfirmed);
    let problems = problems.map(|one| format!("{}\n{}\n{} Plan: {}", one.description, one.detail, super::repeats(one), one.plan));
    let text = Vec::from_iter(problems.chain(summary.reasons.iter().cloned())).join("\n\n");
    let whole = match summary.verdict {
        Verdict::Pass => None,
        Verdict::Fail | Verdict::Hang => Some((FAILURE, text)),
        Verdict::Unknown => Some((ERROR, text)),
        Verdict::Interrupted => Some((ERROR, format!("the hunt was interrupted\n{text}"))),
    };
    let cases = std::iter::once(("the hunt found no problem", whole)).chain(summary.coverage.iter().map(case));
    suites(&[("hunt", cases.collect())])
}

fn case(cell: &FaultCoverage) -> Case<'_> {
    let kind = match cell.result {
        FaultResult::Broke => Some(FAILURE),
        FaultResult::Unconfirmed => Some(ERROR),
        FaultResult::Slow | FaultResult::StoppedByDesign | FaultResult::Held => None,
        FaultResult::NeverFired | FaultResult::NotTried => Some(SKIPPED),
    };
    (&cell.description, kind.map(|kind| (kind, super::html::result_label(cell.result).to_owned())))
}
