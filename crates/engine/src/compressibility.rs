//! Finds how much of a value must be random for a group's batches to compress by the planned ratio.
//!
//! A formula would miss the record headers and the codec's own costs, so this compresses sample
//! batches and bisects.

use std::collections::BTreeMap;

use chaos_common::ids::ProducerIndex;
use chaos_common::ordering::Tree;
use chaos_kafka::core::config::ProducerConfig;
use chaos_kafka::wire::batch::{BatchBuilder, Packing};
use chaos_kafka::wire::compression::Codec;
use chaos_kafka::wire::headers::Headers;
use chaos_load::keys::Keys;
use chaos_load::payload::Payload;
use chaos_load::seed::{Purpose, producer_seed_u64};
use chaos_model::ProducerSpec;

/// Larger samples give the same ratio, and take longer.
const SAMPLE_BYTES_MAX: usize = 128 << 10;
const BISECTIONS: u32 = 10;
/// A ratio that is off by more than this share is reported.
const ERROR_MAX: f64 = 0.05;

#[derive(Clone, Copy, Debug)]
struct Calibration {
    random_share: f64,
    /// The ratio of the sample at that share.
    ratio: f64,
}

/// The share of each value's filler that must be random for the group's compression ratio.
pub(super) fn random_share(group: &ProducerSpec) -> f64 {
    calibrate(group).map_or(1.0, |found| found.random_share)
}

/// `None` if the plan asks for no ratio.
fn calibrate(group: &ProducerSpec) -> Option<Calibration> {
    let wanted = group.profile.compression_ratio?;
    let (codec, batch_bytes) = settings(group);
    // A producer fills a batch until its compressed size is `batch.size`.
    let plain_bytes = ((batch_bytes as f64 / wanted.max(0.01)) as usize).min(SAMPLE_BYTES_MAX);
    let ratio = |random_share| sample_ratio(group, random_share, codec, plain_bytes);
    let mut low = 0.0_f64;
    let mut high = 1.0;
    for _ in 0..BISECTIONS {
        let middle = low.midpoint(high);
        *(if ratio(middle) < wanted {
            &mut low
        } else {
            &mut high
        }) = middle;
    }
    Some(Calibration {
        random_share: high,
        ratio: ratio(high),
    })
}

pub(super) fn warning(group: &ProducerSpec) -> Option<String> {
    let wanted = group.profile.compression_ratio?;
    let Calibration { ratio, .. } = calibrate(group)?;
    let text = format!(
        "records of this size cannot have a `compression-ratio` of {wanted}; the nearest is \
         {ratio:.2}"
    );
    ((ratio - wanted).abs() > ERROR_MAX * wanted).then_some(text)
}

/// The group's codec and `batch.size`. Without a codec, the ratio is that of lz4.
fn settings(group: &ProducerSpec) -> (Codec, usize) {
    let is_relevant = |name: &str| name.starts_with("compression.") || name == "batch.size";
    let relevant = BTreeMap::of(
        group
            .config
            .clone()
            .into_iter()
            .filter(|(name, _)| is_relevant(name)),
    );
    // The engines accept a few levels that the native producer lacks. The level hardly changes the
    // ratio of these values.
    let without_level = || {
        BTreeMap::of(
            relevant
                .clone()
                .into_iter()
                .filter(|(name, _)| !name.ends_with(".level")),
        )
    };
    let config = ProducerConfig::from_properties(&relevant)
        .or_else(|_| ProducerConfig::from_properties(&without_level()));
    let config = config.unwrap_or_default();
    (config.compression.unwrap_or(Codec::Lz4), config.batch_bytes)
}

fn sample_ratio(group: &ProducerSpec, random_share: f64, codec: Codec, plain_bytes: usize) -> f64 {
    let capped = |bytes: usize| bytes.min(SAMPLE_BYTES_MAX);
    let payload = Payload::new(
        capped(group.record.size_bytes),
        &group.name,
        ProducerIndex(0),
        producer_seed_u64(0, &group.name, ProducerIndex(0), Purpose::Payload),
    );
    let mut payload = payload.varied(group.profile.max_size_bytes.map(capped), random_share);
    let mut keys = group
        .record
        .keys
        .map(|count| Keys::new(count, 0).with_hot_key(group.profile.hot_key_ratio.unwrap_or(0.0)));
    let mut batch = BatchBuilder::new(usize::MAX / 2, plain_bytes);
    let mut sequence = 0;
    while sequence == 0 || batch.plain_bytes() < plain_bytes {
        // Records of one batch are due at nearly the same time.
        batch.try_append(
            0,
            keys.as_mut().map(|keys| keys.key(sequence)),
            Some(payload.write(sequence, (sequence * 10).cast_signed())),
            Headers::default(),
        );
        sequence += 1;
    }
    let before = batch.plain_bytes();
    batch.pack_with(Packing {
        codec,
        expected_ratio: 1.0,
    });
    batch.finish(None).len() as f64 / before as f64
}

#[test]
fn other_records_compress_by_the_ratio_that_was_asked_for() {
    for (codec, name) in [
        (Codec::Lz4, "lz4"),
        (Codec::Snappy, "snappy"),
        (Codec::Gzip { level: 6 }, "gzip"),
    ] {
        let mut group = super::fixtures::group();
        group.record.size_bytes = 1_000;
        group.config = [("compression.type".to_owned(), name.to_owned())].into();
        let with_ratio = |ratio| {
            let mut group = group.clone();
            group.profile.compression_ratio = Some(ratio);
            group
        };
        let share = random_share(&with_ratio(0.3));
        let mut payload = Payload::new(1_000, "other", ProducerIndex(5), 0x5bd1_e995_9e37_79b9)
            .varied(None, share);
        let plain: Vec<u8> = (500..550)
            .flat_map(|sequence| payload.write(sequence, 7).to_vec())
            .collect();
        let mut compressed = Vec::new();
        codec.compress(&plain, &mut compressed);
        let ratio = compressed.len() as f64 / plain.len() as f64;
        assert!((0.27..0.33).contains(&ratio), "{name}: {ratio}");
        assert_eq!(
            [0.3, 0.001].map(|ratio| warning(&with_ratio(ratio)).is_some()),
            [false, true],
            "{name}"
        );
    }
}
