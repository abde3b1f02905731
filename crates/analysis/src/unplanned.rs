//! Detects unplanned faults, such as a removed container or a broker that exited by itself. They
//! invalidate the run's results.
//!
//! Compares the state that steps should leave each node in with the container state, which is
//! polled once a second.

use std::collections::BTreeMap;

use crate::findings::UnplannedFinding;
use crate::roles::Roles;
use chaos_common::ids::{BrokerId, StepNumber};
use chaos_recording::event::{Event, StepOutcome, TimedEvent};
use chaos_recording::files::millis;
use chaos_recording::step::StepLedger;
use chaos_recording::steps::NodeEffect;

#[derive(Clone, Debug)]
struct Planned {
    /// Acceptable states: the target of the last step, plus earlier states as long as a poll can
    /// still show them.
    allowed: Vec<NodeEffect>,
    step: Option<StepNumber>,
    /// When that step completed; `None` if it is in progress or failed.
    done_us: Option<i64>,
}

impl Default for Planned {
    fn default() -> Self {
        Self {
            allowed: vec![NodeEffect::Running],
            step: None,
            done_us: Some(i64::MIN),
        }
    }
}

/// Nodes observed in a state that no step explains.
#[derive(Clone, Debug, Default)]
pub(crate) struct Unplanned {
    planned: BTreeMap<BrokerId, Planned>,
    /// The first finding per node, except that a removal replaces an exit.
    found: BTreeMap<BrokerId, UnplannedFinding>,
}

impl Unplanned {
    /// A step's request is recorded before it executes, so its effect is never observed first.
    pub(crate) fn fold(&mut self, timed: &TimedEvent, steps: &StepLedger) {
        match &timed.event {
            Event::StepRequested { step, nodes, .. } => {
                let effect = steps.get(*step).map(|step| step.effect.on_nodes());
                let Some(state @ (NodeEffect::Exited | NodeEffect::Paused | NodeEffect::Running)) =
                    effect
                else {
                    return;
                };
                for node in nodes {
                    let planned = self.planned.entry(*node).or_default();
                    planned.allowed.push(state);
                    planned.step = Some(*step);
                    planned.done_us = None;
                }
            }
            Event::StepFinished {
                step,
                outcome: StepOutcome::Done,
                ..
            } => {
                for planned in self
                    .planned
                    .values_mut()
                    .filter(|planned| planned.step == Some(*step))
                {
                    planned.done_us = Some(timed.time_us);
                }
            }
            Event::Broker(seen) => {
                if let Some(state) = &seen.state {
                    self.observe(seen.node, state, timed.time_us);
                }
            }
            _ => {}
        }
    }

    /// A poll carries its start time but is recorded after all nodes were polled, so it may follow
    /// steps that it does not reflect. Only a poll that started after the last step completed must
    /// show that step's effect.
    fn observe(&mut self, node: BrokerId, state: &str, time_us: i64) {
        let planned = self.planned.entry(node).or_default();
        if planned.done_us.is_some_and(|done_us| time_us > done_us) {
            planned.allowed.drain(..planned.allowed.len() - 1);
        }
        let seen = match state {
            "running" => NodeEffect::Running,
            "exited" => NodeEffect::Exited,
            "paused" => NodeEffect::Paused,
            "absent" => return self.report(node, state, time_us),
            _ => return,
        };
        if !planned.allowed.contains(&seen) {
            self.report(node, state, time_us);
        }
    }

    fn report(&mut self, node: BrokerId, state: &str, time_us: i64) {
        let finding = UnplannedFinding {
            node: node.0,
            state: state.to_owned(),
            seen_ms: millis(time_us),
        };
        let found = self.found.entry(node).or_insert_with(|| finding.clone());
        if found.state == "exited" && state == "absent" {
            *found = finding;
        }
    }

    /// Sorted by node.
    pub(crate) fn findings(&self) -> Vec<UnplannedFinding> {
        self.found.values().cloned().collect()
    }
}

impl UnplannedFinding {
    pub(crate) fn describe(&self, roles: &Roles) -> String {
        let what = match self.state.as_str() {
            "absent" => "was removed",
            "paused" => "was paused",
            "running" => "was restarted",
            _ => "exited",
        };
        let seen_s = self.seen_ms / 1000;
        format!(
            "the container of {} {what} (observed at {seen_s} s) without a step of the plan, \
             so the results include an unplanned fault",
            roles.name(self.node)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_recording::broker_second::BrokerSecond;
    use chaos_recording::sample::Sample;

    fn found(stream: &Sample) -> Vec<(i32, String, i64)> {
        let mut unplanned = Unplanned::default();
        stream.replay(|event, steps| unplanned.fold(event, steps));
        unplanned
            .findings()
            .into_iter()
            .map(|found| (found.node, found.state, found.seen_ms))
            .collect()
    }

    fn is(state: &'static str) -> impl Fn(&mut BrokerSecond) {
        move |seen| seen.state = Some(state.to_owned())
    }

    #[test]
    fn states_that_steps_cause_are_planned() {
        let stream = Sample::new(&[("steady", 1)])
            .broker(2, 1, is("running"))
            .step(1, "kill", "2", 2_500)
            .broker(2, 2, is("exited"))
            .child(2, None, None, "start", "2", 4_500)
            .broker(2, 4, is("exited"))
            .done(2, 5_100, StepOutcome::Done)
            .broker(2, 5, is("running"))
            .step(3, "pause", "2", 6_500)
            .broker(2, 6, is("paused"))
            .child(4, None, None, "unpause", "2", 7_500)
            .broker(2, 7, is("paused"))
            .done(4, 8_100, StepOutcome::Done)
            .broker(2, 8, is("running"))
            .step(5, "disconnect", "2", 9_500)
            .broker(2, 9, is("disconnected"))
            .broker(3, 9, is("not-started"))
            .broker(3, 10, |_| {});
        assert_eq!(found(&stream), []);
    }

    /// A poll takes up to 0.7 s and carries its start time.
    #[test]
    fn a_poll_that_began_before_a_step_may_show_the_earlier_state() {
        let stream = Sample::new(&[("steady", 1)])
            .step(1, "pause", "2", 1_500)
            .step(2, "unpause", "2", 4_050)
            .step(3, "kill", "2", 4_300)
            .broker(2, 3, is("paused"))
            .broker(2, 4, is("exited"))
            .step(4, "start", "2", 6_100)
            .step(5, "pause", "2", 6_400)
            .broker(2, 5, is("exited"))
            .broker(2, 6, is("paused"));
        assert_eq!(found(&stream), []);
        let next = stream.broker(2, 7, is("exited"));
        assert_eq!(found(&next), [(2, "exited".to_owned(), 8_000)]);
    }

    #[test]
    fn an_unfinished_step_allows_the_earlier_states() {
        let stream = Sample::new(&[("steady", 1)])
            .child(1, None, None, "stop", "2", 1_500)
            .broker(2, 1, is("running"))
            .broker(2, 2, is("exited"))
            .broker(2, 3, is("running"));
        assert_eq!(found(&stream), []);
        let done = stream
            .done(1, 4_100, StepOutcome::Done)
            .broker(2, 3, is("running"))
            .broker(2, 4, is("running"));
        assert_eq!(found(&done), [(2, "running".to_owned(), 5_000)]);
    }

    #[test]
    fn a_removed_container_replaces_an_exit() {
        let stream = Sample::new(&[("steady", 1)])
            .broker(2, 1, is("exited"))
            .broker(2, 2, is("absent"))
            .broker(2, 3, is("absent"));
        assert_eq!(found(&stream), [(2, "absent".to_owned(), 3_000)]);
    }

    #[test]
    fn an_unplanned_state_is_reported_once_per_node() {
        let stream = Sample::new(&[("steady", 1)])
            .step(1, "start", "2", 1_500)
            .broker(2, 2, is("running"))
            .broker(2, 3, is("exited"))
            .broker(2, 4, is("exited"))
            .broker(3, 3, is("paused"))
            .step(2, "kill", "4", 4_000)
            .broker(4, 4, is("absent"));
        let expected = [
            (2, "exited", 4_000),
            (3, "paused", 4_000),
            (4, "absent", 5_000),
        ];
        assert_eq!(
            found(&stream),
            expected.map(|(node, state, seen_ms)| (node, state.to_owned(), seen_ms))
        );
    }
}
