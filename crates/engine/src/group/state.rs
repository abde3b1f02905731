//! State shared by a group's senders: the schedule, the clients and the end time.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::compressibility;
use crate::generator::Generator;
use crate::group::client::{Client, ClientFactory, ClientStatus};
use crate::recorder::client::{ClientRecorder, Unserved};
use crate::recorder::second::{ClientMetrics, ClientSnapshot};
use crate::recorder::{GroupRecorder, SenderProgress, mark};
use crate::{EngineContext, schedule};
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{ProducerIndex, TopicName};
use chaos_load::arrivals::DueTimes;
use chaos_load::content::Content;
use chaos_load::seed::{Purpose, producer_seed_u64};
use chaos_model::ProducerSpec;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stop {
    /// No record is due at or after it.
    pub(crate) end: Moment,
    /// Records that are due but not yet sent are abandoned.
    pub(crate) give_up: bool,
}

#[derive(derive_more::Debug)]
#[debug("Group({spec:?})")]
pub(crate) struct Group<M: ClientFactory> {
    pub(crate) spec: ProducerSpec,
    /// The share of each value's filler that is random.
    pub(crate) random_share: f64,
    pub(crate) clock: Clock,
    pub(crate) recorder: Arc<GroupRecorder>,
    pub(crate) generator: Arc<Generator>,
    /// `None` for binary values.
    pub(crate) content: Option<Arc<Content>>,
    pub(crate) is_load_test: bool,
    pub(crate) seed: u64,
    /// First moment at which a record may be due.
    pub(crate) active_from: Moment,
    pub(crate) stop: watch::Sender<Stop>,
    pub(crate) senders: Arc<[Arc<SenderProgress>]>,
    factory: M,
    clients: Box<[ClientSlot<M::Client>]>,
    is_closed: AtomicBool,
}

/// Holds a client once its first record is due.
type ClientSlot<C> = Mutex<Option<CreatedClient<C>>>;

#[derive(Clone, Debug)]
pub(crate) struct CreatedClient<C> {
    pub(crate) client: C,
    pub(crate) recorder: Arc<ClientRecorder>,
}

impl<M: ClientFactory> Group<M> {
    pub(crate) fn new(spec: &ProducerSpec, context: &EngineContext, factory: M) -> Self {
        let end = spec
            .active
            .until
            .map_or(Moment(u64::MAX), |until| context.load_start + until);
        let (stop, _) = watch::channel(Stop {
            end,
            give_up: false,
        });
        let senders = schedule::senders(spec, context.share.of(&spec.name, spec.count));
        Self {
            spec: spec.clone(),
            random_share: compressibility::random_share(spec),
            clock: context.clock.clone(),
            recorder: Arc::new(GroupRecorder::new(
                spec,
                context.events.clone(),
                Arc::clone(&context.ledger),
                M::SUPPORTED,
            )),
            generator: Arc::clone(&context.generator),
            content: context.contents.get(&spec.name).cloned(),
            is_load_test: context.is_load_test,
            seed: context.seed,
            active_from: context.load_start + spec.active.from,
            stop,
            senders,
            factory,
            clients: (0..schedule::clients(spec))
                .map(|_| Mutex::new(None))
                .collect(),
            is_closed: AtomicBool::new(false),
        }
    }

    /// Due times of a producer, from `active_from` on; `None`: the load has no schedule.
    pub(crate) fn due_times(&self, producer: ProducerIndex) -> Option<DueTimes> {
        schedule::due_times(&self.spec, self.seed, producer)
    }

    /// When a producer may start.
    pub(crate) fn start_of(&self, producer: ProducerIndex) -> Moment {
        self.active_from + Duration::from_micros(schedule::start_us(&self.spec, producer))
    }

    /// A sender's client, created on first use.
    pub(crate) fn client_of(&self, sender: &SenderProgress) -> CreatedClient<M::Client> {
        let mut slot = self.clients[sender.client].lock();
        slot.get_or_insert_with(|| self.create_client(sender.client))
            .clone()
    }

    fn create_client(&self, index: usize) -> CreatedClient<M::Client> {
        let per_client = schedule::senders_per_client(&self.spec);
        let first = index as u32 * per_client;
        let senders = per_client.min(self.spec.count - first);
        let seed = producer_seed_u64(
            self.seed,
            &self.spec.name,
            ProducerIndex(first),
            Purpose::Client,
        );
        let recorder = ClientRecorder::new(
            Arc::clone(&self.recorder),
            ProducerIndex(first),
            senders,
            self.clock.now(),
        );
        let recorder = Arc::new(recorder);
        let client = self.factory.create(
            &format!("{}-{index}", self.spec.name),
            seed,
            Arc::clone(&recorder),
        );
        CreatedClient { client, recorder }
    }

    /// The clients created so far, with their indexes in the group.
    pub(crate) fn created(&self) -> Vec<(usize, CreatedClient<M::Client>)> {
        self.clients
            .iter()
            .enumerate()
            .filter_map(|(index, slot)| Some((index, slot.lock().clone()?)))
            .collect()
    }

    pub(crate) fn snapshots(&self) -> Vec<ClientSnapshot> {
        let snapshot = |(index, created): (usize, CreatedClient<M::Client>)| ClientSnapshot {
            index,
            metrics: self.metrics(created.client.view()),
            recorder: created.recorder,
        };
        self.created().into_iter().map(snapshot).collect()
    }

    fn metrics(&self, view: ClientStatus) -> ClientMetrics {
        self.recorder.observe(view.observed);
        let waiting = view
            .unserved
            .into_iter()
            .filter_map(|(topic, partition, oldest)| {
                let topic = self.recorder.topic_index(&topic)?;
                Some(Unserved {
                    slot: mark::slot(oldest),
                    topic,
                    partition,
                    due: mark::due(oldest),
                })
            });
        ClientMetrics {
            metadata_age: view.metadata_age,
            // A client that needs only some of the group's topics does not lack the others.
            cached: view
                .partition_counts
                .filter(|_| self.spec.profile.per_topic.is_none())
                .map(|counts| self.by_topic_index(&counts)),
            throttle_ms: view.throttle_ms,
            busy_us: view.busy_us,
            buffer_free_bytes: view.buffer_free_bytes,
            waiting: waiting.collect(),
            waiting_requests: view.waiting_requests,
            held_by_leader: view.held_by_leader,
        }
    }

    /// Partition counts in the order of the group's topics; 0 for missing topics.
    fn by_topic_index(&self, counts: &[(TopicName, u32)]) -> Vec<u32> {
        let mut cached = vec![0; self.spec.topics.len()];
        for (topic, partitions) in counts {
            if let Some(entry) = self
                .recorder
                .topic_index(topic)
                .and_then(|index| cached.get_mut(index))
            {
                *entry = *partitions;
            }
        }
        cached
    }

    /// Closes all clients, so that every accepted record has an outcome.
    pub(crate) async fn close(&self, timeout: Duration) {
        join_all(
            self.created()
                .iter()
                .map(|(_, created)| created.client.close(timeout)),
        )
        .await;
        self.is_closed.store(true, Ordering::Release);
    }

    /// Moves the end to `end`, if that is earlier.
    pub(crate) fn stop_at(&self, end: Moment) {
        self.stop.send_if_modified(|stop| {
            let earlier = end < stop.end;
            stop.end = stop.end.min(end);
            earlier
        });
    }

    /// Abandons the records that are due but not yet sent.
    pub(crate) fn give_up(&self) {
        self.stop.send_modify(|stop| stop.give_up = true);
    }
}

impl<M: ClientFactory> Drop for Group<M> {
    /// Clients run in their own tasks, so a group that is dropped early must close them.
    fn drop(&mut self) {
        let Ok(runtime) = tokio::runtime::Handle::try_current() else {
            return;
        };
        if !self.is_closed.load(Ordering::Acquire) {
            for (_, created) in self.created() {
                runtime.spawn(async move { created.client.close(Duration::ZERO).await });
            }
        }
    }
}
