//! Flows, checks and helpers for `plan show` and dry runs. Commands are quoted and escaped, since
//! users review them before `--allow-exec`.

use serde_json::{Value, json};

use chaos_model::secret::{mask_command, mask_env};
use chaos_model::{FlowsAndCommands, HelperRole, Program, Readiness};

pub(super) fn program(label: &str, program: &Program) -> Vec<String> {
    let mut lines = Vec::from_iter(
        (!program.command.is_empty())
            .then(|| format!("  {label} {:?}", mask_command(&program.command))),
    );
    lines.extend((!program.env.is_empty()).then(|| format!("  env {:?}", mask_env(&program.env))));
    lines.extend(
        program
            .directory
            .as_ref()
            .map(|directory| format!("  directory {directory:?}")),
    );
    if !program.allowed_addresses.is_empty() {
        let addresses = allowed_addresses(program);
        lines.push(format!("  may connect to {addresses:?} without its proxy"));
    }
    lines
}

pub(super) fn allowed_addresses(program: &Program) -> Vec<String> {
    let addresses = program.allowed_addresses.iter();
    addresses.map(ToString::to_string).collect()
}

pub fn text(effects: &FlowsAndCommands) -> Vec<String> {
    let mut lines = Vec::new();
    for flow in &effects.flows {
        let to = flow.to.name();
        let dead_letter = flow
            .dead_letter
            .as_ref()
            .map(|topic| format!(", dead letters in {topic}"))
            .unwrap_or_default();
        lines.push(format!(
            "flow {}: from {} to {to}, {}{dead_letter}",
            flow.name,
            flow.from.name(),
            flow.guarantee.name()
        ));
        lines.extend(
            flow.condition
                .as_ref()
                .map(|condition| format!("  when {:?}", condition.to_string())),
        );
        lines.extend(
            flow.from
                .command()
                .into_iter()
                .flat_map(|source| program("source", source)),
        );
        lines.extend(
            flow.before
                .iter()
                .flat_map(|before| program("before", before)),
        );
        lines.extend(
            flow.to
                .command()
                .into_iter()
                .flat_map(|command| program("command", command)),
        );
    }
    for check in &effects.checks {
        lines.push(format!("check {}", check.name));
        lines.extend(program("command", &check.program));
    }
    for helper in &effects.helpers {
        let when = match &helper.role {
            HelperRole::Service(Readiness::Port(port)) => {
                format!("a service, ready on port {port}")
            }
            HelperRole::Service(Readiness::Output(text)) => {
                format!("a service, ready after printing {text:?}")
            }
            HelperRole::Driver(Some(port)) => {
                format!("runs with the load, once port {port} is open")
            }
            HelperRole::Driver(None) => "runs with the load".to_owned(),
        };
        lines.push(format!("helper {}: {when}", helper.name));
        lines.extend(program("command", &helper.program));
    }
    lines
}

pub(super) fn add_json(effects: &FlowsAndCommands, plan: &mut Value) {
    let command = |program: &Program| mask_command(&program.command);
    let flows = effects.flows.iter().map(|flow| {
        let mut entry = json!({
            "name": flow.name,
            "from": flow.from.topic(),
            "to": flow.to.topic(),
            "command": flow.to.command().map(command),
            "before": flow.before.as_ref().map(command),
            "dead_letter": flow.dead_letter,
            "guarantee": flow.guarantee.name(),
        });
        if let Some(source) = flow.from.command() {
            entry["source"] = json!(command(source));
        }
        if let Some(condition) = &flow.condition {
            entry["when"] = condition.to_string().into();
        }
        entry
    });
    let checks = effects.checks.iter().map(|check| {
        json!(
            { "name": check.name, "command": command(&check.program), "topics": check.topics }
        )
    });
    let helpers = effects
        .helpers
        .iter()
        .map(|helper| json!({ "name": helper.name, "command": command(&helper.program) }));
    for (key, entries) in [
        ("flows", Vec::from_iter(flows)),
        ("checks", checks.collect()),
        ("helpers", helpers.collect()),
    ] {
        if !entries.is_empty() {
            plan[key] = entries.into();
        }
    }
}
