//! The tracker's per-second counts, its one-time events, and the lifecycle of its processes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::Role;
use super::instance::Instance;
use super::timing::RESPONSE_TIME;
use super::tracker::{Tracker, instance_of};
use chaos_audit::service::GroupService;
use chaos_common::clock::Moment;
use chaos_common::ids::{PartitionIndex, TopicName};
use chaos_common::ordering::CollectTree;
use chaos_kafka::wire::names::api_name;
use chaos_recording::apps::{AppEvent, AppSecond, Exit, GroupUse, ProcessState};
use chaos_recording::event::{Event, GroupSecond, Totals, UNKNOWN_REASON};
use chaos_recording::groups::{self, GroupEvent};
use chaos_recording::histogram::LatencyHistogram;

/// An injected delay below this does not explain a rebalance.
const SHORT_DELAY: Duration = RESPONSE_TIME;
/// The per-second counts leave shorter stalls out.
const COUNTED_STALL: Duration = RESPONSE_TIME;

/// Injections that end within this time of a recorded one are not recorded again.
const INJECTION_INTERVAL: Duration = Duration::from_millis(250);

const DISTINCT_MAX: usize = 20;

#[derive(Debug, Default)]
pub(super) struct WireMetrics {
    /// This field and the next four cover the current second.
    pub(super) totals: Totals,
    round_trips: LatencyHistogram,
    pub(super) metadata_round_trips: LatencyHistogram,
    partitions_used: u32,
    /// By instance and API key.
    requests: BTreeMap<(u32, i16), u64>,
    pub(super) has_connections: bool,
    in_flight: u64,
    previous: Option<Moment>,
    served_after: Option<Moment>,
    injected_until: Moment,
    /// The last recorded injection of each error.
    injected_errors: BTreeMap<i16, Moment>,
    written: Vec<AppEvent>,
    pub(super) topics: BTreeSet<TopicName>,
    /// The topics that it has written to.
    pub(super) outputs: BTreeSet<TopicName>,
    processes: usize,
    /// The last recorded group description.
    group: Option<GroupUse>,
}

impl WireMetrics {
    pub(super) fn count_request(&mut self, instance: u32, api: i16) {
        *self.requests.entry((instance, api)).or_default() += 1;
    }

    pub(super) fn acknowledged(
        &mut self,
        partition: PartitionIndex,
        records: u32,
        round_trip: Duration,
    ) {
        self.totals.ok += u64::from(records);
        self.round_trips
            .record_n(round_trip.as_micros() as u64, records);
        self.partitions_used = self
            .partitions_used
            .max(partition.0.unsigned_abs().saturating_add(1));
    }
}

impl Tracker {
    pub(super) fn emit_once(&mut self, at: Moment, event: AppEvent) {
        let same_kind = self
            .metrics
            .written
            .iter()
            .filter(|known| std::mem::discriminant(*known) == std::mem::discriminant(&event));
        if same_kind.count() < DISTINCT_MAX && !self.metrics.written.contains(&event) {
            self.metrics.written.push(event.clone());
            self.outbox.event(at, event);
        }
    }

    pub(super) fn uses(&mut self, at: Moment, topic: &TopicName) {
        if !self.metrics.topics.contains(topic) {
            self.metrics.topics.insert(topic.clone());
            self.outbox.event(
                at,
                AppEvent::Topic {
                    topic: topic.clone(),
                    is_output: false,
                },
            );
        }
    }

    pub(super) fn writes_to(&mut self, at: Moment, topic: &TopicName) {
        if !self.metrics.outputs.contains(topic) {
            self.metrics.outputs.insert(topic.clone());
            self.metrics.topics.insert(topic.clone());
            self.outbox.event(
                at,
                AppEvent::Topic {
                    topic: topic.clone(),
                    is_output: true,
                },
            );
        }
    }

    pub(super) fn injected(&mut self, at: Moment, index: u32, duration: Duration) {
        self.instance(index).counts.injected_faults += 1;
        self.instance(index).counts.short_delays +=
            u64::from(!duration.is_zero() && duration < SHORT_DELAY);
        self.instance(index).interrupt(at);
        self.reads.profile.disturbed_at = at + duration;
        if at + duration > self.metrics.injected_until + INJECTION_INTERVAL {
            self.metrics.injected_until = at + duration;
            self.outbox.event(
                at,
                AppEvent::Injected {
                    for_us: duration.as_micros() as i64,
                    error: None,
                },
            );
        }
    }

    pub(super) fn injected_error(&mut self, at: Moment, code: i16) {
        if self
            .metrics
            .injected_errors
            .get(&code)
            .is_none_or(|last| at.since(*last) > INJECTION_INTERVAL)
        {
            self.metrics.injected_errors.insert(code, at);
            self.outbox.event(
                at,
                AppEvent::Injected {
                    for_us: 0,
                    error: Some(code),
                },
            );
        }
    }

    /// A verifiable-client line has reported the outcome of a record.
    pub(super) fn reported(&mut self, index: u32, is_acknowledged: bool) {
        let instance = instance_of(&mut self.instances, index);
        *(if is_acknowledged {
            &mut instance.counts.reported_acknowledged
        } else {
            &mut instance.counts.reported_failed
        }) += 1;
        self.metrics.totals.failed += u64::from(!is_acknowledged);
        self.metrics.totals.sent += u64::from(!is_acknowledged);
    }

    /// The value is a payload, so only the audit gets it, and the history does not.
    pub fn report(
        &mut self,
        at: Moment,
        index: u32,
        (topic, value): (TopicName, Option<&str>),
        is_acknowledged: bool,
    ) {
        self.apply(at, super::Input::Reported(index, is_acknowledged));
        let generation = self.instance(index).generation;
        if let Some((claims, value)) = self.claims.as_mut().zip(value) {
            claims.reported(
                index << 16 | generation & 0xffff,
                topic,
                value,
                is_acknowledged,
            );
        }
    }

    pub fn state(&self, index: u32) -> ProcessState {
        self.instances
            .get(&index)
            .and_then(|instance| instance.state)
            .unwrap_or(ProcessState::Exited)
    }

    pub fn has_ever_connected(&self) -> bool {
        self.metrics.has_connections
    }

    pub fn has_connected(&self, index: u32) -> bool {
        self.instances
            .get(&index)
            .is_some_and(|instance| instance.has_connected)
    }

    pub(super) fn set_state(&mut self, at: Moment, index: u32, state: ProcessState) {
        if state == ProcessState::Stopping {
            self.report_last_activity(at, index);
        }
        let is_new = self.state(index) == ProcessState::Exited;
        let may_be_silent = self.may_be_silent();
        let instance = instance_of(&mut self.instances, index);
        instance.state = Some(state);
        instance.interrupt(at);
        if is_new {
            instance.generation += 1;
            instance.started_at = at;
            instance.stopping_at = None;
            instance.has_connected = false;
            instance.process = self.metrics.processes;
            instance.is_reading = false;
            instance.lifetime = Default::default();
            instance.is_removed = false;
            instance.pace.is_irregular = may_be_silent;
            instance.pace.restart(at, true);
            self.metrics.processes += 1;
        }
        let of_member = match state {
            ProcessState::Running if instance.is_reading => groups::ProcessState::Running,
            ProcessState::Running => groups::ProcessState::Starting,
            ProcessState::Paused => groups::ProcessState::Paused,
            ProcessState::Stopping => groups::ProcessState::Stopping,
            ProcessState::Exited => groups::ProcessState::Exited,
        };
        self.outbox.group(
            at,
            GroupEvent::Process {
                process: instance.process,
                member: index,
                state: of_member,
            },
        );
        if state == ProcessState::Stopping {
            instance.stopping_at.get_or_insert(at);
            self.reads.stopping(index);
        }
        if state == ProcessState::Paused {
            self.reads.interrupt(index, None, at);
        }
        self.outbox.event(
            at,
            AppEvent::Process {
                instance: index,
                state,
            },
        );
    }

    pub(super) fn drivers_finished(&mut self) {
        self.have_drivers_finished = true;
        for instance in self.instances.values_mut() {
            instance.allow_silence();
        }
    }

    /// A `scale` step has set the number of instances.
    pub(super) fn resized(&mut self, at: Moment, size: u32) {
        for (_, instance) in self.instances.range_mut(size..) {
            instance.is_removed = true;
            instance.end_downtime(at, Some(at), &mut self.outbox);
        }
    }

    /// A process that exits with 0 may have had nothing more to send, unless a batch is
    /// unacknowledged.
    pub(super) fn exited(&mut self, at: Moment, exit: Exit) {
        let index = exit.instance;
        let is_done = exit.is_done();
        self.report_last_activity(at, index);
        if exit.is_restarted {
            self.restarts.add(at);
        }
        self.end_lasting_problem(at, index, |_| true);
        if is_done {
            self.report_failure_before_exit(at, index);
        }
        let is_open = exit.is_planned && self.closed_at.is_some();
        let instance = instance_of(&mut self.instances, index);
        if !self.liveness.is_concluded {
            if is_done || is_open {
                instance.end_stalls(
                    at,
                    |_, is_waiting| (is_open || is_waiting).then_some(None),
                    &mut self.outbox,
                );
            } else {
                instance.went_down(at, &mut self.outbox);
            }
        }
        if let Some((at, event)) = self.retries.exited(index, instance.stopping_at) {
            self.outbox.event(at, event);
        }
        if is_done && instance.pace.is_interrupted && !instance.is_reading {
            self.outbox.event(at, AppEvent::GaveUp { instance: index });
        }
        instance.state = Some(ProcessState::Exited);
        self.rejections.ended(instance, exit.is_planned);
        self.metrics.totals.indeterminate += instance.end();
        self.outbox.group(
            at,
            GroupEvent::Process {
                process: instance.process,
                member: index,
                state: groups::ProcessState::Exited,
            },
        );
        self.abandon_transactions(at, index);
        self.resends.forget(index);
        self.activity.may_stop.remove(&index);
        self.reads.process_ended(at);
        self.refetches.forget();
        let read_until = self.instance(index).left_at.take().unwrap_or(at);
        if self.closed_at.is_none() && !is_done {
            self.reads.interrupt(index, None, read_until);
        }
        self.outbox.event(at, AppEvent::Exit(exit));
    }

    /// The load ends: from now on silence and closed connections are expected. An application whose
    /// run was cut short has had no grace period. A group still has the drain to recover in.
    pub(super) fn close(&mut self, at: Moment) {
        if self.outbox.role == Role::App {
            for index in Vec::from_iter(self.instances.keys().copied()) {
                self.report_last_activity(at, index);
            }
            let has_process = self.has_process();
            let down = self
                .instances
                .values_mut()
                .filter(|instance| !instance.is_up());
            for instance in down {
                instance.stays_down(at, has_process, &mut self.outbox);
            }
            self.conclude_early(at, has_process);
            self.outbox.group(at, GroupEvent::Closing);
            self.end_trace();
        }
        self.closed_at.get_or_insert(at);
        for instance in self.instances.values_mut() {
            instance.stopping_at.get_or_insert(at);
        }
    }

    pub(super) fn finish(&mut self, at: Moment) {
        for index in Vec::from_iter(self.instances.keys().copied()) {
            let instance = instance_of(&mut self.instances, index);
            if !self.liveness.is_concluded && instance.state != Some(ProcessState::Exited) {
                instance.end_stalls(at, |_, _| Some(None), &mut self.outbox);
            }
            instance.stays_down(at, true, &mut self.outbox);
            self.rejections.ended(instance, true);
            self.metrics.totals.indeterminate += instance.end();
            self.abandon_transactions(at, index);
        }
        self.conclude_early(self.closed_at.unwrap_or(at), true);
        self.reads.sample_group(at, &mut self.outbox);
        self.reads.report_final(at, &mut self.outbox);
        self.report_transactions(at);
        self.report_rules(at);
        if self.outbox.role == Role::App {
            if let Some(claims) = &mut self.claims {
                for (partition, record) in self.rejections.abandoned() {
                    claims.abandoned(partition, record);
                }
            }
            self.rejections.report(at, &mut self.outbox);
        }
    }

    pub(super) fn take_second(
        &mut self,
        second: i64,
        at: Moment,
        is_refusing: bool,
    ) -> GroupService {
        let mut metadata = [0; 3];
        let mut is_served = false;
        for ((index, api), count) in std::mem::take(&mut self.metrics.requests) {
            self.instance(index)
                .counts
                .requests
                .insert(api_name(api), count);
        }
        let mut established: BTreeMap<u32, u64> = BTreeMap::new();
        let open = self
            .connections
            .values()
            .filter(|connection| connection.is_established)
            .filter_map(|connection| connection.instance);
        for index in open {
            *established.entry(index).or_default() += 1;
        }
        for (&index, instance) in &mut self.instances {
            let counts = std::mem::take(&mut instance.counts);
            let failed_connections_max = std::mem::take(&mut instance.failed_connections)
                .into_values()
                .max()
                .unwrap_or(0);
            let more = [
                counts.metadata_requests,
                counts.metadata_request_bytes,
                counts.metadata_response_bytes,
            ];
            metadata = std::array::from_fn(|at| metadata[at] + more[at]);
            is_served |= counts.served > 0;
            let lookups = counts.metadata_requests
                + counts.requests.get("FindCoordinator").copied().unwrap_or(0);
            instance.pace.looked_up(at, lookups);
            if instance.is_up() && instance.state != Some(ProcessState::Paused)
                || counts != Default::default()
            {
                let established = established.get(&index).copied().unwrap_or(0);
                self.outbox.event(
                    at,
                    AppEvent::Second(Box::new(AppSecond {
                        instance: index,
                        second,
                        counts,
                        established,
                        failed_connections_max,
                        is_refusing,
                    })),
                );
            }
        }
        self.reads.sample_offsets(at, &mut self.outbox);
        self.sample_reads(second, at);
        self.report_signals(second, at, is_refusing);
        let stalls = self.instances.values().flat_map(|instance| {
            let of_partitions: Vec<Moment> = instance.stalls(at).map(|(_, from, _)| from).collect();
            let silence = if of_partitions.is_empty() && instance.is_running() {
                instance.silent_since(at)
            } else {
                None
            };
            of_partitions
                .into_iter()
                .chain(silence)
                .map(|from| at.since(from))
        });
        let mut stalls = Vec::from_iter(stalls);
        if self.instances.values().any(Instance::is_up) {
            stalls.extend(self.reads.stalls(at));
        }
        stalls.retain(|stall| *stall > COUNTED_STALL);
        let group = self.group_second(second, metadata, &stalls);
        self.outbox.client_event(at, Event::Second(Box::new(group)));
        let metrics = &mut self.metrics;
        if is_served {
            metrics.served_after = metrics.previous;
        }
        metrics.previous = Some(at);
        GroupService {
            at: Some(at),
            is_idle: stalls.is_empty(),
            stalled_pairs: stalls.len() as u64,
            overdue: 0,
            sent_after: metrics.served_after,
        }
    }

    /// The group is measured from the end of the warm-up, in which it forms.
    fn sample_reads(&mut self, second: i64, at: Moment) {
        if self.outbox.role != Role::App {
            return;
        }
        let Some(progress) = self.reads.progress(at) else {
            return;
        };
        self.outbox.event(at, AppEvent::Progress(progress));
        if second < -1 {
            return;
        }
        let group = self.groups.describe(self.reads.reads_committed);
        if self.metrics.group.is_none() {
            self.outbox.group(
                at,
                GroupEvent::Formed {
                    group_id: group.id.clone().unwrap_or_default(),
                },
            );
        }
        if self.metrics.group.replace(group.clone()).as_ref() != Some(&group) {
            self.outbox.event(at, AppEvent::Group(group));
        }
    }

    /// The proxy sees no scheduled send times, so there is no response time. A record is due when
    /// it is first seen.
    fn group_second(
        &mut self,
        second: i64,
        [requests, request_bytes, response_bytes]: [u64; 3],
        stalls: &[Duration],
    ) -> GroupSecond {
        let metrics = &mut self.metrics;
        let counts = Totals {
            due: metrics.totals.sent,
            ..std::mem::take(&mut metrics.totals)
        };
        metrics.in_flight = (metrics.in_flight + counts.sent)
            .saturating_sub(counts.ok + counts.failed + counts.indeterminate);
        let mut group = GroupSecond {
            group: self.outbox.name.clone(),
            second,
            counts,
            in_flight: metrics.in_flight,
            metadata_requests: Some(
                (requests > 0)
                    .then(|| (UNKNOWN_REASON.to_owned(), requests))
                    .into_iter()
                    .collect_tree(),
            ),
            metadata_request_bytes: Some(request_bytes),
            metadata_response_bytes: Some(response_bytes),
            partitions_used_max: std::mem::take(&mut metrics.partitions_used),
            stalled_pairs: Some(stalls.len() as u64),
            stalled_max_ms: Some(
                stalls
                    .iter()
                    .max()
                    .map_or(0, |stall| stall.as_millis() as u64),
            ),
            ..GroupSecond::default()
        };
        for (name, histogram) in [
            ("service_ok", &mut metrics.round_trips),
            ("metadata_round_trip", &mut metrics.metadata_round_trips),
        ] {
            // Encoding into memory cannot fail.
            let _ = group.put_histogram(name, histogram);
            histogram.reset();
        }
        group
    }
}
