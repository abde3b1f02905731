//! Tests of the whole page: static content, escaping and size limits.

use serde_json::{Value, json};

use super::*;
use crate::compare::tests::sample_findings;
use crate::html::assets::STYLES;
use crate::html::tests::{
    HOSTILE, assert_links_resolve, assert_no_injected_tags, assert_strict_policy,
    data as embedded_data,
};
use chaos_analysis::compare::results::{
    Basis, DifferenceFinding, Drift, DriftFinding, Judgement, LeftOutRun, VariantLatency,
};
use chaos_analysis::compare::runs::{MetricName, Unit};
use chaos_analysis::findings::Verdict;

const PLAN: ComparedPlan<'_> = ComparedPlan {
    name: "refresh-rate",
    path: "plans/refresh-rate.toml",
    seed: 7,
};

fn page_of(findings: &ComparisonFindings) -> String {
    page(
        Content {
            findings,
            plan: Some(PLAN),
            runs: Some("runs"),
        },
        &[],
    )
    .unwrap()
}

/// The page without its styles and scripts.
fn markup(page: &str) -> String {
    COMPARE_SCRIPTS
        .iter()
        .chain(&STYLES)
        .fold(page.to_owned(), |page, asset| page.replace(asset, ""))
}

fn latency(group: Option<&str>, window: &str) -> VariantLatency {
    let name = MetricName {
        metric: "latency".to_owned(),
        group: group.map(str::to_owned),
        window: window.to_owned(),
    };
    VariantLatency {
        name,
        points: vec![
            [50.0, 1.5, 1.25, 2.0],
            [99.0, 4.0, 3.0, 9.0],
            [100.0, 40.0, 30.0, 90.0],
        ],
    }
}

/// Eight runs per variant, with latencies, an excluded run and drift.
fn full_findings() -> ComparisonFindings {
    let mut findings = sample_findings(8);
    for variant in &mut findings.variants {
        variant.latencies = vec![
            latency(None, "baseline"),
            latency(Some("steady"), "after"),
            latency(None, "run"),
        ];
    }
    findings.variants[1].left_out = vec![LeftOutRun {
        name: "017".to_owned(),
        verdict: Verdict::Unknown,
        why: "UNKNOWN".to_owned(),
    }];
    findings.warnings = vec!["latency.p50 drifted".to_owned()];
    let name = MetricName {
        metric: "latency.p50".to_owned(),
        group: None,
        window: "baseline".to_owned(),
    };
    findings.drift = vec![DriftFinding {
        name,
        unit: Unit::Ms,
        seen: Drift::Trend { change: -1.5 },
    }];
    findings.metrics[0].drift = vec![Drift::Trend { change: 20.0 }];
    findings
}

#[test]
fn a_key_with_one_value_does_not_vary() {
    let mut findings = sample_findings(2);
    for variant in &mut findings.variants {
        variant
            .settings
            .insert(0, ("cluster.kafka".to_owned(), "4.3.0".to_owned()));
    }
    assert!(page_of(&findings).contains("; varies metadata.max.age.ms;"));
}

#[test]
fn the_page_is_readable_without_javascript() {
    let page = page_of(&full_findings());
    let markup = markup(&page);
    for part in [
        "<h1>refresh-rate</h1>",
        "plans/refresh-rate.toml, run order seed 7; varies metadata.max.age.ms; 2 variants, 16 \
         runs, compared with 5s",
        "<p class=\"verdict verdict-pass\">PASS</p><p class=\"worst\">metadata.max.age.ms: \
         <code>600s</code> instead of <code>5s</code>",
        "<figcaption>Metadata rate per 1,000 clients</figcaption>",
        "<p class=\"sentence\">metadata-requests.per-second-per-1000-clients (baseline): 600s is \
         lower than 5s by 198/s",
        "<ul class=\"warnings\"><li>latency.p50 drifted</li></ul>",
        "<td class=\"text\">all runs</td><td class=\"text\">fell by 1.50 ms from the first run to \
         the last</td>",
        "<td class=\"text\">metadata.max.age.ms = 600s</td><td class=\"number\">8 of 9</td><td \
         class=\"text\">8 PASS</td><td class=\"text\">017 UNKNOWN</td>",
        "<figure class=\"chart\" id=\"fig-curve\" data-chart=\"curve\">",
        "<td class=\"number\">2.10/s [1.96/s, 2.21/s]</td>",
        "<figure class=\"chart\" id=\"fig-cell-percentiles\" data-chart=\"cell-percentiles\">",
        "<th scope=\"rowgroup\" rowspan=\"2\" class=\"text\">outage.max (steps)",
        "<td class=\"number\">0 ms (-3.17 s to +3.17 s)</td><td class=\"number\">1.00</td><td \
         class=\"text\">not significant; a difference of 6.09 s would have been detected</td><td \
         class=\"text\">trend</td>",
        "<td class=\"number\">0.0004</td><td class=\"text differs\">lower</td>",
        "<summary>Other metrics (1)</summary>",
        "Drift is a trend in all variants, a trend in this one",
        "<a href=\"runs/001/report.html\">001</a>",
        "<td class=\"text met\">PASS</td><td class=\"text\"></td><td class=\"text\">2026-01-01 \
         00:01:00</td>",
    ] {
        assert!(markup.contains(part), "{part} is not in {markup}");
    }
    assert_eq!(
        page,
        page_of(&full_findings()),
        "the same findings give another page"
    );
}

#[test]
fn every_anchor_resolves_and_every_id_is_unique() {
    assert_links_resolve(&markup(&page_of(&full_findings())));
}

#[test]
fn external_runs_have_no_link_and_variants_title_a_page_without_a_plan() {
    let findings = full_findings();
    let page = markup(
        &page(
            Content {
                findings: &findings,
                plan: None,
                runs: None,
            },
            &[],
        )
        .unwrap(),
    );
    assert!(
        page.contains("<h1>600s against 5s</h1>") && !page.contains("/report.html"),
        "{page}"
    );
}

#[test]
fn hostile_names_stay_text() {
    let hostile = || HOSTILE.to_owned();
    let mut findings = full_findings();
    findings.summary = vec![hostile(); 8];
    findings.warnings = vec![hostile()];
    let seen = Drift::Control {
        run: hostile(),
        order: 1,
        value: 1.0,
        mean: 2.0,
    };
    findings.drift.push(DriftFinding {
        name: findings.drift[0].name.clone(),
        unit: Unit::Count,
        seen,
    });
    for variant in &mut findings.variants {
        variant.name = hostile();
        variant.settings = vec![(hostile(), hostile())];
        variant.verdicts = [(hostile(), 1)].into();
        variant.left_out = vec![LeftOutRun {
            name: hostile(),
            verdict: Verdict::Interrupted,
            why: hostile(),
        }];
        variant.latencies.push(latency(Some(HOSTILE), "baseline"));
    }
    for run in &mut findings.runs {
        run.name = hostile();
        run.variant = hostile();
        run.started_at = hostile();
        run.left_out = Some(hostile());
    }
    for metric in &mut findings.metrics {
        metric.name.metric = hostile();
        metric.name.group = Some(hostile());
        metric.about = hostile();
        metric.also = vec![metric.name.clone()];
    }
    let plan = ComparedPlan {
        name: HOSTILE,
        path: HOSTILE,
        seed: 1,
    };
    let page = page(
        Content {
            findings: &findings,
            plan: Some(plan),
            runs: Some("runs"),
        },
        &[],
    )
    .unwrap();
    let markup = markup(&page);
    assert_no_injected_tags(&markup);
    assert!(
        markup.contains("&lt;img src=x onerror=alert(1)&gt;")
            && markup.contains("href=\"runs/%3C%2Fscript%3E")
    );
    assert_eq!(embedded_data(&page)["cells"][1].as_str(), Some(HOSTILE));
}

#[test]
fn the_security_policy_allows_only_embedded_assets() {
    assert_strict_policy(&page_of(&sample_findings(3)));
}

#[test]
fn every_judgement_has_a_description() {
    let mut findings = sample_findings(8);
    let metric = findings.metrics.remove(0);
    let with = |judgement: Judgement, by: f64| DifferenceFinding {
        judgement,
        difference: Some(by),
        ..metric.differences[0].clone()
    };
    let rows = [
        (with(Judgement::Difference, 1.0), "higher"),
        (with(Judgement::Difference, -1.0), "lower"),
        (
            with(
                Judgement::NoDifferenceShown {
                    smallest_detectable: 6_090.0,
                },
                0.0,
            ),
            "not significant; a difference of 6.09 s would have been detected",
        ),
        (
            with(
                Judgement::TooFewRuns {
                    needed: 5,
                    is_apart: false,
                },
                1.0,
            ),
            "too few runs: 5 per variant are needed",
        ),
        (
            with(
                Judgement::TooFewRuns {
                    needed: 5,
                    is_apart: true,
                },
                1.0,
            ),
            "too few runs, although the ranges do not overlap: 5 per variant are needed",
        ),
        (
            with(Judgement::OneRunEach, 1.0),
            "one run each: no test possible",
        ),
        (
            with(Judgement::SameInEveryRun, 0.0),
            "identical in every run",
        ),
        (
            with(Judgement::NotMeasured, 0.0),
            "not measured in this variant or the baseline",
        ),
        (
            with(Judgement::KnownInFewRuns { known: 2, of: 12 }, 0.0),
            "known in only 2 of the 12 runs of this variant or the baseline: not compared",
        ),
    ];
    for (difference, words) in rows {
        assert_eq!(metrics::judgement_text(&metric, &difference), words);
    }
}

#[test]
fn chart_data_has_the_curve_and_the_plotted_windows() {
    let data = embedded_data(&page_of(&full_findings()));
    assert_eq!(data["cells"], json!(["5s", "600s"]));
    assert_eq!(data["curve"][0]["outage_ms"]["median"], 11_010.0);
    assert_eq!(
        data["curve"][0]["seen_ms"],
        Value::Null,
        "what was not measured"
    );
    let latencies = data["latencies"]
        .as_array()
        .unwrap()
        .iter()
        .map(|latency| json!([latency["cell"], latency["group"], latency["window"]]));
    let expected = json!([
        [0, null, "baseline"],
        [0, "steady", "after"],
        [1, null, "baseline"],
        [1, "steady", "after"]
    ]);
    assert_eq!(Value::from_iter(latencies), expected);
    assert_eq!(
        data["latencies"][0]["points"][0],
        json!([50.0, 1.5, 1.25, 2.0])
    );
}

#[test]
fn an_empty_comparison_has_a_page() {
    let nothing =
        chaos_analysis::compare::compare(&[], chaos_analysis::compare::Options::default());
    let page = page(
        Content {
            findings: &nothing,
            plan: None,
            runs: None,
        },
        &[],
    )
    .unwrap();
    assert!(
        page.contains("<h1>Empty comparison</h1>") && page.contains("There is nothing to compare")
    );
    assert!(!page.contains("<figure"), "there is nothing to draw");
}

/// The input is larger than any real comparison.
#[test]
fn a_comparison_page_at_all_limits_is_below_five_megabytes() {
    let mut findings = full_findings();
    findings.basis = Basis::Runs;
    let windows = (0..40).map(|group| latency(Some(&format!("group-{group}")), "baseline"));
    findings.variants[1].latencies.extend(windows);
    let variant = findings.variants[1].clone();
    let run = findings.runs[0].clone();
    findings.variants.resize(150, variant);
    findings.runs.resize(4_000, run);
    for metric in &mut findings.metrics {
        metric.about = "x".repeat(9_000);
        let variant = metric.variants[1].clone();
        let difference = metric.differences[0].clone();
        metric.variants.resize(150, variant);
        metric.differences.resize(149, difference);
    }
    let other = findings.metrics[2].clone();
    findings.metrics.resize(400, other);
    findings.summary = vec![
        "A sentence of ordinary length about what differs between two cells."
            .repeat(2);
        1_000
    ];
    findings.warnings.clone_from(&findings.summary);
    let page = page_of(&findings);
    assert!(page.len() < 5_000_000, "{} bytes", page.len());
    for omitted in [
        "50 more variants are",
        "3,000 more runs are",
        "388 more metrics are",
        "800 more sentences are",
        "800 more warnings are",
    ] {
        assert!(page.contains(omitted), "{omitted} is not mentioned");
    }
    assert!(embedded_data(&page)["latencies_left_out"].as_u64() > Some(0));
}
