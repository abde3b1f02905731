//! Tracks the outcomes of transactions, and the records and offsets that depend on them. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use kafka_protocol::messages::ApiKey;

use super::pace::Transaction;
use super::timing::ABORT_INTERVAL;
use super::tracker::{Tracker, instance_of};
use chaos_common::clock::Moment;
use chaos_kafka::proxy::{Body, Call, Commit};
use chaos_recording::apps::AppEvent;
use chaos_recording::groups::{GroupEvent, TransactionCounts, TransactionOutcome};

#[derive(Debug, Default)]
pub(super) struct Transactions {
    counts: TransactionCounts,
    uncommitted: u64,
    commit_unknown: u64,
    /// By transactional ID: the instance, the end of its process, and the transaction that was open
    /// then.
    left_open: BTreeMap<String, (u32, Moment, Transaction)>,
}

pub(super) fn is_for_transaction_coordinator(call: &Call) -> bool {
    let is_by_api = matches!(
        ApiKey::try_from(call.api),
        Ok(ApiKey::AddPartitionsToTxn | ApiKey::AddOffsetsToTxn | ApiKey::EndTxn)
    );
    is_by_api || matches!(call.body, Body::InitTransactions { .. })
}

impl Tracker {
    pub(super) fn report_lost_coordinator(&mut self, at: Moment, index: u32) {
        if let Some((node, since)) = self.instance(index).lost_coordinator.take() {
            self.outbox.event(
                at,
                AppEvent::CoordinatorLost {
                    node,
                    for_us: at.micros_from(since),
                },
            );
        }
    }

    pub(super) fn transaction_request(&mut self, index: u32, call: &Call) {
        let instance = instance_of(&mut self.instances, index);
        match &call.body {
            Body::InitTransactions { id, timeout } => {
                instance.transactional_id = Some(id.clone());
                self.transaction_timeout = self.transaction_timeout.max(*timeout + ABORT_INTERVAL);
                self.emit_once(call.sent_at, AppEvent::TransactionalId { id: id.clone() });
            }
            Body::Commit(Commit {
                transaction: Some(id),
                ..
            }) => _ = instance.pace.transaction(call.sent_at, id),
            Body::EndTransaction { id, commits } => {
                if let Some(open) = instance.pace.transactions.get_mut(id) {
                    open.is_committing = *commits;
                    open.held_since.get_or_insert(call.sent_at);
                }
            }
            _ => {}
        }
    }

    /// The request has succeeded. InitProducerId ends the transaction that an earlier producer has
    /// left open.
    pub(super) fn transaction_response(&mut self, at: Moment, index: u32, request: &Body) {
        let (id, outcome) = match request {
            Body::EndTransaction { id, commits: true } => (id, Some(TransactionOutcome::Committed)),
            Body::EndTransaction { id, commits: false } => (id, Some(TransactionOutcome::Aborted)),
            Body::InitTransactions { id, .. } => (id, None),
            _ => return,
        };
        self.transactions.left_open.remove(id);
        let instance = instance_of(&mut self.instances, index);
        let allowed = instance.pace.allowed();
        if outcome == Some(TransactionOutcome::Committed)
            && instance.pace.transactions.contains_key(id)
        {
            instance.advanced(at, self.has_backlog, &mut self.outbox);
        }
        if let Some(open) = instance.pace.transactions.remove(id) {
            self.end_transaction(at, index, &open, outcome, allowed);
        }
    }

    /// Ends the open transactions of a process that has exited, or at the end of the run.
    pub(super) fn abandon_transactions(&mut self, at: Moment, index: u32) {
        let pace = &mut self.instance(index).pace;
        let allowed = pace.allowed();
        for (id, open) in std::mem::take(&mut pace.transactions) {
            self.end_transaction(at, index, &open, None, allowed);
            self.transactions.left_open.insert(id, (index, at, open));
        }
    }

    /// Reports the transactions of earlier processes that no coordinator has had a reason to abort
    /// yet.
    pub(super) fn report_open_transactions(&mut self, now: Moment) {
        let timeout = self.transaction_timeout.saturating_sub(ABORT_INTERVAL);
        for (id, (instance, ended, open)) in &self.transactions.left_open {
            if !open.is_committing && now < open.since + timeout {
                self.outbox.event(
                    now,
                    AppEvent::TransactionLeftOpen {
                        instance: *instance,
                        id: id.clone(),
                        partitions: open.partitions.iter().cloned().collect(),
                        for_us: now.micros_from(*ended),
                    },
                );
            }
        }
    }

    /// Without an outcome on the wire, a transaction counts as aborted, or as indeterminate if a
    /// commit was requested.
    fn end_transaction(
        &mut self,
        at: Moment,
        index: u32,
        open: &Transaction,
        outcome: Option<TransactionOutcome>,
        allowed: Duration,
    ) {
        let outcome = outcome.unwrap_or(if open.is_committing {
            TransactionOutcome::Indeterminate
        } else {
            TransactionOutcome::Aborted
        });
        self.transactions
            .counts
            .add(outcome, at.since(open.since).as_micros() as u64);
        if at.since(open.since) > allowed || open.is_held(at) {
            self.outbox.event(
                at,
                AppEvent::LongTransaction {
                    for_us: at.micros_from(open.since),
                },
            );
        }
        match outcome {
            TransactionOutcome::Committed => {
                for commit in &open.commits {
                    self.committed(at, index, commit);
                }
            }
            TransactionOutcome::Aborted => self.transactions.uncommitted += open.records,
            TransactionOutcome::Indeterminate => self.transactions.commit_unknown += open.records,
        }
    }

    pub(super) fn report_transactions(&mut self, at: Moment) {
        // An abandoned transaction is aborted only by a successor or by its timeout.
        for (_, _, open) in std::mem::take(&mut self.transactions.left_open).into_values() {
            if !open.is_committing && at < open.since + self.transaction_timeout {
                self.transactions.counts.aborted -= 1;
                self.transactions.counts.indeterminate += 1;
            }
        }
        if self
            .instances
            .values()
            .any(|instance| instance.transactional_id.is_some() && instance.state.is_some())
        {
            self.outbox
                .group(at, GroupEvent::Transactions(self.transactions.counts));
            self.outbox.event(
                at,
                AppEvent::Uncommitted {
                    records: self.transactions.uncommitted,
                    unknown: self.transactions.commit_unknown,
                },
            );
        }
    }

    pub fn transactional_id(&self, index: u32) -> Option<String> {
        self.instances.get(&index)?.transactional_id.clone()
    }
}
