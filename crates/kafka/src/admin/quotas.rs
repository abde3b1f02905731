//! Client quotas. The default byte rates apply to each client ID on each broker.

use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::describe_client_quotas_request::ComponentData;
use kafka_protocol::messages::describe_client_quotas_response::EntryData as DescribedEntry;
use kafka_protocol::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest};
use kafka_protocol::protocol::StrBytes;

use super::{Admin, AdminError, AttemptError};
use chaos_common::ids::HostPort;
use chaos_common::ordering::Order;

const ENTITY: StrBytes = StrBytes::from_static_str("client-id");
const USER: StrBytes = StrBytes::from_static_str("user");
const KEYS: [&str; 2] = ["producer_byte_rate", "consumer_byte_rate"];
/// The match type that selects the default entity.
const DEFAULT: i8 = 1;

/// The bytes per second that a client may produce and fetch. `None`: no limit.
pub type Quotas = [Option<u64>; 2];

impl Admin {
    pub async fn set_default_quotas(&self, quotas: Quotas) -> Result<(), AdminError> {
        let change = |(key, quota): (&'static str, Option<u64>)| {
            OpData::default()
                .with_key(StrBytes::from_static_str(key))
                .with_value(quota.unwrap_or(0) as f64)
                .with_remove(quota.is_none())
        };
        let entity = EntityData::default()
            .with_entity_type(ENTITY)
            .with_entity_name(None);
        let entry = EntryData::default()
            .with_entity(vec![entity])
            .with_ops(KEYS.into_iter().zip(quotas).map(change).collect());
        self.send_any(
            &AlterClientQuotasRequest::default().with_entries(vec![entry]),
            |response| {
                let mut entries = response.entries.iter();
                entries.try_for_each(|entry| {
                    AttemptError::check(
                        "AlterClientQuotas",
                        entry.error_code,
                        entry.error_message.as_ref(),
                    )
                })
            },
        )
        .await
    }

    /// The names and values of the quotas that can apply to these client IDs of this client's user.
    pub async fn quotas_of_clients(
        &self,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<Vec<(String, f64)>, AdminError> {
        let entries = self
            .send_any(&DescribeClientQuotasRequest::default(), |response| {
                AttemptError::check(
                    "DescribeClientQuotas",
                    response.error_code,
                    response.error_message.as_ref(),
                )?;
                Ok(response.entries.unwrap_or_default())
            })
            .await?;
        Ok(applying(
            &entries,
            self.identity.security.principal(),
            &is_wanted,
        ))
    }

    /// Queries one broker, without retries.
    pub async fn default_quotas(&self, broker: &HostPort) -> Result<Quotas, AdminError> {
        let component = ComponentData::default()
            .with_entity_type(ENTITY)
            .with_match_type(DEFAULT)
            .with_match(None);
        let response = self
            .send(
                broker,
                &DescribeClientQuotasRequest::default()
                    .with_components(vec![component])
                    .with_strict(true),
            )
            .await?;
        AttemptError::check(
            "DescribeClientQuotas",
            response.error_code,
            response.error_message.as_ref(),
        )
        .map_err(AttemptError::into_error)?;
        let values = || {
            response
                .entries
                .iter()
                .flatten()
                .flat_map(|entry| &entry.values)
        };
        Ok(KEYS.map(|key| {
            values()
                .find(|quota| quota.key.as_str() == key)
                .map(|quota| quota.value as u64)
        }))
    }
}

/// If the principal is unknown, so is each kind of quota that a named user has: that user may be
/// this one.
fn applying(
    entries: &[DescribedEntry],
    principal: Option<&str>,
    is_wanted: &dyn Fn(&str) -> bool,
) -> Vec<(String, f64)> {
    let named = |entry: &DescribedEntry, kind: StrBytes| {
        entry
            .entity
            .iter()
            .find(|part| part.entity_type == kind)?
            .entity_name
            .clone()
    };
    let of_clients = entries
        .iter()
        .filter(|entry| named(entry, ENTITY).is_none_or(|id| is_wanted(&id)));
    let (without_user, others): (Vec<_>, Vec<_>) = of_clients
        .partition(|entry| named(entry, USER).is_none_or(|user| Some(user.as_str()) == principal));
    let is_known = |key: &StrBytes| {
        principal.is_some()
            || others
                .iter()
                .flat_map(|entry| &entry.values)
                .all(|quota| quota.key != *key)
    };
    let values = without_user
        .iter()
        .flat_map(|entry| &entry.values)
        .filter(|quota| is_known(&quota.key));
    let mut quotas = Vec::from_iter(values.map(|quota| (quota.key.to_string(), quota.value)));
    quotas.order_by(|first, other| first.0.cmp(&other.0).then(first.1.total_cmp(&other.1)));
    quotas.dedup();
    quotas
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::describe_client_quotas_response::{EntityData, ValueData};

    use super::*;

    #[test]
    fn the_quotas_of_other_users_and_clients_do_not_apply() {
        let entry = |entity: &[(StrBytes, Option<&'static str>)], key, value| {
            let part = |(kind, name): &(StrBytes, Option<&'static str>)| {
                EntityData::default()
                    .with_entity_type(kind.clone())
                    .with_entity_name(name.map(StrBytes::from_static_str))
            };
            let value = ValueData::default()
                .with_key(StrBytes::from_static_str(key))
                .with_value(value);
            DescribedEntry::default()
                .with_entity(entity.iter().map(part).collect())
                .with_values(vec![value])
        };
        let entries = [
            entry(
                &[(USER, Some("another-team"))],
                "controller_mutation_rate",
                1.0,
            ),
            entry(
                &[(USER, Some("another-team")), (ENTITY, None)],
                "producer_byte_rate",
                2.0,
            ),
            entry(&[(USER, None)], "producer_byte_rate", 3.0),
            entry(&[(USER, Some("ann"))], "request_percentage", 4.0),
            entry(&[(ENTITY, Some("own"))], "consumer_byte_rate", 5.0),
            entry(
                &[(USER, Some("ann")), (ENTITY, Some("other"))],
                "consumer_byte_rate",
                6.0,
            ),
        ];
        let values = |principal| {
            Vec::from_iter(
                applying(&entries, principal, &|id| id == "own")
                    .into_iter()
                    .map(|(_, value)| value),
            )
        };
        assert_eq!(
            [values(Some("ann")), values(Some("ANONYMOUS")), values(None)],
            [vec![5.0, 3.0, 4.0], vec![5.0, 3.0], vec![5.0]]
        );
    }
}
