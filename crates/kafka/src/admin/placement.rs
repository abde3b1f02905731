//! Where the replicas of a new topic go. Pure.

use std::collections::BTreeMap;

use super::{BrokerView, ErrorCode};
use chaos_common::ids::BrokerId;
use chaos_common::ordering::Order;

/// Where the replicas of a new topic go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Placement {
    /// Kafka places them.
    Counted {
        /// Number of partitions.
        partitions: u32,
        /// Number of replicas per partition.
        replication_factor: u16,
    },
    /// Brokers per partition, preferred leader first.
    Assigned(Vec<Vec<BrokerId>>),
    /// The same, unless the cluster rejects assignments, as a policy that requires a replication
    /// factor does. Kafka then places as many partitions and replicas, so only Metadata shows where
    /// they are.
    Preferred(Vec<Vec<BrokerId>>),
}

impl Placement {
    /// Prefers these brokers as leaders in turn, after skipping `skipped` turns. Each is followed
    /// by its successors in an order that alternates between racks. With too few brokers, the
    /// placement is left to Kafka.
    pub fn spread(
        brokers: &[BrokerView],
        skipped: usize,
        partitions: u32,
        replication_factor: u16,
    ) -> Self {
        if brokers.is_empty() || brokers.len() < replication_factor.into() {
            return Self::Counted {
                partitions,
                replication_factor,
            };
        }
        let mut rack_sizes = BTreeMap::new();
        let mut order = Vec::new();
        for broker in brokers {
            let size = rack_sizes.entry(&broker.rack).or_insert(0_usize);
            order.push((*size, &broker.rack, broker.id));
            *size += 1;
        }
        order.order_by_key(|entry| *entry);
        let replicas = |turn: usize| {
            order
                .iter()
                .cycle()
                .skip(turn % order.len())
                .take(replication_factor.into())
                .map(|(.., id)| *id)
                .collect()
        };
        Self::Preferred(
            (skipped..skipped + partitions as usize)
                .map(replicas)
                .collect(),
        )
    }

    /// The number of partitions, and the replication factor.
    pub fn counts(&self) -> (u32, u16) {
        match self {
            Self::Counted {
                partitions,
                replication_factor,
            } => (*partitions, *replication_factor),
            Self::Assigned(replicas) | Self::Preferred(replicas) => {
                let factor = replicas.first().map_or(0, Vec::len);
                (
                    replicas.len().try_into().unwrap_or(u32::MAX),
                    factor.try_into().unwrap_or(u16::MAX),
                )
            }
        }
    }
}

/// Whether the error can be about a topic's replicas: INVALID_REPLICATION_FACTOR,
/// INVALID_REPLICA_ASSIGNMENT, INVALID_REQUEST or POLICY_VIOLATION. Only a request with other
/// replicas shows whether it is.
pub fn rejects_placement(code: ErrorCode) -> bool {
    matches!(code.0, 38 | 39 | 42 | 44)
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_common::ids::HostPort;

    #[test]
    fn the_brokers_lead_in_turn_and_the_replicas_alternate_between_racks() {
        let brokers = [(0, "a"), (1, "a"), (2, "b"), (1001, "b")].map(|(id, rack)| BrokerView {
            id: BrokerId(id),
            listener: HostPort::new("127.0.0.1", 1),
            rack: Some(rack.to_owned()),
            is_fenced: false,
        });
        let preferred = |rows: &[&[i32]]| {
            Placement::Preferred(
                rows.iter()
                    .map(|row| row.iter().copied().map(BrokerId).collect())
                    .collect(),
            )
        };
        assert_eq!(
            Placement::spread(&brokers, 0, 4, 3),
            preferred(&[&[0, 2, 1], &[2, 1, 1001], &[1, 1001, 0], &[1001, 0, 2]])
        );
        assert_eq!(
            Placement::spread(&brokers, 7, 2, 1),
            preferred(&[&[1001], &[0]])
        );
        assert_eq!(
            Placement::spread(&brokers, 0, 1, 5),
            Placement::Counted {
                partitions: 1,
                replication_factor: 5
            }
        );
    }
}
