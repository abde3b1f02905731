//! Latency percentile curves for the baseline and the time after it.

use super::charts::PercentileCurve;
use crate::histograms::merged;
use crate::load::GroupLoad;
use crate::parts::RunPart;
use chaos_recording::histogram::LatencyHistogram;

/// Tail sizes, in percent, at which the curve has points. The pattern repeats for each further
/// nine.
const ABOVE: [f64; 9] = [100.0, 90.0, 75.0, 60.0, 50.0, 40.0, 30.0, 20.0, 15.0];

/// Maximum number of nines. A run has too few records to resolve more.
const NINES_MAX: i32 = 7;

/// A window's name and a predicate that selects its parts.
type NamedWindow = (&'static str, fn(RunPart) -> bool);

/// All curves of a group; none for a window without records.
pub(super) fn curves(group: &str, load: &GroupLoad) -> Vec<PercentileCurve> {
    let windows: [NamedWindow; 2] = [
        ("baseline", |part| part == RunPart::Baseline),
        ("after", RunPart::is_after),
    ];
    let of_window = |(window, is_in): NamedWindow| {
        let loads = || {
            load.parts()
                .filter(move |(part, _)| is_in(*part))
                .map(|(_, load)| load)
        };
        let kinds = [
            (
                "response",
                merged(loads().filter_map(|load| load.response_ok.as_ref())),
            ),
            (
                "service",
                merged(loads().filter_map(|load| load.service_ok.as_ref())),
            ),
        ];
        kinds.into_iter().filter_map(move |(kind, histogram)| {
            let histogram = histogram.filter(|histogram| !histogram.is_empty())?;
            Some(PercentileCurve {
                group: group.to_owned(),
                window,
                kind,
                count: histogram.count(),
                points: points(&histogram),
            })
        })
    };
    windows.into_iter().flat_map(of_window).collect()
}

/// Extends the curve to as many nines as the record count can resolve.
fn points(histogram: &LatencyHistogram) -> Vec<(f64, u64)> {
    let mut points = Vec::new();
    'nines: for nines in 0..NINES_MAX {
        let scale = 10_f64.powi(-nines);
        for above in ABOVE.into_iter().map(|above| above * scale) {
            if above * histogram.count() as f64 <= 100.0 && !points.is_empty() {
                break 'nines;
            }
            let percentile = ((100.0 - above) * 1e7).round() / 1e7;
            if let Some(value_us) = histogram.quantile_us(percentile / 100.0) {
                points.push((percentile, value_us));
            }
        }
    }
    points.push((100.0, histogram.max_us()));
    points
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_curve_has_the_nines_that_its_count_resolves_and_ends_at_the_maximum() {
        let mut histogram = LatencyHistogram::new();
        for value_us in 1..=1_000 {
            histogram.record(value_us);
        }
        histogram.record(70_003);
        let points = points(&histogram);
        assert_eq!(
            (points[0], points.last()),
            ((0.0, 1), Some(&(100.0, 70_003)))
        );
        assert!(
            points.contains(&(50.0, 501)) && points.contains(&(98.0, 981)),
            "{points:?}"
        );
        assert!(
            points.is_sorted_by(|a, b| a.0 < b.0 && a.1 <= b.1),
            "{points:?}"
        );
        assert!(points[points.len() - 2].0 < 99.95, "{points:?}");
        let mut single = LatencyHistogram::new();
        single.record(5);
        assert_eq!(super::points(&single), [(0.0, 5), (100.0, 5)]);
    }
}
