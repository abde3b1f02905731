//! Which faults a hunt lists, and which of them run together.

use super::*;

#[test]
fn the_list_has_only_the_errors_that_the_requests_can_get() {
    let rows: [(&[&str], &[Precondition], &str, bool); 12] = [
        (
            &["InitProducerId"],
            &[TransactionalId],
            "reaches the broker 500ms after",
            false,
        ),
        (&["InitProducerId"], &[], "COORDINATOR_NOT_AVAILABLE", false),
        (
            &["InitProducerId"],
            &[TransactionalId],
            "COORDINATOR_NOT_AVAILABLE",
            true,
        ),
        (
            &["OffsetCommit"],
            &[Member, ClassicMember],
            "ILLEGAL_GENERATION",
            true,
        ),
        (
            &["OffsetCommit"],
            &[Member, ConsumerMember],
            "ILLEGAL_GENERATION",
            false,
        ),
        (
            &["OffsetCommit"],
            &[Member, ConsumerMember],
            "STALE_MEMBER_EPOCH",
            true,
        ),
        (
            &["OffsetCommit"],
            &[Member, ConsumerMember],
            "evicted",
            true,
        ),
        (&["OffsetCommit"], &[], "evicted", false),
        (&["OffsetFetch"], &[ConsumerMember], "evicted", true),
        (&["OffsetFetch"], &[], "evicted", false),
        (
            &["OffsetFetch"],
            &[StableOffsets],
            "UNSTABLE_OFFSET_COMMIT",
            false,
        ),
        (
            &["OffsetFetch", "TxnOffsetCommit"],
            &[StableOffsets],
            "UNSTABLE_OFFSET_COMMIT",
            true,
        ),
    ];
    for (apis, preconditions, words, is_listed) in rows {
        let profile = Profile {
            points: points_with(Steady, apis, preconditions),
            ..Profile::default()
        };
        assert_eq!(
            profile
                .singles(false)
                .iter()
                .any(|(_, fault)| fault.to_string().contains(words)),
            is_listed,
            "{apis:?} {words}"
        );
    }
}

#[test]
fn a_flow_first_gets_a_kill_late_in_an_outage_and_only_a_short_timeout_must_beat_the_grace_period()
{
    let first_trial = |has_flow, timeout_ms| {
        let points = points(Steady, &["Produce"])
            .into_iter()
            .map(|point| Point {
                timeout_ms: Some(timeout_ms),
                ..point
            })
            .collect();
        let mut search = new_search(1);
        search.profile = Some(Profile {
            points,
            has_flow,
            ..Profile::default()
        });
        search.add(search.profile.as_ref().unwrap().singles(false));
        Vec::from_iter(
            search
                .next_faults(1)
                .iter()
                .map(|part| part.fault.to_string()),
        )
    };
    let outage = |duration, action, wait| {
        format!(
            "one Produce gets NOT_ENOUGH_REPLICAS, which lasts {duration}, and then the process \
             is {action} at one request in the recovery, {wait} later"
        )
    };
    assert_eq!(first_trial(true, 30_000)[0], outage("9s", "killed", "6s"));
    assert!(first_trial(false, 30_000).contains(&outage("4s", "restarted", "1s")));
    assert!(first_trial(false, 3_000).contains(&outage("14s", "restarted", "1s")));
}

#[test]
fn a_start_gets_one_fault_at_each_api_and_a_timeout_is_awaited_once_for_each() {
    let mut trials = Vec::new();
    let summary = hunt_with(10 * TEN_MINUTES, |trial| {
        trials.push(trial.clone());
        simulate(trial, &|_, _| None)
    });
    let at_start = |trial: &Trial| {
        let faults = trial
            .parts
            .iter()
            .map(|part| &part.fault)
            .filter(|fault| fault.needs_first_start());
        Vec::from_iter(
            faults
                .flat_map(HuntFault::requests)
                .map(|request| request.api.clone()),
        )
    };
    assert!(
        trials
            .iter()
            .map(at_start)
            .all(|apis| std::collections::BTreeSet::from_iter(&apis).len() == apis.len())
    );
    assert!(at_start(&trials[1]).len() >= 4 && summary.faults_left == 0);
    let lost = Vec::from_iter(trials.iter().filter(|trial| {
        trial.describe().ends_with("is lost") && !trial.describe().contains("response")
    }));
    // The eight APIs of the start, Heartbeat, OffsetCommit and OffsetForLeaderEpoch. A process that
    // is stopping gets none.
    assert!(
        lost.len() == 11 && lost.iter().all(|trial| trial.grace.is_none()),
        "{}",
        lost.len()
    );
}

#[test]
fn a_request_is_not_lost_if_a_correct_client_would_outwait_the_trial() {
    for (timeout_ms, is_listed) in [(60_000, true), (300_000, false)] {
        let points = points(StartUp, &["JoinGroup"])
            .into_iter()
            .map(|point| Point {
                timeout_ms: Some(timeout_ms),
                ..point
            })
            .collect();
        let singles = Profile {
            points,
            ..Profile::default()
        }
        .singles(false);
        assert_eq!(
            singles
                .iter()
                .any(|(_, fault)| fault.to_string() == "one JoinGroup at start-up is lost"),
            is_listed
        );
    }
}

#[test]
fn the_second_fault_of_a_producer_aims_at_the_retry_of_the_same_records() {
    let profile = Profile {
        points: points(Steady, &["Produce"]),
        ..Profile::default()
    };
    let singles = profile.singles(false);
    let lost = singles
        .iter()
        .flat_map(|(_, fault)| fault.requests())
        .find(|request| request.action == RuleAction::LoseRequest && request.delay_ms.is_some());
    let pairs = profile
        .pairs(lost.unwrap(), &points(Recovery, &["Produce"])[0])
        .unwrap();
    let expected = "one Produce is lost, and its connection is reset 1s later, and then one \
                    Produce with the same records gets NOT_ENOUGH_REPLICAS";
    assert!(
        pairs
            .faults
            .iter()
            .any(|(_, fault)| fault.to_string() == expected)
    );
}

#[test]
fn parallel_trials_share_no_fault_and_a_broker_kill_runs_alone() {
    let mut search = new_search(1);
    let mut running = Vec::<Trial>::new();
    let mut kills = 0;
    loop {
        while let Some(trial) = (running.len() < 4)
            .then(|| {
                search.start(Budget {
                    total: TEN_MINUTES,
                    remaining: TEN_MINUTES,
                    parallel: 4,
                    uses_spare_time: true,
                })
            })
            .flatten()
        {
            assert!(
                running
                    .iter()
                    .flat_map(|other| &other.parts)
                    .all(|part| !trial.parts.contains(part))
            );
            running.push(trial);
        }
        if running.is_empty() {
            break;
        }
        if running.iter().any(Trial::kills_broker) {
            assert_eq!(running.len(), 1);
            kills += 1;
        }
        let trial = running.remove(0);
        let (outcome, took) = simulate(&trial, &|_, _| None);
        search.record(&trial, &outcome, took);
    }
    assert_eq!(kills, 2);
}

#[test]
fn the_search_goes_on_while_a_suspect_keeps_a_broker_kill_waiting() {
    let budget = Budget {
        total: TEN_MINUTES,
        remaining: TEN_MINUTES,
        parallel: 4,
        uses_spare_time: false,
    };
    let mut search = new_search(1);
    let bug = on(
        "one OffsetCommit gets ILLEGAL_GENERATION",
        SymptomKind::Crash,
    );
    // The suspect's first trial never ends.
    while let Some(trial) = search.start(budget) {
        if !matches!(trial.purpose, Purpose::Suspect(0)) {
            let has_suspect = !search.suspects.is_empty();
            let (outcome, took) = simulate(&trial, &|trial, fault| {
                bug(trial, fault).filter(|_| !has_suspect)
            });
            search.record(&trial, &outcome, took);
        }
    }
    let left = Vec::from_iter(
        search
            .entries
            .iter()
            .filter(|entry| search.is_left(entry))
            .map(|entry| entry.fault.kills_broker()),
    );
    assert_eq!(left, [true, true]);
}

#[test]
fn an_existing_cluster_is_not_changed_and_only_an_application_with_sasl_has_sessions() {
    let words = [
        "leaders move",
        "the broker coordinator-of",
        "created again",
        "unread records",
        "SASL session",
        "is restarted",
    ];
    let listed = |settings| {
        let mut search = Search::new(settings);
        continue_hunt(&mut search, 10 * TEN_MINUTES, |trial| {
            simulate(trial, &|_, _| None)
        });
        let coverage = search.summary(false).coverage;
        words.map(|words| {
            coverage
                .iter()
                .any(|fault| fault.description.contains(words))
        })
    };
    assert_eq!(
        listed(Settings::default()),
        [true, true, true, true, false, true]
    );
    assert_eq!(
        listed(Settings {
            is_existing_cluster: true,
            has_sasl: true,
            ..Settings::default()
        }),
        [false, false, false, false, true, true]
    );
}

#[test]
fn a_crash_at_the_start_of_a_second_instance_is_not_blamed_on_retries() {
    let remarks = hunt(&on("another instance joins", SymptomKind::Crash)).remarks;
    assert!(
        !remarks.is_empty()
            && remarks
                .iter()
                .all(|remark| remark.contains("which can be by design")),
        "{remarks:?}"
    );
}

#[test]
fn a_symptom_that_needs_the_first_and_the_last_fault_of_a_trial_is_reduced_to_those() {
    let mut needed: Vec<HuntFault> = Vec::new();
    let summary = hunt_with(3 * TEN_MINUTES, |trial| {
        if needed.is_empty() && trial.parts.len() >= 8 {
            needed = [0, trial.parts.len() - 1]
                .map(|at| trial.parts[at].fault.clone())
                .into();
        }
        let has_both = needed
            .iter()
            .all(|fault| trial.parts.iter().any(|part| part.fault == *fault));
        simulate(trial, &|_, fault| {
            (has_both && needed.last() == Some(fault)).then_some(SymptomKind::RequestLoop)
        })
    });
    assert_eq!(
        descriptions(&summary.findings),
        [format!("RequestLoop after {}; {}", needed[0], needed[1])]
    );
}

#[test]
fn failures_that_last_through_a_stop_or_a_rebalance_are_tried_early() {
    let summary = hunt(&|_, _| None);
    for failure in [
        "one OffsetCommit gets",
        "one Fetch gets",
        "gets one Fetch resets",
    ] {
        for action in ["is restarted at one request", "joins at one request"] {
            let is_overlap = |description: &str| {
                [failure, "which lasts", action]
                    .iter()
                    .all(|words| description.contains(words))
            };
            let overlap = summary
                .coverage
                .iter()
                .find(|fault| is_overlap(&fault.description));
            assert_eq!(
                overlap.map(|fault| fault.result),
                Some(FaultResult::Held),
                "{failure}, {action}"
            );
        }
    }
}
