//! Groups with a member outside the application. The application reads `orders/0`, and `orders/1`
//! is in question.

use super::reading::input;
use super::*;
use chaos_common::ids::orders;
use chaos_kafka::admin::GroupView;

const OTHER: &str = "other";

fn topic_partition(topic: &str, index: i32) -> TopicPartition {
    TopicPartition {
        topic: topic.into(),
        ..orders(index)
    }
}

impl Script {
    /// Each member with its assignment, if the coordinator reports that.
    fn describe(&mut self, ms: u64, group: &str, members: &[(&str, Option<TopicPartition>)]) {
        let view = GroupView {
            state: "Stable".to_owned(),
            epoch: None,
            members: members
                .iter()
                .map(|(id, _)| ((*id).to_owned(), String::new()))
                .collect(),
            assignments: members
                .iter()
                .filter_map(|(id, assigned)| Some(((*id).to_owned(), vec![assigned.clone()?])))
                .collect(),
        };
        self.apply(
            ms,
            Input::Group {
                requested_at: at(ms),
                group: Some(group.to_owned()),
                found: Some((BrokerId(1), Some(view))),
            },
        );
    }
}

/// Whether it hangs, which it must do on `orders/1` alone.
fn hangs_with(settings: &Settings, mut turn: impl FnMut(&mut Script, u64)) -> bool {
    let mut script = Script::of(Role::App, settings);
    script.heartbeat(0, "billing", "orders", Some(vec![orders(0)]));
    let outcome = script.run(60_000, |script, ms| {
        turn(script, ms);
        script.poll_leader(ms, 2, input(ms));
        script.read(ms, input(ms - 250)..input(ms));
    });
    assert!(!outcome.events.contains(&AppEvent::Undecided));
    for stall in &outcome.stalls {
        assert_eq!(
            (stall.symptom, &stall.partitions),
            (StallKind::NeverFetched, &vec![orders(1)])
        );
        assert_eq!(stall.unread, Some(input(outcome.ended_ms).unsigned_abs()));
    }
    !outcome.stalls.is_empty()
}

fn hangs(turn: impl FnMut(&mut Script, u64)) -> bool {
    hangs_with(&service(), turn)
}

#[test]
fn a_partition_belongs_to_another_member_only_if_it_is_assigned_to_that_member() {
    for (assigned, expected) in [
        (Some(orders(1)), false),
        (Some(topic_partition("payments", 1)), true),
        (Some(orders(2)), true),
        (None, true),
    ] {
        let members = [(OWN, Some(orders(0))), (OTHER, assigned)];
        assert_eq!(
            hangs(|script, ms| script.describe(ms, "billing", &members)),
            expected,
            "{members:?}"
        );
    }
}

#[test]
fn a_partition_that_is_assigned_to_the_application_is_its_own() {
    assert!(hangs(|script, ms| script.describe(
        ms,
        "billing",
        &[(OWN, Some(orders(1))), (OTHER, Some(orders(2)))]
    )));
}

#[test]
fn another_member_keeps_its_partition_in_a_rebalance_but_not_when_it_leaves() {
    for (later, expected) in [
        (&[(OWN, None), (OTHER, None)][..], false),
        (&[(OWN, None)], true),
        (&[(OWN, None), ("new", None)], true),
    ] {
        let first = [(OWN, Some(orders(0))), (OTHER, Some(orders(1)))];
        assert_eq!(
            hangs(|script, ms| script.describe(
                ms,
                "billing",
                if ms < 10_000 { &first } else { later }
            )),
            expected,
            "{later:?}"
        );
    }
}

#[test]
fn the_later_of_the_description_and_the_wire_decides() {
    for (described_ms, received_ms, expected) in [(5_000, 10_000, true), (10_000, 5_000, false)] {
        let turn = |script: &mut Script, ms| {
            if ms == described_ms {
                script.describe(
                    ms,
                    "billing",
                    &[(OWN, Some(orders(0))), (OTHER, Some(orders(1)))],
                );
            } else if ms == received_ms {
                script.heartbeat(ms, "billing", "orders", Some(vec![orders(0), orders(1)]));
            }
        };
        assert_eq!(hangs(turn), expected);
    }
}

#[test]
fn without_assignments_only_commits_of_that_partition_show_its_owner() {
    for (committed, expected) in [(orders(1), false), (orders(0), true)] {
        let turn = |script: &mut Script, ms| {
            script.describe(ms, "billing", &[(OWN, None), (OTHER, None)]);
            let offsets = vec![(committed.clone(), input(ms - 250))];
            script.apply(
                ms,
                Input::Committed {
                    requested_at: at(ms),
                    group: "billing".to_owned(),
                    offsets,
                },
            );
        };
        assert_eq!(hangs(turn), expected, "{committed}");
    }
}

#[test]
fn an_owner_counts_only_in_the_group_that_reads_the_topic() {
    for (shared, expected) in [("billing", false), ("audit", true)] {
        let turn = |script: &mut Script, ms| {
            if ms == 250 {
                script.heartbeat(ms, "audit", "payments", Some(vec![orders(0)]));
            }
            script.describe(
                ms,
                shared,
                &[(OWN, Some(orders(0))), (OTHER, Some(orders(1)))],
            );
        };
        assert_eq!(hangs(turn), expected, "{shared}");
    }
}

#[test]
fn the_assignments_of_a_classic_group_lack_the_prefix_of_its_namespace() {
    // On the brokers, the topic is `orders`.
    let settings = Settings {
        namespace: Some("or".to_owned()),
        ..service()
    };
    for (topic, expected) in [("ders", false), ("orders", true)] {
        let turn = |script: &mut Script, ms| {
            script.describe(ms, "billing", &[(OTHER, Some(topic_partition(topic, 1)))]);
        };
        assert_eq!(hangs_with(&settings, turn), expected, "{topic}");
    }
}

#[test]
fn an_existing_topic_in_the_assignments_of_a_classic_group_gets_no_prefix() {
    let settings = Settings {
        namespace: Some("run-".to_owned()),
        existing_topics: ["orders".into()].into(),
        ..service()
    };
    assert!(!hangs_with(&settings, |script: &mut Script, ms| script
        .describe(ms, "billing", &[(OTHER, Some(orders(1)))])));
}

#[test]
fn the_outage_of_a_killed_application_lasts_until_another_member_takes_its_partition() {
    let outcome = Script::member(Some(vec![orders(0)])).run(60_000, |script, ms| {
        script.poll_leader(ms, 1, input(ms));
        match ms {
            ..=10_000 => script.read(ms, input(ms - 250)..input(ms)),
            10_250 => script.kill(ms),
            25_000.. => script.describe(ms, "billing", &[(OTHER, Some(orders(0)))]),
            _ => {}
        }
        if ms == 30_000 {
            script.start(ms);
        }
    });
    assert_eq!(
        (outcome.gaps, outcome.stalls),
        (vec![(10_250, Some(25_000))], vec![])
    );
}
