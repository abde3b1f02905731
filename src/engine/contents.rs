//! Loads the record sources of a plan's producer groups, in the coordinator and in workers.

use std::collections::BTreeMap;

use super::EngineError;
use crate::load::content::{Content, PlanFiles};
use crate::plan::Scenario;

pub(crate) fn files(plan: &Scenario) -> PlanFiles {
    PlanFiles {
        directory: plan.directory(),
        ..PlanFiles::default()
    }
}

pub(crate) fn load(
    plan: &Scenario,
    files: &PlanFiles,
) -> Result<BTreeMap<String, Content>, EngineError> {
    let mut contents = BTreeMap::new();
    for (group, spec) in plan.contents() {
        let content = Content::load(group, spec, files);
        contents.insert(
            group.name.clone(),
            content.map_err(|error| EngineError::Config {
                group: group.name.clone(),
                source: error.into(),
            })?,
        );
    }
    Ok(contents)
}
