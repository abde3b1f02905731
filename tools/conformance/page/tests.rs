use super::*;
use crate::judge;
use crate::rows::{MetricRow, RunKey, Values};

const RUNS: &str = "\
plan,kafka,repeat,started_at,verdict,reasons,distrust,late_ms,attempts,left_out,takes_nodes_down,\
                    build,commit,clients,machine,outage_threshold_ms
growth,4.3.0,1,2026-11-30T01:00:00Z,PASS,,,3,1,,false,0.1.0 (ab),c0ffee,java 4.3.0,2 cores,530
growth,4.3.0,2,2026-12-01T01:00:00Z,FAIL,expected x,,20,2,librdkafka cannot run `slow`: no \
                    key,false,0.1.0 (ab),c0ffee,java 4.3.0,2 cores,530
kill,4.0.2,1,2026-11-30T01:00:00Z,UNKNOWN,late,,21,3,,true,0.1.0 (ab),c0ffee,java 4.3.0,2 cores,530
kill,4.0.2,2,2026-11-29T01:00:00Z,PASS,,,1,1,,true,0.0.9 (aa),bad,java 4.2.0,2 cores,530
";

const METRICS: &str = "\
plan,kafka,repeat,client,group,metric,step,values
growth,4.3.0,1,native,quick,metadata-requests,,9 9
growth,4.3.0,1,native,quick,metadata-requests-own,,9 9
growth,4.3.0,1,native,quick,metadata-requests-cut-off,,0 0
growth,4.3.0,1,librdkafka,quick,metadata-requests,,20 21
growth,4.3.0,1,librdkafka,quick,metadata-requests-own,,20 22
growth,4.3.0,1,librdkafka,quick,metadata-requests-cut-off,,unknown unknown
growth,4.3.0,1,java,quick,metadata-requests,,9 10
growth,4.3.0,1,java,quick,metadata-requests-own,,unknown unknown
growth,4.3.0,1,java-b,quick,metadata-requests,,9 9
growth,4.3.0,1,native,quick,first-use-after-refresh,1 add-partitions orders (to 6),9000 9100
growth,4.3.0,1,java,quick,first-use-after-refresh,1 add-partitions orders (to 6),4000 4100
growth,4.3.0,1,java-b,quick,first-use-after-refresh,1 add-partitions orders (to 6),4050 4200
growth,4.3.0,2,native,quick,metadata-requests,,9 9
growth,4.3.0,2,native,quick,first-use,1 add-partitions orders (to 6),4900 never
growth,4.3.0,2,native,quick,failed,,0 0
growth,4.3.0,2,native,quick,metadata-requests-own,,9 10
growth,4.3.0,2,java,quick,metadata-requests,,9 9
growth,4.3.0,2,java-b,quick,metadata-requests,,9 9
";

/// Notes on a whole plan, on a metric within the tolerance, and on several metrics of which one is
/// outside.
const NOTES: &str = "\
plan,metrics,note
growth,,So it is.
growth,metadata-requests,No reason.
growth,first-use first-use-after-refresh,Because.
";

/// Loads the tables from files, as for a committed measurement.
fn store() -> Store {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("runs.csv"), RUNS).unwrap();
    std::fs::write(folder.path().join("figures.csv"), METRICS).unwrap();
    Store::read(folder.path(), 20).unwrap()
}

fn pages() -> (String, String) {
    let store = store();
    let comparisons = judge::compare(&store);
    let counts = judge::counts(&store);
    let notes: Vec<Note> = csv::Reader::from_reader(NOTES.as_bytes())
        .deserialize()
        .map(Result::unwrap)
        .collect();
    let run_key = |plan: &str, repeat| RunKey {
        plan: plan.to_owned(),
        kafka: "4.3.0".to_owned(),
        repeat,
    };
    let requested = [
        run_key("growth", 1),
        run_key("growth", 2),
        run_key("growth", 3),
    ];
    let report = Report {
        store: &store,
        requested: &requested,
        comparisons: &comparisons,
        counts: &counts,
        notes: &notes,
    };
    (report.summary(), report.details())
}

#[test]
fn the_summary_follows_from_the_tables() {
    insta::assert_snapshot!("summary", pages().0);
}

#[test]
fn the_details_follow_from_the_tables() {
    insta::assert_snapshot!("details", pages().1);
}

#[test]
fn tables_are_written_as_they_were_read_and_a_run_measured_again_replaces_its_rows() {
    let folder = tempfile::tempdir().unwrap();
    let mut store = store();
    store.write(folder.path()).unwrap();
    assert_eq!(
        std::fs::read_to_string(folder.path().join("runs.csv")).unwrap(),
        RUNS
    );
    assert_eq!(Store::read(folder.path(), 20).unwrap(), store);
    let again = store.runs[0].clone();
    let metric_row = MetricRow {
        values: Values(Vec::new()),
        ..store.metrics[0].clone()
    };
    store.put(again, vec![metric_row]);
    let run_key = RunKey {
        plan: "growth".to_owned(),
        kafka: "4.3.0".to_owned(),
        repeat: 1,
    };
    assert_eq!(store.runs.len(), 4);
    assert_eq!(
        store
            .metrics
            .iter()
            .filter(|row| crate::rows::run_key_of(row) == run_key)
            .count(),
        1
    );
}

#[test]
fn an_older_table_keeps_its_high_outage_threshold() {
    let folder = tempfile::tempdir().unwrap();
    let old = RUNS.replace(",outage_threshold_ms", "").replace(",530", "");
    let old = old.replacen(
        "PASS,,",
        "PASS,,stalls of up to 3892 ms were below the outage threshold",
        1,
    );
    std::fs::write(folder.path().join("runs.csv"), old).unwrap();
    let run = Store::read(folder.path(), 20).unwrap().runs.remove(0);
    assert_eq!(
        (run.exclusion_reason(20), run.outage_threshold_ms),
        (None, Some(3_892))
    );
}

#[test]
fn the_published_pages_match_their_data() {
    let folder = crate::generated::published("conformance");
    let store = Store::read(&folder, crate::LATE_MS_MAX).unwrap();
    let kafka = Vec::from_iter(BTreeSet::from_iter(
        store.runs.iter().map(|run| run.kafka.clone()),
    ));
    let requested = crate::requested(&crate::Arguments {
        kafka,
        ..clap::Parser::parse_from(["conformance"])
    })
    .unwrap();
    for (name, text) in crate::pages(&folder, &store, &requested).unwrap() {
        crate::generated::assert_current(&folder.join(name), &text);
    }
}
