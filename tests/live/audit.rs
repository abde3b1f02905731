//! The audit on real brokers must agree with Kafka's console consumer record by record, and must
//! detect deleted records.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::{Command, Output};

use chaos_load::payload;
use kafka_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsTopic,
};
use kafka_protocol::messages::{
    ApiKey, DeleteRecordsRequest, DeleteRecordsResponse, RequestHeader, TopicName,
};
use kafka_protocol::protocol::{Decodable, Encodable};
use serde_json::Value;

use crate::program::{KeptCluster, Running, run_command};
use crate::results::{Results, run_json};
use crate::support;

/// Two groups on one node, one of them with compression. The recovery phase leaves time to delete
/// records.
const PLAN: &str = r#"
name = "audited"

[cluster]
kafka = "4.3.0"
nodes = 1

[[topic]]
name = "orders"
partitions = 3
replication = 1

[[producers]]
name = "plain"
count = 4
topics = ["orders"]
rate = "40/s"
record = { size = "60 B", keys = 50 }

[[producers]]
name = "packed"
count = 2
topics = ["orders"]
rate = "40/s"
record = { size = "200 B" }
config = { "compression.type" = "lz4", "linger.ms" = 50 }

[[consumers]]
name = "reader"
topics = ["orders"]

[phases]
warmup = "4s"
steady = "0s"
recovery = "6s"

[[expect]]
metric = "records.duplicated"
is = "== 0"

[[expect]]
metric = "records.lost"
is = "== 0"
"#;

/// Offset before which the first partition's records are deleted.
const DELETED: i64 = 100;

#[tokio::test]
async fn an_audit_agrees_with_kafkas_own_consumer_and_finds_what_was_deleted() {
    let _turn = support::turn(1).await;
    let folder = tempfile::tempdir().unwrap();
    let (mut command, out) = run_command(folder.path(), PLAN);
    let mut running = Running::of(command.arg("--keep"));
    running.wait_for("recovery");
    let started = run_json(&out);
    let run_id = started["run_id"].as_str().unwrap().to_owned();
    let kept = KeptCluster(run_id.clone());
    let node = format!("chaos-{run_id}-1");
    support::until("the records are deleted", || delete_records(&kept)).await;
    let results = running.results(&out);
    results.assert_verdict("FAIL", 1);
    let unmet = results.run["expectations"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|expected| expected["met"] == false);
    assert_eq!(
        unmet
            .map(|expected| expected["text"].as_str().unwrap())
            .collect::<Vec<_>>(),
        ["records.lost == 0"]
    );
    let read = consumed(
        &node,
        results.run["totals"]["ok"].as_i64().unwrap() - DELETED,
    );
    drop(kept);
    assert_counts_agree(&results, &read);
    assert_consumer_kept_up(&results);
    assert_lost_are_unreadable(&results, &read);
    let audit = &results.run["audit"];
    assert_eq!(audit["lost"].as_array().unwrap().len(), 1, "{audit}");
    let loss = &audit["lost"][0];
    assert_eq!(
        (loss["partition"].as_i64(), loss["records"].as_i64()),
        (Some(0), Some(DELETED)),
        "{loss}"
    );
    let explanation =
        format!("removed by retention or DeleteRecords; the log starts at offset {DELETED}");
    assert_eq!(loss["in_words"], explanation);
    let summary = results
        .stdout
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    assert!(
        summary.contains(&format!(" 0 failed, {DELETED} lost,")),
        "{summary}"
    );
    assert!(
        summary.contains(&format!(
            "Cause Retention or DeleteRecords removed the offsets below {DELETED}."
        )),
        "{summary}"
    );
}

pub(crate) fn tool(node: &str, class: &str, arguments: &str) -> Output {
    let script = format!(
        "KAFKA_HEAP_OPTS=-Xmx128M exec /opt/kafka/bin/kafka-run-class.sh {class} {arguments}"
    );
    let output = Command::new("docker")
        .args(["exec", node, "/bin/sh", "-c", &script])
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
    output
}

/// Deletes records without the run's knowledge, as an operator would; `false` while the log is too
/// short. A plain request, because Kafka's tool may take longer to start than the run lasts.
fn delete_records(cluster: &KeptCluster) -> bool {
    let partition = DeleteRecordsPartition::default().with_offset(DELETED);
    let topic = DeleteRecordsTopic::default()
        .with_name(TopicName("orders".into()))
        .with_partitions(vec![partition]);
    let mut request = Vec::new();
    RequestHeader::default()
        .with_request_api_key(ApiKey::DeleteRecords as i16)
        .encode(&mut request, 1)
        .unwrap();
    DeleteRecordsRequest::default()
        .with_topics(vec![topic])
        .with_timeout_ms(30_000)
        .encode(&mut request, 0)
        .unwrap();
    let mut stream = TcpStream::connect(cluster.listener(1, "9094/tcp").to_string()).unwrap();
    stream.set_read_timeout(Some(support::TIMEOUT)).unwrap();
    stream
        .write_all(&[&(request.len() as u32).to_be_bytes(), &request[..]].concat())
        .unwrap();
    let mut length = [0; 4];
    stream.read_exact(&mut length).unwrap();
    let mut response = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut response).unwrap();
    // The body follows the correlation id.
    DeleteRecordsResponse::decode(&mut &response[4..], 0)
        .unwrap()
        .topics[0]
        .partitions[0]
        .low_watermark
        == DELETED
}

/// Asserts that the audit is complete: every sent record has one outcome, every acknowledged record
/// is accounted for, and every partition was read.
pub(crate) fn assert_complete(results: &Results) {
    let audited = &results.run["audit"];
    let (totals, counts) = (&results.run["totals"], &audited["totals"]);
    assert_eq!(
        (&audited["sent"], &audited["refused"], &audited["corrupt"]),
        (&audited["outcomes"], &0.into(), &0.into()),
        "{audited}"
    );
    assert_eq!(
        (&audited["sent"], &counts["acknowledged"]),
        (&totals["sent"], &totals["ok"]),
        "{audited}"
    );
    let count = |name: &str| counts[name].as_u64().unwrap();
    assert!(
        count("acknowledged") <= count("found") + count("lost"),
        "{counts}"
    );
    assert!(
        results
            .rows("audit-partitions.csv")
            .iter()
            .all(|row| row["unread"].is_empty())
    );
}

/// Asserts that the audit is complete and that no acknowledged record is lost.
pub(crate) fn assert_nothing_lost(results: &Results) {
    assert_complete(results);
    assert_eq!(
        results.run["audit"]["totals"]["lost"], 0,
        "{}",
        results.run["audit"]
    );
}

/// A producer-partition pair: group hash, producer, partition.
type Pair = (u32, u32, i32);

/// The output of Kafka's console consumer: each pair's sequence numbers in log order, and each
/// partition's offsets.
#[derive(Debug, Default)]
struct Consumed {
    numbers: BTreeMap<Pair, Vec<u64>>,
    offsets: BTreeMap<i32, Vec<i64>>,
}

fn consumed(node: &str, records: i64) -> Consumed {
    let arguments = format!(
        "--bootstrap-server {node}:9092 --topic orders --from-beginning --max-messages {records} \
         --timeout-ms 60000 --property print.partition=true --property print.offset=true \
         --property value.deserializer=org.apache.kafka.common.serialization.BytesDeserializer"
    );
    let output = tool(
        node,
        "org.apache.kafka.tools.consumer.ConsoleConsumer",
        &arguments,
    );
    let mut read = Consumed::default();
    for line in String::from_utf8(output.stdout).unwrap().lines() {
        let cells: Vec<&str> = line.splitn(3, '\t').collect();
        let [partition, offset, value] = cells[..] else {
            continue;
        };
        let partition: i32 = partition
            .strip_prefix("Partition:")
            .unwrap()
            .parse()
            .unwrap();
        let offset = offset.strip_prefix("Offset:").unwrap().parse().unwrap();
        let identity = payload::parse(&bytes_of(value))
            .unwrap_or_else(|| panic!("no record identity: {line}"));
        assert_eq!(identity.is_intact, Some(true), "{line}");
        let pair = (identity.group_hash.unwrap(), identity.producer.0, partition);
        read.numbers
            .entry(pair)
            .or_default()
            .push(identity.sequence.unwrap());
        read.offsets.entry(partition).or_default().push(offset);
    }
    read
}

/// Undoes `org.apache.kafka.common.utils.Bytes.toString`.
fn bytes_of(text: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut rest = text;
    while let Some(letter) = rest.chars().next() {
        if let Some(escaped) = rest.strip_prefix("\\x") {
            bytes.push(u8::from_str_radix(&escaped[..2], 16).unwrap());
            rest = &escaped[2..];
        } else {
            bytes.push(u8::try_from(letter).unwrap());
            rest = &rest[1..];
        }
    }
    bytes
}

fn pair_of(row: &BTreeMap<String, String>) -> Pair {
    let hash = chaos_load::seed::group_hash(&row["group"]);
    (
        hash,
        row["producer"].parse().unwrap(),
        row["partition"].parse().unwrap(),
    )
}

/// Asserts that the audit's counts for every pair and partition match the console consumer's.
fn assert_counts_agree(results: &Results, read: &Consumed) {
    let rows = results.rows("audit.csv");
    let pairs: BTreeSet<Pair> = rows.iter().map(pair_of).collect();
    assert_eq!(
        pairs,
        read.numbers.keys().copied().collect(),
        "the same producers on the same partitions"
    );
    for row in &rows {
        let numbers = &read.numbers[&pair_of(row)];
        let distinct: BTreeSet<&u64> = numbers.iter().collect();
        let expected =
            [distinct.len(), numbers.len() - distinct.len()].map(|count| count.to_string());
        assert_eq!(
            [row["found"].clone(), row["duplicated"].clone()],
            expected,
            "{row:?}"
        );
        assert!(numbers.is_sorted() && row["out_of_order"] == "0", "{row:?}");
        assert_eq!(row["untold_found"], "0", "{row:?}");
    }
    for row in results.rows("audit-partitions.csv") {
        let offsets = &read.offsets[&row["partition"].parse().unwrap()];
        let first = offsets.iter().min().unwrap();
        let last = offsets.iter().max().unwrap();
        let columns = [
            "log_start_offset",
            "end_offset",
            "records",
            "missing_offsets",
            "foreign",
            "corrupt",
            "unread",
        ];
        let expected = [
            first.to_string(),
            (last + 1).to_string(),
            offsets.len().to_string(),
            "0".into(),
            "0".into(),
            "0".into(),
            String::new(),
        ];
        assert_eq!(
            columns.map(|column| row[column].clone()),
            expected,
            "{row:?}"
        );
    }
}

/// The plan's consumer kept up throughout, so it read the records before they were deleted.
fn assert_consumer_kept_up(results: &Results) {
    let consumer = &results.run["consumers"][0];
    assert_eq!(
        (consumer["records"].as_u64(), consumer["undated"].as_u64()),
        (results.run["totals"]["ok"].as_u64(), Some(0)),
        "{consumer}"
    );
    assert_eq!(consumer["behind_at_end"], 0, "{consumer}");
    let read: u64 = results
        .rows("consumers.csv")
        .iter()
        .map(|row| row["records"].parse::<u64>().unwrap())
        .sum();
    assert_eq!(Some(read), consumer["records"].as_u64());
    // A record cannot reach a consumer much before its acknowledgement reaches the producer.
    let p50 = |times: &Value| times["p50_us"].as_u64().unwrap();
    let arrival = p50(&consumer["after"]);
    let response = p50(&results.group("plain")["latency"]["after"]["response"]);
    assert!(
        (response / 2..response + 500_000).contains(&arrival),
        "{arrival} us to the consumer, {response} us to the acknowledgement"
    );
}

/// All records were acknowledged, and exactly those that the console consumer cannot read are
/// reported as lost.
fn assert_lost_are_unreadable(results: &Results, read: &Consumed) {
    let totals = &results.run["totals"];
    assert_eq!(
        (&totals["sent"], &totals["failed"], &totals["indeterminate"]),
        (&totals["ok"], &0.into(), &0.into())
    );
    let mut by_producer: BTreeMap<(u32, u32), BTreeSet<u64>> = BTreeMap::new();
    for ((hash, producer, _), numbers) in &read.numbers {
        by_producer
            .entry((*hash, *producer))
            .or_default()
            .extend(numbers);
    }
    for row in results.rows("lost.csv") {
        assert_eq!(
            (row["partition"].as_str(), row["place"].as_str()),
            ("0", "before_start"),
            "{row:?}"
        );
        let (hash, producer, _) = pair_of(&row);
        let (first, last): (u64, u64) = (
            row["first_sequence"].parse().unwrap(),
            row["last_sequence"].parse().unwrap(),
        );
        let there = by_producer[&(hash, producer)].range(first..=last).count() as u64;
        // Sequence numbers in the range that still exist went to other partitions.
        assert_eq!(
            row["records"],
            (last - first + 1 - there).to_string(),
            "{row:?}"
        );
    }
    let lost: u64 = results
        .rows("lost.csv")
        .iter()
        .map(|row| row["records"].parse::<u64>().unwrap())
        .sum();
    let found: usize = by_producer.values().map(BTreeSet::len).sum();
    assert_eq!(lost + found as u64, totals["ok"].as_u64().unwrap());
    assert_eq!(lost, DELETED.unsigned_abs());
}
