//! Step 5: the limit, as far as the trials agree with it.

use super::sustained::{LAST_LONG_HOLD_SECOND, rate_below};
use super::{CHANGE, Search, Settings, Step, rate_of};
use crate::bench::{Assignment, describe_changes};
use crate::load_test::model::{Limit, LimitKind, LoadTest};
use chaos_common::digits::grouped;

impl<'a> Search<'a> {
    /// Measures the maximum again, names its limit, and repeats the hold if the cluster has
    /// changed.
    pub(super) fn name_limit_and_check_rate(&mut self) -> Step<'a> {
        let before = self.latest_maximum(Settings::Tuned);
        if before
            .limit
            .as_ref()
            .is_some_and(|limit| limit.kind == LimitKind::Quota)
        {
            return self.name_limit(before);
        }
        let test = self.maximum_for_limit()?;
        self.name_limit(test)?;
        let Some(sustained) = self.results.cluster.rate() else {
            return Ok(());
        };
        let ratio = rate_below(&[test]) / sustained as f64;
        if ratio < 1.0 / CHANGE {
            self.results.cluster.held = None;
            self.find_sustained_rate(Settings::Tuned)?;
        } else if ratio > CHANGE
            && self.results.cluster.failed.is_none()
            && self.is_before(LAST_LONG_HOLD_SECOND)
        {
            // The rise can be burst credit that was gained during the first hold. Only a long hold
            // outlasts that.
            self.results
                .cluster
                .maxima
                .retain(|earlier| CHANGE * rate_of(earlier) > rate_of(test));
            self.find_sustained_rate(Settings::Tuned)?;
        }
        Ok(())
    }

    /// Takes the first limit that fits the observations and that no trial rules out.
    fn name_limit(&mut self, test: &'a LoadTest) -> Step<'a> {
        for mut limit in test
            .limit
            .iter()
            .flat_map(|first| std::iter::once(first).chain(&first.alternatives))
            .cloned()
        {
            if limit.kind == LimitKind::Consumers && self.has_enough_consumers {
                continue;
            }
            // A topic property is the limit only if a topic without it is faster.
            if self.can_try_without(&limit)
                && let Some((is_faster, rates)) =
                    self.compare_with_trial(test, limit.kind, &limit.changes, rate_of)?
            {
                if !is_faster {
                    continue;
                }
                let change = if limit.kind == LimitKind::Flush {
                    "no forced flushes".to_owned()
                } else {
                    describe_changes(&limit.changes)
                };
                limit.evidence += &format!("; a topic with {change} took {rates}");
                limit.is_confirmed = true;
            }
            // The trials have already chosen the batch size.
            if limit.kind == LimitKind::Batching
                && self
                    .bench
                    .tunings
                    .iter()
                    .any(|tuning| tuning.kind == limit.kind)
            {
                limit.advice = None;
                limit.changes = Vec::new();
            }
            self.results.limit = Some(self.with_replication_tested(limit, test)?);
            break;
        }
        Ok(())
    }

    /// If writes are the limit and nothing shows why, `acks=1` separates the followers from the
    /// leader. Consumers still wait for both.
    fn with_replication_tested(&mut self, limit: Limit, test: &LoadTest) -> Step<'a, Limit> {
        let written = |test: &LoadTest| test.written_per_second.unwrap_or(0.0);
        let changes = &self.bench.leader_acks;
        let is_open = matches!(limit.kind, LimitKind::Broker | LimitKind::Unknown)
            && !limit.is_confirmed
            && limit.broker.is_none();
        if self.bench.has_other_users
            || !is_open
            || changes.is_empty()
            || written(test) >= CHANGE * rate_of(test)
        {
            return Ok(limit);
        }
        let Some((is_faster, rates)) =
            self.compare_with_trial(test, LimitKind::Replication, changes, written)?
        else {
            return Ok(limit);
        };
        let result = format!("with acks=1, the producers wrote {rates}");
        Ok(if is_faster {
            Limit::of(LimitKind::Replication, result)
        } else {
            Limit {
                evidence: format!("{}; {result}", limit.evidence),
                ..limit
            }
        })
    }

    /// Whether a trial has a clearly higher rate than `test`, and both rates as text. `None` if the
    /// trial has no clean result.
    fn compare_with_trial(
        &mut self,
        test: &LoadTest,
        kind: LimitKind,
        changes: &[String],
        rate: fn(&LoadTest) -> f64,
    ) -> Step<'a, Option<(bool, String)>> {
        let Some(trial) = self.trial(kind, changes)?.clean_result() else {
            return Ok(None);
        };
        let [before, after] = [test, trial].map(|test| grouped(rate(test).round() as u64));
        Ok(Some((
            rate(trial) >= CHANGE * rate(test),
            format!("{after} records/s instead of {before}"),
        )))
    }

    fn can_try_without(&self, limit: &Limit) -> bool {
        let is_given = |change: &String| {
            self.bench
                .topic_properties
                .iter()
                .any(|name| Assignment::of(change).property() == Some(name))
        };
        !self.bench.has_other_users
            && matches!(limit.kind, LimitKind::Recompression | LimitKind::Flush)
            && !limit.changes.is_empty()
            && !limit.changes.iter().any(is_given)
    }
}
