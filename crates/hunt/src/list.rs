//! The list of a hunt's faults: their order, and which of them share a trial.

use std::collections::BTreeSet;
use std::time::Duration;

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha12Rng;
use serde::{Deserialize, Serialize};

use super::catalog::Ranked;
use super::fault::{HuntFault, Injection, Purpose, TrialFault};
use super::search::{CatalogEntry, Search, Status};
use super::suspect::{Suspect, SuspectStage};
use chaos_common::ordering::Order;
use chaos_model::RequestFault;

/// One process gets faults one after another, each after its recovery from the last, for about this
/// long.
const TRIAL_COST_MAX: Duration = Duration::from_secs(24);
const TRIAL_FAULTS_MAX: usize = 16;

/// It also gets one fault at each API of its start, while they add up to no more than this.
const START_COST_MAX: Duration = Duration::from_secs(6);

/// Roughly the time from a fault to the recovery, with its share of the start and the end of a
/// trial.
const OVERHEAD: Duration = Duration::from_secs(1);

/// Added to the rank of a fault whose action has been listed for its API already.
pub(super) const VARIANT_RANKS: u32 = 20;
/// No single fault has a higher rank, so that a long list of pairs does not hold it up.
const SINGLE_RANK_MAX: u32 = 4;
/// Added for a fault that takes a timeout to recover from.
const TIMEOUT_RANKS: u32 = 100;

/// Where trials run in parallel, one that needs the whole cluster costs more, and comes this many
/// ranks later.
const EXCLUSIVE_RANKS: u32 = 1;

/// The time that the search trials have taken, and the time that was expected of their faults.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Pace {
    pub(super) took: Duration,
    pub(super) expected: Duration,
    pub(super) parallel: usize,
}

impl Search {
    pub(super) fn add(&mut self, mut faults: Vec<Ranked>) {
        if self.settings.is_existing_cluster {
            faults.retain(|(_, fault)| !fault.changes_cluster());
        }
        faults.order_by_key(|(rank, _)| *rank);
        for (rank, fault) in faults {
            let is_variant = self.entries.iter().any(|entry| entry.fault.is_like(&fault));
            // The same timeout would end each variant.
            if (is_variant && fault.needs_timeout())
                || self.entries.iter().any(|entry| entry.fault == fault)
            {
                continue;
            }
            let rank = match fault.0.len() {
                _ if fault.needs_timeout() => TIMEOUT_RANKS + rank,
                _ if !is_variant && !fault.is_step() => rank,
                1 => VARIANT_RANKS + rank.min(SINGLE_RANK_MAX),
                _ => VARIANT_RANKS + rank,
            };
            let mut random = ChaCha12Rng::seed_from_u64(self.settings.seed);
            random.set_stream(self.entries.len() as u64);
            // A step must not wait behind the pairs that keep joining its rank, and an action in an
            // outage is the likeliest to lose records.
            let is_ahead = fault.is_step() || fault.outage().is_some();
            let order = match (self.settings.is_random, is_ahead) {
                (true, _) => (0, random.next_u32()),
                (false, true) => (rank, 0),
                (false, false) => (rank, random.next_u32()),
            };
            self.entries.push(CatalogEntry {
                fault,
                order,
                status: Status::Pending,
                misses: 0,
                needs_full_wait: false,
                waited: None,
            });
        }
    }

    /// It has not been tried, and no finding or note explains it.
    pub(super) fn is_left(&self, entry: &CatalogEntry) -> bool {
        entry.status == Status::Pending
            && !self
                .suspects
                .iter()
                .any(|suspect| explains(suspect, &entry.fault))
    }

    pub(super) fn expected_time(&self, fault: &HuntFault) -> Duration {
        self.profile
            .as_ref()
            .map(|profile| profile.cost(fault))
            .unwrap_or_default()
            + OVERHEAD
    }

    /// How long the faults that are left would take, at the pace so far. `None` before the first
    /// has fired.
    pub(super) fn time_left(&self) -> Option<Duration> {
        let Pace {
            took,
            expected,
            parallel,
        } = Some(self.pace).filter(|pace| !pace.expected.is_zero())?;
        let left: Duration = self
            .entries
            .iter()
            .filter(|entry| self.is_left(entry))
            .map(|entry| self.expected_time(&entry.fault))
            .sum();
        Some(left.mul_f64(took.div_duration_f64(expected) / parallel.max(1) as f64))
    }

    /// The faults of the next trial, if `parallel` trials run at once.
    pub(super) fn next_faults(&self, parallel: usize) -> Vec<TrialFault> {
        let Some(profile) = &self.profile else {
            return Vec::new();
        };
        let is_free = |at: &usize| {
            self.running
                .iter()
                .flat_map(|trial| &trial.parts)
                .all(|part| part.entry != *at)
        };
        let mut left = Vec::from_iter(
            (0..self.entries.len())
                .filter(|at| self.is_left(&self.entries[*at]))
                .filter(is_free),
        );
        left.order_by_key(|at| {
            let CatalogEntry {
                fault,
                order: (rank, tiebreak),
                ..
            } = &self.entries[*at];
            (
                rank + if parallel > 1 && fault.kills_broker() && !self.settings.is_random {
                    EXCLUSIVE_RANKS
                } else {
                    0
                },
                *tiebreak,
            )
        });
        let mut left = Vec::from_iter(left.into_iter().map(|entry| TrialFault {
            entry,
            fault: self.entries[entry].fault.clone(),
        }));
        let has_kills = left.iter().any(|part| part.fault.kills_broker());
        // A suspect can take minutes, and the other places would stay empty while a kill waits for
        // the whole cluster.
        if self
            .running
            .iter()
            .any(|trial| matches!(trial.purpose, Purpose::Suspect(_)))
        {
            left.retain(|part| !part.fault.kills_broker());
        }
        if let Some(alone) = self.next_alone(&left, parallel, has_kills) {
            return vec![alone.clone()];
        }
        let is_at_start =
            |part: &&TrialFault| part.fault.needs_first_start() && !part.fault.needs_own_trial();
        // A fault at the start adds little to a trial, so it may pass others. The later ones keep
        // their order.
        let at_start = left.iter().filter(is_at_start).cloned();
        let later = left
            .iter()
            .filter(|part| !is_at_start(part))
            .take_while(|part| !part.fault.needs_own_trial())
            .cloned();
        let mut apis = BTreeSet::new();
        let at_start = at_start.filter(|part| {
            part.fault
                .requests()
                .all(|request| apis.insert(request.api.clone()))
        });
        let within = |all: &mut dyn Iterator<Item = TrialFault>, cost_max| {
            let mut cost = Duration::ZERO;
            let fits = |(position, part): &(usize, TrialFault)| {
                cost += profile.cost(&part.fault);
                *position == 0 || cost <= cost_max
            };
            Vec::from_iter(
                all.enumerate()
                    .take_while(fits)
                    .take(TRIAL_FAULTS_MAX)
                    .map(|(_, part)| part),
            )
        };
        let mut parts = [
            within(&mut { at_start }, START_COST_MAX),
            within(&mut { later }, TRIAL_COST_MAX),
        ]
        .concat();
        // A fault that may stop the application goes last.
        parts.order_by_key(|part| part.fault.0.iter().any(Injection::is_fatal));
        parts
    }

    /// The next fault, if it needs a trial of its own. In parallel, such trials start early because
    /// they mostly wait, but they leave room for the others, and do not hold up a trial that needs
    /// the whole cluster.
    fn next_alone<'a>(
        &self,
        left: &'a [TrialFault],
        parallel: usize,
        has_kills: bool,
    ) -> Option<&'a TrialFault> {
        let is_alone = |part: &&TrialFault| part.fault.needs_own_trial();
        let has_room = self.running.iter().filter(|trial| trial.is_long()).count()
            < parallel - parallel.div_ceil(4);
        let is_early = has_room && !self.settings.is_random && !has_kills;
        left.first()
            .filter(is_alone)
            .or_else(|| left.iter().find(is_alone).filter(|_| is_early))
    }
}

fn explains(suspect: &Suspect, fault: &HuntFault) -> bool {
    let [TrialFault { fault: known, .. }] = &suspect.fewest_faults[..] else {
        return false;
    };
    // A client that mishandles a fault does so in every phase, and an action does not depend on the
    // request at which it comes.
    let has = |lone: &RequestFault| {
        let is_same = |request: &RequestFault| {
            (request.action, &request.error) == (lone.action, &lone.error)
                && request.for_ms >= lone.for_ms
        };
        fault.requests().any(|request| {
            is_same(request) && (request.api == lone.api || request.action.is_outside_proxy())
        })
    };
    match (suspect.stage, &known.with_times(1).0[..]) {
        (SuspectStage::Isolating | SuspectStage::NotReproduced, _) => false,
        (
            SuspectStage::Confirming | SuspectStage::Reproduced | SuspectStage::Merged(_),
            [Injection::Request(lone)],
        ) => has(lone),
        (SuspectStage::Excused, [Injection::Request(lone)])
            if lone.error.is_some() || lone.action.is_outside_proxy() =>
        {
            has(lone)
        }
        (_, [lone]) => fault.with_times(1).0.contains(lone),
        _ => false,
    }
}
