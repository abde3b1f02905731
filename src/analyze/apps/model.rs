//! Applications as plain values. Field names and codes are an interface: `run.json` holds them in `apps`.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::analyze::incident::model::Cause;
use crate::ids::{TopicName, TopicPartition};
use crate::record::apps::{AppAudit, AppKind, AppSecond, Capped, Client, Exit, Resumed, WireCounts};

/// An application, or what the wire showed of a group.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct App {
    pub(crate) name: String,
    pub(crate) kind: AppKind,
    pub(crate) clients: BTreeSet<Client>,
    pub(crate) topics: BTreeSet<TopicName>,
    #[serde(flatten)]
    pub(crate) counts: WireCounts,
    /// Of a partition that it writes or reads, after the warm-up.
    pub(crate) longest_outage_ms: i64,
    /// Records. The wire does not show what a client gives up, so it is known only from the application's own output.
    pub(crate) failed: Option<u64>,
    #[serde(flatten)]
    pub(crate) audit: AppAudit,
    /// After the warm-up.
    pub(crate) rebalances: u64,
    pub(crate) longest_rebalance_ms: i64,
    /// All but those at the end of the run.
    pub(crate) exits: Vec<Dated<Ended>>,
    pub(crate) resumed: Vec<Dated<Resumed>>,
    pub(crate) bugs: Vec<Bug>,
    pub(crate) incidents: Vec<AppImpact>,
    pub(crate) capped_versions: BTreeSet<Capped>,
    /// Why the proxy closed connections.
    pub(crate) protocol_errors: Vec<String>,
    #[serde(skip)]
    pub(crate) unknown_topics: BTreeSet<TopicName>,
    #[serde(skip)]
    pub(crate) seconds: Vec<AppSecond>,
    #[serde(skip)]
    pub(crate) offsets: BTreeMap<TopicPartition, Vec<Offsets>>,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Dated<T> {
    pub(crate) at_ms: i64,
    #[serde(flatten)]
    pub(crate) what: T,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Ended {
    #[serde(flatten)]
    pub(crate) exit: Exit,
    pub(crate) is_crash: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Offsets {
    pub(crate) at_ms: i64,
    pub(crate) position: Option<i64>,
    pub(crate) committed: Option<i64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum BugKind {
    WrongLeader,
    NoRefresh,
    MetadataStorm,
    EndlessRefresh,
    NoReconnectBackoff,
    NoRebootstrap,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Bug {
    pub(crate) bug: BugKind,
    pub(crate) at_ms: i64,
    pub(crate) evidence: String,
}

/// What one incident cost one application.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct AppImpact {
    pub(crate) incident: u32,
    pub(crate) longest_outage_ms: i64,
    pub(crate) cause: Cause,
    pub(crate) stalled_pairs: u64,
    pub(crate) never_recovered: u64,
    /// Reported from this incident's start until the next one's.
    pub(crate) failed: Option<u64>,
    /// Whether it was being served shortly before. If not, the lack of an outage says nothing.
    pub(crate) is_active: bool,
}

impl App {
    pub(crate) fn is_process(&self) -> bool {
        self.kind == AppKind::Process
    }

    pub(crate) fn is_verifiable(&self) -> bool {
        self.counts.reported_acknowledged + self.counts.reported_failed > 0
    }

    /// `librdkafka 2.6.0`, or the client ID of a client that does not name its software.
    pub(crate) fn software(&self) -> String {
        let named = self.clients.iter().filter_map(|client| Some(format!("{} {}", client.software.as_ref()?, client.version.as_ref()?)));
        let mut names: BTreeSet<String> = named.collect();
        if names.is_empty() {
            names.extend(
                self.clients
                    .iter()
                    .filter(|client| !client.client_id.is_empty())
                    .take(2)
                    .map(|client| format!("client ID `{}`", client.client_id)),
            );
        }
        Vec::from_iter(names).join(", ").replace(char::is_control, " ")
    }
}

impl Ended {
    /// `exited with code 1: last line`.
    pub(crate) fn describe(&self, app: &str) -> String {
        let Exit { instance, code, last_output, .. } = &self.exit;
        let how = code.map_or_else(|| "ended without an exit code".to_owned(), |code| format!("exited with code {code}"));
        let last = last_output[last_output.len().saturating_sub(3)..].iter().map(|line| line.trim()).collect::<Vec<_>>().join(" | ");
        let output = if last.is_empty() { String::new() } else { format!("; its last output (apps/{app}-{instance}.log): {last}") };
        format!("`{app}/{instance}` {how}{output}")
    }
}
