//! `steps.csv`: one row per executed step.

use super::{cell, millis};
use crate::event::StepOutcome;
use crate::step::StepRecord;

pub(super) const COLUMNS: &str = "step,parent,round,action,target,resolved_node,was_controller,\
                                  requested_ms,acknowledged_ms,observed_ms,outcome,detail";

pub(super) fn row(step: &StepRecord) -> [String; 12] {
    let nodes: Vec<String> = step.nodes.iter().map(ToString::to_string).collect();
    [
        step.step.to_string(),
        cell(step.parent),
        cell(step.round),
        step.action.clone(),
        step.target.clone(),
        nodes.join(" "),
        cell(step.was_controller),
        millis(step.requested_us).to_string(),
        cell(step.acknowledged_us.map(millis)),
        cell(step.observed_us.map(millis)),
        step.outcome.map_or("", StepOutcome::name).to_owned(),
        step.detail.clone(),
    ]
}
