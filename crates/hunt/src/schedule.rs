//! Divides a hunt's time between the search and its suspects.
//!
//! Until the first finding, the verdict depends on the suspects, so they come first. After it they
//! get at most half of the places.

use std::time::Duration;

use super::fault::{Purpose, TrialFault};
use super::outcome::Classification;
use super::search::{Budget, Search};
use super::suspect::{REPEATS_MAX, REPEATS_MIN, SuspectStage};
use chaos_common::ordering::Order;

/// The time to keep for each suspect: the full wait, and two repeats.
const CONFIRMATION: Duration = Duration::from_secs(80);

/// To wait for a hang in the search, and then to isolate and confirm it.
const FULL_WAITS: Duration = Duration::from_secs(240);

/// The purpose of a trial, its faults, and whether it waits for the full grace period.
type Choice = (Purpose, Vec<TrialFault>, bool);

impl Search {
    fn running_for(&self, purpose: Purpose) -> usize {
        self.running
            .iter()
            .filter(|trial| trial.purpose == purpose)
            .count()
    }

    /// In the order in which they were found, but mere load on the brokers last.
    fn in_stage(&self, stage: SuspectStage) -> Vec<usize> {
        let mut all =
            Vec::from_iter((0..self.suspects.len()).filter(|at| self.suspects[*at].stage == stage));
        all.order_by_key(|at| self.suspects[*at].symptom.classification == Classification::Load);
        all
    }

    /// The repeats that a suspect is certain to need can run at once.
    fn investigate(&self, suspects: &[usize]) -> Option<Choice> {
        suspects.iter().find_map(|&at| {
            let suspect = &self.suspects[at];
            let missing = if suspect.stage == SuspectStage::Confirming {
                REPEATS_MIN.saturating_sub(suspect.reproduced)
            } else {
                1
            };
            let (parts, is_full_wait) = suspect.next();
            // Only one repeat needs the full wait, so several are worth their places only for the
            // first finding.
            let places = if self.in_stage(SuspectStage::Reproduced).is_empty() {
                missing.max(1) as usize
            } else {
                1
            };
            (self.running_for(Purpose::Suspect(at)) < places).then_some((
                Purpose::Suspect(at),
                parts,
                is_full_wait,
            ))
        })
    }

    fn control(&self, wanted: u32) -> Option<Choice> {
        (self.controls.len() + self.running_for(Purpose::Control) < wanted as usize)
            .then(|| (Purpose::Control, Vec::new(), false))
    }

    /// Spare time raises the counts of the findings.
    fn repeat(&self, mut findings: Vec<usize>) -> Option<Choice> {
        findings.order_by_key(|at| self.suspects[*at].repeats);
        let fewest = self.suspects[*findings.first()?].repeats.min(REPEATS_MAX);
        findings.retain(|at| self.suspects[*at].repeats < REPEATS_MAX);
        self.control(fewest).or_else(|| self.investigate(&findings))
    }

    pub(super) fn choose(
        &self,
        Budget {
            total,
            remaining,
            parallel,
            uses_spare_time,
        }: Budget,
    ) -> Option<Choice> {
        let [isolating, confirming, findings] = [
            SuspectStage::Isolating,
            SuspectStage::Confirming,
            SuspectStage::Reproduced,
        ]
        .map(|stage| self.in_stage(stage));
        let needs_controls = !findings.is_empty() || (parallel > 1 && !confirming.is_empty());
        let confirm = || {
            needs_controls
                .then(|| self.control(REPEATS_MIN))
                .flatten()
                .or_else(|| self.investigate(&confirming))
        };
        let for_verdict = if findings.is_empty() {
            (total / 8).max(CONFIRMATION.min(total / 3))
        } else {
            Duration::ZERO
        };
        let reserved = CONFIRMATION * confirming.len().div_ceil(parallel) as u32 + for_verdict;
        let search = || {
            let parts = Some(self.next_faults(parallel))
                .filter(|parts| !parts.is_empty() && remaining > reserved)?;
            // A stall that does not recur can be judged only in the trial that has shown it. That
            // wait must not hold up the search.
            let is_harmless = parallel > 1
                && remaining > FULL_WAITS
                && !parts.iter().any(|part| part.fault.kills_broker());
            let is_full_wait = !uses_spare_time
                || is_harmless
                || parts
                    .iter()
                    .any(|part| self.entries[part.entry].needs_full_wait);
            Some((Purpose::Search, parts, is_full_wait))
        };
        let for_suspects = self
            .running
            .iter()
            .filter(|trial| trial.purpose != Purpose::Search)
            .count();
        // Suspects that seldom recur must not stop the search.
        let places = if findings.is_empty() {
            parallel - parallel / 4
        } else {
            parallel.div_ceil(2)
        };
        let urgent = match () {
            () if findings.is_empty() && remaining <= FULL_WAITS => {
                confirm().or_else(|| self.investigate(&isolating))
            }
            // One at a time, confirming gets no more time than searching, so that a few slow
            // recoveries cannot use up the hunt.
            () if parallel == 1 && self.confirmed_for > self.searched_for => {
                self.investigate(&isolating)
            }
            () if for_suspects < places => self.investigate(&isolating).or_else(confirm),
            () => None,
        };
        let slow = Vec::from_iter(
            (0..self.suspects.len()).filter(|at| self.suspects[*at].may_hide_hang()),
        );
        urgent
            .or_else(search)
            .or_else(confirm)
            .or_else(|| self.investigate(&[isolating, slow].concat()))
            .or_else(|| uses_spare_time.then(|| self.repeat(findings))?)
    }
}
