//! A symptom that is not confirmed yet. Its faults are minimised first, and then its trial is
//! repeated.

use std::collections::VecDeque;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::evidence::Evidence;
use super::fault::{HuntFault, Injection, TrialFault};
use super::outcome::{Classification, Fired, Outcome, Symptom, SymptomKind};
use super::steps::StepFault;
use chaos_common::ids::ClientPhase;
use chaos_common::ordering::Order;
use chaos_model::{RequestFault, RuleAction};

/// Reproductions, and runs without the fault, that a finding needs.
pub(super) const REPEATS_MIN: u32 = 3;

/// With time to spare, it gets this many.
pub(super) const REPEATS_MAX: u32 = 10;

/// Up to this many faults are removed one at a time. More are halved, and then removed by quarters.
const FEW: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum SuspectStage {
    Isolating,
    Confirming,
    Reproduced,
    /// It has the cause of the suspect at this position.
    Merged(usize),
    /// The application recovered after this many seconds.
    Slow(u64),
    /// The application stopped as designed.
    Excused,
    NotReproduced,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Suspect {
    pub(super) symptom: Symptom,
    pub(super) stage: SuspectStage,
    /// The fewest faults that have shown the symptom.
    #[serde(rename = "best")]
    pub(super) fewest_faults: Vec<TrialFault>,
    /// The catalog entries whose result depends on it.
    pub(super) entries: Vec<usize>,
    candidates: VecDeque<Vec<TrialFault>>,
    tried: Vec<Vec<TrialFault>>,
    /// Trials of `fewest_faults`, and those that showed the symptom.
    pub(super) repeats: u32,
    pub(super) reproduced: u32,
    has_waited: bool,
    /// Trials with the full wait since the first slow recovery, in which the application recovered.
    #[serde(default)]
    pub(super) recoveries: u32,
    /// Its symptom has been seen in a second trial.
    pub(super) has_recurred: bool,
    pub(super) found_after: Duration,
    /// The last trial that showed the symptom.
    pub(super) trial: u32,
    pub(super) evidence: Evidence,
    /// The likeliest of the faults in the trial that first showed the symptom.
    #[serde(default)]
    pub(super) culprit: Option<HuntFault>,
}

impl Suspect {
    /// `culprit` is the most likely one of the faults that fired.
    pub(super) fn new(
        symptom: Symptom,
        outcome: &Outcome,
        culprit: &Fired,
        (trial, found_after): (u32, Duration),
    ) -> Self {
        let best: Vec<TrialFault> = outcome
            .fired
            .iter()
            .map(|fired| fired.part.clone())
            .collect();
        let mut this = Self {
            symptom,
            stage: SuspectStage::Isolating,
            entries: best.iter().map(|part| part.entry).collect(),
            tried: vec![best.clone()],
            fewest_faults: best,
            candidates: VecDeque::new(),
            repeats: 1,
            reproduced: 1,
            has_waited: false,
            recoveries: 0,
            has_recurred: false,
            found_after,
            trial,
            evidence: outcome.evidence.clone(),
            culprit: None,
        };
        if this.fewest_faults.len() > 1
            && matches!(
                this.symptom.kind,
                SymptomKind::Loss | SymptomKind::BrokenGuarantee | SymptomKind::CheckFailed
            )
        {
            // These show only at the end of a trial, so their time names no fault.
            let mut likely = Vec::from_iter(this.fewest_faults.iter().filter_map(|part| {
                Some((
                    part.fault
                        .risk_to_records(this.symptom.kind == SymptomKind::Loss)?,
                    part.clone(),
                ))
            }));
            likely.order_by_key(|(rank, part)| (*rank, part.fault.0.len()));
            this.candidates
                .extend(likely.into_iter().take(FEW).map(|(_, part)| vec![part]));
        } else if this.fewest_faults.len() > 1 {
            let stronger = TrialFault {
                fault: culprit.part.fault.stronger(),
                ..culprit.part.clone()
            };
            this.candidates
                .extend([vec![culprit.part.clone()], vec![stronger]]);
        }
        this.culprit = this
            .candidates
            .front()
            .map(|likeliest| likeliest[0].fault.clone());
        this.add_candidates(culprit.times);
        this
    }

    /// It is a finding, or only needs its repeats to become one.
    pub(super) fn is_open(&self) -> bool {
        matches!(
            self.stage,
            SuspectStage::Confirming | SuspectStage::Reproduced
        )
    }

    /// Ends the isolation at once, because its trials would add nothing.
    pub(super) fn settle_on(&mut self, culprit: &TrialFault) {
        self.fewest_faults = vec![culprit.clone()];
        self.candidates.clear();
        self.stage = if self.is_by_design() {
            SuspectStage::Excused
        } else {
            SuspectStage::Confirming
        };
    }

    /// Whether the fault of a catalog entry is known to have a part in the symptom, or is its
    /// likeliest cause. Any other has only shared a trial with it.
    pub(super) fn involves(&self, entry: usize, fault: &HuntFault) -> bool {
        let is_minimal = self.fewest_faults.len() == 1
            || (self.fewest_faults.len() <= FEW
                && self.has_recurred
                && self.stage != SuspectStage::Isolating);
        let last = |fault: &HuntFault| {
            fault
                .requests()
                .next_back()
                .map(|request| (request.api.clone(), request.action, request.error.clone()))
        };
        let mut matching = self
            .fewest_faults
            .iter()
            .filter(|part| part.entry == entry && last(&part.fault) == last(fault));
        matching.any(|part| {
            is_minimal
                || self
                    .culprit
                    .as_ref()
                    .is_none_or(|culprit| *culprit == part.fault)
        })
    }

    /// Whether it refers only to a catalog of this size.
    pub(super) fn fits(&self, entries: usize) -> bool {
        let mut parts = self.candidates.iter().flatten().chain(&self.fewest_faults);
        self.entries.iter().all(|entry| *entry < entries)
            && parts.all(|part| part.entry < entries && !part.fault.0.is_empty())
    }

    /// The faults of its next trial, and whether that needs the full wait.
    pub(super) fn next(&self) -> (Vec<TrialFault>, bool) {
        match self.candidates.front() {
            Some(candidate) => (candidate.clone(), false),
            // A short wait cannot tell a slow recovery from a hang.
            None => (
                self.fewest_faults.clone(),
                self.symptom.kind.needs_full_wait() && (!self.has_waited || self.recoveries > 0),
            ),
        }
    }

    /// A fault after which the application recovers slowly may also lose a race, and then hang.
    pub(super) fn may_hide_hang(&self) -> bool {
        matches!(self.stage, SuspectStage::Slow(_)) && self.recoveries < REPEATS_MIN
    }

    /// `recovery_limit` is the wait of a short trial.
    pub(super) fn record(&mut self, trial: u32, outcome: &Outcome, recovery_limit: Duration) {
        let is_full_wait = self.next().1;
        let symptom = self.symptom_in(outcome);
        if let Some(symptom) = symptom
            && !self.has_waited
        {
            self.symptom = symptom.clone();
            self.trial = trial;
            self.evidence = outcome.evidence.clone();
        }
        self.has_recurred |= symptom.is_some();
        if let Some(candidate) = self.candidates.pop_front() {
            self.tried.push(candidate);
            if symptom.is_some() {
                self.fewest_faults = outcome
                    .fired
                    .iter()
                    .map(|fired| fired.part.clone())
                    .collect();
                self.candidates.clear();
                self.repeats = 1;
                self.reproduced = 1;
                self.has_waited = false;
            }
            return self.add_candidates(
                outcome
                    .fired
                    .last()
                    .filter(|_| symptom.is_some())
                    .map_or(0, |fired| fired.times),
            );
        }
        if let SuspectStage::Slow(_) = self.stage {
            if symptom.is_none() {
                self.recoveries += 1;
                return;
            }
            // The short trials before may have been slow recoveries too.
            self.repeats = self.recoveries;
            self.reproduced = 0;
            self.stage = SuspectStage::Confirming;
        }
        self.repeats += 1;
        if symptom.is_some() {
            self.reproduced += 1;
            self.has_waited |= is_full_wait;
            if self.fewest_faults.len() > FEW
                && self
                    .smaller(0)
                    .iter()
                    .any(|candidate| !self.tried.contains(candidate))
            {
                self.stage = SuspectStage::Isolating;
                return self.add_candidates(0);
            }
        } else if is_full_wait && !self.has_waited && outcome.waited >= recovery_limit {
            self.stage = SuspectStage::Slow(outcome.waited.as_secs());
            self.recoveries = 1;
            return;
        } else if !self.has_recurred && self.tried.len() > 1 {
            // The trials of the isolation did not show it either.
            self.stage = SuspectStage::NotReproduced;
            return;
        } else if self.strengthen() {
            self.repeats = 0;
            self.reproduced = 0;
            self.stage = SuspectStage::Confirming;
        }
        let has_waited = self.has_waited || !self.symptom.kind.needs_full_wait();
        if self.reproduced >= REPEATS_MIN && has_waited {
            self.stage = SuspectStage::Reproduced;
        } else if self.repeats - self.reproduced >= REPEATS_MIN * self.reproduced.max(1) {
            // A race shows in only some trials, so each reproduction allows more attempts.
            self.stage = SuspectStage::NotReproduced;
        }
    }

    /// One defect can show as a hang in one trial, and as failed sends or a request loop in the
    /// next. Fewer faults with any symptom are a better suspect.
    fn symptom_in<'a>(&self, outcome: &'a Outcome) -> Option<&'a Symptom> {
        let kind = self.symptom.kind;
        let all = || {
            outcome
                .symptoms
                .iter()
                .filter(|_| !outcome.fired.is_empty())
        };
        let is_stall = |kind: SymptomKind| kind.is_stopping() || kind == SymptomKind::RequestLoop;
        let is_similar = |other: &&Symptom| {
            self.stage == SuspectStage::Isolating || (is_stall(kind) && is_stall(other.kind))
        };
        all()
            .find(|other| other.kind == kind)
            .or_else(|| all().find(is_similar))
    }

    /// Makes a lone fault fire more often. Returns whether that was possible.
    fn strengthen(&mut self) -> bool {
        let [only] = &mut self.fewest_faults[..] else {
            return false;
        };
        let stronger = only.fault.stronger();
        std::mem::replace(&mut only.fault, stronger) != only.fault
    }

    /// The smaller variants of `fewest_faults`. A lone fault has just fired `times` times.
    fn smaller(&self, times: u64) -> Vec<Vec<TrialFault>> {
        match &self.fewest_faults[..] {
            [only] => shorter(&only.fault, times)
                .into_iter()
                .map(|fault| {
                    vec![TrialFault {
                        fault,
                        ..only.clone()
                    }]
                })
                .collect(),
            few if few.len() <= FEW => (0..few.len())
                .map(|left_out| [&few[..left_out], &few[left_out + 1..]].concat())
                .collect(),
            many => {
                let (first, second) = many.split_at(many.len() / 2);
                let mut variants = vec![second.to_vec(), first.to_vec()];
                // The symptom can need a fault from each half. That search is worth its trials only
                // for a symptom that recurs.
                if self.has_recurred {
                    let bound = |quarter: usize| quarter * many.len() / 4;
                    variants.extend((0..4).map(|quarter| {
                        [&many[..bound(quarter)], &many[bound(quarter + 1)..]].concat()
                    }));
                }
                variants
            }
        }
    }

    /// Adds the smaller variants of `fewest_faults`, and ends the isolation if there are none.
    fn add_candidates(&mut self, times: u64) {
        self.candidates.extend(self.smaller(times));
        let mut seen = self.tried.clone();
        self.candidates.retain(|candidate| {
            let is_new = !seen.contains(candidate);
            seen.push(candidate.clone());
            is_new
        });
        if self.candidates.is_empty() {
            // One firing is not enough, so it is a race. The trials that showed it ended at a
            // firing that this fault has too.
            if self.fewest_faults.iter().any(|part| part.fault.times() > 1)
                && self.symptom.kind <= SymptomKind::Hang
            {
                self.strengthen();
            }
            self.stage = if self.is_by_design() {
                SuspectStage::Excused
            } else {
                SuspectStage::Confirming
            };
        }
    }

    /// Whether its only fault is the start of a second instance.
    pub(super) fn only_scales(&self) -> bool {
        match Vec::from_iter(self.injections())[..] {
            [Injection::Request(only)] => only.action == RuleAction::AddInstance,
            [Injection::Steps { steps }] => *steps == StepFault::SlowJoin,
            _ => false,
        }
    }

    /// A second instance can fail for reasons of its own, such as a port or a transactional ID that
    /// is taken.
    fn is_by_design(&self) -> bool {
        // Without a second trial, nothing ties the symptom to the other faults.
        let only_culprit = self
            .culprit
            .as_ref()
            .filter(|_| !self.has_recurred)
            .map(|culprit| vec![culprit]);
        is_excused(
            &self.symptom,
            &only_culprit
                .unwrap_or_else(|| self.fewest_faults.iter().map(|part| &part.fault).collect()),
        ) || (self.only_scales()
            && self.symptom.kind == SymptomKind::Crash
            && self.symptom.classification != Classification::RuntimeError)
    }

    pub(super) fn injections(&self) -> impl DoubleEndedIterator<Item = &Injection> {
        self.fewest_faults.iter().flat_map(|part| &part.fault.0)
    }

    /// The same symptom after a fault on the same API, or after the same event. A connection that
    /// falls silent is such an event.
    pub(super) fn has_cause_of(&self, other: &Self) -> bool {
        let target = |suspect: &Self| match suspect.injections().next_back()? {
            Injection::Request(request)
                if request.action == RuleAction::LoseRequest && request.delay_ms.is_none() =>
            {
                Some(String::new())
            }
            Injection::Request(request) if request.action.is_outside_proxy() => {
                Some(request.action.name().to_owned())
            }
            Injection::Request(request) => Some(request.api.clone()),
            Injection::Poison { poison } => Some(poison.clone()),
            Injection::Steps { steps } => Some(steps.label().to_owned()),
            Injection::Broker { .. } => None,
        };
        let failing =
            |suspect: &Self| Some(suspect.fewest_faults.last()?.fault.outage()?.api.clone());
        let has_same_outage = failing(self).is_some() && failing(self) == failing(other);
        let is_alike = (&self.symptom.title, self.symptom.classification)
            == (&other.symptom.title, other.symptom.classification);
        self.symptom.repeats(&other.symptom)
            || (is_alike && (has_same_outage || target(self) == target(other)))
    }
}

/// A client may stop after a fatal error. It may also give up when failures in a row have used its
/// retries, but it may not hang then.
pub(super) fn is_excused(
    &Symptom {
        kind,
        classification,
        ..
    }: &Symptom,
    faults: &[&HuntFault],
) -> bool {
    let injections = || faults.iter().flat_map(|fault| &fault.0);
    let is_repeated = injections().any(Injection::can_exhaust_retries)
        || faults
            .iter()
            .filter(|fault| fault.needs_first_start())
            .count()
            > 1;
    match classification {
        Classification::InstanceIdRefused | Classification::RejectedByProxy => true,
        Classification::RuntimeError | Classification::Load => false,
        Classification::Unknown => {
            kind.is_stopping()
                && (injections().any(Injection::is_fatal)
                    || (is_repeated && kind != SymptomKind::Hang))
        }
    }
}

/// A fault that needed several firings is a race, and keeps them.
fn shorter(fault: &HuntFault, times: u64) -> Vec<HuntFault> {
    let mut variants = Vec::new();
    if let [_, Injection::Request(second)] = &fault.0[..]
        && second.phase == Some(ClientPhase::StartUp)
    {
        variants.push(HuntFault::of(second.clone()).with_times(1));
    }
    match &fault.0[..] {
        [Injection::Request(outage), Injection::Request(action)] if action.wait_ms.is_some() => {
            variants.push(HuntFault::of(RequestFault {
                phase: outage.phase,
                wait_ms: None,
                ..action.clone()
            }));
            variants.push(HuntFault::of(outage.clone()));
        }
        // Giving up after one error is a defect.
        _ if !fault.is_step() => {
            variants.push(HuntFault(
                fault
                    .requests()
                    .map(|request| {
                        Injection::Request(RequestFault {
                            for_ms: None,
                            ..request.clone()
                        })
                    })
                    .collect(),
            ));
        }
        _ => {}
    }
    if times == 1 {
        variants.push(fault.with_times(1));
    }
    variants.retain(|variant| variant != fault);
    variants
}
