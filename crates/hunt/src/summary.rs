//! The result of a hunt. The field names and codes are an interface: `hunt.json` holds them.

use std::collections::BTreeSet;

use serde::Serialize;

use super::evidence::Evidence;
use super::fault::{HuntFault, Injection, Purpose, Trial};
use super::outcome::{Classification, SymptomKind};
use super::search::{Search, Status};
use super::suspect::{REPEATS_MIN, Suspect, SuspectStage};
use chaos_analysis::findings::Verdict;
use chaos_common::digits::{counted, joined};
use chaos_common::ids::ClientPhase;
use chaos_common::ordering::CollectTree;

const FORMAT: u32 = 1;

/// A description names up to this many faults. The plan has them all.
const NAMED_MAX: usize = 2;

#[derive(Clone, Debug, Serialize)]
pub struct Summary {
    format: u32,
    pub verdict: Verdict,
    /// Why the hunt stopped early, or why its verdict is unknown.
    pub reasons: Vec<String>,
    pub seed: u64,
    pub duration_ms: u64,
    pub trials: u32,
    pub faults_tried: usize,
    pub faults_not_tried: usize,
    /// Those of the faults not tried that more time would try. The others never fired, or a finding
    /// or a note explains them.
    pub faults_left: usize,
    /// Those of them that are no pairs. PASS needs every single fault.
    pub single_faults_left: usize,
    /// An estimate. The list grows while pairs are found.
    pub time_left_ms: Option<u64>,
    pub findings: Vec<Finding>,
    /// Seen, but not reproduced often enough, or also seen without a fault.
    pub unconfirmed: Vec<Finding>,
    /// Slow recoveries, and stops that are by design.
    pub remarks: Vec<String>,
    /// Requests that the namespace or a broker denied.
    pub warnings: Vec<String>,
    pub not_judged: Vec<String>,
    pub coverage: Vec<FaultCoverage>,
    /// A run without any fault has shown a symptom.
    #[serde(skip)]
    pub fails_without_fault: bool,
    /// Only the single faults that are left keep it from passing.
    #[serde(skip)]
    pub is_out_of_time: bool,
}

#[derive(Clone, Debug, Serialize)]
pub struct Finding {
    pub verdict: Verdict,
    pub symptom: SymptomKind,
    pub description: String,
    /// As the run reports it.
    pub detail: String,
    rules: Vec<Injection>,
    /// A file in the hunt's directory.
    pub plan: String,
    pub reproduced: u32,
    pub repeats: u32,
    pub reproduced_without_fault: usize,
    pub repeats_without_fault: usize,
    found_after_ms: u64,
    /// The trial whose files show it.
    pub trial: u32,
    /// Other faults that showed the same symptom once.
    pub also: Vec<String>,
    #[serde(flatten)]
    pub evidence: Evidence,
    /// What its plan holds.
    #[serde(skip)]
    pub reproduction: Trial,
}

/// In the order in which one stands for several in a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum FaultResult {
    Broke,
    Unconfirmed,
    Slow,
    StoppedByDesign,
    Held,
    NeverFired,
    NotTried,
}

/// One fault. Of a pair, `api`, `phase` and `fault` are those of the second, but an outage gives
/// its `api`.
#[derive(Clone, Debug, Serialize)]
pub struct FaultCoverage {
    pub api: String,
    pub(crate) phase: Option<&'static str>,
    pub fault: String,
    pub description: String,
    pub result: FaultResult,
}

impl Suspect {
    pub(super) fn describe(&self) -> String {
        format!("{} after {}", self.symptom.title, self.faults())
    }

    /// Until the repeats have confirmed a symptom, its faults are only what its trial had.
    pub(super) fn describe_unconfirmed(&self) -> String {
        let faults = match self.fewest_faults.len() {
            ..=NAMED_MAX => format!("in which {}", self.faults()),
            count => format!("with {count} faults"),
        };
        format!("{} in a trial {faults}", self.symptom.title)
    }

    /// Describes the fewest faults that have shown the symptom.
    pub(super) fn faults(&self) -> String {
        let all = || self.fewest_faults.iter().map(|part| &part.fault);
        if self.fewest_faults.len() <= NAMED_MAX {
            return joined(all(), "; ");
        }
        let likeliest = all()
            .find(|fault| Some(*fault) == self.culprit.as_ref())
            .map(|fault| format!(", most likely when {fault}"));
        format!(
            "{} faults in one trial{}",
            self.fewest_faults.len(),
            likeliest.unwrap_or_default()
        )
    }
}

impl Summary {
    /// PASS then needs a complete list.
    pub fn require_complete(&mut self) {
        if self.verdict == Verdict::Pass && self.faults_left > 0 {
            self.verdict = Verdict::Unknown;
            self.reasons.push(
                "the list of faults is not complete; continue with --resume, or use \
                 --until-complete"
                    .to_owned(),
            );
        }
    }
}

impl Search {
    pub fn faults_tried(&self) -> usize {
        (0..self.entries.len())
            .filter(|entry| self.result_of_entry(*entry) <= FaultResult::Held)
            .count()
    }

    pub fn faults_left(&self) -> usize {
        self.untried().count()
    }

    /// The faults that more time would try.
    fn untried(&self) -> impl Iterator<Item = &HuntFault> {
        let awaits_isolation = move |position: usize| {
            matches!(
                self.entries[position].status,
                Status::Suspect(at) if self.suspects[at].stage == SuspectStage::Isolating
            ) && self.result_of_entry(position) == FaultResult::NotTried
        };
        (0..self.entries.len())
            .filter(move |position| {
                self.is_left(&self.entries[*position]) || awaits_isolation(*position)
            })
            .map(|position| &self.entries[position].fault)
    }

    pub fn findings(&self) -> usize {
        self.suspects_with(FaultResult::Broke).count()
    }

    /// The positions of the suspects with this result, except those that are merged with another.
    fn suspects_with(&self, result: FaultResult) -> impl Iterator<Item = usize> {
        (0..self.suspects.len()).filter(move |at| {
            self.finding_of(&self.suspects[*at]).is_none() && self.result_of(*at) == result
        })
    }

    pub fn summary(&self, is_interrupted: bool) -> Summary {
        let listed = |name: &str, result| {
            Vec::from_iter(
                self.suspects_with(result)
                    .zip(1..)
                    .map(|(at, number)| self.finding(at, format!("{name}-{number}.toml"))),
            )
        };
        let findings = listed("finding", FaultResult::Broke);
        let unconfirmed = listed("unconfirmed", FaultResult::Unconfirmed);
        let coverage: Vec<FaultCoverage> = (0..self.entries.len())
            .map(|entry| self.coverage_of(entry))
            .collect();
        let faults_tried = self.faults_tried();
        let (mut reasons, is_failure) = self.obstacle.clone().unwrap_or_default();
        let failed_controls = self
            .controls
            .iter()
            .filter(|symptoms| !symptoms.is_empty())
            .count();
        if failed_controls > 0 {
            reasons.push(format!(
                "the application failed in {failed_controls} of {} runs without a fault",
                self.controls.len()
            ));
        }
        if reasons.is_empty() && faults_tried == 0 && !is_interrupted {
            reasons.push("no fault was tried; allow more time with --for".to_owned());
        }
        let single_faults_left = self.untried().filter(|fault| fault.is_single()).count();
        let is_out_of_time = single_faults_left > 0
            && !is_interrupted
            && reasons.is_empty()
            && findings.is_empty()
            && unconfirmed.is_empty();
        if is_out_of_time {
            reasons.push(format!(
                "the time ran out with {} left; continue with --resume, or use --until-complete",
                counted(single_faults_left, "single fault")
            ));
        }
        let verdict = match &findings[..] {
            _ if is_interrupted => Verdict::Interrupted,
            [] if is_failure => Verdict::Fail,
            [] if reasons.is_empty() && unconfirmed.is_empty() => Verdict::Pass,
            [] => Verdict::Unknown,
            some if some.iter().any(|finding| finding.verdict == Verdict::Hang) => Verdict::Hang,
            _ => Verdict::Fail,
        };
        if verdict == Verdict::Unknown && !unconfirmed.is_empty() {
            reasons.push(
                "a symptom is unconfirmed; run its plan, or continue with --resume".to_owned(),
            );
        }
        Summary {
            format: FORMAT,
            verdict,
            reasons,
            seed: self.settings.seed,
            duration_ms: self.elapsed.as_millis() as u64,
            trials: self.trials,
            faults_tried,
            faults_not_tried: coverage.len() - faults_tried,
            faults_left: self.faults_left(),
            single_faults_left,
            time_left_ms: self.time_left().map(|time| time.as_millis() as u64),
            findings,
            unconfirmed,
            remarks: self.notes(),
            warnings: self.warnings.iter().cloned().collect(),
            not_judged: self
                .profile
                .iter()
                .flat_map(|profile| profile.blind_spots.clone())
                .collect(),
            coverage,
            fails_without_fault: is_failure || failed_controls > 0,
            is_out_of_time,
        }
    }

    /// The suspect under which this one is reported. A stop is not by design if a finding,
    /// confirmed or not, has the same cause.
    pub(super) fn finding_of(&self, suspect: &Suspect) -> Option<usize> {
        match suspect.stage {
            SuspectStage::Merged(other) => Some(other),
            SuspectStage::Excused => self
                .suspects
                .iter()
                .position(|other| other.is_open() && other.has_cause_of(suspect)),
            _ => None,
        }
    }

    fn without_fault(&self, kind: SymptomKind) -> usize {
        self.controls
            .iter()
            .filter(|symptoms| symptoms.contains(&kind))
            .count()
    }

    fn result_of(&self, at: usize) -> FaultResult {
        let suspect = &self.suspects[at];
        match self
            .finding_of(suspect)
            .map_or(suspect.stage, SuspectStage::Merged)
        {
            SuspectStage::Reproduced
                if self.controls.len() >= REPEATS_MIN as usize
                    && self.without_fault(suspect.symptom.kind) == 0 =>
            {
                FaultResult::Broke
            }
            SuspectStage::Merged(other) => self.result_of(other),
            SuspectStage::Slow(_) => FaultResult::Slow,
            SuspectStage::Excused
                if suspect.symptom.classification == Classification::RejectedByProxy =>
            {
                FaultResult::Unconfirmed
            }
            SuspectStage::Excused => FaultResult::StoppedByDesign,
            SuspectStage::Reproduced
            | SuspectStage::Isolating
            | SuspectStage::Confirming
            | SuspectStage::NotReproduced => FaultResult::Unconfirmed,
        }
    }

    fn finding(&self, at: usize, plan: String) -> Finding {
        let suspect = &self.suspects[at];
        let kind = suspect.symptom.kind;
        let merged = self
            .suspects
            .iter()
            .filter(|other| self.finding_of(other) == Some(at))
            .map(Suspect::faults);
        Finding {
            verdict: if kind == SymptomKind::Hang {
                Verdict::Hang
            } else {
                Verdict::Fail
            },
            symptom: kind,
            description: if self.result_of(at) == FaultResult::Broke {
                suspect.describe()
            } else {
                suspect.describe_unconfirmed()
            },
            detail: suspect.symptom.detail.clone(),
            rules: suspect.injections().cloned().collect(),
            plan,
            reproduced: suspect.reproduced,
            repeats: suspect.repeats,
            reproduced_without_fault: self.without_fault(kind),
            repeats_without_fault: self.controls.len(),
            found_after_ms: suspect.found_after.as_millis() as u64,
            trial: suspect.trial,
            also: Vec::from_iter(
                merged
                    .filter(|faults| *faults != suspect.faults())
                    .collect_tree::<BTreeSet<_>>(),
            ),
            evidence: suspect.evidence.clone(),
            reproduction: self.trial(Purpose::Suspect(at), suspect.fewest_faults.clone(), true),
        }
    }

    fn coverage_of(&self, position: usize) -> FaultCoverage {
        let entry = &self.entries[position];
        let any = |label: &str| ("any".to_owned(), None, label.to_owned());
        let (api, phase, fault) = match &entry.fault.0[entry.fault.0.len() - 1] {
            Injection::Request(last) => (
                entry.fault.outage().unwrap_or(last).api.clone(),
                last.phase.map(ClientPhase::name),
                last.label(),
            ),
            Injection::Broker { .. } => any("broker kill"),
            Injection::Poison { .. } => any("poison record"),
            Injection::Steps { steps } => any(steps.label()),
        };
        FaultCoverage {
            api,
            phase,
            fault,
            description: entry.fault.to_string(),
            result: self.result_of_entry(position),
        }
    }

    fn result_of_entry(&self, position: usize) -> FaultResult {
        let entry = &self.entries[position];
        match entry.status {
            Status::Pending => FaultResult::NotTried,
            Status::NeverFired => FaultResult::NeverFired,
            Status::Held if entry.waited.is_some() => FaultResult::Slow,
            Status::Held => FaultResult::Held,
            Status::Suspect(at) if !self.suspects[at].involves(position, &entry.fault) => {
                FaultResult::NotTried
            }
            // A finding's repeats confirm only its own faults. One that was merged with it can have
            // met the symptom by chance.
            Status::Suspect(at)
                if self.result_of(at) == FaultResult::Broke && !self.suspects[at].has_recurred =>
            {
                FaultResult::Unconfirmed
            }
            Status::Suspect(at) => self.result_of(at),
        }
    }
}
