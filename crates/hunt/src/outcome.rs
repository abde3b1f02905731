//! What a trial has shown, read from the analysis of its run.

use std::collections::BTreeSet;
use std::time::Duration;

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::ApiKey;
use serde::{Deserialize, Serialize};

use super::catalog::{Profile, outwaits_trial};
use super::evidence::Evidence;
use super::fault::{HuntFault, Injection, Purpose, Trial, TrialFault, rule_name};
use super::start_up::FirstWork;
use chaos_analysis::Findings;
use chaos_analysis::apps::model::{App, AppHang};
use chaos_analysis::findings::Verdict;
use chaos_analysis::verdict::{
    APP_CRASHED, APP_EXITED, CHECK_FAILED, Class, FLOW_BROKEN, NAMESPACE_DENIED, RECORDS_LOST,
    RECORDS_SKIPPED, ReasonCode, classes,
};
use chaos_app_tracker::bug::{Bug, BugKind};
use chaos_common::ids::TopicName;
use chaos_common::masking::Masked;
use chaos_common::ordering::{CollectTree, Order, Tree};
use chaos_recording::apps::{Exit, Point, StallKind};

/// In the order in which one explains another. The names are an interface: `hunt.json` holds them
/// in `symptom`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SymptomKind {
    CrashLoop,
    Crash,
    Hang,
    Loss,
    Skipped,
    BrokenGuarantee,
    CheckFailed,
    FailedSends,
    Repeated,
    RequestLoop,
    ClientBug,
}

impl SymptomKind {
    /// The application may only be slow, so the symptom counts only after the full wait of an
    /// ordinary run.
    pub(super) fn needs_full_wait(self) -> bool {
        matches!(
            self,
            Self::Hang
                | Self::FailedSends
                | Self::RequestLoop
                | Self::BrokenGuarantee
                | Self::CheckFailed
        )
    }

    /// A busy machine cannot cause it.
    pub(super) fn is_damage(self) -> bool {
        matches!(
            self,
            Self::CrashLoop | Self::Crash | Self::Loss | Self::Skipped
        )
    }

    /// What a correct client may do after an error that is fatal by design.
    pub(super) fn is_stopping(self) -> bool {
        matches!(self, Self::Crash | Self::Hang | Self::FailedSends)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Symptom {
    pub(super) kind: SymptomKind,
    /// A few words. Equal words and an equal API mean one cause.
    pub(super) title: String,
    /// As the run reports it.
    #[serde(deserialize_with = "chaos_common::masking::read_masked")]
    pub(super) detail: String,
    pub(super) at_ms: Option<i64>,
    #[serde(default, rename = "nature")]
    pub(super) classification: Classification,
    /// Of a crash: the API of the last error before it.
    #[serde(default)]
    pub(super) failed_api: Option<String>,
}

/// What the trial shows of a symptom, whatever its faults were.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Classification {
    #[default]
    Unknown,
    /// A crash that no program intends, such as a null pointer.
    RuntimeError,
    /// The coordinator still held the former member with its `group.instance.id`. Clients treat
    /// that as fatal.
    InstanceIdRefused,
    /// It only burdens the brokers, and many faults show it.
    Load,
    /// The proxy has rejected a request that the clean run did not have, and that a broker may have
    /// served.
    RejectedByProxy,
}

/// How Go, Java, Python and JavaScript report a programming error.
const RUNTIME_ERRORS: [&str; 7] = [
    "panic: runtime error",
    "closed channel",
    "fatal error: concurrent map",
    "NullPointerException",
    "AttributeError: ",
    "KeyError: ",
    "TypeError: ",
];

/// The exit code after SIGSEGV.
const SEGMENTATION_FAULT: i64 = 139;

impl Symptom {
    pub(super) fn new(kind: SymptomKind, title: &str, detail: String, at_ms: Option<i64>) -> Self {
        Self {
            kind,
            title: title.to_owned(),
            detail,
            at_ms,
            classification: Classification::Unknown,
            failed_api: None,
        }
    }

    /// Whether the two have one cause, even if their faults differ.
    pub(super) fn repeats(&self, other: &Self) -> bool {
        (&self.title, self.classification, &self.failed_api)
            == (&other.title, other.classification, &other.failed_api)
            && (self.classification == Classification::Load || self.failed_api.is_some())
    }

    fn with_exit(self, app: &App, exit: &Exit) -> Self {
        let mut lines = exit.last_output.iter().chain(&exit.logged_error);
        let is_unintended = exit.code == Some(SEGMENTATION_FAULT)
            || lines.any(|line| RUNTIME_ERRORS.iter().any(|words| line.contains(words)));
        let since_ms = app
            .trace
            .firings
            .iter()
            .map(|firing| firing.at_ms)
            .rfind(|ms| Some(*ms) <= self.at_ms)
            .unwrap_or(i64::MAX);
        let failed = app.trace.exchanges.iter().rfind(|exchange| {
            exchange.what.error.is_some()
                && exchange.what.instance == exit.instance
                && since_ms <= exchange.at_ms
                && Some(exchange.at_ms) <= self.at_ms
        });
        let classification = if is_unintended {
            Classification::RuntimeError
        } else {
            self.classification
        };
        Self {
            classification,
            failed_api: failed.map(|exchange| exchange.what.api.clone()),
            ..self
        }
    }
}

/// The injections of one part that fired.
#[derive(Clone, Debug)]
pub(super) struct Fired {
    pub(super) part: TrialFault,
    pub(super) is_complete: bool,
    pub(super) times: u64,
    pub(super) first_ms: i64,
    pub(super) last_ms: i64,
}

#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// The one that explains most first.
    pub(super) symptoms: Vec<Symptom>,
    /// In order of time.
    pub(super) fired: Vec<Fired>,
    /// The application had not worked again after the last firing.
    pub(super) is_interrupted: bool,
    /// Each time that it worked again after a firing.
    pub(super) recoveries_ms: Vec<i64>,
    /// By the part from which the application was recovering.
    pub(super) points: Vec<(usize, Point)>,
    /// Why the trial proves nothing.
    pub(super) inconclusive: Option<String>,
    /// How long the run waited for the application's recovery.
    pub(super) waited: Duration,
    /// The reasons for which a run without faults is not healthy, and their verdict.
    pub(super) problems: Vec<String>,
    pub(super) is_failure: bool,
    pub(super) first_work: FirstWork,
    pub(super) profile: Profile,
    pub(super) evidence: Evidence,
    pub(super) warnings: Vec<String>,
}

impl Outcome {
    /// `log` is the application's output. `namespace` is removed from the names of topics and
    /// groups. `fed` are the topics that the plan writes to, without it.
    pub fn of(
        trial: &Trial,
        findings: &Findings,
        log: &Masked,
        namespace: &str,
        fed: &[&str],
    ) -> Self {
        let texts = findings
            .reasons
            .iter()
            .map(|text| text.replace(namespace, ""));
        let mut reasons: Vec<(Class, String)> = classes(&findings.reason_codes)
            .into_iter()
            .zip(texts)
            .collect();
        // A hunt measures no latency, and says what it could not cover.
        let relevant = reasons
            .iter()
            .filter(|(class, _)| !matches!(class, Class::GeneratorLate | Class::NotCovered));
        let problems = relevant.map(|(_, text)| text.clone()).collect();
        let is_failure = matches!(findings.verdict, Verdict::Fail | Verdict::Hang);
        let Some(app) = findings.apps.iter().find(|app| app.is_process()) else {
            return Self {
                inconclusive: Some("the application did not start".to_owned()),
                problems,
                is_failure,
                ..Self::default()
            };
        };
        // The producer that feeds the application can hang or fail too.
        let app_classes = app
            .work
            .as_ref()
            .map(|work| classes(&work.reason_codes))
            .unwrap_or_default();
        for (class, _) in &mut reasons {
            if matches!(class, Class::Hang | Class::NotWritten) && !app_classes.contains(class) {
                *class = Class::Unreliable;
            }
        }
        let mut symptoms = symptoms(app, &findings.reason_codes, &reasons);
        if findings.reason_codes.contains(&NAMESPACE_DENIED) {
            symptoms.retain(|symptom| symptom.kind != SymptomKind::Hang);
        }
        for symptom in &mut symptoms {
            symptom.detail = symptom.detail.replace(namespace, "");
        }
        let has_failed_action = app.rules.iter().any(|rule| rule.failure.is_some());
        // Without a fault, an application that does no work is a problem to report, and another
        // attempt would not help.
        reasons.retain(|(class, _)| trial.purpose != Purpose::Clean || *class != Class::NotTested);
        let inconclusive = remove_unproven(
            &mut symptoms,
            &reasons,
            has_failed_action,
            app.had_overloaded_machine,
        );
        let last_firing = app.trace.firings.last().map(|firing| firing.at_ms);
        let part_of = |rule: &str| (0..trial.parts.len()).find(|part| rule_name(*part, 0) == rule);
        Self {
            first_work: first_work(app, namespace, fed),
            fired: fired(trial, app, !symptoms.is_empty()),
            symptoms,
            is_interrupted: last_firing > app.trace.recoveries_ms.last().copied(),
            recoveries_ms: app.trace.recoveries_ms.clone(),
            points: app
                .trace
                .points
                .iter()
                .filter_map(|point| Some((part_of(point.after.as_deref()?)?, point.clone())))
                .collect(),
            inconclusive,
            waited: Duration::from_millis(
                app.work
                    .as_ref()
                    .map_or(0, |work| work.grace_ms.unsigned_abs()),
            ),
            problems,
            is_failure,
            profile: profile(app, findings, namespace, fed),
            evidence: Evidence::of(app, log),
            warnings: findings.program_warnings.clone(),
        }
    }

    /// The time from a firing until the application worked again.
    pub(super) fn recovery_after(&self, fired_ms: i64) -> Option<Duration> {
        self.recoveries_ms
            .iter()
            .find(|at_ms| **at_ms >= fired_ms)
            .map(|at_ms| Duration::from_millis(at_ms.abs_diff(fired_ms)))
    }

    /// Marks the symptoms that the proxy may have caused, such as by rejecting the old API versions
    /// that a client has fallen back to.
    pub(super) fn compared_with(&self, clean: Option<&Profile>) -> Self {
        let mut outcome = self.clone();
        if clean.is_some_and(|clean| {
            self.profile
                .protocol_errors
                .iter()
                .any(|error| !clean.protocol_errors.contains(error))
        }) {
            for symptom in outcome
                .symptoms
                .iter_mut()
                .filter(|symptom| symptom.classification != Classification::RuntimeError)
            {
                if symptom.kind.is_stopping() || !symptom.kind.is_damage() {
                    symptom.classification = Classification::RejectedByProxy;
                }
            }
        }
        outcome
    }

    pub fn is_worth_keeping(&self) -> bool {
        !self.symptoms.is_empty() || self.inconclusive.is_some()
    }
}

/// Removes the symptoms that the trial does not prove. If none remains, returns the reason to doubt
/// that the application is healthy.
fn remove_unproven(
    symptoms: &mut Vec<Symptom>,
    reasons: &[(Class, String)],
    has_failed_action: bool,
    is_starved: bool,
) -> Option<String> {
    let first = |is_wanted: &dyn Fn(Class) -> bool| {
        reasons
            .iter()
            .find(|(class, _)| is_wanted(*class))
            .map(|(_, text)| text.clone())
    };
    if let Some(interrupted) = first(&|class| class == Class::Interrupted) {
        return Some(interrupted);
    }
    // An action that failed may have left a broker down, as an unplanned fault does.
    let invalid =
        first(&|class| class.invalidates() || (has_failed_action && class == Class::NotInjected));
    if invalid.is_some() {
        symptoms.retain(|symptom| symptom.kind != SymptomKind::Hang);
    }
    if is_starved {
        symptoms.retain(|symptom| symptom.kind.is_damage());
    }
    if !symptoms.is_empty() {
        return None;
    }
    invalid
        .or_else(|| is_starved.then(|| "the machine was overloaded".to_owned()))
        .or_else(|| {
            first(&|class| {
                matches!(
                    class,
                    Class::Unreliable | Class::NotTested | Class::NotInjected | Class::NotMeasured
                )
            })
        })
}

fn fired(trial: &Trial, app: &App, has_symptoms: bool) -> Vec<Fired> {
    let mut all = Vec::new();
    for (position, TrialFault { entry, fault }) in trial.parts.iter().enumerate() {
        let firings = |at| {
            app.trace
                .firings
                .iter()
                .filter(move |firing| firing.what.rule == rule_name(position, at))
        };
        let has_fired = |at: &usize| match fault.0[*at] {
            Injection::Request(_) => firings(*at).next().is_some(),
            Injection::Broker { .. } | Injection::Steps { .. } => true,
            // An application that lags may not have come to the record.
            Injection::Poison { .. } => has_symptoms || !app.is_falling_behind(),
        };
        let count = (0..fault.0.len()).take_while(has_fired).count();
        if count > 0 {
            all.push(Fired {
                part: TrialFault {
                    entry: *entry,
                    fault: HuntFault(fault.0[..count].to_vec()),
                },
                is_complete: count == fault.0.len(),
                times: firings(0).count() as u64,
                first_ms: firings(0).next().map_or(0, |firing| firing.at_ms),
                last_ms: (0..count)
                    .flat_map(firings)
                    .map(|firing| firing.at_ms)
                    .max()
                    .unwrap_or(0),
            });
        }
    }
    all.order_by_key(|fired| fired.last_ms);
    all
}

/// `reasons` has an entry for each of the `codes`.
fn symptoms(app: &App, codes: &[ReasonCode], reasons: &[(Class, String)]) -> Vec<Symptom> {
    let symptom = Symptom::new;
    let mut all = Vec::new();
    // That bug is the same symptom, and says more.
    let never_retries = app.bugs.iter().any(|bug| bug.bug == BugKind::NoRetry);
    for (code, (class, text)) in codes.iter().zip(reasons) {
        let (kind, title) = match (*code, class) {
            (APP_CRASHED, _) if app.is_in_crash_loop() => {
                (SymptomKind::CrashLoop, "keeps crashing")
            }
            (APP_CRASHED, _) => (SymptomKind::Crash, "crashes"),
            (APP_EXITED, _) => (
                SymptomKind::Crash,
                "exits with code 0 and leaves its work undone",
            ),
            (_, Class::Hang) if app.stalls().is_empty() => (SymptomKind::Hang, "does not recover"),
            (RECORDS_LOST, _) => (SymptomKind::Loss, "loses acknowledged records"),
            (RECORDS_SKIPPED, _) => (SymptomKind::Skipped, "skips records"),
            (FLOW_BROKEN, _) => (
                SymptomKind::BrokenGuarantee,
                "breaks the guarantee of a flow",
            ),
            (CHECK_FAILED, _) => (SymptomKind::CheckFailed, "fails a check"),
            (_, Class::NotWritten) if !never_retries => {
                (SymptomKind::FailedSends, "fails to write records")
            }
            _ => continue,
        };
        let exit = if kind == SymptomKind::Crash {
            app.exits.iter().find(|exit| !exit.what.exit.is_planned)
        } else {
            None
        };
        let at_ms = match kind {
            SymptomKind::Skipped => app
                .skips
                .iter()
                .filter(|skip| !skip.what.is_planned)
                .map(|skip| skip.at_ms)
                .min(),
            SymptomKind::FailedSends => app
                .rejected_records
                .iter()
                .map(|rejected| rejected.first_ms)
                .min(),
            _ => exit.map(|exit| exit.at_ms),
        };
        let found = symptom(kind, title, text.clone(), at_ms);
        all.push(if let Some(exit) = exit {
            found.with_exit(app, &exit.what.exit)
        } else {
            found
        });
    }
    all.extend(app.stalls().iter().map(|stall| {
        symptom(
            SymptomKind::Hang,
            stall_title(stall, app),
            stall.describe(app),
            Some(stall.start_ms),
        )
    }));
    for Bug {
        bug,
        at_ms,
        evidence,
    } in &app.bugs
    {
        let (kind, title) = match bug {
            BugKind::OffsetJump => (SymptomKind::Skipped, "skips records"),
            BugKind::NoRetry => (SymptomKind::FailedSends, "drops records without a retry"),
            BugKind::FetchAfterCommit => (
                SymptomKind::Repeated,
                "gets records twice in a clean rebalance",
            ),
            BugKind::CommitRewind => (SymptomKind::Repeated, "moves its committed offset back"),
            BugKind::RequestLoop => (
                SymptomKind::RequestLoop,
                "repeats a request without progress",
            ),
            BugKind::MetadataStorm | BugKind::EndlessRefresh => (
                SymptomKind::RequestLoop,
                "floods the brokers with Metadata requests",
            ),
            BugKind::NoReconnectBackoff => {
                (SymptomKind::RequestLoop, "reconnects without a backoff")
            }
            BugKind::WrongLeader | BugKind::NoRefresh | BugKind::NoRebootstrap => {
                (SymptomKind::ClientBug, "does not follow the cluster")
            }
            BugKind::RebalanceLoop => (SymptomKind::ClientBug, "keeps its group rebalancing"),
            BugKind::NoExit => (
                SymptomKind::ClientBug,
                "does not exit after its stop signal",
            ),
            BugKind::NoRetryBackoff => (
                SymptomKind::ClientBug,
                "uses up its retries without a backoff",
            ),
            BugKind::Leak => (SymptomKind::ClientBug, "leaks"),
            BugKind::Spin => (SymptomKind::ClientBug, "keeps a CPU busy without progress"),
            BugKind::EvictionLoop => (
                SymptomKind::ClientBug,
                "keeps losing its place in the group",
            ),
        };
        // These times are rounded down to a second.
        let found = symptom(
            kind,
            title,
            evidence.trim_end_matches('.').to_owned(),
            Some(at_ms + 999),
        );
        let is_load = matches!(
            bug,
            BugKind::MetadataStorm | BugKind::EndlessRefresh | BugKind::NoReconnectBackoff
        );
        all.push(if is_load {
            Symptom {
                classification: Classification::Load,
                ..found
            }
        } else {
            found
        });
    }
    if app.counts.responses_with(
        ApiKey::ConsumerGroupHeartbeat,
        ResponseError::UnreleasedInstanceId,
    ) > 0
    {
        for symptom in all
            .iter_mut()
            .filter(|symptom| symptom.kind <= SymptomKind::Hang)
        {
            symptom.classification = Classification::InstanceIdRefused;
        }
    }
    all.order_by_key(|symptom| symptom.kind);
    all
}

fn stall_title(stall: &AppHang, app: &App) -> &'static str {
    match stall.symptom {
        StallKind::NeverFetched | StallKind::FetchesNothing | StallKind::FetchesStopped => {
            "stops reading"
        }
        StallKind::CommitsStopped => "stops committing",
        StallKind::InTransaction => "stops committing its transactions",
        // Any request can be the one without a response.
        StallKind::Unacknowledged if !app.counts.requests.contains_key("Produce") => {
            "stops working"
        }
        StallKind::Unacknowledged | StallKind::CannotWrite | StallKind::Silent => "stops writing",
        StallKind::NotResumed => "stops working",
    }
}

/// If it is fed, only that input counts: Kafka Connect uses topics of its own long before.
fn first_work(app: &App, namespace: &str, fed: &[&str]) -> FirstWork {
    if app.exits.iter().any(|exit| !exit.what.exit.is_planned) {
        return FirstWork::Never;
    }
    let is_fed = |topic: &TopicName| {
        topic
            .as_str()
            .strip_prefix(namespace)
            .is_some_and(|topic| fed.contains(&topic))
    };
    let Some(first_record) = app
        .first_record_second()
        .filter(|_| fed.is_empty() || app.inputs.iter().any(is_fed))
    else {
        return FirstWork::NotYet;
    };
    let of_input = app
        .offsets
        .iter()
        .filter(|(partition, _)| is_fed(&partition.topic))
        .flat_map(|(_, samples)| samples);
    let first_read = of_input
        .filter(|sample| sample.position.is_some())
        .map(|sample| sample.at_ms.div_euclid(1_000))
        .min();
    let began = app.seconds.first().map_or(0, |second| second.second);
    FirstWork::After(
        first_read
            .unwrap_or(first_record)
            .max(first_record)
            .abs_diff(began),
    )
}

fn profile(app: &App, findings: &Findings, namespace: &str, fed: &[&str]) -> Profile {
    let first = app.seconds.first().map_or(0, |second| second.second);
    let interval = |api: &String| {
        let seconds: Vec<i64> = app
            .seconds
            .iter()
            .filter(|second| second.counts.requests.contains_key(api))
            .map(|second| second.second)
            .collect();
        // The first gap can span the start-up.
        let gaps = Vec::from_iter(seconds.windows(2).map(|pair| pair[1].abs_diff(pair[0])));
        let usual = gaps.iter().skip(usize::from(gaps.len() > 1)).max().copied();
        (
            api.clone(),
            usual
                .or(seconds.first().map(|only| only.abs_diff(first)))
                .unwrap_or(0)
                .max(1),
        )
    };
    let intervals = app.counts.requests.keys().map(interval).collect_tree();
    let group = app.work.as_ref().and_then(|work| work.group.as_ref());
    let inputs = app
        .inputs
        .iter()
        .filter_map(|topic| topic.as_str().strip_prefix(namespace))
        .filter(|topic| fed.contains(topic));
    let has_flow = !findings.flows.is_empty() || !findings.commands.is_empty();
    let samples = app.processes.samples.values().flatten();
    let blind_spots = [
        (
            app.reads() && !has_flow && !app.is_verifiable(),
            "whether each fetched record was processed, or processed twice; add --flow or --check",
        ),
        (
            app.writes() && !has_flow && !app.is_verifiable(),
            "sends that fail before they reach the wire, or after an unknown outcome",
        ),
        (
            app.writes_without_acks(),
            "the loss of records that are sent with acks=0",
        ),
    ];
    let not_lost = app
        .trace
        .points
        .iter()
        .filter(|point| outwaits_trial(point))
        .filter_map(|point| {
            Some(format!(
                "a lost {} request, for whose response it would wait {} s",
                point.api,
                point.timeout_ms? / 1_000
            ))
        });
    Profile {
        points: app.trace.points.clone(),
        intervals,
        protocol_errors: app.protocol_errors.clone(),
        start_seconds: app
            .first_record_second()
            .map_or(0, |second| second.abs_diff(first)),
        is_member: group.is_some_and(|group| group.protocol.is_some()),
        uses_group: group.is_some_and(|group| group.id.is_some()),
        uses_transactions: app.counts.requests.contains_key("EndTxn"),
        partition: app
            .topics
            .iter()
            .find_map(|topic| Some(format!("{}/0", topic.as_str().strip_prefix(namespace)?))),
        inputs: inputs.map(str::to_owned).collect(),
        has_flow,
        seems_stateless: samples
            .map(|sample| sample.used.has_outside_state)
            .max()
            .flatten()
            == Some(false),
        blind_spots: blind_spots
            .into_iter()
            .filter(|(applies, _)| *applies)
            .map(|(_, text)| text.to_owned())
            .chain(BTreeSet::of(not_lost))
            .collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::SymptomKind::{BrokenGuarantee, Hang, Loss};
    use super::*;

    /// The symptoms that remain of a trial with this reason, and whether the trial is inconclusive.
    fn judged(kinds: &[SymptomKind], code: &str, is_starved: bool) -> (Vec<SymptomKind>, bool) {
        let symptom = |kind: &SymptomKind| Symptom::new(*kind, "", String::new(), None);
        let mut symptoms = kinds.iter().map(symptom).collect();
        let inconclusive = remove_unproven(
            &mut symptoms,
            &[(Class::of(code), code.to_owned())],
            code == "rule_failed",
            is_starved,
        );
        (
            symptoms.iter().map(|symptom| symptom.kind).collect(),
            inconclusive.is_some(),
        )
    }

    #[test]
    fn failed_and_dropped_sends_are_a_symptom() {
        for (code, expected) in [
            ("records_rejected", Some(SymptomKind::FailedSends)),
            ("records_failed", Some(SymptomKind::FailedSends)),
            ("not_audited", None),
        ] {
            let class = Class::of(code);
            let codes = [ReasonCode { name: code, class }];
            let found = symptoms(&App::default(), &codes, &[(class, code.to_owned())]);
            assert_eq!(
                found.first().map(|symptom| symptom.kind),
                expected,
                "{code}"
            );
        }
    }

    #[test]
    fn damage_counts_in_an_invalid_trial_and_a_hang_does_not() {
        for code in [
            "events_lost",
            "outcomes_missing",
            "unplanned_fault",
            "plan_unreadable",
            "rule_failed",
        ] {
            assert_eq!(
                judged(&[Hang, Loss, BrokenGuarantee], code, false),
                (vec![Loss, BrokenGuarantee], false),
                "{code}"
            );
            assert_eq!(judged(&[Hang], code, false), (vec![], true), "{code}");
        }
        assert_eq!(
            judged(&[Hang, Loss, BrokenGuarantee], "generator_stalled", true),
            (vec![Loss], false)
        );
        assert_eq!(judged(&[Hang], "generator_stalled", true), (vec![], true));
        assert!(judged(&[Loss], "interrupted", false).1);
    }

    #[test]
    fn a_doubt_makes_only_a_trial_without_symptoms_inconclusive() {
        for (code, is_doubt) in [
            ("flow_unknown", true),
            ("app_idle", true),
            ("step_not_observed", true),
            ("generator_late", false),
            ("not_audited", false),
            ("rule_not_fired", false),
        ] {
            assert_eq!(judged(&[], code, false), (vec![], is_doubt), "{code}");
            assert_eq!(judged(&[Hang], code, false), (vec![Hang], false), "{code}");
        }
    }
}
