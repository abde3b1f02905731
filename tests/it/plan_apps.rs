//! `[[apps]]`, `protocol` steps and the command after `--`, up to the point where a cluster would
//! start.

use crate::program::{chaos, text};

const HEAD: &str = "name = 'p'\n[[topic]]\nname = 'orders'\npartitions = 1\nreplication = 1\n";
const APP: &str = "[[apps]]\nname = 'a'\ncommand = ['sleep', '1']\n";

/// The exit code and output of a command on a plan. No container engine is reachable, so a run that
/// would start ends with 3.
fn outcome(command: &str, plan: &str, more: &[&str]) -> (Option<i32>, String) {
    outcome_of_whole(command, &format!("{HEAD}{plan}"), more)
}

fn outcome_of_whole(command: &str, plan: &str, more: &[&str]) -> (Option<i32>, String) {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("p.toml"), plan).unwrap();
    let engine = format!("unix://{}", folder.path().join("none.sock").display());
    let output = chaos(&[command, "p.toml"])
        .args(more)
        .current_dir(folder.path())
        .env("DOCKER_HOST", engine)
        .output()
        .unwrap();
    (output.status.code(), text(&output))
}

#[test]
fn a_plan_file_runs_commands_only_with_permission() {
    let rows: [(&str, &str, &[&str], i32); 8] = [
        ("run", APP, &[], 2),
        ("run", APP, &["--", "sleep", "1"], 2),
        ("compare", APP, &["--vary", "seed=1,2"], 2),
        ("run", APP, &["--dry-run"], 0),
        ("run", APP, &["--allow-exec"], 3),
        ("run", "", &["--", "sleep", "1"], 3),
        (
            "compare",
            APP,
            &["--vary", "apps.a.count=1,2", "--allow-exec"],
            3,
        ),
        (
            "compare",
            "",
            &["--vary", "seed=1,2", "--", "sleep", "1"],
            3,
        ),
    ];
    for (command, plan, more, code) in rows {
        let (exit, output) = outcome(command, plan, more);
        assert_eq!(
            (exit, output.contains("--allow-exec")),
            (Some(code), code == 2),
            "{command} {more:?}: {output}"
        );
    }
}

#[test]
fn a_dry_run_shows_the_command_without_its_secrets() {
    let steps = "[[step]]\nat = '0s'\nkill = { member = 'app/0' }\n[[step]]\nat = \
                 '1s'\nadd-partitions = { topic = 'events', to = 9 }\n";
    let (exit, output) = outcome(
        "run",
        steps,
        &[
            "--dry-run",
            "--create-topic",
            "events",
            "--",
            "sh",
            "it's \"so\"\n",
            "--password",
            "hunter2",
        ],
    );
    assert_eq!(exit, Some(0), "{output}");
    assert!(
        output.contains(r#"["sh", "it's \"so\"\n", "--password", "********"]"#)
            && !output.contains("hunter2"),
        "{output}"
    );
}

#[test]
fn the_command_line_extends_inline_lists_and_may_repeat_a_topic() {
    let plan = "name = 'p'\ntopic = [\n  { name = 'orders', partitions = 1, replication = 1, \
                config = { 'retention.ms' = 9 } },\n] # one\napps = [{ name = 'a', command = \
                ['sleep', '1'], env = { A = 'b' } }]\n[[step]]\nat = '0s'\nadd-partitions = { \
                topic = 'events', to = 9 }\n";
    let more = [
        "--dry-run",
        "--create-topic",
        "events",
        "--create-topic",
        "events",
        "--create-topic",
        "orders",
        "--",
        "sleep",
        "2",
    ];
    let (exit, output) = outcome_of_whole("run", plan, &more);
    assert!(
        exit == Some(0)
            && output.contains(r#"["sleep", "1"]"#)
            && output.contains(r#"["sleep", "2"]"#),
        "{output}"
    );
    let (exit, output) = outcome_of_whole("run", &plan.replace("events", "other"), &more);
    assert!(exit == Some(2) && output.contains("p.toml:8:"), "{output}");
    let (exit, output) = outcome("run", APP, &["--dry-run", "--create-topic", "a b"]);
    assert!(
        exit == Some(2) && output.contains("--create-topic") && !output.contains("p.toml"),
        "{output}"
    );
}

#[test]
fn mistakes_get_an_error_with_a_hint() {
    let step =
        |arguments: &str| format!("{APP}[[step]]\nat = '0s'\nprotocol = {{ {arguments} }}\n");
    let rows = [
        (
            "[[apps]]\nname = 'a'\n".to_owned(),
            "requires `command` or `image`",
        ),
        (
            "[[apps]]\nname = 'a'\ncommand = 'python x.py'\n".to_owned(),
            "must be a list",
        ),
        (
            "[[apps]]\nname = 'a'\ncommand = []\n".to_owned(),
            "must begin with a program",
        ),
        (
            "[[apps]]\nname = 'a'\ncommand = ['python x.py']\n".to_owned(),
            "no shell is involved",
        ),
        (
            "[[apps]]\nname = 'a'\nimage = '../x'\n".to_owned(),
            "not an image reference",
        ),
        (
            format!("{APP}env = {{ 'A=B' = 1 }}\n"),
            "not a valid environment variable",
        ),
        (format!("{APP}{APP}"), "already exists"),
        (String::new(), "requires `producers`"),
        (step("fault = 'error', api = 'Produce'"), "requires `error`"),
        (
            step("fault = 'error', api = 'Prodce', error = 'NOT_ENOUGH_REPLICAS'"),
            "did you mean `Produce`",
        ),
        (
            step("fault = 'error', api = 'Produce', error = 'NOT_ENOUGH_REPLICA'"),
            "did you mean `NOT_ENOUGH_REPLICAS`",
        ),
        (
            step("fault = 'error', api = 'DeleteTopics', error = 'NOT_CONTROLLER'"),
            "use one of Produce",
        ),
        (
            step("fault = 'new-addresses', for = '1s'"),
            "does not apply",
        ),
        (step("fault = 'new-password'"), "it needs SASL"),
        (step("fault = 'token-expiry'"), "has SASL"),
        (step("fault = 'new-ca'"), "it needs TLS"),
        (step("fault = 'dns-move', for = '1s'"), "does not apply"),
        (
            step("fault = 'dns-failure', overlap = '1s'"),
            "does not apply",
        ),
        (
            format!("{APP}[[step]]\nat = '0s'\nlimit = {{ broker = 1, disk = '1 kB/s' }}\n"),
            "must be between",
        ),
        (step("fault = 'drop-ack', share = 0"), "greater than 0"),
        (step("fault = 'new-addresses', times = 1"), "does not apply"),
        (
            step("fault = 'drop-ack'") + "hold = '5s'\n",
            "`hold` applies only to",
        ),
        (
            format!(
                "{APP}[[producers]]\nname = 'p'\ntopics = ['orders']\nrate = 'max'\nbackpressure = 'apps'\n"
            ),
            "constant `rate`",
        ),
        (
            step("fault = 'drop-ack', group = 'b'"),
            "`b` is not an application",
        ),
    ];
    for (plan, part) in rows {
        let (exit, output) = outcome("run", &plan, &["--dry-run"]);
        assert!(exit == Some(2) && output.contains(part), "{plan}: {output}");
    }
}

/// The exit code and output of `chaos plan show`.
fn shown(plan: &str) -> (Option<i32>, String) {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("p.toml"), plan).unwrap();
    let output = chaos(&["plan", "show", "p.toml"])
        .current_dir(folder.path())
        .output()
        .unwrap();
    (output.status.code(), text(&output))
}

#[test]
fn a_mistake_in_a_rule_is_named_with_its_location() {
    let rule = |keys: &str| format!("{HEAD}{APP}[[rule]]\n{}\n", keys.replace(", ", "\n"));
    let rows = [
        (
            "api = 'Produce', action = 'reset', phase = 'steady', times = 3",
            0,
            "the connection is reset at one Produce, up to 3 times",
        ),
        (
            "api = 'Produce', action = 'error', error = 'NOT_COORDINATOR'",
            0,
            "not among the errors",
        ),
        (
            "api = 'Produce', action = 'error-after', error = 'NOT_ENOUGH_REPLICAS'",
            0,
            "only if Produce has not taken effect",
        ),
        ("api = 'Prodce', action = 'reset'", 2, "Produce"),
        (
            "api = 'Produce', action = 'error'",
            2,
            "`error` requires `error`",
        ),
        (
            "api = 'Produce', action = 'hold'",
            2,
            "`hold` requires `delay`",
        ),
        (
            "api = 'Produce', action = 'reset', phase = 'retry'",
            2,
            "the phase `retry` requires",
        ),
        (
            "api = 'Produce', action = 'reset', delay = '1s'",
            2,
            "`delay` does not apply to `reset`",
        ),
        (
            "api = 'ApiVersions', action = 'error', error = 'NOT_COORDINATOR'",
            2,
            "not available for ApiVersions",
        ),
        (
            "api = 'Produce', action = 'reset', after = 'rule-1'",
            2,
            "not an earlier rule",
        ),
        (
            "api = 'Produce', action = 'reset', app = 'b'",
            2,
            "`b` is not an application",
        ),
        ("api = 'Produce', action = 'reset', nth = 0", 2, "nth"),
    ];
    for (keys, code, expected) in rows {
        let (exit, output) = shown(&rule(keys));
        assert!(
            exit == Some(code)
                && output.contains(expected)
                && (code == 0 || output.contains("p.toml:")),
            "{keys}: {output}"
        );
    }
}

#[test]
fn a_namespace_prefixes_the_topics_and_must_be_plain() {
    let with = |namespace: &str| shown(&format!("namespace = '{namespace}'\n{HEAD}{APP}"));
    assert!(matches!(with("t7-"), (Some(0), output) if output.contains("t7-orders")));
    assert!(matches!(with("t.*"), (Some(2), output) if output.contains("p.toml:1:")));
}

#[test]
fn a_hunt_rejects_bad_options_before_it_creates_anything() {
    let rows: [(&[&str], i32, &str); 8] = [
        (&[], 2, "<COMMAND>"),
        (&["--for", "0s", "--", "true"], 2, "such as 10m"),
        (
            &["--parallel", "2", "--reset", "true", "--", "true"],
            2,
            "one at a time",
        ),
        (
            &["--flow", "orders", "--sink", "cat x", "--", "true"],
            2,
            "add --reset",
        ),
        (
            &["--feed", "orders=missing.json", "--", "true"],
            2,
            "missing.json",
        ),
        (
            &["--resume", ".", "--", "true"],
            2,
            "written by `chaos hunt`",
        ),
        (&["--out", "out", "--", "no-such-program"], 2, "check PATH"),
        (&["--out", "out", "--", "true"], 3, "none.sock"),
    ];
    for (arguments, code, expected) in rows {
        let folder = tempfile::tempdir().unwrap();
        let engine = format!("unix://{}", folder.path().join("none.sock").display());
        let output = chaos(&["hunt"])
            .args(arguments)
            .current_dir(folder.path())
            .env("DOCKER_HOST", engine)
            .output()
            .unwrap();
        assert!(
            output.status.code() == Some(code) && text(&output).contains(expected),
            "{arguments:?}: {}",
            text(&output)
        );
        assert_eq!(
            std::fs::read_dir(folder.path()).unwrap().count(),
            0,
            "{arguments:?}"
        );
    }
}

#[test]
fn compare_sets_a_key_in_every_variant() {
    let (exit, output) = outcome(
        "compare",
        APP,
        &[
            "--vary",
            "seed=1,2",
            "--set",
            "apps.a.count=many",
            "--dry-run",
        ],
    );
    assert!(exit == Some(2) && output.contains("count"), "{output}");
    assert_eq!(
        outcome(
            "compare",
            APP,
            &["--vary", "seed=1,2", "--set", "apps.a.count=2", "--dry-run"]
        )
        .0,
        Some(0)
    );
}

#[test]
fn unusable_security_is_rejected_before_a_cluster_starts() {
    let rows: [(&[&str], i32, &str); 4] = [
        (&["--security", "sasl_ssl"], 3, "container engine"),
        (&["--security", "TLS"], 2, "SASL_SSL"),
        (
            &["--security", "SASL_PLAINTEXT", "--certificate", "p.toml"],
            2,
            "SASL_PLAINTEXT does not use certificates",
        ),
        (
            &["--security", "SSL", "--certificate", "p.toml"],
            2,
            "p.toml: no CERTIFICATE section found",
        ),
    ];
    for (options, code, expected) in rows {
        let (exit, output) = outcome("run", "", &[options, &["--", "sleep", "1"]].concat());
        assert!(
            exit == Some(code) && output.contains(expected),
            "{options:?}: {output}"
        );
    }
}
