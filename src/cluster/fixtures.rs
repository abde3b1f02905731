//! Values that tests of clusters start from.

use super::Node;
use crate::ids::{BrokerId, HostPort};
use crate::model::{ClusterSpec, Layout, LinkNeeds, NetworkMode};

/// A cluster without properties, security or link faults.
pub(super) fn spec(layout: Layout, network: NetworkMode) -> ClusterSpec {
    let (kafka, memory_bytes, heap_bytes, links) = ("4.3.0".into(), 768 << 20, 384 << 20, LinkNeeds::default());
    ClusterSpec { kafka, layout, config: [].into(), memory_bytes, heap_bytes, network, joining: 0, links, disk: None, security: None }
}

/// A node that is broker and controller from the start.
pub(crate) fn node(id: i32, client_listener: Option<HostPort>) -> Node {
    let id = BrokerId(id);
    Node { id, is_broker: true, is_controller: true, client_listener, relay_listener: None, controller_listener: None, joins_later: false }
}
