//! The output of `chaos forecast`.

use super::text::format::wrapped;
use super::text::style::Style;
use super::text::table::Table;
use chaos_analysis::forecast::{Estimate, Projection};
use chaos_common::digits::{bytes, grouped, span_ms};

const WIDTH: usize = 100;

fn requests(rate: f64) -> String {
    if rate < 100.0 {
        format!("{rate:.1}")
    } else {
        grouped(rate.round() as u64)
    }
}

fn volume(rate: f64) -> String {
    bytes(rate.round() as u64)
}

fn cells(estimate: Option<Estimate>, show: fn(f64) -> String) -> [String; 2] {
    estimate.map_or(["unknown".to_owned(), String::new()], |estimate| {
        [
            show(estimate.value),
            format!("{} to {}", show(estimate.low), show(estimate.high)),
        ]
    })
}

fn upper_bound(value: Option<f64>, show: fn(f64) -> String) -> [String; 2] {
    [
        value.map_or_else(
            || "unknown".to_owned(),
            |value| format!("at most {}", show(value)),
        ),
        String::new(),
    ]
}

pub fn text(
    Projection {
        clients,
        max_age_ms,
        steady,
        peak_at_most,
        warnings,
        runs,
        ..
    }: &Projection,
    style: Style,
) -> String {
    let heading = format!(
        "Projection for {} clients with a metadata.max.age.ms of {}",
        grouped((*clients).into()),
        span_ms(*max_age_ms)
    );
    let mut projected = Table::new(&[
        "<Metadata",
        "requests/s",
        "<range",
        "response bytes/s",
        "<range",
    ]);
    let steady = [
        cells(steady.requests_per_second, requests),
        cells(steady.response_bytes_per_second, volume),
    ];
    let peak = [
        upper_bound(peak_at_most.map(|peak| peak.requests_per_second), requests),
        upper_bound(
            peak_at_most.and_then(|peak| peak.response_bytes_per_second),
            volume,
        ),
    ];
    for (name, values) in [("steady state", steady), ("peak after a fault", peak)] {
        projected.row([name.to_owned()].into_iter().chain(values.concat()));
    }
    let mut measured = Table::new(&[
        "clients",
        "max.age",
        "baseline",
        "steady requests/s",
        "peak requests/s",
        "<run",
    ]);
    for run in runs {
        measured.row([
            grouped(run.clients.into()),
            span_ms(run.max_age_ms),
            format!("{} s", run.baseline_seconds),
            requests(run.steady.requests_per_second),
            run.peak.map_or_else(
                || "no step".to_owned(),
                |peak| requests(peak.requests_per_second),
            ),
            run.run.clone(),
        ]);
    }
    let largest = runs.last().map_or(1, |run| run.clients);
    let caveat = format!(
        "This is a projection to {:.1} times the largest run, not a measurement. A range spans \
         what the single runs project. It assumes the same topics, partitions and client \
         settings. The peak is an upper bound, because busy brokers spread a burst over more \
         seconds.",
        f64::from(*clients) / f64::from(largest)
    );
    let warnings = warnings
        .iter()
        .flat_map(|warning| wrapped(&format!("warning: {warning}"), WIDTH))
        .map(|line| style.warning(&line));
    let paragraphs = [
        [vec![style.heading(&heading)], projected.lines(style)].concat(),
        [vec![style.heading("Measured")], measured.lines(style)].concat(),
        wrapped(&caveat, WIDTH)
            .into_iter()
            .chain(warnings)
            .collect(),
    ];
    paragraphs.map(|lines| lines.join("\n")).join("\n\n") + "\n"
}

pub fn json(projection: &Projection) -> String {
    let mut document = serde_json::json!(projection);
    document["kind"] = "projection".into();
    format!("{document:#}\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_analysis::fixtures::measured;

    #[test]
    fn it_is_labelled_a_projection_with_its_range() {
        let projection = Projection::of(
            vec![measured(300, 30.0, Some(330.0)), measured(100, 9.0, None)],
            30_000,
            None,
        )
        .unwrap();
        let text = text(&projection, Style { colour: false })
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ");
        for part in [
            "Projection for 30,000 clients",
            "steady state 2,925 2,700 to 3,000",
            "fault unknown unknown",
            "100.0 times",
        ] {
            assert!(text.contains(part), "{part} is not in {text}");
        }
    }

    #[test]
    fn the_peak_is_an_upper_bound() {
        let projection = Projection::of(
            vec![
                measured(300, 30.0, Some(330.0)),
                measured(100, 10.0, Some(200.0)),
            ],
            1_000,
            None,
        )
        .unwrap();
        let text = text(&projection, Style { colour: false })
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ");
        assert!(
            text.contains("peak after a fault at most 2,000 at most"),
            "{text}"
        );
    }
}
