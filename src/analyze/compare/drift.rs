//! Detects whether the machine or the cluster changed during a comparison, from control runs and from trends.
//!
//! Only main metrics are tested, and they share the comparison's significance level. Results are not corrected for drift.

use crate::analyze::compare::SIGNIFICANCE;
use crate::analyze::compare::figures::UsedCell;
use crate::analyze::compare::findings::{Drift, DriftFinding, FigureFinding};
use crate::analyze::compare::model::FigureName;
use crate::analyze::compare::sample::{Sample, float, mean, variance_floor};
use crate::analyze::compare::student::two_sided_p;
use crate::model::Unit;

/// Fewer degrees of freedom give no useful estimate of the variance.
const DEGREES_MIN: f64 = 3.0;

/// Any two values lie on a line.
const TREND_VALUES_MIN: usize = 3;

/// Stores each variant's trend and all significant drift in the metrics. Also returns the drift as a list, in metric order.
pub(super) fn drift(cells: &[UsedCell<'_>], controls: &UsedCell<'_>, figures: &mut [FigureFinding]) -> Vec<DriftFinding> {
    let main = figures.iter().filter(|figure| figure.is_main).count();
    let significance = SIGNIFICANCE / float(main * (controls.runs.len() + 1 + cells.len())).max(1.0);
    let mut all = Vec::new();
    for figure in figures {
        let looked = Looked { cells, controls, name: &figure.name, unit: figure.unit, significance };
        let trends: Vec<Option<f64>> = cells.iter().map(|cell| looked.trend_of(cell)).collect();
        if figure.is_main {
            figure.drift = looked.seen();
        }
        figure.cells.iter_mut().zip(trends).for_each(|(cell, trend)| cell.trend = trend);
        let seen = figure.drift.iter().cloned();
        all.extend(seen.map(|seen| DriftFinding { name: figure.name.clone(), unit: figure.unit, seen }));
    }
    all
}

/// The drift tests of one metric.
struct Looked<'a> {
    cells: &'a [UsedCell<'a>],
    controls: &'a UsedCell<'a>,
    name: &'a FigureName,
    unit: Unit,
    significance: f64,
}

impl Looked<'_> {
    /// All significant drift. A trend common to all variants is not repeated for each one.
    fn seen(&self) -> Vec<Drift> {
        let mut seen = self.controls();
        match self.trend() {
            Some(change) => seen.push(Drift::Trend { change }),
            None if self.cells.len() > 1 => seen.extend(self.cells.iter().filter_map(|cell| self.shown_trend_of(cell))),
            None => {}
        }
        seen
    }

    /// Controls outside the prediction interval of the first variant's runs.
    fn controls(&self) -> Vec<Drift> {
        let Some(first) = self.cells.first() else { return Vec::new() };
        let Some(sample) = Sample::of(&known(first, self.name), self.unit) else { return Vec::new() };
        let degrees = sample.count - 1.0;
        if degrees < DEGREES_MIN {
            return Vec::new();
        }
        // One variant's runs may agree by chance, so the pooled variance is a lower bound.
        let error = (sample.variance.max(self.pooled_variance()) * (1.0 + 1.0 / sample.count)).sqrt();
        let values = self.controls.runs.iter().zip(self.controls.values(self.name));
        let told = values.filter_map(|(run, value)| Some((run, value?)));
        told.filter(|(_, value)| two_sided_p((value - sample.mean) / error, degrees) <= self.significance)
            .map(|(run, value)| Drift::Control { run: run.name.clone(), order: run.order, value, mean: sample.mean })
            .collect()
    }

    /// The pooled within-variant variance, or 0 if no variant has two runs.
    fn pooled_variance(&self) -> f64 {
        let (mut squares, mut degrees) = (0.0, 0.0);
        for cell in self.cells {
            let values = known(cell, self.name);
            let Some(mean) = mean(&values) else { continue };
            squares += values.iter().map(|value| (value - mean).powi(2)).sum::<f64>();
            degrees += float(values.len()) - 1.0;
        }
        if degrees > 0.0 { squares / degrees } else { 0.0 }
    }

    /// The change from the first run to the last, if a slope common to all variants is significant.
    fn trend(&self) -> Option<f64> {
        let cells: Vec<Vec<(f64, f64)>> = self
            .cells
            .iter()
            .enumerate()
            .map(|(at, cell)| {
                let mut told = told(cell, self.name);
                if at == 0 {
                    told.extend(self::told(self.controls, self.name));
                }
                told
            })
            .collect();
        let line = Line::through(&cells)?;
        line.is_shown(self.floor(), self.significance).then(|| line.slope * self.length())
    }

    /// The fitted change in one variant's values from its first run to its last.
    fn trend_of(&self, cell: &UsedCell<'_>) -> Option<f64> {
        let told = told(cell, self.name);
        let line = Line::through(std::slice::from_ref(&told)).filter(|_| told.len() >= TREND_VALUES_MIN)?;
        let orders = || cell.runs.iter().map(|run| run.order);
        Some(line.slope * f64::from(orders().max()? - orders().min()?))
    }

    fn shown_trend_of(&self, cell: &UsedCell<'_>) -> Option<Drift> {
        let line = Line::through(&[told(cell, self.name)])?;
        let change = self.trend_of(cell).filter(|_| line.is_shown(self.floor(), self.significance))?;
        Some(Drift::TrendOfCell { cell: cell.name.to_owned(), change })
    }

    /// The variance due to measurement resolution alone.
    fn floor(&self) -> f64 {
        let first = self.cells.first().and_then(|cell| mean(&known(cell, self.name)));
        variance_floor(self.unit, first.unwrap_or(0.0))
    }

    /// The distance from the first position in the sequence to the last.
    fn length(&self) -> f64 {
        let orders = || self.cells.iter().chain([self.controls]).flat_map(|cell| &cell.runs).map(|run| run.order);
        orders().max().zip(orders().min()).map_or(0.0, |(last, first)| f64::from(last - first))
    }
}

/// A least-squares fit with one common slope and an intercept per variant.
struct Line {
    slope: f64,
    /// The sum of squares of the positions about their variant's mean.
    squares: f64,
    /// The residual sum of squares.
    left: f64,
    degrees: f64,
}

impl Line {
    /// Fits each variant's (position, value) pairs. `None` if no variant has two positions.
    fn through(cells: &[Vec<(f64, f64)>]) -> Option<Self> {
        let (mut points, mut heights) = (Vec::new(), 0.0);
        for told in cells {
            let middle_place = mean(&told.iter().map(|(place, _)| *place).collect::<Vec<_>>());
            let middle_value = mean(&told.iter().map(|(_, value)| *value).collect::<Vec<_>>());
            let Some((middle_place, middle_value)) = middle_place.zip(middle_value) else { continue };
            heights += 1.0;
            points.extend(told.iter().map(|(place, value)| (place - middle_place, value - middle_value)));
        }
        let squares: f64 = points.iter().map(|(place, _)| place * place).sum();
        let slope = points.iter().map(|(place, value)| place * value).sum::<f64>() / squares;
        let left = points.iter().map(|(place, value)| (value - slope * place).powi(2)).sum();
        (squares > 0.0).then(|| Self { slope, squares, left, degrees: float(points.len()) - heights - 1.0 })
    }

    fn is_shown(&self, floor: f64, significance: f64) -> bool {
        if self.degrees < DEGREES_MIN || self.slope == 0.0 {
            return false;
        }
        let error = ((self.left / self.degrees).max(floor) / self.squares).sqrt();
        two_sided_p(self.slope / error, self.degrees) <= significance
    }
}

fn known(cell: &UsedCell<'_>, name: &FigureName) -> Vec<f64> {
    cell.values(name).into_iter().flatten().collect()
}

/// Each known value with its run's position in the sequence.
fn told(cell: &UsedCell<'_>, name: &FigureName) -> Vec<(f64, f64)> {
    cell.runs.iter().zip(cell.values(name)).filter_map(|(run, value)| Some((f64::from(run.order), value?))).collect()
}
