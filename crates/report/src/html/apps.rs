//! Applications: the verdict, input against progress, and the fetch position against the committed
//! offset.

use maud::{Markup, html};

use super::inline_code::with_code;
use super::sections::Input;
use super::table::{more, truncated};
use super::time_chart::{Line, Unit, time_chart};
use crate::document::{Emphasis, LabelledRow};
use chaos_analysis::Findings;
use chaos_analysis::apps::model::{App, OffsetSample};
use chaos_app_tracker::processes::Sample;
use chaos_common::ordering::Order;
use chaos_recording::apps::Progress;

const APPS_MAX: usize = 10;

pub(crate) fn overview(
    Input {
        content,
        headline,
        problems,
        ..
    }: Input<'_>,
) -> Markup {
    let apps = Vec::from_iter(
        content
            .findings
            .apps
            .iter()
            .filter(|app| app.is_process())
            .zip(&headline.apps),
    );
    let others = Vec::from_iter(headline.commands.iter().chain(&headline.feeder));
    html! {
        @if !headline.flows.is_empty() { (list(&headline.flows)) }
        @for (app, rows) in apps.iter().take(APPS_MAX) {
            (list(*rows))
            @if !super::problems::shows(app, problems) { (progress(app)) }
        }
        (more(apps.len().saturating_sub(APPS_MAX), "applications"))
        @if !others.is_empty() { (list(others)) }
    }
}

fn list<'a>(rows: impl IntoIterator<Item = &'a LabelledRow>) -> Markup {
    html! {
        dl class="application" {
            @for row in rows {
                dt { (row.label) }
                dd class=[(row.emphasis == Emphasis::Alarming).then_some("alarming")] {
                    (with_code(&row.text.to_string()))
                }
            }
        }
    }
}

pub(super) fn progress(app: &App) -> Markup {
    let values = |field: fn(&Progress) -> Option<u64>| {
        app.progress
            .iter()
            .filter_map(|sample| Some((sample.at_ms, field(&sample.what)? as f64)))
            .collect()
    };
    let mut written: Vec<(i64, f64)> = app
        .seconds
        .iter()
        .map(|second| {
            (
                (second.second + 1) * 1_000,
                second.counts.acknowledged as f64,
            )
        })
        .collect();
    written.order_by_key(|(at_ms, _)| *at_ms);
    for at in 1..written.len() {
        written[at].1 += written[at - 1].1;
    }
    let lines: [Line; 4] = [
        ("input", values(|progress| progress.input)),
        ("progress", values(|progress| Some(progress.done))),
        (
            "lag",
            values(|progress| Some(progress.input?.saturating_sub(progress.done))),
        ),
        (
            "written",
            if app.writes() && !app.is_unmeasured() {
                written
            } else {
                Vec::new()
            },
        ),
    ];
    let (what, file) = if app.progress.is_empty() {
        ("records written", "app-seconds.csv")
    } else {
        ("input and progress", "app-progress.csv")
    };
    time_chart(
        &format!("{}: {what}", truncated(&app.name)),
        Unit::Count,
        file,
        &lines,
    )
}

pub(crate) fn section(findings: &Findings) -> Markup {
    let readers: Vec<&App> = findings
        .apps
        .iter()
        .filter(|app| app.is_process() && !app.offsets.is_empty())
        .collect();
    let instances = findings.apps.iter().flat_map(|app| {
        let all = app.processes.samples.iter();
        all.map(|(instance, samples)| (format!("{}/{instance}", truncated(&app.name)), samples))
    });
    html! {
        @for app in readers.iter().take(APPS_MAX) {
            // The partition on which a restart moved the position furthest, or else the first.
            @let moved = app.resumed.iter().max_by_key(
                |resumed| resumed.what.offset.abs_diff(resumed.what.previous_position)
            );
            @let shown = moved.and_then(
                |resumed| app.offsets.get_key_value(&resumed.what.partition)
            ).or(app.offsets.first_key_value());
            @if let Some((partition, samples)) = shown {
                @let title = format!(
                    "{}: fetch position and committed offset of {}",
                    truncated(&app.name),
                    truncated(&partition.to_string())
                );
                (time_chart(&title, Unit::Offset, "app-offsets.csv", &offsets(samples)))
            }
        }
        (more(readers.len().saturating_sub(APPS_MAX), "applications"))
        @for (name, samples) in instances.take(APPS_MAX) { (resources(&name, samples)) }
    }
}

fn resources(name: &str, samples: &[Sample]) -> Markup {
    let values = |field: fn(&Sample) -> Option<u64>| {
        samples
            .iter()
            .filter_map(|sample| Some((sample.at_us / 1_000, field(sample)? as f64)))
            .collect()
    };
    let chart = |what: &str, unit, lines: &[Line]| {
        time_chart(
            &format!("{name}: {what}"),
            unit,
            "the application's history",
            lines,
        )
    };
    let counts = [
        ("threads", values(|sample| Some(sample.used.threads))),
        ("open files", values(|sample| sample.used.open_files)),
        (
            "connections to brokers",
            values(|sample| sample.connections),
        ),
    ];
    html! {
        (chart("CPU", Unit::Percent, &[("share of one core", values(|sample| sample.cpu_percent))]))
        (
            chart(
                "memory",
                Unit::Bytes,
                &[("resident memory", values(|sample| Some(sample.used.rss_bytes)))]
            )
        )
        (chart("threads, files and connections", Unit::Count, &counts))
    }
}

fn offsets(samples: &[OffsetSample]) -> [Line; 2] {
    let values = |field: fn(&OffsetSample) -> Option<i64>| {
        samples
            .iter()
            .filter_map(|sample| Some((sample.at_ms, field(sample)? as f64)))
            .collect()
    };
    [
        ("fetch position", values(|sample| sample.position)),
        ("committed offset", values(|sample| sample.committed)),
    ]
}
