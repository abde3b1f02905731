//! Which steps ran under each `label` of the plan.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::record::course::RunEvent;
use crate::record::fact::Fact;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Labelled {
    pub(crate) steps: Vec<u32>,
    /// Each of its steps has an `if`, so it may rightly have run none.
    pub(crate) is_conditional: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Labels(BTreeMap<String, Vec<u32>>);

impl Labels {
    pub(super) fn fold(&mut self, fact: &Fact) {
        if let Some(RunEvent::Label { step, label }) = RunEvent::of(fact) {
            self.0.entry(label.clone()).or_default().push(step.0);
        }
    }

    /// Includes the labels of the plan whose steps did not run.
    pub(super) fn findings(&self, settings: &super::settings::Settings) -> BTreeMap<String, Labelled> {
        let mut all = BTreeMap::new();
        for operation in settings.plan.iter().flat_map(|plan| &plan.steps).map(|step| &step.operation) {
            let Some(label) = operation.label.clone() else { continue };
            all.entry(label).or_insert(Labelled { steps: Vec::new(), is_conditional: true }).is_conditional &= operation.only_if.is_some();
        }
        for (label, steps) in &self.0 {
            all.entry(label.clone()).or_default().steps.clone_from(steps);
        }
        all
    }
}
