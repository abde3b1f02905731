//! Exact output for small synthetic comparisons.

use super::{csv, json, summary};
use chaos_analysis::compare::results::{ComparisonFindings, Drift};
use chaos_analysis::compare::runs::{MetricName, RunMetric, RunMetrics, Unit, VariantRuns};
use chaos_analysis::compare::{Options, compare};
use chaos_analysis::count::Count;
use chaos_analysis::findings::Verdict;
use chaos_analysis::problems::Kind;

fn run_metric(metric: &str, window: &str, unit: Unit, value: Option<f64>) -> RunMetric {
    let name = MetricName {
        metric: metric.to_owned(),
        group: None,
        window: window.to_owned(),
    };
    RunMetric {
        is_main: name.is_main(),
        name,
        unit,
        value,
        at_least: None,
        about: String::new(),
    }
}

/// A run with this outage and Metadata request rate.
fn run(order: u32, outage_ms: f64, requests: Option<f64>) -> RunMetrics {
    let metrics = vec![
        run_metric("outage.max", "steps", Unit::Ms, Some(outage_ms)),
        run_metric(
            "metadata-requests.per-second-per-1000-clients",
            "baseline",
            Unit::PerSecond,
            requests,
        ),
        run_metric(
            "latency.max",
            "baseline",
            Unit::Ms,
            Some(40.0 + outage_ms / 1e6),
        ),
    ];
    RunMetrics {
        name: format!("{order:03}"),
        plan_sha256: "aa".to_owned(),
        ..RunMetrics::sample(order, metrics)
    }
}

/// Two variants with `runs` runs each. Outages are similar, and request rates differ a hundredfold.
/// One run of the second variant has no rate.
fn variants(runs: u32) -> Vec<VariantRuns> {
    let outages = [
        9_000.0, 12_980.0, 9_040.0, 13_020.0, 9_010.0, 12_990.0, 9_020.0, 13_010.0,
    ];
    let variant_runs = |name: &str, first: u32, requests: f64| {
        let at = |index: u32| {
            let known =
                (first == 1 || index != 1).then_some(requests + f64::from(index % 3) / 10.0);
            run(
                first + 2 * index,
                outages[(index + first) as usize % outages.len()],
                known,
            )
        };
        let settings = vec![("metadata.max.age.ms".to_owned(), name.to_owned())];
        VariantRuns {
            name: name.to_owned(),
            settings,
            is_control: false,
            runs: (0..runs).map(at).collect(),
        }
    };
    vec![variant_runs("5s", 1, 200.0), variant_runs("600s", 2, 2.0)]
}

pub(super) fn sample_findings(runs: u32) -> ComparisonFindings {
    compare(&variants(runs), Options::default())
}

#[test]
fn the_page_shows_what_differs_and_what_does_not() {
    let page = summary::details(&sample_findings(8), false);
    assert_eq!(page, include_str!("sample.txt"));
}

#[test]
fn the_page_reports_too_few_runs() {
    let page = summary::details(&sample_findings(3), false);
    assert!(page.contains("no, no overlap  5 runs"), "{page}");
    assert!(page.contains("of the mean, by Student's t"), "{page}");
}

#[test]
fn the_page_keeps_its_width_with_many_variants() {
    let mut many = variants(6);
    for copy in 0..6 {
        let mut cell = many[1].clone();
        cell.name = format!("max-age={copy}00s");
        many.push(cell);
    }
    let page = summary::details(&compare(&many, Options::default()), false);
    let widest = page.lines().map(|line| line.chars().count()).max();
    assert!(
        widest.is_some_and(|widest| widest <= 140),
        "{widest:?}\n{page}"
    );
    assert!(
        (0..6).all(|copy| page.contains(&format!("max-age={copy}00s"))),
        "{page}"
    );
}

#[test]
fn colour_is_only_where_it_is_allowed() {
    let findings = sample_findings(8);
    assert!(
        !summary::details(&findings, false).contains('\u{1b}')
            && summary::details(&findings, true).contains('\u{1b}')
    );
}

#[test]
fn tables_have_a_row_per_metric_and_variant() {
    let findings = sample_findings(8);
    let table = csv::compare_csv(&findings).unwrap();
    let rows: Vec<&str> = table.lines().collect();
    assert_eq!(rows.len(), 1 + 3 * 2);
    let header = "metric,group,window,unit,main,cell,metadata.max.age.ms,runs,unknown,median,mean,\
                  standard_deviation,min,max,low,high,interval_of,also,trend,drift,at_least";
    assert_eq!(rows[0], header);
    assert_eq!(
        rows[1],
        "outage.max,,steps,ms,true,5s,5s,8,0,11010,11008.75,2128.799,9000,13020,9000,13020,median,\
         ,-1335.833,,"
    );
    assert!(
        rows[4].starts_with(
            "metadata-requests.per-second-per-1000-clients,,baseline,per \
             second,true,600s,600s,7,1,2"
        ),
        "{}",
        rows[4]
    );
    let table = csv::differences_csv(&findings).unwrap();
    let rows: Vec<&str> = table.lines().collect();
    assert_eq!(rows.len(), 1 + 3);
    assert!(
        rows[1].contains(",no-difference-shown,") && rows[2].ends_with(",difference,,,,,"),
        "{table}"
    );
}

#[test]
fn a_metric_with_aliases_appears_once_and_lists_them() {
    let mut variants = variants(8);
    for run in variants.iter_mut().flat_map(|variant| &mut variant.runs) {
        let mut alias = run.metrics[0].clone();
        alias.name.window = "kill".to_owned();
        run.metrics.push(alias);
    }
    let findings = compare(&variants, Options::default());
    let page = summary::details(&findings, false);
    assert!(
        page.contains("outage.max (steps) has the same values as outage.max (kill)"),
        "{page}"
    );
    assert_eq!(
        csv::compare_csv(&findings).unwrap().lines().count(),
        1 + 3 * 2
    );
    assert!(
        csv::differences_csv(&findings)
            .unwrap()
            .lines()
            .nth(1)
            .unwrap()
            .ends_with(",outage.max (kill),")
    );
    assert!(
        csv::runs_csv(&variants)
            .unwrap()
            .lines()
            .next()
            .unwrap()
            .ends_with(",outage.max (kill)"),
        "every run has all its metrics"
    );
    let file: serde_json::Value =
        serde_json::from_str(&json::compare_json(&findings).unwrap()).unwrap();
    assert_eq!(
        (
            &file["figures"][0]["also"][0]["window"],
            &file["curve"][0]["outage_ms"]["median"]
        ),
        (&"kill".into(), &11_010.0.into())
    );
}

#[test]
fn drift_is_a_column_of_every_table() {
    let mut findings = sample_findings(8);
    assert!(!summary::details(&findings, false).contains("  drift"));
    findings.metrics[0].drift = vec![
        Drift::Trend { change: 300.0 },
        Drift::TrendOfVariant {
            variant: "600s".to_owned(),
            change: 1.0,
        },
    ];
    assert!(
        summary::details(&findings, false).contains("  drift\n")
            && summary::details(&findings, false).contains("trend, trend-of-cell\n")
    );
    let variants = csv::compare_csv(&findings).unwrap();
    let differences = csv::differences_csv(&findings).unwrap();
    let rows: Vec<&str> = variants.lines().collect();
    assert!(
        rows[1].ends_with(",trend,")
            && rows[2].ends_with(",\"trend, trend-of-cell\",")
            && rows[3].ends_with(",,"),
        "{variants}"
    );
    assert!(
        differences
            .lines()
            .nth(1)
            .unwrap()
            .ends_with(",\"trend, trend-of-cell\""),
        "{differences}"
    );
    let file: serde_json::Value =
        serde_json::from_str(&json::compare_json(&findings).unwrap()).unwrap();
    assert_eq!(file["figures"][0]["drift"][0]["by"], "trend");
    assert!(file["figures"][0]["cells"][0]["trend"].is_number());
}

#[test]
fn runs_have_a_column_per_metric_and_empty_fields_for_unknown_values() {
    let table = csv::runs_csv(&variants(3)).unwrap();
    let rows: Vec<&str> = table.lines().collect();
    let header = "order,run,cell,control,metadata.max.age.ms,started_at,verdict,unconfirmed,\
                  plan_sha256,outage.max (steps),metadata-requests.per-second-per-1000-clients \
                  (baseline),latency.max (baseline)";
    assert_eq!(rows[0], header);
    assert_eq!(
        rows[1],
        "1,001,5s,false,5s,2026-01-01T00:01:00Z,PASS,,aa,12980,200,40.01298"
    );
    assert_eq!(
        rows[4],
        "4,004,600s,false,600s,2026-01-01T00:04:00Z,PASS,,aa,13020,,40.01302"
    );
    assert_eq!(rows.len(), 7);
}

#[test]
fn the_json_has_all_findings_and_the_curve() {
    let file: serde_json::Value =
        serde_json::from_str(&json::compare_json(&sample_findings(8)).unwrap()).unwrap();
    assert_eq!(file["basis"], "runs");
    assert_eq!(
        file["figures"][1]["differences"][0]["judgement"]["is"],
        "difference"
    );
    assert_eq!(file["runs"].as_array().unwrap().len(), 16);
    let point = &file["curve"][1];
    assert_eq!(
        (&point["cell"], &point["settings"][0][1]),
        (&"600s".into(), &"600s".into())
    );
    assert_eq!(point["outage_ms"]["median"], 11_010.0);
    assert!(
        point["seen_ms"].is_null()
            && point["metadata_requests_per_second_per_1000_clients"]["low"].is_number(),
        "{point}"
    );
}

#[test]
fn the_same_findings_give_the_same_bytes() {
    let files = || {
        let findings = sample_findings(8);
        [
            summary::details(&findings, true),
            csv::compare_csv(&findings).unwrap(),
            csv::differences_csv(&findings).unwrap(),
            json::compare_json(&findings).unwrap(),
        ]
    };
    assert_eq!(files(), files());
}

#[test]
fn nothing_to_compare_gives_a_short_page_and_headers() {
    let findings = compare(&[], Options::default());
    assert_eq!(
        summary::details(&findings, false),
        "There is nothing to compare\n"
    );
    assert_eq!(
        [
            csv::compare_csv(&findings).unwrap().lines().count(),
            csv::runs_csv(&[]).unwrap().lines().count()
        ],
        [1, 1]
    );
}

/// Adds a metric whose value depends on the variant and the run.
fn add(
    variants: &mut [VariantRuns],
    metric: &str,
    window: &str,
    unit: Unit,
    value: impl Fn(u32, u32) -> Option<f64>,
) {
    for (variant, cell) in (0..).zip(variants) {
        for (at, run) in (0..).zip(&mut cell.runs) {
            run.metrics
                .push(run_metric(metric, window, unit, value(variant, at)));
        }
    }
}

/// The default output with single spaces, after checking that it fits.
fn screen_of(variants: &[VariantRuns]) -> String {
    let screen = summary::screen(&compare(variants, Options::default()), false);
    assert!(
        screen.lines().count() <= 29 && screen.lines().all(|line| line.chars().count() <= 100),
        "{screen}"
    );
    screen.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Gives each run the harm that `count` returns for its variant and position. A loss fails it.
fn harm(variants: &mut [VariantRuns], kind: Kind, count: impl Fn(usize, usize) -> Count) {
    for (variant, runs) in variants.iter_mut().enumerate() {
        for (at, run) in runs.runs.iter_mut().enumerate() {
            let count = count(variant, at);
            run.harm.add_sample(kind, count);
            if count.at_least > 0 && kind <= Kind::Hang {
                run.verdict = Verdict::Fail;
            }
        }
    }
}

fn assert_has(screen: &str, start: &str, parts: &[&str]) {
    assert!(
        screen.starts_with(&format!("metadata.max.age.ms: {start}")),
        "{screen}"
    );
    for part in parts {
        assert!(screen.contains(part), "{part} is not in {screen}");
    }
}

#[test]
fn too_few_runs_show_the_measurements_and_claim_no_difference() {
    for runs in [1, 3] {
        let mut variants = variants(runs);
        add(
            &mut variants,
            "metadata-requests.total",
            "run",
            Unit::Count,
            |_, _| Some(7.0),
        );
        for (variant, outages_ms) in variants.iter_mut().zip([[12_000, 9_000], [11_000, 4_000]]) {
            for run in &mut variant.runs {
                run.outages_ms = outages_ms.map(Count::exactly).to_vec();
            }
        }
        let mut never_ended = variants.clone();
        never_ended[1].runs[0].outages_ms[1].is_exact = false;
        assert_has(
            &screen_of(&never_ended),
            "every variant passed; the outages added up to 21.0 s with `5s` and at least 15.0 s \
             with `600s`",
            &["incident 2 9.0 s at least 4.0 s"],
        );
        let screen = screen_of(&variants);
        assert_has(
            &screen,
            "every variant passed; the outages added up to 21.0 s with `5s` and 15.0 s with \
             `600s`, in too few runs",
            &[
                "Longest outage 13.0 s",
                "incident 2 9.0 s 4.0 s too few runs to tell",
                "--repeat 5",
            ],
        );
        for absent in ["lower", "higher", "requests per run"] {
            assert!(!screen.contains(absent), "{screen}");
        }
    }
}

#[test]
fn one_run_each_is_enough_for_a_count() {
    let mut variants = variants(1);
    harm(&mut variants, Kind::LoggedErrors, |_, _| Count::at_least(3));
    harm(&mut variants, Kind::Skipped, |variant, _| {
        Count::exactly([95, 0][variant])
    });
    assert_has(
        &screen_of(&variants),
        "with `5s`, `billing` skipped 95 records; with `600s`, it skipped none (one run each)",
        &["Verdict FAIL PASS Skipped records 95 0 Logged errors at least 3 at least 3 Longest"],
    );
    assert_eq!(
        compare(&variants, Options::default()).best_verdict(),
        Verdict::Pass
    );
}

#[test]
fn harm_in_every_variant_is_the_answer_and_fails_the_comparison() {
    let mut variants = variants(1);
    harm(&mut variants, Kind::Lost, |variant, _| {
        Count::exactly([94, 1][variant])
    });
    assert_has(
        &screen_of(&variants),
        "no variant avoids the harm: with `5s`, `billing` lost 94 records; with `600s`, it lost 1 \
         record (",
        &[],
    );
    assert_eq!(
        compare(&variants, Options::default()).best_verdict(),
        Verdict::Fail
    );
}

#[test]
fn a_variant_that_fails_in_another_way_is_not_shown_as_the_fix() {
    let mut variants = variants(1);
    harm(&mut variants, Kind::Lost, |variant, _| {
        Count::exactly([9, 0][variant])
    });
    harm(&mut variants, Kind::Crash, |variant, _| {
        Count::exactly([0, 2][variant])
    });
    assert_has(
        &screen_of(&variants),
        "with `5s`, `billing` lost 9 records; with `600s`, it lost none; `600s` did not pass for \
         another reason",
        &["Crashes 0 2"],
    );
}

#[test]
fn an_unknown_count_is_not_the_absence_of_harm() {
    let mut variants = variants(1);
    harm(&mut variants, Kind::Failed, |variant, _| {
        Count::at_least([12, 0][variant])
    });
    assert_has(
        &screen_of(&variants),
        "with `5s`, `billing` had at least 12 failed records; with `600s`, the count is unknown",
        &["Failed records at least 12 unknown"],
    );
}

#[test]
fn a_loss_leads_even_if_only_an_excluded_run_or_a_control_had_it() {
    for is_control in [false, true] {
        let mut variants = variants(6);
        add(&mut variants, "records.lost", "run", Unit::Count, |_, _| {
            Some(0.0)
        });
        add(
            &mut variants,
            "records.duplicated",
            "run",
            Unit::Count,
            |_, _| Some(0.0),
        );
        assert!(screen_of(&variants).contains("No records were lost"));
        variants[0].runs[2]
            .harm
            .add_sample(Kind::Lost, Count::exactly(17));
        if is_control {
            let runs = vec![variants[0].runs.remove(2)];
            variants.push(VariantRuns {
                is_control,
                runs,
                ..variants[0].clone()
            });
        } else {
            variants[0].runs[2].verdict = Verdict::Unknown;
        }
        let screen = screen_of(&variants);
        assert_has(
            &screen,
            "with `5s`, `billing` lost 0 to 17 records (1 of 6 runs); with `600s`, it lost none",
            &[],
        );
        assert!(!screen.contains("No records were lost"), "{screen}");
    }
}

#[test]
fn mild_harm_leads_only_if_it_separates_the_variants_and_nothing_else_does() {
    let screen_with = |runs, count: fn(usize, usize) -> u64| {
        let mut variants = variants(runs);
        harm(&mut variants, Kind::Duplicated, |variant, at| {
            Count::exactly(count(variant, at))
        });
        screen_of(&variants)
    };
    let separating = |variant, _| if variant == 0 { 4 } else { 0 };
    assert_has(
        &screen_with(2, separating),
        "with `5s`, `billing` had 4 duplicated records",
        &[],
    );
    assert_has(
        &screen_with(8, separating),
        "`600s` instead of `5s` lowers",
        &["Duplicated records 4 0"],
    );
    let rare = |variant, at| u64::from((variant, at) == (0, 1));
    assert_has(
        &screen_with(2, rare),
        "every variant passed",
        &["0 to 1 (1 of 2 runs) 0"],
    );
}

#[test]
fn equal_variants_show_no_difference() {
    let mut variants = variants(8);
    for at in 0..8 {
        variants[1].runs[at].metrics = variants[0].runs[7 - at].metrics.clone();
    }
    assert_has(
        &screen_of(&variants),
        "every variant passed, and no measurement differs significantly (8 runs each)",
        &[],
    );
}

#[test]
fn an_unknown_count_clears_nothing() {
    let screen_with = |metrics: &[(&str, [Option<f64>; 2])]| {
        let mut variants = variants(6);
        add(&mut variants, "records.lost", "run", Unit::Count, |_, _| {
            Some(0.0)
        });
        for (metric, values) in metrics {
            add(&mut variants, metric, "run", Unit::Count, |variant, _| {
                values[variant as usize]
            });
        }
        screen_of(&variants)
    };
    let none = [Some(0.0); 2];
    let half = [Some(0.0), None];
    assert!(screen_of(&variants(6)).contains("unknown in 12 runs without a complete audit"));
    for (metrics, expected) in [
        (
            &[("flow.missing", half), ("flow.duplicated", none)][..],
            "Whether every input had an output is unknown in 6 runs.",
        ),
        (
            &[("records.duplicated", half)],
            "Duplicates are unknown in 6 runs.",
        ),
    ] {
        let screen = screen_with(metrics);
        assert!(
            screen.contains(expected) && !screen.contains("No records were lost"),
            "{screen}"
        );
    }
    let screen = screen_with(&[("flow.missing", none), ("flow.duplicated", none)]);
    assert!(screen.contains("No records were lost"), "{screen}");
}

#[test]
fn lower_throughput_and_a_metric_without_a_label_are_costs() {
    let mut variants = variants(8);
    add(
        &mut variants,
        "records.ok-per-second",
        "baseline",
        Unit::PerSecond,
        |variant, _| Some(f64::from(900 - 400 * variant)),
    );
    add(
        &mut variants,
        "blocked.memory",
        "run",
        Unit::Ms,
        |variant, _| Some(f64::from(5 + 400 * variant)),
    );
    add(
        &mut variants,
        "growth.cached.max",
        "steps",
        Unit::Ms,
        |variant, _| (variant == 0).then_some(70.0),
    );
    let screen = screen_of(&variants);
    let costs = "but lowers the throughput in records from 900/s to 500/s and raises the \
                 blocked.memory from 5 ms to 405 ms;";
    assert!(
        screen.contains(costs) && screen.contains("new partitions 70 ms unknown not compared"),
        "{screen}"
    );
}

#[test]
fn many_variants_differences_and_warnings_fit_the_screen() {
    let mut many = variants(8);
    many.resize(14, many[1].clone());
    for (at, variant) in many.iter_mut().enumerate() {
        variant.name = format!("v{at}");
        variant.settings = vec![("metadata.max.age.ms".to_owned(), variant.name.clone())];
        variant.runs[0].verdict = Verdict::Interrupted;
    }
    for metric in ["a.x", "b.x", "c.x", "d.x", "e.x"] {
        add(&mut many, metric, "run", Unit::Count, |variant, _| {
            Some(1e6 * f64::from(variant))
        });
    }
    harm(&mut many, Kind::Lost, |variant, at| {
        Count::exactly((variant * at.min(1)) as u64)
    });
    assert_has(
        &screen_of(&many),
        "with `v1`, `v2`, `v3`, `v4`, `v5`, `v6`, `v7`, `v8` and 5 more, `billing` lost 1 to 13 \
         records; with `v0`, it lost none",
        &["*13,000,000", "more variants.", "and 1 more warning."],
    );
}

#[test]
fn varied_values_stay_text_in_every_csv_file() {
    let mut variants = variants(3);
    variants[1].name = "=1+1".to_owned();
    variants[1].settings[0].1 = "@SUM(A1)".to_owned();
    let findings = compare(&variants, Options::default());
    for table in [
        csv::compare_csv(&findings),
        csv::differences_csv(&findings),
        csv::runs_csv(&variants),
    ] {
        let table = table.unwrap();
        assert!(
            table.contains(",'=1+1,") && table.contains(",'@SUM(A1),"),
            "{table}"
        );
        assert!(!table.contains(",=") && !table.contains(",@"), "{table}");
    }
}

#[test]
fn names_stay_text_in_markdown() {
    let mut variants = variants(8);
    variants[1].name = "<b>|\n[x](y)".to_owned();
    variants[1].settings[0].1 = variants[1].name.clone();
    add(
        &mut variants,
        "records.lost",
        "run",
        Unit::Count,
        |variant, _| Some(f64::from(variant)),
    );
    let text = summary::markdown(&compare(&variants, Options::default()), true);
    assert!(
        text.contains(r"|  | 5s | \<b\>\| \[x\](y) | Difference |")
            && text.contains("\n### Differences"),
        "{text}"
    );
    assert!(!text.contains("<b>") && !text.contains("[x]"), "{text}");
}

#[test]
fn a_variant_with_a_lower_bound_in_one_run_has_only_a_bound_in_every_view() {
    let mut variants = variants(3);
    for (variant, values) in variants.iter_mut().zip([[1, 2, 3], [4, 5, 6]]) {
        for (run, seconds) in variant.runs.iter_mut().zip(values) {
            let ms = Some(f64::from(seconds) * 1e3);
            run.metrics = vec![run_metric("growth.cached.max", "steps", Unit::Ms, ms)];
        }
    }
    let slowest = &mut variants[1].runs[2].metrics[0];
    slowest.at_least = slowest.value.take();
    let found = compare(&variants, Options::default());

    for view in [
        summary::screen(&found, false),
        summary::details(&found, false),
    ] {
        assert!(view.contains("at least 5.00 s"), "{view}");
    }
    let table = csv::compare_csv(&found).unwrap();
    assert!(table.trim_end().ends_with(",5000"), "{table}");
    let file: serde_json::Value =
        serde_json::from_str(&json::compare_json(&found).unwrap()).unwrap();
    let figure = &file["figures"][0];
    assert_eq!(figure["cells"][0]["median"], 2_000.0);
    assert_eq!(figure["cells"][1]["at_least"], 5_000.0);
    assert!(figure["cells"][1]["median"].is_null() && file["curve"][1]["seen_ms"].is_null());
    assert_eq!(figure["differences"][0]["judgement"]["is"], "lower-bound");
}
