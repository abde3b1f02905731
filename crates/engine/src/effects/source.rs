//! The inputs of a flow that a command prints. No offset shows how far the application has got with
//! them, so the run waits for their outputs.

use std::time::Duration;

use super::command::Command;
use super::flows;
use chaos_audit::committed::CommittedReader;
use chaos_audit::flow::{FlowSetup, Readers};
use chaos_model::FlowSpec;

/// The lines stay in memory.
const OUTPUT_BYTES_MAX: u64 = 1 << 30;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// An application whose outputs still arrive in this last share of the wait is behind, so nothing
/// is known to be missing.
const LAST_SHARE: f64 = 1.0 / 3.0;

#[derive(Debug, Default)]
pub(super) struct SourceLines {
    text: Vec<u8>,
    pub(super) failure: Option<String>,
    pub(super) is_lagging: bool,
}

impl SourceLines {
    /// Each with its number.
    pub(super) fn lines(&self) -> impl Iterator<Item = (u64, &[u8])> {
        (1..).zip(self.text.split(|byte| *byte == b'\n'))
    }
}

#[derive(Debug)]
pub(super) struct SourceFlow {
    pub(super) spec: FlowSpec,
    pub(super) seed: u64,
    pub(super) source: Command,
    pub(super) sink: Option<Command>,
    pub(super) reader: CommittedReader,
}

impl SourceFlow {
    /// Reads the inputs, and waits up to `settle` until each has an output. Call it while the
    /// applications still run.
    pub(super) async fn settle(&self, settle: Duration) -> SourceLines {
        let mut inputs = SourceLines::default();
        let ended = self
            .source
            .lines(self.spec.within, OUTPUT_BYTES_MAX, &mut |_, line| {
                inputs.text.extend_from_slice(line);
            })
            .await;
        if ended.exit != Ok(0) {
            return SourceLines {
                failure: Some(format!("`source` {}", ended.describe())),
                ..SourceLines::default()
            };
        }
        let clock = &self.reader.clock;
        let mut waiting = None;
        let mut advanced_at = clock.now();
        let until_complete = async {
            loop {
                let found = self.without_output(&inputs).await;
                if found == Some(0) {
                    return;
                }
                if found.is_some() && found != waiting {
                    waiting = found;
                    advanced_at = clock.now();
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        let is_complete = tokio::time::timeout(settle, until_complete).await.is_ok();
        inputs.is_lagging = !is_complete
            && (waiting.is_none() || clock.now().since(advanced_at) <= settle.mul_f64(LAST_SHARE));
        inputs
    }

    /// The number of inputs that still need an output.
    async fn without_output(&self, inputs: &SourceLines) -> Option<u64> {
        let setup = FlowSetup {
            spec: self.spec.clone(),
            seed: self.seed,
            origin_ms: 0,
            readers: Readers::default(),
            stale: Default::default(),
            masker: Default::default(),
            set_aside: Default::default(),
        };
        let counts = flows::check(
            setup,
            false,
            Some(inputs),
            &self.reader,
            self.sink.as_ref(),
            &|_| {},
        )
        .await
        .counts;
        // `missing` is unknown only if none was found.
        Some(counts.missing.unwrap_or(0) + counts.unconfirmed? + counts.unread?)
    }
}
