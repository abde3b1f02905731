//! `[[expect]]`.

use chaos_config::grammar::problem::Problem;
use chaos_config::grammar::raw::{At, Fields};
use chaos_model::{
    AppSpec, AuditSpec, Expectation, GroupMetric, GroupSpec, Groups, MetricId, Unit, Window, units,
};
use chaos_steps::fault::operation::TimedStep;

use super::expect_windows::PlanWindows;
use crate::guesses;
use chaos_config::grammar::words;
use chaos_steps::plan_state::PlanState;

/// The names of the plan's groups. A list is `None` if one of its names is invalid, which
/// suppresses "unknown group" errors.
#[derive(Clone, Copy, Debug)]
pub(super) struct GroupLists<'a> {
    pub(super) producers: Option<&'a [String]>,
    pub(super) consumers: &'a [String],
    pub(super) groups: &'a [GroupSpec],
    pub(super) apps: &'a [AppSpec],
    pub(super) transactional: &'a [String],
    /// Producers, requesters and consumers together.
    pub(super) all: Option<&'a [String]>,
}

/// Reads all expectations. `steps` is `None` where a step could not be read.
pub(super) fn read(
    sections: &[Fields<'_>],
    groups: GroupLists<'_>,
    steps: Option<&[TimedStep]>,
    audit: AuditSpec,
    plan_state: &PlanState<'_>,
) -> Vec<Expectation> {
    let windows = PlanWindows::of(steps);
    let mut expectations = Vec::new();
    for fields in sections {
        let metric = metric(fields, audit, plan_state);
        let group = group(fields, metric, groups, plan_state);
        let window = windows.read(fields, metric, plan_state);
        let except = windows.read_exceptions(fields, metric, window.as_ref(), plan_state);
        let comparison = fields
            .text("is")
            .and_then(|text| comparison(&text, metric, plan_state));
        if let (Some(metric), Some(window), Some((comparison, value))) =
            (metric, window, comparison)
        {
            let window = fields.has("window").then_some(window);
            expectations.push(Expectation {
                metric,
                group,
                window,
                except,
                comparison,
                value,
                line: plan_state.line(&fields.span),
            });
        }
    }
    expectations
}

/// Reads an `[[abort-if]]`. It covers the whole run so far, if its metric can.
pub(super) fn abort_condition(
    fields: &Fields<'_>,
    groups: GroupLists<'_>,
    plan_state: &PlanState<'_>,
) -> Option<Expectation> {
    let metric = metric(
        fields,
        AuditSpec {
            is_on: true,
            within: std::time::Duration::ZERO,
        },
        plan_state,
    );
    if let Some(metric) = metric.filter(|metric| {
        needs_audit(*metric) || matches!(metric, MetricId::OutageHang | MetricId::Flow(_))
    }) {
        let problem = Problem::error(
            fields.span_of("metric"),
            format!("`{}` is known only at the end of a run", metric.name()),
        );
        plan_state.report(problem.hint(
            "use a live metric, such as `outage.max` or `records.failed`, or move it to [[expect]]",
        ));
    }
    let group = group(fields, metric, groups, plan_state);
    let (comparison, value) = comparison(&fields.text("is")?, metric, plan_state)?;
    let metric = metric?;
    let window = if metric.info().windows.know(&Window::Run) {
        Window::Run
    } else {
        metric.info().window.clone()
    };
    Some(Expectation {
        metric,
        group,
        window: Some(window),
        except: Vec::new(),
        comparison,
        value,
        line: plan_state.line(&fields.span),
    })
}

fn group(
    fields: &Fields<'_>,
    metric: Option<MetricId>,
    groups: GroupLists<'_>,
    plan_state: &PlanState<'_>,
) -> Option<String> {
    let group = fields.text("group");
    if let Some(metric) = metric.filter(|metric| matches!(metric, MetricId::Group(_))) {
        check_subject(fields, metric, groups, plan_state);
    } else if let Some(group) = &group {
        check_group(group, metric, groups, plan_state);
    }
    group.map(|group| group.value.to_owned())
}

fn needs_audit(metric: MetricId) -> bool {
    matches!(metric, MetricId::Harmed(_) | MetricId::Audited(_))
        || matches!(metric, MetricId::Group(metric) if metric.needs_audit())
}

fn metric(fields: &Fields<'_>, audit: AuditSpec, plan_state: &PlanState<'_>) -> Option<MetricId> {
    let text = fields.text("metric")?;
    let found = MetricId::find(text.value);
    if found.is_none() {
        let problem = Problem::error(
            text.span.clone(),
            format!("unknown metric `{}`", text.value),
        );
        plan_state.report(guesses::metrics::with_hint(problem, text.value));
    }
    if found.is_some_and(needs_audit) && !audit.is_on {
        let problem = Problem::error(
            text.span,
            format!("`{}` requires the audit, which is disabled", text.value),
        );
        plan_state.report(problem.hint("remove `read = \"none\"` from [audit]"));
    }
    found
}

fn check_group(
    group: &At<&str>,
    metric: Option<MetricId>,
    groups: GroupLists<'_>,
    plan_state: &PlanState<'_>,
) {
    let kind = metric.map_or(Groups::Producers, |metric| metric.info().groups);
    let (Some(producers), Some(all)) = (groups.producers, groups.all) else {
        return;
    };
    let (noun, known): (&str, Vec<&str>) = match kind {
        Groups::None => {
            let name = metric.map_or("", MetricId::name);
            let problem = Problem::error(
                group.span.clone(),
                format!("`{name}` is not measured per group"),
            );
            return plan_state
                .report(problem.hint(
                    "remove `group`; this metric covers the whole cluster or load generator",
                ));
        }
        Groups::Producers => ("group", producers.iter().map(String::as_str).collect()),
        Groups::Consumers => (
            "consumer",
            groups.consumers.iter().map(String::as_str).collect(),
        ),
        Groups::Requesters => {
            let is_other =
                |name: &&String| !producers.contains(name) && !groups.consumers.contains(name);
            (
                "requester group",
                all.iter().filter(is_other).map(String::as_str).collect(),
            )
        }
    };
    if !known.contains(&group.value) {
        let problem = Problem::error(
            group.span.clone(),
            format!("unknown {noun} `{}`", group.value),
        );
        plan_state.report(problem.did_you_mean(group.value, known));
    }
}

/// Parses `is`. A time or size bound may have a unit; without one it is in milliseconds or bytes.
fn comparison(
    text: &At<&str>,
    metric: Option<MetricId>,
    plan_state: &PlanState<'_>,
) -> Option<(chaos_model::Comparison, f64)> {
    let Some((comparison, bound)) = words::comparison(text.value) else {
        let problem = Problem::error(
            text.span.clone(),
            format!("`is` = \"{}\" is not a valid comparison", text.value),
        );
        plan_state.report(
            problem.hint("use ==, !=, <, <=, > or >= followed by a value, such as \"== 0\""),
        );
        return None;
    };
    let unit = metric.map(|metric| metric.info().unit);
    let number = bound
        .parse::<f64>()
        .ok()
        .filter(|number| number.is_finite());
    let time = units::duration(bound)
        .ok()
        .filter(|_| matches!(unit, None | Some(Unit::Ms)))
        .map(|time| time.as_secs_f64() * 1000.0);
    let size = units::size(bound)
        .ok()
        .filter(|_| matches!(unit, None | Some(Unit::Bytes)))
        .map(|bytes| bytes as f64);
    let value = number.or(time).or(size);
    if value.is_none() {
        let problem = Problem::error(
            text.span.clone(),
            format!("\"{bound}\" is not a valid value for this metric"),
        );
        plan_state.report(problem.hint(match unit {
            Some(Unit::Ms) => "use a duration, such as \"<= 15s\", or a number of milliseconds",
            Some(Unit::Bytes) => "use a size, such as \"<= 1 MiB\", or a number of bytes",
            Some(Unit::Percent) => "use a percentage without the % sign, such as \"<= 50\"",
            _ => "use a number without a unit, such as \"== 0\"",
        }));
    }
    Some((comparison, value?))
}

/// A metric of consumer groups or transactions needs a group that can have it.
fn check_subject(
    fields: &Fields<'_>,
    metric: MetricId,
    lists: GroupLists<'_>,
    plan_state: &PlanState<'_>,
) {
    let needs_output = matches!(
        metric,
        MetricId::Group(GroupMetric::OutputDuplicated | GroupMetric::OutputLost)
    );
    let (noun, mut known): (_, Vec<&str>) = if metric.info().groups == Groups::Producers {
        (
            "producer group with `transaction`",
            lists.transactional.iter().map(String::as_str).collect(),
        )
    } else {
        let groups = lists
            .groups
            .iter()
            .filter(|group| !needs_output || group.output.is_some());
        (
            if needs_output {
                "consumer group with `output`"
            } else {
                "consumer group"
            },
            groups.map(|group| group.name.as_str()).collect(),
        )
    };
    // Only the wire shows whether an application has a group or transactions.
    if !needs_output {
        known.extend(lists.apps.iter().map(|app| app.name.as_str()));
    }
    if known.is_empty() {
        fields.reject(
            "metric",
            format!("`{}` requires a {noun}", metric.name()),
            "add one, or remove the expectation",
        );
    } else if let Some(group) = fields
        .text("group")
        .filter(|group| !known.contains(&group.value))
    {
        plan_state.report(
            Problem::error(group.span, format!("`{}` is not a {noun}", group.value))
                .did_you_mean(group.value, known),
        );
    }
}
