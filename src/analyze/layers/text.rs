//! Describes layer findings in text, for the screen and `run.json`.

use super::Layers;
use super::clients::Discovery;
use super::log::{ChangeKind, EventKind, LeaderAndIsr, LogEvent, PartitionChange};
use super::remarks::describe_leader;
use super::scan::LateLayer;
use super::step::{ExplainedWait, LayerStep};
use crate::analyze::evidence::describe::api_prefix;
use crate::analyze::evidence::proof::Proof;
use crate::digits::{counted, seconds};
use crate::ids::BrokerId;
use crate::judge::segment::{Observed, Reason, Why};
use crate::kafka::wire::error::ErrorCode;
use crate::kafka::wire::names::api_name;
use crate::record::evidence::Stage;
use crate::record::layer_events::Layer;

/// The reason recorded when a Produce response, not a Metadata request, named the leader.
const LEADER_HINT: &str = "leader_hint";

/// A duration with its unit.
pub fn span(us: i64) -> String {
    if us.abs() < 1_000_000 { format!("{} ms", (us + 500).div_euclid(1_000)) } else { format!("{} s", seconds(us)) }
}

pub(super) fn nodes(nodes: &[BrokerId]) -> String {
    if nodes.is_empty() { "none".to_owned() } else { nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ") }
}

pub fn leader(leader: Option<BrokerId>) -> String {
    leader.map_or_else(|| "none".to_owned(), |leader| leader.to_string())
}

/// `leader 3, epoch 5`.
pub(super) fn leader_and_epoch(state: LeaderAndIsr) -> String {
    describe_leader(state.leader, Some(state.epoch))
}

pub(super) fn state(layers: &Layers, change: &PartitionChange) -> String {
    match change.kind {
        ChangeKind::Created => format!("created: {}", leader_and_epoch(change.after)),
        ChangeKind::NewEpoch => leader_and_epoch(change.after),
        ChangeKind::IsrShrunk | ChangeKind::Other => format!("ISR {}", nodes(layers.index.nodes(change.after.isr))),
    }
}

/// What changed: `leader 2 -> 3, epoch 4 -> 5`.
pub(super) fn change(layers: &Layers, change: &PartitionChange) -> String {
    let after = change.after;
    match change.before {
        Some(before) if change.kind == ChangeKind::NewEpoch => {
            format!("leader {} -> {}, epoch {} -> {}", leader(before.leader), leader(after.leader), before.epoch.0, after.epoch.0)
        }
        Some(before) if change.kind != ChangeKind::Created => {
            let isr = |state: LeaderAndIsr| nodes(layers.index.nodes(state.isr));
            format!("ISR {} -> {}", isr(before), isr(after))
        }
        _ => state(layers, change),
    }
}

pub(super) fn describe_event(layers: &Layers, event: &LogEvent) -> String {
    match &event.kind {
        EventKind::Fenced if layers.uses_zookeeper => "ZooKeeper session ended".to_owned(),
        EventKind::Fenced => "fenced".to_owned(),
        EventKind::Unfenced => "unfenced".to_owned(),
        EventKind::Stopping => "in controlled shutdown".to_owned(),
        EventKind::Registered { broker_epoch } => format!("registered, broker epoch {broker_epoch}"),
        EventKind::Unregistered => "unregistered".to_owned(),
        EventKind::Elected => "active controller".to_owned(),
        EventKind::TopicRemoved { topic, .. } => format!("topic {topic} deleted"),
        EventKind::Other(description) => description.clone(),
    }
}

/// The reason for a client's Metadata request, or `leader_hint` if there was none.
pub(super) fn reason(layers: &Layers, discovery: &Discovery) -> String {
    let known = discovery.reason.and_then(|reason| layers.index.reasons.get(reason));
    match known {
        Some(reason) => reason.clone(),
        None if discovery.is_hint => LEADER_HINT.to_owned(),
        None => "unknown".to_owned(),
    }
}

/// A wait that ended: `orders/3: 9.0 of 9.3 s because the controller had not yet fenced broker 2`.
pub(super) fn delayed_in(layers: &Layers, path: &ExplainedWait, segment: &Proof, for_us: i64, of_us: i64) -> String {
    let ending = segment.ending(layers.index.group_name(path.wait.producer_key.group));
    format!("{}: {} of {} s{ending}", layers.index.partition_name(path.wait.partition), seconds(for_us), seconds(of_us))
}

/// A wait that did not end.
pub(super) fn stuck_in(layers: &Layers, path: &ExplainedWait, segment: &Proof) -> String {
    let ending = segment.ending(layers.index.group_name(path.wait.producer_key.group));
    format!("{}: from {} s to the end of the run{ending}", layers.index.partition_name(path.wait.partition), seconds(segment.from_us))
}

/// The reason as a clause. `None` if it is blank.
pub fn clause(reason: Reason, group: &str) -> Option<String> {
    let group = crate::record::apps::owner_of(group);
    let broker = reason.node.map_or_else(|| "a replica".to_owned(), |node| format!("broker {node}"));
    Some(match reason.why {
        Why::Fenced => format!("{broker} stayed in the ISR until its session expired and the controller fenced it"),
        Why::NotFenced => format!("{broker} was down, but the controller had not fenced it"),
        Why::NoMajority => "the controllers had no quorum, so no leader or ISR could change".to_owned(),
        Why::NoController => "no controller was active, so no leader or ISR could change".to_owned(),
        Why::ControllerElection => "no leader or ISR could change until a new controller was elected".to_owned(),
        Why::NoZooKeeper => "ZooKeeper was unavailable, so no leader or ISR could change".to_owned(),
        Why::Electing => "the new controller had removed the failed leader but not yet elected another".to_owned(),
        Why::NoLeader => format!("{broker} had gone down and no other in-sync replica could lead"),
        Why::Gone => "the partition had been deleted".to_owned(),
        Why::BelowMinIsr => "fewer replicas were in sync than min.insync.replicas requires".to_owned(),
        Why::NotReplicated => format!("the leader had appended records that {broker} had not replicated"),
        Why::RemovedFromIsr => format!("{broker} had fallen behind but was still in the ISR"),
        Why::LogDirectory => format!("a log directory of {broker} had failed"),
        Why::Unresponsive => format!("{broker} was running but took over a second to respond"),
        Why::Uncommitted => "the change was not yet committed to the metadata log".to_owned(),
        Why::StaleLeader => format!("{broker} had stale metadata and still acted as the leader"),
        Why::NotApplied => format!("{broker} had not applied the controller's change"),
        Why::NotRefreshed => format!("`{group}` had not refreshed its metadata"),
        Why::OneBootstrapAddress => {
            format!("`{group}` used only one bootstrap address, that of {broker}, and found the new leader there once that broker was back")
        }
        Why::RefreshedOnTimeout => format!("`{group}` kept using the former leader until a request timed out"),
        Why::Unanswered => format!("`{group}` waited for metadata from {broker}, which did not respond"),
        Why::InFlight => format!("earlier batches were still in flight to the former leader, {broker}"),
        Why::NotServing => format!("the new leader, {broker}, did not serve the partition yet"),
        Why::NotRouted => format!("`{group}` had not begun to send to the new leader, {broker}"),
        Why::Rejected(code) => format!("{broker} returned {}", ErrorCode(code)),
        Why::OutOfSequence => format!("{broker} returned {}", ErrorCode(super::clients::OUT_OF_ORDER)),
        Why::TimedOut => format!("`{group}` got no response from {broker} until its own request timeout expired"),
        Why::NotAppended => format!("samples of the log on the leader, {broker}, showed no new record"),
        Why::ConnectionsFailed => format!("connections of `{group}` to the leader, {broker}, failed or ended"),
        Why::SlowCommits => "the leader committed records over a second after it had appended them".to_owned(),
        Why::Injected(Some(code)) => format!("the proxy injected {} into the responses to `{group}`", ErrorCode(code).name()),
        Why::Injected(None) => format!("the proxy injected a protocol fault, and `{group}` had to wait or retry"),
        Why::Rebalancing => format!("`{group}` had to rejoin its consumer group, and had no new assignment yet"),
        Why::ProcessDown => format!("the instance of `{group}` that read it was down, and no other had taken over"),
        Why::Loop(api) => format!("`{group}` sent {} requests in a loop", api_name(api)),
        Why::NoResponse(api) | Why::LateResponse(api) => {
            format!("`{group}` waited for the response to its {} request to {broker}", api_name(api))
        }
        Why::Repeats(api, code) => format!("the {} requests of `{group}` kept failing with {}", api_name(api), ErrorCode(code).name()),
        Why::Misrouted => format!("`{group}` kept sending to {broker} after it had been given another leader"),
        Why::InTransaction => format!("`{group}` did not end its transaction"),
        Why::NoCoordinator => format!("`{group}` had lost its transaction coordinator, {broker}"),
        Why::FormerCoordinator => format!("`{group}` did not find its new transaction coordinator after it had lost {broker}"),
        Why::WriterDown => format!("the process of `{group}` was down, paused or starting"),
        Why::UnsupportedVersion { api, version, lowest, highest } => format!(
            "{broker} closed the connection at each {} request of version {version}; it supports versions {lowest} to {highest}",
            api_name(api)
        ),
        Why::Reauthenticating => {
            format!("`{group}` sent no Produce or Fetch request after it had begun to authenticate again with {broker}")
        }
        Why::Access(obstacle) => super::access::because(obstacle, &broker, group),
        Why::OldAddress => format!("{broker} had a new address, and `{group}` did not connect to it"),
        Why::OldCoordinatorAddress => format!("its coordinator, {broker}, had a new address, and `{group}` sent no heartbeat there"),
        Why::InternalBelowMinIsr { topic, partition, isr, min_isr } => {
            format!("the coordinator's partition {}/{partition} had an ISR of {isr}, below its minimum of {min_isr}", topic.name())
        }
        Why::InternalOffline { topic, partition, replicas } => {
            format!("the coordinator's partition {}/{partition} has {}, and none was in sync", topic.name(), counted(replicas, "replica"))
        }
        Why::ConnectionsClosed => format!("{broker} was running, but the new connections of `{group}` were closed at once"),
        Why::OfGroup => reason.cause.of_group().map_or_else(|| reason.cause.label(), str::to_owned),
        Why::Observed(what) => observed(what, reason.node, group),
        Why::Idle | Why::Unobserved | Why::Failing => return None,
    })
}

fn observed(what: Observed, node: Option<BrokerId>, group: &str) -> String {
    let broker = node.map_or_else(|| "a broker".to_owned(), |node| format!("broker {node}"));
    match what {
        Observed::Throttled(api) => format!("{broker} throttled the {}requests of `{group}`, which had exceeded a quota", api_prefix(api)),
        Observed::Error(code) if node.is_some() => format!("{broker} returned {} to `{group}`", ErrorCode(code).name()),
        Observed::Error(code) => format!("`{group}` got the error {}", ErrorCode(code).name()),
        Observed::Failed(Stage::Lookup) => format!("`{group}` could not resolve the name of {broker}"),
        Observed::Failed(Stage::Tls) => format!("the TLS handshake with {broker} failed"),
        Observed::Failed(Stage::Login) => format!("the SASL login to {broker} failed"),
        Observed::Failed(_) => format!("a connection to {broker} failed"),
        Observed::BufferFull => format!("the buffer of `{group}` was full, mostly of records for {broker}"),
    }
}

/// Describes a layer that caught up late or never, although no record waited for it.
pub(super) fn late(layers: &Layers, step: &LayerStep<'_>, late: &LateLayer<'_>) -> String {
    let node = late.node.map_or_else(|| "?".to_owned(), |node| node.to_string());
    let offset = late.offset.map_or_else(String::new, |offset| offset.to_string());
    let since = seconds(late.since_us);
    let took = span(late.for_us(step));
    let partition = late.partition().map_or_else(|| "the change".to_owned(), |partition| layers.index.partition_name(partition));
    let cached = late.node.zip(late.partition()).and_then(|(node, partition)| layers.caches.at(node, partition, late.since_us));
    let still = cached
        .map_or_else(String::new, |cached| format!("; it still reported {} for {partition}", describe_leader(cached.leader, cached.epoch)));
    let silent = late.node.and_then(|node| layers.caches.silent(node, late.until_us.unwrap_or(step.end_us))).map(|(_, why)| why);
    let (group, (missing, all)) = (late.group.map_or("", |group| layers.index.group_name(group)), late.producers);
    match (late.layer, late.until_us) {
        (Layer::Committed, None) if late.is_without_controller => format!("no controller was active from {since} s to the end of the run"),
        (Layer::Committed, None) => format!("offset {offset} of the metadata log, written at {since} s, was never committed"),
        (Layer::Committed, Some(_)) => format!("offset {offset} of the metadata log took {took} to commit"),
        (Layer::Fetched, None) => format!("node {node} never fetched offset {offset} of the metadata log, written at {since} s{still}"),
        (Layer::Fetched, Some(_)) => format!("node {node} took {took} to fetch offset {offset} of the metadata log"),
        (Layer::BrokerCache, None) => match silent {
            Some(why) => format!("broker {node} did not respond to Metadata requests ({why})"),
            None if layers.uses_zookeeper => format!("broker {node} never applied the change written at {since} s{still}"),
            None => format!("broker {node} fetched offset {offset} at {since} s but never applied it{still}"),
        },
        (Layer::BrokerCache, Some(_)) => format!("broker {node} took {took} to update its metadata for {partition}"),
        (Layer::Servable, None) => format!("leader {node} never served {partition}: it {}", late.what),
        (Layer::Servable, Some(_)) => format!("leader {node} took {took} to serve {partition}"),
        (Layer::ClientCache, None) => format!("{missing} of {all} producers of `{group}` had not discovered {partition} after {took}"),
        (Layer::ClientCache, Some(_)) => format!("the producers of `{group}` took up to {took} to discover {partition}"),
        (Layer::Detected | Layer::Route | Layer::Delivery, _) => {
            let store = if layers.uses_zookeeper { "ZooKeeper" } else { "the metadata log" };
            format!("the request at {since} s left no record in {store}: {}", step.record.detail)
        }
    }
}
