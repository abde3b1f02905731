//! Warns of records that their producer or the brokers will reject as too large.
//!
//! It is no error, because a plan may test just that. The sizes of templates and files are unknown
//! until a run reads them.

use std::collections::BTreeMap;

use crate::Scenario;
use chaos_common::digits::grouped;
use chaos_common::ids::TopicName;
use chaos_config::grammar::problem::Problem;
use chaos_config::grammar::raw::Fields;
use chaos_model::{ProducerSpec, SizeLimit};

const MIB: u64 = 1 << 20;

/// `sections` are the plan's `[[producers]]` tables.
pub(super) fn check(plan: &Scenario, sections: &[Fields<'_>]) {
    let of_topics = plan.topic_size_limits();
    for (group, fields) in plan.producers.iter().zip(sections) {
        let Some([_, value_bytes]) = group.value_bytes_range() else {
            continue;
        };
        let mut warned = Vec::new();
        for (limit, limit_bytes) in limits(group, &of_topics) {
            let record_bytes = limit.record_bytes(group, value_bytes);
            if record_bytes <= limit_bytes || warned.contains(&limit) {
                continue;
            }
            warned.push(limit);
            let message = format!(
                "records of `{}` will fail: {} bytes with their framing exceed {}",
                group.name,
                grouped(record_bytes),
                limit.describe(Some(limit_bytes))
            );
            let problem = Problem::warning(fields.span_of("record"), message);
            fields
                .problems
                .push(problem.hint(how_to_raise(limit, record_bytes)));
        }
    }
}

/// The known limits on a group's records, with their values in bytes.
fn limits(
    group: &ProducerSpec,
    of_topics: &BTreeMap<&TopicName, (SizeLimit, u64)>,
) -> Vec<(SizeLimit, u64)> {
    let mut limits = Vec::new();
    for limit in SizeLimit::of_engine(group.engine) {
        if let Some(bytes) = limit.bytes(&group.config) {
            limits.push((*limit, bytes));
        }
    }
    // Clients check the size before compression, and brokers after it.
    let shrinks = group.compresses() && group.profile.compression_ratio.is_some();
    if !shrinks {
        for topic in &group.topics {
            limits.extend(of_topics.get(topic));
        }
    }
    limits
}

fn how_to_raise(limit: SizeLimit, record_bytes: u64) -> String {
    // A topic's limit works on every cluster, and changes nothing else.
    let (section, limit) = match limit {
        SizeLimit::Topic | SizeLimit::Brokers => ("[[topic]]", SizeLimit::Topic),
        _ => ("[[producers]]", limit),
    };
    format!(
        "send smaller records, or write `config = {{ \"{}\" = {} }}` in {section}",
        limit.property(),
        record_bytes.next_multiple_of(MIB)
    )
}
