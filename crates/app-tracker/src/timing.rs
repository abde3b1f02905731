//! Facts about Kafka's timers and the observations, from which the rules derive their thresholds.

use std::time::Duration;

// Resolution of the observations.

/// A broker that is not overloaded responds within this time, on top of any wait that the request
/// allows.
pub(crate) const RESPONSE_TIME: Duration = Duration::from_millis(500);

/// Scheduling delays and the time between two polls of the leaders add up to this, so shorter
/// differences prove nothing.
pub(crate) const RESOLUTION: Duration = Duration::from_secs(1);

/// An error can have led to a stall that begins this much later.
pub const ERRORS_BEFORE_STALL: Duration = Duration::from_secs(5);

// Defaults of Kafka and its clients, for the timers that the wire does not show.

/// `auto.commit.interval.ms`.
pub const COMMIT_INTERVAL: Duration = Duration::from_secs(5);

/// `request.timeout.ms` of most clients.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// librdkafka's `socket.timeout.ms`, which is the longest timer of any common client.
pub(crate) const SOCKET_TIMEOUT: Duration = Duration::from_secs(60);

/// The session timeout of the group protocols in which the broker chooses it.
pub(crate) const SESSION_TIMEOUT: Duration = Duration::from_secs(45);

/// The interval at which brokers abort transactions that have timed out.
pub(crate) const ABORT_INTERVAL: Duration = Duration::from_secs(10);

/// A broker that is down is fenced, and its leaders and coordinators have moved, within this time.
pub const FAILOVER_TIME: Duration = Duration::from_secs(15);
