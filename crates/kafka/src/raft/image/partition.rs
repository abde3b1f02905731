//! A partition's state, and how change records are merged into it.

use super::replay::ReplayError;
use crate::raft::record::{PartitionChangeRecord, PartitionRecord};
use chaos_common::ids::{BrokerId, LeaderEpoch};

/// A partition according to the metadata log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    /// Its leader, if it has one.
    pub leader: Option<BrokerId>,
    /// Increases by one whenever a record sets the leader, even to the same broker or to none.
    pub leader_epoch: LeaderEpoch,
    /// Increases by one with each change.
    pub partition_epoch: i32,
    /// Its replicas, preferred leader first.
    pub replicas: Vec<BrokerId>,
    /// Replicas that a reassignment adds.
    pub adding: Vec<BrokerId>,
    /// Replicas that a reassignment removes.
    pub removing: Vec<BrokerId>,
    /// In-sync replicas.
    pub isr: Vec<BrokerId>,
    /// Eligible leader replicas (KIP-966): not in the ISR, but known to have all committed records.
    pub elr: Vec<BrokerId>,
    /// The last replicas that were eligible or in sync, if none are now.
    pub last_known_elr: Vec<BrokerId>,
    /// The leader was elected uncleanly and has not recovered yet.
    pub is_recovering: bool,
}

impl Partition {
    pub(super) fn from_record(record: &PartitionRecord) -> Result<Self, ReplayError> {
        Ok(Self {
            leader: known(record.leader),
            leader_epoch: LeaderEpoch(record.leader_epoch),
            partition_epoch: record.partition_epoch,
            replicas: record.replicas.clone(),
            adding: record.adding.clone(),
            removing: record.removing.clone(),
            isr: record.isr.clone(),
            elr: record.elr.clone().unwrap_or_default(),
            last_known_elr: record.last_known_elr.clone().unwrap_or_default(),
            is_recovering: is_recovering(record.recovery)?,
        })
    }

    /// Applies a change, like Java's `PartitionRegistration.merge`.
    pub(super) fn merged(&self, record: &PartitionChangeRecord) -> Result<Self, ReplayError> {
        let or =
            |new: &Option<Vec<BrokerId>>, old: &Vec<BrokerId>| new.as_ref().unwrap_or(old).clone();
        let (leader, leader_epoch) = match record.leader {
            Some(leader) => (
                known(leader),
                LeaderEpoch(self.leader_epoch.0.wrapping_add(1)),
            ),
            None => (self.leader, self.leader_epoch),
        };
        Ok(Self {
            leader,
            leader_epoch,
            partition_epoch: self.partition_epoch.wrapping_add(1),
            replicas: or(&record.replicas, &self.replicas),
            adding: or(&record.adding, &self.adding),
            removing: or(&record.removing, &self.removing),
            isr: or(&record.isr, &self.isr),
            elr: or(&record.elr, &self.elr),
            last_known_elr: or(&record.last_known_elr, &self.last_known_elr),
            is_recovering: record
                .recovery
                .map_or(Ok(self.is_recovering), is_recovering)?,
        })
    }
}

/// The protocol encodes "no leader" as -1.
fn known(leader: BrokerId) -> Option<BrokerId> {
    (leader.0 >= 0).then_some(leader)
}

fn is_recovering(state: i8) -> Result<bool, ReplayError> {
    match state {
        0 => Ok(false),
        1 => Ok(true),
        other => Err(ReplayError::Value {
            field: "leader recovery state",
            value: other,
        }),
    }
}
