//! Flows against the programs' own records. They need
//! `examples/build confluent-kafka spring streams connect`.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use crate::apps::app;
use crate::program::{run_once, run_text_once};
use crate::results::{Results, named};
use crate::support;

pub(super) fn path(relative: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(relative)
}

const KINDS: [&str; 6] = [
    "commit_first",
    "queued",
    "swallowing",
    "unflushed",
    "inserting",
    "looping",
];

const PLANTED: &str = r#"
name = "planted"
cluster = { nodes = 1 }
phases = { warmup = "8s", steady = "4s", recovery = "15s" }
producers = [{ name = "feed", topics = ["orders", "fragile"], rate = "40/s", record = { template = '{"id":"{id}"}' } }]
step = [
  { at = "0s", protocol = { group = "swallowing-bug", fault = "error", api = "Produce", error = "NOT_ENOUGH_REPLICAS" } },
  { at = "0s", protocol = { group = "swallowing-fixed", fault = "error", api = "Produce", error = "NOT_ENOUGH_REPLICAS" } },
  { at = "0s", poison = { topic = "fragile" } },
  { at = "0s", resend = { topic = "orders", records = 7 } },
  { at = "3s", protocol = { fault = "none" } },
  { at = "4s", restart = { member = "commit_first-bug/0", how = "kill", down = "500ms" } },
  { at = "4s", restart = { member = "commit_first-fixed/0", how = "kill", down = "500ms" } },
  { at = "4s", restart = { member = "queued-bug/0", how = "kill", down = "500ms" } },
  { at = "4s", restart = { member = "queued-fixed/0", how = "kill", down = "500ms" } },
  { at = "4s", restart = { member = "unflushed-bug/0", how = "stop", down = "500ms" } },
  { at = "4s", restart = { member = "unflushed-fixed/0", how = "stop", down = "500ms" } },
]
"#;

fn planted_plan(directory: &Path) -> String {
    let topic =
        |name: &str| format!("[[topic]]\nname = '{name}'\npartitions = 1\nreplication = 1\n");
    let mut plan = PLANTED.to_owned() + &["orders", "fragile", "rejected"].map(topic).concat();
    let python = path("examples/out/confluent-kafka/bin/python");
    let service = path("tests/data/flows/service.py");
    for (kind, variant) in KINDS
        .into_iter()
        .flat_map(|kind| [(kind, "bug"), (kind, "fixed")])
    {
        let name = format!("{kind}-{variant}");
        plan += &topic(&name);
        plan += &format!(
            "[[apps]]\nname = '{name}'\ncommand = [{python:?}, {service:?}, '{kind}', \
             '{variant}']\ndirectory = {directory:?}\n"
        );
        let keys = match kind {
            "commit_first" | "queued" => {
                format!("from = 'orders'\ncommand = ['cat', '{name}.txt']")
            }
            "inserting" => {
                format!(
                    "from = 'orders'\ncommand = ['sqlite3', '{name}.db', 'SELECT id FROM \
                     orders']\nguarantee = 'exactly-once'"
                )
            }
            "looping" => format!("from = 'fragile'\nto = '{name}'\ndead-letter = 'rejected'"),
            _ => format!("from = 'orders'\nto = '{name}'"),
        };
        plan += &format!(
            "[[flow]]\nname = '{name}'\napp = '{name}'\ndirectory = {directory:?}\n{keys}\n"
        );
    }
    plan
}

fn flow<'a>(run: &'a Value, name: &str) -> &'a Value {
    named(&run["flows"], name)
}

/// The IDs after this word in an application's output.
fn logged(results: &Results, name: &str, word: &str) -> Vec<String> {
    results
        .text(&format!("apps/{name}-0.log"))
        .lines()
        .filter_map(|line| line.strip_prefix(word))
        .map(str::to_owned)
        .collect()
}

#[tokio::test]
async fn outputs_behind_an_open_transaction_are_lag_unless_they_were_aborted() {
    let _turn = support::turn(1).await;
    let command = [
        path("examples/out/confluent-kafka/bin/python"),
        path("tests/data/flows/held.py"),
    ];
    let plan = format!(
        r#"
name = "held"
cluster = {{ nodes = 1 }}
phases = {{ warmup = "8s", steady = "8s", recovery = "1s", settle = "10s" }}
topic = [{{ name = "orders", partitions = 1, replication = 1 }}, {{ name = "invoices", partitions = 1, replication = 1 }}]
producers = [{{ name = "feed", topics = ["orders"], rate = "5/s", record = {{ template = '{{"id":"{{id}}"}}' }} }}]
apps = [{{ name = "held", command = {command:?} }}]
flow = [{{ name = "held", from = "orders", to = "invoices" }}]
"#
    );
    let results = run_text_once(&plan, &["--allow-exec"]);
    let [visible, aborted, hidden] =
        ["visible", "aborted", "hidden"].map(|word| logged(&results, "held", word).len());
    let flow = flow(&results.run, "held");
    assert!(hidden > 10, "{}", results.stdout);
    assert_eq!(
        json!([flow["delivered"], flow["missing"], flow["unread"]]),
        json!([visible, aborted, hidden]),
        "{}",
        results.stdout
    );
}

#[tokio::test]
async fn each_planted_bug_is_counted_exactly_and_each_twin_passes_three_times() {
    let _turn = support::alone().await;
    for seed in ["1", "2", "3"] {
        let folder = tempfile::tempdir().unwrap();
        let results = run_text_once(
            &planted_plan(folder.path()),
            &["--allow-exec", "--seed", seed],
        );
        let run = &results.run;
        for kind in KINDS {
            let bug = format!("{kind}-bug");
            let twin = format!("{kind}-fixed");
            let fixed = flow(run, &twin);
            assert_eq!(
                json!([
                    app(run, &twin)["verdict"],
                    fixed["verdict"],
                    fixed["delivered"]
                ]),
                json!(["PASS", "PASS", fixed["inputs"]]),
                "{fixed}"
            );
            let received = logged(&results, &bug, "got ");
            let got = BTreeSet::from_iter(received.iter().cloned());
            let file = fs::read_to_string(folder.path().join(format!("{bug}.txt")));
            let wrote: BTreeSet<String> = file
                .iter()
                .flat_map(|text| text.lines())
                .map(str::to_owned)
                .chain(logged(&results, &bug, "wrote "))
                .collect();
            let found = flow(run, &bug);
            let (count, truth, verdict) = match kind {
                "inserting" => ("duplicated", received.len() - got.len(), "FAIL"),
                "looping" => (
                    "unread",
                    found["inputs"].as_u64().unwrap() as usize - wrote.len(),
                    "HANG",
                ),
                _ => ("missing", got.difference(&wrote).count(), "FAIL"),
            };
            support::progress(&format!(
                "seed {seed}, {kind}: {} {count}, and {truth} by the program's own record",
                found[count]
            ));
            assert!(truth > 0, "{bug} showed no bug");
            assert_eq!(
                json!([found[count], app(run, &bug)["verdict"]]),
                json!([truth, verdict]),
                "{found}"
            );
            for example in found["findings"]
                .as_array()
                .unwrap()
                .iter()
                .filter(|finding| finding["kind"] == "missing")
                .map(|finding| &finding["examples"][0]["id"])
            {
                assert!(
                    got.contains(example.as_str().unwrap())
                        && !wrote.contains(example.as_str().unwrap()),
                    "{found}"
                );
            }
        }
    }
}

#[tokio::test]
async fn the_examples_keep_their_flows() {
    let _turn = support::alone().await;
    for name in ["spring", "streams", "connect"] {
        let results = run_once(
            &path(&format!("examples/{name}/plan.toml")),
            &["--allow-exec"],
        );
        let flow = &results.run["flows"][0];
        support::progress(flow["summary"].as_str().unwrap());
        assert_eq!(
            json!([results.run["apps"][0]["verdict"], flow["delivered"]]),
            json!(["PASS", flow["inputs"]]),
            "{}",
            results.stdout
        );
    }
}

#[tokio::test]
async fn the_tutorial_finds_a_loss_and_fixes_it() {
    let _turn = support::turn(1).await;
    let folder = tempfile::tempdir().unwrap();
    let sqlite = folder.path().join("sqlite");
    fs::create_dir(&sqlite).unwrap();
    for name in ["out", "order.json"] {
        std::os::unix::fs::symlink(path(&format!("examples/{name}")), folder.path().join(name))
            .unwrap();
    }
    fs::copy(path("examples/sqlite/plan.toml"), sqlite.join("plan.toml")).unwrap();
    for (value, verdict) in [("True", "FAIL"), ("False", "PASS")] {
        let program = fs::read_to_string(path("examples/sqlite/store.py")).unwrap();
        fs::write(
            sqlite.join("store.py"),
            program.replace(
                "\"enable.auto.commit\": True",
                &format!("\"enable.auto.commit\": {value}"),
            ),
        )
        .unwrap();
        let run = run_once(&sqlite.join("plan.toml"), &["--allow-exec"])
            .run
            .clone();
        let rows = Command::new("sqlite3")
            .arg(sqlite.join("shop.db"))
            .arg("SELECT count(*) FROM orders")
            .output()
            .unwrap()
            .stdout;
        let rows: u64 = String::from_utf8(rows).unwrap().trim().parse().unwrap();
        let expected = json!([verdict, run["totals"]["ok"].as_u64().unwrap() - rows]);
        assert_eq!(
            json!([run["apps"][0]["verdict"], run["flows"][0]["missing"]]),
            expected,
            "{}",
            run["flows"]
        );
        assert!(
            !run["reasons"].to_string().contains("filter"),
            "{}",
            run["reasons"]
        );
    }
}
