//! Compares the brokers' API versions with a plan's requirements. No I/O.
//!
//! Other implementations of the Kafka protocol lack some APIs, and have only old versions of
//! others.

use std::collections::BTreeMap;

use kafka_protocol::messages::ApiKey;

use chaos_common::ids::BrokerId;
use chaos_kafka::wire::versions::BrokerVersions;

/// A feature that a plan uses. Its text is worded to follow "needed for".
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ApiUse {
    #[error("creating, auditing and deleting topics")]
    Topics,
    #[error("the lease on changing the brokers")]
    Lease,
    #[error("idempotent producers")]
    Idempotence,
    #[error("transactions")]
    Transactions,
    #[error("consumer groups")]
    Groups,
    #[error("group.protocol=consumer")]
    ConsumerProtocol,
    #[error("deleting the groups of applications")]
    Apps,
    #[error("`{name}`")]
    Step {
        name: &'static str,
        apis: &'static [(ApiKey, i16)],
    },
}

impl ApiUse {
    fn apis(self) -> &'static [(ApiKey, i16)] {
        use ApiKey::*;
        match self {
            Self::Topics => &[
                (CreateTopics, 2),
                (DeleteTopics, 1),
                (Produce, 3),
                (Fetch, 4),
                (ListOffsets, 2),
            ],
            Self::Lease => &[(CreateTopics, 2), (DeleteTopics, 1)],
            Self::Idempotence => &[(InitProducerId, 0)],
            Self::Transactions => &[
                (FindCoordinator, 1),
                (InitProducerId, 0),
                (AddPartitionsToTxn, 0),
                (EndTxn, 0),
            ],
            Self::Groups => &[
                (FindCoordinator, 0),
                (OffsetCommit, 2),
                (OffsetFetch, 2),
                (DescribeGroups, 0),
                (ListGroups, 0),
                (DeleteGroups, 0),
            ],
            Self::ConsumerProtocol => &[(ConsumerGroupHeartbeat, 0), (ConsumerGroupDescribe, 0)],
            Self::Apps => &[(ListGroups, 0), (DeleteGroups, 0)],
            Self::Step { apis, .. } => apis,
        }
    }
}

/// A line for each missing API or version, with the first broker that lacks it.
pub(super) fn missing(
    uses: impl IntoIterator<Item = ApiUse>,
    brokers: &BTreeMap<BrokerId, BrokerVersions>,
) -> Vec<String> {
    let line = |purpose: ApiUse, &(api, needed): &(ApiKey, i16)| {
        let highest =
            |versions: &BrokerVersions| versions.range(api as i16).map(|(_, _, highest)| highest);
        let (broker, versions) = brokers
            .iter()
            .find(|(_, versions)| highest(versions) < Some(needed))?;
        let found = highest(versions).map_or_else(
            || "does not have it".to_owned(),
            |highest| format!("has only version {highest}"),
        );
        Some(format!(
            "{api:?} version {needed} is needed for {purpose}, and broker {broker} {found}"
        ))
    };
    uses.into_iter()
        .flat_map(|purpose| {
            purpose
                .apis()
                .iter()
                .filter_map(move |api| line(purpose, api))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_fake_broker::messages::api_versions;

    #[test]
    fn a_missing_api_and_an_old_version_are_named() {
        let broker =
            |apis: &[(ApiKey, i16, i16)]| BrokerVersions::from_response(&api_versions(apis));
        let brokers = [
            (
                BrokerId(1),
                broker(&[
                    (ApiKey::Metadata, 0, 12),
                    (ApiKey::InitProducerId, 0, 0),
                    (ApiKey::DeleteRecords, 0, 2),
                ]),
            ),
            (
                BrokerId(2),
                broker(&[(ApiKey::Metadata, 0, 7), (ApiKey::InitProducerId, 0, 0)]),
            ),
        ];
        let step = ApiUse::Step {
            name: "delete-records",
            apis: &[(ApiKey::DeleteRecords, 0), (ApiKey::Metadata, 10)],
        };
        assert_eq!(
            missing([ApiUse::Idempotence, step], &brokers.into()),
            [
                "DeleteRecords version 0 is needed for `delete-records`, and broker 2 does not \
                 have it",
                "Metadata version 10 is needed for `delete-records`, and broker 2 has only \
                 version 7",
            ]
        );
    }
}
