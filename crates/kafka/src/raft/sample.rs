//! Encodes metadata log records and batches for tests, as a controller does.

#![cfg_attr(not(test), allow(dead_code, reason = "other crates use only a part"))]

use std::collections::BTreeMap;

use bytes::{BufMut, Bytes};
use uuid::Uuid;

use super::record::{
    BrokerChange, BrokerRegistration, ControlRecord, ControllerRegistration, Endpoint,
    FeatureRange, MetadataRecord, PartitionChangeRecord, PartitionRecord,
};
use crate::wire::batch::BatchBuilder;
use crate::wire::headers::Headers;
use chaos_common::ids::{BrokerId, PartitionIndex, TopicId};

/// The tagged fields that `version` lacks must have their defaults.
pub(crate) fn value_of(record: &MetadataRecord, version: i16) -> Vec<u8> {
    let mut out = Writer::default();
    let mut body = Writer::default();
    let kind = body.body_of(record, version);
    body.end_struct();
    for number in [1, kind, version as u32] {
        out.varint(number);
    }
    [out.bytes, body.bytes].concat()
}

#[derive(Default)]
struct Writer {
    bytes: Vec<u8>,
    /// Tagged fields that are yet to be written.
    tagged: BTreeMap<u32, Vec<u8>>,
}

impl Writer {
    /// Returns the record type.
    fn body_of(&mut self, record: &MetadataRecord, version: i16) -> u32 {
        match record {
            MetadataRecord::RegisterBroker(record) => self.registration(record, version),
            MetadataRecord::UnregisterBroker {
                broker,
                broker_epoch,
            } => self.epoch_of(1, *broker, *broker_epoch),
            MetadataRecord::Topic { name, id } => {
                self.text(Some(name.as_str()));
                self.uuid(id.0);
                2
            }
            MetadataRecord::Partition(record) => self.partition(record, version),
            MetadataRecord::Config {
                resource_type,
                resource_name,
                name,
                value,
            } => {
                self.bytes.put_i8(*resource_type);
                self.text(Some(resource_name));
                self.text(Some(name));
                self.text(value.as_deref());
                4
            }
            MetadataRecord::PartitionChange(record) => self.partition_change(record),
            MetadataRecord::FenceBroker {
                broker,
                broker_epoch,
            } => self.epoch_of(7, *broker, *broker_epoch),
            MetadataRecord::UnfenceBroker {
                broker,
                broker_epoch,
            } => self.epoch_of(8, *broker, *broker_epoch),
            MetadataRecord::RemoveTopic { id } => {
                self.uuid(id.0);
                9
            }
            MetadataRecord::FeatureLevel { name, level } => {
                self.text(Some(name));
                self.bytes.put_i16(*level);
                12
            }
            MetadataRecord::BrokerRegistrationChange(record) => self.broker_change(record),
            MetadataRecord::NoOp => 20,
            MetadataRecord::BeginTransaction { name } => {
                self.tag(0, name.as_deref(), |out, name| out.text(Some(name)));
                23
            }
            MetadataRecord::EndTransaction => 24,
            MetadataRecord::AbortTransaction { reason } => {
                self.tag(0, reason.as_deref(), |out, reason| out.text(Some(reason)));
                25
            }
            MetadataRecord::RegisterController(record) => self.controller(record),
            MetadataRecord::ClearElr { topic } => {
                self.text(Some(topic));
                28
            }
            MetadataRecord::Other { api_key } => *api_key as u32,
        }
    }

    fn epoch_of(&mut self, kind: u32, broker: BrokerId, epoch: i64) -> u32 {
        self.bytes.put_i32(broker.0);
        self.bytes.put_i64(epoch);
        kind
    }

    fn registration(&mut self, record: &BrokerRegistration, version: i16) -> u32 {
        self.bytes.put_i32(record.broker.0);
        if version >= 2 {
            self.bytes.put_u8(record.is_migrating.into());
        }
        self.uuid(record.incarnation);
        self.bytes.put_i64(record.broker_epoch);
        self.endpoints(&record.endpoints);
        self.features(&record.features);
        self.text(record.rack.as_deref());
        self.bytes.put_u8(record.is_fenced.into());
        if version >= 1 {
            self.bytes.put_u8(record.in_controlled_shutdown.into());
        }
        self.tag(
            0,
            Some(&record.directories[..]).filter(|ids| !ids.is_empty()),
            Self::uuids,
        );
        self.tag(1, record.cordoned.as_deref(), Self::uuids);
        0
    }

    fn controller(&mut self, record: &ControllerRegistration) -> u32 {
        self.bytes.put_i32(record.controller.0);
        self.uuid(record.incarnation);
        self.bytes.put_u8(record.zk_migration_ready.into());
        self.endpoints(&record.endpoints);
        self.features(&record.features);
        27
    }

    fn broker_change(&mut self, record: &BrokerChange) -> u32 {
        self.tag(
            0,
            Some(record.fenced).filter(|value| *value != 0),
            |out, value| out.bytes.put_i8(value),
        );
        self.tag(
            1,
            Some(record.in_controlled_shutdown).filter(|value| *value != 0),
            |out, value| out.bytes.put_i8(value),
        );
        self.tag(
            2,
            Some(&record.directories[..]).filter(|ids| !ids.is_empty()),
            Self::uuids,
        );
        self.tag(3, record.cordoned.as_deref(), Self::uuids);
        self.epoch_of(17, record.broker, record.broker_epoch)
    }

    fn partition(&mut self, record: &PartitionRecord, version: i16) -> u32 {
        self.bytes.put_i32(record.partition.0);
        self.uuid(record.topic.0);
        for brokers in [
            &record.replicas,
            &record.isr,
            &record.removing,
            &record.adding,
        ] {
            self.brokers(brokers);
        }
        self.bytes.put_i32(record.leader.0);
        self.bytes.put_i32(record.leader_epoch);
        self.bytes.put_i32(record.partition_epoch);
        if version >= 1 {
            self.uuids(&record.directories);
        }
        self.tag(
            0,
            Some(record.recovery).filter(|value| *value != 0),
            |out, value| out.bytes.put_i8(value),
        );
        self.tag(1, record.elr.as_deref(), Self::brokers);
        self.tag(2, record.last_known_elr.as_deref(), Self::brokers);
        3
    }

    fn partition_change(&mut self, record: &PartitionChangeRecord) -> u32 {
        self.bytes.put_i32(record.partition.0);
        self.uuid(record.topic.0);
        self.tag(0, record.isr.as_deref(), Self::brokers);
        self.tag(1, record.leader, |out, leader| out.bytes.put_i32(leader.0));
        self.tag(2, record.replicas.as_deref(), Self::brokers);
        self.tag(3, record.removing.as_deref(), Self::brokers);
        self.tag(4, record.adding.as_deref(), Self::brokers);
        self.tag(5, record.recovery, |out, value| out.bytes.put_i8(value));
        self.tag(6, record.elr.as_deref(), Self::brokers);
        self.tag(7, record.last_known_elr.as_deref(), Self::brokers);
        self.tag(8, record.directories.as_deref(), Self::uuids);
        5
    }

    fn endpoints(&mut self, endpoints: &[Endpoint]) {
        self.varint(endpoints.len() as u32 + 1);
        for endpoint in endpoints {
            self.text(Some(&endpoint.name));
            self.text(Some(&endpoint.host));
            self.bytes.put_u16(endpoint.port);
            self.bytes.put_i16(endpoint.security_protocol);
            self.end_struct();
        }
    }

    fn features(&mut self, features: &[FeatureRange]) {
        self.varint(features.len() as u32 + 1);
        for feature in features {
            self.text(Some(&feature.name));
            self.bytes.put_i16(feature.min);
            self.bytes.put_i16(feature.max);
            self.end_struct();
        }
    }

    /// Adds a tagged field to the current structure, unless the value is `None`.
    fn tag<T>(&mut self, tag: u32, value: Option<T>, write: impl FnOnce(&mut Self, T)) {
        if let Some(value) = value {
            let mut field = Self::default();
            write(&mut field, value);
            self.tagged.insert(tag, field.bytes);
        }
    }

    fn end_struct(&mut self) {
        self.varint(self.tagged.len() as u32 + 1);
        for (tag, value) in std::mem::take(&mut self.tagged) {
            self.varint(tag);
            self.varint(value.len() as u32);
            self.bytes.put_slice(&value);
        }
        // An unknown tag, which decoders must skip.
        self.varint(77);
        self.varint(3);
        self.bytes.put_slice(b"new");
    }

    fn uuid(&mut self, id: Uuid) {
        self.bytes.put_slice(id.as_bytes());
    }

    fn uuids(&mut self, ids: &[Uuid]) {
        self.varint(ids.len() as u32 + 1);
        for id in ids {
            self.uuid(*id);
        }
    }

    fn brokers(&mut self, brokers: &[BrokerId]) {
        self.varint(brokers.len() as u32 + 1);
        for broker in brokers {
            self.bytes.put_i32(broker.0);
        }
    }

    fn text(&mut self, text: Option<&str>) {
        self.varint(text.map_or(0, |text| text.len() as u32 + 1));
        self.bytes.put_slice(text.unwrap_or_default().as_bytes());
    }

    fn varint(&mut self, value: u32) {
        chaos_common::varint::encode(value.into(), |byte| self.bytes.push(byte));
    }
}

/// Key and value of a control record.
pub(crate) fn control_of(record: &ControlRecord) -> (Vec<u8>, Vec<u8>) {
    let (kind, mut value) = match record {
        ControlRecord::LeaderChange { leader } => {
            (2_i16, [&[0, 0][..], &leader.0.to_be_bytes()].concat())
        }
        ControlRecord::SnapshotHeader {
            last_contained_timestamp_ms: at,
        } => (3, [&[0, 0][..], &at.to_be_bytes()].concat()),
        ControlRecord::SnapshotFooter => (4, vec![0, 0]),
        ControlRecord::KRaftVersion { level } => (5, [&[0, 0][..], &level.to_be_bytes()].concat()),
        ControlRecord::Voters => (6, vec![0, 0, 1]),
        ControlRecord::Other { kind } => (*kind, vec![]),
    };
    value.push(0);
    ([&[0, 0][..], &kind.to_be_bytes()].concat(), value)
}

pub(crate) fn batch(base_offset: i64, epoch: i32, records: &[MetadataRecord]) -> Bytes {
    let records: Vec<_> = records
        .iter()
        .map(|record| (None, value_of(record, newest(record))))
        .collect();
    batch_of(base_offset, epoch, false, &records)
}

pub(crate) fn control_batch(base_offset: i64, epoch: i32, record: &ControlRecord) -> Bytes {
    let (key, value) = control_of(record);
    batch_of(base_offset, epoch, true, &[(Some(key), value)])
}

pub(crate) const TIMESTAMP_MS: i64 = 1_700_000_000_000;

/// A producer's batch, with the header fields that only a controller sets.
fn batch_of(
    base_offset: i64,
    epoch: i32,
    is_control: bool,
    records: &[(Option<Vec<u8>>, Vec<u8>)],
) -> Bytes {
    let mut builder = BatchBuilder::new(usize::MAX, 0);
    assert!(records.iter().all(|(key, value)| builder.try_append(
        TIMESTAMP_MS,
        key.as_deref(),
        Some(value),
        Headers::default()
    )));
    let mut batch = builder.finish(None).to_vec();
    batch[..8].copy_from_slice(&base_offset.to_be_bytes());
    batch[12..16].copy_from_slice(&epoch.to_be_bytes());
    // The attributes are the first two bytes that the checksum covers.
    batch[22] = u8::from(is_control) << 5;
    let checksum = crc32c::crc32c(&batch[21..]);
    batch[17..21].copy_from_slice(&checksum.to_be_bytes());
    batch.into()
}

pub(crate) fn newest(record: &MetadataRecord) -> i16 {
    match record {
        MetadataRecord::RegisterBroker(_) => 4,
        MetadataRecord::BrokerRegistrationChange(_) => 3,
        MetadataRecord::Partition(_) | MetadataRecord::PartitionChange(_) => 2,
        _ => 0,
    }
}

pub fn topic_id(number: u128) -> TopicId {
    TopicId(Uuid::from_u128(number))
}

pub(crate) fn brokers<const COUNT: usize>(ids: [i32; COUNT]) -> Vec<BrokerId> {
    ids.map(BrokerId).to_vec()
}

pub(crate) fn topic(name: &str, number: u128) -> MetadataRecord {
    MetadataRecord::Topic {
        name: name.into(),
        id: topic_id(number),
    }
}

/// A partition on brokers 1 to 3, led by broker 1.
pub fn partition_record(number: u128, partition: i32) -> PartitionRecord {
    PartitionRecord {
        partition: PartitionIndex(partition),
        topic: topic_id(number),
        replicas: brokers([1, 2, 3]),
        isr: brokers([1, 2, 3]),
        removing: vec![],
        adding: vec![],
        leader: BrokerId(1),
        recovery: 0,
        leader_epoch: 0,
        partition_epoch: 0,
        directories: vec![],
        elr: None,
        last_known_elr: None,
    }
}

/// A record that changes a partition's leader.
pub(crate) fn leads(number: u128, partition: i32, leader: i32) -> MetadataRecord {
    let none = PartitionChangeRecord::of(topic_id(number), PartitionIndex(partition));
    MetadataRecord::PartitionChange(PartitionChangeRecord {
        leader: Some(BrokerId(leader)),
        ..none
    })
}

/// A broker's registration, fenced.
pub fn registration(broker: i32, broker_epoch: i64) -> BrokerRegistration {
    BrokerRegistration {
        broker: BrokerId(broker),
        is_migrating: false,
        incarnation: Uuid::from_u128(broker_epoch.unsigned_abs().into()),
        broker_epoch,
        endpoints: vec![Endpoint {
            name: "CLIENT".to_owned(),
            host: "broker".to_owned(),
            port: 9_092,
            security_protocol: 0,
        }],
        features: vec![FeatureRange {
            name: "metadata.version".to_owned(),
            min: 1,
            max: 27,
        }],
        rack: None,
        is_fenced: true,
        in_controlled_shutdown: false,
        directories: vec![Uuid::from_u128(9)],
        cordoned: None,
    }
}
