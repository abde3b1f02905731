//! Derives typed effects, subjects and end causes from the text descriptions that 0.1.0 recorded.
//! These rules must not change.

use crate::steps::NodeEffect::*;
use crate::steps::{Effect, EndCause, Subject, TopicChange};

/// The cause in `RunEnded::interrupted`.
pub(crate) fn end_cause(interrupted: &str) -> EndCause {
    match interrupted {
        text if text.starts_with("aborted by abort-if ") => EndCause::AbortIf,
        text if text.starts_with("interrupted by ") => EndCause::Signal,
        _ => EndCause::Error,
    }
}

/// The effect and subject in the `action` and `target` of `StepRequested`.
pub fn step(action: &str, target: &str) -> (Effect, Subject) {
    (
        effect(action, target),
        subject(action, target).unwrap_or(Subject::Cluster),
    )
}

fn effect(action: &str, target: &str) -> Effect {
    match action {
        "kill" | "stop" | "down" => Effect::Fault(Exited),
        "pause" | "unresponsive" => Effect::Fault(Paused),
        "start" | "unpause" | "up" => Effect::Repair(Running),
        "disconnect" => Effect::Fault(Disconnected),
        "connect" => Effect::Repair(Connected),
        "link" | "protocol" if target.ends_with(" none") => Effect::Repair(Unchanged),
        "acl" if target.ends_with(" granted") => Effect::Repair(Unchanged),
        "limit"
            if target
                .trim_end_matches(')')
                .split(", ")
                .all(|limit| limit.ends_with(" none")) =>
        {
            Effect::Repair(Unchanged)
        }
        "link" | "protocol" | "acl" | "limit" => Effect::Fault(Unchanged),
        "restart" | "rolling" | "repeat" | "upgrade" | "replace" => Effect::Group,
        "wait" => Effect::Wait,
        _ => Effect::AdminChange,
    }
}

fn subject(action: &str, target: &str) -> Option<Subject> {
    let words: Vec<&str> = target.split(' ').collect();
    let topic = |change| {
        Some(Subject::Topic {
            name: target.split([' ', '/']).next()?.into(),
            change,
        })
    };
    match (action, &words[..]) {
        ("kill" | "stop" | "start" | "restart" | "pause" | "unpause", ["member", name, ..]) => {
            let (group, member) = name.split_once('/')?;
            Some(Subject::Members {
                group: group.to_owned(),
                member: member.parse().ok(),
            })
        }
        ("rolling" | "scale", ["group", group, ..]) => Some(Subject::Members {
            group: (*group).to_owned(),
            member: None,
        }),
        ("link", ["clients", "of", group, ..]) => Some(Subject::ClientLinks {
            group: Some((*group).to_owned()),
        }),
        ("link", ["clients", ..]) => Some(Subject::ClientLinks { group: None }),
        ("link", _) => Some(Subject::NodeLinks),
        // For all clients, the first word is "all".
        ("protocol", [group, ..]) => Some(Subject::Protocol {
            group: group.strip_suffix(':').map(str::to_owned),
        }),
        ("acl", [operation, "on", resource, name, ..]) => Some(Subject::Permission {
            operation: (*operation).to_owned(),
            resource: (*resource).to_owned(),
            name: (*name).to_owned(),
        }),
        // `orders (to 6)` or `orders 3 -> 6`.
        ("add-partitions", [_, rest @ ..]) => {
            let mut counts = rest
                .iter()
                .rev()
                .filter_map(|word| word.trim_end_matches(')').parse().ok());
            topic(TopicChange::Grow {
                to: counts.next()?,
                from: counts.next(),
            })
        }
        ("create-topic", _) => topic(TopicChange::Create),
        ("delete-topic", _) => topic(TopicChange::Delete),
        ("recreate-topic", _) => topic(TopicChange::Recreate),
        ("elect-leaders" | "reassign" | "delete-records", _) => topic(TopicChange::Partitions),
        _ => None,
    }
}
