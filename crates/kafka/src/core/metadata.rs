//! The metadata state machine: when to request an update, for which topics, and which parts of a
//! response to accept.
//!
//! It has no sockets or clock. It behaves like Java's `Metadata` and `ProducerMetadata` (4.3.0),
//! including two surprises: a full update requested while another is in flight is lost, and both
//! failures and successes delay the next request by one backoff.

use std::sync::Arc;
use std::time::Duration;

use rand::Rng;
use rand::seq::SliceRandom;
use rustc_hash::FxHashMap;

use crate::core::backoff::ExponentialBackoff;
use crate::core::config::ProducerConfig;
use crate::core::interest::TopicInterest;
use crate::event::UpdateReason;
use crate::wire::error::ErrorCode;
use crate::wire::producer_messages::{DecodedMetadata, DecodedPartition, DecodedTopic};
use chaos_common::clock::Moment;
use chaos_common::ids::{
    BrokerId, HostPort, LeaderEpoch, PartitionIndex, TopicId, TopicName, TopicPartition,
    UpdateVersion,
};
use chaos_common::sorted_map::SortedMap;
use chaos_metadata::{PartitionView, Snapshot, TopicMap, TopicView, ViewPool};

/// From this version of Metadata on, leader epochs can be trusted (earlier ones are affected by
/// KAFKA-10183 and KIP-497).
const FIRST_VERSION_WITH_TRUSTED_EPOCHS: i16 = 9;

/// A producer's metadata and its refresh state.
#[derive(Debug)]
pub struct MetadataMachine {
    bootstrap: Vec<HostPort>,
    age_max: Duration,
    backoff: ExponentialBackoff,
    snapshot: Arc<Snapshot>,
    pub(super) views: ViewPool,
    interest: TopicInterest,
    update_version: UpdateVersion,
    /// Increases with each request for new topics. A response to an older request leaves the
    /// partial update pending.
    request_version: u64,
    /// The last response or failed attempt. `None` (Java: 0) allows the next request immediately.
    last_refresh: Option<Moment>,
    last_successful_refresh: Option<Moment>,
    failed_attempts: u32,
    equivalent_responses: u32,
    need_full: Option<UpdateReason>,
    need_partial: bool,
    /// Highest accepted epoch per partition; outlives the snapshot.
    seen_epochs: FxHashMap<TopicName, SortedMap<PartitionIndex, LeaderEpoch>>,
    errors: FxHashMap<TopicName, ErrorCode>,
    /// Invalid or unauthorized topics (17, 29). They stay here if a partial response does not
    /// include them.
    rejected: FxHashMap<TopicName, ErrorCode>,
    /// The errors in `rejected` that a waiting `send` has not taken yet.
    recoverable: FxHashMap<TopicName, ErrorCode>,
}

/// A Metadata request, with the state needed to process its response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdateRequest {
    /// The topics to request; if empty, only the brokers.
    pub(crate) topics: Vec<TopicName>,
    /// Whether it covers all topics of interest rather than only new ones.
    pub full: bool,
    /// Why the update is needed.
    pub(crate) reason: UpdateReason,
    request_version: u64,
}

/// The result of processing a Metadata response.
#[derive(Debug)]
pub enum Accepted {
    /// There is a new snapshot. Wake the waiters after publishing it.
    Updated {
        /// The previous snapshot.
        previous: Arc<Snapshot>,
        /// Reasons for another update, from errors in the response.
        raised: Vec<UpdateReason>,
    },
    /// The broker list was empty: a failed attempt.
    Empty,
    /// The broker requires the client to return to its bootstrap list. Nothing was changed.
    RebootstrapRequired,
}

impl MetadataMachine {
    /// The state of a new client: version 1, with a full update due immediately.
    #[must_use]
    pub fn new(config: &ProducerConfig, bootstrap: Vec<HostPort>) -> Self {
        let mut machine = Self {
            bootstrap,
            age_max: config.metadata_age_max,
            backoff: ExponentialBackoff::new(config.retry_backoff, config.retry_backoff_max),
            snapshot: Arc::new(Snapshot::default()),
            views: ViewPool::default(),
            interest: TopicInterest::new(config.metadata_idle_max),
            update_version: UpdateVersion(0),
            request_version: 0,
            last_refresh: None,
            last_successful_refresh: None,
            failed_attempts: 0,
            equivalent_responses: 0,
            need_full: None,
            need_partial: false,
            seen_epochs: FxHashMap::default(),
            errors: FxHashMap::default(),
            rejected: FxHashMap::default(),
            recoverable: FxHashMap::default(),
        };
        machine.reset_to_bootstrap(UpdateReason::Start);
        machine
    }

    fn reset_to_bootstrap(&mut self, reason: UpdateReason) {
        self.update_version.0 += 1;
        self.snapshot = Arc::new(Snapshot::bootstrap(&self.bootstrap, self.update_version));
        self.rejected.clear();
        self.need_full = Some(reason);
    }

    /// Forgets the cluster and goes back to the bootstrap list (KIP-899). Topics of interest,
    /// epochs and backoff stay.
    pub(crate) fn rebootstrap(&mut self) {
        self.reset_to_bootstrap(UpdateReason::Rebootstrap);
    }

    /// The current metadata.
    pub(crate) fn snapshot(&self) -> &Arc<Snapshot> {
        &self.snapshot
    }

    /// The client's count of updates.
    pub(crate) fn update_version(&self) -> UpdateVersion {
        self.update_version
    }

    /// The time of the last accepted full response, from which `metadata-age` counts.
    pub(crate) fn last_successful_refresh(&self) -> Option<Moment> {
        self.last_successful_refresh
    }

    /// Requests a full update without shortening the backoff. Returns the version that the update
    /// will exceed.
    pub(crate) fn request_update(&mut self, reason: UpdateReason) -> UpdateVersion {
        self.need_full.get_or_insert(reason);
        self.update_version
    }

    fn request_update_for_new_topics(&mut self) -> UpdateVersion {
        self.last_refresh = None;
        self.need_partial = true;
        self.equivalent_responses = 0;
        self.request_version += 1;
        self.update_version
    }

    /// Requests an update for this topic: a partial one if no response has included it yet,
    /// otherwise a full one.
    pub(crate) fn request_update_for_topic(&mut self, topic: &TopicName) -> UpdateVersion {
        if self.interest.is_new(topic) {
            self.request_update_for_new_topics()
        } else {
            self.request_update(UpdateReason::NewTopic)
        }
    }

    /// Notes the use of a topic. Requests an update and returns true if the topic is new.
    #[inline]
    pub fn add_topic(&mut self, topic: &TopicName, now: Moment) -> bool {
        let is_new = self.interest.add(topic, now);
        if is_new {
            self.request_update_for_new_topics();
        }
        is_new
    }

    /// Whether the snapshot's age alone calls for an update.
    fn is_expired(&self, now: Moment) -> bool {
        self.last_successful_refresh
            .is_none_or(|last| now >= last + self.age_max)
    }

    /// Time until the next request is due; zero means now. Java: `timeToNextUpdate`.
    ///
    /// As in Java, each call draws new jitter, so the wait ends with the first draw that returns
    /// zero.
    pub(crate) fn time_to_next_update(&mut self, now: Moment, random: &mut impl Rng) -> Duration {
        let to_expire = if self.need_full.is_some() || self.need_partial {
            Duration::ZERO
        } else {
            self.last_successful_refresh
                .map_or(Duration::ZERO, |last| (last + self.age_max).since(now))
        };
        if self.is_expired(now) {
            self.equivalent_responses = 0;
        }
        to_expire.max(self.time_to_allow_update(now, random))
    }

    fn time_to_allow_update(&self, now: Moment, random: &mut impl Rng) -> Duration {
        let Some(last) = self.last_refresh else {
            return Duration::ZERO;
        };
        let attempts_wait = self
            .backoff
            .wait(self.failed_attempts.saturating_sub(1), random);
        let no_progress_wait = match self.equivalent_responses {
            0 => Duration::ZERO,
            count => self.backoff.wait(count - 1, random),
        };
        (last + attempts_wait.max(no_progress_wait)).since(now)
    }

    /// The next request. It is partial only if no full update is pending and the metadata has not
    /// expired.
    #[must_use]
    pub fn next_request(&self, now: Moment) -> UpdateRequest {
        let full = self.need_full.is_some() || self.is_expired(now);
        let reason = match self.need_full {
            Some(reason) => reason,
            None if self.need_partial => UpdateReason::NewTopic,
            None => UpdateReason::Age,
        };
        let topics = if full {
            self.interest.all()
        } else {
            self.interest.unanswered()
        };
        UpdateRequest {
            topics,
            full,
            reason,
            request_version: self.request_version,
        }
    }

    /// Records a failed attempt: no response, or one without brokers.
    pub(crate) fn failed_update(&mut self, now: Moment) {
        self.last_refresh = Some(now);
        self.failed_attempts += 1;
        self.equivalent_responses = 0;
    }

    /// Processes the response to `request`. `rebootstrap_allowed`: the recovery strategy honours
    /// REBOOTSTRAP_REQUIRED.
    pub fn accept(
        &mut self,
        request: &UpdateRequest,
        response: DecodedMetadata,
        now: Moment,
        rebootstrap_allowed: bool,
        random: &mut impl Rng,
    ) -> Accepted {
        if rebootstrap_allowed && response.error == Some(ErrorCode::REBOOTSTRAP_REQUIRED) {
            return Accepted::RebootstrapRequired;
        }
        if response.brokers.is_empty() {
            self.failed_update(now);
            return Accepted::Empty;
        }
        self.need_partial = request.request_version < self.request_version;
        self.last_refresh = Some(now);
        self.failed_attempts = 0;
        self.update_version.0 += 1;
        if request.full {
            self.need_full = None;
            self.last_successful_refresh = Some(now);
        }
        self.equivalent_responses += 1;
        let previous = Arc::clone(&self.snapshot);
        let raised = self.apply_topics(request.full, response, now, random);
        Accepted::Updated { previous, raised }
    }

    fn apply_topics(
        &mut self,
        full: bool,
        response: DecodedMetadata,
        now: Moment,
        random: &mut impl Rng,
    ) -> Vec<UpdateReason> {
        let mut raised = Vec::new();
        let mut updated = TopicMap::default();
        let mut included = Vec::new();
        let trusted_epochs = response.version >= FIRST_VERSION_WITH_TRUSTED_EPOCHS;
        self.errors.clear();
        for topic in response.topics {
            included.push(topic.name.clone());
            if !self.interest.retain(&topic.name, now) {
                continue;
            }
            if let Some(error) = topic.error {
                self.errors.insert(topic.name.clone(), error);
                self.request_update_on(error, &mut raised);
            } else {
                let (name, view) = self.apply_topic(topic, trusted_epochs, &mut raised);
                updated.insert(name, Arc::new(view));
            }
        }
        let topics = if full {
            updated
        } else {
            self.merged(&included, updated, now)
        };
        let mut nodes = response.brokers;
        nodes.shuffle(random);
        let cluster_id = response.cluster_id.map(Arc::from);
        self.snapshot = self.views.share(Snapshot::new(
            self.update_version,
            nodes,
            cluster_id,
            response.controller,
            topics,
        ));
        self.finish_update(full, &included, now);
        raised
    }

    fn request_update_on(&mut self, error: ErrorCode, raised: &mut Vec<UpdateReason>) {
        if error.invalidates_metadata() {
            raised.push(UpdateReason::MetadataError(error));
            self.request_update(UpdateReason::MetadataError(error));
        }
    }

    fn apply_topic(
        &mut self,
        topic: DecodedTopic,
        trusted_epochs: bool,
        raised: &mut Vec<UpdateReason>,
    ) -> (TopicName, TopicView) {
        let DecodedTopic {
            name,
            id,
            internal,
            partitions,
            ..
        } = topic;
        let name = self.interest.interned(&name).unwrap_or(name);
        let old = self.snapshot.topic(&name).cloned();
        let id_changed = id.is_some_and(|id| old.as_ref().and_then(|old| old.id) != Some(id));
        let mut views = Vec::with_capacity(partitions.len());
        for partition in partitions {
            if let Some(error) = partition.error {
                self.request_update_on(error, raised);
            }
            let cached = old.as_ref().and_then(|old| old.partition(partition.index));
            views.extend(self.apply_partition(
                &name,
                partition,
                cached,
                id_changed,
                trusted_epochs,
            ));
        }
        views.sort_unstable_by_key(|view| view.index);
        (
            name,
            TopicView {
                id,
                internal,
                partitions: views,
                available: Vec::new(),
            },
        )
    }

    /// The epoch rule (KIP-320): an older epoch never replaces a newer one of the same topic id.
    fn apply_partition(
        &mut self,
        topic: &TopicName,
        response: DecodedPartition,
        cached: Option<&PartitionView>,
        id_changed: bool,
        trusted_epochs: bool,
    ) -> Option<PartitionView> {
        let seen_epochs = self.seen_epochs.entry(topic.clone()).or_default();
        let Some(epoch) = response.epoch.filter(|_| trusted_epochs) else {
            seen_epochs.remove(&response.index);
            self.equivalent_responses = 0;
            return Some(view_of(response, None));
        };
        match seen_epochs.get(&response.index) {
            Some(seen) if !id_changed && epoch < *seen => return cached.cloned(),
            Some(seen) if !id_changed && epoch == *seen => {}
            _ => {
                seen_epochs.insert(response.index, epoch);
                self.equivalent_responses = 0;
            }
        }
        Some(view_of(response, Some(epoch)))
    }

    /// Merges a partial response: topics that it omits are kept if they are still of interest.
    fn merged(&mut self, included: &[TopicName], mut updated: TopicMap, now: Moment) -> TopicMap {
        let previous = Arc::clone(&self.snapshot);
        for (name, topic) in previous.topics() {
            if !included.contains(name) && self.interest.retain(name, now) {
                updated.insert(name.clone(), Arc::clone(topic));
            }
        }
        updated
    }

    fn finish_update(&mut self, full: bool, included: &[TopicName], now: Moment) {
        let is_rejection = |error: ErrorCode| {
            [
                ErrorCode::INVALID_TOPIC_EXCEPTION,
                ErrorCode::TOPIC_AUTHORIZATION_FAILED,
            ]
            .contains(&error)
        };
        let Self {
            seen_epochs,
            interest,
            rejected,
            errors,
            ..
        } = self;
        rejected
            .retain(|topic, _| !full && !included.contains(topic) && interest.retain(topic, now));
        rejected.extend(
            errors
                .iter()
                .filter(|(_, error)| is_rejection(**error))
                .map(|(name, error)| (name.clone(), *error)),
        );
        self.recoverable = rejected.clone();
        seen_epochs.retain(|topic, _| interest.retain(topic, now));
        for topic in included {
            self.interest.answered(topic);
        }
    }

    /// The topic's error in the last response, used as the cause of a timeout.
    pub(crate) fn error_of(&self, topic: &TopicName) -> Option<ErrorCode> {
        self.errors.get(topic).copied()
    }

    /// The error (17 or 29) that a `send` to this topic must fail with. Clears the errors of all
    /// topics, as in Java.
    pub(crate) fn take_recoverable_error(&mut self, topic: &TopicName) -> Option<ErrorCode> {
        let error = self.recoverable.get(topic).copied();
        self.recoverable.clear();
        error
    }

    /// Whether the topic's name is known to be invalid; does not clear anything.
    pub(crate) fn is_invalid(&self, topic: &TopicName) -> bool {
        self.rejected.get(topic) == Some(&ErrorCode::INVALID_TOPIC_EXCEPTION)
    }

    /// The highest accepted leader epoch of a partition, or else the one in the snapshot.
    pub(super) fn known_epoch(&self, at: &TopicPartition) -> Option<LeaderEpoch> {
        let cached = || {
            self.snapshot
                .topic(&at.topic)?
                .partition(at.partition)?
                .epoch
        };
        self.seen_epochs
            .get(&at.topic)
            .and_then(|epochs| epochs.get(&at.partition))
            .copied()
            .or_else(cached)
    }

    /// Replaces the snapshot without changing the version, and records the leaders' epochs. Returns
    /// the previous snapshot.
    pub(super) fn replace_silently(
        &mut self,
        next: Arc<Snapshot>,
        leaders: Vec<(TopicPartition, BrokerId, LeaderEpoch)>,
    ) -> Arc<Snapshot> {
        for (at, _, epoch) in leaders {
            self.seen_epochs
                .entry(at.topic)
                .or_default()
                .insert(at.partition, epoch);
        }
        std::mem::replace(&mut self.snapshot, next)
    }

    /// The id that the snapshot holds for a topic.
    pub(crate) fn topic_id(&self, topic: &TopicName) -> Option<TopicId> {
        self.snapshot.topic(topic).and_then(|topic| topic.id)
    }
}

fn view_of(response: DecodedPartition, epoch: Option<LeaderEpoch>) -> PartitionView {
    // A healthy partition needs one allocation instead of three.
    let replicas: Arc<[BrokerId]> = response.replicas.into();
    PartitionView {
        index: response.index,
        named_leader: response.leader,
        epoch,
        isr: if *response.isr == *replicas {
            Arc::clone(&replicas)
        } else {
            response.isr.into()
        },
        offline: if response.offline.is_empty() {
            Arc::default()
        } else {
            response.offline.into()
        },
        replicas,
    }
}
