//! In every recording, a cause follows from its events: it stays if the plan and the names of the
//! steps change, and goes with the events.
//!
//! All recordings take minutes, so `make it` takes every fifth one.
//! `make test-slow` takes all.

use std::collections::BTreeSet;
use std::path::Path;
use std::{fs, iter, thread};

use chaos_recording::event_reader::EventReader;
use chaos_report::replay::Replay;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tempfile::TempDir;
use toml::Table;

use crate::figures::{stored, with_histories};

/// The events that show a mechanism, and the causes that need one of them.
type Evidence = (fn(&Value) -> bool, &'static [&'static str]);

/// `acks_before_replication` needs none of these: only `acks=1`, and records that the audit lacks.
const EVIDENCE: [Evidence; 2] = [
    (
        is_of_cluster,
        &[
            "session_timeout",
            "controller_election",
            "no_quorum",
            "no_live_replica",
            "follower_lag",
            "stale_broker",
            "leader_not_ready",
            "reassignment",
            "replica_catch_up",
            "unclean_election",
            "power_loss",
            "disk_replaced",
        ],
    ),
    (
        is_of_clients,
        &[
            "not_authorized",
            "batch_too_large",
            "sequence_stuck",
            "throttled",
            "tls_failed",
            "sasl_failed",
            "dns_failed",
            "stale_address",
            "unsupported_version",
            "protocol_fault",
            "unanswered_request",
            "member_session_timeout",
            "max_poll_interval",
            "rebalance",
            "committed_before_processing",
            "committed_before_acknowledgement",
        ],
    ),
];

fn is_of_cluster(event: &Value) -> bool {
    let kind = event["fact"].as_str().unwrap();
    kind.starts_with("controller_")
        || ["node_fetched", "broker", "broker_shows", "servable"].contains(&kind)
        || event["event"] == "internal_isr"
}

fn is_of_clients(event: &Value) -> bool {
    [
        "app",
        "batch_error",
        "record_errors",
        "disconnected",
        "consumer_second",
    ]
    .iter()
    .any(|kind| event["fact"] == *kind)
        || [
            "evidence",
            "coordinator",
            "process",
            "poll_timeout",
            "joined",
            "assigned",
            "revoked",
            "session_expired",
            "sample",
        ]
        .iter()
        .any(|kind| event["event"] == *kind)
}

/// Each recording with its name, as a run's directory.
fn recordings() -> impl Iterator<Item = (String, TempDir)> {
    let every = if std::env::var_os("CHAOS_TEST_ALL").is_some() {
        1
    } else {
        5
    };
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data");
    let names = |ending| {
        stored("", ending)
            .into_iter()
            .filter(|name| !name.starts_with("released/"))
            .enumerate()
    };
    // Only a few recordings have damage.
    let is_taken = move |(at, name): &(usize, String)| {
        at % every == 0 || name.starts_with("damage/") || name.starts_with("groups/")
    };
    let plain = names(".jsonl.gz").filter(is_taken).map(move |(_, name)| {
        let folder = tempfile::tempdir().unwrap();
        fs::copy(
            root.join(format!("{name}.jsonl.gz")),
            folder.path().join("facts.jsonl.gz"),
        )
        .unwrap();
        (name, folder)
    });
    plain.chain(names(".tar.xz").filter(is_taken).map(|(_, name)| {
        if name.starts_with("matrix/") {
            (
                name.clone(),
                crate::matrix::unpack(
                    &Path::new(env!("CARGO_MANIFEST_DIR"))
                        .join(format!("tests/data/{name}.tar.xz")),
                ),
            )
        } else {
            (name.clone(), with_histories(&name))
        }
    }))
}

/// An event, and its line in `facts.jsonl`.
struct Event {
    fields: Value,
    line: String,
}

fn events(folder: &Path) -> Vec<Event> {
    let mut events = Vec::new();
    for event in EventReader::open(folder).unwrap() {
        let fields = serde_json::to_value(event.unwrap()).unwrap();
        let line = fields.to_string();
        events.push(Event { fields, line });
    }
    events
}

/// Replaces the events of a run, and returns each client with each of its causes.
fn causes(folder: &Path, lines: impl Iterator<Item = String>) -> BTreeSet<(String, String)> {
    let text = String::from_iter(lines.map(|line| line + "\n"));
    fs::write(folder.join("facts.jsonl"), text).unwrap();
    let run: Value = serde_json::from_str(&Replay::read(folder).unwrap().json().unwrap()).unwrap();
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let pair = |client: &Value, outage: &Value| {
        (
            client.as_str().unwrap_or_default().to_owned(),
            outage["cause"].as_str().unwrap().to_owned(),
        )
    };
    let mut all = BTreeSet::from_iter(
        list(&run["damage"])
            .iter()
            .map(|damage| pair(&damage["group"], damage)),
    );
    for incident in list(&run["incidents"]) {
        all.extend(
            list(&incident["clients"])
                .iter()
                .map(|client| pair(&client["name"], client)),
        );
        all.extend(
            list(&incident["breakdown"])
                .iter()
                .map(|part| pair(&incident["group"], part)),
        );
    }
    all
}

/// Removes the steps, and gives each client and topic the settings from which a cause could be
/// guessed.
fn misleading(text: &str) -> String {
    let mut plan: Table = text.parse().unwrap();
    for key in ["step", "about", "expect"] {
        plan.remove(key);
    }
    let mut change = |list: &str, edit: &dyn Fn(&mut Table)| {
        for table in plan
            .get_mut(list)
            .into_iter()
            .flat_map(|list| list.as_array_mut().unwrap())
        {
            edit(table.as_table_mut().unwrap());
        }
    };
    let set = |entry: &mut Table, key: &str, value: toml::Value| {
        entry
            .entry("config")
            .or_insert(Table::new().into())
            .as_table_mut()
            .unwrap()
            .insert(key.to_owned(), value);
    };
    change("topic", &|topic| {
        set(topic, "unclean.leader.election.enable", true.into());
    });
    change("producers", &|group| {
        if !group.contains_key("transaction") {
            set(group, "enable.idempotence", false.into());
            set(group, "max.in.flight.requests.per.connection", 1.into());
        }
    });
    change("consumer-groups", &|group| {
        if !group.contains_key("output") {
            let is_early =
                group.get("commit").and_then(toml::Value::as_str) == Some("before-processing");
            group.insert(
                "commit".to_owned(),
                if is_early {
                    "sync"
                } else {
                    "before-processing"
                }
                .into(),
            );
        }
    });
    plan.to_string()
}

/// The lines of the events, with a misleading plan and other names for the steps.
fn with_other_plan(events: &[Event]) -> impl Iterator<Item = String> {
    // In the first two releases, the name of a step is the only record of its effect.
    let has_effects = events.iter().any(|event| event.fields["event"] == "step");
    events.iter().map(move |Event { fields, line }| {
        let replaced = |key: &str, text: String| {
            let mut fields = fields.clone();
            fields[key] = json!(text);
            fields.to_string()
        };
        if let Some(plan) = fields["plan_text"].as_str() {
            return replaced("plan_text", misleading(plan));
        }
        if !has_effects || fields["fact"] != "step_requested" {
            return line.clone();
        }
        match fields["action"].as_str().unwrap() {
            "kill" => replaced("action", "power-loss".to_owned()),
            action => replaced("action", format!("other-{action}")),
        }
    })
}

/// Returns the number of causes.
fn check(name: &str, folder: &Path) -> usize {
    let events = events(folder);
    let expected = causes(folder, events.iter().map(|event| event.line.clone()));
    assert_eq!(causes(folder, with_other_plan(&events)), expected, "{name}");

    for (is_evidence, needing) in EVIDENCE {
        let others = events.iter().filter(|event| !is_evidence(&event.fields));
        let mut left = causes(folder, others.map(|event| event.line.clone()));
        left.retain(|(_, cause)| needing.contains(&cause.as_str()));
        assert!(left.is_empty(), "{name} keeps {left:?} without its events");
    }
    expected.len()
}

#[test]
fn a_cause_goes_with_its_events_and_not_with_the_plan() {
    let recordings = Mutex::new(recordings());
    let next = || recordings.lock().next();
    let check_some = || -> usize {
        let taken = iter::from_fn(next);
        taken
            .map(|(name, folder)| check(&name, folder.path()))
            .sum()
    };
    // On one thread, it would end minutes after all other tests.
    let count = thread::scope(|scope| {
        let other = scope.spawn(check_some);
        check_some() + other.join().unwrap()
    });
    assert!(count >= 100, "{count}");
}
