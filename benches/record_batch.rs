//! Measures building a record batch: appending records, writing the header and CRC, and
//! compressing.

#![allow(clippy::unwrap_used, reason = "a benchmark may panic")]

use std::hint::black_box;

use chaos_kafka::wire::batch::{BatchBuilder, Packing};
use chaos_kafka::wire::compression::Codec;
use chaos_kafka::wire::headers::Headers;
use criterion::{BatchSize, Criterion, Throughput, criterion_group, criterion_main};

const VALUE: [u8; 100] = [7; 100];

/// The case name, the batch size in bytes and the number of records that fill it.
const SIZES: [(&str, usize, u64); 2] = [("16_KiB", 16_384, 145), ("1_MB", 1_000_000, 8_800)];

fn filled(limit_bytes: usize, records: u64) -> BatchBuilder {
    let mut batch = BatchBuilder::new(limit_bytes, limit_bytes);
    for index in 0..records {
        assert!(
            batch.try_append(
                index.cast_signed(),
                None,
                Some(black_box(&VALUE)),
                Headers::default()
            ),
            "{records} records fit into {limit_bytes} bytes"
        );
    }
    batch
}

fn write(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("record_batch/write");
    for (name, limit_bytes, records) in SIZES {
        group.throughput(Throughput::Elements(records));
        group.bench_function(name, |bench| bench.iter(|| filled(limit_bytes, records)));
    }
    group.finish();
}

fn finish(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("record_batch/finish_with_crc");
    for (name, limit_bytes, records) in SIZES {
        group.throughput(Throughput::Bytes(
            filled(limit_bytes, records).bytes() as u64
        ));
        group.bench_function(name, |bench| {
            bench.iter_batched(
                || filled(limit_bytes, records),
                |batch| batch.finish(None),
                BatchSize::LargeInput,
            );
        });
    }
    group.finish();
}

/// Builds a 16 KiB batch of JSON orders, which have a realistic compression ratio.
fn orders(codec: Codec) -> BatchBuilder {
    let mut batch = BatchBuilder::new(16_384, 16_384);
    batch.pack_with(Packing {
        codec,
        expected_ratio: 1.0,
    });
    let order = |index: u64| {
        let random = index.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        format!(
            r#"{{"order":{index:08},"customer":"{random:016x}","amount":{:05},"currency":"EUR","state":"new"}}"#,
            random % 100_000
        )
    };
    assert!(
        (0..100).all(|index| batch.try_append(
            index as i64,
            None,
            Some(order(index).as_bytes()),
            Headers::default()
        )),
        "100 orders fit into 16 KiB"
    );
    batch
}

fn compress(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("record_batch/compress_and_finish");
    let codecs = [
        ("gzip_6", Codec::Gzip { level: 6 }),
        ("snappy", Codec::Snappy),
        ("lz4", Codec::Lz4),
        #[cfg(feature = "zstd")]
        ("zstd_3", Codec::Zstd { level: 3 }),
    ];
    for (name, codec) in codecs {
        group.throughput(Throughput::Bytes(orders(codec).plain_bytes() as u64));
        group.bench_function(name, |bench| {
            bench.iter_batched(
                || orders(codec),
                |batch| batch.finish(None),
                BatchSize::LargeInput,
            );
        });
    }
    group.finish();
}

criterion_group!(benches, write, finish, compress);
criterion_main!(benches);
