//! Applications: the verdict, input against progress, and the fetch position against the committed offset. Static SVG, as for groups.

use std::fmt::Write;

use maud::{Markup, html};

use super::inline_code::with_code;
use super::table::{more, truncated};
use crate::analyze::apps::model::{App, OffsetSample};
use crate::analyze::diagnosis::Diagnosis;
use crate::analyze::findings::Verdict;
use crate::analyze::verdict::{Class, Damage};
use crate::digits::{bytes, grouped};
use crate::judge::processes::Sample;
use crate::record::apps::{Progress, owner_of};
use crate::report::headline::{Headline, HeadlineRow};

const APPS_MAX: usize = 10;
const POINTS_MAX: usize = 1_000;

const WIDTH: f64 = 1_200.0;
const LEFT: f64 = 130.0;
const TOP: f64 = 10.0;
const BASE: f64 = 170.0;

/// A line of a chart: its class, its label, and its values by time in milliseconds.
type Line = (&'static str, &'static str, Vec<(i64, i64)>);

pub(crate) fn overview(diagnosis: &Diagnosis, headline: Option<&Headline>) -> Markup {
    let apps: Vec<_> =
        diagnosis.apps.iter().filter(|app| app.is_process()).zip(headline.iter().flat_map(|headline| &headline.apps)).collect();
    let flows = headline.map_or(&[][..], |headline| &headline.flows);
    let failure = failure(diagnosis).unwrap_or_default();
    let is_new = |row: &&HeadlineRow| row.label != "Reason" || failure.iter().all(|shown| shown.text != row.text);
    html! {
        @if !failure.is_empty() { (list(&failure)) }
        @if !flows.is_empty() { (list(flows)) }
        @for (app, rows) in apps.iter().take(APPS_MAX) {
            (list(rows.iter().filter(is_new)))
            (progress(app))
        }
        (more(apps.len().saturating_sub(APPS_MAX), "applications"))
    }
}

/// The first reason of the first application that failed or hangs, and what caused it.
fn failure(diagnosis: &Diagnosis) -> Option<Vec<HeadlineRow>> {
    let mut judged = diagnosis.apps.iter().filter_map(|app| Some((app, app.work.as_ref()?)));
    let (app, work) = judged.find(|(_, work)| matches!(work.verdict, Verdict::Fail | Verdict::Hang))?;
    let cause = match work.reason_codes.first()?.class {
        Class::Hang => {
            let mut own = diagnosis.incidents.iter().filter(|row| row.group.as_deref().map(owner_of) == Some(&app.name));
            own.find(|own| own.never_recovered > 0).map(|own| format!("{}: {}", own.name, own.explanation))
        }
        Class::Damage(Damage::Lost | Damage::Skipped | Damage::BrokenFlow | Damage::Expectation) => {
            let own = diagnosis.damage.iter().find(|damage| damage.group.as_ref() == Some(&app.name));
            Some(own.map_or_else(|| "unknown".to_owned(), |damage| damage.explanation.clone()))
        }
        // The other reasons have their evidence in them.
        _ => None,
    };
    let mut rows = vec![HeadlineRow { label: "Failure", text: work.reasons.first()?.clone(), is_alarming: true }];
    rows.extend(cause.map(|text| HeadlineRow { label: "Cause", text, is_alarming: false }));
    Some(rows)
}

fn list<'a>(rows: impl IntoIterator<Item = &'a HeadlineRow>) -> Markup {
    html! {
        dl class="application" {
            @for row in rows { dt { (row.label) } dd class=[row.is_alarming.then_some("alarming")] { (with_code(&row.text)) } }
        }
    }
}

fn progress(app: &App) -> Markup {
    let values =
        |of: fn(&Progress) -> Option<u64>| app.progress.iter().filter_map(|one| Some((one.at_ms, of(&one.what)?.cast_signed()))).collect();
    let mut written: Vec<(i64, i64)> =
        app.seconds.iter().map(|one| ((one.second + 1) * 1_000, one.counts.acknowledged.cast_signed())).collect();
    written.sort_unstable();
    (1..written.len()).for_each(|at| written[at].1 += written[at - 1].1);
    let mut lines: Vec<Line> = vec![
        ("committed", "input", values(|progress| progress.input)),
        ("lag", "progress", values(|progress| Some(progress.done))),
        ("pause", "lag", values(|progress| Some(progress.input?.saturating_sub(progress.done)))),
        ("written", "written", if app.writes() && !app.is_unmeasured() { written } else { Vec::new() }),
    ];
    lines.retain(|(.., values)| !values.is_empty());
    let title = format!("{}: {}", truncated(&app.name), if app.progress.is_empty() { "records written" } else { "input and progress" });
    html! { @if !lines.is_empty() { (chart(&title, &lines, |records| grouped(records.unsigned_abs()))) } }
}

pub(crate) fn section(diagnosis: &Diagnosis) -> Markup {
    let readers: Vec<&App> = diagnosis.apps.iter().filter(|app| app.is_process() && !app.offsets.is_empty()).collect();
    let instances = diagnosis.apps.iter().flat_map(|app| {
        let all = app.processes.samples.iter();
        all.map(|(instance, samples)| (format!("{}/{instance}", truncated(&app.name)), samples))
    });
    html! {
        @for app in readers.iter().take(APPS_MAX) {
            // The partition on which a restart moved the position furthest, or else the first.
            @let moved = app.resumed.iter().max_by_key(|one| one.what.offset.abs_diff(one.what.previous_position));
            @let shown = moved.and_then(|one| app.offsets.get_key_value(&one.what.partition)).or(app.offsets.first_key_value());
            @if let Some((partition, samples)) = shown {
                @let title = format!("{}: fetch position and committed offset of {}", truncated(&app.name), truncated(&partition.to_string()));
                (chart(&title, &offsets(samples), |offset| format!("offset {offset}")))
            }
        }
        (more(readers.len().saturating_sub(APPS_MAX), "applications"))
        @for (name, samples) in instances.take(APPS_MAX) { (resources(&name, samples)) }
    }
}

fn resources(name: &str, samples: &[Sample]) -> Markup {
    let values =
        |of: fn(&Sample) -> Option<u64>| samples.iter().filter_map(|one| Some((one.at_us / 1_000, of(one)?.cast_signed()))).collect();
    let counts = [
        ("lag", "threads", values(|one| Some(one.used.threads))),
        ("committed", "open files", values(|one| one.used.open_files)),
        ("written", "connections to brokers", values(|one| one.connections)),
    ];
    let (cpu, memory) = (values(|one| one.cpu_percent), values(|one| Some(one.used.rss_bytes)));
    html! {
        (chart(&format!("{name}: CPU"), &[("lag", "share of one core", cpu)], |percent| format!("{percent} %")))
        (chart(&format!("{name}: memory"), &[("lag", "resident memory", memory)], |size| bytes(size.unsigned_abs())))
        (chart(&format!("{name}: threads, files and connections"), &counts, |count| grouped(count.unsigned_abs())))
    }
}

fn offsets(samples: &[OffsetSample]) -> [Line; 2] {
    let values = |of: fn(&OffsetSample) -> Option<i64>| samples.iter().filter_map(|one| Some((one.at_ms, of(one)?))).collect();
    [("lag", "fetch position", values(|one| one.position)), ("committed", "committed offset", values(|one| one.committed))]
}

fn chart(title: &str, lines: &[Line], label: fn(i64) -> String) -> Markup {
    let bounds = |of: fn(&(i64, i64)) -> i64| {
        let values = lines.iter().flat_map(|(.., values)| values).map(of);
        (values.clone().min().unwrap_or(0), values.max().unwrap_or(0))
    };
    let (from_ms, until_ms) = bounds(|(at_ms, _)| *at_ms);
    let (low, high) = bounds(|(_, value)| *value);
    let x = |at_ms: i64| LEFT + (WIDTH - LEFT) * (at_ms - from_ms) as f64 / (until_ms - from_ms).max(1) as f64;
    let y = |value: i64| BASE - (BASE - TOP) * value.abs_diff(low) as f64 / high.abs_diff(low).max(1) as f64;
    let path = |values: &[(i64, i64)]| {
        let points = values.iter().step_by(values.len().div_ceil(POINTS_MAX).max(1)).map(|(at_ms, value)| (x(*at_ms), y(*value)));
        points.fold(String::new(), |mut path, (x, y)| {
            // Writing to a string cannot fail.
            let _ = if path.is_empty() { write!(path, "M{x:.1} {y:.1}") } else { write!(path, "H{x:.1}V{y:.1}") };
            path
        })
    };
    html! {
        div class="group" {
            h3 { (title) }
            svg role="img" aria-label=(title) viewBox={ "0 0 " (WIDTH + 30.0) " " (BASE + 20.0) } {
                @for at_ms in (0..=4).map(|tick| from_ms + (until_ms - from_ms) * tick / 4) {
                    line x1=(x(at_ms).round()) x2=(x(at_ms).round()) y1=(TOP) y2=(BASE) {}
                    text x=(x(at_ms).round()) y=(BASE + 16.0) text-anchor="middle" { (at_ms / 1_000) " s" }
                }
                @for value in [low, high] { text x=(LEFT - 6.0) y=(y(value).round() + 4.0) text-anchor="end" { (label(value)) } }
                @for (class, _, values) in lines.iter().rev() { path class=(class) d=(path(values)) {} }
            }
            ul class="key" { @for (class, label, _) in lines { li { span class={ "swatch " (class) } {} (label) } } }
        }
    }
}
