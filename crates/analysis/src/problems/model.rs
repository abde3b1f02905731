//! A problem as a plain value. Field names and kinds are an interface: `run.json` holds them.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::count::Count;
use crate::explanation::model::{Advice, Change, Observation, Subject};
use crate::incident::model::Incident;
use chaos_app_tracker::bug::BugKind;
use chaos_common::digits::moment_ms;
use chaos_model::problem::Kind;
use chaos_model::{FlowMetric, MetricId};
use chaos_recording::effects::FindingKind;

/// A shorter message can be a part of those of different errors.
const DISTINCTIVE_LENGTH: usize = 30;

/// Identifies a problem, within a run and between runs of the same plan.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Key {
    /// The records of a client that this metric counts.
    Records(MetricId, String),
    Flow(String, FindingKind),
    Crash(String),
    /// The exits of an instance that are no crash.
    Exit(String, u32),
    /// An instance that stopped for good, while others went on.
    LostMember(String, u32),
    Bug(String, BugKind),
    Hang(Vec<String>),
    GeneratorLate,
    NotInjected,
    /// Any other reason for the verdict: its code, and the name of its check.
    Check(&'static str, String),
    /// A problem that no check judges.
    #[default]
    Remark,
}

impl Key {
    /// The metric with which an expectation limits the problem.
    pub(crate) fn metric(&self) -> Option<MetricId> {
        match self {
            Self::Records(metric, _) => Some(*metric),
            Self::Flow(_, FindingKind::Missing) => Some(MetricId::Flow(FlowMetric::Missing)),
            Self::Flow(_, FindingKind::Duplicated) => Some(MetricId::Flow(FlowMetric::Duplicated)),
            Self::Flow(_, FindingKind::OutOfOrder) => Some(MetricId::Flow(FlowMetric::OutOfOrder)),
            _ => None,
        }
    }
}

/// An entry of `problems` in `run.json`. Its texts begin in lower case, and have no full stop.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Problem {
    pub kind: Kind,
    #[serde(skip)]
    pub key: Key,
    pub clients: Vec<String>,
    /// The records that it has harmed.
    #[serde(default)]
    pub records: Option<Count>,
    /// The records that a shortfall amounts to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) estimated_records: Option<u64>,
    /// The length of an outage.
    #[serde(default)]
    pub duration_ms: Option<i64>,
    /// When a stall or a stop took place.
    #[serde(skip)]
    pub(super) during_ms: Option<Range<i64>>,
    /// The incidents during which it happened, as far as that is known.
    #[serde(default)]
    pub incidents: Vec<IncidentShare>,
    pub effect: String,
    /// The step during which it happened, unless the effect names it.
    pub step: Option<ProblemObservation>,
    /// The most informative first.
    pub observations: Vec<ProblemObservation>,
    /// `None` without a proof.
    pub cause: Option<String>,
    pub fixes: Vec<Advice>,
    /// The positions in the run's `reasons` that it stands for.
    pub reasons: Vec<usize>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct IncidentShare {
    pub incident: u32,
    /// `None` if the problem is not about records.
    pub records: Option<u64>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ProblemObservation {
    pub at_ms: Option<i64>,
    pub text: String,
    #[serde(skip)]
    pub(super) subject: Subject,
    /// The message of a client or a broker that it quotes.
    #[serde(skip)]
    pub(super) message: Option<String>,
}

impl ProblemObservation {
    pub fn new(at_ms: Option<i64>, text: impl Into<String>) -> Self {
        Self {
            at_ms,
            text: text.into(),
            ..Self::default()
        }
    }

    pub(super) fn quoting(at_ms: Option<i64>, source: &str, message: &str) -> Self {
        Self {
            message: Some(message.to_owned()),
            ..Self::new(at_ms, format!("{source}: {message}"))
        }
    }

    pub(super) fn about(subject: Subject, at_ms: Option<i64>, text: impl Into<String>) -> Self {
        Self {
            subject,
            ..Self::new(at_ms, text)
        }
    }

    /// A line of the client's log.
    pub(super) fn logged(at_ms: Option<i64>, source: &str, message: &str) -> Self {
        Self {
            subject: Subject::Log,
            ..Self::quoting(at_ms, source, message)
        }
    }

    pub(super) fn from_change(change: &Change) -> Self {
        let subject = Subject::of_change(change);
        Self::about(subject, Some(change.start_ms), &change.description)
    }

    pub(super) fn from_observation(observation: &Observation) -> Self {
        let subject = observation.subject.clone();
        Self::about(subject, observation.at_ms, &observation.text)
    }

    /// Whether it adds nothing to a known one. A log, the wire and a client's result can all show
    /// the same fact, and a problem quotes one line of a log.
    pub(super) fn repeats(&self, known: &Self) -> bool {
        let has_same_subject = self.subject != Subject::Other && self.subject == known.subject;
        match self.message {
            Some(_) => {
                self.has_message_of(known) || (has_same_subject && known.subject == Subject::Log)
            }
            None => self.text == known.text || has_same_subject,
        }
    }

    fn has_message_of(&self, known: &Self) -> bool {
        let messages = self.message.as_ref().zip(known.message.as_ref());
        messages.is_some_and(|(new, old)| {
            new == old || (new.len() > DISTINCTIVE_LENGTH && old.contains(new))
        })
    }
}

impl Problem {
    pub fn new(kind: Kind, clients: Vec<String>, effect: String) -> Self {
        Self {
            kind,
            key: Key::Remark,
            clients,
            records: None,
            estimated_records: None,
            duration_ms: None,
            during_ms: None,
            incidents: Vec::new(),
            effect,
            step: None,
            observations: Vec::new(),
            cause: None,
            fixes: Vec::new(),
            reasons: Vec::new(),
        }
    }

    pub(super) fn of_client(kind: Kind, client: &str, effect: String) -> Self {
        Self::new(kind, vec![client.to_owned()], effect)
    }

    pub fn concerns(&self, client: &str) -> bool {
        self.clients.iter().any(|name| name == client)
    }

    pub(super) fn shares_client(&self, other: &Self) -> bool {
        self.clients.iter().any(|client| other.concerns(client))
    }

    /// The records that it has provably harmed.
    pub fn proven_records(&self) -> u64 {
        self.records.map_or(0, |count| count.at_least)
    }

    /// The same words without a message or a time can be about another event.
    pub(super) fn has_same_event(&self, observation: &ProblemObservation) -> bool {
        match (&observation.message, observation.at_ms) {
            (Some(_), _) => self
                .observations
                .iter()
                .any(|known| observation.has_message_of(known)),
            (None, Some(_)) => self
                .observations
                .iter()
                .any(|known| known.at_ms == observation.at_ms && known.text == observation.text),
            (None, None) => false,
        }
    }

    fn knows(&self, observation: &ProblemObservation) -> bool {
        self.observations
            .iter()
            .any(|known| observation.repeats(known))
    }

    /// Appends an observation, unless it is empty or known, or shows that nothing was wrong.
    pub(super) fn add(&mut self, observation: ProblemObservation) {
        if !observation.text.is_empty()
            && observation.subject != Subject::Healthy
            && !self.knows(&observation)
        {
            self.observations.push(observation);
        }
    }

    /// The first new observation gets this position, and the others go to the end.
    pub(super) fn insert(&mut self, position: usize, observations: Vec<ProblemObservation>) {
        let known = self.observations.len();
        for observation in observations {
            self.add(observation);
        }
        if self.observations.len() > known {
            let first = self.observations.remove(known);
            self.observations.insert(position.min(known), first);
        }
    }

    pub(super) fn has_subject(&self, subject: &Subject) -> bool {
        let mut observations = self.observations.iter();
        observations.any(|known| known.subject == *subject)
    }

    pub(super) fn observe(&mut self, at_ms: Option<i64>, text: impl Into<String>) {
        self.add(ProblemObservation::new(at_ms, text));
    }

    /// Adds records to those of an incident.
    pub fn attribute(&mut self, incident: u32, records: u64) {
        match self
            .incidents
            .iter_mut()
            .find(|share| share.incident == incident)
        {
            Some(share) => *share.records.get_or_insert(0) += records,
            None => self.incidents.push(IncidentShare {
                incident,
                records: Some(records),
            }),
        }
    }

    /// Names the incident's step, unless the problem has one.
    pub(super) fn observe_step(&mut self, incident: &Incident) {
        if self.records.is_none() && self.incidents.is_empty() {
            self.incidents.push(IncidentShare {
                incident: incident.number,
                records: None,
            });
        }
        let Some(mut text) = incident.step.clone() else {
            return;
        };
        if let Some(end_ms) = incident.end_ms
            && end_ms - incident.start_ms >= 1_000
        {
            text += &format!(", until {}", moment_ms(end_ms));
        }
        self.step
            .get_or_insert(ProblemObservation::new(Some(incident.start_ms), text));
    }
}
