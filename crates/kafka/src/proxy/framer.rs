//! Cuts a byte stream into frames that keep their length prefix.
//!
//! Frames within one read are slices of it. A frame that continues gets a buffer of its own, and
//! the rest of it is read directly into that.

use bytes::buf::Limit;
use bytes::{Buf, BufMut, Bytes, BytesMut};

const PREFIX_BYTES: usize = 4;

#[derive(Debug)]
pub struct Framer {
    bytes_max: usize,
    partial: BytesMut,
    /// The full length of the partial frame, once its prefix is complete.
    length: Option<usize>,
}

impl Framer {
    pub fn new(bytes_max: usize) -> Self {
        Self {
            bytes_max,
            partial: BytesMut::new(),
            length: None,
        }
    }

    pub fn is_between_frames(&self) -> bool {
        self.partial.is_empty()
    }

    /// Room for the rest of an incomplete frame. Call [`Self::push`] after filling it.
    pub fn rest(&mut self) -> Option<Limit<&mut BytesMut>> {
        let missing = self.length? - self.partial.len();
        Some((&mut self.partial).limit(missing))
    }

    /// Appends the frames that these bytes complete. After an error the stream cannot be read any
    /// further.
    pub fn push(&mut self, mut bytes: Bytes, frames: &mut Vec<Bytes>) -> Result<(), String> {
        loop {
            if self.length == Some(self.partial.len()) {
                self.length = None;
                frames.push(std::mem::take(&mut self.partial).freeze());
            }
            if bytes.is_empty() {
                return Ok(());
            }
            let whole = if self.partial.is_empty() {
                self.length_in(&bytes)?
            } else {
                None
            };
            if let Some(length) = whole.filter(|length| *length <= bytes.len()) {
                frames.push(bytes.split_to(length));
                continue;
            }
            let taken = (self.length.unwrap_or(PREFIX_BYTES) - self.partial.len()).min(bytes.len());
            self.partial.extend_from_slice(&bytes[..taken]);
            bytes.advance(taken);
            if self.length.is_none() {
                self.length = self.length_in(&self.partial)?;
                self.partial
                    .reserve(self.length.map_or(0, |length| length - PREFIX_BYTES));
            }
        }
    }

    fn length_in(&self, bytes: &[u8]) -> Result<Option<usize>, String> {
        let Some(prefix) = bytes.first_chunk::<PREFIX_BYTES>() else {
            return Ok(None);
        };
        let declared = i32::from_be_bytes(*prefix);
        match usize::try_from(declared)
            .ok()
            .filter(|length| *length <= self.bytes_max)
        {
            Some(length) => Ok(Some(PREFIX_BYTES + length)),
            None if matches!(prefix, [0x16, 3, ..]) => Err("it began a TLS handshake; add \
                                                            --security SSL or --security SASL_SSL"
                .to_owned()),
            None if matches!(prefix, [0x15, 3, ..]) => {
                Err("it sent a TLS alert; the listener requires TLS".to_owned())
            }
            None => Err(format!(
                "a frame declares {declared} bytes; the limit is {}",
                self.bytes_max
            )),
        }
    }
}
