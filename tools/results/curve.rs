//! An SVG chart on logarithmic axes. Each point is a median with a whisker up to the maximum. It is
//! legible on light and dark backgrounds.

use std::fmt::Write;

use crate::svg::{begin, escaped};

const WIDTH: f64 = 760.0;
const HEIGHT: f64 = 360.0;
const LEFT: f64 = 64.0;
const RIGHT: f64 = 24.0;
const TOP: f64 = 56.0;
const BOTTOM: f64 = 52.0;
const SERIES_DISTANCE: f64 = 12.0;
const GRID: &str = "#7d859040";
/// Each series has a colour and a shape, so that it can be distinguished without colour.
const SERIES: [(&str, Shape); 3] = [
    ("#2f81f7", Shape::Disc),
    ("#d55e00", Shape::Square),
    ("#009e73", Shape::Triangle),
];

#[derive(Clone, Copy, Debug)]
enum Shape {
    Disc,
    Square,
    Triangle,
}

/// A named set of points.
#[derive(Clone, Debug)]
pub(crate) struct Series {
    pub(crate) name: String,
    pub(crate) points: Vec<Point>,
}

#[derive(Clone, Debug)]
pub(crate) struct Point {
    /// Shown above the whisker, for the first series.
    pub(crate) label: String,
    pub(crate) x: f64,
    pub(crate) median: f64,
    pub(crate) max: f64,
}

/// A chart's title, description and axis labels.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Labels<'a> {
    pub(crate) title: &'a str,
    /// What the marks mean.
    pub(crate) description: &'a str,
    pub(crate) x: &'a str,
    pub(crate) y: &'a str,
}

/// A logarithmic axis that maps `least..=greatest` to the pixels `from..=to`.
#[derive(Clone, Copy, Debug)]
struct Axis {
    least: f64,
    greatest: f64,
    from: f64,
    to: f64,
}

impl Axis {
    /// An axis that covers the positive, finite values and ends at ticks.
    fn around(values: impl Iterator<Item = f64>, from: f64, to: f64) -> Option<Self> {
        let mut least = f64::INFINITY;
        let mut greatest = 0.0_f64;
        for value in values.filter(|value| *value > 0.0 && value.is_finite()) {
            least = least.min(value);
            greatest = greatest.max(value);
        }
        if greatest == 0.0 {
            return None;
        }
        let least = ticks(least / 10.0, least).pop()?;
        let greatest = *ticks(greatest, greatest * 10.0)
            .iter()
            .find(|tick| **tick > greatest)?;
        Some(Self {
            least,
            greatest,
            from,
            to,
        })
    }

    fn at(self, value: f64) -> f64 {
        let part = (value.max(self.least) / self.least).ln() / (self.greatest / self.least).ln();
        self.from + (self.to - self.from) * part
    }
}

/// 1, 2, 5, 10 and so on between two values, both included.
fn ticks(least: f64, greatest: f64) -> Vec<f64> {
    let mut ticks = Vec::new();
    for power in -6..=9 {
        for step in [1.0, 2.0, 5.0] {
            let tick = step * 10.0_f64.powi(power);
            if tick >= least * 0.999 && tick <= greatest * 1.001 {
                ticks.push(tick);
            }
        }
    }
    ticks
}

/// Renders the chart; `None` if there are no points.
pub(crate) fn draw(labels: Labels<'_>, series: &[Series]) -> Option<String> {
    let points = || series.iter().flat_map(|series| &series.points);
    let x = Axis::around(points().map(|point| point.x), LEFT, WIDTH - RIGHT)?;
    let y = Axis::around(
        points().flat_map(|point| [point.median, point.max]),
        HEIGHT - BOTTOM,
        TOP,
    )?;
    let mut svg = String::new();
    // Writing to a string cannot fail.
    let _ = writeln!(svg, "{}", begin(WIDTH, HEIGHT, labels.title));
    let _ = writeln!(
        svg,
        r#"<text x="0" y="18" font-size="14" font-weight="600">{}</text>"#,
        escaped(labels.title)
    );
    let _ = writeln!(
        svg,
        r#"<text x="0" y="{:.1}">{}</text>"#,
        HEIGHT - 10.0,
        escaped(labels.description)
    );
    axes(&mut svg, labels, x, y);
    for (number, (series, style)) in series.iter().zip(SERIES.iter().cycle()).enumerate() {
        legend(&mut svg, number, series, *style);
        for point in &series.points {
            // Side by side, so that no line hides another.
            let shift = SERIES_DISTANCE * number as f64;
            let point = Point {
                label: if number == 0 {
                    point.label.clone()
                } else {
                    String::new()
                },
                ..*point
            };
            draw_point(
                &mut svg,
                &point,
                *style,
                Axis {
                    from: x.from + shift,
                    to: x.to + shift,
                    ..x
                },
                y,
            );
        }
    }
    svg.push_str("</svg>\n");
    Some(svg)
}

fn axes(svg: &mut String, labels: Labels<'_>, x: Axis, y: Axis) {
    for tick in ticks(x.least, x.greatest) {
        let at = x.at(tick);
        let _ = writeln!(
            svg,
            r#"<path d="M{at:.1} {TOP}V{:.1}" stroke="{GRID}"/>"#,
            HEIGHT - BOTTOM
        );
        let _ = writeln!(
            svg,
            r#"<text x="{at:.1}" y="{:.1}" text-anchor="middle">{tick}</text>"#,
            HEIGHT - BOTTOM + 18.0
        );
    }
    for tick in ticks(y.least, y.greatest) {
        let at = y.at(tick);
        let _ = writeln!(
            svg,
            r#"<path d="M{LEFT} {at:.1}H{:.1}" stroke="{GRID}"/>"#,
            WIDTH - RIGHT
        );
        let _ = writeln!(
            svg,
            r#"<text x="{:.1}" y="{:.1}" text-anchor="end">{tick}</text>"#,
            LEFT - 8.0,
            at + 4.5
        );
    }
    let _ = writeln!(
        svg,
        r#"<text x="{:.1}" y="{:.1}" text-anchor="end">{}</text>"#,
        WIDTH - RIGHT,
        HEIGHT - 10.0,
        escaped(labels.x)
    );
    let _ = writeln!(
        svg,
        r#"<text x="0" y="{:.1}">{}</text>"#,
        TOP - 14.0,
        escaped(labels.y)
    );
}

fn legend(svg: &mut String, number: usize, series: &Series, style: (&str, Shape)) {
    let right = WIDTH - RIGHT - 190.0 * number as f64;
    mark(svg, style, right, TOP - 18.0);
    let _ = writeln!(
        svg,
        r#"<text x="{:.1}" y="{:.1}" text-anchor="end">{}</text>"#,
        right - 10.0,
        TOP - 13.5,
        escaped(&series.name)
    );
}

fn draw_point(svg: &mut String, point: &Point, style: (&str, Shape), x: Axis, y: Axis) {
    let at = x.at(point.x);
    let median = y.at(point.median);
    let max = y.at(point.max);
    let from = at - 4.0;
    let to = at + 4.0;
    let _ = writeln!(
        svg,
        r#"<path d="M{at:.1} {median:.1}V{max:.1}M{from:.1} {max:.1}H{to:.1}" stroke="{}" stroke-width="1.5" fill="none"/>"#,
        style.0
    );
    mark(svg, style, at, median);
    if !point.label.is_empty() {
        let _ = writeln!(
            svg,
            r#"<text x="{at:.1}" y="{:.1}" text-anchor="middle">{}</text>"#,
            max - 7.0,
            escaped(&point.label)
        );
    }
}

fn mark(svg: &mut String, (colour, shape): (&str, Shape), x: f64, y: f64) {
    let _ = match shape {
        Shape::Disc => writeln!(
            svg,
            r#"<circle cx="{x:.1}" cy="{y:.1}" r="5" fill="{colour}"/>"#
        ),
        Shape::Square => writeln!(
            svg,
            r#"<rect x="{:.1}" y="{:.1}" width="9" height="9" fill="{colour}"/>"#,
            x - 4.5,
            y - 4.5
        ),
        Shape::Triangle => {
            let top = y - 6.0;
            let bottom = y + 4.5;
            writeln!(
                svg,
                r#"<path d="M{x:.1} {top:.1}L{:.1} {bottom:.1}H{:.1}Z" fill="{colour}"/>"#,
                x + 6.0,
                x - 6.0
            )
        }
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    const LABELS: Labels<'_> = Labels {
        title: "a < b",
        description: "\"so\"",
        x: "x",
        y: "y",
    };

    #[test]
    fn a_point_is_at_its_median_and_its_whisker_ends_at_the_maximum() {
        let point = Point {
            label: "2 s".to_owned(),
            x: 100.0,
            median: 1.0,
            max: 2.0,
        };
        let far = Point {
            label: String::new(),
            x: 10.0,
            median: 10.0,
            max: 30.0,
        };
        let svg = draw(
            LABELS,
            &[Series {
                name: "seen".to_owned(),
                points: vec![point, far],
            }],
        )
        .unwrap();
        // Axes from 10 to 200 and from 1 to 50.
        let x = LEFT + (WIDTH - RIGHT - LEFT) * 10.0_f64.ln() / 20.0_f64.ln();
        let y = HEIGHT - BOTTOM + (TOP - HEIGHT + BOTTOM) * 2.0_f64.ln() / 50.0_f64.ln();
        let bottom = HEIGHT - BOTTOM;
        for part in [
            format!(r#"<path d="M{x:.1} {bottom:.1}V{y:.1}M"#),
            format!(r#"<circle cx="{x:.1}" cy="{bottom:.1}""#),
        ] {
            assert!(svg.contains(&part), "{part}\n{svg}");
        }
        assert!(
            svg.contains("a &lt; b") && svg.contains("&quot;so&quot;"),
            "{svg}"
        );
    }

    #[test]
    fn ticks_are_one_two_five_and_no_data_gives_no_chart() {
        assert_eq!(ticks(0.9, 21.0), [1.0, 2.0, 5.0, 10.0, 20.0]);
        assert!(draw(LABELS, &[]).is_none());
    }
}
