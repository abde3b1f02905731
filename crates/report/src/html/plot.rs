//! Line charts as SVG, which need no script.

use maud::{Markup, html};

use chaos_common::digits::grouped;

const SIZE: [f64; 2] = [640.0, 260.0];
/// Leaves room for the last label, which is centred.
const X: [f64; 2] = [70.0, 600.0];
const Y: [f64; 2] = [215.0, 25.0];
const COLOURS: usize = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scale {
    /// It includes 0.
    Linear,
    Logarithmic,
    /// Percentiles, with equal room for 90, 99, 99.9 and so on.
    Nines,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stroke {
    Solid,
    Dashed,
    /// Points without a line.
    None,
}

#[derive(Debug)]
pub(crate) struct Line {
    pub(crate) name: String,
    pub(crate) colour: usize,
    pub(crate) stroke: Stroke,
    pub(crate) points: Vec<(f64, f64)>,
}

impl Scale {
    fn position(self, value: f64) -> f64 {
        match self {
            Self::Linear => value,
            Self::Logarithmic => value.max(1e-3).log10(),
            Self::Nines => -(1.0 - value / 100.0).log10(),
        }
    }

    /// At least two round values that enclose all of these.
    fn ticks(self, values: impl Iterator<Item = f64>) -> Vec<f64> {
        let positions = values.map(|value| self.position(value));
        let (low, high) = positions.fold((f64::MAX, f64::MIN), |(low, high), position| {
            (low.min(position), high.max(position))
        });
        let (low, step) = match self {
            Self::Linear => {
                let (low, span) = (low.min(0.0), (high.max(0.0) - low.min(0.0)).max(1.0));
                let magnitude = 10_f64.powf((span / 5.0).log10().floor());
                (
                    low,
                    [1.0, 2.0, 5.0]
                        .into_iter()
                        .find(|factor| 5.0 * factor * magnitude >= span)
                        .unwrap_or(10.0)
                        * magnitude,
                )
            }
            Self::Logarithmic | Self::Nines => (low, 1.0),
        };
        let first = (low / step).floor() as i32;
        let positions = (first..=((high / step - 1e-6).ceil() as i32).max(first + 1))
            .map(|index| f64::from(index) * step);
        let value = |position: f64| match self {
            Self::Linear => position,
            Self::Logarithmic => 10_f64.powf(position),
            Self::Nines => 100.0 - 10_f64.powf(2.0 - position),
        };
        positions.map(value).collect()
    }

    fn pixel(self, value: f64, ticks: &[f64], [from, to]: [f64; 2]) -> f64 {
        let [first, last] = [ticks[0], ticks[ticks.len() - 1]].map(|tick| self.position(tick));
        (from + (to - from) * (self.position(value) - first) / (last - first)).round()
    }
}

fn number(value: f64) -> String {
    if value >= 1e3 {
        grouped(value.round() as u64)
    } else {
        ((value * 1e3).round() / 1e3).to_string()
    }
}

/// Empty without points. Each axis has a label and a scale.
pub(crate) fn plot(
    title: &str,
    (x_label, x_scale): (&str, Scale),
    (y_label, y_scale): (&str, Scale),
    mut lines: Vec<Line>,
) -> Markup {
    lines.retain(|line| !line.points.is_empty());
    if lines.is_empty() {
        return Markup::default();
    }
    let points = || lines.iter().flat_map(|line| &line.points);
    let x_ticks = x_scale.ticks(points().map(|point| point.0));
    let y_ticks = y_scale.ticks(points().map(|point| point.1));
    let x = |value| x_scale.pixel(value, &x_ticks, X);
    let y = |value| y_scale.pixel(value, &y_ticks, Y);
    let class = |line: &Line| {
        format!(
            "ink-series-{}{}",
            line.colour % COLOURS,
            if line.stroke == Stroke::Dashed {
                " dashed"
            } else {
                ""
            }
        )
    };
    html! {
        figure class="line-chart" {
            figcaption { (title) }
            svg class="curve" viewBox={
                "0 0 " (SIZE[0]) " " (SIZE[1])
            } role="img" aria-label=(title) {
                @for tick in &y_ticks {
                    line class="grid" x1=(X[0]) x2=(X[1]) y1=(y(*tick)) y2=(y(*tick)) {}
                    text x=(X[0] - 8.0) y=(y(*tick) + 4.0) text-anchor="end" { (number(*tick)) }
                }
                @for tick in &x_ticks {
                    text x=(x(*tick)) y=(Y[0] + 18.0) text-anchor="middle" { (number(*tick)) }
                }
                text x="0" y="12" { (y_label) }
                text x=(X[1]) y=(SIZE[1] - 6.0) text-anchor="end" { (x_label) }
                @for line in &lines {
                    g class=(class(line)) {
                        @if line.stroke != Stroke::None {
                            polyline points=(
                                line.points.iter().map(
                                    |point| format!("{},{} ", x(point.0), y(point.1))
                                ).collect::<String>()
                            ) {}
                        }
                        @for point in line.points.iter().filter(
                            |_| line.stroke == Stroke::None || line.points.len() <= 16
                        ) {
                            circle cx=(x(point.0)) cy=(y(point.1)) r="2.5" {
                                title { (line.name) ": " (number(point.0)) ", " (number(point.1)) }
                            }
                        }
                    }
                }
            }
            p class="note" {
                @for line in &lines {
                    span {
                        span class=(class(line)) { (["━", "╍", "●"][line.stroke as usize]) }
                        " " (line.name)
                    }
                    " "
                }
            }
        }
    }
}

#[test]
fn ticks_are_round_and_enclose_the_values() {
    let ticks = |scale: Scale, values: &[f64]| {
        scale
            .ticks(values.iter().copied())
            .into_iter()
            .map(number)
            .collect::<Vec<_>>()
            .join(" ")
    };
    assert_eq!(
        ticks(Scale::Linear, &[4_100.0, 7_300.0]),
        "0 2,000 4,000 6,000 8,000"
    );
    assert_eq!(ticks(Scale::Linear, &[-12.0, 4.0]), "-15 -10 -5 0 5");
    assert_eq!(ticks(Scale::Linear, &[0.0]), "0 0.2");
    assert_eq!(ticks(Scale::Logarithmic, &[0.4, 71.0]), "0.1 1 10 100");
    assert_eq!(ticks(Scale::Nines, &[0.0, 99.9]), "0 90 99 99.9");
}
