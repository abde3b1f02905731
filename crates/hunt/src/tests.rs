//! Whole hunts against a simulated consumer, which has a planted bug or none.

mod list;
mod words;

use std::time::Duration;

use super::catalog::Profile;
use super::fault::{HuntFault, Injection, Purpose, TrialFault};
use super::outcome::{Fired, Symptom, SymptomKind};
use super::start_up::FirstWork;
use super::suspect::SuspectStage;
use super::*;
use chaos_analysis::findings::Verdict;
use chaos_common::ids::ClientPhase::{self, Rebalance, Recovery, Shutdown, StartUp, Steady};
use chaos_common::ids::Precondition::{self, *};
use chaos_kafka::proxy::errors::{Effect, Origin, broker_error};
use chaos_model::{RequestFault, RuleAction};
use chaos_plan::suite::{Feed, Options, TrialPlan, build};
use chaos_recording::apps::Point;

const TEN_MINUTES: Duration = Duration::from_secs(600);

fn points(phase: ClientPhase, apis: &[&str]) -> Vec<Point> {
    points_with(
        phase,
        apis,
        &[
            AcksAll,
            Session,
            LeaderEpoch,
            Member,
            ClassicMember,
            StorageErrors,
            LoadingErrors,
        ],
    )
}

fn points_with(phase: ClientPhase, apis: &[&str], preconditions: &[Precondition]) -> Vec<Point> {
    let point = |api: &str, nth| Point {
        api: api.to_owned(),
        phase,
        nth,
        after: None,
        preconditions: preconditions.to_vec(),
        timeout_ms: None,
    };
    apis.iter()
        .flat_map(|api| [point(api, 1), point(api, 2)])
        .collect()
}

fn start_up() -> Vec<Point> {
    points(
        StartUp,
        &[
            "ApiVersions",
            "Metadata",
            "FindCoordinator",
            "JoinGroup",
            "SyncGroup",
            "OffsetFetch",
            "ListOffsets",
            "Fetch",
        ],
    )
}

fn profile() -> Profile {
    Profile {
        points: [
            start_up(),
            points(Steady, &["Fetch", "Heartbeat", "OffsetCommit"]),
            points(Shutdown, &["LeaveGroup"]),
        ]
        .concat(),
        intervals: [("Heartbeat".to_owned(), 3), ("OffsetCommit".to_owned(), 5)].into(),
        is_member: true,
        uses_group: true,
        partition: Some("orders/0".to_owned()),
        inputs: vec!["orders".to_owned()],
        ..Profile::default()
    }
}

fn recovery_points(first: &RequestFault) -> Vec<Point> {
    match first.action {
        RuleAction::Restart => [
            start_up(),
            points(Shutdown, &["OffsetCommit", "LeaveGroup"]),
        ]
        .concat(),
        RuleAction::AddInstance => points(Rebalance, &["OffsetCommit", "JoinGroup", "SyncGroup"]),
        RuleAction::MoveLeaders => points(Recovery, &["Metadata", "OffsetForLeaderEpoch", "Fetch"]),
        _ => points(Recovery, &["FindCoordinator", "Fetch"]),
    }
}

fn symptom(kind: SymptomKind) -> Symptom {
    Symptom::new(kind, &format!("{kind:?}"), "<b>detail</b>".to_owned(), None)
}

/// What a fault does to the application in a trial.
type Bug<'a> = &'a dyn Fn(&Trial, &HuntFault) -> Option<SymptomKind>;

fn simulate(trial: &Trial, bug: Bug<'_>) -> (Outcome, Duration) {
    let mut outcome = Outcome {
        profile: profile(),
        ..Outcome::default()
    };
    let mut took = Duration::from_secs(5);
    for (position, part) in trial.parts.iter().enumerate() {
        let first_ms = took.as_millis() as i64;
        took += profile().cost(&part.fault);
        outcome.fired.push(Fired {
            part: part.clone(),
            is_complete: true,
            times: part.fault.times(),
            first_ms,
            last_ms: took.as_millis() as i64,
        });
        outcome.points.extend(
            part.fault
                .requests()
                .take(1)
                .flat_map(recovery_points)
                .map(|point| (position, point)),
        );
        let Some(kind) = bug(trial, &part.fault) else {
            continue;
        };
        outcome.symptoms.push(symptom(kind));
        if kind <= SymptomKind::Hang {
            outcome.is_interrupted = true;
            took += if kind == SymptomKind::Hang {
                trial.grace.unwrap_or(Duration::from_secs(50))
            } else {
                Duration::ZERO
            };
            break;
        }
    }
    outcome.symptoms.sort_by_key(|symptom| symptom.kind);
    (outcome, took)
}

fn continue_hunt(
    search: &mut Search,
    total: Duration,
    mut run: impl FnMut(&Trial) -> (Outcome, Duration),
) {
    let deadline = search.elapsed + total;
    while let Some(remaining) = deadline.checked_sub(search.elapsed) {
        let Some(trial) = search.start(Budget {
            total,
            remaining,
            parallel: 1,
            uses_spare_time: true,
        }) else {
            break;
        };
        let (outcome, took) = run(&trial);
        search.elapsed += took;
        search.record(&trial, &outcome, took);
    }
}

fn new_search(seed: u64) -> Search {
    Search::new(Settings {
        seed,
        may_scale: true,
        ..Settings::default()
    })
}

fn hunt_with(total: Duration, run: impl FnMut(&Trial) -> (Outcome, Duration)) -> Summary {
    let mut search = new_search(1);
    continue_hunt(&mut search, total, run);
    search.summary(false)
}

/// `change` adds to each simulated outcome.
fn hunt_changing(
    total: Duration,
    bug: Bug<'_>,
    mut change: impl FnMut(&Trial, &mut Outcome),
) -> Summary {
    hunt_with(total, |trial| {
        let (mut outcome, took) = simulate(trial, bug);
        change(trial, &mut outcome);
        (outcome, took)
    })
}

fn hunt(bug: Bug<'_>) -> Summary {
    hunt_with(TEN_MINUTES, |trial| simulate(trial, bug))
}

fn on(
    words: &'static str,
    kind: SymptomKind,
) -> impl Fn(&Trial, &HuntFault) -> Option<SymptomKind> {
    move |_, fault| fault.to_string().contains(words).then_some(kind)
}

fn descriptions(findings: &[Finding]) -> Vec<&str> {
    findings
        .iter()
        .map(|finding| finding.description.as_str())
        .collect()
}

#[test]
fn a_slow_start_repeats_the_clean_run_and_extends_every_warm_up() {
    // The warm-up of each clean run, that of a repeat without a fault, and the verdict.
    let warm_ups = |start: u64, total: u64| {
        let warm_up = |trial: &Trial| {
            trial
                .phases()
                .split('"')
                .nth(1)
                .unwrap()
                .trim_end_matches('s')
                .parse::<u64>()
                .unwrap()
        };
        let mut search = new_search(1);
        let mut clean = Vec::new();
        continue_hunt(&mut search, Duration::from_secs(total), |trial| {
            let (mut outcome, took) = simulate(trial, &|_, _| None);
            if trial.is_clean_run() {
                clean.push(warm_up(trial));
                outcome.first_work = if start < warm_up(trial) + 12 {
                    FirstWork::After(start)
                } else {
                    FirstWork::NotYet
                };
                if outcome.first_work == FirstWork::NotYet {
                    outcome.problems.push("it is idle".to_owned());
                }
            }
            (outcome, took)
        });
        (
            clean,
            warm_up(&search.trial(Purpose::Control, Vec::new(), true)),
            search.summary(false).verdict,
        )
    };
    assert_eq!(warm_ups(3, 60_000), (vec![1], 1, Verdict::Pass));
    assert_eq!(warm_ups(10, 60_000), (vec![1, 11], 11, Verdict::Pass));
    assert_eq!(warm_ups(25, 60_000), (vec![1, 61], 26, Verdict::Pass));
    assert_eq!(warm_ups(70, 60_000), (vec![1, 61, 71], 71, Verdict::Pass));
    assert_eq!(warm_ups(u64::MAX, 600), (vec![1, 61], 1, Verdict::Unknown));
    assert_eq!(warm_ups(25, 120), (vec![1], 1, Verdict::Unknown));
}

#[test]
fn a_healthy_application_has_no_finding_and_the_untried_faults_are_counted() {
    let summary = hunt(&|_, _| None);
    assert_eq!(
        (
            summary.verdict,
            summary.findings.len(),
            summary.unconfirmed.len()
        ),
        (Verdict::Unknown, 0, 0)
    );
    assert!(
        summary.faults_tried > 100 && summary.faults_not_tried > 0,
        "{} {}",
        summary.faults_tried,
        summary.faults_not_tried
    );
    assert_eq!(
        hunt_with(Duration::from_secs(100_000), |trial| simulate(
            trial,
            &|_, _| None
        ))
        .faults_not_tried,
        0
    );
    assert_eq!(
        hunt_with(Duration::from_secs(1), |trial| simulate(trial, &|_, _| {
            None
        }))
        .verdict,
        Verdict::Unknown
    );
}

#[test]
fn a_bug_is_reduced_to_its_fault_and_repeated_with_and_without_it() {
    let rows = [
        (
            "one OffsetCommit gets ILLEGAL_GENERATION",
            SymptomKind::Crash,
            "Crash after one OffsetCommit gets ILLEGAL_GENERATION",
        ),
        (
            "the leaders move at one Fetch",
            SymptomKind::Hang,
            "Hang after the leaders move at one Fetch",
        ),
        (
            "one Heartbeat gets NOT_COORDINATOR",
            SymptomKind::Loss,
            "Loss after one Heartbeat gets NOT_COORDINATOR",
        ),
        (
            "one OffsetFetch at start-up is 2s late",
            SymptomKind::Skipped,
            "Skipped after the response to one OffsetFetch at start-up is 2s late",
        ),
        (
            "then the response to one OffsetCommit in a rebalance is 2s late",
            SymptomKind::Repeated,
            "Repeated after another instance joins at one Fetch, and then the response to one \
             OffsetCommit in a rebalance is 2s late",
        ),
    ];
    for (words, kind, expected) in rows {
        let summary = hunt(&on(words, kind));
        assert_eq!(descriptions(&summary.findings), [expected]);
        let finding = &summary.findings[0];
        assert_eq!(
            (summary.verdict, summary.unconfirmed.len()),
            (finding.verdict, 0)
        );
        assert!(
            finding.reproduced >= 3
                && finding.reproduced == finding.repeats
                && finding.repeats_without_fault >= 3,
            "{finding:?}"
        );
    }
}

#[test]
fn a_broken_guarantee_is_first_blamed_on_a_kill() {
    let bug = on("is killed at one Fetch", SymptomKind::BrokenGuarantee);
    let mut broken = Vec::new();
    hunt_changing(TEN_MINUTES, &bug, |trial, outcome| {
        if !outcome.symptoms.is_empty() {
            broken.push((trial.number, trial.parts.len()));
        }
    });
    assert!(
        broken[0].1 > 1 && broken[1] == (broken[0].0 + 1, 1),
        "{broken:?}"
    );
}

#[test]
fn a_race_gets_a_fault_that_fires_often() {
    let race = |_: &Trial, fault: &HuntFault| {
        (fault.to_string().contains("reset at one Fetch,") && fault.times() >= 4)
            .then_some(SymptomKind::Hang)
    };
    assert_eq!(
        descriptions(&hunt(&race).findings),
        ["Hang after the connection is reset at one Fetch, up to 48 times"]
    );
}

#[test]
fn a_race_that_has_shown_twice_gets_more_attempts() {
    for (shows_in, expected) in [([1, 2, 8], (1, 0)), ([1, 0, 0], (0, 1))] {
        let mut search = new_search(1);
        let mut attempts = 0;
        let bug = on(
            "one OffsetCommit gets ILLEGAL_GENERATION",
            SymptomKind::Crash,
        );
        // It shows in every trial until its fault is isolated, and then only in these attempts with
        // the most firings.
        let mut is_race = false;
        while let Some(trial) = search.start(Budget {
            total: TEN_MINUTES,
            remaining: TEN_MINUTES,
            parallel: 1,
            uses_spare_time: false,
        }) {
            let is_repeat = trial.purpose == Purpose::Suspect(0)
                && search.suspects[0].stage == SuspectStage::Confirming;
            let is_strongest = is_repeat && trial.parts[0].fault.stronger() == trial.parts[0].fault;
            is_race |= is_repeat;
            attempts += u32::from(is_strongest);
            let shows = !is_race || (is_strongest && shows_in.contains(&attempts));
            let (outcome, took) =
                simulate(&trial, &|trial, fault| bug(trial, fault).filter(|_| shows));
            search.record(&trial, &outcome, took);
        }
        let summary = search.summary(false);
        assert_eq!(
            (summary.findings.len(), summary.unconfirmed.len()),
            expected,
            "{shows_in:?}"
        );
    }
}

#[test]
fn after_a_finding_the_search_goes_on_until_the_time_is_up() {
    let mut last = Purpose::Clean;
    let bug = on(
        "one OffsetFetch at start-up gets COORDINATOR_NOT_AVAILABLE",
        SymptomKind::Crash,
    );
    let summary = hunt_with(TEN_MINUTES / 2, |trial| {
        last = trial.purpose;
        simulate(trial, &bug)
    });
    assert!(
        summary.findings.len() == 1 && summary.faults_not_tried > 0 && last == Purpose::Search,
        "{last:?} {summary:?}"
    );
}

#[test]
fn faults_with_one_cause_are_one_finding() {
    let summary = hunt_with(10 * TEN_MINUTES, |trial| {
        simulate(trial, &on("one Heartbeat gets", SymptomKind::Crash))
    });
    assert!(
        summary.findings.len() == 1 && !summary.findings[0].also.is_empty(),
        "{:?}",
        summary.findings
    );

    let never_times_out = |_: &Trial, fault: &HuntFault| {
        fault
            .requests()
            .any(|request| request.action == RuleAction::LoseRequest && request.delay_ms.is_none())
            .then_some(SymptomKind::Hang)
    };
    let summary = hunt_with(10 * TEN_MINUTES, |trial| simulate(trial, &never_times_out));
    assert!(
        summary.findings.len() == 1 && !summary.findings[0].also.is_empty(),
        "{:?}",
        descriptions(&summary.findings)
    );
}

#[test]
fn a_slow_recovery_is_a_note_and_not_a_finding() {
    let summary = hunt_with(100 * TEN_MINUTES, |trial| {
        let (outcome, took) = simulate(trial, &|trial, fault| {
            on("the leaders move", SymptomKind::Hang)(trial, fault)
                .filter(|_| trial.grace.is_some())
        });
        (
            Outcome {
                waited: Duration::from_secs(30),
                ..outcome
            },
            took,
        )
    });
    assert_eq!(summary.verdict, Verdict::Pass);
    let [note] = &summary.remarks[..] else {
        panic!("{:?}", summary.remarks)
    };
    let first = "needs about 30 s to recover after the leaders move at one Fetch; it recovered in \
                 3 of 3 full waits";
    assert!(
        note.starts_with(&format!("{first}; the same after ")),
        "{note}"
    );
}

#[test]
fn a_slow_recovery_does_not_clear_a_fault_that_hangs_in_other_trials() {
    for (hangs_from, verdict) in [(2, Verdict::Hang), (u32::MAX, Verdict::Pass)] {
        let mut full_waits = 0;
        let summary = hunt_with(10 * TEN_MINUTES, |trial| {
            let is_full_wait = trial.grace.is_none() && !trial.parts.is_empty();
            full_waits += u32::from(is_full_wait);
            let is_stalled = !is_full_wait || full_waits >= hangs_from;
            let (outcome, took) = simulate(trial, &|trial, fault| {
                on("the leaders move at one Fetch", SymptomKind::Hang)(trial, fault)
                    .filter(|_| is_stalled)
            });
            (
                Outcome {
                    waited: Duration::from_secs(30),
                    ..outcome
                },
                took,
            )
        });
        assert_eq!(summary.verdict, verdict);
    }
}

#[test]
fn giving_up_at_once_is_a_finding_and_giving_up_after_retries_is_a_note() {
    let at_once = hunt_with(10 * TEN_MINUTES, |trial| {
        simulate(
            trial,
            &on(
                "one OffsetCommit gets COORDINATOR_LOAD_IN_PROGRESS",
                SymptomKind::Crash,
            ),
        )
    });
    assert_eq!(
        descriptions(&at_once.findings),
        ["Crash after one OffsetCommit gets COORDINATOR_LOAD_IN_PROGRESS"]
    );
    let lasting = |kind| {
        hunt_with(10 * TEN_MINUTES, |trial| {
            simulate(
                trial,
                &on("gets COORDINATOR_LOAD_IN_PROGRESS, which lasts", kind),
            )
        })
    };
    let after_retries = lasting(SymptomKind::Crash);
    assert_eq!(
        (
            after_retries.verdict,
            after_retries.remarks.len(),
            after_retries.faults_left
        ),
        (Verdict::Pass, 1, 0)
    );
    // JoinGroup, OffsetFetch, OffsetCommit and LeaveGroup.
    assert!(
        after_retries.remarks[0]
            .ends_with("may have used its retries; the same after 3 other faults"),
        "{:?}",
        after_retries.remarks
    );
    assert_eq!(
        [SymptomKind::Hang, SymptomKind::Loss].map(|kind| lasting(kind).verdict),
        [Verdict::Hang, Verdict::Fail]
    );
}

#[test]
fn a_fault_whose_recovery_outlasts_a_short_trial_is_tried_again_with_the_full_wait() {
    let summary = hunt_changing(10 * TEN_MINUTES, &|_, _| None, |trial, outcome| {
        outcome.is_interrupted = trial.grace.is_some() && !trial.parts.is_empty();
    });
    assert_eq!(
        (summary.verdict, summary.faults_not_tried),
        (Verdict::Pass, 0)
    );
}

#[test]
fn where_a_wait_holds_nothing_up_a_single_slow_recovery_is_a_note_on_its_own_fault() {
    for (parallel, uses_spare_time, verdict) in [
        (4, true, Verdict::Pass),
        (1, false, Verdict::Pass),
        (1, true, Verdict::Unknown),
    ] {
        let mut search = new_search(1);
        let mut has_stalled = false;
        while let Some(trial) = search.start(Budget {
            total: TEN_MINUTES,
            remaining: TEN_MINUTES,
            parallel,
            uses_spare_time,
        }) {
            let is_slow = |fault: &HuntFault| {
                !has_stalled && fault.to_string() == "the leaders move at one Fetch"
            };
            let (mut outcome, took) = simulate(&trial, &|trial, fault| {
                (is_slow(fault) && trial.grace.is_some()).then_some(SymptomKind::Hang)
            });
            let slow = outcome
                .fired
                .iter()
                .find(|fired| is_slow(&fired.part.fault));
            outcome.recoveries_ms = outcome.fired.iter().map(|fired| fired.last_ms).collect();
            if let Some(slow) = slow {
                let later = outcome
                    .recoveries_ms
                    .iter_mut()
                    .filter(|at_ms| **at_ms >= slow.last_ms);
                for at_ms in later {
                    *at_ms += 40_000;
                }
                let slow_ms = slow.last_ms;
                for fired in outcome
                    .fired
                    .iter_mut()
                    .filter(|fired| fired.last_ms > slow_ms)
                {
                    fired.last_ms += 40_000;
                }
                has_stalled = true;
            }
            search.record(&trial, &outcome, took);
        }
        let summary = search.summary(false);
        let notes = Vec::from_iter(
            (verdict == Verdict::Pass)
                .then_some("needs about 40 s to recover after the leaders move at one Fetch"),
        );
        assert_eq!(
            (
                summary.verdict,
                Vec::from_iter(summary.remarks.iter().map(String::as_str))
            ),
            (verdict, notes)
        );
    }
}

#[test]
fn the_short_wait_covers_a_start_and_a_heartbeat_of_any_group_protocol() {
    let api = "ConsumerGroupHeartbeat";
    let intervals = [(api.to_owned(), 5)].into();
    let profile = Profile {
        points: points(Steady, &[api]),
        intervals,
        start_seconds: 6,
        uses_group: true,
        ..Profile::default()
    };
    assert_eq!(profile.recovery_limit(), Duration::from_secs(5 + 6 + 5));
}

#[test]
fn a_hunt_passes_only_when_every_single_fault_was_tried() {
    let mut search = new_search(1);
    continue_hunt(&mut search, 100 * TEN_MINUTES, |trial| {
        simulate(trial, &|_, _| None)
    });
    let with_one_left = |is_single: bool| {
        let mut search = search.clone();
        let mut entries = search.entries.iter_mut();
        let entry = entries.find(|entry| entry.fault.is_single() == is_single);
        entry.unwrap().status = super::search::Status::Pending;
        search.summary(false)
    };
    let without_pair = with_one_left(false);
    assert_eq!(
        (without_pair.verdict, without_pair.faults_left),
        (Verdict::Pass, 1)
    );
    let without_single = with_one_left(true);
    assert_eq!(
        (without_single.verdict, without_single.single_faults_left),
        (Verdict::Unknown, 1)
    );
}

#[test]
fn an_incomplete_hunt_estimates_the_rest_and_can_be_unknown() {
    let run = |time| hunt_with(time, |trial| simulate(trial, &|_, _| None));
    let mut short = run(2 * TEN_MINUTES);
    let mut whole = run(100 * TEN_MINUTES);
    let estimate = short.time_left_ms.unwrap();
    let rest = whole.duration_ms - short.duration_ms;
    assert!(
        short.faults_left > 0 && (rest / 2..rest * 2).contains(&estimate),
        "{estimate} for {rest}"
    );
    for item in [&mut short, &mut whole] {
        item.require_complete();
    }
    assert_eq!(
        (short.verdict, whole.verdict, whole.time_left_ms),
        (Verdict::Unknown, Verdict::Pass, Some(0))
    );
}

#[test]
fn a_stall_that_ends_is_still_a_finding_if_it_was_a_request_loop() {
    let summary = hunt_with(TEN_MINUTES, |trial| {
        let kind = if trial.grace.is_some() {
            SymptomKind::Hang
        } else {
            SymptomKind::RequestLoop
        };
        let (outcome, took) = simulate(trial, &on("the leaders move at one Fetch", kind));
        (
            Outcome {
                waited: Duration::from_secs(30),
                ..outcome
            },
            took,
        )
    });
    assert_eq!(
        descriptions(&summary.findings),
        ["RequestLoop after the leaders move at one Fetch"]
    );
}

#[test]
fn a_fatal_error_may_stop_the_application_but_not_skip_records() {
    let long = |kind| {
        hunt_with(10 * TEN_MINUTES, |trial| {
            simulate(trial, &on("one Fetch gets UNKNOWN_SERVER_ERROR", kind))
        })
    };
    let stopped = long(SymptomKind::Crash);
    assert_eq!((stopped.verdict, stopped.remarks.len()), (Verdict::Pass, 1));
    assert_eq!(long(SymptomKind::Skipped).verdict, Verdict::Fail);

    let both = hunt_changing(
        10 * TEN_MINUTES,
        &on("one Fetch gets UNKNOWN_SERVER_ERROR", SymptomKind::Crash),
        |_, outcome| {
            if outcome.is_interrupted {
                outcome.symptoms.push(symptom(SymptomKind::Loss));
            }
        },
    );
    assert_eq!(
        descriptions(&both.findings),
        ["Loss after one Fetch gets UNKNOWN_SERVER_ERROR after 2s"]
    );
}

#[test]
fn a_fatal_error_does_not_excuse_what_a_later_fault_causes_once() {
    let mut has_hung = false;
    let summary = hunt_changing(10 * TEN_MINUTES, &|_, _| None, |_, outcome| {
        let is_fatal = |fired: &Fired| fired.part.fault.0.iter().any(Injection::is_fatal);
        if !has_hung && outcome.fired.iter().any(is_fatal) && !outcome.fired.iter().all(is_fatal) {
            outcome.fired.sort_by_key(|fired| !is_fatal(fired));
            outcome.symptoms.push(symptom(SymptomKind::Hang));
            has_hung = true;
        }
    });
    assert_eq!(
        (
            summary.verdict,
            summary.unconfirmed.len(),
            summary.remarks.len()
        ),
        (Verdict::Unknown, 1, 0)
    );
}

#[test]
fn what_happens_once_or_also_without_a_fault_is_neither_a_finding_nor_a_pass() {
    let once = hunt(&|trial, _| (trial.number == 2).then_some(SymptomKind::Loss));
    assert_eq!(
        (once.verdict, once.findings.len(), once.unconfirmed.len()),
        (Verdict::Unknown, 0, 1)
    );
    assert!(
        once.unconfirmed[0]
            .description
            .contains(" in a trial with ")
            && !once.unconfirmed[0].description.contains(';')
    );

    // A run without a fault has only the short wait, after which a slow application can still owe
    // outputs.
    let unknown = [
        SymptomKind::ClientBug,
        SymptomKind::BrokenGuarantee,
        SymptomKind::CheckFailed,
    ]
    .map(|kind| (kind, Verdict::Unknown));
    for (kind, verdict) in [(SymptomKind::Loss, Verdict::Fail)]
        .into_iter()
        .chain(unknown)
    {
        let always = hunt_changing(TEN_MINUTES, &|_, _| None, |trial, outcome| {
            outcome.symptoms =
                Vec::from_iter((trial.purpose != Purpose::Clean).then(|| symptom(kind)));
        });
        assert_eq!((always.verdict, always.findings.len()), (verdict, 0));
    }
}

#[test]
fn an_overloaded_machine_or_an_unhealthy_clean_run_ends_the_hunt_without_a_finding() {
    let starved = hunt_changing(
        TEN_MINUTES,
        &|_, _| Some(SymptomKind::Hang),
        |trial, outcome| {
            outcome.inconclusive =
                (trial.number > 1).then(|| "the machine was overloaded".to_owned());
        },
    );
    assert_eq!(
        (
            starved.verdict,
            starved.trials,
            starved.findings.len() + starved.unconfirmed.len()
        ),
        (Verdict::Unknown, 6, 0)
    );

    for (is_failure, verdict) in [(true, Verdict::Fail), (false, Verdict::Unknown)] {
        let outcome = Outcome {
            problems: vec!["why".to_owned()],
            is_failure,
            ..Outcome::default()
        };
        let summary = hunt_with(TEN_MINUTES, |_| (outcome.clone(), Duration::from_secs(5)));
        assert_eq!(
            (summary.verdict, summary.trials, &*summary.reasons[0]),
            (verdict, 1, "the run without faults is not healthy: why")
        );
    }
}

#[test]
fn the_seed_decides_the_trials_and_a_stored_state_continues_them() {
    let bug = on("one Heartbeat gets NOT_COORDINATOR", SymptomKind::Loss);
    let trials = |seed, is_stored: bool| {
        let mut search = new_search(seed);
        let mut trials = Vec::new();
        for _ in 0..12 {
            if is_stored {
                search = serde_json::from_str(&serde_json::to_string(&search).unwrap()).unwrap();
                assert!(search.is_consistent());
            }
            let trial = search
                .start(Budget {
                    total: TEN_MINUTES,
                    remaining: TEN_MINUTES,
                    parallel: 1,
                    uses_spare_time: true,
                })
                .unwrap();
            let (outcome, took) = simulate(&trial, &bug);
            search.record(&trial, &outcome, took);
            trials.push(trial.tables());
        }
        trials
    };
    assert_eq!(trials(1, false), trials(1, true));
    assert_ne!(trials(1, false), trials(2, false));
}

#[test]
fn every_fault_is_one_that_a_broker_can_cause_and_makes_a_valid_plan() {
    let mut search = Search::new(Settings {
        may_use_names: true,
        ..new_search(1).settings
    });
    continue_hunt(&mut search, Duration::from_secs(100_000), |trial| {
        simulate(trial, &|_, _| None)
    });
    for request in search
        .entries
        .iter()
        .flat_map(|entry| entry.fault.requests())
    {
        let Some(error) = &request.error else {
            continue;
        };
        let known = broker_error(&request.api, error).unwrap();
        assert!(
            known.origin == Origin::Injected
                && (request.action == RuleAction::Error || known.effect == Effect::Unknown),
            "{request}"
        );
    }
    let command = ["true".to_owned()];
    let feeds = [Feed {
        topic: "orders".to_owned(),
        record: None,
    }];
    let (steps, rules): (Vec<_>, Vec<_>) = search
        .entries
        .iter()
        .map(|entry| entry.fault.clone())
        .partition(HuntFault::is_step);
    for faults in rules.chunks(90).chain(steps.chunks(1)) {
        let trial = search.trial(
            Purpose::Search,
            faults
                .iter()
                .map(|fault| TrialFault {
                    entry: 0,
                    fault: fault.clone(),
                })
                .collect(),
            false,
        );
        let plan = TrialPlan {
            about: "",
            namespace: Some("trial-1-"),
            phases: &trial.phases(),
            faults: &trial.tables(),
        };
        let parsed = build(
            "hunt.toml",
            Options {
                command: &command,
                feeds: &feeds,
                trial: Some(plan),
                ..Options::default()
            },
        )
        .unwrap();
        assert_eq!(parsed.plan.apps[0].grace, super::catalog::WAIT_MAX);
        let read: Vec<Injection> = parsed
            .plan
            .rules
            .into_iter()
            .map(|rule| Injection::Request(rule.fault))
            .collect();
        assert_eq!(
            read,
            Vec::from_iter(
                faults
                    .iter()
                    .filter(|fault| !fault.is_step())
                    .flat_map(|fault| fault.0.clone())
            )
        );
        assert_eq!(parsed.warnings.lines(), [""; 0]);
    }
}
