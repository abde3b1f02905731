//! Tracks composite steps. A group is finished when its last part is acknowledged and all its parts are finished.

use std::collections::BTreeMap;

use crate::fault::event::Outcome;
use crate::ids::StepNumber;

#[derive(Debug, Default)]
pub(super) struct Groups(BTreeMap<StepNumber, Group>);

#[derive(Debug, Default)]
struct Group {
    /// Number of parts that have begun and are not finished.
    open: usize,
    /// All parts have begun and are acknowledged.
    is_acknowledged: bool,
    failed: Option<StepNumber>,
}

impl Groups {
    pub(super) fn begin(&mut self, group: StepNumber) {
        self.0.insert(group, Group::default());
    }

    pub(super) fn child_began(&mut self, group: StepNumber) {
        if let Some(group) = self.0.get_mut(&group) {
            group.open += 1;
        }
    }

    /// Returns the group's outcome if this was its last part.
    pub(super) fn child_finished(&mut self, number: StepNumber, child: StepNumber, is_done: bool) -> Option<Outcome> {
        let group = self.0.get_mut(&number)?;
        group.open -= 1;
        if !is_done {
            group.failed.get_or_insert(child);
        }
        self.outcome_if_over(number)
    }

    /// Notes that no more parts will begin. Returns the group's outcome if all are finished.
    pub(super) fn all_acknowledged(&mut self, number: StepNumber) -> Option<Outcome> {
        self.0.get_mut(&number)?.is_acknowledged = true;
        self.outcome_if_over(number)
    }

    fn outcome_if_over(&mut self, number: StepNumber) -> Option<Outcome> {
        let group = self.0.get(&number)?;
        if group.open > 0 || !group.is_acknowledged {
            return None;
        }
        let group = self.0.remove(&number)?;
        Some(group.failed.map_or(Outcome::Done, |step| Outcome::Failed(format!("nested step {step} failed"))))
    }
}
