//! Whether a load has done all of its work, and when.

use super::model::Storage;
use crate::Analysis;
use chaos_plan::Scenario;

impl Analysis {
    /// `None` unless a benchmark has compared the end offsets with what it sent.
    pub fn storage(&self) -> Option<Storage> {
        self.load_test.storage
    }

    /// Whether a run without steps can end: its backlogs are drained, and the groups with `records`
    /// have all their outcomes.
    pub fn has_completed_its_work(&self) -> bool {
        let Some(plan) = self
            .settings
            .plan
            .as_ref()
            .filter(|plan| self.load_test.is_load_test && plan.steps.is_empty())
        else {
            return false;
        };
        let mut groups = plan
            .producers
            .iter()
            .map(|group| self.has_sent_all(plan, &group.name));
        match self.load_test.backlogs.are_drained() {
            Some(are_drained) => {
                are_drained && groups.all(|has_sent_all| has_sent_all != Some(false))
            }
            None => groups.all(|has_sent_all| has_sent_all == Some(true)),
        }
    }

    /// `None` if the group has no `records`.
    fn has_sent_all(&self, plan: &Scenario, group: &str) -> Option<bool> {
        let records = plan.producer(group)?.profile.records?;
        let counts = self
            .loads
            .get(group)
            .map(|load| load.seconds)
            .unwrap_or_default();
        Some(counts.ok + counts.failed + counts.indeterminate >= records)
    }

    /// The last acknowledgement and the last arrival, if no record was left to send by then. A rate
    /// ends there, and not with the load.
    pub(crate) fn work_ended_us(&self) -> [i64; 2] {
        let has_ended = |plan: &Scenario| {
            plan.producers
                .iter()
                .all(|group| self.has_sent_all(plan, &group.name) == Some(true))
        };
        if !self.settings.plan.as_deref().is_some_and(has_ended) {
            return [i64::MAX; 2];
        }
        [self.load_test.last_ack_us, self.load_test.last_arrival_us]
            .map(|at_us| at_us.unwrap_or(i64::MAX))
    }
}
