//! The engine of this project's own producer.

mod client;
#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::ready;

use crate::group::start_group;
use crate::native::client::ProducerFactory;
use crate::workload::Starting;
use crate::{Engine, EngineContext, EngineError, GroupHandle};
use chaos_kafka::core::config::ProducerConfig;
use chaos_kafka::net::resolver::{NameCache, cache_ttl};
use chaos_metadata::ViewPool;
use chaos_model::ProducerSpec;

/// The engine of this project's own producer.
#[derive(Clone, Copy, Debug, Default)]
pub struct NativeEngine;

impl NativeEngine {
    fn config(group: &ProducerSpec) -> Result<ProducerConfig, EngineError> {
        ProducerConfig::from_properties(&group.config).map_err(|source| EngineError::Config {
            group: group.name.clone(),
            source: Box::new(source),
        })
    }

    /// `name_server` replaces the system's resolver.
    pub(super) fn start_with<'a>(
        name_server: Option<SocketAddr>,
        group: &'a ProducerSpec,
        context: &'a EngineContext,
    ) -> Starting<'a> {
        let started = Self::config(group).map(|config| {
            keep_freed_batches(config.batch_bytes);
            let bootstrap = context.bootstrap.clone();
            let factory = ProducerFactory {
                config,
                bootstrap,
                security: context.security.clone(),
                clock: context.clock.clone(),
                views: ViewPool::default(),
                names: Arc::new(NameCache::new(
                    context.clock.clone(),
                    cache_ttl(&group.config),
                    name_server,
                )),
            };
            Box::new(start_group(group, context, factory)) as Box<dyn GroupHandle>
        });
        ready(started).boxed()
    }
}

/// glibc returns free memory to the kernel once it exceeds twice the largest block that was ever
/// freed (see mallopt(3)). Large batches would then fault in every page again, which takes a sixth
/// of the sender's time. This block is never touched, so it needs no memory.
fn keep_freed_batches(batch_bytes: usize) {
    const BATCHES: usize = 8;
    /// glibc ignores blocks from 32 MiB on.
    const BLOCK_BYTES_MAX: usize = 16 << 20;
    let bytes = batch_bytes.saturating_mul(BATCHES).min(BLOCK_BYTES_MAX);
    drop(std::hint::black_box(Vec::<u8>::with_capacity(bytes)));
}

impl Engine for NativeEngine {
    fn check(&self, group: &ProducerSpec) -> Result<Vec<String>, EngineError> {
        // The plan's validation already warns about keys without effect.
        Self::config(group).map(|_| Vec::new())
    }

    fn version(&self) -> Option<String> {
        None
    }

    fn start<'a>(&'a self, group: &'a ProducerSpec, context: &'a EngineContext) -> Starting<'a> {
        Self::start_with(None, group, context)
    }
}
