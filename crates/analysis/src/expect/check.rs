//! Compares an expectation with the run's metric.

use super::Expected;
use crate::findings::ExpectationFinding;
use crate::metrics::{MetricKey, MetricSource, Unknown};
use chaos_model::{Window, plain};

const NOT_MEASURED: &str = "not measured";
const AFTER_BASELINE: &str = " after the steady state";

/// Marks an expectation as unknown, discarding any value measured from only some of the clients.
pub(crate) fn invalidate(finding: &mut ExpectationFinding, why: String) {
    finding.value = None;
    finding.met = None;
    finding.value_in_words = NOT_MEASURED.to_owned();
    finding.unknown = Some(why);
}

impl Expected {
    /// Whether it limits a metric over all groups, and `group` alone exceeds the limit.
    pub(crate) fn is_exceeded_by(&self, group: &str, measured: &MetricSource<'_>) -> bool {
        let for_group = Self {
            group: Some(group.to_owned()),
            ..self.clone()
        };
        self.group.is_none()
            && self.is_upper_bound()
            && for_group.check(measured).met == Some(false)
    }

    /// A metric whose default window is the baseline must also hold after it. Pooling the two would
    /// dilute a percentile.
    pub(crate) fn check(&self, measured: &MetricSource<'_>) -> ExpectationFinding {
        let Some(metric) = self.metric else {
            return self.finding(Err(Unknown::Metric));
        };
        let measure = |window: &Window| {
            measured.value_of(
                &MetricKey {
                    metric,
                    group: self.group.clone(),
                    window: window.clone(),
                },
                &self.except,
            )
        };
        let first = self.finding(measure(
            self.window.as_ref().unwrap_or(&metric.info().window),
        ));
        if self.window.is_some()
            || metric.info().window != Window::Baseline
            || !measured.analysis.has_time_after_baseline()
        {
            return first;
        }
        let mut after = match measure(&Window::After) {
            // The work has ended in the steady state, and no step followed.
            Err(Unknown::NotSeen) if measured.analysis.steps.is_empty() => return first,
            measurement => self.finding(measurement),
        };
        after.value_in_words += AFTER_BASELINE;
        after.unknown = after.unknown.map(|why| why + AFTER_BASELINE);
        if self.severity(&after) > self.severity(&first) {
            after
        } else {
            first
        }
    }

    fn finding(&self, measurement: Result<f64, Unknown>) -> ExpectationFinding {
        let unit = self.metric.map_or("", |metric| metric.info().unit.suffix());
        let known = |value, met, words| ExpectationFinding {
            text: self.text(),
            metric: self.metric,
            value: Some(value),
            met,
            value_in_words: words,
            unknown: None,
        };
        let unknown = match measurement {
            Ok(value) => {
                let met = self
                    .comparison()
                    .map(|comparison| comparison.holds(value, self.value));
                return known(value, met, format!("{}{unit}", plain(value)));
            }
            Err(unknown) => unknown,
        };
        if let Unknown::AtLeast { count, .. } = unknown
            && let Some(met) = self.holds_from(count as f64)
        {
            return known(count as f64, Some(met), format!("at least {count}{unit}"));
        }
        // The true time lies between the two, so the result holds if it is the same for both.
        if let Unknown::Late { value_us, delay_us } = unknown
            && let Some(comparison) = self.comparison()
        {
            let [most, least] =
                [value_us, value_us.saturating_sub(delay_us)].map(|us| us as f64 / 1e3);
            let met = comparison.holds(most, self.value);
            if met == comparison.holds(least, self.value) && !(least..most).contains(&self.value) {
                return known(
                    most,
                    Some(met),
                    format!("{} to {}{unit}", plain(least), plain(most)),
                );
            }
        }
        let value_in_words = NOT_MEASURED.to_owned();
        ExpectationFinding {
            text: self.text(),
            metric: self.metric,
            value: None,
            met: None,
            value_in_words,
            unknown: Some(unknown.to_string()),
        }
    }
}
