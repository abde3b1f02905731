//! The Kafka client: protocol codec, producer and admin requests.
//!
//! Each layer builds on the previous ones: `wire` (frames, batches, errors), `core` (the sans-IO
//! producer), `net` (sockets and timers), `admin` (one request at a time) and `raft` (the metadata
//! log). `proxy` decodes other clients' traffic, and `zookeeper` reads the znodes of a cluster
//! without KRaft.
//!
//! The client knows nothing of plans or measurements; it reports to one [`event::ClientObserver`].
//!
//! It uses only `common` and `metadata`.

pub mod admin;
pub mod core;
pub mod event;
pub mod net;
pub mod properties;
pub mod proxy;
pub mod raft;
pub mod wire;
pub mod zookeeper;

/// The name that brokers see in ApiVersions requests.
const SOFTWARE_NAME: &str = "kafka-chaos";
