//! Cuts and restores links between nodes with blackhole routes in the anchor's network namespace.
//! `fault` decides when.
//!
//! A blackhole route drops all packets to the peer, including those of open connections. The peer's
//! packets still arrive but are not acknowledged, so each TCP connection between the two stalls
//! after one window of data. The cluster must have been started with the matching
//! [`LinkNeeds`](chaos_model::LinkNeeds).

use super::DockerCluster;
use crate::ClusterError;
use chaos_common::ids::BrokerId;

const BLACK_HOLE_ERROR: &str = "Invalid argument";

impl DockerCluster {
    /// Adds a blackhole route on `from` for each node in `to`.
    pub(super) async fn add_black_holes(
        &self,
        from: BrokerId,
        to: &[BrokerId],
    ) -> Result<(), ClusterError> {
        // `replace` is idempotent: this may be called again after an interrupted attempt.
        self.for_each_address(from, to, "ip route replace blackhole $peer || exit 1")
            .await
            .map(|_| ())
    }

    pub(super) async fn remove_black_holes(
        &self,
        from: BrokerId,
        to: &[BrokerId],
    ) -> Result<(), ClusterError> {
        let blocked: Vec<BrokerId> = self
            .black_holes(from)
            .await?
            .into_iter()
            .filter(|node| to.contains(node))
            .collect();
        self.for_each_address(from, &blocked, "ip route del blackhole $peer || exit 1")
            .await
            .map(|_| ())
    }

    /// The nodes for which the kernel of `from` reports a blackhole route.
    pub(super) async fn black_holes(&self, from: BrokerId) -> Result<Vec<BrokerId>, ClusterError> {
        let others: Vec<BrokerId> = self
            .nodes
            .iter()
            .map(|node| node.id)
            .filter(|id| *id != from)
            .collect();
        let text = self
            .for_each_address(from, &others, "echo $node $(ip route get $peer 2>&1)")
            .await?;
        Ok(others
            .into_iter()
            .filter(|node| text.lines().any(|line| is_black_hole(line, *node)))
            .collect())
    }

    /// Runs a command in the network of `from` for each node in `to`, with its ID in `$node` and
    /// its address in `$peer`. Returns the output.
    async fn for_each_address(
        &self,
        from: BrokerId,
        to: &[BrokerId],
        command: &str,
    ) -> Result<String, ClusterError> {
        self.container(from)?;
        if to.is_empty() {
            return Ok(String::new());
        }
        // On the host network, nodes have no addresses of their own. Plan validation rejects link
        // faults there.
        let subnet = self.subnet().await?.ok_or(ClusterError::NoSuchNode(from))?;
        let pairs: Vec<String> = to
            .iter()
            .map(|node| format!("{node}={}", subnet.address_of(*node)))
            .collect();
        let script = format!(
            "for pair in {}; do node=${{pair%=*}}; peer=${{pair#*=}}; {command}; done",
            pairs.join(" ")
        );
        // Some images run as a user who may not change routes.
        let (code, output) = self
            .daemon
            .shell(&self.run.anchor_name(from), Some("0"), &script)
            .await?;
        let text = String::from_utf8_lossy(&output).into_owned();
        if code == 0 {
            Ok(text)
        } else {
            Err(ClusterError::CommandFailed {
                node: from,
                command: command.to_owned(),
                code,
                output: text,
            })
        }
    }
}

fn is_black_hole(line: &str, node: BrokerId) -> bool {
    line.split_once(' ')
        .is_some_and(|(id, text)| id == node.to_string() && text.contains(BLACK_HOLE_ERROR))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_blackhole_route_to_that_node_counts() {
        let rows = [
            ("4 ip: RTNETLINK answers: Invalid argument", 4, true),
            ("4 RTNETLINK answers: Invalid argument", 4, true),
            ("4 172.18.0.5 dev eth0  src 172.18.0.2", 4, false),
            ("14 ip: RTNETLINK answers: Invalid argument", 4, false),
            // The node is disconnected from the network, which is a different fault.
            ("4 ip: RTNETLINK answers: Network unreachable", 4, false),
            ("", 4, false),
        ];
        for (line, node, expected) in rows {
            assert_eq!(is_black_hole(line, BrokerId(node)), expected, "{line}");
        }
    }
}
