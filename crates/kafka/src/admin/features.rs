//! Feature levels (KIP-584): what a node supports, and what the cluster has finalized.

use std::collections::BTreeMap;

use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse, UpdateFeaturesRequest};
use kafka_protocol::protocol::StrBytes;

use super::{Admin, AdminError, AttemptError};
use chaos_common::ids::HostPort;
use chaos_common::ordering::CollectTree;

/// The feature that versions the metadata log and the protocol between nodes.
pub const METADATA_VERSION: &str = "metadata.version";

/// The highest stable `metadata.version` of each release series.
const SERIES: [((u32, u32), i16); 6] = [
    ((3, 9), 21),
    ((4, 0), 25),
    ((4, 1), 27),
    ((4, 2), 29),
    ((4, 3), 30),
    ((4, 4), 33),
];

/// Values of `UpgradeType`. A safe downgrade is one that loses no metadata.
const UPGRADE: i8 = 1;
const SAFE_DOWNGRADE: i8 = 2;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Features {
    /// The highest level of each feature that the node supports.
    pub supported: BTreeMap<String, i16>,
    pub finalized: BTreeMap<String, i16>,
}

impl Features {
    /// The cluster's level. Kafka omits a feature at level 0, which means disabled.
    pub fn level(&self, feature: &str) -> i16 {
        self.finalized.get(feature).copied().unwrap_or(0)
    }

    /// Checks whether the node can be running this Kafka version. Both texts describe what it
    /// supports, and are meant to follow its name.
    pub fn check_release(&self, kafka: &str) -> Result<String, String> {
        let Some(&highest) = self.supported.get(METADATA_VERSION) else {
            return Ok(format!("reports no {METADATA_VERSION}"));
        };
        let mut parts = kafka
            .split('.')
            .map(|part| part.parse::<u32>().unwrap_or(0));
        let series = (parts.next().unwrap_or(0), parts.next().unwrap_or(0));
        // A node may also support unstable levels of the next series.
        let fits = SERIES
            .iter()
            .all(|(known, level)| (*known <= series) == (*level <= highest));
        let seen = format!("supports {METADATA_VERSION} up to {highest}");
        if fits {
            Ok(seen)
        } else {
            Err(format!("{seen}, so it is not Kafka {kafka}"))
        }
    }
}

impl Admin {
    pub async fn features(&self) -> Result<Features, AdminError> {
        self.send_any(&versions_request(), |response| read(&response))
            .await
    }

    pub async fn features_of(&self, listener: &HostPort) -> Result<Features, AdminError> {
        read(&self.send(listener, &versions_request()).await?).map_err(AttemptError::into_error)
    }

    /// The lowest and the highest version of each API that a node supports.
    pub async fn versions_of(
        &self,
        listener: &HostPort,
    ) -> Result<Vec<(i16, i16, i16)>, AdminError> {
        let response = self.send(listener, &versions_request()).await?;
        Ok(response
            .api_keys
            .iter()
            .map(|api| (api.api_key, api.min_version, api.max_version))
            .collect())
    }

    /// Finalizes a level. The controller rejects one that a registered node does not support.
    pub async fn update_feature(
        &self,
        feature: &str,
        level: i16,
        is_downgrade: bool,
    ) -> Result<(), AdminError> {
        const API: &str = "UpdateFeatures";
        let update = FeatureUpdateKey::default()
            .with_feature(StrBytes::from_string(feature.to_owned()))
            .with_max_version_level(level)
            .with_upgrade_type(if is_downgrade {
                SAFE_DOWNGRADE
            } else {
                UPGRADE
            });
        self.send_any(
            &UpdateFeaturesRequest::default().with_feature_updates(vec![update]),
            |response| {
                AttemptError::check(API, response.error_code, response.error_message.as_ref())?;
                response.results.iter().try_for_each(|result| {
                    AttemptError::check(API, result.error_code, result.error_message.as_ref())
                })
            },
        )
        .await
    }
}

pub(super) fn versions_request() -> ApiVersionsRequest {
    ApiVersionsRequest::default()
        .with_client_software_name(StrBytes::from_static_str(crate::SOFTWARE_NAME))
        .with_client_software_version(StrBytes::from_static_str(env!("CARGO_PKG_VERSION")))
}

fn read(response: &ApiVersionsResponse) -> Result<Features, AttemptError> {
    AttemptError::check("ApiVersions", response.error_code, None)?;
    Ok(Features {
        supported: response
            .supported_features
            .iter()
            .map(|feature| (feature.name.to_string(), feature.max_version))
            .collect_tree(),
        finalized: response
            .finalized_features
            .iter()
            .map(|feature| (feature.name.to_string(), feature.max_version_level))
            .collect_tree(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_highest_metadata_version_identifies_the_release_series() {
        let fits = |highest, kafka| {
            Features {
                supported: [(METADATA_VERSION.to_owned(), highest)].into(),
                ..Features::default()
            }
            .check_release(kafka)
            .is_ok()
        };
        for (highest, kafka) in [
            (21, "3.9.2"),
            (22, "3.9.0"),
            (25, "4.0.2"),
            (30, "4.3.0"),
            (33, "4.4.0"),
            (40, "5.0.0"),
        ] {
            assert!(fits(highest, kafka), "{highest} {kafka}");
        }
        for (highest, kafka) in [
            (20, "3.9.2"),
            (30, "3.9.2"),
            (21, "4.3.0"),
            (29, "4.3.0"),
            (27, "4.0.2"),
            (30, "4.4.0"),
            (33, "4.3.0"),
            (29, "5.0.0"),
        ] {
            assert!(!fits(highest, kafka), "{highest} {kafka}");
        }
    }
}
