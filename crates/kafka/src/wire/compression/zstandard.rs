//! zstd with one context per thread. Creating a context takes longer than compressing a small
//! batch.

use std::cell::RefCell;
use std::io::{self, Cursor};

use zstd::zstd_safe::{self, CCtx, DCtx, InBuffer, OutBuffer, ResetDirective};

use super::too_long;

/// The first buffer has this multiple of the compressed size. If the batch fits, zstd needs no
/// buffer of its own.
const EXPECTED_EXPANSION: usize = 8;

thread_local! {
    static COMPRESSOR: RefCell<CCtx<'static>> = RefCell::new(CCtx::create());
    static DECOMPRESSOR: RefCell<DCtx<'static>> = RefCell::new(DCtx::create());
}

fn error(code: usize) -> io::Error {
    io::Error::other(zstd_safe::get_error_name(code))
}

pub(super) fn compress(plain: &[u8], level: i32, target: &mut Vec<u8>) -> io::Result<()> {
    target.reserve(zstd_safe::compress_bound(plain.len()));
    let mut end = Cursor::new(target);
    end.set_position(end.get_ref().len() as u64);
    COMPRESSOR
        .with_borrow_mut(|context| context.compress(&mut end, plain, level))
        .map(drop)
        .map_err(error)
}

pub(super) fn decompress(compressed: &[u8], bytes_max: usize) -> io::Result<Vec<u8>> {
    DECOMPRESSOR.with_borrow_mut(|context| {
        context.reset(ResetDirective::SessionOnly).map_err(error)?;
        let mut input = InBuffer::around(compressed);
        let mut plain = Vec::new();
        loop {
            let written = plain.len();
            if written == plain.capacity() {
                plain.reserve_exact(
                    written
                        .max(EXPECTED_EXPANSION * compressed.len())
                        .min(bytes_max - written)
                        + 1,
                );
            }
            let is_at_frame_end = context
                .decompress_stream(&mut OutBuffer::around_pos(&mut plain, written), &mut input)
                .map_err(error)?
                == 0;
            let is_all_read = input.pos() == compressed.len();
            if plain.len() > bytes_max {
                return Err(too_long(bytes_max));
            } else if is_all_read && is_at_frame_end {
                return Ok(plain);
            } else if is_all_read && plain.len() < plain.capacity() {
                return Err(io::Error::new(
                    io::ErrorKind::UnexpectedEof,
                    "incomplete frame",
                ));
            }
        }
    })
}
