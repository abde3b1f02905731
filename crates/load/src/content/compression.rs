//! Recognises a compressed or binary file by its first bytes, and decompresses it.

use std::fs::File;
use std::io::{self, Read, Write};

/// A file is decompressed to disk, because producers start at any record.
const BYTES_MAX: u64 = 1 << 30;
const CHUNK_BYTES: u64 = 1 << 20;

/// The offset and bytes that mark each kind of file that cannot be replayed.
const UNSUPPORTED: [(usize, &[u8], &str); 9] = [
    (0, b"\xfd7zXZ\0", "compressed with xz"),
    (4, b"1AY&SY", "compressed with bzip2"),
    (0, b"\xff\x06\0\0sNaPpY", "compressed with snappy"),
    (0, b"\x82SNAPPY\0", "compressed with snappy"),
    (0, b"PK\x03\x04", "a ZIP archive"),
    (0, b"7z\xbc\xaf\x27\x1c", "a 7z archive"),
    (257, b"ustar", "a tar archive"),
    (0, b"Obj\x01", "an Avro container file"),
    (0, b"PAR1\x15", "a Parquet file"),
];

/// Enough for all the marks.
pub(super) const HEAD_BYTES: u64 = 262;

/// The fault of the machine, and not of the compressed file.
#[derive(Debug, thiserror::Error)]
#[error(
    "it cannot be decompressed into the temporary directory {}: {source}",
    std::env::temp_dir().display()
)]
pub(super) struct TemporaryFileError {
    source: io::Error,
}

/// A temporary file without a name. `None` if `head`, the start of the content, shows no
/// compression.
pub(super) fn decompressed(head: &[u8], content: impl Read) -> io::Result<Option<File>> {
    let decoder: Box<dyn Read> = match head {
        [0x1f, 0x8b, ..] => Box::new(flate2::read::MultiGzDecoder::new(content)),
        [0x04, 0x22, 0x4d, 0x18, ..] => {
            Box::new(Lz4Frames(lz4_flex::frame::FrameDecoder::new(content)))
        }
        #[cfg(feature = "zstd")]
        [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => {
            Box::new(zstd::stream::Decoder::new(content)?)
        }
        #[cfg(not(feature = "zstd"))]
        [0x28, 0xb5, 0x2f, 0xfd, ..] => {
            return Err(io::Error::other(
                "it is compressed with zstd, which this build lacks",
            ));
        }
        _ => return Ok(None),
    };
    let unwritable = |source| io::Error::other(TemporaryFileError { source });
    let mut file = tempfile::tempfile().map_err(unwritable)?;
    let mut decoder = decoder.take(BYTES_MAX + 1);
    let mut chunk = Vec::new();
    let undecodable = |error| io::Error::other(format!("it cannot be decompressed: {error}"));
    while decoder
        .by_ref()
        .take(CHUNK_BYTES)
        .read_to_end(&mut chunk)
        .map_err(undecodable)?
        > 0
    {
        file.write_all(&chunk).map_err(unwritable)?;
        chunk.clear();
    }
    if decoder.limit() == 0 {
        return Err(io::Error::other(format!(
            "it exceeds the limit of {} GiB when decompressed; decompress it yourself",
            BYTES_MAX >> 30
        )));
    }
    Ok(Some(file))
}

/// The decoder reports the end of each frame as the end of the file.
struct Lz4Frames<R: Read>(lz4_flex::frame::FrameDecoder<R>);

impl<R: Read> Read for Lz4Frames<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).and_then(|count| {
            if count == 0 {
                self.0.read(buffer)
            } else {
                Ok(count)
            }
        })
    }
}

/// Such a file would otherwise be split at its line feeds.
pub(super) fn reject_binary(head: &[u8]) -> io::Result<()> {
    let found = UNSUPPORTED.iter().find(|(offset, mark, _)| {
        head.get(*offset..)
            .is_some_and(|rest| rest.starts_with(mark))
    });
    let kind = found
        .map(|(.., kind)| *kind)
        .or(head.starts_with(b"\x1f\x8b").then_some("compressed twice"));
    kind.map_or(Ok(()), |kind| {
        Err(io::Error::other(format!(
            "it is {kind}; extract its records first"
        )))
    })
}
