//! Step 2: trials of client settings, within what the cluster allows.

use std::collections::VecDeque;

use super::{Failure, GAIN, MAXIMUM_SECONDS, Search, Step, Stop, rate_of, variation};
use crate::bench::{
    Assignment, BenchRun, Capacity, DEFAULT_BATCH_BYTES, Purpose, describe_changes,
};
use crate::load_test::model::{Allowed, LimitKind, LoadTest};
use crate::load_test::window::Measurement;
use chaos_common::digits::grouped;

/// No trial begins after this second. It leaves time for five trials of 9 s each.
const LAST_TRIAL_SECOND: i64 = 45;
/// A trial's clients may use this fraction of a broker's connections. Two runs overlap, and half
/// are left for probes and other users.
const CONNECTIONS_DIVISOR: u64 = 4;

/// A quarter of the default.
const SMALL_BATCH_BYTES: u64 = DEFAULT_BATCH_BYTES / 4;
/// Small batches reach this share of the rate only if five sixths of a request's time depend on its
/// bytes. Larger ones then gain under 20 %.
const SATURATED_SHARE: f64 = 2.0 / 3.0;

fn has_table(changes: &[String], table: &str) -> bool {
    changes
        .iter()
        .any(|change| Assignment::of(change).table() == table)
}

/// The size or the number of clients that these changes set.
fn amount(changes: &[String]) -> u64 {
    changes
        .iter()
        .filter_map(|change| Assignment::of(change).value.parse::<u64>().ok())
        .sum()
}

impl<'a> Search<'a> {
    /// Raises the client settings in turn, until none gains. It stops at a quota, which more client
    /// IDs would only multiply.
    pub(super) fn tune(&mut self, first: &'a LoadTest) -> Step<'a> {
        if let Some(reason) = self.reason_against_more_load(first)? {
            self.results.dropped.push(format!(
                "the benchmark did not try larger batches, or more clients or partitions: {reason}"
            ));
            return Ok(());
        }
        let mut open = VecDeque::from_iter(
            self.bench
                .tunings
                .iter()
                .map(|tuning| (tuning.kind, &tuning.values[..])),
        );
        let mut best = first;
        let mut without_gain = Vec::new();
        let mut postponed = None;
        while let Some((kind, values)) = open.pop_front()
            && !best.is_throttled
        {
            let Some((value, higher)) = values.split_first() else {
                continue;
            };
            let consumers_keep_up = best.written_per_second < Some(GAIN * rate_of(best));
            if kind == LimitKind::Consumers && consumers_keep_up {
                postponed = Some((kind, values));
                continue;
            }
            if !self.is_before(LAST_TRIAL_SECOND) {
                self.results.is_still_rising = without_gain.is_empty();
                break;
            }
            let value = match self.within_limits(kind, value, &first.allowed) {
                Ok(value) => value,
                Err(reason) => {
                    self.results.dropped.push(format!(
                        "the benchmark did not try {}: {reason}",
                        describe_changes(value)
                    ));
                    continue;
                }
            };
            let run = self.trial(kind, &value)?;
            // It was fast enough to use up the records that fit on the disks.
            if self.bench.record_limit.is_some() && run.is_too_short() {
                self.results.is_still_rising = true;
                break;
            }
            let Some(test) = run.clean_result() else {
                continue;
            };
            // A throttled trial has reached the quota, which is the cluster's limit, even if it was
            // no faster.
            if rate_of(test) < rate_of(best) * if test.is_throttled { 1.0 / GAIN } else { GAIN } {
                without_gain.push((kind, values));
                continue;
            }
            best = test;
            let tuned = Capacity {
                changes: run.variation.changes.clone(),
                maxima: vec![test],
                ..Capacity::default()
            };
            self.results
                .starting
                .get_or_insert(std::mem::replace(&mut self.results.cluster, tuned));
            if let Some(fetches) = postponed.take() {
                open.push_front(fetches);
            }
            open.push_back((kind, higher));
            // More clients may have needed this change.
            open.extend(
                without_gain
                    .drain(..)
                    .filter(|(kind, _)| *kind == LimitKind::Generator),
            );
        }
        self.has_enough_consumers = without_gain.iter().any(|(kind, values)| {
            *kind == LimitKind::Generator && has_table(&values[0], "consumers")
        });
        Ok(())
    }

    /// Every trial puts more bytes in flight. If the cluster cannot take them any faster, they only
    /// queue, ahead of the records of its other users. A run with fewer bytes in flight shows that
    /// without any harm.
    fn reason_against_more_load(&mut self, first: &LoadTest) -> Step<'a, Option<String>> {
        let batch_sizes = self
            .bench
            .tunings
            .iter()
            .find(|tuning| tuning.kind == LimitKind::Batching);
        let Some(larger) = batch_sizes.and_then(|tuning| tuning.values.first()?.first()) else {
            return Ok(None);
        };
        let has_other_limit = first.is_throttled
            || first.written_per_second >= Some(GAIN * rate_of(first))
            || first
                .limit
                .as_ref()
                .is_some_and(|limit| limit.kind == LimitKind::Generator);
        // A batch has at least one record, so it would hardly shrink.
        let has_large_records = first
            .value_bytes
            .is_some_and(|bytes| bytes > SMALL_BATCH_BYTES as f64);
        if !self.bench.has_other_users || has_other_limit || has_large_records {
            return Ok(None);
        }
        let smaller = [format!(
            "{}={SMALL_BATCH_BYTES}",
            Assignment::of(larger).path
        )];
        let run = self.run(variation(
            Purpose::SmallBatches,
            None,
            &smaller,
            Measurement::Maximum(MAXIMUM_SECONDS),
        ))?;
        if run.is_problem_of_cluster {
            return Err(Stop::GivesUp(Failure::Unusable(run)));
        }
        let changes = describe_changes(&smaller);
        let Some(test) = run.clean_result() else {
            return Ok(Some(format!(
                "the run with {changes} failed: {}",
                run.why_unusable()
            )));
        };
        if rate_of(test) < SATURATED_SHARE * rate_of(first) {
            return Ok(None);
        }
        let [small, usual] = [test, first].map(|test| grouped(rate_of(test).round() as u64));
        Ok(Some(format!(
            "even {changes} reached {small} of {usual} records/s, so they would only make the \
             cluster's other clients wait"
        )))
    }

    /// The changes, with a batch size that the topic accepts. The error says why nothing is left to
    /// try.
    fn within_limits(
        &self,
        kind: LimitKind,
        changes: &[String],
        allowed: &Allowed,
    ) -> Result<Vec<String>, String> {
        match (kind, allowed.batch_bytes, allowed.connections) {
            (LimitKind::Batching, Some((property, limit)), _) if amount(changes) > limit => {
                let largest = format!("{}={limit}", Assignment::of(&changes[0]).path);
                if limit <= DEFAULT_BATCH_BYTES || self.results.cluster.changes.contains(&largest) {
                    return Err(format!("the topic's {property} is {}", grouped(limit)));
                }
                Ok(vec![largest])
            }
            (LimitKind::Generator, _, Some((property, limit)))
                if amount(changes) > limit / CONNECTIONS_DIVISOR =>
            {
                Err(format!("a broker's {property} is {}", grouped(limit)))
            }
            (LimitKind::FewPartitions, ..) if self.has_mutation_quota() => Err(
                "the cluster has a quota on creating and deleting partitions \
                 (controller_mutation_rate)"
                    .to_owned(),
            ),
            _ => Ok(changes.to_vec()),
        }
    }

    /// A maximum with the tuned settings and these changes. If it meets errors, the results say so.
    pub(super) fn trial(&mut self, kind: LimitKind, changes: &[String]) -> Step<'a, &'a BenchRun> {
        let is_kept = |old: &&String| {
            changes
                .iter()
                .all(|new| Assignment::of(new).path != Assignment::of(old).path)
        };
        let all = Vec::from_iter(
            self.results
                .cluster
                .changes
                .iter()
                .filter(is_kept)
                .chain(changes)
                .cloned(),
        );
        let run = self.run(variation(
            Purpose::Trial(kind),
            None,
            &all,
            Measurement::Maximum(MAXIMUM_SECONDS),
        ))?;
        if run.is_problem_of_cluster {
            return Err(Stop::GivesUp(Failure::Unusable(run)));
        }
        let reason = match &run.load_test {
            Some(test) => test.errors.as_ref(),
            None => run.problem.as_ref(),
        };
        self.results.dropped.extend(reason.map(|reason| {
            format!(
                "the trial with {} was dropped: {reason}",
                describe_changes(changes)
            )
        }));
        Ok(run)
    }
}
