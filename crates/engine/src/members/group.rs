//! A running consumer group: the settings of its members, and the actions that steps apply to them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};

use super::supervisor::{Reply, Supervisor};
use super::tracker::GroupTracker;
use chaos_common::clock::{Clock, Moment};
use chaos_common::ordering::CollectTree;
use chaos_config::properties::consumer_config;
use chaos_kafka::net::security::Secret;
use chaos_member::control::{Act, ActError, Confirmation, Members};
use chaos_member::launch::Launcher;
use chaos_member::protocol::Settings;
use chaos_model::GroupSpec;
use chaos_recording::groups::ProcessState;

const ACTS_MAX: usize = 16;

#[derive(Debug)]
pub(super) struct Group {
    pub(super) spec: GroupSpec,
    /// The `group.id`, which is the name in the plan with the prefix.
    pub(super) id: String,
    /// The run's prefix for groups and transactional IDs.
    pub(super) prefix: String,
    /// Whether a transactional client writes to its topics.
    pub(super) has_transactions: bool,
    pub(super) launcher: Launcher,
    /// Bootstrap servers and security, under the property names of the members' client library.
    pub(super) connection: Vec<(&'static str, Secret)>,
    pub(super) clock: Clock,
    pub(super) runtime: Handle,
    pub(super) tracker: Mutex<GroupTracker>,
    /// By member.
    pub(super) supervisors: Mutex<BTreeMap<u32, mpsc::Sender<(Act, Reply)>>>,
    pub(super) size: AtomicU32,
}

impl Group {
    pub(super) fn tracker(&self) -> MutexGuard<'_, GroupTracker> {
        self.tracker.lock()
    }

    /// The settings of one member's process. Its producer is used only if the group copies its
    /// records to an `output` topic.
    pub(super) fn settings(&self, member: u32) -> Settings {
        let GroupSpec {
            name,
            topics,
            process,
            on_assign,
            commit,
            output,
            transaction,
            ..
        } = self.spec.clone();
        // The proxy finds a connection's group in its client ID.
        let client = format!("{name}-{member}");
        let with_connection = |properties: Vec<(&str, String)>| {
            let shared = self
                .connection
                .iter()
                .map(|(key, value)| (*key, value.expose().to_owned()))
                .chain([("client.id", client.clone())]);
            shared
                .chain(properties)
                .map(|(key, value)| (key.to_owned(), value))
                .collect_tree::<BTreeMap<_, _>>()
        };
        let mut consumer = with_connection(vec![("group.id", self.id.clone())]);
        consumer.extend(consumer_config::member_properties(&self.spec, member));
        let mut producer = vec![("enable.idempotence", "true".to_owned())];
        if let Some(spec) = transaction {
            producer.extend([
                ("transactional.id", format!("{}{client}", self.prefix)),
                (
                    "transaction.timeout.ms",
                    spec.timeout.as_millis().to_string(),
                ),
            ]);
        }
        Settings {
            group: name,
            topics,
            process,
            on_assign,
            commit,
            output,
            transaction,
            consumer,
            producer: with_connection(producer),
        }
    }

    fn live_members(&self) -> Vec<u32> {
        self.tracker()
            .processes
            .iter()
            .filter(|process| process.state != ProcessState::Exited)
            .map(|process| process.member)
            .collect()
    }

    /// Paused members are killed.
    pub(super) async fn stop_all(self: &Arc<Self>, grace: Duration) {
        let stop = |member| {
            Arc::clone(self)
                .act(member, Act::Stop(grace))
                .or_else(|_| Arc::clone(self).act(member, Act::Kill))
                .ok()
        };
        join_all(self.live_members().into_iter().filter_map(stop)).await;
    }
}

impl Members for Group {
    fn id(&self) -> Option<String> {
        Some(self.id.clone())
    }

    fn transactional_id(&self, member: u32) -> Option<String> {
        Some(format!("{}{}-{member}", self.prefix, self.spec.name))
    }

    fn act(self: Arc<Self>, member: u32, act: Act) -> Result<Confirmation, ActError> {
        use ProcessState::*;
        let (reply, replied) = oneshot::channel();
        let mut tracker = self.tracker();
        let current = tracker
            .process_of(member)
            .map(|process| (process, tracker.processes[process].state));
        let no_op = |state: &str| {
            ActError::NoOp(format!("member `{}/{member}` is {state}", self.spec.name))
        };
        if let Some((process, state)) = current.filter(|(_, state)| *state != Exited) {
            let next = match (act, state) {
                (Act::Kill, _) => Killed,
                (Act::Stop(_), Starting | Running) => Stopping,
                (Act::Pause, Starting | Running) => Paused,
                (Act::Unpause, Paused) => Running,
                _ => return Err(no_op(&format!("{state:?}").to_lowercase())),
            };
            let sent = self.supervisors.lock()[&member].try_send((act, reply));
            sent.map_err(|_| {
                ActError::Failed(
                    "the member is exiting or has not reacted to earlier steps".to_owned(),
                )
            })?;
            tracker.set_state(self.clock.now(), process, next);
        } else if act == Act::Start {
            let (tx, acts) = mpsc::channel(ACTS_MAX);
            let process = tracker.add_process(self.clock.now(), member);
            self.supervisors.lock().insert(member, tx);
            self.runtime
                .spawn(Supervisor::new(Arc::clone(&self), member, process, reply).run(acts));
        } else {
            return Err(no_op("not running"));
        }
        Ok(Box::pin(async {
            replied
                .await
                .unwrap_or_else(|_| Err("the member exited first".to_owned()))
                .map_err(ActError::Failed)
        }))
    }

    fn resize(&self, size: u32) -> (u32, Vec<u32>) {
        (self.size.swap(size, Ordering::Relaxed), self.live_members())
    }

    fn stable_since(&self, since: Moment) -> Result<(), String> {
        self.tracker().stable_since(since)
    }
}
