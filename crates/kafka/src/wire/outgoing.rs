//! An encoded request as a list of buffers for vectored writes.
//!
//! Record batches are large and complete before their request is built, so the frame references
//! them instead of copying them.

use std::collections::VecDeque;
use std::io::IoSlice;

use bytes::{Buf, Bytes, BytesMut};

/// A length-prefixed request. It is empty only once it has been written completely.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OutgoingFrame {
    buffers: VecDeque<Bytes>,
    bytes: usize,
}

impl OutgoingFrame {
    /// Builds a frame from buffers, skipping empty ones.
    pub(crate) fn new(buffers: impl IntoIterator<Item = Bytes>) -> Self {
        let buffers: VecDeque<Bytes> = buffers
            .into_iter()
            .filter(|buffer| !buffer.is_empty())
            .collect();
        let bytes = buffers.iter().map(Bytes::len).sum();
        Self { buffers, bytes }
    }

    /// Bytes that are still to be written.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Fills `slices` for a vectored write, as far as they suffice. Returns the number filled.
    pub(crate) fn fill<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        let mut filled = 0;
        for (slice, buffer) in slices.iter_mut().zip(&self.buffers) {
            *slice = IoSlice::new(buffer);
            filled += 1;
        }
        filled
    }

    /// Drops `written` bytes from the front, at most [`OutgoingFrame::bytes`].
    pub(crate) fn advance(&mut self, mut written: usize) {
        self.bytes -= written.min(self.bytes);
        while let Some(buffer) = self.buffers.front_mut() {
            if written < buffer.len() {
                buffer.advance(written);
                return;
            }
            written -= buffer.len();
            self.buffers.pop_front();
        }
    }

    /// Copies the remaining bytes into one buffer.
    #[cfg(test)]
    pub(crate) fn to_bytes(&self) -> Bytes {
        let mut whole = BytesMut::with_capacity(self.bytes);
        for buffer in &self.buffers {
            whole.extend_from_slice(buffer);
        }
        whole.freeze()
    }
}

impl From<BytesMut> for OutgoingFrame {
    fn from(bytes: BytesMut) -> Self {
        Self::new([bytes.freeze()])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn partial_writes_send_all_bytes_in_order(
            buffers in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..20), 0..8),
            writes in prop::collection::vec(1_usize..25, 1..200),
            room in 1_usize..5,
        ) {
            let expected: Vec<u8> = buffers.concat();
            let mut frame = OutgoingFrame::new(buffers.into_iter().map(Bytes::from));
            let mut out = Vec::new();
            for most in writes {
                let mut slices = vec![IoSlice::new(&[]); room];
                let filled = frame.fill(&mut slices);
                let offered: Vec<u8> = slices[..filled]
                    .iter()
                    .flat_map(|slice| slice.to_vec())
                    .collect();
                prop_assert_eq!(offered.is_empty(), frame.bytes() == 0);
                let written = most.min(offered.len());
                out.extend_from_slice(&offered[..written]);
                frame.advance(written);
                prop_assert_eq!(out.len() + frame.bytes(), expected.len());
            }
            out.extend_from_slice(&frame.to_bytes());
            prop_assert_eq!(out, expected);
        }
    }
}
