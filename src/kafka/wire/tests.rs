//! Checks the layouts against the codec crate: both must consume every byte of frames generated from the layouts.

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterUserScramCredentialsRequest, ApiKey, ApiVersionsRequest, ConsumerGroupDescribeRequest,
    CreateAclsRequest, CreatePartitionsRequest, CreateTopicsRequest, DeleteAclsRequest, DeleteGroupsRequest, DeleteRecordsRequest,
    DeleteTopicsRequest, DescribeAclsRequest, DescribeClusterRequest, DescribeConfigsRequest, DescribeGroupsRequest,
    DescribeLogDirsRequest, DescribeQuorumRequest, DescribeTopicPartitionsRequest, ElectLeadersRequest, FetchRequest, FetchSnapshotRequest,
    FindCoordinatorRequest, IncrementalAlterConfigsRequest, InitProducerIdRequest, ListGroupsRequest, ListOffsetsRequest,
    ListPartitionReassignmentsRequest, MetadataRequest, OffsetCommitRequest, OffsetFetchRequest, ProduceRequest, ResponseHeader,
    SaslAuthenticateRequest, SaslHandshakeRequest, UpdateFeaturesRequest,
};
use kafka_protocol::protocol::{Decodable, HeaderVersion, Message, Request};
use proptest::prelude::*;
use rand::{Rng, RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::frame::{WireError, decode_response};
use super::layouts::layout_of;
use super::shape::{Field, Kind, check};

/// Generates random bytes for a layout.
struct Grower {
    bytes: BytesMut,
    random: ChaCha8Rng,
    version: i16,
    is_flexible: bool,
}

impl Grower {
    fn fields(&mut self, fields: &[Field]) {
        let is_there = |field: &&Field| (field.since..=field.until).contains(&self.version);
        let (tagged, plain): (Vec<_>, Vec<_>) = fields.iter().filter(is_there).partition(|field| field.tag.is_some());
        plain.into_iter().for_each(|field| self.value(&field.kind));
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

    fn value(&mut self, kind: &Kind) {
        match kind {
            Kind::Fixed(bytes) => {
                let mut random = vec![0; *bytes];
                self.random.fill_bytes(&mut random);
                self.bytes.put_slice(&random);
            }
            Kind::Resource => {
                self.bytes.put_u8(2);
                self.value(&Kind::Name);
            }
            Kind::Text | Kind::Name | Kind::Pattern => {
                let length = self.random.random_range(0..6);
                if self.is_flexible {
                    self.varint(length + 1);
                } else {
                    self.bytes.put_i16(i16::try_from(length).unwrap());
                }
                self.bytes.put_bytes(b'x', length);
            }
            Kind::Bytes => {
                let length = self.random.random_range(0..6);
                if self.is_flexible {
                    self.varint(length + 1);
                } else {
                    self.bytes.put_i32(i32::try_from(length).unwrap());
                }
                self.bytes.put_bytes(b'x', length);
            }
            Kind::Array(element) => {
                let count = self.random.random_range(0..4);
                if self.is_flexible {
                    self.varint(count + 1);
                } else {
                    self.bytes.put_i32(i32::try_from(count).unwrap());
                }
                (0..count).for_each(|_| self.value(element));
            }
            Kind::Struct(fields) => self.fields(fields),
            Kind::Optional(fields) => {
                if self.random.random() {
                    self.bytes.put_i8(1);
                    self.fields(fields);
                } else {
                    self.bytes.put_i8(-1);
                }
            }
        }
    }

    fn varint(&mut self, mut value: usize) {
        while value >= 0x80 {
            self.bytes.put_u8((value & 0x7f) as u8 | 0x80);
            value >>= 7;
        }
        self.bytes.put_u8(value as u8);
    }
}

fn grow<R: Request>(version: i16, seed: u64) -> Bytes {
    let layout = layout_of(ApiKey::try_from(R::KEY).unwrap()).unwrap();
    let is_flexible = R::Response::header_version(version) > 0;
    let mut grower = Grower { bytes: BytesMut::new(), random: ChaCha8Rng::seed_from_u64(seed), version, is_flexible };
    grower.fields(&[super::shape::since(0, Kind::Fixed(4))]);
    grower.is_flexible = version >= layout.flexible_since;
    grower.fields(layout.fields);
    grower.bytes.freeze()
}

/// Checks that a complete response is consumed fully, and that validation rejects every truncation.
fn reads_alike<R: Request>(seed: u64) {
    let api = ApiKey::try_from(R::KEY).unwrap();
    for version in <R as Message>::VERSIONS.min..=<R as Message>::VERSIONS.max {
        let frame = grow::<R>(version, seed);
        let header_version = R::Response::header_version(version);
        decode_response::<R>(frame.clone(), version).unwrap_or_else(|error| panic!("{error}: {frame:?}"));
        let mut rest = frame.clone();
        ResponseHeader::decode(&mut rest, header_version).unwrap();
        R::Response::decode(&mut rest, version).unwrap();
        assert!(rest.is_empty(), "{api:?} {version}: the codec leaves {} bytes", rest.len());
        for cut in 0..frame.len() {
            assert!(check(&frame[..cut], api, version, header_version).is_err(), "{api:?} {version}: cut at {cut} of {frame:?}");
        }
    }
}

/// The same for a request.
fn reads_request_alike<R: Request>(seed: u64) {
    let api = ApiKey::try_from(R::KEY).unwrap();
    let layout = super::proxy_layouts::request_layout_of(api).unwrap();
    for version in <R as Message>::VERSIONS.min..=<R as Message>::VERSIONS.max {
        let mut grower = Grower { bytes: BytesMut::new(), random: ChaCha8Rng::seed_from_u64(seed), version, is_flexible: false };
        grower.fields(&[super::shape::since(0, Kind::Fixed(8)), super::shape::since(0, Kind::Text)]);
        grower.is_flexible = R::header_version(version) > 1;
        grower.fields(&[]);
        grower.fields(layout.fields);
        let frame = grower.bytes.freeze();
        let mut body = super::frame::request_body(&frame, api, version).unwrap();
        R::decode(&mut body, version).unwrap_or_else(|error| panic!("{api:?} {version}: {error}"));
        assert!(body.is_empty(), "{api:?} {version}: the codec leaves {} bytes", body.len());
        for cut in 0..frame.len() {
            assert!(super::frame::request_body(&frame.slice(..cut), api, version).is_err(), "{api:?} {version}: cut at {cut}");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]
    #[test]
    fn the_proxys_layouts_are_the_codecs(seed in any::<u64>()) {
        use kafka_protocol::messages::*;
        reads_request_alike::<ApiVersionsRequest>(seed);
        reads_request_alike::<MetadataRequest>(seed);
        reads_request_alike::<ProduceRequest>(seed);
        reads_request_alike::<FetchRequest>(seed);
        reads_request_alike::<OffsetCommitRequest>(seed);
        reads_request_alike::<ListOffsetsRequest>(seed);
        reads_request_alike::<OffsetFetchRequest>(seed);
        reads_request_alike::<FindCoordinatorRequest>(seed);
        reads_request_alike::<JoinGroupRequest>(seed);
        reads_request_alike::<HeartbeatRequest>(seed);
        reads_request_alike::<LeaveGroupRequest>(seed);
        reads_request_alike::<SyncGroupRequest>(seed);
        reads_request_alike::<DescribeGroupsRequest>(seed);
        reads_request_alike::<DeleteGroupsRequest>(seed);
        reads_request_alike::<ConsumerGroupDescribeRequest>(seed);
        reads_request_alike::<CreateTopicsRequest>(seed);
        reads_request_alike::<DeleteTopicsRequest>(seed);
        reads_request_alike::<DeleteRecordsRequest>(seed);
        reads_request_alike::<CreatePartitionsRequest>(seed);
        reads_request_alike::<DescribeConfigsRequest>(seed);
        reads_request_alike::<IncrementalAlterConfigsRequest>(seed);
        reads_request_alike::<DescribeTopicPartitionsRequest>(seed);
        reads_request_alike::<InitProducerIdRequest>(seed);
        reads_request_alike::<OffsetForLeaderEpochRequest>(seed);
        reads_request_alike::<AddPartitionsToTxnRequest>(seed);
        reads_request_alike::<AddOffsetsToTxnRequest>(seed);
        reads_request_alike::<EndTxnRequest>(seed);
        reads_request_alike::<TxnOffsetCommitRequest>(seed);
        reads_request_alike::<ConsumerGroupHeartbeatRequest>(seed);
        reads_request_alike::<ShareGroupHeartbeatRequest>(seed);
        reads_request_alike::<ShareFetchRequest>(seed);
        reads_request_alike::<ShareAcknowledgeRequest>(seed);
        reads_alike::<LeaveGroupRequest>(seed);
        reads_alike::<OffsetForLeaderEpochRequest>(seed);
        reads_alike::<AddPartitionsToTxnRequest>(seed);
        reads_alike::<TxnOffsetCommitRequest>(seed);
        reads_alike::<JoinGroupRequest>(seed);
        reads_alike::<SyncGroupRequest>(seed);
        reads_alike::<HeartbeatRequest>(seed);
        reads_alike::<ConsumerGroupHeartbeatRequest>(seed);
        reads_alike::<EndTxnRequest>(seed);
        reads_alike::<ShareFetchRequest>(seed);
        reads_alike::<ShareAcknowledgeRequest>(seed);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]
    #[test]
    fn the_layouts_are_the_codecs(seed in any::<u64>()) {
        reads_alike::<ApiVersionsRequest>(seed);
        reads_alike::<MetadataRequest>(seed);
        reads_alike::<ProduceRequest>(seed);
        reads_alike::<InitProducerIdRequest>(seed);
        reads_alike::<CreateTopicsRequest>(seed);
        reads_alike::<DeleteRecordsRequest>(seed);
        reads_alike::<FindCoordinatorRequest>(seed);
        reads_alike::<DescribeGroupsRequest>(seed);
        reads_alike::<ConsumerGroupDescribeRequest>(seed);
        reads_alike::<OffsetFetchRequest>(seed);
        reads_alike::<OffsetCommitRequest>(seed);
        reads_alike::<ListGroupsRequest>(seed);
        reads_alike::<DeleteGroupsRequest>(seed);
        reads_alike::<DeleteTopicsRequest>(seed);
        reads_alike::<CreatePartitionsRequest>(seed);
        reads_alike::<DescribeClusterRequest>(seed);
        reads_alike::<DescribeQuorumRequest>(seed);
        reads_alike::<ListOffsetsRequest>(seed);
        reads_alike::<DescribeTopicPartitionsRequest>(seed);
        reads_alike::<ElectLeadersRequest>(seed);
        reads_alike::<AlterPartitionReassignmentsRequest>(seed);
        reads_alike::<ListPartitionReassignmentsRequest>(seed);
        reads_alike::<DescribeConfigsRequest>(seed);
        reads_alike::<IncrementalAlterConfigsRequest>(seed);
        reads_alike::<FetchRequest>(seed);
        reads_alike::<FetchSnapshotRequest>(seed);
        reads_alike::<AlterUserScramCredentialsRequest>(seed);
        reads_alike::<UpdateFeaturesRequest>(seed);
        reads_alike::<CreateAclsRequest>(seed);
        reads_alike::<DeleteAclsRequest>(seed);
        reads_alike::<DescribeAclsRequest>(seed);
        reads_alike::<DescribeLogDirsRequest>(seed);
        reads_alike::<SaslHandshakeRequest>(seed);
        reads_alike::<SaslAuthenticateRequest>(seed);
    }
}

#[test]
fn what_may_be_left_out_says_whether_it_is_there() {
    let answer = |there: u8| {
        let frame = [0, 0, 0, 1, 0, 0, 0, 0, 0, 1, there, 2, b'x', 0, 0, 0, 3, 0, 0];
        decode_response::<DescribeTopicPartitionsRequest>(Bytes::copy_from_slice(&frame), 0)
    };
    assert_eq!(answer(1).unwrap().next_cursor.unwrap().partition_index, 3);
    let error = answer(2).unwrap_err();
    assert!(error.to_string().contains("invalid marker byte 2, expected 1 (present) or 255 (null)"), "{error}");
}

#[test]
fn a_count_that_no_bytes_bear_out_is_refused_in_words() {
    let rows: [(i16, &[u8], &str); 5] = [
        (8, &[0, 0, 0, 1, 0, 0, 0, 0, 0x7f, 0xff, 0xff, 0xff, 1, 2, 3], "an array declares 2147483647 elements, but only 3 bytes remain"),
        (8, &[0, 0, 0, 1, 0, 0, 0, 0, 0x80, 0, 0, 0], "an array of length -2147483648"),
        (12, &[0, 0, 0, 1, 0, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff, 0x0f], "an array declares 4294967294 elements, but only 0 bytes remain"),
        (12, &[0, 0, 0, 1, 0, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff, 0x7f], "a number of more than 32 bits"),
        (12, &[0, 0, 0, 1, 1, 9, 0x20, 0], "a tagged field declares 32 bytes, but only 1 remain"),
    ];
    for (version, frame, words) in rows {
        let error = decode_response::<MetadataRequest>(Bytes::copy_from_slice(frame), version).unwrap_err();
        assert!(matches!(&error, WireError::Decode { reason, .. } if reason == words), "{error}");
    }
}
