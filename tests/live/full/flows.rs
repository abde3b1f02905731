//! Flows against the programs' own records. They need `examples/build confluent-kafka avro spring streams connect`, and Docker Compose.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use crate::apps::app;
use crate::program::{run_once, run_text_once};
use crate::results::{Results, named};
use crate::support;

fn path(relative: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(relative)
}

const KINDS: [&str; 6] = ["commit_first", "queued", "swallowing", "unflushed", "inserting", "looping"];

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
    let topic = |name: &str| format!("[[topic]]\nname = '{name}'\npartitions = 1\nreplication = 1\n");
    let mut plan = PLANTED.to_owned() + &["orders", "fragile", "rejected"].map(topic).concat();
    let python = path("examples/out/confluent-kafka/bin/python");
    let service = path("tests/data/flows/service.py");
    for (kind, variant) in KINDS.into_iter().flat_map(|kind| [(kind, "bug"), (kind, "fixed")]) {
        let name = format!("{kind}-{variant}");
        plan += &topic(&name);
        plan +=
            &format!("[[apps]]\nname = '{name}'\ncommand = [{python:?}, {service:?}, '{kind}', '{variant}']\ndirectory = {directory:?}\n");
        let keys = match kind {
            "commit_first" | "queued" => format!("from = 'orders'\ncommand = ['cat', '{name}.txt']"),
            "inserting" => {
                format!("from = 'orders'\ncommand = ['sqlite3', '{name}.db', 'SELECT id FROM orders']\nguarantee = 'exactly-once'")
            }
            "looping" => format!("from = 'fragile'\nto = '{name}'\ndead-letter = 'rejected'"),
            _ => format!("from = 'orders'\nto = '{name}'"),
        };
        plan += &format!("[[flow]]\nname = '{name}'\napp = '{name}'\ndirectory = {directory:?}\n{keys}\n");
    }
    plan
}

fn flow<'a>(run: &'a Value, name: &str) -> &'a Value {
    named(&run["flows"], name)
}

/// The IDs after this word in an application's output.
fn logged(results: &Results, name: &str, word: &str) -> Vec<String> {
    results.text(&format!("apps/{name}-0.log")).lines().filter_map(|line| line.strip_prefix(word)).map(str::to_owned).collect()
}

#[tokio::test]
async fn each_planted_bug_is_counted_exactly_and_each_twin_passes_three_times() {
    let _turn = support::alone().await;
    for seed in ["1", "2", "3"] {
        let folder = tempfile::tempdir().unwrap();
        let results = run_text_once(&planted_plan(folder.path()), &["--allow-exec", "--seed", seed]);
        let run = &results.run;
        for kind in KINDS {
            let (bug, twin) = (format!("{kind}-bug"), format!("{kind}-fixed"));
            let fixed = flow(run, &twin);
            assert_eq!(
                json!([app(run, &twin)["verdict"], fixed["verdict"], fixed["delivered"]]),
                json!(["PASS", "PASS", fixed["inputs"]]),
                "{fixed}"
            );
            let received = logged(&results, &bug, "got ");
            let got = BTreeSet::from_iter(received.iter().cloned());
            let file = fs::read_to_string(folder.path().join(format!("{bug}.txt")));
            let wrote: BTreeSet<String> =
                file.iter().flat_map(|text| text.lines()).map(str::to_owned).chain(logged(&results, &bug, "wrote ")).collect();
            let found = flow(run, &bug);
            let (count, truth, verdict) = match kind {
                "inserting" => ("duplicated", received.len() - got.len(), "FAIL"),
                "looping" => ("unread", found["inputs"].as_u64().unwrap() as usize - wrote.len(), "HANG"),
                _ => ("missing", got.difference(&wrote).count(), "FAIL"),
            };
            support::progress(&format!("seed {seed}, {kind}: {} {count}, and {truth} by the program's own record", found[count]));
            assert!(truth > 0, "{bug} showed no bug");
            assert_eq!(json!([found[count], app(run, &bug)["verdict"]]), json!([truth, verdict]), "{found}");
            for example in
                found["findings"].as_array().unwrap().iter().filter(|of| of["kind"] == "missing").map(|of| &of["examples"][0]["id"])
            {
                assert!(got.contains(example.as_str().unwrap()) && !wrote.contains(example.as_str().unwrap()), "{found}");
            }
        }
    }
}

#[tokio::test]
async fn the_examples_keep_their_flows() {
    let _turn = support::alone().await;
    for name in ["spring", "streams", "connect"] {
        let results = run_once(&path(&format!("examples/{name}/plan.toml")), &["--allow-exec"]);
        let flow = &results.run["flows"][0];
        support::progress(flow["summary"].as_str().unwrap());
        assert_eq!(json!([results.run["apps"][0]["verdict"], flow["delivered"]]), json!(["PASS", flow["inputs"]]), "{}", results.stdout);
    }
}

#[tokio::test]
async fn the_tutorial_finds_a_loss_and_fixes_it() {
    let _turn = support::turn(1).await;
    let folder = tempfile::tempdir().unwrap();
    let own = folder.path().join("sqlite");
    fs::create_dir(&own).unwrap();
    for name in ["out", "order.json"] {
        std::os::unix::fs::symlink(path(&format!("examples/{name}")), folder.path().join(name)).unwrap();
    }
    fs::copy(path("examples/sqlite/plan.toml"), own.join("plan.toml")).unwrap();
    for (value, verdict) in [("True", "FAIL"), ("False", "PASS")] {
        let program = fs::read_to_string(path("examples/sqlite/store.py")).unwrap();
        fs::write(own.join("store.py"), program.replace("\"enable.auto.commit\": True", &format!("\"enable.auto.commit\": {value}")))
            .unwrap();
        let run = run_once(&own.join("plan.toml"), &["--allow-exec"]).run.clone();
        let rows = Command::new("sqlite3").arg(own.join("shop.db")).arg("SELECT count(*) FROM orders").output().unwrap().stdout;
        let rows: u64 = String::from_utf8(rows).unwrap().trim().parse().unwrap();
        let expected = json!([verdict, run["totals"]["ok"].as_u64().unwrap() - rows]);
        assert_eq!(json!([run["apps"][0]["verdict"], run["flows"][0]["missing"]]), expected, "{}", run["flows"]);
    }
}

#[tokio::test]
async fn the_deserializer_of_confluent_kafka_reads_avro_records() {
    let _turn = support::turn(1).await;
    let (python, directory) = (path("examples/out/avro/bin/python"), path("tests/data/flows"));
    let template = r#"{"id":"{id}","price":-12.5,"at":{timestamp},"tier":"BASIC","former":"GOLD","items":[{"count":3}]}"#;
    let plan = format!(
        "name = 'avro'\ncluster = {{ nodes = 1 }}\nphases = {{ warmup = '4s', steady = '2s', recovery = '2s' }}\n\
         topic = [{{ name = 'orders', partitions = 1, replication = 1 }}]\nflow = [{{ from = 'orders', to = 'decoded' }}]\n\
         apps = [{{ name = 'app', command = [{python:?}, 'avro.py', 'mock://registry'], directory = {directory:?} }}]\n\
         [[producers]]\nname = 'feed'\ntopics = ['orders']\nrate = '10/s'\n\
         record = {{ template = '{template}', avro = {{ schema = {:?}, id = 1 }} }}\n",
        directory.join("order.avsc")
    );
    let results = run_text_once(&plan, &["--allow-exec", "--auto-create-topics"]);
    assert_eq!(
        json!([results.run["flows"][0]["verdict"], results.run["flows"][0]["delivered"]]),
        json!(["PASS", results.run["flows"][0]["inputs"]])
    );
    let order: Value = serde_json::from_str(results.text("apps/app-0.log").lines().find(|line| line.starts_with('{')).unwrap()).unwrap();
    let fields = ["price", "tier", "former", "items", "note"].map(|name| &order[name]);
    assert_eq!(json!(fields), json!(["-12.50", "BASIC", "GOLD", [{ "count": 3 }], null]));
}

/// Kafka's console tools copy one topic to another, through the address that the file gives them.
const COMPOSE: &str = r#"
name: chaos-test-shop
services:
  kafka: { image: "never-started" }
  cache:
    image: IMAGE
    entrypoint: [sleep, "600"]
  relay:
    image: IMAGE
    container_name: chaos-test-relay
    restart: always
    init: true
    depends_on: [kafka, cache]
    volumes: ["data:/data"]
    entrypoint:
      - sh
      - -c
      - >-
        nslookup -type=a cache. && tool="java -XX:TieredStopAtLevel=1 -cp /opt/kafka/libs/*" && set -f &&
        $$tool org.apache.kafka.tools.consumer.ConsoleConsumer --bootstrap-server kafka:9092 --topic orders --from-beginning |
        $$tool org.apache.kafka.tools.ConsoleProducer --bootstrap-server ${KAFKA_BOOTSTRAP_SERVERS} --topic copies --sync --timeout 0
volumes:
  data: { name: chaos-test-precious }
"#;

fn docker(arguments: &[&str]) -> String {
    String::from_utf8(Command::new("docker").args(arguments).output().unwrap().stdout).unwrap()
}

#[tokio::test]
async fn a_compose_service_is_killed_and_removed_and_the_users_volume_stays() {
    let _turn = support::turn(3).await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("compose.yaml");
    fs::write(&file, COMPOSE.replace("IMAGE", "chaos-java-client:4.3.0")).unwrap();
    let plan = format!(
        "name = 'compose'\ncluster = {{ nodes = 1 }}\nphases = {{ warmup = '8s', steady = '2s', recovery = '12s' }}\n\
         topic = [{{ name = 'orders', partitions = 1, replication = 1 }}, {{ name = 'copies', partitions = 1, replication = 1 }}]\n\
         producers = [{{ name = 'feed', topics = ['orders'], rate = '10/s', record = {{ template = '{{id}}' }} }}]\n\
         apps = [{{ name = 'app', compose = {{ file = {file:?}, service = 'relay', with = ['cache'] }}, listen = 9092 }}]\n\
         flow = [{{ from = 'orders', to = 'copies' }}]\nstep = [{{ at = '0s', restart = {{ member = 'app/0', how = 'kill' }} }}]\n"
    );
    docker(&["volume", "create", "chaos-test-precious"]);
    let results = run_text_once(&plan, &["--allow-exec"]);
    assert_eq!(docker(&["volume", "rm", "chaos-test-precious"]).trim(), "chaos-test-precious");
    let (run, flow) = (&results.run, &results.run["flows"][0]);
    assert!(run["steps"].as_array().unwrap().iter().all(|step| step["outcome"] == "done"), "{}", results.stdout);
    assert_eq!(
        json!([app(run, "app")["exits"][0]["code"], flow["verdict"], flow["delivered"]]),
        json!([137, "PASS", flow["inputs"]]),
        "{flow}"
    );
    let own = format!("name={}", run["run_id"].as_str().unwrap());
    for kind in [&["ps", "--all"][..], &["network", "ls"], &["volume", "ls"]] {
        assert_eq!(docker(&[kind, &["--quiet", "--filter", &own]].concat()), "", "{kind:?}");
    }
}
