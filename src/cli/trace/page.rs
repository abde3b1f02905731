//! Renders a cluster snapshot as text: the diagnosis first, then the state that each node reports.
//!
//! Rows that a finding refers to are marked with `!`, and coloured if colours are enabled.

use std::collections::{BTreeMap, BTreeSet};

use crate::ui::colour::{Painter, Tone};
use chaos_analysis::layers::text::leader;
use chaos_common::digits::{grouped, joined, span_ms};
use chaos_common::ids::{BrokerId, TopicId};
use chaos_probe::trace::{
    AddressRow, ClusterSnapshot, ControllerRow, LoggedRow, NodeRow, Outcome, PartitionRow,
    Responder, Role, VersionRow, ZooKeeperRow,
};
use chaos_report::text::format::wrapped_after;
use chaos_report::text::style::Style;
use chaos_report::text::table::{Table, WIDTH};

/// Maximum partitions shown without `--topic`.
const PARTITIONS_MAX: usize = 30;

pub(super) fn render(snapshot: &ClusterSnapshot, colour: bool) -> String {
    let zookeeper = &snapshot.zookeeper;
    let mut page = TracePage {
        style: Style { colour },
        painter: Painter { enabled: colour },
        lines: Vec::new(),
    };
    page.head(snapshot);
    if let Some(zookeeper) = zookeeper {
        page.zookeeper(snapshot, zookeeper);
    } else {
        page.cluster(snapshot);
        page.nodes(&snapshot.nodes);
    }
    page.addresses(&snapshot.addresses);
    page.controllers(&snapshot.controllers);
    page.partitions(
        snapshot,
        if zookeeper.is_some() {
            "ZooKeeper"
        } else {
            "metadata log"
        },
    );
    page.lines.join("\n") + "\n"
}

/// Whether a finding refers to it, and its cells.
type Row = (bool, Vec<String>);

struct TracePage {
    style: Style,
    painter: Painter,
    lines: Vec<String>,
}

impl TracePage {
    fn head(&mut self, snapshot: &ClusterSnapshot) {
        let (word, tone) = match snapshot.outcome {
            Outcome::Healthy => ("NOTHING IS STUCK", Tone::Good),
            Outcome::Stuck => ("STUCK", Tone::Bad),
            Outcome::Unreachable => ("UNREACHABLE", Tone::Bad),
            Outcome::Unknown => ("UNKNOWN", Tone::Warning),
        };
        let word = match (snapshot.outcome, snapshot.layer) {
            (Outcome::Stuck, None) => "UNHEALTHY, but no layer is stuck".to_owned(),
            (Outcome::Stuck, Some(layer)) => format!("{word} in layer `{}`", layer.name()),
            _ => word.to_owned(),
        };
        self.lines.push(self.painter.paint(tone, &word));
        self.wrapped("", &snapshot.sentence);
        self.wrapped("Next: ", &snapshot.next);
        for finding in snapshot.findings.iter().skip(1) {
            self.lines.push(String::new());
            self.wrapped("Also: ", &finding.sentence);
            self.wrapped("  Next: ", &finding.next);
        }
        if !snapshot.unknown.is_empty() {
            self.lines.push(String::new());
            for unknown in &snapshot.unknown {
                self.wrapped("Unknown: ", unknown);
            }
        }
    }

    fn wrapped(&mut self, label: &str, text: &str) {
        self.lines.extend(wrapped_after(label, text, WIDTH));
    }

    fn cluster(&mut self, snapshot: &ClusterSnapshot) {
        let id = snapshot.cluster_id.as_deref().unwrap_or("unknown");
        let quorum = snapshot.quorum.as_ref().map_or_else(
            || "active controller unknown".to_owned(),
            |quorum| {
                let committed = count(quorum.high_watermark);
                format!(
                    "active controller {} in epoch {}, metadata log committed to {committed}",
                    quorum.leader, quorum.leader_epoch
                )
            },
        );
        self.lines.push(String::new());
        let read = snapshot
            .controller_log_offset
            .map_or_else(String::new, |offset| format!(", read to {}", count(offset)));
        let took = span_ms(i64::try_from(snapshot.took_ms).unwrap_or(i64::MAX));
        self.lines
            .push(format!("Cluster {id}: {quorum}{read}; took {took}"));
    }

    fn nodes(&mut self, nodes: &[NodeRow]) {
        let row = |node: &NodeRow| {
            let fenced = if node.is_broker { fenced(node) } else { "-" };
            let [offset, behind] = [node.log_end_offset, node.behind].map(count_or_unknown);
            node_row(
                node,
                node.is_broker,
                vec![
                    fenced.to_owned(),
                    role(node.role).to_owned(),
                    offset,
                    behind,
                    fetched(node),
                ],
            )
        };
        self.node_table(
            &["<fenced", "<quorum", "log offset", "behind", "fetched"],
            nodes.iter().map(row),
        );
    }

    /// `state` has the columns that depend on the cluster's mode.
    fn node_table(&mut self, state: &[&'static str], rows: impl Iterator<Item = Row>) {
        self.table(
            "Nodes",
            &[
                &["node", "<address", "<responds", "<listed by"],
                state,
                &["partitions", "leads"],
            ]
            .concat(),
            rows,
        );
    }

    /// The cluster and its brokers in ZooKeeper mode, which has no quorum to show.
    fn zookeeper(&mut self, snapshot: &ClusterSnapshot, zookeeper: &ZooKeeperRow) {
        let id = snapshot.cluster_id.as_deref().unwrap_or("unknown");
        let took = span_ms(i64::try_from(snapshot.took_ms).unwrap_or(i64::MAX));
        self.lines.push(String::new());
        self.lines.push(format!(
            "Cluster {id}: active controller {}, ZooKeeper {}; took {took}",
            zookeeper.controller_state(),
            zookeeper.address
        ));
        let registered = |node: &NodeRow| match (&zookeeper.why, node.broker_epoch) {
            (Some(_), _) => "unknown",
            (None, Some(_)) => "yes",
            (None, None) => "no",
        };
        self.node_table(
            &["<registered"],
            snapshot
                .nodes
                .iter()
                .map(|node| node_row(node, true, vec![registered(node).to_owned()])),
        );
    }

    fn addresses(&mut self, rows: &[AddressRow]) {
        let row = |row: &AddressRow| {
            (
                !row.answers,
                vec![
                    row.address.clone(),
                    row.why.clone().unwrap_or_else(|| "responds".to_owned()),
                ],
            )
        };
        self.table(
            "Addresses not advertised by any broker",
            &["<address", "<"],
            rows.iter().map(row),
        );
    }

    fn controllers(&mut self, rows: &[ControllerRow]) {
        let state = |row: &ControllerRow| match (row.active, &row.why) {
            (Some(true), _) => "active controller".to_owned(),
            (Some(false), _) => "responds, not active".to_owned(),
            (None, why) => why.clone().unwrap_or_else(|| "unknown".to_owned()),
        };
        let rows = rows
            .iter()
            .map(|row| (row.active.is_none(), vec![row.address.clone(), state(row)]));
        self.table(
            "Controller listeners (--controller)",
            &["<address", "<"],
            rows,
        );
    }

    fn partitions(&mut self, snapshot: &ClusterSnapshot, store: &str) {
        let mut rows = Vec::new();
        let limit = if snapshot.topic.is_some() {
            usize::MAX
        } else {
            PARTITIONS_MAX
        };
        for partition in snapshot.partitions.iter().take(limit) {
            let newer = partition.logged.as_ref().filter(|logged| logged.is_newer);
            rows.extend(newer.map(|logged| (true, logged_cells(partition, logged, store))));
            for (at, version) in partition.versions.iter().enumerate() {
                rows.push((
                    partition.is_marked,
                    partition_cells(partition, version, at == 0),
                ));
            }
        }
        let seen = count(snapshot.partitions_seen);
        let topics = count(snapshot.topics)
            + if snapshot.topics == 1 {
                " topic"
            } else {
                " topics"
            };
        let notable = count(snapshot.partitions_notable);
        let title = format!("Partitions: {seen} in {topics}, {notable} unhealthy or inconsistent");
        if snapshot.partitions.is_empty() {
            self.lines.push(String::new());
            self.lines.push(title);
            return;
        }
        self.table(
            &title,
            &[
                "<partition",
                "<reported by",
                "leader",
                "epoch",
                "<replicas",
                "<ISR",
                "<ELR",
                "<offline",
                "<serves",
            ],
            rows,
        );
        self.topic_ids(snapshot);
        let omitted =
            snapshot.partitions_left_out + snapshot.partitions.len().saturating_sub(limit);
        if omitted > 0 {
            self.lines.push(format!("  and {} more", count(omitted)));
        }
    }

    /// Lists the IDs of the selected topic and which nodes report each. Without `--topic`, only
    /// mismatches matter, and findings name those.
    fn topic_ids(&mut self, snapshot: &ClusterSnapshot) {
        let Some(topic) = &snapshot.topic else { return };
        let versions = snapshot
            .partitions
            .iter()
            .flat_map(|partition| &partition.versions);
        let mut ids: BTreeMap<TopicId, BTreeSet<&Responder>> = BTreeMap::new();
        for version in versions {
            if let Some(id) = version.topic_id {
                ids.entry(id).or_default().extend(&version.shown_by);
            }
        }
        for (id, shown_by) in ids {
            self.lines.push(self.style.faint(&format!(
                "  {topic}: topic id {}, reported by {}",
                id.0,
                joined(shown_by, ",")
            )));
        }
    }

    /// Its lines may exceed the page's width, because part of an address, a topic name or a list of
    /// replicas would mislead.
    fn table(
        &mut self,
        title: &str,
        columns: &[&'static str],
        rows: impl IntoIterator<Item = Row>,
    ) {
        let mut table = Table::new(&[&["<"], columns].concat()).within(usize::MAX);
        let mut marks = Vec::new();
        for (is_marked, cells) in rows {
            table.row(
                [if is_marked { "!" } else { "" }.to_owned()]
                    .into_iter()
                    .chain(cells),
            );
            marks.push(is_marked);
        }
        let mut lines = table.lines(self.style).into_iter();
        let Some(header) = lines.next() else { return };
        self.lines
            .extend([String::new(), self.style.heading(title), header]);
        let painted = lines.zip(marks).map(|(line, marked)| {
            if marked {
                self.painter.paint(Tone::Bad, &line)
            } else {
                line
            }
        });
        self.lines.extend(painted);
    }
}

fn partition_cells(partition: &PartitionRow, version: &VersionRow, is_newest: bool) -> Vec<String> {
    let name = if is_newest {
        format!("{}/{}", partition.topic, partition.partition)
    } else {
        String::new()
    };
    let mut cells = vec![name, joined(&version.shown_by, ",")];
    if !version.known {
        cells.extend(["not".to_owned(), "found".to_owned()]);
        return cells;
    }
    cells.extend([
        leader(version.leader),
        version
            .leader_epoch
            .map_or_else(|| "unknown".to_owned(), |epoch| epoch.to_string()),
        ids(&version.replicas),
        ids(&version.isr),
    ]);
    if is_newest {
        let elr = partition
            .elr
            .as_deref()
            .map_or_else(|| "unknown".to_owned(), ids);
        cells.extend([elr, ids(&version.offline), serves(partition, version)]);
    } else {
        cells.extend([String::new(), ids(&version.offline)]);
    }
    cells
}

fn logged_cells(partition: &PartitionRow, logged: &LoggedRow, store: &str) -> Vec<String> {
    vec![
        format!("{}/{}", partition.topic, partition.partition),
        store.to_owned(),
        leader(logged.leader),
        logged.leader_epoch.to_string(),
        ids(&logged.replicas),
        ids(&logged.isr),
    ]
}

fn serves(partition: &PartitionRow, version: &VersionRow) -> String {
    match (
        version.leader,
        partition.high_watermark,
        &partition.refused_name,
    ) {
        (None, ..) => "no".to_owned(),
        (_, Some(end), _) => format!("to offset {}", count(end)),
        (_, _, Some(code)) => format!("no: {code}"),
        _ => "unknown".to_owned(),
    }
}

/// Shows `-` in a broker's columns for a controller-only node.
fn node_row(node: &NodeRow, is_broker: bool, state: Vec<String>) -> Row {
    let of_broker = |cell: String| if is_broker { cell } else { "-".to_owned() };
    let address = node.address.clone().unwrap_or_else(|| "-".to_owned());
    let first = vec![
        node.node.to_string(),
        address,
        of_broker(responds(node)),
        of_broker(listed_by(node)),
    ];
    (
        node.is_marked,
        [
            first,
            state,
            vec![
                of_broker(count_or_unknown(node.partitions)),
                of_broker(count(node.leads)),
            ],
        ]
        .concat(),
    )
}

fn responds(node: &NodeRow) -> String {
    match (node.answers, &node.why_short) {
        (Some(true), _) => "yes".to_owned(),
        (_, Some(why)) => why.clone(),
        _ => "not queried".to_owned(),
    }
}

fn listed_by(node: &NodeRow) -> String {
    match (node.listed_by.len(), node.listed_of) {
        (_, 0) => "unknown".to_owned(),
        (0, _) => "none".to_owned(),
        (all, total) if all == total => format!("all {total}"),
        _ => format!("only {}", joined(&node.listed_by, ",")),
    }
}

fn fetched(node: &NodeRow) -> String {
    match node.fetched_ms_ago {
        None => "unknown".to_owned(),
        Some(0) => "now".to_owned(),
        Some(ms) => format!("{} ago", span_ms(ms)),
    }
}

fn fenced(node: &NodeRow) -> &'static str {
    match (node.fenced, node.stopping) {
        (Some(true), _) => "yes",
        (Some(false), Some(true)) => "stopping",
        (Some(false), _) => "no",
        (None, _) => "unknown",
    }
}

fn role(role: Option<Role>) -> &'static str {
    match role {
        Some(Role::Active) => "active",
        Some(Role::Voter) => "voter",
        Some(Role::Observer) => "observer",
        None => "unknown",
    }
}

fn ids(nodes: &[BrokerId]) -> String {
    if nodes.is_empty() {
        "-".to_owned()
    } else {
        joined(nodes, ",")
    }
}

fn count(value: impl TryInto<u64>) -> String {
    count_or_unknown(Some(value))
}

/// A negative value is unknown too.
fn count_or_unknown(value: Option<impl TryInto<u64>>) -> String {
    value
        .and_then(|value| value.try_into().ok())
        .map_or_else(|| "unknown".to_owned(), grouped)
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_common::ids::LeaderEpoch;
    use chaos_kafka::zookeeper::Metadata;
    use chaos_probe::trace::fixtures;
    use chaos_probe::trace::{FailureKind, TraceRound, diagnose};

    fn page(observation: &TraceRound) -> String {
        render(&report(observation), false)
    }

    fn report(observation: &TraceRound) -> ClusterSnapshot {
        ClusterSnapshot::of(observation, &diagnose(observation))
    }

    #[test]
    fn zookeeper_mode_shows_registrations_instead_of_the_quorum() {
        let observation = fixtures::observed_with_zookeeper(
            Ok(Metadata::sample()
                .delete("/brokers/ids/3")
                .state(30, 2, (1, 5), &[1, 2])),
            |_| {},
        );
        let text = render(
            &ClusterSnapshot::of(&observation, &diagnose(&observation)),
            false,
        );
        let has_row = |words: &str| {
            text.lines().any(|line| {
                line.split_whitespace()
                    .collect::<Vec<_>>()
                    .join(" ")
                    .starts_with(words)
            })
        };
        for row in [
            "Cluster prod: active controller 1 in epoch 7, ZooKeeper zk:2181/kafka",
            "! 3 b3:9092 yes all 3 no",
            "! orders/2 ZooKeeper 1 5",
        ] {
            assert!(has_row(row), "{row}: {text}");
        }
        assert!(
            !text.contains("quorum") && !text.contains("metadata log"),
            "{text}"
        );
    }

    #[test]
    fn a_broker_that_is_cut_off_reads_like_this() {
        let mut observation = fixtures::healthy();
        fixtures::last_fetch(&mut observation, 3, 12_000);
        fixtures::fence(&mut observation, &[1, 2], 3);
        fixtures::edit(&mut observation, &[1, 2], 2, |p| {
            p.leader = Some(BrokerId(1));
            p.leader_epoch = Some(LeaderEpoch(5));
            p.isr = fixtures::ids(&[1, 2]);
            p.offline = fixtures::ids(&[3]);
        });
        fixtures::reject(&mut observation, 1, 2, 75);
        fixtures::extra_bootstrap(
            &mut observation,
            Err(fixtures::failure(FailureKind::Closed)),
        );
        observation.controllers = vec![(
            fixtures::address(9),
            Err(fixtures::failure(FailureKind::Silent)),
        )];
        insta::assert_snapshot!(page(&observation));
    }

    #[test]
    fn a_topic_that_is_well_reads_like_this() {
        let mut observation = fixtures::healthy();
        observation.scope.topic = Some("orders".into());
        insta::assert_snapshot!(page(&observation));
    }

    #[test]
    fn long_addresses_are_shown_whole_in_every_table() {
        let long = |name: &str| {
            chaos_common::ids::HostPort::new(
                &format!("{name}.{}example.com", "kafka-brokers.".repeat(8)),
                9092,
            )
        };
        let mut observation = with_every_row_kind();
        observation.responses[3].address = long("lb");
        observation.controllers[0].0 = long("controller");
        fixtures::view_of(&mut observation, 1).brokers[2].listener = long("b3");
        observation.responses[2].address = long("b3");
        let text = page(&observation);
        let (_, tables) = text.split_once("\nNodes\n").unwrap();
        assert!(
            ["b3", "lb", "controller"]
                .iter()
                .all(|name| tables.contains(&long(name).to_string())),
            "{text}"
        );
    }

    #[test]
    fn a_topic_id_lists_every_broker_that_reports_it() {
        let mut observation = fixtures::healthy();
        observation.scope.topic = Some("orders".into());
        fixtures::edit(&mut observation, &[3], 0, |p| {
            p.isr = fixtures::ids(&[1, 2]);
        });
        let text = page(&observation);
        assert!(
            text.contains(
                "  orders: topic id 00000000-0000-0000-0000-000000000007, reported by 1,2,3\n"
            ),
            "{text}"
        );
    }

    /// Collects all keys in a JSON value, recursively.
    fn keys(value: &serde_json::Value, into: &mut std::collections::BTreeSet<String>) {
        match value {
            serde_json::Value::Object(fields) => {
                for (name, field) in fields {
                    into.insert(name.clone());
                    keys(field, into);
                }
            }
            serde_json::Value::Array(elements) => {
                for element in elements {
                    keys(element, into);
                }
            }
            _ => {}
        }
    }

    #[test]
    fn every_field_of_the_json_is_documented() {
        let mut observation = with_every_row_kind();
        observation.scope.topic = Some("orders".into());
        let snapshot =
            serde_json::to_value(ClusterSnapshot::of(&observation, &diagnose(&observation)))
                .unwrap();
        let mut names = std::collections::BTreeSet::new();
        keys(&snapshot, &mut names);
        assert!(names.len() > 50, "{names:?}");
        let page = include_str!("../../../docs/reference/trace.md");
        let missing: Vec<_> = names
            .iter()
            .filter(|name| !page.contains(&format!("`{name}`")))
            .collect();
        assert!(
            missing.is_empty(),
            "docs/reference/trace.md does not mention {missing:?}"
        );
    }

    fn with_every_row_kind() -> TraceRound {
        let mut observation = fixtures::healthy();
        fixtures::logged(&mut observation, |_| {});
        fixtures::reject(&mut observation, 1, 0, 6);
        fixtures::extra_bootstrap(
            &mut observation,
            Err(fixtures::failure(FailureKind::Closed)),
        );
        observation.controllers = vec![(
            fixtures::address(9),
            Err(fixtures::failure(FailureKind::Silent)),
        )];
        observation
    }

    #[test]
    fn a_page_stays_short_and_only_marked_lines_are_coloured() {
        let mut observation = fixtures::healthy();
        let many = (0..500).map(|index| {
            let mut view = fixtures::partition(0);
            view.partition = chaos_common::ids::PartitionIndex(index);
            view.isr = fixtures::ids(&[1]);
            view
        });
        let shown = std::sync::Arc::new(fixtures::topic("many", many.collect()));
        for id in [1, 2, 3] {
            fixtures::view_of(&mut observation, id)
                .topics
                .push(std::sync::Arc::clone(&shown));
        }
        let text = page(&observation);
        assert!(
            text.lines().count() < 60 && text.contains("  and 470 more\n"),
            "{text}"
        );
        assert!(
            text.lines().all(|line| line.chars().count() <= WIDTH),
            "{text}"
        );
        let coloured = render(&report(&observation), true);
        let line = |start: &str| coloured.lines().find(|line| line.contains(start)).unwrap();
        assert!(
            line("!  many/0 ").starts_with('\u{1b}') && !line("b1:9092").starts_with('\u{1b}'),
            "{coloured}"
        );
    }
}
