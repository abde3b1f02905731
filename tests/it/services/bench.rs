//! `chaos bench` in place of Kafka's perf tests. What was sent is read from the fake cluster.

use std::collections::BTreeSet;
use std::process::Stdio;

use kafka_protocol::records::{Compression, RecordBatchDecoder, RecordSet};
use serde_json::Value;

use super::cluster::Service;
use super::{COUNTED, Fake, until};
use crate::program::{chaos, signal, text};
use crate::released::files;

/// The `--help` of both tools in Kafka 3.9, 4.3 and 4.4, without `--help` and `--version`.
const PERF_TEST_OPTIONS: &str = "--bootstrap-server --topic --num-records --payload-delimiter \
    --throughput --producer-props --command-property --producer.config --command-config \
    --print-metrics --transactional-id --transaction-duration-ms --warmup-records \
    --reporting-interval --record-size --payload-file --payload-monotonic --consumer.config \
    --date-format --fetch-size --from-latest --group --hide-header --include --messages \
    --show-detailed-stats --socket-buffer-size --timeout --broker-list --threads \
    --num-fetch-threads --key-distribution --record-key-range --random-seed";

impl Fake {
    fn with_files(files: &[(&str, &str)]) -> Self {
        let fake = Self::start(Service::default(), COUNTED);
        for (name, text) in files {
            std::fs::write(fake.folder.path().join(name), text).unwrap();
        }
        fake
    }

    /// The batches in the topics that were deleted since the last call.
    fn take_batches(&self) -> Vec<RecordSet> {
        let topics = std::mem::take(&mut self.cluster().deleted);
        let partitions = topics.into_iter().flat_map(|topic| topic.partitions);
        partitions
            .flat_map(|partition| partition.batches)
            .flat_map(|(_, mut bytes)| RecordBatchDecoder::decode_all(&mut bytes).unwrap())
            .collect()
    }

    /// Whether a rate is sustained depends on the machine, so the exit code is not checked.
    fn summary(&self, arguments: &str) -> String {
        let output = self.chaos(arguments).output().unwrap();
        assert!(!output.stdout.is_empty(), "{}", text(&output));
        String::from_utf8(output.stdout).unwrap()
    }
}

fn code_spans(cell: &str) -> Vec<&str> {
    cell.split('`').skip(1).step_by(2).collect()
}

#[test]
fn every_option_of_the_perf_tests_has_a_row_that_works_and_an_error_that_names_it() {
    let page = include_str!("../../../docs/benchmark.md");
    let (_, table) = page
        .split_once("| Option of a perf test | Use |\n")
        .unwrap();
    let fake = Fake::with_files(&[("client.properties", "acks=1"), ("values.txt", "a\nb\n")]);
    let mut listed = BTreeSet::new();
    for row in table.lines().skip(1).take_while(|row| !row.is_empty()) {
        let (options, usage) = row.trim_matches('|').split_once('|').unwrap();
        let tip = match usage.trim().strip_prefix("No equivalent: ") {
            Some(limit) => format!("there is no equivalent: {limit}"),
            None => {
                let usage = code_spans(usage)[0];
                let arguments = format!("bench {}", usage.replace('\'', ""));
                match usage.split(' ').next().unwrap() {
                    // The fake adds its own address.
                    "--bootstrap" => _ = fake.output("bench --rate 100 --dry-run", 0),
                    "--json" => _ = fake.output(&format!("{arguments} --records 10"), 0),
                    "--topic" | "--command-config" => {
                        fake.output(&format!("{arguments} --rate 100 --dry-run"), 0);
                    }
                    _ => {
                        let mut command = chaos(&Vec::from_iter(arguments.split(' ')));
                        let output = command
                            .arg("--dry-run")
                            .current_dir(&fake.folder)
                            .output()
                            .unwrap();
                        assert!(output.status.success(), "{usage}: {}", text(&output));
                    }
                }
                format!("use {}", usage.split(' ').next().unwrap())
            }
        };
        for option in code_spans(options) {
            listed.insert(option);
            if !code_spans(usage)
                .concat()
                .starts_with(&format!("{option} "))
            {
                let error = text(&chaos(&["bench", option, "1"]).output().unwrap());
                assert!(error.contains(&tip), "{option}: {error}");
            }
        }
    }
    for option in PERF_TEST_OPTIONS.split(' ') {
        assert!(listed.contains(option), "{option}");
    }
}

#[test]
fn bench_run_and_compare_give_their_producers_the_settings_of_the_command_config() {
    let file = "compression.type=gzip\nacks=1\ngroup.id=real-group\ntransactional.id=real-writer\n\
                session.timeout.ms=45000\nlingr.ms=5\nbasic.auth.user.info=user:made-up-4711\n";
    let fake = Fake::with_files(&[("client", file), ("own", "compression.type=snappy")]);
    let bench = "bench --records 20 --rate 100";
    for (arguments, codec) in [
        (bench.to_owned(), Compression::Gzip),
        (
            format!("{bench} -X compression.type=none"),
            Compression::None,
        ),
        (
            format!("{bench} --set producers.writer.config-file=own"),
            Compression::Snappy,
        ),
        ("run plan.toml".to_owned(), Compression::Gzip),
        (
            "run plan.toml --set producers.g.config.compression.type=snappy".to_owned(),
            Compression::Snappy,
        ),
        (
            "compare plan.toml --vary linger.ms=1,2 --repeat 1".to_owned(),
            Compression::Gzip,
        ),
    ] {
        let output = fake.output(&format!("{arguments} --command-config client"), 0);
        assert!(
            output.contains("not using `transactional.id`") && output.contains("`lingr.ms`"),
            "{output}"
        );
        let batches = fake.take_batches();
        assert!(!batches.is_empty(), "{arguments}");
        for batch in batches {
            // With acks=1, a producer is not idempotent and has no ID.
            let producer_id = batch.records[0].producer_id;
            assert_eq!((batch.compression, producer_id), (codec, -1), "{arguments}");
        }
    }
    for (path, bytes) in files(&fake.folder.path().join("results")) {
        let content = String::from_utf8_lossy(&bytes);
        for private in ["real-group", "real-writer", "made-up-4711"] {
            assert!(!content.contains(private), "{path:?} has {private}");
        }
    }
}

#[test]
fn the_canary_takes_no_client_settings_from_the_command_config() {
    let fake = Fake::with_files(&[("client", "compression.type=gzip\nacks=0\n")]);
    fake.output("watch --for 1s --command-config client", 0);
    let batches = fake.take_batches();
    assert!(!batches.is_empty());
    for batch in batches {
        assert_eq!(batch.compression, Compression::None);
        // Only a producer with acks=all is idempotent.
        assert_ne!(batch.records[0].producer_id, -1);
    }
}

#[test]
fn a_benchmark_names_the_settings_that_it_does_not_apply() {
    let fake = Fake::with_files(&[("client", "partitioner=fnv1a\nsession.timeout.ms=45000\n")]);
    for output in fake.both("bench --records 20 --rate 100 --command-config client", 0) {
        for note in [
            "not using `partitioner`: every engine maps keys",
            "`session.timeout.ms` does not apply to [[consumers]]",
        ] {
            assert_eq!(output.matches(note).count(), 1, "{note}: {output}");
        }
    }
}

#[test]
fn a_setting_that_would_change_the_result_is_never_ignored() {
    let fake = Fake::with_files(&[
        ("committed", "isolation.level=read_committed"),
        ("invalid", "# A comment\nlinger.ms=soon"),
    ]);
    for (arguments, reason) in [
        (
            "bench --command-config committed",
            "cannot apply `isolation.level`",
        ),
        ("bench -X client.rack=a", "cannot apply `client.rack`"),
        (
            "bench -X partitioner.rack.aware=true",
            "cannot apply `partitioner.rack.aware`",
        ),
        (
            "bench -X partitioner.class=a.B",
            "cannot apply `partitioner.class`",
        ),
        ("bench --command-config invalid", "invalid:2"),
        (
            "bench --set cluster.nodes=5",
            "does not apply to an existing cluster",
        ),
        (
            "run plan.toml --set num.io.threads=2",
            "does not apply to an existing cluster",
        ),
        (
            "compare plan.toml --vary acks=1,all --set cluster.config.num.io.threads=2",
            "does not apply to an existing cluster",
        ),
    ] {
        for output in fake.both(arguments, 2) {
            assert!(output.contains(reason), "{arguments}: {output}");
        }
    }
    assert!(fake.cluster().deleted.is_empty());
    // Without consumers, nothing is read.
    fake.output(
        "bench --command-config committed --consumers 0 --rate 10 --dry-run",
        0,
    );
}

#[test]
fn the_result_counts_the_lines_of_a_payload_file_and_its_folder_opens() {
    let fake = Fake::with_files(&[("values.txt", "{\"a\": 1}\nfour\n")]);
    let summary = fake.summary(
        "bench --payload-file values.txt --keys 3 --records 300 --rate max --out deep/out -X \
         linger.ms=7",
    );
    let records = Vec::from_iter(
        fake.take_batches()
            .into_iter()
            .flat_map(|batch| batch.records),
    );
    let count = |value: &str| {
        let has_it = |record: &&kafka_protocol::records::Record| {
            record.value.as_deref() == Some(value.as_bytes())
        };
        records.iter().filter(has_it).count()
    };
    let keys = BTreeSet::from_iter(records.iter().map(|record| record.key.clone().unwrap()));
    assert_eq!(
        [count("{\"a\": 1}"), count("four"), keys.len()],
        [150, 150, 3]
    );
    // The values have 8 and 4 bytes.
    for part in [
        "300 written in ",
        "B/s) written",
        "values of 6 B",
        "linger.ms=7",
        " mean ",
        " p95 ",
    ] {
        assert!(summary.contains(part), "{part}: {summary}");
    }
    assert!(!summary.contains("Limit"), "{summary}");

    let local = |arguments: &[&str]| chaos(arguments).current_dir(&fake.folder).output().unwrap();
    assert_eq!(text(&local(&["report", "deep/out"])), summary);
    let json = local(&["report", "deep/out", "--json"]);
    assert_eq!(text(&json), fake.file("deep/out/bench.json"));
    let check = local(&["plan", "check", "deep/out/plan.toml"]);
    assert!(check.status.success(), "{}", text(&check));

    // A directory in the page's place stops even root from writing it.
    let page = fake.folder.path().join("deep/out/bench.html");
    std::fs::remove_file(&page).unwrap();
    std::fs::create_dir(&page).unwrap();
    let report = text(&local(&["report", "deep/out"]));
    assert!(
        report.contains("warning: cannot update bench.html") && report.contains("300 written in "),
        "{report}"
    );
}

#[test]
fn an_interrupted_benchmark_shows_progress_and_gives_its_result_so_far() {
    let fake = Fake::with_files(&[]);
    let progress = std::fs::File::create(fake.folder.path().join("progress")).unwrap();
    let child = fake
        .chaos("bench --rate 50 --for 10m --set phases.warmup=0s --out out")
        .stdout(Stdio::piped())
        .stderr(progress)
        .spawn()
        .unwrap();
    until("a line of progress", || {
        fake.file("progress").contains(" written (")
    });
    signal(&child, "INT");
    let summary = fake.checked("bench", &child.wait_with_output().unwrap(), 130);
    for part in ["Throughput", "was interrupted", "out/bench.html"] {
        assert!(summary.contains(part), "{part}: {summary}");
    }
    let sent: usize = fake
        .take_batches()
        .iter()
        .map(|batch| batch.records.len())
        .sum();
    let result: Value = serde_json::from_str(&fake.file("out/bench.json")).unwrap();
    let run: Value = serde_json::from_str(&fake.file("out/runs/01/run.json")).unwrap();
    assert_eq!(result["is_complete"], false);
    // A record that was in flight at the signal may have been written.
    let acknowledged = result["runs"][0]["acknowledged"].as_u64().unwrap();
    let in_flight = run["totals"]["indeterminate"].as_u64().unwrap();
    assert!(
        acknowledged > 0 && (acknowledged..=acknowledged + in_flight).contains(&(sent as u64)),
        "{sent} were written: {}",
        run["totals"]
    );
    assert!(fake.file("out/bench.html").contains("was interrupted"));
    let report = chaos(&["report", "out"]).current_dir(&fake.folder).output();
    assert_eq!(report.unwrap().status.code(), Some(130));
}
