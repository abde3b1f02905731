//! A summary claims only what the trials have shown.

use super::*;
use crate::outcome::Classification;

/// Every symptom has this classification, and follows an error of this API.
fn hunt_of(bug: Bug<'_>, classification: Classification, api: Option<&str>) -> Summary {
    hunt_changing(10 * TEN_MINUTES, bug, |_, outcome| {
        for symptom in &mut outcome.symptoms {
            symptom.classification = classification;
            symptom.failed_api = api.map(str::to_owned);
        }
    })
}

#[test]
fn whenever_a_hunt_ends_no_innocent_fault_is_marked() {
    const WORDS: &str = "one OffsetCommit gets ILLEGAL_GENERATION";
    let mut marked = 0;
    for seconds in (30..600).step_by(10) {
        let summary = hunt_with(Duration::from_secs(seconds), |trial| {
            simulate(trial, &on(WORDS, SymptomKind::Crash))
        });
        for fault in summary
            .coverage
            .iter()
            .filter(|fault| matches!(fault.result, FaultResult::Broke | FaultResult::Unconfirmed))
        {
            assert!(fault.description.contains(WORDS), "{seconds} s: {fault:?}");
            marked += 1;
        }
    }
    assert!(marked > 0);
}

#[test]
fn a_symptom_that_never_recurs_is_blamed_on_no_fault() {
    let mut has_shown = false;
    let summary = hunt_changing(Duration::from_secs(60), &|_, _| None, |_, outcome| {
        if !outcome.fired.is_empty() && !std::mem::replace(&mut has_shown, true) {
            outcome.symptoms.push(symptom(SymptomKind::Loss));
        }
    });
    let [unconfirmed] = descriptions(&summary.unconfirmed)[..] else {
        panic!("{summary:?}")
    };
    assert!(
        unconfirmed.starts_with("Loss in a trial ") && !unconfirmed.contains("most likely"),
        "{unconfirmed}"
    );
    assert!(
        summary
            .coverage
            .iter()
            .all(|fault| fault.result != FaultResult::Broke)
    );
}

#[test]
fn a_fault_that_met_a_known_symptom_once_has_not_broken_the_application() {
    const WORDS: &str = "one OffsetCommit gets ILLEGAL_GENERATION";
    let mut shown = 0;
    let mut innocent = None;
    let summary = hunt_changing(
        10 * TEN_MINUTES,
        &on(WORDS, SymptomKind::Crash),
        |trial, outcome| {
            shown += outcome.symptoms.len();
            if shown > 3
                && trial.purpose == Purpose::Search
                && outcome.symptoms.is_empty()
                && innocent.is_none()
            {
                outcome.fired.truncate(1);
                outcome.symptoms.push(symptom(SymptomKind::Crash));
                innocent = Some(outcome.fired[0].part.fault.to_string());
            }
            for symptom in &mut outcome.symptoms {
                symptom.failed_api = Some("OffsetCommit".to_owned());
            }
        },
    );
    let broke = Vec::from_iter(
        summary
            .coverage
            .iter()
            .filter(|fault| fault.result == FaultResult::Broke),
    );
    assert!(
        innocent.is_some()
            && !broke.is_empty()
            && broke.iter().all(|fault| fault.description.contains(WORDS)),
        "{broke:?}"
    );
}

#[test]
fn a_short_hunt_confirms_its_first_symptom() {
    let summary = hunt_with(Duration::from_secs(240), |trial| {
        simulate(trial, &on("at start-up gets", SymptomKind::Hang))
    });
    assert_eq!(summary.verdict, Verdict::Hang);
}

#[test]
fn crashes_after_one_failed_api_are_one_finding_and_no_note() {
    let bug = |trial: &Trial, fault: &HuntFault| {
        ["one OffsetCommit gets", "evicted", "another instance joins"]
            .iter()
            .find_map(|words| on(words, SymptomKind::Crash)(trial, fault))
    };
    let summary = hunt_of(&bug, Classification::Unknown, Some("OffsetCommit"));
    assert_eq!(
        (
            summary.findings.len(),
            summary.unconfirmed.len(),
            summary.remarks
        ),
        (1, 0, Vec::new())
    );
}

#[test]
fn a_refused_static_member_is_a_note_and_a_runtime_error_is_never_by_design() {
    let refused = hunt_of(
        &on("is killed", SymptomKind::Crash),
        Classification::InstanceIdRefused,
        None,
    );
    assert_eq!((refused.verdict, refused.remarks.len()), (Verdict::Pass, 1));
    assert!(
        refused.remarks[0].contains("UNRELEASED_INSTANCE_ID"),
        "{:?}",
        refused.remarks
    );
    let fatal = on("one Fetch gets UNKNOWN_SERVER_ERROR", SymptomKind::Crash);
    assert_eq!(
        [Classification::Unknown, Classification::RuntimeError].map(|classification| hunt_of(
            &fatal,
            classification,
            None
        )
        .verdict),
        [Verdict::Pass, Verdict::Fail]
    );
}

#[test]
fn load_that_every_fault_causes_does_not_use_up_the_search() {
    let healthy = hunt_of(&|_, _| None, Classification::Load, None);
    let loading = hunt_of(
        &|_, _| Some(SymptomKind::ClientBug),
        Classification::Load,
        None,
    );
    assert_eq!((loading.findings.len(), loading.faults_left), (1, 0));
    assert!(
        loading.trials < healthy.trials + 30,
        "{} against {}",
        loading.trials,
        healthy.trials
    );
}

#[test]
fn a_known_crash_at_the_start_is_not_blamed_on_the_last_of_its_faults() {
    const WORDS: &str = "at start-up gets COORDINATOR_NOT_AVAILABLE";
    let summary =
        hunt_changing(10 * TEN_MINUTES, &|_, _| None, |trial, outcome| {
            if trial.parts.iter().any(|part| {
                part.fault.needs_first_start() && part.fault.to_string().contains(WORDS)
            }) {
                outcome
                    .fired
                    .retain(|fired| fired.part.fault.needs_first_start());
                outcome.symptoms.push(Symptom {
                    failed_api: Some("JoinGroup".to_owned()),
                    ..symptom(SymptomKind::Crash)
                });
                outcome.is_interrupted = true;
            }
        });
    let broke = Vec::from_iter(
        summary
            .coverage
            .iter()
            .filter(|fault| fault.result == FaultResult::Broke),
    );
    assert!(
        broke.len() > 1 && broke.iter().all(|fault| fault.description.contains(WORDS)),
        "{broke:?}"
    );
}

#[test]
fn an_excused_crash_in_an_overlap_clears_no_other_fault() {
    let mut survived = Vec::new();
    let mut shared = 0;
    let summary = hunt_changing(
        10 * TEN_MINUTES,
        &|_, fault| fault.outage().and(Some(SymptomKind::Crash)),
        |_, outcome| {
            if outcome.symptoms.is_empty() {
                survived.extend(
                    outcome
                        .fired
                        .iter()
                        .map(|fired| fired.part.fault.to_string()),
                );
            } else {
                shared += outcome.fired.len() - 1;
            }
        },
    );
    assert!(shared > 0, "no overlap has followed another fault");
    for fault in summary
        .coverage
        .iter()
        .filter(|fault| fault.result == FaultResult::Held)
    {
        assert!(survived.contains(&fault.description), "{fault:?}");
    }
}

#[test]
fn one_symptom_in_the_overlaps_of_one_failing_api_is_one_finding() {
    let bug = |_: &Trial, fault: &HuntFault| {
        fault
            .outage()
            .filter(|outage| outage.api == "OffsetCommit")
            .and(Some(SymptomKind::ClientBug))
    };
    let summary = hunt_of(&bug, Classification::Unknown, None);
    assert_eq!(
        summary.findings.len(),
        1,
        "{:?}",
        descriptions(&summary.findings)
    );
    assert!(
        summary
            .coverage
            .iter()
            .filter(|fault| fault.result == FaultResult::Broke)
            .count()
            > 1
    );
}

#[test]
fn a_hang_after_a_request_that_only_the_proxy_rejects_is_no_finding() {
    // A client that always probes with such a request does not depend on it.
    for (always_probes, verdict, findings, notes) in
        [(false, Verdict::Unknown, 0, 1), (true, Verdict::Hang, 1, 0)]
    {
        let summary = hunt_changing(
            10 * TEN_MINUTES,
            &on("reset at one ApiVersions at start-up", SymptomKind::Hang),
            |_, outcome| {
                if always_probes || !outcome.symptoms.is_empty() {
                    outcome
                        .profile
                        .protocol_errors
                        .push("version 0 of ListOffsets".to_owned());
                }
            },
        );
        let noted = summary
            .remarks
            .iter()
            .filter(|note| note.contains("the proxy had rejected"))
            .count();
        assert_eq!(
            (summary.verdict, summary.findings.len(), noted),
            (verdict, findings, notes)
        );
    }
}
