//! The floor: it fills the generator's records, checksums and writes them, and reads the responses.
//! It has no metadata, retries or metrics.

use std::io::{BufReader, Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Context;
use bytes::BufMut;
use chaos_common::clock::Clock;
use chaos_common::ids::ProducerIndex;
use chaos_load::payload::Payload;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::JoinSet;

use super::{Case, CaseArgs, RAMP, RECORD_BYTES, TOPIC};
use crate::measured::{Measurement, own_cpu_seconds};

/// As `max.in.flight.requests.per.connection`.
const IN_FLIGHT_MAX: u32 = 5;

/// The position of the batch in a request.
const BATCH_AT: usize = 40 + TOPIC.len();
/// Positions in a record batch.
pub(super) const BATCH_LENGTH_AT: usize = 8;
pub(super) const CRC_AT: usize = 17;
pub(super) const ATTRIBUTES_AT: usize = 21;
pub(super) const BATCH_HEADER_BYTES: usize = 61;

/// The length, attributes, deltas, null key, value length and header count, at their largest in a
/// batch of 1 MB.
const RECORD_OVERHEAD_BYTES: usize = 11;

pub(crate) fn run(args: &CaseArgs) -> anyhow::Result<Measurement> {
    let listeners: Vec<String> = args.bootstrap.split(',').map(str::to_owned).collect();
    let warm_up = args.case.warm_up();
    let duration = Duration::from_secs(args.seconds);
    match args.case {
        Case::Large => saturate(&listeners, 1_000_000, duration),
        Case::Small => saturate(&listeners, 16_384, duration),
        Case::Many => {
            tokio::runtime::Runtime::new()?.block_on(pace(listeners.into(), warm_up, duration))
        }
        _ => anyhow::bail!("this load has no floor"),
    }
}

/// Builds Produce requests of version 3, each with one batch, in one buffer.
pub(super) struct Requests {
    payload: Payload,
    sequence: u64,
    frame: Vec<u8>,
}

impl Requests {
    pub(super) fn new(producer: u32) -> Self {
        Self {
            payload: Payload::new(RECORD_BYTES as usize, "floor", ProducerIndex(producer), 1),
            sequence: 0,
            frame: Vec::new(),
        }
    }

    pub(super) fn next_batch(&mut self, records: u32) -> &[u8] {
        &self.next(0, records)[BATCH_AT..]
    }

    fn next(&mut self, partition: i32, records: u32) -> &[u8] {
        let frame = &mut self.frame;
        frame.clear();
        // The length; the API key and version; the correlation ID; no client or transactional ID;
        // acks=all; the timeout; one topic.
        frame.put_slice(&[
            0, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0, 0, 255, 255, 255, 255, 255, 255, 0, 0, 117, 48, 0, 0,
            0, 1,
        ]);
        frame.put_u16(TOPIC.len() as u16);
        frame.put_slice(TOPIC.as_bytes());
        frame.put_i32(1);
        frame.put_i32(partition);
        frame.put_u32(0);
        // The base offset, length and leader epoch; the magic byte; the CRC and attributes.
        frame.put_bytes(0, 16);
        frame.put_u8(2);
        frame.put_bytes(0, 6);
        frame.put_u32(records - 1);
        // The timestamps; no producer ID, epoch or sequence.
        frame.put_bytes(0, 16);
        frame.put_bytes(255, 14);
        frame.put_u32(records);
        for offset in 0..records {
            put_record(
                frame,
                offset,
                self.payload
                    .write(self.sequence, self.sequence.cast_signed()),
            );
            self.sequence += 1;
        }
        for length_at in [0, BATCH_AT - 4, BATCH_AT + BATCH_LENGTH_AT] {
            let length = (frame.len() - length_at - 4) as u32;
            frame[length_at..][..4].copy_from_slice(&length.to_be_bytes());
        }
        let crc = crc_fast::crc32_iscsi(&frame[BATCH_AT + ATTRIBUTES_AT..]);
        frame[BATCH_AT + CRC_AT..][..4].copy_from_slice(&crc.to_be_bytes());
        frame
    }
}

fn put_record(frame: &mut Vec<u8>, offset: u32, value: &[u8]) {
    let offset_bytes = 1 + usize::from(offset >= 64) + usize::from(offset >= 8_192);
    put_varint(frame, (6 + offset_bytes + value.len()) as u32);
    frame.extend_from_slice(&[0, 0]);
    put_varint(frame, offset);
    frame.push(1);
    put_varint(frame, value.len() as u32);
    frame.extend_from_slice(value);
    frame.push(0);
}

pub(super) fn put_varint(frame: &mut Vec<u8>, value: u32) {
    let mut zigzag = value << 1;
    while zigzag >= 0x80 {
        frame.push(zigzag as u8 | 0x80);
        zigzag >>= 7;
    }
    frame.push(zigzag as u8);
}

/// Sends full batches to each broker in turn.
fn saturate(
    listeners: &[String],
    batch_bytes: usize,
    duration: Duration,
) -> anyhow::Result<Measurement> {
    let records = ((batch_bytes - BATCH_HEADER_BYTES)
        / (RECORD_BYTES as usize + RECORD_OVERHEAD_BYTES)) as u32;
    let mut connections = listeners
        .iter()
        .map(|listener| Ok(BufReader::new(connect(listener)?)))
        .collect::<anyhow::Result<Vec<_>>>()?;
    let mut requests = Requests::new(0);
    let clock = Clock::real();
    let started = clock.now();
    let mut in_flight = 0;
    while clock.now().since(started) < duration {
        for (connection, partition) in connections.iter_mut().zip(0..) {
            if in_flight == IN_FLIGHT_MAX {
                read_response(connection)?;
            }
            connection
                .get_mut()
                .write_all(requests.next(partition, records))?;
        }
        in_flight = IN_FLIGHT_MAX.min(in_flight + 1);
    }
    for connection in &mut connections {
        for _ in 0..in_flight {
            read_response(connection)?;
        }
    }
    let seconds = clock.now().since(started).as_secs_f64();
    Ok(Measurement {
        records: requests.sequence,
        seconds,
        ..Measurement::default()
    }
    .with_own_usage())
}

fn connect(listener: &str) -> std::io::Result<TcpStream> {
    let stream = TcpStream::connect(listener)?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

fn read_response(connection: &mut impl Read) -> anyhow::Result<()> {
    let mut buffer = [0; 128];
    let mut length = [0; 4];
    connection.read_exact(&mut length)?;
    Ok(connection.read_exact(
        buffer
            .get_mut(..u32::from_be_bytes(length) as usize)
            .context("an unexpectedly long response")?,
    )?)
}

/// Runs the many producers, and measures the time after the warm-up.
async fn pace(
    listeners: Arc<[String]>,
    warm_up: Duration,
    duration: Duration,
) -> anyhow::Result<Measurement> {
    let acknowledged = Arc::new(AtomicU64::new(0));
    let mut producers: JoinSet<_> = (0..Case::MANY_PRODUCERS)
        .map(|index| produce(index, Arc::clone(&listeners), Arc::clone(&acknowledged)))
        .collect();
    tokio::time::sleep(warm_up).await;
    let cpu_before = own_cpu_seconds();
    acknowledged.store(0, Ordering::Relaxed);
    tokio::time::sleep(duration).await;
    if let Some(ended) = producers.try_join_next() {
        ended??;
    }
    let records = acknowledged.load(Ordering::Relaxed);
    Ok(Measurement {
        records,
        seconds: duration.as_secs_f64(),
        cpu_seconds: Some(own_cpu_seconds() - cpu_before),
        ..Measurement::default()
    })
}

/// Sends one record per second, to each broker in turn.
async fn produce(
    index: u32,
    listeners: Arc<[String]>,
    acknowledged: Arc<AtomicU64>,
) -> anyhow::Result<()> {
    tokio::time::sleep(RAMP * index / Case::MANY_PRODUCERS).await;
    let mut ticks = tokio::time::interval(Duration::from_secs(1));
    let mut connections = Vec::new();
    for listener in &*listeners {
        let connection = tokio::net::TcpStream::connect(listener).await?;
        connection.set_nodelay(true)?;
        connections.push(tokio::io::BufReader::with_capacity(128, connection));
    }
    let mut requests = Requests::new(index);
    let mut response = Vec::new();
    loop {
        for (connection, partition) in connections.iter_mut().zip(0..) {
            ticks.tick().await;
            connection.write_all(requests.next(partition, 1)).await?;
            response.resize(connection.read_u32().await? as usize, 0);
            connection.read_exact(&mut response).await?;
            acknowledged.fetch_add(1, Ordering::Relaxed);
        }
    }
}

#[test]
fn a_request_decodes_to_intact_records() {
    let frame = bytes::Bytes::copy_from_slice(&Requests::new(7).next(2, 9_000)[4..]);
    let request: kafka_protocol::messages::ProduceRequest =
        chaos_fake_broker::Call::decode(frame).unwrap().request();
    let data = &request.topic_data[0].partition_data[0];
    assert_eq!(
        (
            request.acks,
            request.topic_data[0].name.as_str(),
            data.index
        ),
        (-1, TOPIC, 2)
    );
    let records =
        kafka_protocol::records::RecordBatchDecoder::decode(&mut data.records.clone().unwrap())
            .unwrap()
            .records;
    assert_eq!(records.len(), 9_000);
    for record in records {
        let identity = chaos_load::payload::parse(&record.value.unwrap()).unwrap();
        assert_eq!(
            (identity.sequence, identity.is_intact),
            (Some(record.offset.unsigned_abs()), Some(true))
        );
    }
}
