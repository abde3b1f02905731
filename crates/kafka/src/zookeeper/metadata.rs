//! The decoded znodes of a cluster. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use uuid::Uuid;

use super::ReadError;
use super::path::ZnodePath;
use crate::raft::image::{Broker, ConfigResource, Image, Partition, Topic};
use chaos_common::ids::{BrokerId, LeaderEpoch, PartitionIndex, TopicId, TopicName};
use chaos_common::ordering::CollectTree;

/// The values of properties whose names contain one of these are never kept.
const SECRET_NAMES: [&str; 4] = ["password", "jaas", "secret", ".key"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ZnodeWrite {
    pub(crate) zxid: i64,
    /// By the clock of ZooKeeper's leader.
    pub unix_ms: i64,
}

#[derive(Clone, Debug)]
pub(super) struct Znode {
    pub(super) data: Vec<u8>,
    pub(super) created_zxid: i64,
    pub(super) version: i32,
    pub(super) write: ZnodeWrite,
}

/// The dynamic properties of a topic or broker.
type Config = (BTreeMap<String, String>, ZnodeWrite);

/// A snapshot of the cluster's znodes. Clones share unchanged topics.
#[derive(Clone, Debug, Default)]
pub struct Metadata {
    pub cluster_id: Option<String>,
    pub(super) controller: Option<(BrokerId, ZnodeWrite)>,
    pub controller_epoch: Option<LeaderEpoch>,
    /// The brokers that have a session. A broker's epoch is the zxid that created its znode.
    pub(super) brokers: BTreeMap<BrokerId, (Broker, ZnodeWrite)>,
    pub(super) topics: BTreeMap<TopicName, Arc<TopicZnodes>>,
    pub(super) configs: BTreeMap<ConfigResource, Arc<Config>>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct TopicZnodes {
    assignment: Option<Assignment>,
    states: BTreeMap<PartitionIndex, (StateJson, i32, ZnodeWrite)>,
    /// Brokers forget a topic before its znodes are removed, so it counts as deleted from this
    /// marker on.
    pub(super) deletion: Option<ZnodeWrite>,
}

#[derive(Clone, Debug)]
struct Assignment {
    /// Topics have none with an `inter.broker.protocol.version` below 2.8.
    id: Option<TopicId>,
    json: TopicJson,
    created_zxid: i64,
    write: ZnodeWrite,
}

#[derive(Clone, Debug, Deserialize)]
struct TopicJson {
    topic_id: Option<String>,
    partitions: BTreeMap<i32, Vec<BrokerId>>,
    #[serde(default)]
    adding_replicas: BTreeMap<i32, Vec<BrokerId>>,
    #[serde(default)]
    removing_replicas: BTreeMap<i32, Vec<BrokerId>>,
}

#[derive(Clone, Debug, Deserialize)]
struct StateJson {
    leader: BrokerId,
    leader_epoch: LeaderEpoch,
    isr: Vec<BrokerId>,
    #[serde(default)]
    leader_recovery_state: i8,
}

#[derive(Deserialize)]
struct ClusterJson {
    id: String,
}

#[derive(Deserialize)]
struct ControllerJson {
    brokerid: BrokerId,
}

#[derive(Deserialize)]
struct BrokerJson {
    rack: Option<String>,
}

#[derive(Deserialize)]
struct ConfigJson {
    config: BTreeMap<String, String>,
}

impl TopicZnodes {
    /// Its ID and the write of its assignment, unless it is deleted or has no ID.
    pub(super) fn id(&self) -> Option<(TopicId, ZnodeWrite)> {
        let assignment = self
            .assignment
            .as_ref()
            .filter(|_| self.deletion.is_none())?;
        Some((assignment.id?, assignment.write))
    }

    /// The partitions of its assignment.
    pub(super) fn indexes(&self) -> impl Iterator<Item = PartitionIndex> {
        self.assignment.iter().flat_map(|assignment| {
            assignment
                .json
                .partitions
                .keys()
                .copied()
                .map(PartitionIndex)
        })
    }

    /// A partition, once the controller has written its state. The version of that znode is the
    /// partition epoch.
    pub(super) fn partition(&self, index: PartitionIndex) -> Option<(Partition, ZnodeWrite)> {
        let Assignment {
            json,
            created_zxid,
            write: assigned,
            ..
        } = self.assignment.as_ref()?;
        // An older state belongs to a deleted topic of the same name.
        let (state, version, write) = self
            .states
            .get(&index)
            .filter(|(_, _, write)| write.zxid > *created_zxid)?;
        let partition = Partition {
            leader: (state.leader.0 >= 0).then_some(state.leader),
            leader_epoch: state.leader_epoch,
            partition_epoch: *version,
            replicas: json.partitions.get(&index.0)?.clone(),
            adding: json
                .adding_replicas
                .get(&index.0)
                .cloned()
                .unwrap_or_default(),
            removing: json
                .removing_replicas
                .get(&index.0)
                .cloned()
                .unwrap_or_default(),
            isr: state.isr.clone(),
            elr: Vec::new(),
            last_known_elr: Vec::new(),
            is_recovering: state.leader_recovery_state == 1,
        };
        Some((partition, *write.max(assigned)))
    }
}

impl Metadata {
    /// The broker that owns `/controller`. A dead one keeps it until its session expires.
    pub fn controller(&self) -> Option<BrokerId> {
        self.controller.map(|(id, _)| id)
    }

    pub fn is_registered(&self, broker: BrokerId) -> bool {
        self.brokers.contains_key(&broker)
    }

    /// Applies a znode's content. `None` means that it does not exist.
    pub(super) fn set(&mut self, path: &ZnodePath, znode: Option<&Znode>) -> Result<(), ReadError> {
        self.decode(path, znode)
            .map_err(|reason| ReadError::Malformed {
                path: path.to_string(),
                reason,
            })
    }

    fn decode(&mut self, path: &ZnodePath, znode: Option<&Znode>) -> Result<(), String> {
        match path {
            ZnodePath::ClusterId => {
                self.cluster_id = json::<ClusterJson>(znode)?.map(|(json, _)| json.id);
            }
            ZnodePath::Controller => {
                self.controller = json::<ControllerJson>(znode)?
                    .map(|(json, znode)| (json.brokerid, znode.write));
            }
            ZnodePath::ControllerEpoch => {
                self.controller_epoch = json(znode)?.map(|(epoch, _)| epoch);
            }
            ZnodePath::Broker(id) => {
                let broker = json(znode)?.map(|(BrokerJson { rack }, znode)| {
                    (broker(*id, znode.created_zxid, rack), znode.write)
                });
                put(&mut self.brokers, *id, broker);
            }
            ZnodePath::Topic(name) => {
                let assignment = json(znode)?
                    .map(|(json, znode)| assignment(json, znode))
                    .transpose()?;
                self.edit(name, |topic| topic.assignment = assignment);
            }
            ZnodePath::State(name, index) => {
                let state = json(znode)?.map(|(json, znode)| (json, znode.version, znode.write));
                self.edit(name, |topic| put(&mut topic.states, *index, state));
            }
            ZnodePath::Deletion(name) => self.edit(name, |topic| {
                topic.deletion = znode.map(|znode| znode.write);
            }),
            ZnodePath::Config(resource) => {
                let properties = json(znode.filter(|znode| !znode.data.is_empty()))?.map(
                    |(ConfigJson { mut config }, znode)| {
                        config
                            .retain(|name, _| !SECRET_NAMES.iter().any(|part| name.contains(part)));
                        Arc::new((config, znode.write))
                    },
                );
                put(&mut self.configs, resource.clone(), properties);
            }
        }
        Ok(())
    }

    fn edit(&mut self, name: &TopicName, edit: impl FnOnce(&mut TopicZnodes)) {
        let topic = Arc::make_mut(self.topics.entry(name.clone()).or_default());
        edit(topic);
        if topic.assignment.is_none() && topic.states.is_empty() && topic.deletion.is_none() {
            self.topics.remove(name);
        }
    }

    /// Brokers and topics as a metadata log would hold them. A broker that has replicas but no
    /// session is fenced, with epoch -1.
    pub fn image(&self) -> Image {
        let mut image = Image::default();
        let mut replicas = BTreeSet::new();
        for (name, topic) in &self.topics {
            let Some((id, _)) = topic.id() else { continue };
            let partitions: BTreeMap<_, _> = topic
                .indexes()
                .filter_map(|index| Some((index, topic.partition(index)?.0)))
                .collect_tree();
            replicas.extend(
                partitions
                    .values()
                    .flat_map(|partition| partition.replicas.iter().copied()),
            );
            image.insert_topic(
                id,
                Topic {
                    name: name.clone(),
                    partitions,
                },
            );
        }
        let absent = replicas.into_iter().filter(|id| !self.is_registered(*id));
        let absent = absent.map(|id| Broker {
            is_fenced: true,
            ..broker(id, -1, None)
        });
        image.brokers = self
            .brokers
            .values()
            .map(|(broker, _)| broker.clone())
            .chain(absent)
            .map(|broker| (broker.id, broker))
            .collect_tree();
        image
    }
}

/// The error omits serde's message, which can quote the znode's content.
fn json<T: DeserializeOwned>(znode: Option<&Znode>) -> Result<Option<(T, &Znode)>, String> {
    let Some(znode) = znode else { return Ok(None) };
    let value = serde_json::from_slice(&znode.data)
        .map_err(|error| format!("unexpected content at column {}", error.column()))?;
    Ok(Some((value, znode)))
}

fn put<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>) {
    match value {
        Some(value) => map.insert(key, value),
        None => map.remove(&key),
    };
}

fn assignment(json: TopicJson, znode: &Znode) -> Result<Assignment, String> {
    let decoded = |text: &str| {
        Some(TopicId(
            Uuid::from_slice(&URL_SAFE_NO_PAD.decode(text).ok()?).ok()?,
        ))
    };
    let id = json
        .topic_id
        .as_deref()
        .map(|text| decoded(text).ok_or("`topic_id` is not a UUID in base64"))
        .transpose()?;
    Ok(Assignment {
        id,
        json,
        created_zxid: znode.created_zxid,
        write: znode.write,
    })
}

fn broker(id: BrokerId, epoch: i64, rack: Option<String>) -> Broker {
    Broker {
        id,
        epoch,
        incarnation: Uuid::nil(),
        is_fenced: false,
        in_controlled_shutdown: false,
        rack,
    }
}
