//! `[[rule]]` and `namespace`.

use chaos_common::ids::ClientPhase;
use chaos_config::grammar::problem::Problem;
use chaos_config::grammar::raw::Fields;
use chaos_config::grammar::words;
use chaos_kafka::proxy::errors::{Effect, broker_error};
use chaos_kafka::wire::error::ErrorCode;
use chaos_kafka::wire::names::api_name;
use chaos_model::{ANY_API, AppSpec, RequestFault, RuleAction, RuleSpec};
use chaos_steps::plan_state::PlanState;
use chaos_steps::protocol;

/// The proxy compares each request with every rule.
const RULES_MAX: usize = 200;

const NAMESPACE_BYTES_MAX: usize = 32;

pub(super) fn read(
    sections: &[Fields<'_>],
    apps: &[AppSpec],
    plan_state: &PlanState<'_>,
) -> Vec<RuleSpec> {
    if let Some(fields) = sections.get(RULES_MAX) {
        let problem = Problem::error(
            fields.span.clone(),
            format!("a plan may have at most {RULES_MAX} rules"),
        );
        plan_state.report(problem.hint("use `times`, or split the plan"));
        return Vec::new();
    }
    // Includes the names of invalid rules, so that each mistake is reported once.
    let mut names: Vec<(String, Option<&str>)> = Vec::new();
    let mut rules = Vec::new();
    for (fields, number) in sections.iter().zip(1..) {
        let name = fields
            .text("name")
            .and_then(|name| words::name(&name, "name", fields.problems));
        let name = name.map_or_else(|| format!("rule-{number}"), str::to_owned);
        if names.iter().any(|(known, _)| *known == name) {
            fields.reject(
                "name",
                format!("there is already a rule `{name}`"),
                "choose another name",
            );
        }
        let app = application(fields, apps, plan_state);
        let app_name = app.map(|app| app.name.as_str());
        let after = fields.text("after");
        let earlier = || {
            names
                .iter()
                .filter(|(_, rule_app)| {
                    rule_app
                        .zip(app_name)
                        .is_none_or(|(rule_app, app)| rule_app == app)
                })
                .map(|(name, _)| name.as_str())
        };
        if let Some(after) = after
            .as_ref()
            .filter(|after| earlier().all(|name| name != after.value))
        {
            let problem = Problem::error(
                after.span.clone(),
                format!(
                    "`{}` is not an earlier rule of this application",
                    after.value
                ),
            );
            plan_state.report(problem.hint("give that rule a `name`, and put it first"));
        }
        let fault = fault(fields, app, plan_state);
        let within = fields.duration("within");
        if let (Some(app), Some(fault), Some(within)) = (app, fault, within) {
            let after = after.map(|after| after.value.to_owned());
            rules.push(RuleSpec {
                name: name.clone(),
                app: app.name.clone(),
                after,
                within,
                fault,
            });
        }
        names.push((name, app_name));
    }
    rules
}

fn application<'a>(
    fields: &Fields<'_>,
    apps: &'a [AppSpec],
    plan_state: &PlanState<'_>,
) -> Option<&'a AppSpec> {
    let problem = match (fields.text("app"), apps) {
        (_, []) => Problem::error(fields.span.clone(), "[[rule]] requires an application")
            .hint("give a command after `--`, or add [[apps]]"),
        (None, [only]) => return Some(only),
        (None, _) => Problem::error(
            fields.span.clone(),
            "[[rule]] requires `app`, because there are several applications",
        )
        .hint(format!("for example `app = \"{}\"`", apps[0].name))
        .absent(),
        (Some(name), _) => match apps.iter().find(|app| app.name == name.value) {
            Some(app) => return Some(app),
            None => Problem::error(name.span, format!("`{}` is not an application", name.value))
                .did_you_mean(name.value, apps.iter().map(|app| app.name.as_str())),
        },
    };
    plan_state.report(problem);
    None
}

fn fault(
    fields: &Fields<'_>,
    app: Option<&AppSpec>,
    plan_state: &PlanState<'_>,
) -> Option<RequestFault> {
    let action = fields.choice("action").and_then(RuleAction::named)?;
    let is_error = matches!(action, RuleAction::Error | RuleAction::ErrorAfter);
    let needs_delay = matches!(
        action,
        RuleAction::Delay | RuleAction::Hold | RuleAction::Pause
    );
    let takes_delay = !matches!(
        action,
        RuleAction::Reset | RuleAction::MoveLeaders | RuleAction::Evict
    );
    for (key, is_required, is_allowed, example) in [
        ("error", is_error, is_error, "NOT_COORDINATOR"),
        ("delay", needs_delay, takes_delay, "2s"),
        ("for", false, is_error || action == RuleAction::Reset, "1s"),
    ] {
        if is_required && !fields.has(key) {
            let problem = Problem::error(
                fields.span.clone(),
                format!("`{}` requires `{key}`", action.name()),
            );
            plan_state.report(
                problem
                    .hint(format!("for example `{key} = \"{example}\"`"))
                    .absent(),
            );
        } else if !is_allowed && fields.has(key) {
            fields.reject_key(
                key,
                format!("`{key}` does not apply to `{}`", action.name()),
                "remove this key",
            );
        }
    }
    if let Some(app) = app.filter(|app| app.listen.is_some() && action == RuleAction::AddInstance) {
        let problem = Problem::error(
            fields.span_of("action"),
            format!("`{}` has `listen`, which serves one instance", app.name),
        );
        plan_state
            .report(problem.hint("make it read KAFKA_BOOTSTRAP_SERVERS, and remove `listen`"));
    }
    let fault = RequestFault {
        error: protocol::error(fields, plan_state).map(ErrorCode::name),
        api: if action.is_outside_proxy() && fields.text("api")?.value == ANY_API {
            ANY_API.to_owned()
        } else {
            api_name(protocol::api(fields, is_error, plan_state)?)
        },
        phase: fields.choice("phase").and_then(ClientPhase::named),
        nth: fields.integer("nth")?,
        times: fields.integer("times")?,
        action,
        delay_ms: fields
            .duration("delay")
            .map(|delay| delay.as_millis() as u64),
        for_ms: fields.duration("for").map(|time| time.as_millis() as u64),
        wait_ms: fields.duration("wait").map(|time| time.as_millis() as u64),
    };
    if fields.has("wait") && !fields.has("after") {
        fields.reject_key(
            "wait",
            "`wait` requires `after`",
            "name the rule from whose firing it counts",
        );
    }
    if fault.phase == Some(ClientPhase::Retry) && (fault.api != "Produce" || !fields.has("after")) {
        let problem = Problem::error(
            fields.span_of("phase"),
            "the phase `retry` requires `api = \"Produce\"` and `after`",
        );
        plan_state.report(problem.hint(
            "name the rule at whose Produce request the records were first sent, or use `recovery`",
        ));
    }
    warn_if_unrealistic(&fault, fields, plan_state);
    Some(fault)
}

fn warn_if_unrealistic(
    RequestFault {
        api, action, error, ..
    }: &RequestFault,
    fields: &Fields<'_>,
    plan_state: &PlanState<'_>,
) {
    let Some(error) = error else { return };
    let message = match broker_error(api, error) {
        None => format!("{error} is not among the errors that a healthy setup returns for {api}"),
        Some(known) if known.effect == Effect::NotApplied && *action == RuleAction::ErrorAfter => {
            format!("a broker returns {error} only if {api} has not taken effect")
        }
        Some(_) => return,
    };
    plan_state.report(
        Problem::warning(fields.span_of("error"), message)
            .hint("a failure under this rule may be no defect of the client"),
    );
}

pub(super) fn namespace(root: &Fields<'_>) -> Option<String> {
    let name = root.text("namespace")?;
    let is_allowed =
        |character: char| character.is_ascii_alphanumeric() || character == '-' || character == '_';
    if name.value.starts_with(char::is_alphanumeric)
        && name.value.chars().all(is_allowed)
        && name.value.len() <= NAMESPACE_BYTES_MAX
    {
        return Some(name.value.to_owned());
    }
    let hint = format!(
        "use up to {NAMESPACE_BYTES_MAX} letters, digits, `-` and `_`, beginning with a letter or \
         digit"
    );
    root.problems.push(
        Problem::error(
            name.span,
            format!("`namespace` = {:?} is not a valid prefix", name.value),
        )
        .hint(hint),
    );
    None
}
