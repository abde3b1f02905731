//! Describes and alters the configuration of topics and brokers.
//!
//! A broker serves only its own broker configuration. Any broker serves a topic's configuration.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::{
    AlterConfigsRequest, DescribeConfigsRequest, DescribeConfigsResponse,
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse, alter_configs_request,
};
use kafka_protocol::protocol::StrBytes;

use super::describe::text;
use super::{Admin, AdminError, AttemptError};
use crate::wire::error::ErrorCode;
use chaos_common::ids::{BrokerId, HostPort, TopicName};
use chaos_common::ordering::CollectTree;

const TOPICS_PER_REQUEST: usize = 1_000;

/// Resource types in the protocol.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const GROUP: i8 = 32;
/// Operations in the protocol.
const SET: i8 = 0;
const DELETE: i8 = 1;
/// Config sources in the protocol for values set on the resource itself, as opposed to a default or
/// a file.
const DYNAMIC_TOPIC: i8 = 1;
const DYNAMIC_BROKER: i8 = 2;

/// A resource that has a configuration.
#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
pub enum ConfigResource {
    /// A topic.
    #[display("topic {_0}")]
    Topic(TopicName),
    /// One broker.
    #[display("broker {_0}")]
    Broker(BrokerId),
}

/// A change of properties.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfigChange {
    /// Properties to set, with their values.
    pub set: BTreeMap<String, String>,
    /// Properties to reset to their defaults.
    pub unset: BTreeSet<String>,
}

/// A property as reported by a broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigValue {
    /// The value; `None` if it is sensitive or unset.
    pub value: Option<String>,
    /// Whether it is set dynamically on this resource, rather than by a default or a file.
    pub is_own: bool,
}

impl Admin {
    /// Queries one broker, without retries, for the named properties of a resource (`None`: all).
    /// Unknown names are omitted.
    ///
    /// # Errors
    /// No response within the call timeout, the broker does not know the topic, or the resource is
    /// another broker.
    pub async fn configs_of(
        &self,
        broker: &HostPort,
        resource: &ConfigResource,
        names: Option<&[&str]>,
    ) -> Result<BTreeMap<String, ConfigValue>, AdminError> {
        read_configs(
            self.send(broker, &describe_request(resource, names))
                .await?,
        )
        .map_err(AttemptError::into_error)
    }

    /// Queries any broker for the named properties of a topic (`None`: all).
    ///
    /// # Errors
    /// [`AdminError::Refused`] if the topic does not exist; another error if no broker responded in
    /// time.
    pub async fn topic_configs(
        &self,
        topic: &TopicName,
        names: Option<&[&str]>,
    ) -> Result<BTreeMap<String, ConfigValue>, AdminError> {
        self.send_any(
            &describe_request(&ConfigResource::Topic(topic.clone()), names),
            read_configs,
        )
        .await
    }

    /// Changes properties of a topic, through any broker.
    ///
    /// # Errors
    /// [`AdminError::Refused`] if Kafka rejects the change; another error if no broker responded in
    /// time.
    pub async fn alter_topic_configs(
        &self,
        topic: &TopicName,
        change: &ConfigChange,
    ) -> Result<(), AdminError> {
        self.send_any(
            &alter_request(&ConfigResource::Topic(topic.clone()), change),
            read_altered,
        )
        .await
    }

    /// Changes properties of a broker at run time, through its own listener.
    ///
    /// # Errors
    /// [`AdminError::Refused`] if Kafka rejects the change, for example of a read-only property;
    /// another error if the broker did not respond in time.
    pub async fn alter_broker_configs(
        &self,
        broker: BrokerId,
        listener: &HostPort,
        change: &ConfigChange,
    ) -> Result<(), AdminError> {
        let request = alter_request(&ConfigResource::Broker(broker), change);
        let deadline = self.clock.now() + self.retry_timeout;
        loop {
            match self
                .send(listener, &request)
                .await
                .map_err(AttemptError::from)
                .and_then(read_altered)
            {
                Ok(()) => return Ok(()),
                // The change is idempotent, so a retry is safe.
                Err(failure) => self.pause_before_retry(failure, deadline).await?,
            }
        }
    }

    /// Returns the error that an empty change of a broker's properties would, and changes nothing.
    pub async fn validate_broker_change(
        &self,
        broker: BrokerId,
        listener: &HostPort,
    ) -> Result<(), AdminError> {
        let request = alter_request(&ConfigResource::Broker(broker), &ConfigChange::default())
            .with_validate_only(true);
        read_altered(self.send(listener, &request).await?).map_err(AttemptError::into_error)
    }

    /// One property of many topics. A topic that lacks it is left out.
    pub async fn property_of_topics(
        &self,
        topics: &[TopicName],
        name: &str,
    ) -> Result<BTreeMap<TopicName, Result<String, ErrorCode>>, AdminError> {
        let mut values = BTreeMap::new();
        for topics in topics.chunks(TOPICS_PER_REQUEST) {
            let resources = topics.iter().flat_map(|topic| {
                describe_request(&ConfigResource::Topic(topic.clone()), Some(&[name])).resources
            });
            let request = DescribeConfigsRequest::default().with_resources(resources.collect());
            for result in self
                .send_any(&request, |response| Ok(response.results))
                .await?
            {
                let value = result
                    .configs
                    .iter()
                    .find(|config| config.name.as_str() == name)
                    .and_then(|config| config.value.as_ref());
                let value = ErrorCode::from_wire(result.error_code)
                    .map(Err)
                    .or_else(|| value.map(|value| Ok(value.to_string())));
                values.extend(value.map(|value| (result.resource_name.as_str().into(), value)));
            }
        }
        Ok(values)
    }

    /// AlterConfigs replaces all properties, so it needs no DescribeConfigs ACL. A broker that
    /// denies it, or that has no configurations for groups, has rejected every change by this user
    /// too.
    pub async fn remove_group_config(&self, group: &str) -> Result<(), AdminError> {
        const INVALID_REQUEST: ErrorCode = ErrorCode(42);
        let resource = alter_configs_request::AlterConfigsResource::default()
            .with_resource_type(GROUP)
            .with_resource_name(text(group));
        self.send_any(
            &AlterConfigsRequest::default().with_resources(vec![resource]),
            |response| {
                response.responses.iter().try_for_each(|result| {
                    match ErrorCode(result.error_code) {
                        ErrorCode::GROUP_AUTHORIZATION_FAILED | INVALID_REQUEST => Ok(()),
                        _ => AttemptError::check(
                            "AlterConfigs",
                            result.error_code,
                            result.error_message.as_ref(),
                        ),
                    }
                })
            },
        )
        .await
    }

    /// Undoes a change of a broker's properties. A broker that rejected the change can reject this
    /// too, and then has nothing to undo.
    pub async fn restore_broker_configs(
        &self,
        broker: BrokerId,
        listener: &HostPort,
        original: &ConfigChange,
    ) -> Result<(), AdminError> {
        let rejection = match self.alter_broker_configs(broker, listener, original).await {
            Err(rejection @ AdminError::Refused { .. }) => rejection,
            other => return other,
        };
        let names = Vec::from_iter(
            original
                .set
                .keys()
                .chain(&original.unset)
                .map(String::as_str),
        );
        let now = self
            .configs_of(listener, &ConfigResource::Broker(broker), Some(&names))
            .await?;
        let own_value = |name: &str| {
            now.get(name)
                .filter(|value| value.is_own)
                .map(|value| value.value.as_ref())
        };
        let is_restored = names
            .iter()
            .all(|name| own_value(name) == original.set.get(*name).map(Some));
        if is_restored { Ok(()) } else { Err(rejection) }
    }
}

fn describe_request(resource: &ConfigResource, names: Option<&[&str]>) -> DescribeConfigsRequest {
    let (kind, name) = wire_resource(resource);
    let keys = names.map(|names| names.iter().map(|name| text(name)).collect());
    let described = DescribeConfigsResource::default()
        .with_resource_type(kind)
        .with_resource_name(name)
        .with_configuration_keys(keys);
    DescribeConfigsRequest::default().with_resources(vec![described])
}

fn alter_request(
    resource: &ConfigResource,
    change: &ConfigChange,
) -> IncrementalAlterConfigsRequest {
    let set = change
        .set
        .iter()
        .map(|(name, value)| (name, SET, Some(text(value))));
    let unset = change.unset.iter().map(|name| (name, DELETE, None));
    let configs = set.chain(unset).map(|(name, operation, value)| {
        AlterableConfig::default()
            .with_name(text(name))
            .with_config_operation(operation)
            .with_value(value)
    });
    let (kind, name) = wire_resource(resource);
    let resource = AlterConfigsResource::default()
        .with_resource_type(kind)
        .with_resource_name(name)
        .with_configs(configs.collect());
    IncrementalAlterConfigsRequest::default().with_resources(vec![resource])
}

fn read_altered(response: IncrementalAlterConfigsResponse) -> Result<(), AttemptError> {
    const API: &str = "IncrementalAlterConfigs";
    let Some(result) = response.responses.into_iter().next() else {
        return Err(AttemptError::Transient(AdminError::Incomplete {
            asked: API,
            missing: "resource",
        }));
    };
    AttemptError::check(API, result.error_code, result.error_message.as_ref())
}

fn read_configs(
    response: DescribeConfigsResponse,
) -> Result<BTreeMap<String, ConfigValue>, AttemptError> {
    const API: &str = "DescribeConfigs";
    let Some(result) = response.results.into_iter().next() else {
        return Err(AttemptError::Fatal(AdminError::Incomplete {
            asked: API,
            missing: "resource",
        }));
    };
    AttemptError::check(API, result.error_code, result.error_message.as_ref())?;
    let configs = result.configs.into_iter().map(|config| {
        let value = config
            .value
            .filter(|_| !config.is_sensitive)
            .map(|value| value.to_string());
        (
            config.name.to_string(),
            ConfigValue {
                value,
                is_own: matches!(config.config_source, DYNAMIC_TOPIC | DYNAMIC_BROKER),
            },
        )
    });
    Ok(configs.collect_tree())
}

fn wire_resource(resource: &ConfigResource) -> (i8, StrBytes) {
    match resource {
        ConfigResource::Topic(topic) => (TOPIC, text(topic.as_str())),
        ConfigResource::Broker(broker) => (BROKER, text(&broker.to_string())),
    }
}
