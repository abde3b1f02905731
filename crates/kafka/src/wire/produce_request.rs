//! Encodes Produce requests, versions 3 to 13, without copying large record batches.
//!
//! The codec crate is not used, because it copies every batch into the frame. The tests decode
//! every version with it.

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::messages::{ApiKey, ProduceRequest, RequestHeader};
use kafka_protocol::protocol::{Encodable, HeaderVersion, Message, StrBytes};

use crate::wire::frame::WireError;
use crate::wire::outgoing::OutgoingFrame;
use chaos_common::ids::{PartitionIndex, TopicId, TopicName};

/// From this version on Produce names topics by id (KIP-516).
pub(crate) const FIRST_PRODUCE_VERSION_WITH_TOPIC_IDS: i16 = 13;

/// From this version on lengths are compact and structures end with tagged fields (KIP-482).
const FIRST_FLEXIBLE_VERSION: i16 = 9;

/// Smaller batches are copied, which is cheaper than a separate buffer in the write.
const PIECE_BYTES_MIN: usize = 2_048;

/// One batch of a Produce request.
#[derive(Debug)]
pub(crate) struct ProduceBatch<'a> {
    /// Its topic.
    pub(crate) topic: &'a TopicName,
    /// The topic ID. If unknown, zero is sent and the broker responds with UNKNOWN_TOPIC_ID.
    pub(crate) topic_id: Option<TopicId>,
    /// Its partition.
    pub(crate) partition: PartitionIndex,
    /// The encoded batch.
    pub(crate) records: &'a Bytes,
}

/// Encodes a Produce request. Batches of the same topic must be adjacent.
///
/// # Errors
/// [`WireError::Encode`] for a version that does not exist, [`WireError::FrameLength`] for more
/// than a frame can hold.
pub(crate) fn encode_produce(
    correlation_id: i32,
    client_id: &StrBytes,
    version: i16,
    acks: i16,
    timeout_ms: i32,
    batches: &[ProduceBatch<'_>],
) -> Result<OutgoingFrame, WireError> {
    let failed = |reason: String| WireError::Encode {
        api: ApiKey::Produce,
        version,
        reason,
    };
    let versions = <ProduceRequest as Message>::VERSIONS;
    if version < versions.min || version > versions.max {
        return Err(failed(format!(
            "only versions {} to {} are supported",
            versions.min, versions.max
        )));
    }
    let mut writer = ProduceWriter {
        pieces: Vec::new(),
        buffer: BytesMut::with_capacity(256),
        is_flexible: version >= FIRST_FLEXIBLE_VERSION,
    };
    writer.buffer.put_i32(0);
    RequestHeader::default()
        .with_request_api_key(ApiKey::Produce as i16)
        .with_request_api_version(version)
        .with_correlation_id(correlation_id)
        .with_client_id(Some(client_id.clone()))
        .encode(&mut writer.buffer, ProduceRequest::header_version(version))
        .map_err(|error| failed(format!("{error:#}")))?;
    writer.body(version, acks, timeout_ms, batches);
    writer.finish()
}

/// Writes fields into `buffer` and inserts large batches as separate pieces.
struct ProduceWriter {
    pieces: Vec<Bytes>,
    buffer: BytesMut,
    is_flexible: bool,
}

impl ProduceWriter {
    fn body(&mut self, version: i16, acks: i16, timeout_ms: i32, batches: &[ProduceBatch<'_>]) {
        self.no_transactional_id();
        self.buffer.put_i16(acks);
        self.buffer.put_i32(timeout_ms);
        self.length(
            batches
                .chunk_by(|previous, next| previous.topic == next.topic)
                .count(),
        );
        for topic in batches.chunk_by(|previous, next| previous.topic == next.topic) {
            self.topic(version, topic);
        }
        self.end_of_structure();
    }

    fn topic(&mut self, version: i16, batches: &[ProduceBatch<'_>]) {
        let Some(first) = batches.first() else { return };
        if version >= FIRST_PRODUCE_VERSION_WITH_TOPIC_IDS {
            self.buffer.put_slice(
                first
                    .topic_id
                    .map_or_else(uuid::Uuid::nil, |id| id.0)
                    .as_bytes(),
            );
        } else {
            self.name(first.topic.as_str());
        }
        self.length(batches.len());
        for batch in batches {
            self.buffer.put_i32(batch.partition.0);
            self.length(batch.records.len());
            if batch.records.len() < PIECE_BYTES_MIN {
                self.buffer.put_slice(batch.records);
            } else {
                self.pieces.push(self.buffer.split().freeze());
                self.pieces.push(batch.records.clone());
            }
            self.end_of_structure();
        }
        self.end_of_structure();
    }

    fn no_transactional_id(&mut self) {
        if self.is_flexible {
            self.buffer.put_u8(0);
        } else {
            self.buffer.put_i16(-1);
        }
    }

    fn name(&mut self, name: &str) {
        if self.is_flexible {
            self.length(name.len());
        } else {
            // A topic's name has 249 characters at most.
            self.buffer
                .put_i16(i16::try_from(name.len()).unwrap_or(i16::MAX));
        }
        self.buffer.put_slice(name.as_bytes());
    }

    /// Writes the length of an array or byte field. A compact length is one higher, because 0 means
    /// null.
    fn length(&mut self, length: usize) {
        if !self.is_flexible {
            return self
                .buffer
                .put_i32(i32::try_from(length).unwrap_or(i32::MAX));
        }
        chaos_common::varint::encode(length as u64 + 1, |byte| self.buffer.put_u8(byte));
    }

    fn end_of_structure(&mut self) {
        if self.is_flexible {
            self.buffer.put_u8(0);
        }
    }

    /// The frame, with its length in front.
    fn finish(mut self) -> Result<OutgoingFrame, WireError> {
        let total: usize = self.pieces.iter().map(Bytes::len).sum::<usize>() + self.buffer.len();
        let length = i32::try_from(total - 4).map_err(|_| WireError::FrameLength(i32::MAX))?;
        // The length prefix is in the first piece, which holds the header and names but never a
        // batch. It is copied if its buffer is shared.
        let mut first = if self.pieces.is_empty() {
            self.buffer.split()
        } else {
            BytesMut::from(self.pieces.remove(0))
        };
        first[..4].copy_from_slice(&length.to_be_bytes());
        Ok(OutgoingFrame::new(
            [first.freeze()]
                .into_iter()
                .chain(self.pieces)
                .chain([self.buffer.freeze()]),
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Buf;
    use kafka_protocol::protocol::Decodable;

    fn read(frame: &OutgoingFrame, version: i16) -> (RequestHeader, ProduceRequest) {
        let mut bytes = frame.to_bytes();
        assert_eq!(
            bytes.get_i32(),
            i32::try_from(bytes.len()).unwrap(),
            "the length counts what follows"
        );
        let header =
            RequestHeader::decode(&mut bytes, ProduceRequest::header_version(version)).unwrap();
        let request = ProduceRequest::decode(&mut bytes, version).unwrap();
        assert!(
            bytes.is_empty(),
            "version {version}: {} bytes too many",
            bytes.len()
        );
        (header, request)
    }

    #[test]
    fn every_version_round_trips() {
        let orders = TopicName::from("orders");
        let other = TopicName::from("other");
        let id = TopicId(uuid::Uuid::from_u128(7));
        let records = [
            Bytes::from(vec![1; 10]),
            Bytes::from(vec![2; 5_000]),
            Bytes::from(vec![3; 200_000]),
            Bytes::from(vec![4; 61]),
        ];
        let batch = |topic, topic_id, partition, records| ProduceBatch {
            topic,
            topic_id,
            partition: PartitionIndex(partition),
            records,
        };
        let batches = [
            batch(&orders, Some(id), 0, &records[0]),
            batch(&orders, Some(id), 300, &records[1]),
            batch(&orders, Some(id), 2, &records[2]),
            batch(&other, None, 1, &records[3]),
        ];
        let client_id = StrBytes::from_static_str("a-client");
        for version in 3..=13 {
            let frame = encode_produce(42, &client_id, version, -1, 30_000, &batches).unwrap();
            let (header, request) = read(&frame, version);
            assert_eq!(
                (
                    header.correlation_id,
                    header.request_api_version,
                    header.client_id
                ),
                (42, version, Some(client_id.clone()))
            );
            assert_eq!(
                (request.acks, request.timeout_ms, request.transactional_id),
                (-1, 30_000, None)
            );
            let topics: Vec<_> = request
                .topic_data
                .iter()
                .map(|topic| (topic.name.0.to_string(), topic.topic_id))
                .collect();
            let expected = if version >= 13 {
                vec![(String::new(), id.0), (String::new(), uuid::Uuid::nil())]
            } else {
                vec![
                    ("orders".to_owned(), uuid::Uuid::nil()),
                    ("other".to_owned(), uuid::Uuid::nil()),
                ]
            };
            assert_eq!(topics, expected, "version {version}");
            let partitions = request
                .topic_data
                .iter()
                .flat_map(|topic| &topic.partition_data);
            let read: Vec<_> = partitions
                .map(|partition| (partition.index, partition.records.clone().unwrap()))
                .collect();
            let written: Vec<_> = batches
                .iter()
                .map(|batch| (batch.partition.0, batch.records.clone()))
                .collect();
            assert_eq!(read, written, "version {version}");
        }
    }

    #[test]
    fn a_large_batch_is_not_copied() {
        let orders = TopicName::from("orders");
        let records = Bytes::from(vec![9; PIECE_BYTES_MIN]);
        let batch = ProduceBatch {
            topic: &orders,
            topic_id: None,
            partition: PartitionIndex(0),
            records: &records,
        };
        let frame = encode_produce(1, &StrBytes::from_static_str("c"), 9, 1, 1, &[batch]).unwrap();
        let mut slices = [std::io::IoSlice::new(&[]); 4];
        assert_eq!(frame.fill(&mut slices), 3);
        assert_eq!(slices[1].as_ptr(), records.as_ptr());
    }

    #[test]
    fn an_unsupported_version_is_rejected() {
        for version in [2, 14] {
            let error =
                encode_produce(1, &StrBytes::from_static_str("c"), version, 1, 1, &[]).unwrap_err();
            assert!(
                error
                    .to_string()
                    .contains("only versions 3 to 13 are supported"),
                "{error}"
            );
        }
    }
}
