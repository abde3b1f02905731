//! Checks the plan's expectations against the run's metrics.

pub(crate) mod check;

use crate::findings::ExpectationFinding;
use chaos_model::problem::Kind;
use chaos_model::{
    Audited, Comparison, Expectation, ExpectationText, Fate, GroupMetric, MetricId, Window,
};
use chaos_recording::event::Event;

/// The event that records an expectation, so that the verdict follows from events alone.
pub fn expected(expectation: &Expectation) -> Event {
    Event::Expected {
        metric: expectation.metric.name().to_owned(),
        group: expectation.group.clone(),
        window: expectation.window.as_ref().map(ToString::to_string),
        except: expectation.except.iter().map(ToString::to_string).collect(),
        comparison: expectation.comparison.sign().to_owned(),
        value: expectation.value,
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Expected {
    /// The recorded metric name, which this version may not know.
    name: String,
    metric: Option<MetricId>,
    group: Option<String>,
    /// `None` selects the metric's default windows.
    window: Option<Window>,
    except: Vec<Window>,
    comparison: String,
    value: f64,
}

impl Expected {
    pub(crate) fn from_event(event: &Event) -> Option<Self> {
        let Event::Expected {
            metric,
            group,
            window,
            except,
            comparison,
            value,
        } = event
        else {
            return None;
        };
        Some(Self {
            name: metric.clone(),
            metric: MetricId::find(metric),
            group: group.clone(),
            window: window.as_deref().map(Window::read),
            except: except.iter().map(|window| Window::read(window)).collect(),
            comparison: comparison.clone(),
            value: *value,
        })
    }

    /// Whether it names this group and sets its acknowledged records, or requires some to fail. The
    /// plan then overrides the built-in check for a group without any acknowledgement.
    pub(crate) fn covers_acks(&self, group: &str) -> bool {
        let applies = match self.metric {
            Some(MetricId::Records(Fate::Ok)) => true,
            Some(
                MetricId::Records(Fate::Failed | Fate::Indeterminate)
                | MetricId::RecordsFailedPercent,
            ) => !self.allows_zero(),
            _ => false,
        };
        applies && self.group.as_deref() == Some(group) && self.is_whole_run()
    }

    /// Whether it names this group, and can be met only if sends fail: it limits the acknowledged
    /// records, or requires others.
    pub(crate) fn requires_failures(&self, group: &str) -> bool {
        let allows_any_acknowledged =
            self.is_on(MetricId::Records(Fate::Ok)) && !self.is_upper_bound();
        self.covers_acks(group) && !allows_any_acknowledged
    }

    /// Whether it is about lost, duplicated, skipped or hanging records, which no lateness of the
    /// generator can cause.
    pub(crate) fn is_about_damage(&self) -> bool {
        use GroupMetric::{PausedAtEnd, Unread};
        self.is_upper_bound()
            && match self.metric {
                Some(MetricId::Harmed(_) | MetricId::Audited(Audited::Corrupt)) => true,
                Some(MetricId::Group(what)) => {
                    what == PausedAtEnd || (what.needs_audit() && what != Unread)
                }
                other => other == Some(MetricId::OutageHang),
            }
    }

    /// Whether it limits this kind of harm to the group's records.
    pub(crate) fn covers(&self, harm: Kind, group: Option<&str>) -> bool {
        self.is_on(harm.metric()) && (self.group.is_none() || self.group.as_deref() == group)
    }

    /// The only window that it covers. `None` for the whole run.
    pub(crate) fn limited_window(&self) -> Option<&Window> {
        self.window.as_ref().filter(|_| !self.is_whole_run())
    }

    pub(crate) fn is_on(&self, metric: MetricId) -> bool {
        self.metric == Some(metric)
    }

    pub(crate) fn group(&self) -> Option<&str> {
        self.group.as_deref()
    }

    pub(crate) fn is_upper_bound(&self) -> bool {
        self.comparison()
            .is_some_and(|comparison| !comparison.holds(f64::MAX, self.value))
            && self.allows_zero()
    }

    /// Whether zero would meet it.
    fn allows_zero(&self) -> bool {
        self.comparison()
            .is_none_or(|comparison| comparison.holds(0.0, self.value))
    }

    fn comparison(&self) -> Option<Comparison> {
        Comparison::ALL
            .iter()
            .find(|(_, sign)| *sign == self.comparison)
            .map(|(comparison, _)| *comparison)
    }

    /// Whether it names this group and sets how many of its pairs may never recover.
    pub(crate) fn covers_hangs(&self, group: &str) -> bool {
        let is_of_hangs = |metric| {
            matches!(
                metric,
                MetricId::OutageHang | MetricId::Group(GroupMetric::PausedAtEnd)
            )
        };
        self.metric.is_some_and(is_of_hangs)
            && self.group.as_deref() == Some(group)
            && self.is_whole_run()
    }

    /// Whether it covers the whole run. An expectation on one window does not disable the built-in
    /// checks.
    fn is_whole_run(&self) -> bool {
        self.window
            .as_ref()
            .is_none_or(|window| *window == Window::Run)
    }

    /// Unmet is worse than unknown, and that is worse than met. Then the distance from the bound
    /// decides.
    fn severity(&self, finding: &ExpectationFinding) -> (u8, f64) {
        let distance = finding
            .value
            .map_or(0.0, |value| (value - self.value).abs());
        match finding.met {
            Some(true) => (0, -distance),
            None => (1, 0.0),
            Some(false) => (2, distance),
        }
    }

    /// The result, if it is the same for every value from this one on.
    fn holds_from(&self, least: f64) -> Option<bool> {
        let comparison = self.comparison()?;
        let [first, others @ ..] = [least, least.max(self.value), f64::MAX]
            .map(|value| comparison.holds(value, self.value));
        (others == [first; 2]).then_some(first)
    }

    fn text(&self) -> String {
        let text = ExpectationText {
            name: &self.name,
            comparison: &self.comparison,
            value: self.value,
            metric: self.metric,
            group: self.group.as_deref(),
            window: self.window.as_ref(),
            except: &self.except,
        };
        text.to_string()
    }
}
