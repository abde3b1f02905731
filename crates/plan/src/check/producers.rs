//! `[[producers]]`.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use std::time::Duration;

use chaos_common::ids::TopicName;
use chaos_config::grammar::problem::Problem;
use chaos_config::grammar::raw::{At, Fields, Property};
use chaos_config::properties::{self, Context, Scope, producer_config};
use chaos_model::units::{self, RATE_MAX, Rate};
use chaos_model::{Active, Arrivals, EngineKind, Load, LoadProfile, ProducerSpec, RecordSpec};

use super::group_names::GroupNames;
use super::{bootstrap, consumers, content, load_profile};
use crate::scaling::PRODUCERS_MAX;
use chaos_config::grammar::words;
use chaos_steps::plan_state::PlanState;

/// Reads all groups and their names. Their contents and transactions depend on other sections, and
/// are added later.
pub(super) fn read(
    sections: &[Fields<'_>],
    context: Context<'_>,
    plan_state: &PlanState<'_>,
) -> (Vec<ProducerSpec>, GroupNames) {
    let mut names = GroupNames::default();
    let groups = sections
        .iter()
        .map(|fields| group(&names.read(fields, plan_state), fields, context, plan_state))
        .collect();
    (groups, names)
}

fn group(
    name: &str,
    fields: &Fields<'_>,
    context: Context<'_>,
    plan_state: &PlanState<'_>,
) -> ProducerSpec {
    let mut topics = topics(fields, plan_state);
    topics.extend(consumers::existing_topics(fields));
    let per_topic = load_profile::per_topic(fields);
    let count = per_topic.map_or_else(
        || fields.integer("count").unwrap_or(1),
        |each| u64::from(each.get()) * topics.len().max(1) as u64,
    );
    if count > PRODUCERS_MAX {
        let message =
            format!("`per-topic` makes {count} producers, and a group has at most {PRODUCERS_MAX}");
        fields.reject("per-topic", message, "lower it, or list fewer topics");
    }
    let count = count.min(PRODUCERS_MAX) as u32;
    let record_fields = fields.table("record");
    let engine = fields
        .choice("engine")
        .and_then(EngineKind::of_name)
        .unwrap_or(EngineKind::Native);
    let active = active(fields, plan_state);
    let record = record(record_fields.as_ref());
    let rate = rate(fields, record, record_fields.as_ref());
    let mut group = ProducerSpec {
        name: name.to_owned(),
        count,
        engine,
        share: share(count, fields),
        topics,
        load: load(rate, fields, plan_state),
        record,
        active,
        ramp: ramp(active, fields),
        config: config(
            &properties::client_properties(fields, Scope::Producer(engine), context),
            engine,
            plan_state,
        ),
        bootstrap: bootstrap::read(fields, true, plan_state),
        profile: LoadProfile::default(),
        content: None,
        transaction: None,
    };
    group.profile = LoadProfile {
        per_topic,
        ..load_profile::read(&group, fields, record_fields.as_ref())
    };
    group
}

fn share(count: u32, fields: &Fields<'_>) -> Option<NonZeroU32> {
    let share = fields
        .integer("share")
        .and_then(|share| u32::try_from(share).ok())
        .and_then(NonZeroU32::new)?;
    if share.get() > count {
        let message = format!("`share` = {share} exceeds the group's `count` of {count}");
        fields.reject("share", message, "raise `count`, or lower `share`");
    }
    Some(share)
}

fn topics(fields: &Fields<'_>, plan_state: &PlanState<'_>) -> Vec<TopicName> {
    let mut topics: Vec<TopicName> = Vec::new();
    let Some(names) = fields.texts("topics") else {
        return topics;
    };
    let missing = missing(fields, &names, plan_state);
    if names.is_empty() {
        fields.reject(
            "topics",
            "`topics` must not be empty",
            "for example `topics = [\"orders\"]`",
        );
    }
    let mut seen = BTreeSet::new();
    for name in names {
        let known = if missing.contains(&name.value) {
            vec![name.value.to_owned()]
        } else {
            plan_state.topics_named(&name)
        };
        for topic in known {
            let topic = TopicName::from(topic.as_str());
            if !seen.insert(topic.clone()) {
                plan_state.report(
                    Problem::error(
                        name.span.clone(),
                        format!("topic `{topic}` is listed twice"),
                    )
                    .hint("remove the duplicate"),
                );
                break;
            }
            topics.push(topic);
        }
    }
    topics
}

/// The entries of `topics` that are intentionally never created.
fn missing<'p>(
    fields: &Fields<'p>,
    topics: &[At<&str>],
    plan_state: &PlanState<'_>,
) -> Vec<&'p str> {
    let listed = fields.texts("missing").unwrap_or_default();
    for name in &listed {
        if !topics.iter().any(|topic| topic.value == name.value) {
            let problem = Problem::error(
                name.span.clone(),
                format!("`{}` is not among the group's `topics`", name.value),
            );
            plan_state.report(problem.hint(
                "`missing` marks entries of `topics` that intentionally do not exist; list the \
                 topic in both",
            ));
        } else if plan_state.topics.is_ever_created(name.value) {
            let problem = Problem::error(
                name.span.clone(),
                format!(
                    "`{}` is listed in `missing`, but the plan creates it",
                    name.value
                ),
            );
            plan_state.report(problem.hint("remove it from `missing`"));
        } else {
            words::name(name, "missing", plan_state.problems);
        }
    }
    listed.iter().map(|name| name.value).collect()
}

/// A rate in bytes is divided by the mean size of the values.
fn rate(
    fields: &Fields<'_>,
    record: RecordSpec,
    record_fields: Option<&Fields<'_>>,
) -> Option<Rate> {
    let text = fields.text("rate")?.value;
    // No rate of records has this letter, so a malformed size gets the hint for sizes.
    if !text.contains(['B', 'b']) {
        return fields.rate("rate").map(|rate| rate.value);
    }
    let bytes_per_second = fields.byte_rate("rate")?.get();
    if record_fields.is_some_and(content::is_given) {
        fields.reject(
            "rate",
            "a rate in bytes requires a record `size`, which a template or a file does not have",
            "divide the rate by the mean size of your records, and write it as `rate = \"1000/s\"`",
        );
        return None;
    }
    // An invalid size is 0, and has been reported.
    let min_bytes = Some(record.size_bytes as u64).filter(|bytes| *bytes > 0)?;
    let max_bytes = record_fields.and_then(|record| record.size("max-size"));
    let mean_bytes = (min_bytes + max_bytes.unwrap_or(min_bytes)) as f64 / 2.0;
    let per_second = bytes_per_second as f64 / mean_bytes;
    if per_second > RATE_MAX {
        fields.reject(
            "rate",
            format!(
                "`rate` = \"{text}\" is {per_second:.0} records/s of {mean_bytes} B, and a \
                 producer sends at most {RATE_MAX}"
            ),
            "use larger records, divide the rate among more producers with `count`, or write \
             `rate = \"max\"`",
        );
        return None;
    }
    Some(Rate::PerSecond(per_second))
}

fn load(rate: Option<Rate>, fields: &Fields<'_>, plan_state: &PlanState<'_>) -> Load {
    let arrivals = if fields.choice("arrivals") == Some("poisson") {
        Arrivals::Poisson
    } else {
        Arrivals::Constant
    };
    let closed = fields.table("closed").map(|closed| Load::Closed {
        wait: closed.duration("wait").unwrap_or_default(),
        every: closed.duration("every").unwrap_or_default(),
    });
    if fields.has("arrivals") && (closed.is_some() || rate == Some(Rate::Max)) {
        let problem = Problem::error(
            fields.key_span("arrivals"),
            "`arrivals` requires a numeric `rate`, such as \"20/s\"",
        );
        plan_state.report(
            problem.hint("remove `arrivals`; `closed` and `rate = \"max\"` have no send schedule"),
        );
    }
    match (rate, closed) {
        (Some(Rate::PerSecond(rate_per_second)), _) => Load::Open {
            rate_per_second,
            arrivals,
        },
        (_, Some(closed)) => closed,
        (_, None) => Load::Max,
    }
}

fn record(record: Option<&Fields<'_>>) -> RecordSpec {
    let Some(record) = record else {
        return RecordSpec {
            size_bytes: 100,
            keys: None,
        };
    };
    RecordSpec {
        size_bytes: record
            .size("size")
            .and_then(|size| usize::try_from(size).ok())
            .unwrap_or_default(),
        keys: record
            .integer("keys")
            .and_then(|keys| u32::try_from(keys).ok())
            .and_then(NonZeroU32::new),
    }
}

pub(super) fn active(fields: &Fields<'_>, plan_state: &PlanState<'_>) -> Active {
    let always = Active {
        from: Duration::ZERO,
        until: None,
    };
    let Some(active) = fields.table("active") else {
        return always;
    };
    let from = active.duration("from");
    let Some(text) = active.text("until").filter(|text| text.value != "end") else {
        return Active {
            from: from.unwrap_or_default(),
            until: None,
        };
    };
    match units::duration(text.value) {
        Ok(until) => {
            if from.is_some_and(|from| from >= until) {
                let message = format!(
                    "`until` = \"{}\" is not after `from`: the group would never send",
                    text.value
                );
                plan_state.report(
                    Problem::error(text.span, message)
                        .hint("both are measured from the start of the load, including warm-up"),
                );
            }
            Active {
                from: from.unwrap_or_default(),
                until: Some(until),
            }
        }
        Err(error) => {
            let problem =
                Problem::error(text.span, format!("`until` = \"{}\": {error}", text.value));
            plan_state
                .report(problem.hint("write \"end\", or a number with its unit, such as \"10s\""));
            always
        }
    }
}

/// The last producer has to start before the group ends.
fn ramp(active: Active, fields: &Fields<'_>) -> Duration {
    let ramp = fields.duration("ramp").unwrap_or_default();
    if active
        .until
        .is_some_and(|until| until > active.from && ramp >= until - active.from)
    {
        let message = "`ramp` must be shorter than the group's `active` period, or its last \
                       producer never sends";
        fields.reject("ramp", message, "shorten `ramp` or extend `active`");
    }
    ramp
}

fn config(
    properties: &[Property],
    engine: EngineKind,
    plan_state: &PlanState<'_>,
) -> BTreeMap<String, String> {
    let config = properties::values(properties);
    for finding in producer_config::examine(&config, engine) {
        let Some(property) = properties
            .iter()
            .find(|property| property.key == finding.key)
        else {
            continue;
        };
        let span = if finding.about_value {
            property.value_span.clone()
        } else {
            property.key_span.clone()
        };
        plan_state.report(
            Problem {
                severity: finding.severity,
                ..Problem::error(span, finding.message)
            }
            .hint(finding.hint),
        );
    }
    config
}
