//! The differences between two observations, for watch mode. Pure.
//!
//! Only state changes count, not values that always move (offsets, ages). A change that several
//! brokers report is listed once.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::Serialize;

use super::comparison::PartitionVersion;
use super::diagnosis::Diagnosis;
use super::membership::{ClusterMembers, FetchState, Responder, TracedNode};
use super::observation::{TraceRound, View};
use super::text;
use chaos_common::digits::counted;
use chaos_common::ids::{BrokerId, HostPort, TopicPartition};
use chaos_common::ordering::CollectTree;
use chaos_kafka::admin::{ErrorCode, PartitionView, TopicView};

/// The maximum number of topic and partition changes listed individually. One broker failure can
/// cause thousands.
const LISTED_MAX: usize = 50;

/// The subject of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Subject {
    /// The active controller.
    Quorum,
    /// A node: whether it responds, is fenced or fetches.
    Node,
    /// The broker list.
    Brokers,
    /// A topic as a whole.
    Topic,
    /// A partition's leader, epoch or replicas.
    Partition,
    /// Whether a leader serves a partition.
    Served,
    /// The overall diagnosis.
    Diagnosis,
}

/// One difference from the previous observation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Change {
    /// What changed.
    pub about: Subject,
    /// The brokers that report it. Empty if the source is irrelevant.
    pub(crate) shown_by: Vec<Responder>,
    /// A description, without the reporting brokers.
    pub(crate) text: String,
}

impl Change {
    /// The change as a line of output.
    pub fn line(&self) -> String {
        if self.shown_by.is_empty() {
            return self.text.clone();
        }
        let verb = if self.shown_by.len() == 1 {
            "reports"
        } else {
            "report"
        };
        format!("{} {verb} {}", text::brokers(&self.shown_by), self.text)
    }
}

/// The changes from one observation to the next.
pub fn changes(before: (&TraceRound, &Diagnosis), after: (&TraceRound, &Diagnosis)) -> Vec<Change> {
    let diagnosed_before = before.1;
    let diagnosed = after.1;
    let before = before.0;
    let after = after.0;
    let members_before = ClusterMembers::of(before);
    let members = ClusterMembers::of(after);
    let of_all = |about, text| Change {
        about,
        shown_by: vec![],
        text,
    };
    let mut found = Vec::new();
    if let (Some(was), Some(is)) = (before.zookeeper_row(), after.zookeeper_row()) {
        let was = was.controller_state();
        let is = is.controller_state();
        if was != is {
            found.push(of_all(
                Subject::Quorum,
                format!("active controller {was} -> {is}"),
            ));
        }
    }
    found.extend(quorum(before, after).map(|text| of_all(Subject::Quorum, text)));
    found.extend(
        nodes(&members_before, &members, before, after)
            .into_iter()
            .map(|text| of_all(Subject::Node, text)),
    );
    found.extend(metadata_changes(before, after, &members));
    found.extend(
        availability_changes(before, after)
            .into_iter()
            .map(|text| of_all(Subject::Served, text)),
    );
    if !diagnosed.is_same(diagnosed_before) {
        found.push(of_all(
            Subject::Diagnosis,
            format!("now: {}", diagnosed.sentence),
        ));
    }
    found
}

fn arrow(what: &str, before: &str, after: &str) -> Option<String> {
    (before != after).then(|| format!("{what} {before} -> {after}"))
}

fn quorum(before: &TraceRound, after: &TraceRound) -> Option<String> {
    let active = |observation: &TraceRound| {
        observation
            .quorum()
            .map_or_else(|| "unknown".to_owned(), |quorum| quorum.leader.to_string())
    };
    let epoch = |observation: &TraceRound| {
        observation.quorum().map_or_else(
            || "unknown".to_owned(),
            |quorum| quorum.leader_epoch.0.to_string(),
        )
    };
    let parts = [
        arrow("active controller", &active(before), &active(after)),
        arrow("epoch", &epoch(before), &epoch(after)),
    ];
    joined(&parts)
}

/// Joins the parts with commas. `None` if there are none.
fn joined(parts: &[Option<String>]) -> Option<String> {
    let parts: Vec<&str> = parts.iter().flatten().map(String::as_str).collect();
    (!parts.is_empty()).then(|| parts.join(", "))
}

fn nodes(
    members_before: &ClusterMembers<'_>,
    members: &ClusterMembers<'_>,
    before: &TraceRound,
    after: &TraceRound,
) -> Vec<String> {
    let yes_no =
        |state: Option<bool>| state.map_or("unknown", |state| if state { "yes" } else { "no" });
    let responds = |node: &TracedNode<'_>| match node.responses.map(|responses| &responses.view) {
        Some(Ok(_)) => "yes".to_owned(),
        Some(Err(failure)) => failure.summary(),
        None => "not queried".to_owned(),
    };
    let difference = |node: &TracedNode<'_>| {
        let was = members_before.node(node.id)?;
        let follows = [
            was.fetch_state(before.quorum().is_some()),
            node.fetch_state(after.quorum().is_some()),
        ]
        .map(fetch_state_text);
        let parts = [
            arrow("responds", &responds(was), &responds(node)),
            arrow("fenced", yes_no(was.is_fenced), yes_no(node.is_fenced)),
            arrow("fetching the metadata log", follows[0], follows[1]),
        ];
        Some(format!("node {}: {}", node.id, joined(&parts)?))
    };
    members.nodes().iter().filter_map(difference).collect()
}

fn fetch_state_text(state: Option<FetchState>) -> &'static str {
    match state {
        Some(FetchState::CaughtUp) => "yes",
        Some(FetchState::Lagging) => "behind",
        Some(FetchState::Stopped) => "no",
        None => "unknown",
    }
}

/// Changes in the brokers' metadata, grouped by the brokers that report the same change.
fn metadata_changes(
    before: &TraceRound,
    after: &TraceRound,
    members: &ClusterMembers<'_>,
) -> Vec<Change> {
    let views_before: BTreeMap<&HostPort, &View> = before.views().collect_tree();
    let mut by_text: BTreeMap<(Subject, String), BTreeSet<Responder>> = BTreeMap::new();
    for (address, view) in after.views() {
        let Some(was) = views_before.get(address) else {
            continue;
        };
        for difference in view_changes(was, view) {
            by_text
                .entry(difference)
                .or_default()
                .insert(members.responder(address));
        }
    }
    let omitted = by_text.len().saturating_sub(LISTED_MAX);
    let change = |((about, text), responders): (_, BTreeSet<Responder>)| Change {
        about,
        shown_by: responders.into_iter().collect(),
        text,
    };
    let mut found: Vec<Change> = by_text.into_iter().take(LISTED_MAX).map(change).collect();
    if omitted > 0 {
        let text = format!("and {}", counted(omitted, "similar change"));
        found.push(Change {
            about: Subject::Partition,
            shown_by: vec![],
            text,
        });
    }
    found
}

fn view_changes(before: &View, after: &View) -> Vec<(Subject, String)> {
    let listed = |view: &View| {
        text::ids(
            &view
                .brokers
                .iter()
                .map(|broker| broker.id)
                .collect::<Vec<BrokerId>>(),
        )
    };
    let lists =
        arrow("brokers", &listed(before), &listed(after)).map(|text| (Subject::Brokers, text));
    let mut found: Vec<(Subject, String)> = lists.into_iter().collect();
    let is_unchanged = before.topics.len() == after.topics.len()
        && before
            .topics
            .iter()
            .zip(&after.topics)
            .all(|(was, is)| Arc::ptr_eq(was, is));
    if is_unchanged {
        return found;
    }
    let known = |view: &'_ View| -> BTreeMap<_, _> {
        view.topics
            .iter()
            .filter(|topic| topic.error.is_none())
            .map(|topic| (topic.name.clone(), Arc::clone(topic)))
            .collect_tree()
    };
    let was = known(before);
    let is = known(after);
    let gone = was.keys().filter(|name| !is.contains_key(*name));
    found.extend(gone.map(|name| (Subject::Topic, format!("{name}: deleted"))));
    for (name, topic) in &is {
        match was.get(name) {
            None => found.push((
                Subject::Topic,
                format!(
                    "{name}: created with {}",
                    counted(topic.partitions.len(), "partition")
                ),
            )),
            Some(old) if old == topic => {}
            Some(old) => found.extend(topic_changes(old, topic)),
        }
    }
    found
}

fn topic_changes(before: &TopicView, after: &TopicView) -> Vec<(Subject, String)> {
    let id = |topic: &TopicView| {
        topic
            .id
            .map_or_else(|| "none".to_owned(), |id| id.0.to_string())
    };
    let count = |topic: &TopicView| topic.partitions.len().to_string();
    let parts = [
        arrow("id", &id(before), &id(after)),
        arrow("partitions", &count(before), &count(after)),
    ];
    let whole = joined(&parts).map(|text| (Subject::Topic, format!("{}: {text}", after.name)));
    let of_partition = |is: &PartitionView| {
        let was = before
            .partitions
            .iter()
            .find(|was| was.partition == is.partition)?;
        let version = |view| PartitionVersion {
            responders: [].into(),
            topic_id: None,
            view: Some(view),
        };
        let text = arrow(
            "",
            &text::version(&version(was), &version(is)),
            &text::version(&version(is), &version(was)),
        )?;
        Some((
            Subject::Partition,
            format!("{}/{}:{text}", after.name, is.partition),
        ))
    };
    whole
        .into_iter()
        .chain(after.partitions.iter().filter_map(of_partition))
        .collect()
}

/// Partitions that their leaders have started to reject, or serve again.
fn availability_changes(before: &TraceRound, after: &TraceRound) -> Vec<String> {
    let was = rejected(before);
    let is = rejected(after);
    let newly = is
        .iter()
        .filter(|(partition, error)| was.get(*partition) != Some(*error));
    let mut found: Vec<String> = newly
        .map(|(partition, (leader, code))| format!("{partition}: broker {leader} returns {code}"))
        .collect();
    let is_served = |partition| {
        after
            .served
            .values()
            .flatten()
            .any(|served| served.get(partition).is_some_and(Result::is_ok))
    };
    let again = was
        .keys()
        .filter(|partition| !is.contains_key(*partition) && is_served(*partition));
    found.extend(again.map(|partition| format!("{partition}: available again")));
    let omitted = found.len().saturating_sub(LISTED_MAX);
    found.truncate(LISTED_MAX);
    if omitted > 0 {
        found.push(format!("and {}", counted(omitted, "similar change")));
    }
    found
}

fn rejected(observation: &TraceRound) -> BTreeMap<TopicPartition, (BrokerId, ErrorCode)> {
    let mut rejected = BTreeMap::new();
    for (leader, served) in &observation.served {
        let codes = served
            .iter()
            .flatten()
            .filter_map(|(partition, result)| Some((partition.clone(), (*leader, result.err()?))));
        rejected.extend(codes);
    }
    rejected
}
