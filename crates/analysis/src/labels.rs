//! The plan's annotations of the steps that ran: their `label`, and whether they may have no
//! effect.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use chaos_common::ids::StepNumber;
use chaos_recording::event::Event;
use chaos_recording::steps::RunEvent;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Labelled {
    pub steps: Vec<u32>,
    /// Each of its steps has an `if`, so it is valid for none of them to have run.
    pub is_conditional: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Labels {
    steps: BTreeMap<String, Vec<u32>>,
    pub(super) may_change_nothing: BTreeSet<StepNumber>,
}

impl Labels {
    pub(super) fn fold(&mut self, event: &Event) {
        match RunEvent::of(event) {
            Some(RunEvent::Label { step, label }) => {
                self.steps.entry(label.clone()).or_default().push(step.0);
            }
            Some(RunEvent::MayChangeNothing { step }) => {
                self.may_change_nothing.insert(*step);
            }
            _ => {}
        }
    }

    /// Includes the labels of the plan whose steps did not run.
    pub(super) fn findings(
        &self,
        settings: &super::settings::Settings,
    ) -> BTreeMap<String, Labelled> {
        let mut all = BTreeMap::new();
        for operation in settings
            .plan
            .iter()
            .flat_map(|plan| &plan.steps)
            .map(|step| &step.operation)
        {
            let Some(label) = operation.label.clone() else {
                continue;
            };
            all.entry(label)
                .or_insert(Labelled {
                    steps: Vec::new(),
                    is_conditional: true,
                })
                .is_conditional &= operation.only_if.is_some();
        }
        for (label, steps) in &self.steps {
            all.entry(label.clone())
                .or_default()
                .steps
                .clone_from(steps);
        }
        all
    }
}
