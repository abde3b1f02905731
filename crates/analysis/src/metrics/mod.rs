//! Looks up a run's metrics by name, group and window, for expectations and comparisons.
//!
//! The names are those of `MetricId`. A value is a number or the reason why it is unknown; unknown
//! is never reported as 0. Per-second metrics use whole seconds: a second belongs to the last step
//! that was requested in or before it.

mod audited;
mod consumed;
mod groups;
mod lifetime;
mod load;
mod outages;
mod requests;
mod scope;
mod selection;
mod steps;
#[cfg(test)]
mod tests;
pub mod traffic;

use std::collections::BTreeSet;

pub(crate) use self::scope::MetricSource;
use self::scope::Scope;
use self::selection::Selection;
use crate::parts::STEPS_MAX;
use crate::{Analysis, Findings};
use chaos_common::ordering::CollectTree;
use chaos_model::{Groups, MetricId, Window};
use chaos_recording::steps::Effect;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetricKey {
    pub metric: MetricId,
    /// `None` for all groups together, or for a metric that has no groups.
    pub group: Option<String>,
    pub window: Window,
}

#[derive(Clone, Debug, PartialEq)]
pub struct MetricValue {
    pub key: MetricKey,
    /// In the metric's unit.
    pub value: Result<f64, Unknown>,
}

/// Why a metric has no value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unknown {
    /// The metric's name is unknown. It may come from another version.
    #[error("this version does not know the metric")]
    Metric,
    /// The metric is not measured over that window.
    #[error("the metric is not measured over `{0}`")]
    Window(String),
    /// No group of the kind has that name.
    #[error("the run has no group `{0}` with this metric")]
    Group(String),
    /// The run has no such step.
    #[error("no step of the window `{0}` ran")]
    Step(String),
    /// Beyond the steps that have separate metrics.
    #[error("only the first {STEPS_MAX} steps have separate metrics")]
    TooManySteps,
    /// The excluded windows cover the whole window.
    #[error("`except` excludes the whole window")]
    NothingLeft,
    /// The client does not report it.
    #[error("the client does not report it")]
    NotReported,
    /// Only a lower bound is known: a part of a count, or a time over those that finished.
    #[error("{why}")]
    AtLeast {
        /// The bound, in the metric's unit.
        count: u64,
        /// Why the rest is unknown.
        why: String,
    },
    /// The generator's own delay can make up a meaningful share of the time.
    #[error("the load generator was late by up to {} ms", delay_us / 1_000)]
    Late { value_us: u64, delay_us: u64 },
    /// There are no samples.
    #[error("there are no samples")]
    NotSeen,
    /// The topics were not read back.
    #[error("the topics were not read back: {0}")]
    NotAudited(String),
    /// The topics were only partly read back.
    #[error("the audit is incomplete: {0}")]
    NotWhole(String),
    /// No probe read the metadata log.
    #[error("the metadata log was not read")]
    NotProbed,
    /// The event that ends the measured time did not happen.
    #[error("{0}")]
    Never(&'static str),
}

impl Analysis {
    /// Every metric, known or not, for each of its groups and windows. `findings` must come from
    /// this analysis.
    pub fn metrics(&self, findings: &Findings) -> Vec<MetricValue> {
        let measured = MetricSource::of(self, findings);
        let has_groups = self
            .settings
            .plan
            .as_ref()
            .is_some_and(|plan| !plan.groups.is_empty() || plan.has_transactional_producers())
            || !self.consumer_groups().is_empty()
            || !self.groups.transactions.is_empty();
        let has_backlog = !self.load_test.backlogs().is_empty();
        let mut values = Vec::new();
        for window in self.windows() {
            let selection = self.select(&window, &[]);
            for groups in [
                Groups::None,
                Groups::Producers,
                Groups::Requesters,
                Groups::Consumers,
            ] {
                for group in self.group_choices(findings, groups) {
                    let scope = Scope::new(&measured, &window, &selection, group);
                    let metrics = MetricId::all()
                        .iter()
                        .filter(|info| info.groups == groups && info.windows.know(&window));
                    let metrics = metrics.filter(|info| match info.metric {
                        MetricId::Group(_) => has_groups,
                        MetricId::Flow(_) => !self.effects.flow_results().is_empty(),
                        MetricId::Backlog(_) => has_backlog,
                        _ => true,
                    });
                    values.extend(metrics.map(|info| MetricValue {
                        key: MetricKey {
                            metric: info.metric,
                            group: group.map(str::to_owned),
                            window: window.clone(),
                        },
                        value: scope.value(info.metric),
                    }));
                }
            }
        }
        values
    }

    fn select(&self, window: &Window, except: &[Window]) -> Result<Selection, Unknown> {
        Selection::of(window, except, &self.steps, &self.parts)
    }

    /// `None` for all groups together, then each group of this kind.
    fn group_choices<'a>(&'a self, findings: &'a Findings, groups: Groups) -> Vec<Option<&'a str>> {
        let names: Vec<&str> = match groups {
            Groups::None => Vec::new(),
            Groups::Producers => findings
                .groups
                .iter()
                .map(|group| group.name.as_str())
                .collect(),
            Groups::Consumers => {
                let of_apps = self
                    .consumer_groups()
                    .iter()
                    .filter(|group| group.is_app)
                    .map(|group| group.name.as_str());
                findings
                    .consumers
                    .iter()
                    .map(|consumer| consumer.name.as_str())
                    .chain(of_apps)
                    .collect()
            }
            Groups::Requesters => self.storm.clients.names(true).collect(),
        };
        let has_any =
            !matches!(groups, Groups::Requesters | Groups::Consumers) || !names.is_empty();
        has_any
            .then_some(None)
            .into_iter()
            .chain(names.into_iter().map(Some))
            .collect()
    }

    fn windows(&self) -> Vec<Window> {
        let mut windows = vec![
            Window::WarmUp,
            Window::Baseline,
            Window::After,
            Window::Run,
            Window::Steps,
        ];
        let numbered = self
            .steps
            .steps()
            .filter(|step| step.parent.is_none())
            .zip(1..);
        windows.extend(
            numbered
                .filter(|(step, _)| step.effect != Effect::Wait)
                .take(STEPS_MAX)
                .map(|(_, number)| Window::Step(number)),
        );
        let actions: BTreeSet<&str> = self
            .steps
            .steps()
            .filter(|step| step.effect != Effect::Wait)
            .map(|step| step.action.as_str())
            .collect_tree();
        windows.extend(
            actions
                .into_iter()
                .map(|action| Window::Action(action.to_owned())),
        );
        windows
    }
}
