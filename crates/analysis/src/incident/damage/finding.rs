//! Damage with its proof, before it has an incident and advice.

use super::proof::DamageProof;
use crate::Analysis;
use crate::incident::model::Incident;
use chaos_common::ids::TopicPartition;
use chaos_model::problem::Kind;

pub(super) struct DamageBuilder<'a> {
    pub(super) analysis: &'a Analysis,
    pub(super) incidents: &'a [Incident],
}

/// Damage before its explanation and advice are added.
#[derive(Clone, Debug)]
pub(super) struct DamageFinding {
    pub(super) kind: Kind,
    pub(super) proof: DamageProof,
    pub(super) records: u64,
    pub(super) group: Option<String>,
    pub(super) partition: Option<TopicPartition>,
    pub(super) incidents: Vec<u32>,
    /// The plan itself has deleted the records.
    pub(super) is_planned: bool,
    /// The records were lost after only their leader had acknowledged them.
    pub(super) had_one_replica: bool,
}

impl DamageFinding {
    /// Without a partition and incidents.
    pub(super) fn new(kind: Kind, proof: DamageProof, records: u64, group: Option<&str>) -> Self {
        let group = group.map(str::to_owned);
        Self {
            kind,
            proof,
            records,
            group,
            partition: None,
            incidents: Vec::new(),
            is_planned: false,
            had_one_replica: false,
        }
    }
}
