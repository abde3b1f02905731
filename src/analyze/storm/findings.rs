//! Metadata traffic in each part of a run, as shown in the summary and stored in `run.json`.
//!
//! Field names are a stable interface, listed in `docs/reference/output.md`.

use serde::{Deserialize, Serialize};

use crate::analyze::findings::Quantiles;
use crate::analyze::spread::Spread;

/// One part of the run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct StormFinding {
    /// `warm-up`, `baseline`, `after` (between the baseline and the first step), `step`, or
    /// `more steps` (all steps beyond the limit).
    pub(crate) part: String,
    /// The step number, for a `step` part.
    pub(crate) step: Option<u32>,
    /// Number of seconds that clients reported.
    pub(crate) seconds: u64,
    /// Producer groups, then requester groups, in plan order.
    pub(crate) clients: Vec<ClientFinding>,
    /// Nodes whose CPU time is known.
    pub(crate) brokers: Vec<BrokerFinding>,
}

/// Metadata requests of one group. `None` means that its client does not report the value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ClientFinding {
    /// Group name.
    pub(crate) group: String,
    /// Whether the group sends only Metadata requests.
    pub(crate) is_requesters: bool,
    /// Number of clients.
    pub(crate) clients: u32,
    /// Requests sent.
    pub(crate) requests: Option<u64>,
    /// Peak requests in one second.
    pub(crate) requests_per_second_max: Option<u64>,
    /// Requests per client. `None` for requesters, which are counted per group.
    pub(crate) per_client: Option<Spread>,
    /// Peak requests of a single client in one second.
    pub(crate) per_client_second_max: Option<u64>,
    /// Bytes sent.
    pub(crate) request_bytes: Option<u64>,
    /// Bytes received.
    pub(crate) response_bytes: Option<u64>,
    /// Peak bytes received in one second.
    pub(crate) response_bytes_per_second_max: Option<u64>,
    /// Round-trip time, attributed to the second of the response. `None` if there were no
    /// responses.
    pub(crate) round_trip: Option<Quantiles>,
}

/// CPU time of one node, in percent of one core.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct BrokerFinding {
    /// `node.id`.
    pub(crate) node: i32,
    /// Number of seconds measured.
    pub(crate) seconds: u64,
    /// Mean usage.
    pub(crate) cpu_percent: f64,
    /// Usage in the busiest second.
    pub(crate) cpu_percent_max: f64,
}
