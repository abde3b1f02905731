//! Client quotas. The default byte rates apply to each client ID on each broker.

use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::describe_client_quotas_request::ComponentData;
use kafka_protocol::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest};
use kafka_protocol::protocol::StrBytes;

use super::{Admin, AdminError, AttemptError};
use crate::ids::HostPort;
use crate::ordering::Order;

const ENTITY: StrBytes = StrBytes::from_static_str("client-id");
const KEYS: [&str; 2] = ["producer_byte_rate", "consumer_byte_rate"];
/// The match type that selects the default entity.
const DEFAULT: i8 = 1;

/// The bytes per second that a client may produce and fetch. `None`: no limit.
pub(crate) type Quotas = [Option<u64>; 2];

impl Admin {
    pub(crate) async fn set_default_quotas(&self, quotas: Quotas) -> Result<(), AdminError> {
        let change = |(key, quota): (&'static str, Option<u64>)| {
            OpData::default().with_key(StrBytes::from_static_str(key)).with_value(quota.unwrap_or(0) as f64).with_remove(quota.is_none())
        };
        let entity = EntityData::default().with_entity_type(ENTITY).with_entity_name(None);
        let entry = EntryData::default().with_entity(vec![entity]).with_ops(KEYS.into_iter().zip(quotas).map(change).collect());
        self.send_any(&AlterClientQuotasRequest::default().with_entries(vec![entry]), |response| {
            let mut entries = response.entries.iter();
            entries.try_for_each(|entry| AttemptError::check("AlterClientQuotas", entry.error_code, entry.error_message.as_ref()))
        })
        .await
    }

    /// The names and values of the quotas that can apply to these client IDs. A client does not know its principal, so all users count.
    pub(crate) async fn quotas_of_clients(&self, is_wanted: impl Fn(&str) -> bool) -> Result<Vec<(String, f64)>, AdminError> {
        let entries = self
            .send_any(&DescribeClientQuotasRequest::default(), |response| {
                AttemptError::check("DescribeClientQuotas", response.error_code, response.error_message.as_ref())?;
                Ok(response.entries.unwrap_or_default())
            })
            .await?;
        let applying = entries.iter().filter(|entry| {
            entry.entity.iter().all(|part| part.entity_type != ENTITY || part.entity_name.as_ref().is_none_or(|id| is_wanted(id)))
        });
        let mut quotas = Vec::from_iter(applying.flat_map(|entry| &entry.values).map(|quota| (quota.key.to_string(), quota.value)));
        quotas.order_by(|one, other| one.0.cmp(&other.0).then(one.1.total_cmp(&other.1)));
        quotas.dedup();
        Ok(quotas)
    }

    /// Queries one broker, without retries.
    pub(crate) async fn default_quotas(&self, broker: &HostPort) -> Result<Quotas, AdminError> {
        let component = ComponentData::default().with_entity_type(ENTITY).with_match_type(DEFAULT).with_match(None);
        let response =
            self.send(broker, &DescribeClientQuotasRequest::default().with_components(vec![component]).with_strict(true)).await?;
        AttemptError::check("DescribeClientQuotas", response.error_code, response.error_message.as_ref())
            .map_err(AttemptError::into_error)?;
        let values = || response.entries.iter().flatten().flat_map(|entry| &entry.values);
        Ok(KEYS.map(|key| values().find(|quota| quota.key.as_str() == key).map(|quota| quota.value as u64)))
    }
}
