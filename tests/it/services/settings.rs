//! What a run takes from `--command-config`, and what it stores of the `env` of its programs.

use std::fs;

use serde_json::{Value, json};

use super::cluster::Service;
use super::{COUNTED, Fake};
use crate::released::files;

const SECRET: &str = "made-up-4711";

/// Appends the values that it gets to the file `seen`.
const PROGRAM: &str = "name = 'a'\ncommand = ['sh', '-c', 'echo $STRIPE $MODE >>seen']\nenv = { \
                       STRIPE = 'made-up-4711', MODE = 'first' }\n";

fn write(fake: &Fake, name: &str, content: impl AsRef<[u8]>) {
    fs::write(fake.folder.path().join(name), content).unwrap();
}

fn stored(fake: &Fake, path: &str) -> Value {
    serde_json::from_str(&fake.file(path)).unwrap()
}

fn assert_not_stored(fake: &Fake, output: &str) {
    assert!(!output.contains(SECRET), "{output}");
    for (path, bytes) in files(&fake.folder.path().join("out")) {
        assert!(
            !String::from_utf8_lossy(&bytes).contains(SECRET),
            "{path:?}"
        );
    }
}

#[test]
fn the_summary_has_the_settings_that_the_file_changed() {
    let reader = "\n[[consumers]]\nname = 'r'\ntopics = ['t']\n";
    let fake = Fake::start(Service::default(), &format!("{COUNTED}{reader}"));
    // In ISO 8859-1.
    let file = b"# f\xfcr alle\nacks=1\nlinger.ms=3\nbatch.size=9000\nfetch.min.bytes=2\n";
    write(&fake, "client", file);
    let expected = "`g` has acks=1, linger.ms=3 from client";
    let options = "plan.toml --command-config client --set batch.size=8000";
    let output = fake.output(&format!("run {options} --out out"), 0);
    assert!(
        output.contains(&format!("Settings {expected};")),
        "{output}"
    );
    assert_eq!(
        stored(&fake, "out/run.json")["command_config"],
        json!([
            { "group": "g", "file": "client", "properties": { "acks": "1", "linger.ms": "3" } },
            { "group": "r", "file": "client", "properties": { "fetch.min.bytes": "2" } },
        ])
    );
    let output = fake.output(
        &format!("compare {options} --vary seed=1,2 --repeat 1 --details"),
        0,
    );
    assert!(output.contains(expected), "{output}");
}

#[test]
fn with_acks_0_no_expectation_of_outages_is_met() {
    let mut rest = COUNTED.to_owned();
    for (metric, is) in [("max", "< 9s"), ("p99", "< 9s"), ("hang", "== 0")] {
        rest += &format!("\n[[expect]]\nmetric = 'outage.{metric}'\nis = '{is}'\nwindow = 'run'\n");
    }
    let fake = Fake::start(Service::default(), &rest);
    for (acks, code, met) in [("1", 0, json!(true)), ("0", 4, Value::Null)] {
        write(&fake, "client", format!("acks={acks}"));
        let output = fake.output(
            &format!("run plan.toml --command-config client --out {acks}"),
            code,
        );
        assert_eq!(
            output.contains("its outages are unknown"),
            acks == "0",
            "{output}"
        );
        let run = stored(&fake, &format!("{acks}/run.json"));
        for index in 0..3 {
            assert_eq!(run["expectations"][index]["met"], met, "{output}");
        }
    }
}

#[test]
fn a_file_of_spring_boot_is_refused_with_the_lines_to_write() {
    let fake = Fake::start(Service::default(), COUNTED);
    let file = "spring:\n  kafka:\n    producer:\n      acks: 1\n      batch-size: 65536\n    \
                ssl:\n      key-password: made-up-4711\n";
    write(&fake, "application.yml", file);
    for output in fake.both("run plan.toml --command-config application.yml", 2) {
        assert!(
            output.ends_with("properties file: acks=1 batch.size=65536 ssl.key.password=..."),
            "{output}"
        );
    }
}

#[test]
fn a_run_stores_no_variable_and_its_stored_plan_does_not_run_with_asterisks() {
    let fake = Fake::start(
        Service::default(),
        &format!("{COUNTED}\n[[check]]\n{PROGRAM}"),
    );
    let set = format!("--set check.a.env.MODE={SECRET}-set");
    let output = fake.output(&format!("run plan.toml --allow-exec {set} --out out"), 0);
    assert_eq!(fake.file("seen"), format!("{SECRET} {SECRET}-set\n"));
    assert_not_stored(&fake, &output);

    let run = stored(&fake, "out/run.json");
    write(&fake, "copy.toml", run["plan_text"].as_str().unwrap());
    for output in fake.both("run copy.toml --allow-exec", 2) {
        assert!(output.contains("\"MODE\" of `a` is masked"), "{output}");
    }
}

#[test]
fn a_comparison_resumes_with_the_variables_of_its_plans_file() {
    let fake = Fake::start(
        Service::default(),
        &format!("{COUNTED}\n[[check]]\n{PROGRAM}"),
    );
    let compare = "compare plan.toml --allow-exec --vary check.a.env.MODE=one,two --repeat 1";
    let output = fake.output(&format!("{compare} --out out"), 0);
    assert_not_stored(&fake, &output);

    fs::remove_dir_all(fake.folder.path().join("out/runs")).unwrap();
    write(&fake, "seen", "");
    let output = fake.output("compare --resume out --allow-exec", 0);
    let seen = fake.file("seen");
    let mut seen = Vec::from_iter(seen.lines());
    seen.sort_unstable();
    assert_eq!(seen, [format!("{SECRET} one"), format!("{SECRET} two")]);
    assert_not_stored(&fake, &output);

    write(
        &fake,
        "plan.toml",
        fake.file("plan.toml").replace(SECRET, "changed"),
    );
    let output = fake.output("compare --resume out --allow-exec", 2);
    assert!(
        output.contains("plan.toml does not restore them"),
        "{output}"
    );
}
