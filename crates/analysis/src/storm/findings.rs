//! Metadata traffic in each part of a run, as shown in the summary and stored in `run.json`.
//!
//! Field names are a stable interface, listed in `docs/reference/output.md`.

use serde::{Deserialize, Serialize};

use crate::findings::Quantiles;
use crate::spread::Spread;

/// One part of the run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct StormFinding {
    /// `warm-up`, `baseline`, `after` (between the baseline and the first step), `step`, or
    /// `more steps` (all steps beyond the limit).
    pub part: String,
    /// The step number, for a `step` part.
    pub step: Option<u32>,
    /// Number of seconds that clients reported.
    pub seconds: u64,
    /// Producer groups, then requester groups, in plan order.
    pub clients: Vec<ClientFinding>,
    /// Nodes whose CPU time is known.
    pub brokers: Vec<BrokerFinding>,
}

/// Metadata requests of one group. `None` means that its client does not report the value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientFinding {
    /// Group name.
    pub group: String,
    /// Whether the group sends only Metadata requests.
    pub is_requesters: bool,
    /// Number of clients.
    pub(crate) clients: u32,
    /// Requests sent.
    pub requests: Option<u64>,
    /// Peak requests in one second.
    pub requests_per_second_max: Option<u64>,
    /// Requests per client. `None` for requesters, which are counted per group.
    pub per_client: Option<Spread>,
    /// Peak requests of a single client in one second.
    pub per_client_second_max: Option<u64>,
    /// Bytes sent.
    pub(crate) request_bytes: Option<u64>,
    /// Bytes received.
    pub response_bytes: Option<u64>,
    /// Peak bytes received in one second.
    pub response_bytes_per_second_max: Option<u64>,
    /// Round-trip time, attributed to the second of the response. `None` if there were no
    /// responses.
    pub round_trip: Option<Quantiles>,
}

/// CPU time of one node, in percent of one core.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct BrokerFinding {
    /// `node.id`.
    pub node: i32,
    /// Number of seconds measured.
    pub(crate) seconds: u64,
    /// Mean usage.
    pub cpu_percent: f64,
    /// Usage in the busiest second.
    pub cpu_percent_max: f64,
}
