//! The engines that this build has.

use std::sync::Arc;

use crate::java::JavaEngine;
use crate::native::NativeEngine;
use crate::producers::TransactionConfig;
use crate::{Engine, EngineError};
use chaos_model::EngineKind;

/// The engine of a kind.
///
/// # Errors
/// [`EngineError::NotAvailable`] if this build does not have it; it says how to get one that does.
pub fn engine(kind: EngineKind) -> Result<Arc<dyn Engine>, EngineError> {
    with_transactions(kind, None)
}

/// The plan's checks reject transactions on the native engine.
pub(super) fn with_transactions(
    kind: EngineKind,
    transactions: Option<TransactionConfig>,
) -> Result<Arc<dyn Engine>, EngineError> {
    match kind {
        EngineKind::Native => Ok(Arc::new(NativeEngine)),
        #[cfg(feature = "librdkafka")]
        EngineKind::Librdkafka => Ok(Arc::new(crate::librdkafka::LibrdkafkaEngine::new(
            transactions,
        ))),
        #[cfg_attr(
            feature = "librdkafka",
            expect(
                unreachable_patterns,
                reason = "compiled in every build, so that clippy sees it"
            )
        )]
        EngineKind::Librdkafka => Err(EngineError::NotAvailable {
            engine: kind.name(),
            hint: "this chaos was built without librdkafka: cargo build --release --features \
                   librdkafka",
        }),
        EngineKind::Java => Ok(Arc::new(JavaEngine::new(transactions))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_engine_gives_a_hint() {
        assert!(engine(EngineKind::Native).is_ok() && engine(EngineKind::Java).is_ok());
        let librdkafka = engine(EngineKind::Librdkafka).map_err(|error| error.to_string());
        if cfg!(feature = "librdkafka") {
            assert!(librdkafka.is_ok());
        } else {
            let error = librdkafka.unwrap_err();
            assert!(
                error.starts_with("engine `librdkafka` is not available: ")
                    && error.contains("--features librdkafka"),
                "{error}"
            );
        }
    }
}
