//! gzip, snappy, lz4 and zstd compression, in the framings that brokers and the Java client read.
//!
//! Java's counterparts are `GzipCompression`, `SnappyCompression`, `Lz4Compression` and
//! `ZstdCompression`. zstd requires the cargo feature `zstd`.

mod blocks;
#[cfg(feature = "zstd")]
mod zstandard;

use std::io::{self, Read};

pub(super) use self::blocks::BlockCodec;
use chaos_common::gzip;

/// How a client compresses its batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Codec {
    /// gzip.
    Gzip {
        /// The zlib level, 0 to 9.
        level: u32,
    },
    /// Snappy has no levels.
    Snappy,
    /// The fast compressor, as Java uses it at its default level.
    Lz4,
    /// Zstandard.
    #[cfg(feature = "zstd")]
    Zstd {
        /// The zstd compression level.
        level: i32,
    },
}

impl Codec {
    /// The codec's ID in the batch attributes.
    #[must_use]
    pub fn id(self) -> u8 {
        match self {
            Self::Gzip { .. } => 1,
            Self::Snappy => 2,
            Self::Lz4 => 3,
            #[cfg(feature = "zstd")]
            Self::Zstd { .. } => 4,
        }
    }

    pub(super) fn in_blocks(self) -> Option<BlockCodec> {
        match self {
            Self::Snappy => Some(BlockCodec::Snappy),
            Self::Lz4 => Some(BlockCodec::Lz4),
            _ => None,
        }
    }

    /// Appends `plain` to `target`, compressed.
    pub fn compress(self, plain: &[u8], target: &mut Vec<u8>) {
        let written = match self {
            Self::Gzip { level } => gzip::append_member(plain, level, target),
            Self::Snappy => return BlockCodec::Snappy.compress(plain, target),
            Self::Lz4 => return BlockCodec::Lz4.compress(plain, target),
            #[cfg(feature = "zstd")]
            Self::Zstd { level } => zstandard::compress(plain, level, target),
        };
        written.expect("a vector takes every byte");
    }
}

/// Reverses [`Codec::compress`] for the codec with this ID, where 0 means uncompressed.
///
/// # Errors
/// The input is invalid or decompresses to more than `bytes_max` bytes.
pub(crate) fn decompress(id: u8, compressed: &[u8], bytes_max: usize) -> io::Result<Vec<u8>> {
    match id {
        0 => limited(compressed, bytes_max),
        1 => limited(flate2::read::GzDecoder::new(compressed), bytes_max),
        2 => blocks::unsnappy(compressed, bytes_max),
        3 => blocks::unlz4(compressed, bytes_max),
        #[cfg(feature = "zstd")]
        4 => zstandard::decompress(compressed, bytes_max),
        other => Err(io::Error::new(
            io::ErrorKind::Unsupported,
            format!("codec {other} is not built in"),
        )),
    }
}

fn too_long(bytes_max: usize) -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!("the decompressed size exceeds {bytes_max} bytes"),
    )
}

fn limited(from: impl Read, bytes_max: usize) -> io::Result<Vec<u8>> {
    let mut plain = Vec::new();
    from.take(bytes_max as u64 + 1).read_to_end(&mut plain)?;
    if plain.len() > bytes_max {
        Err(too_long(bytes_max))
    } else {
        Ok(plain)
    }
}

#[cfg(test)]
mod tests {
    use super::blocks::{LZ4_HEADER, SNAPPY_HEADER};
    use super::*;
    use proptest::prelude::*;

    fn codecs() -> Vec<Codec> {
        let mut codecs = vec![Codec::Snappy, Codec::Lz4];
        codecs.extend([0, 1, 6, 9].map(|level| Codec::Gzip { level }));
        #[cfg(feature = "zstd")]
        codecs.extend([-5, 1, 3, 19].map(|level| Codec::Zstd { level }));
        codecs
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]

        #[test]
        fn compression_round_trips(
            words in prop::collection::vec("[a-e]{0,9}", 0..8_000),
            noise in prop::collection::vec(any::<u8>(), 0..500)
        ) {
            let mut plain = words.concat().into_bytes();
            plain.extend(noise);
            for codec in codecs() {
                let mut compressed = b"before".to_vec();
                codec.compress(&plain, &mut compressed);
                let read = decompress(codec.id(), &compressed[6..], plain.len()).unwrap();
                prop_assert_eq!(&compressed[..6], b"before");
                prop_assert!(read == plain, "{:?}", codec);
            }
        }

        #[test]
        fn arbitrary_bytes_fail_or_stay_within_the_limit(
            bytes in prop::collection::vec(any::<u8>(), 0..200)
        ) {
            let framed = [SNAPPY_HEADER, &bytes[..]].concat();
            let block = [
                &LZ4_HEADER[..],
                &(bytes.len() as u32).to_le_bytes(),
                &bytes,
                &[0; 4],
            ]
            .concat();
            for id in 0..8 {
                for bytes in [&bytes, &framed, &block] {
                    prop_assert!(
                        decompress(id, bytes, 1_000).is_ok_and(|plain| plain.len() <= 1_000)
                            || decompress(id, bytes, 1_000).is_err()
                    );
                }
            }
        }
    }

    #[test]
    fn decompression_respects_the_size_limit() {
        for codec in codecs() {
            let mut compressed = Vec::new();
            codec.compress(&vec![0; 1_000_000], &mut compressed);
            let error = decompress(codec.id(), &compressed, 999_999).unwrap_err();
            assert_eq!(
                error.to_string(),
                "the decompressed size exceeds 999999 bytes",
                "{codec:?}"
            );
        }
    }

    #[test]
    fn random_blocks_round_trip_after_a_truncated_batch() {
        let plain =
            Vec::from_iter((0..50_000_u32).flat_map(|index| {
                crc32c::crc32c(&index.wrapping_pow(3).to_le_bytes()).to_le_bytes()
            }));
        for codec in codecs() {
            let mut compressed = Vec::new();
            codec.compress(&plain, &mut compressed);
            assert!(
                decompress(codec.id(), &compressed[..100_000], plain.len()).is_err(),
                "{codec:?}"
            );
            assert!(
                decompress(codec.id(), &compressed, plain.len()).unwrap() == plain,
                "{codec:?}"
            );
        }
    }

    #[test]
    fn snappy_has_the_frame_of_the_java_library() {
        let mut compressed = Vec::new();
        Codec::Snappy.compress(&vec![7; 40_000], &mut compressed);
        assert_eq!(compressed[..16], *SNAPPY_HEADER);
        let first = u32::from_be_bytes(compressed[16..20].try_into().unwrap()) as usize;
        assert_eq!(
            snap::raw::decompress_len(&compressed[20..20 + first]).unwrap(),
            32 * 1024
        );
        assert_eq!(
            snap::raw::decompress_len(&compressed[24 + first..]).unwrap(),
            40_000 - 32 * 1024
        );
    }

    #[test]
    fn snappy_is_also_read_without_that_frame() {
        let block = snap::raw::Encoder::new().compress_vec(&[7; 100]).unwrap();
        assert_eq!(
            (
                decompress(2, &block, 100).unwrap(),
                decompress(2, &block, 99).is_err()
            ),
            (vec![7; 100], true)
        );
    }

    #[test]
    fn lz4_frames_of_the_reference_encoder_are_read() {
        use lz4::liblz4::BlockChecksum;
        use lz4::{BlockMode, ContentChecksum};
        let plain = Vec::from_iter((0..60_000_u32).flat_map(|index| (index / 7).to_le_bytes()));
        for (mode, checksum, is_as_java) in [
            (BlockMode::Independent, ContentChecksum::NoChecksum, true),
            (BlockMode::Linked, ContentChecksum::ChecksumEnabled, false),
        ] {
            let mut builder = lz4::EncoderBuilder::new();
            let mut encoder = builder
                .block_mode(mode)
                .checksum(checksum)
                .block_checksum(BlockChecksum::NoBlockChecksum)
                .build(Vec::new())
                .unwrap();
            io::Write::write_all(&mut encoder, &plain).unwrap();
            let (frame, _) = encoder.finish();
            assert_eq!(frame.starts_with(&LZ4_HEADER), is_as_java);
            assert!(decompress(3, &frame, plain.len()).unwrap() == plain);
        }
    }

    #[test]
    fn lz4_has_the_flags_of_javas_frames() {
        let mut compressed = Vec::new();
        Codec::Lz4.compress(b"some bytes", &mut compressed);
        // Magic; version 1, independent blocks, no checksums, no size; blocks of 64 KiB.
        assert_eq!(compressed[..6], [0x04, 0x22, 0x4d, 0x18, 0b0110_0000, 0x40]);
        assert_eq!(compressed[compressed.len() - 4..], [0; 4], "end mark");
    }
}
