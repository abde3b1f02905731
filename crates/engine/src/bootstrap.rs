//! Resolves the brokers in a group's own `bootstrap` list.

use chaos_cluster::{ClusterError, Node};
use chaos_common::ids::HostPort;
use chaos_model::BootstrapServer;

/// The list in its order, with each broker replaced by the address at which the load's clients
/// reach it.
pub(super) fn resolve(
    list: &[BootstrapServer],
    nodes: &[Node],
) -> Result<Vec<HostPort>, ClusterError> {
    let resolve = |server: &BootstrapServer| match server {
        BootstrapServer::Address(address) => Ok(address.clone()),
        BootstrapServer::Broker(id) => nodes
            .iter()
            .find(|node| node.id == *id)
            .and_then(Node::load_listener)
            .ok_or(ClusterError::NoSuchNode(*id)),
    };
    list.iter().map(resolve).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_cluster::fixtures::node;
    use chaos_common::ids::BrokerId;

    #[test]
    fn brokers_become_their_advertised_addresses_and_the_order_is_kept() {
        let local = |port| HostPort::new("127.0.0.1", port);
        let broker = |id| BootstrapServer::Broker(BrokerId(id));
        let nodes = [
            node(1, Some(local(1))),
            Node {
                proxy_listener: Some(local(22)),
                ..node(2, Some(local(2)))
            },
        ];
        assert_eq!(
            resolve(
                &[broker(2), BootstrapServer::Address(local(9)), broker(1)],
                &nodes
            )
            .unwrap(),
            [22, 9, 1].map(local)
        );
        assert!(matches!(
            resolve(&[broker(3)], &nodes),
            Err(ClusterError::NoSuchNode(BrokerId(3)))
        ));
    }
}
