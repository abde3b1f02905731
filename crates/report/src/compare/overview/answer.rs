//! The first line of a comparison: the worst harm, or else what the measurements show.

use super::harm;
use super::rows::OverviewRow;
use chaos_analysis::compare::harm::{HarmFinding, VariantHarm};
use chaos_analysis::compare::results::ComparisonFindings;
use chaos_analysis::compare::text::list_names;
use chaos_analysis::count::Count;
use chaos_analysis::findings::Verdict;
use chaos_analysis::problems::Kind;
use chaos_common::digits::{counted, joined, listed, moment_ms};

/// More variants share two clauses: one for those with the harm, and one for the others.
const CLAUSES_MAX: usize = 3;

/// What a comparison without outages is usually about, if its values are far apart.
const SUBJECTS: [&str; 3] = [
    "growth.cached.max",
    "records.ok-per-second",
    "consumers.records-per-second",
];

/// The harm that the answer is about. A mild one yields to a significant difference.
pub(super) fn leading_harm(
    findings: &ComparisonFindings,
    has_trade_off: bool,
) -> Option<&HarmFinding> {
    let serious = findings.harms.iter().find(|harm| harm.is_serious);
    let mild = findings.harms.iter().find(|harm| harm.separates_variants());
    serious.or(mild.filter(|_| !has_trade_off))
}

/// The absence of one harm must not make a variant look better than it was. So this also names the
/// variants that failed in another way, and has the outages beside a mild harm.
pub(super) fn describe_harm(
    findings: &ComparisonFindings,
    finding: &HarmFinding,
    titles: &[String],
) -> String {
    let mut parts = vec![harm_by_variant(finding, titles)];
    let mut not_passed = Vec::new();
    for ((variant, harm), title) in findings.variants.iter().zip(&finding.variants).zip(titles) {
        let has_run = findings.runs_of(variant).next().is_some();
        if has_run && harm.max == 0 && findings.verdict_of(variant) != Verdict::Pass {
            not_passed.push(format!("`{title}`"));
        }
    }
    if !not_passed.is_empty() {
        parts.push(format!(
            "{} did not pass for another reason",
            list_names(&not_passed)
        ));
    }
    if !finding.is_serious {
        parts.extend(as_seen(findings, &[], titles));
    }
    parts.join("; ")
}

/// `` with `latest`, `billing` skipped 95 records; with `earliest`, it skipped none ``
fn harm_by_variant(finding: &HarmFinding, titles: &[String]) -> String {
    if finding.kind == Kind::NotMet
        && let Some(text) = unmet_by_variant(finding, titles)
    {
        return text;
    }
    if let [only] = finding.variants[..] {
        return harm::clause(finding, only, true);
    }
    let mut groups: Vec<(Vec<String>, VariantHarm)> = Vec::new();
    for is_harmed in [true, false] {
        for (title, variant) in titles.iter().zip(&finding.variants) {
            if (variant.max > 0) != is_harmed {
                continue;
            }
            let title = format!("`{title}`");
            let shares_clause = !is_harmed || titles.len() > CLAUSES_MAX;
            match groups.last_mut() {
                Some((names, known)) if shares_clause && (known.max > 0) == is_harmed => {
                    names.push(title);
                    *known = known.merged(*variant);
                }
                _ => groups.push((vec![title], *variant)),
            }
        }
    }
    let clauses = groups
        .iter()
        .enumerate()
        .map(|(position, (names, variant))| {
            let clause = harm::clause(finding, *variant, position == 0);
            format!("with {}, {clause}", list_names(names))
        });
    let is_everywhere = finding.variants.iter().all(|variant| variant.max > 0);
    let start = if is_everywhere {
        "no variant avoids the harm: "
    } else {
        ""
    };
    format!("{start}{}", joined(clauses, "; "))
}

/// A count of failed checks says nothing, so the first variant that had one states it. `None` if
/// its text is unknown.
fn unmet_by_variant(finding: &HarmFinding, titles: &[String]) -> Option<String> {
    let mut effects = finding.effects.iter().enumerate();
    let (first, effect) = effects.find_map(|(at, effect)| Some((at, effect.as_ref()?)))?;
    if titles.len() == 1 {
        return Some(effect.clone());
    }
    let mut clauses = vec![format!("with `{}`, {effect}", titles[first])];
    for (has_failed, what) in [(true, "a check failed too"), (false, "every check was met")] {
        let others = finding.variants.iter().zip(titles).enumerate();
        let others = others.filter(|(at, (harm, _))| {
            *at != first && harm.runs > 0 && (harm.max > 0) == has_failed
        });
        let names = Vec::from_iter(others.map(|(_, (_, title))| format!("`{title}`")));
        if !names.is_empty() {
            clauses.push(format!("with {}, {what}", list_names(&names)));
        }
    }
    Some(clauses.join("; "))
}

/// Which variants passed.
pub(super) fn describe_verdicts(findings: &ComparisonFindings, titles: &[String]) -> String {
    let mut not_passed = Vec::new();
    let mut not_run = Vec::new();
    for (variant, title) in findings.variants.iter().zip(titles) {
        if findings.runs_of(variant).next().is_none() {
            not_run.push(format!("`{title}`"));
        } else if findings.verdict_of(variant) != Verdict::Pass {
            not_passed.push(format!("`{title}`"));
        }
    }
    match (not_passed.len(), not_run.len(), titles.len()) {
        (0, 0, 1) => "every usable run passed".to_owned(),
        (0, 0, _) => "every variant passed".to_owned(),
        (_, 0, 1) => "it did not pass".to_owned(),
        (count, 0, all) if count == all => "no variant passed".to_owned(),
        (_, 0, _) => format!("{} did not pass", list_names(&not_passed)),
        (0, ..) => format!("there is no run of {}", list_names(&not_run)),
        _ => format!(
            "{} did not pass, and there is no run of {}",
            list_names(&not_passed),
            list_names(&not_run)
        ),
    }
}

/// The main measurement as it was seen, without a claim that the variants differ.
pub(super) fn as_seen(
    findings: &ComparisonFindings,
    rows: &[OverviewRow<'_>],
    titles: &[String],
) -> Option<String> {
    if titles.len() > CLAUSES_MAX || findings.variants.iter().any(|variant| variant.runs == 0) {
        return None;
    }
    let with_titles = |values: Vec<String>| {
        let pairs = values.iter().zip(titles);
        listed(&Vec::from_iter(
            pairs.map(|(value, title)| format!("{value} with `{title}`")),
        ))
    };
    let outages = findings.variants.iter().map(|variant| &variant.outages_ms);
    let counts = outages
        .clone()
        .map(|all| all.iter().filter(|ms| ms.at_least > 0).count());
    let subject = match counts.max()? {
        0 => {
            let row = rows.iter().find(|row| SUBJECTS.contains(&row.metric))?;
            let medians = (0..titles.len())
                .map(|variant| row.median(variant))
                .collect();
            return Some(format!("the {} was {}", row.label, with_titles(medians)));
        }
        1 => "the outage took",
        _ => "the outages added up to",
    };
    let totals = outages
        .map(|all| outage_text(all.iter().copied().sum()))
        .collect();
    Some(format!("{subject} {}", with_titles(totals)))
}

pub(super) fn outage_text(ms: Count) -> String {
    let bound = if ms.is_exact { "" } else { "at least " };
    format!("{bound}{}", moment_ms(ms.at_least.cast_signed()))
}

/// `one run each`, `6 runs each` or `14 runs`.
pub(super) fn runs(findings: &ComparisonFindings) -> String {
    let counts = findings
        .variants
        .iter()
        .map(|variant| findings.runs_of(variant).count());
    match &Vec::from_iter(counts)[..] {
        [1, others @ ..] if !others.is_empty() && others.iter().all(|count| *count == 1) => {
            "one run each".to_owned()
        }
        [first, others @ ..] if !others.is_empty() && others.iter().all(|count| count == first) => {
            format!("{first} runs each")
        }
        counts => counted(counts.iter().sum(), "run"),
    }
}
