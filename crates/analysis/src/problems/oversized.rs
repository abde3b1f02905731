//! Names the size limit that has rejected the records of a built-in producer.

use super::{Key, Kind, Problem};
use crate::evidence::broker_code;
use crate::{Analysis, Findings};
use chaos_common::digits::counted;
use chaos_kafka::wire::error::ErrorCode;
use chaos_model::{EngineKind, ProducerSpec, SizeLimit};
use chaos_plan::Scenario;
use chaos_recording::error_sums::ErrorKey;

/// `problems` are ranked. The limit goes into the effect of the group's worst problem, because the
/// first line of a summary has nothing else.
pub(super) fn explain(problems: &mut [Problem], analysis: &Analysis, findings: &Findings) {
    let Some(plan) = analysis.settings.plan.as_deref() else {
        return;
    };
    for group in &findings.groups {
        let Some(spec) = plan.producer(&group.name) else {
            continue;
        };
        let rejections = analysis
            .errors
            .sums()
            .filter(|(key, _)| key.group == group.name && key.is_failure())
            .filter_map(|(key, sum)| Some((sum.count, limit(plan, spec, key, sum.message(key))?)));
        let Some((count, limit)) = rejections.max() else {
            continue;
        };
        let Some(worst) = problems
            .iter_mut()
            .find(|problem| problem.concerns(&group.name) && is_about_rejections(problem))
        else {
            continue;
        };
        let rejected = format!(
            "{} of `{}` {} too large for {limit}",
            counted(count as usize, "record"),
            group.name,
            if count == 1 { "was" } else { "were" }
        );
        // Otherwise the problem may have another cause too.
        let explains_all = match worst.kind {
            Kind::Failed => count == worst.proven_records(),
            _ => count >= group.totals.sent,
        };
        if explains_all {
            worst.effect = rejected;
        } else {
            worst.effect += &format!("; {rejected}");
        }
    }
}

fn is_about_rejections(problem: &Problem) -> bool {
    matches!(problem.kind, Kind::Failed | Kind::Hang)
        || matches!(problem.key, Key::Check("nothing_acknowledged", _))
}

/// The limit behind an error, in words. `None` for an error that is not about a size.
fn limit(plan: &Scenario, group: &ProducerSpec, key: &ErrorKey, message: &str) -> Option<String> {
    let of_client = |limit: SizeLimit| limit.describe(limit.bytes(&group.config));
    // Java has one exception for its own limits and the brokers'. Only the message differs.
    if key.kind == "RecordTooLargeException" {
        for limit in [SizeLimit::JavaRequest, SizeLimit::JavaBuffer] {
            if message.contains(limit.property()) {
                return Some(of_client(limit));
            }
        }
    }
    if broker_code(&key.kind, key.code) != Some(ErrorCode::MESSAGE_TOO_LARGE.0) {
        return None;
    }
    if group.engine != EngineKind::Librdkafka {
        return Some(describe_topic_limits(plan, group));
    }
    // librdkafka reports its own limit with the brokers' code and message, so the sizes decide.
    let client = SizeLimit::Librdkafka;
    let fits =
        |value_bytes| Some(client.record_bytes(group, value_bytes)) <= client.bytes(&group.config);
    Some(
        match group.value_bytes_range().map(|sizes| sizes.map(fits)) {
            Some([false, false]) => of_client(client),
            Some([true, true]) => describe_topic_limits(plan, group),
            _ => format!(
                "{} or {}",
                of_client(client),
                describe_topic_limits(plan, group)
            ),
        },
    )
}

/// The error names no topic and no value, and a step may have changed the limit.
fn describe_topic_limits(plan: &Scenario, group: &ProducerSpec) -> String {
    let of_topics = plan.topic_size_limits();
    let mut limits = Vec::from_iter(
        group
            .topics
            .iter()
            .map(|topic| of_topics.get(topic).copied()),
    );
    limits.dedup();
    match limits[..] {
        [Some((limit, bytes))] if plan.steps.is_empty() => limit.describe(Some(bytes)),
        _ => SizeLimit::Topic.describe(None),
    }
}
