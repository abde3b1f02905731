//! Estimates a topic's compression ratio, to decide when a batch is full before it is compressed.
//!
//! Java's counterpart, `CompressionRatioEstimator`, is shared by all producers of a process; here
//! each client has its own estimate.

use crate::wire::batch::HEADER_BYTES;

/// Estimated compressed bytes per uncompressed byte for one topic (a client has one codec).
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct CompressionRatio(f32);

impl Default for CompressionRatio {
    fn default() -> Self {
        Self(1.0)
    }
}

impl CompressionRatio {
    const INCREASE_STEP: f32 = 0.05;
    const DECREASE_STEP: f32 = 0.005;

    /// The current estimate.
    pub(crate) fn estimate(self) -> f32 {
        self.0
    }

    /// Updates the estimate from a batch's sizes before and after compression, including the
    /// header. It rises immediately, by at least one step, and falls in small steps.
    pub(crate) fn observe(&mut self, plain_bytes: usize, compressed_bytes: usize) {
        let ratio = compressed_bytes.saturating_sub(HEADER_BYTES) as f32
            / plain_bytes.saturating_sub(HEADER_BYTES).max(1) as f32;
        if ratio > self.0 {
            self.0 = ratio.max(self.0 + Self::INCREASE_STEP);
        } else if ratio < self.0 {
            self.0 = ratio.max(self.0 - Self::DECREASE_STEP);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(observed: &[f32]) -> f32 {
        let mut ratio = CompressionRatio::default();
        for observed in observed {
            ratio.observe(
                HEADER_BYTES + 1_000,
                HEADER_BYTES + (1_000.0 * observed) as usize,
            );
        }
        ratio.estimate()
    }

    #[test]
    fn the_estimate_falls_slowly_and_rises_fast() {
        let near = |value: f32, expected: f32| {
            assert!((value - expected).abs() < 1e-4, "{value} is not {expected}");
        };
        near(after(&[]), 1.0);
        near(after(&[0.2]), 0.995);
        near(after(&[0.999]), 0.999);
        near(after(&[0.2; 40]), 0.8);
        near(after(&[[0.2; 40].as_slice(), &[0.81]].concat()), 0.85);
        near(after(&[[0.2; 40].as_slice(), &[0.95]].concat()), 0.95);
        near(after(&[0.2; 400]), 0.2);
    }
}
