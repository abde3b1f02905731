//! Loads the record sources of a plan's producer groups, in the coordinator and in workers.

use std::collections::BTreeMap;

use super::EngineError;
use chaos_load::content::{Content, PlanFiles};
use chaos_plan::Scenario;

pub fn files(plan: &Scenario) -> PlanFiles {
    PlanFiles {
        directory: plan.directory(),
        ..PlanFiles::default()
    }
}

pub fn load(plan: &Scenario, files: &PlanFiles) -> Result<BTreeMap<String, Content>, EngineError> {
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
