//! The header on the records that steps write. The audit does not charge them to a producer, and a
//! flow expects no output for them.

use super::headers::Headers;

pub const STEP_HEADER: &str = "chaos-step";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepMarker {
    Poison,
    /// A copy of an earlier record.
    Resent,
}

impl StepMarker {
    pub(crate) fn value(self) -> &'static [u8] {
        match self {
            Self::Poison => b"poison",
            Self::Resent => b"resent",
        }
    }

    pub fn of(headers: Headers<'_>) -> Option<Self> {
        let value = headers.get(STEP_HEADER)?;
        [Self::Poison, Self::Resent]
            .into_iter()
            .find(|marker| marker.value() == value)
    }
}
