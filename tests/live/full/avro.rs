//! Other programs decode the Avro that chaos writes. They need `examples/build avro`.

use std::process::Command;

use serde_json::{Value, json};

use super::flows::path;
use crate::program::{run_once, run_text_once};
use crate::support;

#[tokio::test]
async fn the_deserializer_of_confluent_kafka_reads_avro_records() {
    let _turn = support::turn(1).await;
    let python = path("examples/out/avro/bin/python");
    let directory = path("tests/data/flows");
    let template = r#"{"id":"{id}","price":-12.5,"at":{timestamp},"tier":"BASIC","former":"GOLD","items":[{"count":3}]}"#;
    let plan = format!(
        "name = 'avro'\ncluster = {{ nodes = 1 }}\nphases = {{ warmup = '4s', steady = '2s', \
         recovery = '2s' }}\ntopic = [{{ name = 'orders', partitions = 1, replication = 1 \
         }}]\nflow = [{{ from = 'orders', to = 'decoded' }}]\napps = [{{ name = 'app', command = \
         [{python:?}, 'avro.py', 'mock://registry'], directory = {directory:?} \
         }}]\n[[producers]]\nname = 'feed'\ntopics = ['orders']\nrate = '10/s'\nrecord = {{ \
         template = '{template}', avro = {{ schema = {:?}, id = 1 }} }}\n",
        directory.join("order.avsc")
    );
    let results = run_text_once(&plan, &["--allow-exec", "--auto-create-topics"]);
    assert_eq!(
        json!([
            results.run["flows"][0]["verdict"],
            results.run["flows"][0]["delivered"]
        ]),
        json!(["PASS", results.run["flows"][0]["inputs"]])
    );
    let order: Value = serde_json::from_str(
        results
            .text("apps/app-0.log")
            .lines()
            .find(|line| line.starts_with('{'))
            .unwrap(),
    )
    .unwrap();
    let fields = ["price", "tier", "former", "items", "note"].map(|name| &order[name]);
    assert_eq!(
        json!(fields),
        json!(["-12.50", "BASIC", "GOLD", [{ "count": 3 }], null])
    );
}

#[tokio::test]
async fn fastavro_decodes_every_type_to_the_value_in_the_file() {
    const SCHEMAS: &str = "40";
    let _turn = support::turn(1).await;
    let python = path("examples/out/avro/bin/python");
    let script = path("tests/data/flows/every_type.py");
    let folder = tempfile::tempdir().unwrap();
    // With -P, the script's neighbour avro.py cannot be imported by mistake.
    assert!(
        Command::new(&python)
            .arg("-P")
            .arg(&script)
            .args(["write", SCHEMAS])
            .current_dir(&folder)
            .status()
            .unwrap()
            .success()
    );
    let mut plan = format!(
        "name = 'types'\ncluster = {{ nodes = 1 }}\nphases = {{ warmup = '0s', steady = '3s', \
         recovery = '0s' }}\ncheck = [{{ name = 'fastavro', command = [{python:?}, '-P', \
         {script:?}, 'check', '{SCHEMAS}'], within = '5m' }}]\n"
    );
    for (seed, form) in
        (0..SCHEMAS.parse().unwrap()).flat_map(|seed: u32| [(seed, "plain"), (seed, "encoded")])
    {
        plan += &format!(
            "[[topic]]\nname = '{form}-{seed}'\npartitions = 1\nreplication = \
             1\n[[producers]]\nname = '{form}-{seed}'\ntopics = ['{form}-{seed}']\nrate = \
             '10/s'\nrecord = {{ file = '{form}-{seed}.json', avro = {{ schema = '{seed}.avsc', \
             id = {seed} }} }}\n"
        );
    }
    std::fs::write(folder.path().join("plan.toml"), plan).unwrap();
    let results = run_once(&folder.path().join("plan.toml"), &["--allow-exec"]);
    assert_eq!(
        results.run["commands"][0]["verdict"], "PASS",
        "{}",
        results.stdout
    );
}
