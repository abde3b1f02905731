//! Fixtures for cluster tests.

#![cfg_attr(not(test), allow(dead_code, reason = "other crates use only a part"))]

use super::Node;
use super::existing::ClusterEndpoint;
use chaos_common::clock::Clock;
use chaos_common::ids::{BrokerId, HostPort};
use chaos_model::{ClusterConfig, Layout, NetworkMode};

/// A cluster without properties, security or link faults.
pub(super) fn spec(layout: Layout, network: NetworkMode) -> ClusterConfig {
    ClusterConfig {
        kafka: "4.3.0".into(),
        layout,
        memory_bytes: 768 << 20,
        heap_bytes: 384 << 20,
        network,
        ..ClusterConfig::default()
    }
}

/// A combined broker and controller node that exists from the start.
pub fn node(id: i32, client_listener: Option<HostPort>) -> Node {
    Node {
        is_broker: true,
        ..Node::of(BrokerId(id), client_listener, true)
    }
}

/// An existing cluster without TLS and SASL.
pub(super) fn endpoint(bootstrap: Vec<HostPort>) -> ClusterEndpoint {
    ClusterEndpoint {
        bootstrap,
        controllers: Vec::new(),
        security: Default::default(),
        clock: Clock::real(),
    }
}
