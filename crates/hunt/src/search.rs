//! The state of a hunt: chooses each trial, and records what it has shown. `--resume` reads it from
//! `state.json`.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::catalog::{Profile, STEP_RANK};
use super::fault::{HuntFault, Injection, Purpose, Trial, TrialFault};
use super::list::Pace;
use super::outcome::{Classification, Fired, Outcome, Symptom, SymptomKind};
use super::start_up::StartUp;
use super::steps::StepFault;
use super::suspect::{Suspect, SuspectStage, is_excused};

/// A fault is abandoned after this many trials in which it did not fire, or which proved nothing.
const MISSES_MAX: u32 = 2;

/// A hunt is abandoned after this many trials in a row that proved nothing.
const INCONCLUSIVE_MAX: u32 = 5;

/// A client learns that a killed broker is gone when the controller fences it.
const FAILOVER: Duration = Duration::from_secs(15);

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Settings {
    pub seed: u64,
    /// Whether a second instance can run beside the first.
    pub may_scale: bool,
    /// The ranks are ignored. This is the baseline of the benchmark.
    pub is_random: bool,
    /// The application authenticates to the proxy, which can therefore limit its sessions.
    #[serde(default)]
    pub has_sasl: bool,
    /// The proxy has generated its certificate, and can renew it.
    #[serde(default)]
    pub has_generated_certificate: bool,
    /// The application can be given the brokers by name.
    #[serde(default)]
    pub may_use_names: bool,
    /// The cluster is the user's, so no fault may change it.
    #[serde(default)]
    pub is_existing_cluster: bool,
}

#[derive(Clone, Copy, Debug)]
pub struct Budget {
    pub total: Duration,
    pub remaining: Duration,
    /// The number of trials that run at once.
    pub parallel: usize,
    /// Time that remains when the list is complete goes into further repeats of the findings.
    pub uses_spare_time: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Status {
    Pending,
    Held,
    /// See the suspect at this position.
    Suspect(usize),
    NeverFired,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct CatalogEntry {
    pub(super) fault: HuntFault,
    /// The rank, and a seeded number that orders equal ranks.
    pub(super) order: (u32, u32),
    pub(super) status: Status,
    pub(super) misses: u32,
    /// A trial has ended before the application had recovered from it, and without a symptom.
    #[serde(default)]
    pub(super) needs_full_wait: bool,
    /// It has held, but only after this long.
    #[serde(default)]
    pub(super) waited: Option<Duration>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Search {
    pub(super) settings: Settings,
    /// `None` until the clean run has passed.
    pub(super) profile: Option<Profile>,
    /// Why the hunt cannot go on, and whether that is a failure of the application.
    #[serde(skip)]
    pub(super) obstacle: Option<(Vec<String>, bool)>,
    pub(super) entries: Vec<CatalogEntry>,
    aims: BTreeSet<String>,
    pub(super) suspects: Vec<Suspect>,
    /// The symptoms of each run without a fault.
    pub(super) controls: Vec<Vec<SymptomKind>>,
    started: u32,
    pub(super) trials: u32,
    #[serde(skip)]
    doubts: u32,
    pub elapsed: Duration,
    #[serde(default)]
    pub(super) pace: Pace,
    #[serde(default)]
    start_up: StartUp,
    /// Of all trials.
    #[serde(default)]
    pub(super) warnings: BTreeSet<String>,
    pub(super) searched_for: Duration,
    pub(super) confirmed_for: Duration,
    #[serde(skip)]
    pub(super) running: Vec<Trial>,
}

impl Search {
    pub fn new(settings: Settings) -> Self {
        Self {
            settings,
            ..Self::default()
        }
    }

    /// Whether every position in a stored state exists.
    pub fn is_consistent(&self) -> bool {
        let is_known = |at: usize| at < self.suspects.len();
        let is_valid_entry = |entry: &CatalogEntry| {
            !entry.fault.0.is_empty()
                && !matches!(entry.status, Status::Suspect(at) if !is_known(at))
        };
        let is_valid = |suspect: &Suspect| {
            let is_open = |at: usize| {
                is_known(at) && !matches!(self.suspects[at].stage, SuspectStage::Merged(_))
            };
            suspect.fits(self.entries.len())
                && !matches!(suspect.stage, SuspectStage::Merged(at) if !is_open(at))
        };
        self.entries.iter().all(is_valid_entry) && self.suspects.iter().all(is_valid)
    }

    /// `None`: nothing can start before a running trial has ended, or the hunt is over.
    pub fn start(&mut self, budget: Budget) -> Option<Trial> {
        if self.obstacle.is_some()
            || self
                .running
                .iter()
                .any(|trial| trial.kills_broker() || trial.purpose == Purpose::Clean)
        {
            return None;
        }
        let (purpose, parts, is_full_wait) = if self.profile.is_some() {
            self.choose(budget)?
        } else {
            (Purpose::Clean, Vec::new(), true)
        };
        let mut trial = self.trial(purpose, parts, is_full_wait);
        if trial.kills_broker() && !self.running.is_empty() {
            return None;
        }
        self.started += 1;
        self.pace.parallel = budget.parallel;
        self.start_up.remaining = budget.remaining;
        trial.number = self.started;
        self.running.push(trial.clone());
        Some(trial)
    }

    pub(super) fn trial(
        &self,
        purpose: Purpose,
        parts: Vec<TrialFault>,
        is_full_wait: bool,
    ) -> Trial {
        let intervals = parts
            .iter()
            .flat_map(|part| part.fault.requests())
            .filter_map(|request| Some(self.profile.as_ref()?.interval(&request.api)));
        // A request can come just while the application recovers from another fault.
        let within = intervals.max().unwrap_or_default() + Duration::from_secs(2);
        let is_full_wait = is_full_wait || parts.iter().any(|part| part.fault.needs_full_wait());
        let grace = (!is_full_wait).then(|| self.recovery_limit(&parts));
        Trial {
            number: 0,
            purpose,
            parts,
            grace,
            within,
            start_up: self.start_up.seconds,
        }
    }

    fn recovery_limit(&self, parts: &[TrialFault]) -> Duration {
        let failover = if parts.iter().any(|part| part.fault.kills_broker()) {
            FAILOVER
        } else {
            Duration::ZERO
        };
        self.profile
            .as_ref()
            .map(Profile::recovery_limit)
            .unwrap_or_default()
            + failover
    }

    /// Whether the clean run suggests that two copies of the application would not disturb each
    /// other.
    pub fn seems_stateless(&self) -> bool {
        self.settings.may_scale
            && self
                .profile
                .as_ref()
                .is_some_and(|profile| profile.seems_stateless)
    }

    /// The trial was cut short, and its faults are tried again.
    pub fn cancel(&mut self, trial: &Trial) {
        self.running
            .retain(|running| running.number != trial.number);
    }

    /// Returns a line for the user if there is something new.
    pub fn record(&mut self, trial: &Trial, outcome: &Outcome, took: Duration) -> Option<String> {
        self.cancel(trial);
        self.trials += 1;
        self.warnings.extend(outcome.warnings.iter().cloned());
        let is_isolating = matches!(
            trial.purpose,
            Purpose::Suspect(at) if self.suspects[at].stage == SuspectStage::Isolating
        );
        *(if trial.purpose == Purpose::Search || is_isolating {
            &mut self.searched_for
        } else {
            &mut self.confirmed_for
        }) += took;
        if trial.is_clean_run() && self.start_up.needs_repeat(outcome.first_work) {
            return Some(format!(
                "the application may start slowly, so the clean run is repeated with {} s more",
                self.start_up.seconds
            ));
        }
        if let Some(reason) = &outcome.inconclusive {
            return Some(self.record_inconclusive(trial, reason));
        }
        self.doubts = 0;
        let outcome = &outcome.compared_with(self.profile.as_ref());
        match trial.purpose {
            Purpose::Clean => return self.record_clean(outcome),
            Purpose::Control => self.record_control(trial, outcome),
            Purpose::Search => {
                let expected: Duration = outcome
                    .fired
                    .iter()
                    .map(|fired| self.expected_time(&fired.part.fault))
                    .sum();
                (self.pace.took, self.pace.expected) =
                    (self.pace.took + took, self.pace.expected + expected);
                return self.record_search(trial, outcome);
            }
            // A repeat that ran beside it has settled the suspect, or has changed its faults.
            Purpose::Suspect(at)
                if self.suspects[at].stage == SuspectStage::NotReproduced
                    || self.suspects[at].next().0 != trial.parts => {}
            Purpose::Suspect(at) => {
                let before = self.suspects[at].stage;
                let limit = self.recovery_limit(&trial.parts);
                self.suspects[at].record(trial.number, outcome, limit);
                return self.on_stage_change(at, before);
            }
        }
        None
    }

    /// The clean run may have missed a race. Damage in two runs without a fault ends the hunt as
    /// that run would have.
    fn record_control(&mut self, trial: &Trial, outcome: &Outcome) {
        let is_repeated = |symptom: &&Symptom| {
            self.controls
                .iter()
                .any(|earlier| earlier.contains(&symptom.kind))
        };
        if let Some(symptom) = outcome
            .symptoms
            .iter()
            .filter(|symptom| symptom.kind.is_damage())
            .find(is_repeated)
        {
            let reason = format!(
                "the application {} without any fault, as in trial {}: {}",
                symptom.title, trial.number, symptom.detail
            );
            self.obstacle = Some((vec![reason], true));
        }
        self.controls.push(
            outcome
                .symptoms
                .iter()
                .map(|symptom| symptom.kind)
                .collect(),
        );
    }

    fn record_inconclusive(&mut self, trial: &Trial, reason: &str) -> String {
        self.doubts += 1;
        if self.doubts >= INCONCLUSIVE_MAX {
            self.obstacle = Some((
                vec![format!(
                    "{INCONCLUSIVE_MAX} trials in a row proved nothing, the last because {reason}"
                )],
                false,
            ));
        }
        if trial.purpose == Purpose::Search {
            // Alone, a fault that spoils its trials is given up without taking others with it.
            for part in trial.parts.iter().take(1) {
                self.miss(part.entry);
            }
        }
        format!("trial {} proves nothing: {reason}", trial.number)
    }

    fn record_clean(&mut self, outcome: &Outcome) -> Option<String> {
        self.confirmed_for = Duration::ZERO;
        if !outcome.problems.is_empty() {
            let reasons = outcome
                .problems
                .iter()
                .map(|problem| format!("the run without faults is not healthy: {problem}"));
            self.obstacle = Some((reasons.collect(), outcome.is_failure));
            return None;
        }
        self.controls.push(Vec::new());
        let mut faults = outcome.profile.singles(self.settings.may_scale);
        let Settings {
            has_sasl,
            has_generated_certificate,
            may_use_names,
            ..
        } = self.settings;
        let of_access: [(bool, &[StepFault]); 3] = [
            (
                has_sasl,
                &[StepFault::SessionExpiry, StepFault::AuthFailure],
            ),
            (has_generated_certificate, &[StepFault::NewCertificate]),
            (
                may_use_names,
                &[
                    StepFault::DnsMove,
                    StepFault::DnsFailure,
                    StepFault::DnsDeadFirst,
                ],
            ),
        ];
        let applicable = of_access
            .into_iter()
            .filter(|(applies, _)| *applies)
            .flat_map(|(_, all)| all)
            .cloned();
        faults.extend(
            applicable.map(|steps| (STEP_RANK, HuntFault(vec![Injection::Steps { steps }]))),
        );
        self.add(faults);
        self.profile = Some(outcome.profile.clone());
        Some(format!(
            "the clean run is healthy; {} single faults to try",
            self.entries.len()
        ))
    }

    fn miss(&mut self, entry: usize) {
        let entry = &mut self.entries[entry];
        entry.misses += 1;
        if entry.misses >= MISSES_MAX {
            entry.status = Status::NeverFired;
        }
    }

    fn record_search(&mut self, trial: &Trial, outcome: &Outcome) -> Option<String> {
        let Some((symptom, last)) = outcome.symptoms.first().zip(outcome.fired.last()) else {
            if !outcome.symptoms.is_empty() {
                self.record_control(trial, outcome);
            }
            // Without its recovery, a fault has not held, and those behind it have not had their
            // turn.
            let has_recovered = |fired: &&Fired| {
                !outcome.is_interrupted || outcome.recovery_after(fired.last_ms).is_some()
            };
            let proven = &outcome.fired[..outcome.fired.iter().take_while(has_recovered).count()];
            self.mark_held(trial, outcome, proven);
            for fired in &outcome.fired[proven.len()..] {
                self.entries[fired.part.entry].needs_full_wait = true;
            }
            let unproven = trial
                .parts
                .iter()
                .filter(|part| self.entries[part.entry].status == Status::Pending);
            let is_blamed = |part: &&TrialFault| {
                !outcome.is_interrupted
                    || outcome
                        .fired
                        .iter()
                        .any(|fired| fired.part.entry == part.entry)
            };
            for part in Vec::from_iter(unproven.filter(is_blamed)) {
                self.miss(part.entry);
            }
            return None;
        };
        // A client may stop after a fatal error or when it has used its retries, but that excuses
        // no loss.
        let symptom = outcome
            .symptoms
            .iter()
            .find(|symptom| !is_excused(symptom, &[&last.part.fault]))
            .unwrap_or(symptom);
        let culprit = culprit(symptom, outcome).unwrap_or(last);
        let mut suspect = Suspect::new(
            symptom.clone(),
            outcome,
            culprit,
            (trial.number, self.elapsed),
        );
        // The faults before the culprit have held, unless a symptom may have begun earlier. At the
        // start, no recovery lies between them.
        let has_stopped = |symptom: &Symptom| {
            outcome.is_interrupted
                && (symptom.kind <= SymptomKind::Hang || symptom.kind == SymptomKind::RequestLoop)
        };
        let is_later = |symptom: &Symptom| {
            has_stopped(symptom)
                || (symptom.kind != SymptomKind::Hang && symptom.at_ms >= Some(culprit.last_ms))
        };
        let is_known = |symptom: &Symptom| {
            self.suspects
                .iter()
                .any(|known| known.is_open() && known.symptom.repeats(symptom))
        };
        // The parts of an overlap have trials of their own. The faults before it are tried again,
        // because they may be the real cause.
        let is_excused_overlap =
            culprit.part.fault.outage().is_some() && is_excused(symptom, &[&culprit.part.fault]);
        let has_shared_start = culprit.part.fault.needs_first_start() && outcome.fired.len() > 1;
        if (is_known(symptom) && !has_shared_start)
            || is_excused_overlap
            || symptom.classification == Classification::InstanceIdRefused
        {
            suspect.settle_on(&culprit.part);
        }
        if !outcome.is_interrupted
            && outcome
                .symptoms
                .iter()
                .all(|symptom| symptom.classification == Classification::Load && is_known(symptom))
        {
            self.mark_held(trial, outcome, &outcome.fired);
            suspect.entries = vec![culprit.part.entry];
        } else if outcome.symptoms.iter().all(is_later)
            && !culprit.part.fault.needs_first_start()
            && !is_excused_overlap
        {
            let earlier = outcome
                .fired
                .iter()
                .take_while(|fired| fired.part != culprit.part)
                .count();
            self.mark_held(trial, outcome, &outcome.fired[..earlier]);
            suspect.entries.drain(..earlier);
        }
        let at = self.suspects.len();
        for entry in &suspect.entries {
            self.entries[*entry].status = Status::Suspect(at);
        }
        self.suspects.push(suspect);
        self.on_stage_change(at, SuspectStage::Isolating)
    }

    /// Marks these faults as held, and adds the pairs that their recoveries suggest.
    fn mark_held(&mut self, trial: &Trial, outcome: &Outcome, fired: &[Fired]) {
        for Fired { part, last_ms, .. } in fired.iter().filter(|fired| fired.is_complete) {
            let limit = self.recovery_limit(&trial.parts);
            let waited = match trial.parts.len() {
                1 => Some(outcome.waited).filter(|waited| *waited >= limit),
                // The faults at a start share one recovery.
                _ if part.fault.needs_first_start() => None,
                _ => outcome
                    .recovery_after(*last_ms)
                    .filter(|took| *took >= limit + self.expected_time(&part.fault)),
            };
            let entry = &mut self.entries[part.entry];
            entry.status = Status::Held;
            entry.waited = waited.filter(|_| trial.grace.is_none());
            // Each pair would wait for the same timeout again.
            let ([Injection::Request(first)], false) =
                (&part.fault.0[..], part.fault.needs_timeout())
            else {
                continue;
            };
            for (_, point) in outcome
                .points
                .iter()
                .filter(|(position, _)| trial.parts[*position].entry == part.entry)
            {
                let pairs = self
                    .profile
                    .as_ref()
                    .and_then(|profile| profile.pairs(first, point));
                if let Some(pairs) = pairs.filter(|pairs| self.aims.insert(pairs.aim.clone())) {
                    self.add(pairs.faults);
                }
            }
        }
    }

    /// Follows a change of a suspect's stage.
    fn on_stage_change(&mut self, at: usize, before: SuspectStage) -> Option<String> {
        if self.suspects[at].stage == before {
            return None;
        }
        if before == SuspectStage::Isolating {
            let suspect = &mut self.suspects[at];
            let cleared = std::mem::replace(
                &mut suspect.entries,
                suspect
                    .fewest_faults
                    .iter()
                    .map(|part| part.entry)
                    .collect(),
            );
            for entry in cleared {
                self.entries[entry].status = Status::Pending;
            }
            // A fault that only shared a trial with the symptom is tried again, but not for ever.
            for entry in suspect.entries.clone() {
                let CatalogEntry {
                    fault,
                    status,
                    misses,
                    ..
                } = &mut self.entries[entry];
                if suspect.involves(entry, fault) || *misses >= MISSES_MAX {
                    *status = Status::Suspect(at);
                } else {
                    *misses += 1;
                    suspect.entries.retain(|known| *known != entry);
                }
            }
            self.merge(at);
        } else if !self.suspects[at].is_open() {
            if self.suspects[at].stage == SuspectStage::NotReproduced {
                for entry in self.suspects[at].entries.clone() {
                    self.entries[entry].misses += 1;
                    let is_open = self.entries[entry].misses < MISSES_MAX;
                    self.entries[entry].status = if is_open {
                        Status::Pending
                    } else {
                        Status::Suspect(at)
                    };
                }
            }
            // Those that were merged with it need their own confirmation now.
            let merged: Vec<usize> = (0..self.suspects.len())
                .filter(|other| self.suspects[*other].stage == SuspectStage::Merged(at))
                .collect();
            for other in merged {
                self.suspects[other].stage = SuspectStage::Confirming;
                self.merge(other);
            }
        }
        let suspect = &self.suspects[at];
        let word = match suspect.stage {
            SuspectStage::Confirming => "suspect".to_owned(),
            SuspectStage::Reproduced => "reproduced".to_owned(),
            SuspectStage::Slow(seconds) => {
                format!("cleared, because it recovers after {seconds} s")
            }
            SuspectStage::NotReproduced => "not reproduced".to_owned(),
            _ => return None,
        };
        let is_repeated = matches!(
            suspect.stage,
            SuspectStage::Reproduced | SuspectStage::Slow(_)
        );
        Some(format!(
            "{word}: {}",
            if is_repeated {
                suspect.describe()
            } else {
                suspect.describe_unconfirmed()
            }
        ))
    }

    fn merge(&mut self, at: usize) {
        let is_same = |other: &usize| {
            *other != at
                && self.suspects[*other].is_open()
                && self.suspects[*other].has_cause_of(&self.suspects[at])
        };
        if let Some(other) = (0..self.suspects.len()).find(is_same)
            && self.suspects[at].stage == SuspectStage::Confirming
        {
            self.suspects[at].stage = SuspectStage::Merged(other);
        }
    }
}

/// The last fault that began before the symptom did. The last of all, if the application did not
/// recover from it.
fn culprit<'a>(symptom: &Symptom, outcome: &'a Outcome) -> Option<&'a Fired> {
    let began_ms = symptom.at_ms.filter(|_| !outcome.is_interrupted)?;
    outcome
        .fired
        .iter()
        .rfind(|fired| fired.first_ms <= began_ms)
        .or(outcome.fired.first())
}
