//! The names that other tools have for metrics.

use chaos_config::grammar::problem::{Problem, list};
use chaos_config::properties::names::letters;
use chaos_model::MetricId;

/// Names without their separators, and the metric that each means.
const METRICS: [(&str, &str); 8] = [
    ("errors failures failed errorcount", "records.failed"),
    ("errorrate failurerate", "records.failed-percent"),
    ("throughput rate rps tps", "records.ok-per-second"),
    (
        "availability downtime unavailability recoverytime",
        "outage.max",
    ),
    (
        "lost loss dataloss messagelost messageslost",
        "records.lost",
    ),
    ("duplicates duplicated", "records.duplicated"),
    ("lag consumerlag", "group.lag.max"),
    ("rebalances", "group.rebalances"),
];

/// The same for the parts of a name such as `latency.p99`.
const PARTS: [(&str, &str); 8] = [
    ("e2e e2elatency endtoendlatency", "end-to-end"),
    ("producelatency publishlatency responsetime", "latency"),
    ("avg average", "mean"),
    ("med median", "p50"),
    ("p50", "median"),
    ("p999", "p99.9"),
    ("p9999", "p99.99"),
    ("p100 maximum", "max"),
];

fn look_up(table: &[(&str, &'static str)], name: &str) -> Option<&'static str> {
    let name = letters(name);
    let (_, meant) = table
        .iter()
        .find(|(names, _)| names.split(' ').any(|known| known == name))?;
    Some(meant)
}

/// Adds what to write instead of an unknown metric.
pub(crate) fn with_hint(problem: Problem, name: &str) -> Problem {
    let names = || MetricId::all().iter().map(|info| info.name);
    // k6 writes a percentile as `p(95)`, and a bare statistic is that of the latency.
    let (family, member) = name.split_once('.').unwrap_or(("latency", name));
    let family = look_up(&PARTS, family).unwrap_or(family);
    let members = [look_up(&PARTS, member).unwrap_or(member), member];
    let same = members.into_iter().find_map(|member| {
        let wanted = letters(&format!("{family}{member}"));
        names().find(|known| letters(known) == wanted)
    });
    let same = same.or_else(|| names().find(|known| letters(known) == letters(name)));
    if let Some(meant) = look_up(&METRICS, name).or(same) {
        return problem.hint(format!("write `metric = \"{meant}\"`"));
    }
    // Another percentile is no misspelling, so all that exist are listed.
    let family = if name.contains('.') { family } else { name };
    let siblings = Vec::from_iter(names().filter(|known| known.starts_with(&format!("{family}."))));
    if siblings.contains(&format!("{family}.p99").as_str()) {
        return problem.hint(format!("expected one of {}", list(&siblings)));
    }
    problem.did_you_mean(name, names())
}
