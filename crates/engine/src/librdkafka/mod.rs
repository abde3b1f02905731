//! The librdkafka engine: one `rd_kafka_t` per producer, or per `share` producers. Requires the
//! cargo feature `librdkafka`.
//!
//! It reports less than the native producer; `docs/reference/clients.md` lists the unknown metrics.

mod client;
mod context;
mod outcome;
mod poller;
mod requests;
mod statistics;
mod transactions;

use std::sync::OnceLock;

use futures_util::FutureExt;
use futures_util::future::ready;
use rdkafka::config::{ClientConfig, RDKafkaLogLevel};
use rdkafka::producer::BaseProducer;

use crate::group::start_group;
use crate::librdkafka::client::LibrdkafkaFactory;
use crate::librdkafka::poller::Pollers;
use crate::producers::TransactionConfig;
use crate::workload::Starting;
use crate::{Engine, EngineContext, EngineError, GroupHandle, schedule};
use chaos_cluster::Access;
use chaos_common::digits::joined;
use chaos_common::ids::HostPort;
use chaos_config::properties::producer_config::librdkafka::{ALWAYS, translate};
use chaos_model::ProducerSpec;

/// The librdkafka engine of one group.
#[derive(Debug, Default)]
pub(crate) struct LibrdkafkaEngine {
    transactions: Option<TransactionConfig>,
    access: OnceLock<Access>,
}

impl LibrdkafkaEngine {
    pub(super) const fn new(transactions: Option<TransactionConfig>) -> Self {
        Self {
            transactions,
            access: OnceLock::new(),
        }
    }

    /// All settings except the client ID.
    fn settings(&self, group: &ProducerSpec, bootstrap: &[HostPort]) -> ClientConfig {
        let mut config = ClientConfig::new();
        for (key, value) in translate(&group.config) {
            config.set(key, value);
        }
        for (key, value, _) in ALWAYS {
            config.set(key, value);
        }
        if !bootstrap.is_empty() {
            config.set("bootstrap.servers", joined(bootstrap, ","));
        }
        // Needed for `debug` output to reach the client's context.
        config.set_log_level(RDKafkaLogLevel::Debug);
        for (key, value) in self
            .access
            .get()
            .into_iter()
            .flat_map(Access::librdkafka_properties)
        {
            config.set(key, value.expose());
        }
        if let Some(TransactionConfig { spec, .. }) = &self.transactions {
            // Each client replaces the ID by its own.
            config.set("transactional.id", &group.name).set(
                "transaction.timeout.ms",
                spec.timeout.as_millis().to_string(),
            );
        }
        config
    }
}

impl Engine for LibrdkafkaEngine {
    fn set_access(&self, access: &Access) {
        self.access.get_or_init(|| access.clone());
    }

    /// Creates a client without bootstrap servers, because only librdkafka knows which settings are
    /// compatible.
    fn check(&self, group: &ProducerSpec) -> Result<Vec<String>, EngineError> {
        let created: Result<BaseProducer, _> = self.settings(group, &[]).create();
        created
            .map(|_| Vec::new())
            .map_err(|source| EngineError::Config {
                group: group.name.clone(),
                source: Box::new(source),
            })
    }

    fn version(&self) -> Option<String> {
        Some(rdkafka::util::get_rdkafka_version().1)
    }

    fn start<'a>(&'a self, group: &'a ProducerSpec, context: &'a EngineContext) -> Starting<'a> {
        let bootstrap = &context.bootstrap;
        let clients = context
            .share
            .of(&group.name, group.count)
            .len()
            .div_ceil(schedule::senders_per_client(group) as usize);
        let started = Pollers::start(&group.name, clients, &context.clock).map(|pollers| {
            let factory = LibrdkafkaFactory {
                settings: self.settings(group, bootstrap),
                transactions: self.transactions.clone(),
                clock: context.clock.clone(),
                block_max: client::block_max(group),
                pollers,
            };
            Box::new(start_group(group, context, factory)) as Box<dyn GroupHandle>
        });
        ready(started.map_err(|source| EngineError::Thread {
            group: group.name.clone(),
            source,
        }))
        .boxed()
    }
}

#[cfg(test)]
mod tests;
