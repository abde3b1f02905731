//! API version negotiation: the client uses the highest version that both sides support.

use kafka_protocol::messages::{ApiKey, ApiVersionsResponse};
use kafka_protocol::protocol::{Message, Request};

/// A broker's supported versions as (API key, lowest, highest), sorted by key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BrokerVersions(Vec<(i16, i16, i16)>);

impl BrokerVersions {
    /// Extracts the ranges from an ApiVersions response.
    pub fn from_response(response: &ApiVersionsResponse) -> Self {
        let mut ranges: Vec<_> = response
            .api_keys
            .iter()
            .map(|api| (api.api_key, api.min_version, api.max_version))
            .collect();
        ranges.sort_unstable();
        Self(ranges)
    }

    /// The ranges of these APIs alone. A broker lists about 80, and every connection keeps a copy.
    pub(crate) fn only(&self, apis: &[ApiKey]) -> Self {
        Self(
            self.0
                .iter()
                .filter(|(key, ..)| apis.iter().any(|api| *api as i16 == *key))
                .copied()
                .collect(),
        )
    }

    /// The highest version of request `R` that the broker and this client share, `None` if there is
    /// none.
    pub(crate) fn highest_common<R: Request>(&self) -> Option<i16> {
        let (_, lowest, highest) = self.range(R::KEY)?;
        let version = highest.min(<R as Message>::VERSIONS.max);
        (version >= lowest && version >= <R as Message>::VERSIONS.min).then_some(version)
    }

    /// The broker's own range for an API key.
    pub fn range(&self, key: i16) -> Option<(i16, i16, i16)> {
        self.0
            .binary_search_by_key(&key, |range| range.0)
            .ok()
            .map(|index| self.0[index])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_fake_broker::messages::api_versions;
    use kafka_protocol::messages::{MetadataRequest, ProduceRequest};

    #[test]
    fn the_highest_common_version_is_chosen() {
        let rows = [
            (
                vec![(ApiKey::Metadata, 0, 13), (ApiKey::Produce, 3, 13)],
                Some(13),
                Some(13),
            ),
            (
                vec![(ApiKey::Metadata, 0, 99), (ApiKey::Produce, 0, 11)],
                Some(13),
                Some(11),
            ),
            (vec![(ApiKey::Metadata, 14, 20)], None, None),
            (vec![(ApiKey::Produce, 0, 2)], None, None),
        ];
        for (ranges, metadata, produce) in rows {
            let versions = BrokerVersions::from_response(&api_versions(&ranges));
            assert_eq!(
                versions.highest_common::<MetadataRequest>(),
                metadata,
                "{ranges:?}"
            );
            assert_eq!(
                versions.highest_common::<ProduceRequest>(),
                produce,
                "{ranges:?}"
            );
        }
    }
}
