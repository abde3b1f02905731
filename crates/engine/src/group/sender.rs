//! One producer's loop: waits until records are due and sends them to its client.
//!
//! A sender never skips a record: after a stall it sends everything that became due. If its client
//! blocks on metadata or memory, only this sender waits.
//!
//! A send counts as *late* only while the sender keeps up. From a blocked send until it has caught
//! up, the delay is the client's backpressure and shows in the response times.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use crate::group::client::{Client, ClientFactory};
use crate::group::records::Records;
use crate::group::state::{CreatedClient, Group, Stop};
use crate::recorder::{Blocked, SenderProgress, mark};
use crate::{BURSTS_PER_TURN, RECORDS_PER_BURST};
use chaos_common::clock::Moment;
use chaos_kafka::event::{BlockedOn, Failure, RecordTag};
use chaos_kafka::net::producer::TrySendError;
use chaos_load::arrivals::DueTimes;
use chaos_model::Load;

/// At the maximum rate, a turn fills a small batch for each of several partitions. One request then
/// carries several, as with a Java producer whose sender thread is busy.
const BURSTS_PER_TURN_AT_MAX: usize = 2 * BURSTS_PER_TURN;

/// Only records that join an open batch make a burst this long. They take a fraction of the time of
/// the others.
const RECORDS_PER_BURST_AT_MAX: usize = 4 * RECORDS_PER_BURST;

/// An open batch takes no record that could fill it. This many more fill it and start the next one.
const RECORDS_TO_NEXT_BATCH: u64 = 4;

pub(crate) struct Sender<M: ClientFactory> {
    group: Arc<Group<M>>,
    progress: Arc<SenderProgress>,
    created: CreatedClient<M::Client>,
    stop: watch::Receiver<Stop>,
    records: Records,
    lateness: Lateness,
}

/// Runs a producer until no more records are due. The futures that can block are boxed, because
/// they would make every task several times larger.
pub(crate) async fn run<M: ClientFactory>(group: Arc<Group<M>>, progress: Arc<SenderProgress>) {
    let mut stop = group.stop.subscribe();
    let due_times = group.due_times(progress.producer);
    let first = due_times.as_ref().map_or_else(
        || group.start_of(progress.producer),
        |times| group.active_from + Duration::from_micros(times.next_us()),
    );
    if !sleep_until(&group, &mut stop, first).await {
        return;
    }
    let created = group.client_of(&progress);
    let records = Records::new(&group, progress.producer, progress.slot);
    let mut sender = Sender {
        group,
        progress,
        created,
        stop,
        records,
        lateness: Lateness::default(),
    };
    match (sender.group.spec.load, due_times) {
        (Load::Closed { wait, every }, _) => Box::pin(sender.run_closed(wait, every)).await,
        (
            Load::Open {
                rate_per_second, ..
            },
            None,
        ) => Box::pin(sender.run_with_backpressure(rate_per_second)).await,
        (_, Some(due_times)) => sender.run_open(due_times).await,
        (_, None) => sender.run_max().await,
    }
}

/// Sleeps until a record's due time. Returns `false` if the load ends first.
async fn sleep_until<M: ClientFactory>(
    group: &Group<M>,
    stop: &mut watch::Receiver<Stop>,
    due: Moment,
) -> bool {
    loop {
        if due >= stop.borrow_and_update().end {
            return false;
        }
        tokio::select! {
            () = tokio::time::sleep_until(group.clock.instant_of(due)) => return true,
            changed = stop.changed() => if changed.is_err() { return false },
        }
    }
}

impl<M: ClientFactory> Sender<M> {
    async fn run_open(&mut self, mut due_times: DueTimes) {
        let mut bursts = 0_usize;
        loop {
            let due = self.due(&due_times);
            if due > self.group.clock.now() {
                self.lateness.caught_up();
                bursts = 0;
                if !sleep_until(&self.group, &mut self.stop, due).await {
                    return;
                }
            } else if self.is_over(due) {
                return;
            }
            self.burst(&mut due_times).await;
            bursts += 1;
            if bursts.is_multiple_of(BURSTS_PER_TURN) {
                tokio::task::yield_now().await;
            }
        }
    }

    /// Sends the records that are due, at most as many as one clock reading may serve.
    async fn burst(&mut self, due_times: &mut DueTimes) {
        let now = self.group.clock.now();
        let end = self.stop.borrow().end;
        let active_from = self.group.active_from;
        let blocked = self.try_send(now, RECORDS_PER_BURST, |lateness| {
            let due = Some(active_from + Duration::from_micros(due_times.next_us()))
                .filter(|due| *due <= now && *due < end)?;
            due_times.advance();
            lateness.note(now.since(due));
            Some(due)
        });
        self.lateness.flush(&self.group);
        if let Some((on, due)) = blocked {
            self.lateness.fell_behind();
            Box::pin(self.send_blocking(on, now, due)).await;
        }
    }

    /// Sends at `rate_max`, or at the lower rate that the readers of its topics allow.
    async fn run_with_backpressure(&mut self, rate_max: f64) {
        let mut due = self.group.clock.now();
        while !self.is_over(due) {
            let now = self.group.clock.now();
            if let Some((on, due)) = self.try_send(now, 1, |_| Some(due)) {
                self.send_blocking(on, now, due).await;
            }
            let topics = &self.group.spec.topics;
            let allowed = self.group.recorder.ledger.service.allowed_rate(topics);
            let rate = rate_max.min(allowed * topics.len() as f64);
            due = due + Duration::from_secs_f64(1.0 / rate).max(Duration::from_micros(1));
            if !sleep_until(&self.group, &mut self.stop, due).await {
                return;
            }
        }
    }

    async fn run_max(&mut self) {
        let mut bursts = 0_usize;
        loop {
            let now = self.group.clock.now();
            if self.is_over(now) {
                return;
            }
            if let Some((on, due)) = self.try_send(now, RECORDS_PER_BURST_AT_MAX, |_| Some(now)) {
                Box::pin(self.send_blocking(on, now, due)).await;
            }
            bursts += 1;
            if bursts.is_multiple_of(BURSTS_PER_TURN_AT_MAX) {
                tokio::task::yield_now().await;
            }
        }
    }

    /// Closed loop: sends a record and waits for its outcome before the next. `wait` limits both
    /// together. A record is due when it is sent.
    async fn run_closed(&mut self, wait: Duration, every: Duration) {
        let mut due = self.group.clock.now();
        while !self.is_over(due) {
            let sent_at = due;
            let tag = RecordTag {
                mark: mark::pack(self.progress.slot, due),
                number: self.records.sequence,
                sent_at,
            };
            let deadline = self.group.clock.instant_of(sent_at + wait);
            let notifier = self.created.recorder.begin_wait(tag.mark);
            if let Some((on, _)) = self.try_send(sent_at, 1, |_| Some(due)) {
                self.send_blocking_until(deadline, on, tag, wait).await;
            }
            while let Some(notifier) = notifier.as_ref()
                && self.created.recorder.is_waiting(tag.mark)
            {
                if tokio::time::timeout_at(deadline, notifier.notified())
                    .await
                    .is_err()
                {
                    self.created.recorder.give_up(self.group.clock.now(), tag);
                }
            }
            // A sender's marks must be unique, so the next record is due at least one microsecond
            // later.
            let next = due + every.max(Duration::from_micros(1));
            if next > self.group.clock.now()
                && !sleep_until(&self.group, &mut self.stop, next).await
            {
                return;
            }
            due = self.group.clock.now().max(next);
        }
    }

    fn due(&self, due_times: &DueTimes) -> Moment {
        self.group.active_from + Duration::from_micros(due_times.next_us())
    }

    fn is_over(&self, due: Moment) -> bool {
        let stop = *self.stop.borrow();
        stop.give_up || due >= stop.end || self.records.remaining() == 0
    }

    /// Sends up to `count` records without blocking, while `next_due` returns due times. `Some`:
    /// the record with this due time would block.
    fn try_send(
        &mut self,
        now: Moment,
        count: usize,
        mut next_due: impl FnMut(&mut Lateness) -> Option<Moment>,
    ) -> Option<(BlockedOn, Moment)> {
        let topics = &self.group.spec.topics[..];
        let wanted = self.records.remaining().min(count as u64);
        let mut left = wanted;
        self.records
            .fill_open_batch(&self.created.client, topics, now, || {
                let due = if left > 0 {
                    next_due(&mut self.lateness)?
                } else {
                    return None;
                };
                left -= 1;
                self.progress.count_send();
                Some(due)
            });
        if left == 0 {
            return None;
        }
        let one_by_one = if left < wanted {
            RECORDS_TO_NEXT_BATCH
        } else {
            RECORDS_PER_BURST as u64
        };
        let timestamp_ms = self.records.timestamp_ms(now);
        let mut send = self.created.client.burst();
        for _ in 0..left.min(one_by_one) {
            let due = next_due(&mut self.lateness)?;
            self.progress.count_send();
            let sent = match self.records.current(topics, timestamp_ms, due) {
                Ok(record) => send(now, &record),
                Err(failure) => Err(TrySendError::Failed(failure)),
            };
            match sent {
                Ok(()) => {}
                Err(TrySendError::WouldBlock(on)) => return Some((on, due)),
                Err(TrySendError::Failed(failure)) => self.not_appended(now, now, due, &failure),
            }
            self.records.advance();
        }
        None
    }

    fn not_appended(&self, now: Moment, sent_at: Moment, due: Moment, failure: &Failure) {
        let tag = RecordTag {
            mark: mark::pack(self.progress.slot, due),
            number: self.records.sequence,
            sent_at,
        };
        self.created.recorder.not_appended(
            now,
            self.records.topic_index(&self.group.spec.topics),
            tag,
            failure,
        );
    }

    /// Sends the blocked record once the client accepts it.
    async fn send_blocking(&mut self, on: BlockedOn, sent_at: Moment, due: Moment) {
        let topics = &self.group.spec.topics;
        self.progress.block(Blocked {
            due,
            sent_at,
            topic: self.records.topic_index(topics),
            on,
        });
        let result = match self
            .records
            .current(topics, self.records.timestamp_ms(sent_at), due)
        {
            Ok(record) => self.created.client.send(&record).await,
            Err(failure) => Err(failure),
        };
        self.progress.unblock();
        if let Err(failure) = result {
            self.not_appended(self.group.clock.now(), sent_at, due, &failure);
        }
        self.records.advance();
    }

    /// The same, but withdraws the record at `deadline`. It has then never entered the client.
    async fn send_blocking_until(
        &mut self,
        deadline: Instant,
        on: BlockedOn,
        tag: RecordTag,
        wait: Duration,
    ) {
        let sent_at = tag.sent_at;
        let due = mark::due(tag.mark);
        let topic = self.records.topic_index(&self.group.spec.topics);
        if tokio::time::timeout_at(deadline, self.send_blocking(on, sent_at, due))
            .await
            .is_ok()
        {
            return;
        }
        self.progress.unblock();
        let now = self.group.clock.now();
        let text = format!("not accepted by the client within {} s", wait.as_secs_f64());
        let failure = Failure {
            kind: "TimeoutException".to_owned(),
            code: None,
            text,
        };
        self.created
            .recorder
            .send_cancelled(now, on, topic, tag, &failure);
        self.records.advance();
    }
}

/// Lateness of the sends of one burst.
#[derive(Debug, Default)]
struct Lateness {
    values_us: [u64; RECORDS_PER_BURST],
    count: usize,
    is_behind: bool,
}

impl Lateness {
    fn note(&mut self, late: Duration) {
        if let Some(slot) = self.values_us.get_mut(self.count)
            && !self.is_behind
        {
            *slot = u64::try_from(late.as_micros()).unwrap_or(u64::MAX);
            self.count += 1;
        }
    }

    fn fell_behind(&mut self) {
        self.is_behind = true;
    }

    fn caught_up(&mut self) {
        self.is_behind = false;
    }

    fn flush<M: ClientFactory>(&mut self, group: &Group<M>) {
        if self.count > 0 {
            group.generator.late(&self.values_us[..self.count]);
            self.count = 0;
        }
    }
}
