//! Work that is known to be pending advances within its allowance. The same rule decides for reads
//! and writes.
//!
//! The allowance counts from the last advance or the last step. It is the client's longest timeout,
//! the application's longest usual wait, and the time to resume. The plan's `grace` limits how long
//! the run waits for it.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::Ending;
use crate::pending::{Pending, Work};
use crate::rhythm::Rhythm;
use crate::timing::{REQUEST_TIMEOUT, RESOLUTION};
use crate::tracker::{Tracker, instance_of};
use chaos_common::clock::Moment;
use chaos_common::ordering::CollectTree;
use chaos_recording::apps::{AppEvent, Stall, StallKind};

/// A client retries within this time of its own timeout.
const RETRY_BACKOFF: Duration = Duration::from_secs(5);
/// To reconnect, rejoin its group and commit or fetch, once it has a reason to.
const RESUME_TIME: Duration = Duration::from_secs(5);
/// A read that has waited less at the end was only in flight.
const OPEN_STALL_MIN: Duration = RESOLUTION;

const PARTITIONS_MAX: usize = 1_000;

#[derive(Debug, Default)]
pub(crate) struct Liveness {
    /// Until when the run should continue for this application. `None`: it works, has no process,
    /// or its time has run out.
    pub(crate) awaited_until: Option<Moment>,
    extended_until: Moment,
    /// The verdict is fixed, so that neither its shutdown nor a pause at that moment changes it.
    pub(crate) is_concluded: bool,
}

impl Tracker {
    /// The end of the allowance for work that has been pending since this time.
    fn deadline(&self, since: Moment, now: Moment, ending: Ending) -> Moment {
        let timeout = self
            .request_timeout
            .max(self.transaction_timeout)
            .max(self.groups.session_timeout().unwrap_or(REQUEST_TIMEOUT));
        let rhythms = [&self.reads.profile.commits, &self.reads.profile.fetches];
        let longest_wait = rhythms
            .into_iter()
            .chain(self.running().map(|instance| &instance.pace.rhythm))
            .map(Rhythm::longest)
            .max()
            .unwrap_or_default();
        let mut deadline = since.max(ending.steps_ended)
            + timeout.max(REQUEST_TIMEOUT).max(longest_wait)
            + longest_wait;
        for instance in self.running() {
            // A request in flight has its own timeout, and the retry after that its own backoff.
            let timeouts = self
                .connections_of(instance)
                .filter_map(|connection| connection.in_flight.times_out_at(now));
            deadline = timeouts
                .chain([instance.timed_out_at + RETRY_BACKOFF])
                .fold(deadline, Moment::max);
        }
        deadline.max(self.access.may_be_stale_until) + RESUME_TIME
    }

    /// Until when the run waits for it.
    fn limit(&self, pending: &Pending, now: Moment, ending: Ending) -> Moment {
        self.deadline(pending.since, now, ending)
            .min(ending.planned + self.settings.grace)
    }

    pub(crate) fn await_recovery(&mut self, now: Moment, steps: Ending) {
        let ending = self.rules.ending(steps, now);
        let latest = if self.has_process() {
            self.pending(now, ending)
                .into_iter()
                .max_by_key(|pending| pending.since)
        } else {
            None
        };
        let for_work = latest
            .map(|pending| self.limit(&pending, now, ending))
            .filter(|until| *until > now.max(ending.planned));
        if for_work.is_some() && !self.rules.is_acting() {
            self.liveness.extended_until = now;
        }
        let for_restart = if now < ending.planned + self.settings.grace {
            self.restarts.awaited_until(now, ending)
        } else {
            None
        };
        let for_transaction = super::open_transaction::awaited_until(self, now, ending);
        self.liveness.awaited_until = for_work
            .or(for_restart)
            .or(for_transaction)
            .or_else(|| super::silent_member::awaited_until(self, now, ending))
            .or_else(|| self.rules.awaited_until(now, steps, self.has_process()));
    }

    pub(super) fn conclude_liveness(&mut self, now: Moment, ending: Ending) {
        if self.liveness.extended_until > ending.planned {
            self.outbox.event(
                now,
                AppEvent::Grace {
                    for_us: self.liveness.extended_until.micros_from(ending.planned),
                },
            );
        }
        let mut hung = Vec::new();
        let has_process = self.has_process();
        for pending in self
            .pending(now, ending)
            .into_iter()
            .filter(|pending| has_process && now.since(pending.since) > pending.usual)
        {
            // Work that stopped during the grace period has not had that period.
            let is_early = pending.since < ending.planned;
            let until = if is_early {
                self.limit(&pending, now, ending)
            } else {
                self.deadline(pending.since, now, ending)
            };
            if now >= until {
                hung.push(pending);
            } else {
                self.emit_once(now, AppEvent::Undecided);
            }
        }
        self.report_reads(now, &hung);
        for index in Vec::from_iter(self.instances.keys().copied()) {
            self.report_writes(now, index, &hung);
        }
        // These add nothing to a stall of reads or writes.
        for pending in hung {
            match pending.work {
                _ if self.has_stalled => {}
                Work::AfterRule => self.report_stall(
                    now,
                    Stall::new(pending.symptom, None, now.micros_from(pending.since)),
                ),
                Work::Retry => {
                    if let Some((at, event)) = self.resends.take_dropped() {
                        self.outbox.event(at, event);
                    }
                }
                Work::Read(_) | Work::Write(_) => {}
            }
        }
        self.report_open_waits(now);
        self.liveness.is_concluded = true;
    }

    /// A run that is cut short has no grace period, so reads that are stalled at its end count as
    /// never resumed.
    pub(crate) fn conclude_early(&mut self, now: Moment, has_readers: bool) {
        let mut stalled = self.pending(now, Ending::default());
        stalled.retain(|pending| has_readers && now.since(pending.since) > pending.usual);
        self.report_reads(now, &stalled);
    }

    /// Ends the stalls of reads, with one event for each symptom of those that hang.
    fn report_reads(&mut self, now: Moment, hung: &[Pending]) {
        if self.outbox.ignores_read_stalls {
            return;
        }
        let hung: BTreeMap<_, _> = hung
            .iter()
            .filter_map(|pending| {
                if let Work::Read(name) = &pending.work {
                    Some((name, pending))
                } else {
                    None
                }
            })
            .collect_tree();
        let has_process = self.has_process();
        let mut stalls: BTreeMap<StallKind, Stall> = BTreeMap::new();
        for (name, read) in &mut self.reads.all {
            let hung = hung.get(name);
            read.is_abandoned |= hung.is_some() || !has_process;
            if let Some(&&Pending { symptom, since, .. }) = hung {
                let stall = stalls.entry(symptom).or_insert_with(|| {
                    Stall::new(symptom, read.reader.map(|(instance, _)| instance), 0)
                });
                stall.for_us = stall.for_us.max(now.micros_from(since));
                stall.unread = stall
                    .unread
                    .zip(read.unread(now, true))
                    .map(|(sum, unread)| sum + unread);
                stall.not_fetched = stall
                    .not_fetched
                    .zip(read.not_fetched(now, true))
                    .map(|(sum, more)| sum + more);
                if stall.partitions.len() < PARTITIONS_MAX {
                    stall.partitions.push(name.clone());
                }
            }
            let stalled = read
                .wait
                .stalled_since(now, read.allowed(&self.reads.profile))
                .filter(|from| now.since(*from) >= OPEN_STALL_MIN);
            let open = if has_process || !self.settings.is_job {
                hung.map(|pending| pending.since).or(stalled)
            } else {
                None
            };
            if let Some(from) = open {
                read.report_one(
                    now,
                    name,
                    from..now,
                    hung.is_none() && has_process,
                    &mut self.outbox,
                );
            }
            let earlier = read.wait.finish(open.unwrap_or(now));
            read.report(now, name, earlier, &mut self.outbox);
        }
        self.outbox.ignores_read_stalls = true;
        for stall in stalls.into_values() {
            self.report_stall(now, stall);
        }
    }

    /// Ends the stalls of one instance's writes, with one event if any of them hangs.
    fn report_writes(&mut self, now: Moment, index: u32, hung: &[Pending]) {
        let hung_writes = || {
            hung.iter()
                .filter(|pending| pending.work == Work::Write(index))
        };
        let has_process = self.has_process();
        let instance = instance_of(&mut self.instances, index);
        if !instance.is_up() {
            return instance.stays_down(now, has_process, &mut self.outbox);
        }
        let until = if hung_writes().next().is_some() {
            None
        } else {
            Some(now)
        };
        let mut partitions = instance.end_stalls(now, |_, _| Some(until), &mut self.outbox);
        let Some((since, symptom)) = hung_writes()
            .map(|pending| pending.since)
            .min()
            .zip(hung_writes().map(|pending| pending.symptom).min())
        else {
            return;
        };
        if partitions.is_empty() {
            instance.report_silence(now, since, None, &mut self.outbox);
            partitions.extend(instance.pace.partition.clone());
        }
        partitions.truncate(PARTITIONS_MAX);
        self.report_stall(
            now,
            Stall {
                partitions,
                ..Stall::new(symptom, Some(index), now.micros_from(since))
            },
        );
    }
}
