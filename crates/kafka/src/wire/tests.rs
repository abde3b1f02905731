//! Checks the layouts against the codec crate: both must consume every byte of frames generated
//! from the layouts.

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::messages::{
    ApiKey, DescribeTopicPartitionsRequest, MetadataRequest, ResponseHeader,
};
use kafka_protocol::protocol::{Decodable, HeaderVersion, Message, Request};
use proptest::prelude::*;
use rand::{Rng, RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::frame::{WireError, decode_response};
use super::layouts::layout_of;
use super::validate::{Field, FieldKind, check, is_flexible, since};

struct Generator {
    bytes: BytesMut,
    random: ChaCha8Rng,
    version: i16,
    is_flexible: bool,
}

impl Generator {
    fn fields(&mut self, fields: &[Field]) {
        let is_present = |field: &&Field| (field.since..=field.until).contains(&self.version);
        let (tagged, plain): (Vec<_>, Vec<_>) = fields
            .iter()
            .filter(is_present)
            .partition(|field| field.tag.is_some());
        for field in plain {
            self.value(&field.kind);
        }
        if self.is_flexible {
            self.varint(tagged.len() + 1);
            for field in tagged {
                let outer = std::mem::take(&mut self.bytes);
                self.value(&field.kind);
                let value = std::mem::replace(&mut self.bytes, outer);
                self.varint(field.tag.unwrap() as usize);
                self.varint(value.len());
                self.bytes.put_slice(&value);
            }
            // An unknown tag, which decoders must skip.
            self.varint(77);
            self.varint(3);
            self.bytes.put_slice(b"new");
        }
    }

    fn value(&mut self, kind: &FieldKind) {
        match kind {
            FieldKind::Fixed(bytes) => {
                let mut random = vec![0; *bytes];
                self.random.fill_bytes(&mut random);
                self.bytes.put_slice(&random);
            }
            FieldKind::Resource | FieldKind::ChangedResource => {
                self.bytes.put_u8(2);
                self.value(&FieldKind::Name);
            }
            FieldKind::TopicId => self.value(&FieldKind::Fixed(16)),
            FieldKind::Code => self.value(&FieldKind::Fixed(2)),
            FieldKind::Text
            | FieldKind::Name
            | FieldKind::Group
            | FieldKind::TransactionalId
            | FieldKind::Pattern
            | FieldKind::Message => {
                let length = self.random.random_range(0..6);
                self.length(length, 2);
                self.bytes.put_bytes(b'x', length);
            }
            FieldKind::Bytes => {
                let length = self.random.random_range(0..6);
                self.length(length, 4);
                self.bytes.put_bytes(b'x', length);
            }
            FieldKind::Array(element) => {
                let count = self.random.random_range(0..4);
                self.length(count, 4);
                for _ in 0..count {
                    self.value(element);
                }
            }
            FieldKind::Struct(fields) => self.fields(fields),
            FieldKind::Optional(fields) => {
                if self.random.random() {
                    self.bytes.put_i8(1);
                    self.fields(fields);
                } else {
                    self.bytes.put_i8(-1);
                }
            }
        }
    }

    /// `plain_bytes` is its width in versions that are not flexible.
    fn length(&mut self, length: usize, plain_bytes: usize) {
        if self.is_flexible {
            self.varint(length + 1);
        } else {
            self.bytes.put_uint(length as u64, plain_bytes);
        }
    }

    fn varint(&mut self, value: usize) {
        chaos_common::varint::encode(value as u64, |byte| self.bytes.put_u8(byte));
    }
}

fn generate<R: Request>(version: i16, seed: u64) -> Bytes {
    let api = ApiKey::try_from(R::KEY).unwrap();
    let mut generator = Generator {
        bytes: BytesMut::new(),
        random: ChaCha8Rng::seed_from_u64(seed),
        version,
        is_flexible: false,
    };
    generator.is_flexible = R::Response::header_version(version) > 0;
    generator.fields(&[since(0, FieldKind::Fixed(4))]);
    generator.is_flexible = is_flexible(api, version);
    generator.fields(layout_of(api).unwrap());
    generator.bytes.freeze()
}

/// Checks that a complete response is consumed fully, and that validation rejects every truncation.
fn check_response_layout<R: Request>(seed: u64) {
    let api = ApiKey::try_from(R::KEY).unwrap();
    for version in <R as Message>::VERSIONS.min..=<R as Message>::VERSIONS.max {
        let frame = generate::<R>(version, seed);
        let header_version = R::Response::header_version(version);
        decode_response::<R>(frame.clone(), version)
            .unwrap_or_else(|error| panic!("{error}: {frame:?}"));
        let mut rest = frame.clone();
        ResponseHeader::decode(&mut rest, header_version).unwrap();
        R::Response::decode(&mut rest, version).unwrap();
        assert!(
            rest.is_empty(),
            "{api:?} {version}: the codec leaves {} bytes",
            rest.len()
        );
        for cut in 0..frame.len() {
            assert!(
                check(&frame[..cut], api, version, header_version).is_err(),
                "{api:?} {version}: cut at {cut} of {frame:?}"
            );
        }
    }
}

/// The same for a request.
fn check_request_layout<R: Request>(seed: u64) {
    let api = ApiKey::try_from(R::KEY).unwrap();
    let layout = super::proxy_layouts::request_layout_of(api).unwrap();
    for version in <R as Message>::VERSIONS.min..=<R as Message>::VERSIONS.max {
        let mut generator = Generator {
            bytes: BytesMut::new(),
            random: ChaCha8Rng::seed_from_u64(seed),
            version,
            is_flexible: false,
        };
        generator.fields(&[since(0, FieldKind::Fixed(8)), since(0, FieldKind::Text)]);
        generator.is_flexible = R::header_version(version) > 1;
        generator.fields(&[]);
        generator.fields(layout);
        let frame = generator.bytes.freeze();
        let mut body = super::frame::request_body(&frame, api, version).unwrap();
        R::decode(&mut body, version).unwrap_or_else(|error| panic!("{api:?} {version}: {error}"));
        assert!(
            body.is_empty(),
            "{api:?} {version}: the codec leaves {} bytes",
            body.len()
        );
        for cut in 0..frame.len() {
            assert!(
                super::frame::request_body(&frame.slice(..cut), api, version).is_err(),
                "{api:?} {version}: cut at {cut}"
            );
        }
    }
}

fn check_both_layouts<R: Request>(seed: u64) {
    check_request_layout::<R>(seed);
    check_response_layout::<R>(seed);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]
    #[test]
    fn the_layouts_match_the_codec(seed in any::<u64>()) {
        use kafka_protocol::messages::*;
        check_both_layouts::<ApiVersionsRequest>(seed);
        check_both_layouts::<MetadataRequest>(seed);
        check_both_layouts::<ProduceRequest>(seed);
        check_both_layouts::<FetchRequest>(seed);
        check_both_layouts::<OffsetCommitRequest>(seed);
        check_both_layouts::<ListOffsetsRequest>(seed);
        check_both_layouts::<OffsetFetchRequest>(seed);
        check_both_layouts::<FindCoordinatorRequest>(seed);
        check_both_layouts::<JoinGroupRequest>(seed);
        check_both_layouts::<HeartbeatRequest>(seed);
        check_both_layouts::<LeaveGroupRequest>(seed);
        check_both_layouts::<SyncGroupRequest>(seed);
        check_both_layouts::<DescribeGroupsRequest>(seed);
        check_both_layouts::<DeleteGroupsRequest>(seed);
        check_both_layouts::<ConsumerGroupDescribeRequest>(seed);
        check_both_layouts::<CreateTopicsRequest>(seed);
        check_both_layouts::<DeleteTopicsRequest>(seed);
        check_both_layouts::<DeleteRecordsRequest>(seed);
        check_both_layouts::<CreatePartitionsRequest>(seed);
        check_both_layouts::<DescribeConfigsRequest>(seed);
        check_both_layouts::<IncrementalAlterConfigsRequest>(seed);
        check_both_layouts::<DescribeTopicPartitionsRequest>(seed);
        check_both_layouts::<InitProducerIdRequest>(seed);
        check_both_layouts::<OffsetForLeaderEpochRequest>(seed);
        check_both_layouts::<AddPartitionsToTxnRequest>(seed);
        check_both_layouts::<EndTxnRequest>(seed);
        check_both_layouts::<TxnOffsetCommitRequest>(seed);
        check_both_layouts::<ConsumerGroupHeartbeatRequest>(seed);
        check_both_layouts::<ShareFetchRequest>(seed);
        check_both_layouts::<ShareAcknowledgeRequest>(seed);
        check_request_layout::<AddOffsetsToTxnRequest>(seed);
        check_request_layout::<ShareGroupHeartbeatRequest>(seed);
        check_response_layout::<ListGroupsRequest>(seed);
        check_response_layout::<ListTransactionsRequest>(seed);
        check_response_layout::<DescribeClusterRequest>(seed);
        check_response_layout::<DescribeQuorumRequest>(seed);
        check_response_layout::<ElectLeadersRequest>(seed);
        check_response_layout::<AlterPartitionReassignmentsRequest>(seed);
        check_response_layout::<ListPartitionReassignmentsRequest>(seed);
        check_response_layout::<FetchSnapshotRequest>(seed);
        check_response_layout::<AlterUserScramCredentialsRequest>(seed);
        check_response_layout::<UpdateFeaturesRequest>(seed);
        check_response_layout::<CreateAclsRequest>(seed);
        check_response_layout::<AlterClientQuotasRequest>(seed);
        check_response_layout::<DescribeClientQuotasRequest>(seed);
        check_response_layout::<DeleteAclsRequest>(seed);
        check_response_layout::<DescribeAclsRequest>(seed);
        check_response_layout::<DescribeLogDirsRequest>(seed);
        check_response_layout::<SaslHandshakeRequest>(seed);
        check_response_layout::<SaslAuthenticateRequest>(seed);
    }
}

#[test]
fn a_nullable_structure_needs_a_valid_presence_byte() {
    let decode = |marker: u8| {
        let frame = [
            0, 0, 0, 1, 0, 0, 0, 0, 0, 1, marker, 2, b'x', 0, 0, 0, 3, 0, 0,
        ];
        decode_response::<DescribeTopicPartitionsRequest>(Bytes::copy_from_slice(&frame), 0)
    };
    assert_eq!(decode(1).unwrap().next_cursor.unwrap().partition_index, 3);
    let error = decode(2).unwrap_err();
    assert!(
        error
            .to_string()
            .contains("invalid marker byte 2, expected 1 (present) or 255 (null)"),
        "{error}"
    );
}

#[test]
fn a_count_beyond_the_available_bytes_is_rejected() {
    let rows: [(i16, &[u8], &str); 5] = [
        (
            8,
            &[0, 0, 0, 1, 0, 0, 0, 0, 0x7f, 0xff, 0xff, 0xff, 1, 2, 3],
            "an array declares 2147483647 elements, but only 3 bytes remain",
        ),
        (
            8,
            &[0, 0, 0, 1, 0, 0, 0, 0, 0x80, 0, 0, 0],
            "an array of length -2147483648",
        ),
        (
            12,
            &[0, 0, 0, 1, 0, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff, 0x0f],
            "an array declares 4294967294 elements, but only 0 bytes remain",
        ),
        (
            12,
            &[0, 0, 0, 1, 0, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff, 0x7f],
            "a number of more than 32 bits",
        ),
        (
            12,
            &[0, 0, 0, 1, 1, 9, 0x20, 0],
            "a tagged field declares 32 bytes, but only 1 remain",
        ),
    ];
    for (version, frame, expected) in rows {
        let error =
            decode_response::<MetadataRequest>(Bytes::copy_from_slice(frame), version).unwrap_err();
        assert!(
            matches!(&error, WireError::Decode { reason, .. } if reason == expected),
            "{error}"
        );
    }
}
