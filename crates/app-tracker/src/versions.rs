//! The request versions that each broker supports, and the requests that it rejects for their
//! version. Pure.

use std::collections::BTreeMap;

use kafka_protocol::messages::ApiKey;

use super::tracker::Tracker;
use chaos_common::clock::Moment;
use chaos_common::ids::BrokerId;
use chaos_kafka::proxy::{Body, Call};
use chaos_kafka::wire::names::api_name;
use chaos_recording::apps::{AppEvent, ConnectionProblem};

/// Kafka 4.0 added this version of Produce, and removed those below [`KAFKA_4_PRODUCE_LOWEST`]. It
/// still advertises them (KAFKA-18659).
const KAFKA_4_PRODUCE: i16 = 12;
const KAFKA_4_PRODUCE_LOWEST: i16 = 3;

/// For each broker, the API keys that it advertises, each with its lowest and highest version.
#[derive(Debug, Default)]
pub(super) struct Versions(pub(super) BTreeMap<BrokerId, Vec<(i16, i16, i16)>>);

impl Versions {
    /// The reason why this broker closes the connection at this request. `None` if it supports the
    /// version, or that is unknown.
    pub(super) fn rejection(
        &self,
        node: BrokerId,
        &Call { api, version, .. }: &Call,
    ) -> Option<ConnectionProblem> {
        let &(_, advertised_lowest, highest) =
            self.0.get(&node)?.iter().find(|(key, ..)| *key == api)?;
        let lowest = match ApiKey::try_from(api) {
            // A broker responds to ApiVersions in any version, instead of closing the connection.
            Ok(ApiKey::ApiVersions) => return None,
            Ok(ApiKey::Produce) if highest >= KAFKA_4_PRODUCE => {
                advertised_lowest.max(KAFKA_4_PRODUCE_LOWEST)
            }
            _ => advertised_lowest,
        };
        (!(lowest..=highest).contains(&version)).then_some(ConnectionProblem::UnsupportedVersion {
            api,
            version,
            lowest,
            highest,
        })
    }
}

impl Tracker {
    /// The broker may serve this request. If the proxy could not decode it, its records are not
    /// counted.
    pub(super) fn check_decoded(&mut self, at: Moment, call: &Call) {
        if matches!(
            (&call.body, ApiKey::try_from(call.api)),
            (Body::Other, Ok(ApiKey::Produce | ApiKey::Fetch))
        ) {
            self.emit_once(
                at,
                AppEvent::NotDecoded {
                    api: api_name(call.api),
                    version: call.version,
                },
            );
        }
    }
}
