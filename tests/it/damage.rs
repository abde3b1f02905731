//! The causes of damage in recorded runs: the shipped plans, `power-loss` on Kafka 3.9, and the plans in `tests/data/damage`.

use serde_json::Value;

use crate::groups::replayed;
use crate::program::{chaos, text};

fn summary(folder: &tempfile::TempDir, flags: &[&str]) -> String {
    text(&chaos(&["report"]).arg(folder.path()).args(flags).output().unwrap())
}

fn incident<'a>(run: &'a Value, damage: &Value) -> &'a str {
    let first = run["incidents"].as_array().unwrap().iter().find(|incident| incident["incident"] == damage["incidents"][0]);
    first.map_or("", |incident| incident["name"].as_str().unwrap())
}

#[test]
fn each_cause_leads_the_report_with_its_incident_and_advice() {
    for (recording, kind, cause, name, advice) in [
        ("damage/acks-1-loss", "lost", "acks_before_replication", "kill broker 1", "producers.hasty.config.\"acks\"=1,all"),
        ("damage/unclean-election", "lost", "unclean_election", "kill broker 1", "\"unclean.leader.election.enable\"=true,false"),
        ("damage/power-loss", "lost", "power_loss", "power-loss broker 1", "cluster.kafka=3.9.2,4.3.0"),
        ("damage/disk-replaced", "lost", "disk_replaced", "kill broker 1", "topic.orders.assignment=[[1]],[[1,2]]"),
        ("damage/topic-deleted", "lost", "topic_deleted", "recreate-topic orders", "delete.topic.enable"),
        ("damage/duplicates", "duplicated", "retry_without_idempotence", "kill broker", "plain.config.\"enable.idempotence\"=false,true"),
        ("damage/in-flight", "reordered", "requests_in_flight", "protocol", "writer.config.\"enable.idempotence\"=false,true"),
        ("groups/causes", "skipped", "committed_before_processing", "kill member skipping/0", "consumer-groups.skipping.commit="),
    ] {
        let (folder, run) = replayed(recording);
        let all = run["damage"].as_array().unwrap();
        assert_eq!([&all[0]["kind"], &all[0]["cause"]], [kind, cause], "{recording}");
        assert!(incident(&run, &all[0]).starts_with(name), "{recording}: {}", all[0]);
        for (kind, total) in [("lost", "lost"), ("duplicated", "duplicated"), ("reordered", "out_of_order")] {
            let explained: u64 = all.iter().filter(|damage| damage["kind"] == kind).map(|damage| damage["records"].as_u64().unwrap()).sum();
            assert_eq!(explained, run["audit"]["totals"][total], "{recording}: {kind}");
        }
        for (flags, table) in [(&[][..], "\nIncident  "), (&["--markdown"], "| Incident ")] {
            let summary = summary(&folder, flags);
            assert!(summary.split(table).next().unwrap().replace('\\', "").contains(advice), "{summary}");
        }
        let page = std::fs::read_to_string(folder.path().join("report.html")).unwrap();
        let first_advice = page.split("<article class=\"advice\"><h3>").nth(1).unwrap();
        assert!(first_advice.starts_with(all[0]["advice"][0]["setting"].as_str().unwrap()), "{recording}");
    }
}

#[test]
fn a_loss_is_shown_beside_pass_unless_an_expectation_covers_it() {
    let (folder, run) = replayed("damage/topic-deleted");
    let expected = format!("topic-deleted  PASS (the plan has no expectations; {} records lost", run["audit"]["totals"]["lost"]);
    assert!(summary(&folder, &[]).starts_with(&expected), "{}", summary(&folder, &[]));
    assert!(summary(&replayed("damage/acks-1-loss").0, &[]).starts_with("acks-1-loss  PASS (3 of 3 expectations)\n"));
}
