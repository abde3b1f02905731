//! Every stored run gives the measurements that `chaos report` of `0c850cb` gives for it, or of a
//! later release that recorded it.
//!
//! Its explanations and its verdict may differ. A snapshot for each archive lists every verdict,
//! cause, piece of advice and line of text that does.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::{
    CORRECTED, assert_stored, assert_superset, chaos_in, comparable, is_added, read_json,
    remove_added_checks, rewritten, runs_in, unpack,
};

const THIRD_RELEASE: &str = "0cbd7b34";
const FIFTH_RELEASE: &str = "bd2a6543";
const SIXTH_RELEASE: &str = "c5fd12c2";
const SEVENTH_RELEASE: &str = "e4750a79";
pub(super) const EIGHTH_RELEASE: &str = "7d58ba32";

/// The values of `env` in the stored plans that have no placeholder. A report no longer repeats
/// them.
const STORED_VARIABLES: [&str; 5] = [
    "-Xmx128m -XX:TieredStopAtLevel=1",
    "info",
    "eu",
    "made-up-4711",
    // That mask had the length of its secret.
    "************",
];

/// Text and its parts, which the reports show.
const PROSE: [&str; 7] = [
    "summary",
    "explanation",
    "in_words",
    "remarks",
    "warnings",
    "breakdown",
    "waterfall/segments",
];

/// The fields of `run.json` that hold an explanation.
const EXPLAINING: [&str; 9] = [
    "cause",
    "layer",
    "node",
    "advice",
    "held",
    "held_median",
    "changes",
    "wait_states",
    "limit/evidence",
];

/// The fields that today's rules decide.
const JUDGING: [&str; 6] = [
    "verdict",
    "reasons",
    "reason_codes",
    "checks",
    "problems",
    "bugs",
];

/// The files that repeat those fields.
const EXPLAINING_FILES: [&str; 8] = [
    "exit-code",
    "summary.txt",
    "details.txt",
    "report.md",
    "junit.xml",
    "incidents.csv",
    "group-incidents.csv",
    "group-pauses.csv",
];

/// The fourth release named a limit of a healthy broker on loopback, from one connection's padding
/// and from waiting requests.
const WITH_UNPROVEN_LIMIT: &str = "5fcbe246/bench/";

/// In the first two, writes were rejected for 9 s, and the release ended that outage with a kill
/// after 6 s. In the third, it blamed the step that ended the rejections for the stalls that they
/// had left. In the others, an outage that never ended included the time after its client's last
/// report. The snapshots have each changed figure.
const WITH_CORRECTED_OUTAGES: [&str; 9] = [
    "bd2a6543/hunt/trials/2/",
    "bd2a6543/hunt/trials/3/",
    "0c850cb/recordings/blind/causes/first-batch-overtaken/",
    "0c850cb/recordings/blind/causes/all-known-brokers-replaced/",
    "0c850cb/recordings/blind/client-link/",
    "0c850cb/recordings/blind/quorum/",
    "e4750a79/hunt/trials/3/",
    "e4750a79/hunt/trials/6/",
    "7d58ba32/hunt/trials/2/",
];
const OUTAGES: [&str; 6] = [
    "incidents",
    "longest_outage_ms",
    "metrics",
    "outages",
    "outside_steps",
    "layers",
];

/// The release whose reports are stored for an archive or a file in it, unless that is `0c850cb`.
fn later_release(name: &str) -> Option<&'static str> {
    [
        THIRD_RELEASE,
        "5fcbe246",
        FIFTH_RELEASE,
        SIXTH_RELEASE,
        SEVENTH_RELEASE,
        EIGHTH_RELEASE,
    ]
    .into_iter()
    .find(|release| name.starts_with(release))
}

/// Also without the number of cases.
fn without_added_cases(junit: &str) -> String {
    let lines = junit
        .split_inclusive('\n')
        .filter(|line| !(is_added(line) && line.trim_end().ends_with("/>")));
    regex::Regex::new(r#" tests="\d+""#)
        .unwrap()
        .replace_all(&String::from_iter(lines), "")
        .into_owned()
}

/// How the explanations differ from the stored ones, run by run.
#[derive(Default)]
struct Differences {
    lines: Vec<String>,
    of_run: BTreeSet<String>,
}

impl Differences {
    fn add(&mut self, name: &str, line: String) {
        let heading = format!("# {}", name.rsplit_once('/').unwrap().0);
        if !self.of_run.contains(&heading) {
            self.of_run = BTreeSet::from([heading.clone()]);
            self.lines.push(heading);
        }
        // The reports of one run share many lines.
        if self
            .of_run
            .insert(line.replace(|character: char| !character.is_alphanumeric(), ""))
        {
            self.lines.push(line);
        }
    }

    fn of_json(&mut self, name: &str, path: &str, stored: &Value, found: &Value) {
        let key = path.rsplit('/').next().unwrap();
        let brief =
            |value: &Value| match key {
                "advice" if value.is_array() => Value::from_iter(
                    value
                        .as_array()
                        .unwrap()
                        .iter()
                        .map(|advice| advice["setting"].clone()),
                ),
                "checks" | "problems" if value.is_array() => {
                    let is_notable = |entry: &&Value| entry["verdict"] != "PASS";
                    let entries = value.as_array().unwrap().iter().filter(is_notable);
                    Value::from_iter(entries.map(|entry| {
                        entry[if key == "checks" { "name" } else { "effect" }].clone()
                    }))
                }
                "changes" if value.is_array() => value.as_array().unwrap().len().into(),
                _ => value.clone(),
            };
        match (&brief(stored), &brief(found)) {
            (stored, found)
                if stored == found
                    || PROSE
                        .iter()
                        .chain(&CORRECTED)
                        .any(|end| path.ends_with(&format!("/{end}"))) => {}
            (Value::Object(stored), Value::Object(found)) => {
                for (key, value) in stored {
                    self.of_json(
                        name,
                        &format!("{path}/{key}"),
                        value,
                        found.get(key).unwrap_or(&Value::Null),
                    );
                }
            }
            (Value::Array(stored), Value::Array(found))
                if stored.len() == found.len()
                    && !["advice", "checks", "problems"].contains(&key) =>
            {
                for at in 0..stored.len() {
                    self.of_json(name, &format!("{path}/{at}"), &stored[at], &found[at]);
                }
            }
            // `assert_superset` has compared those within their precision.
            (stored, _) if stored.is_f64() => {}
            (stored, found) => self.add(name, format!("{path}: {stored} -> {found}")),
        }
    }

    /// Compares a file with the stored one.
    fn compare(&mut self, name: &str, stored: &Path, found: &[u8]) {
        let file = name.rsplit('/').next().unwrap();
        let is_corrected = WITH_CORRECTED_OUTAGES
            .iter()
            .any(|run| name.starts_with(run));
        let is_table = file.ends_with(".csv") || file.ends_with(".hlog");
        if file.ends_with(".json") {
            let mut stored = read_json(stored);
            if let Some(Value::String(plan)) = stored.get_mut("plan_text") {
                for value in STORED_VARIABLES {
                    *plan = plan.replace(&format!("\"{value}\""), "\"********\"");
                }
            }
            let mut found = serde_json::from_slice::<Value>(found).unwrap();
            remove_added_checks(&mut found);
            let limit: &[&str] = if name.starts_with(WITH_UNPROVEN_LIMIT) {
                &["load_test/limit"]
            } else {
                &[]
            };
            let outages: &[&str] = if is_corrected { &OUTAGES } else { &[] };
            assert_superset(
                name,
                &stored,
                &found,
                &[
                    &CORRECTED[..],
                    &PROSE,
                    &EXPLAINING,
                    &JUDGING,
                    limit,
                    outages,
                ]
                .concat(),
            );
            self.of_json(name, "", &stored, &found);
        } else if EXPLAINING_FILES.contains(&file) || (is_corrected && is_table) {
            let [stored, found] = comparable(
                &fs::read_to_string(stored).unwrap(),
                str::from_utf8(found).unwrap(),
            );
            let [stored, found] = [stored, found].map(|text| {
                if file == "junit.xml" {
                    without_added_cases(&text)
                } else {
                    text
                }
            });
            for (sign, text, other) in [('-', &stored, &found), ('+', &found, &stored)] {
                let other = BTreeSet::from_iter(
                    other
                        .lines()
                        .map(|line| Vec::from_iter(line.split_whitespace())),
                );
                let missing = text
                    .lines()
                    .filter(|line| !other.contains(&Vec::from_iter(line.split_whitespace())));
                for line in missing {
                    self.add(name, format!("{sign} {line}"));
                }
            }
        } else {
            assert_stored(name, stored, found);
        }
    }

    fn assert_known(self, archive: &str, kind: &str) {
        insta::assert_snapshot!(
            format!("{}_{kind}", archive.replace(['/', '.'], "_")),
            self.lines.join("\n")
        );
    }
}

/// Compares each report of each of an archive's `count` runs with the stored one.
fn assert_reports(archive: &str, count: usize) {
    let folder = unpack(archive);
    let reports = unpack(&format!(
        "{}/reports",
        later_release(archive).unwrap_or("0c850cb")
    ));
    let runs = runs_in(folder.path());
    assert_eq!(runs.len(), count, "runs in {archive}");
    let mut differences = Differences::default();
    for run in runs {
        let name = Path::new(archive).join(&run);
        let run = folder.path().join(run);
        let mut assert_file = |file: &str, found: &[u8]| {
            differences.compare(
                &name.join(file).display().to_string(),
                &reports.path().join(&name).join(file),
                found,
            );
        };
        let mut assert_printed = |file: &str, flags: &[&str]| {
            let output = chaos_in(&run, &[&["report", "."], flags].concat());
            let note = String::from_utf8_lossy(&output.stderr);
            let is_known = note.lines().count() == 1
                && note.starts_with("note: the run.json in . has the verdict");
            assert!(note.is_empty() || is_known, "{}: {note}", name.display());
            assert_file(file, &output.stdout);
            assert_file(
                "exit-code",
                format!("{}\n", output.status.code().unwrap()).as_bytes(),
            );
        };
        assert_printed("run.json", &["--json", "--junit", "junit.xml"]);
        assert_printed("summary.txt", &[]);
        assert_printed("details.txt", &["--details", "--no-html"]);
        assert_printed("report.md", &["--markdown", "--no-html"]);
        for file in ["junit.xml", "incidents.csv"] {
            assert_file(file, &fs::read(run.join(file)).unwrap());
        }
    }
    differences.assert_known(archive, "reports");
}

/// Writes the events of an archive's runs into new directories, which must get the data files that
/// the live runs wrote.
fn assert_files(archive: &str) {
    let folder = unpack(archive);
    let mut differences = Differences::default();
    for run in runs_in(folder.path()) {
        let stored = folder.path().join(&run);
        let new = rewritten(&stored);
        let paths = fs::read_dir(&stored)
            .unwrap()
            .map(|entry| entry.unwrap().path());
        let is_data = |path: &PathBuf| {
            path.extension()
                .is_some_and(|end| end == "csv" || end == "hlog" || end == "json")
        };
        let paths: BTreeSet<PathBuf> = paths.filter(is_data).collect();
        assert!(
            paths.contains(&stored.join("run.json")) && paths.contains(&stored.join("steps.csv")),
            "{paths:?}"
        );
        for path in paths {
            let file = path.file_name().unwrap();
            let name = Path::new(archive)
                .join(&run)
                .join(file)
                .display()
                .to_string();
            let found = fs::read(new.path().join(file))
                .unwrap_or_else(|error| panic!("{name} is not written: {error}"));
            differences.compare(&name, &path, &found);
        }
    }
    differences.assert_known(archive, "files");
}

/// For the archives that `0c850cb` wrote itself.
fn assert_reports_and_files(archive: &str, count: usize) {
    let archive = format!("0c850cb/{archive}");
    assert_reports(&archive, count);
    assert_files(&archive);
}

#[test]
fn runs_of_the_first_release() {
    let names = [
        "duplicates",
        "graceful-roll",
        "isolated-broker",
        "lag-then-half-open",
        "only-broker-down",
        "rolling-kill",
        "stuck-record",
        "throughput",
        "two-groups",
    ];
    for name in names {
        assert_reports(&format!("runs/{name}"), 1);
    }
}

#[test]
fn compared_runs_of_the_first_release() {
    assert_reports("comparisons/max-age", 14);
}

#[test]
fn recordings_of_groups_applications_and_blind_rounds() {
    assert_reports("0c850cb/recordings", 29);
}

#[test]
fn consumer_groups_with_transactions_and_racks() {
    assert_reports_and_files("runs/groups", 1);
}

#[test]
fn applications_with_protocol_faults() {
    assert_reports_and_files("runs/apps", 1);
}

#[test]
fn workers_with_link_faults_and_topic_changes() {
    assert_reports_and_files("runs/workers", 1);
}

#[test]
fn acl_changes_interrupted_by_a_signal() {
    assert_reports_and_files("runs/acl", 1);
}

#[test]
fn zookeeper_mode() {
    assert_reports_and_files("runs/zookeeper", 1);
}

#[test]
fn an_upgrade_and_failed_steps() {
    assert_reports_and_files("runs/upgrade", 1);
}

#[test]
fn an_existing_cluster() {
    assert_reports_and_files("runs/existing", 1);
}

#[test]
fn a_run_that_abort_if_stopped() {
    assert_reports_and_files("runs/aborted", 1);
}

#[test]
fn a_watch() {
    assert_reports_and_files("runs/watch", 1);
}

#[test]
fn the_run_of_a_suite() {
    assert_reports_and_files("suite", 1);
}

#[test]
fn the_runs_of_a_capacity_search() {
    assert_reports_and_files("capacity", 3);
}

#[test]
fn the_runs_of_a_comparison() {
    assert_reports_and_files("comparison", 4);
}

#[test]
fn runs_of_the_third_release() {
    for (name, count) in [("flows", 1), ("suite", 1), ("baseline", 3), ("hunt", 3)] {
        let archive = format!("{THIRD_RELEASE}/{name}");
        assert_reports(&archive, count);
        assert_files(&archive);
    }
    assert_reports("0cbd7b34/loads", 2);
}

#[test]
fn a_benchmark_and_a_run_with_histories_of_the_fourth_release() {
    for (archive, count) in [("5fcbe246/bench", 13), ("5fcbe246/history", 1)] {
        assert_reports(archive, count);
        assert_files(archive);
    }
    assert!(
        chaos_in(
            unpack("5fcbe246/bench").path(),
            &["plan", "check", "plan.toml"]
        )
        .status
        .success()
    );
}

#[test]
fn a_benchmark_and_a_hunt_of_the_fifth_release() {
    for (name, count) in [("bench", 22), ("hunt", 4)] {
        let archive = format!("{FIFTH_RELEASE}/{name}");
        assert_reports(&archive, count);
        assert_files(&archive);
    }
    assert!(
        chaos_in(
            unpack("bd2a6543/bench").path(),
            &["plan", "check", "plan.toml"]
        )
        .status
        .success()
    );
}

/// The figures are those in each `bench.json`.
#[test]
fn the_folder_of_every_released_benchmark_opens() {
    for (release, parts) in [
        (
            "5fcbe246",
            &[
                "66,500 records/s",
                "yours; trials gave 156,038 records/s with batch.size=262144\n",
                "16,625/s (25 %)  7.47 ms",
            ][..],
        ),
        (
            FIFTH_RELEASE,
            &[
                "at least 19,800 records/s",
                "6,950 records/s",
                "1,737/s (25 %)  30.1 ms",
            ],
        ),
        (SIXTH_RELEASE, &["200 records/s"]),
        (SEVENTH_RELEASE, &["199 records/s"]),
        (EIGHTH_RELEASE, &["200 records/s"]),
    ] {
        let folder = unpack(&format!("{release}/bench"));
        let output = chaos_in(folder.path(), &["report", "."]);
        let summary = crate::program::text(&output);
        assert!(output.status.success(), "{release}: {summary}");
        for part in parts {
            assert!(summary.contains(part), "{release}: {part}: {summary}");
        }
        let page = fs::read_to_string(folder.path().join("bench.html")).unwrap();
        // Only that search has stored when its runs began. The later benchmarks are single runs.
        assert_eq!(
            page.contains("Throughput of all runs"),
            release == FIFTH_RELEASE
        );
    }
}

#[test]
fn a_benchmark_of_the_sixth_release() {
    assert_reports("c5fd12c2/bench", 1);
    assert_files("c5fd12c2/bench");
}

#[test]
fn runs_of_the_seventh_release() {
    for (name, count) in [
        ("bench", 1),
        ("unconfined", 1),
        ("comparison", 4),
        ("suite", 1),
        ("hunt", 4),
    ] {
        let archive = format!("{SEVENTH_RELEASE}/{name}");
        assert_reports(&archive, count);
        assert_files(&archive);
    }
    for (archive, plan) in [
        ("e4750a79/bench", "plan.toml"),
        ("e4750a79/hunt", "unconfirmed-1.toml"),
    ] {
        assert!(
            chaos_in(unpack(archive).path(), &["plan", "check", plan])
                .status
                .success()
        );
    }
}

#[test]
fn runs_of_the_eighth_release() {
    for (name, count) in [("programs", 1), ("bench", 1), ("suite", 1), ("hunt", 3)] {
        let archive = format!("{EIGHTH_RELEASE}/{name}");
        assert_reports(&archive, count);
        assert_files(&archive);
    }
    for (archive, plan) in [
        ("7d58ba32/bench", "plan.toml"),
        ("7d58ba32/hunt", "unconfirmed-1.toml"),
    ] {
        let output = chaos_in(unpack(archive).path(), &["plan", "check", plan]);
        assert!(output.status.success(), "{}", crate::program::text(&output));
    }
}

#[test]
fn the_value_of_env_that_the_eighth_release_stored_is_in_no_report() {
    let run = unpack("7d58ba32/programs");
    let read = |name: &str| fs::read_to_string(run.path().join(name)).unwrap();
    assert!(read("run.json").contains("made-up-4711"));
    assert!(chaos_in(run.path(), &["report", "."]).status.success());
    let output = chaos_in(run.path(), &["report", ".", "--json"]);
    for report in [crate::program::text(&output), read("report.html")] {
        assert!(report.contains("SECRET_KEY_BASE") && !report.contains("made-up-4711"));
    }
}

/// CHANGELOG.md relies on this. The names are those in the application's script.
#[test]
fn a_report_names_the_real_topics_and_group_that_an_application_of_the_seventh_release_used() {
    let output = chaos_in(
        unpack("e4750a79/unconfined").path(),
        &["report", ".", "--details"],
    );
    let printed = crate::program::text(&output);
    for resource in [
        "the topic \"orders\"",
        "the topic \"invoices\"",
        "the group \"billing\"",
    ] {
        assert!(
            printed.contains(&format!("`app` used {resource}, which is not the run's")),
            "{printed}"
        );
    }
}

#[test]
fn the_secrets_that_the_sixth_release_stored_are_in_no_report() {
    let run = unpack("c5fd12c2/secrets");
    let read = |name: &str| fs::read_to_string(run.path().join(name)).unwrap();
    assert!(
        ["madeup-python", "madeup-go", "madeup-node", "madeup-check"]
            .iter()
            .all(|secret| read("run.json").contains(secret))
    );
    let printed = [
        &["--junit", "junit.xml"][..],
        &["--json"],
        &["--details"],
        &["--markdown"],
    ]
    .map(|flags| {
        let output = chaos_in(run.path(), &[&["report", "."], flags].concat());
        assert_eq!(output.status.code(), Some(1));
        crate::program::text(&output)
    });
    for text in printed
        .into_iter()
        .chain(["report.html", "junit.xml"].map(read))
    {
        assert!(
            !text.contains("madeup") && text.replace('\\', "").contains("map[password:********]"),
            "{text}"
        );
    }
}
