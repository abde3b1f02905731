//! The engine of this project's own producer.

mod client;

use futures_util::FutureExt;
use futures_util::future::ready;

use crate::engine::group::start_group;
use crate::engine::native::client::ProducerFactory;
use crate::engine::workload::Starting;
use crate::engine::{Engine, EngineContext, EngineError, GroupHandle};
use crate::kafka::core::config::ProducerConfig;
use crate::kafka::metadata::ViewPool;
use crate::model::ProducerGroup;

/// The engine of this project's own producer.
#[derive(Clone, Copy, Debug, Default)]
pub struct NativeEngine;

impl NativeEngine {
    fn config(group: &ProducerGroup) -> Result<ProducerConfig, EngineError> {
        ProducerConfig::from_properties(&group.config)
            .map_err(|source| EngineError::Config { group: group.name.clone(), source: Box::new(source) })
    }
}

impl Engine for NativeEngine {
    fn check(&self, group: &ProducerGroup) -> Result<Vec<String>, EngineError> {
        // The plan's validation already warns about keys without effect.
        Self::config(group).map(|_| Vec::new())
    }

    fn version(&self) -> Option<String> {
        None
    }

    fn start<'a>(&'a self, group: &'a ProducerGroup, context: &'a EngineContext) -> Starting<'a> {
        let started = Self::config(group).map(|config| {
            let bootstrap = group.bootstrap.clone().unwrap_or_else(|| context.bootstrap.clone());
            let factory = ProducerFactory {
                config,
                bootstrap,
                security: context.security.clone(),
                clock: context.clock.clone(),
                views: ViewPool::default(),
            };
            Box::new(start_group(group, context, factory)) as Box<dyn GroupHandle>
        });
        ready(started).boxed()
    }
}
