//! snappy and lz4, whose frames consist of independent blocks.
//!
//! `lz4_flex` compresses faster than liblz4, and liblz4 decompresses faster. The frames are written
//! here, because the library's frame encoder copies every byte twice. Brokers accept only
//! independent blocks.

use std::cell::RefCell;
use std::io::{self, BufRead};

use super::too_long;

/// Bytes of a snappy block before compression, as in the Java library.
const SNAPPY_BLOCK_BYTES: usize = 32 * 1024;

/// Magic, version and lowest compatible version of the framing that the Java library puts around
/// snappy blocks.
pub(super) const SNAPPY_HEADER: &[u8; 16] = b"\x82SNAPPY\x00\x00\x00\x00\x01\x00\x00\x00\x01";

const LZ4_BLOCK_BYTES: usize = 64 * 1024;

/// The magic number; version 1 with independent blocks; 64 KiB blocks; the checksum of those two
/// bytes. Java and librdkafka write the same.
pub(super) const LZ4_HEADER: [u8; 7] = [0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82];

/// In the length of a block.
const LZ4_UNCOMPRESSED_BIT: u32 = 1 << 31;

thread_local! {
    /// Room for the worst case of one block. Making that room in a batch would clear three times
    /// the memory that it needs.
    static OUTPUT: RefCell<Vec<u8>> = RefCell::new(
        vec![0; lz4_flex::block::get_maximum_output_size(LZ4_BLOCK_BYTES)]
    );
    static SNAPPY: RefCell<snap::raw::Encoder> = RefCell::new(snap::raw::Encoder::new());
}

#[derive(Clone, Copy, Debug)]
pub(in crate::wire) enum BlockCodec {
    Snappy,
    Lz4,
}

impl BlockCodec {
    pub(in crate::wire) fn block_bytes(self) -> usize {
        match self {
            Self::Snappy => SNAPPY_BLOCK_BYTES,
            Self::Lz4 => LZ4_BLOCK_BYTES,
        }
    }

    pub(super) fn compress(self, plain: &[u8], target: &mut Vec<u8>) {
        self.begin(target);
        self.finish(plain, target);
    }

    pub(in crate::wire) fn begin(self, target: &mut Vec<u8>) {
        target.extend_from_slice(match self {
            Self::Snappy => SNAPPY_HEADER,
            Self::Lz4 => &LZ4_HEADER,
        });
    }

    pub(in crate::wire) fn append(self, plain: &[u8], target: &mut Vec<u8>) {
        OUTPUT.with_borrow_mut(|output| {
            for block in plain.chunks(self.block_bytes()) {
                let (length, bytes) = self
                    .compress_block(block, output)
                    .expect("the output has room for the worst case");
                target.extend_from_slice(&length);
                target.extend_from_slice(bytes);
            }
        });
    }

    pub(in crate::wire) fn finish(self, rest: &[u8], target: &mut Vec<u8>) {
        self.append(rest, target);
        if let Self::Lz4 = self {
            target.extend_from_slice(&[0; 4]);
        }
    }

    /// The block's length field and its content.
    fn compress_block<'a>(
        self,
        block: &'a [u8],
        output: &'a mut [u8],
    ) -> Option<([u8; 4], &'a [u8])> {
        Some(match self {
            Self::Snappy => {
                let written = SNAPPY
                    .with_borrow_mut(|encoder| encoder.compress(block, output))
                    .ok()?;
                ((written as u32).to_be_bytes(), &output[..written])
            }
            Self::Lz4 => match lz4_flex::block::compress_into(block, output).ok()? {
                written if written < block.len() => {
                    ((written as u32).to_le_bytes(), &output[..written])
                }
                _ => (
                    (block.len() as u32 | LZ4_UNCOMPRESSED_BIT).to_le_bytes(),
                    block,
                ),
            },
        })
    }
}

/// A block does not state its size, so it is decompressed into a buffer that has room for any.
pub(super) fn unlz4(compressed: &[u8], bytes_max: usize) -> io::Result<Vec<u8>> {
    let Some(mut rest) = compressed.strip_prefix(&LZ4_HEADER) else {
        return unlz4_any_frame(compressed, bytes_max);
    };
    let truncated = || io::Error::new(io::ErrorKind::UnexpectedEof, "an lz4 block is truncated");
    let mut plain = Vec::new();
    loop {
        let (length, mut after) = rest.split_first_chunk::<4>().ok_or_else(truncated)?;
        let length = u32::from_le_bytes(*length);
        if length == 0 {
            return Ok(plain);
        }
        let block = after
            .split_off(..(length & !LZ4_UNCOMPRESSED_BIT) as usize)
            .ok_or_else(truncated)?;
        rest = after;
        if length & LZ4_UNCOMPRESSED_BIT == 0 {
            OUTPUT.with_borrow_mut(|output| {
                let written =
                    lz4::block::decompress_to_buffer(block, Some(LZ4_BLOCK_BYTES as i32), output);
                written.map(|written| plain.extend_from_slice(&output[..written]))
            })?;
        } else {
            plain.extend_from_slice(block);
        }
        if plain.len() > bytes_max {
            return Err(too_long(bytes_max));
        }
    }
}

fn unlz4_any_frame(compressed: &[u8], bytes_max: usize) -> io::Result<Vec<u8>> {
    let mut decoder = lz4_flex::frame::FrameDecoder::new(compressed);
    let mut plain = Vec::new();
    while let block @ [_, ..] = decoder.fill_buf()? {
        let length = block.len();
        if plain.len() + length > bytes_max {
            return Err(too_long(bytes_max));
        }
        plain.extend_from_slice(block);
        decoder.consume(length);
    }
    Ok(plain)
}

pub(super) fn unsnappy(compressed: &[u8], bytes_max: usize) -> io::Result<Vec<u8>> {
    let truncated = || io::Error::new(io::ErrorKind::UnexpectedEof, "a snappy block is truncated");
    let mut blocks = Vec::new();
    // librdkafka and franz-go write one block without Java's frame. Of the frame's header, only the
    // magic number is fixed.
    if compressed.starts_with(&SNAPPY_HEADER[..8]) {
        let mut rest = compressed
            .get(SNAPPY_HEADER.len()..)
            .ok_or_else(truncated)?;
        while !rest.is_empty() {
            let (length, mut after) = rest.split_first_chunk::<4>().ok_or_else(truncated)?;
            blocks.push(
                after
                    .split_off(..u32::from_be_bytes(*length) as usize)
                    .ok_or_else(truncated)?,
            );
            rest = after;
        }
    } else {
        blocks.push(compressed);
    }
    let bytes = blocks
        .iter()
        .map(|block| snap::raw::decompress_len(block))
        .sum::<Result<usize, _>>()?;
    if bytes > bytes_max {
        return Err(too_long(bytes_max));
    }
    let mut plain = vec![0; bytes];
    let mut written = 0;
    for block in blocks {
        written += snap::raw::Decoder::new().decompress(block, &mut plain[written..])?;
    }
    Ok(plain)
}
