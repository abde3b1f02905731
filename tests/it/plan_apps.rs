//! `[[apps]]`, `protocol` steps and the command after `--`, up to the point where a cluster would start.

use crate::program::{chaos, text};

const HEAD: &str = "name = 'p'\n[[topic]]\nname = 'orders'\npartitions = 1\nreplication = 1\n";
const APP: &str = "[[apps]]\nname = 'a'\ncommand = ['sleep', '1']\n";

/// The exit code and output of a command on a plan. No container engine is reachable, so a run that would start ends with 3.
fn outcome(command: &str, plan: &str, more: &[&str]) -> (Option<i32>, String) {
    outcome_of_whole(command, &format!("{HEAD}{plan}"), more)
}

fn outcome_of_whole(command: &str, plan: &str, more: &[&str]) -> (Option<i32>, String) {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("p.toml"), plan).unwrap();
    let engine = format!("unix://{}", folder.path().join("none.sock").display());
    let output = chaos(&[command, "p.toml"]).args(more).current_dir(folder.path()).env("DOCKER_HOST", engine).output().unwrap();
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
        ("compare", APP, &["--vary", "apps.a.count=1,2", "--allow-exec"], 3),
        ("compare", "", &["--vary", "seed=1,2", "--", "sleep", "1"], 3),
    ];
    for (command, plan, more, code) in rows {
        let (exit, output) = outcome(command, plan, more);
        assert_eq!((exit, output.contains("--allow-exec")), (Some(code), code == 2), "{command} {more:?}: {output}");
    }
}

#[test]
fn a_dry_run_shows_the_command_without_its_secrets() {
    let steps = "[[step]]\nat = '0s'\nkill = { member = 'app/0' }\n[[step]]\nat = '1s'\nadd-partitions = { topic = 'events', to = 9 }\n";
    let (exit, output) = outcome("run", steps, &["--dry-run", "--topic", "events", "--", "sh", "it's \"so\"\n", "--password", "hunter2"]);
    assert_eq!(exit, Some(0), "{output}");
    assert!(output.contains(r#"["sh", "it's \"so\"\n", "--password", "********"]"#) && !output.contains("hunter2"), "{output}");
}

#[test]
fn the_command_line_extends_inline_lists_and_may_repeat_a_topic() {
    let plan = "name = 'p'\ntopic = [\n  { name = 'orders', partitions = 1, replication = 1, config = { 'retention.ms' = 9 } },\n] # one\n\
                apps = [{ name = 'a', command = ['sleep', '1'], env = { A = 'b' } }]\n[[step]]\nat = '0s'\n\
                add-partitions = { topic = 'events', to = 9 }\n";
    let more = ["--dry-run", "--topic", "events", "--topic", "events", "--topic", "orders", "--", "sleep", "2"];
    let (exit, output) = outcome_of_whole("run", plan, &more);
    assert!(exit == Some(0) && output.contains(r#"["sleep", "1"]"#) && output.contains(r#"["sleep", "2"]"#), "{output}");
    let (exit, output) = outcome_of_whole("run", &plan.replace("events", "other"), &more);
    assert!(exit == Some(2) && output.contains("p.toml:8:"), "{output}");
    let (exit, output) = outcome("run", APP, &["--dry-run", "--topic", "a b"]);
    assert!(exit == Some(2) && output.contains("--topic") && !output.contains("p.toml"), "{output}");
}

#[test]
fn mistakes_get_an_error_with_a_hint() {
    let step = |arguments: &str| format!("{APP}[[step]]\nat = '0s'\nprotocol = {{ {arguments} }}\n");
    let rows = [
        ("[[apps]]\nname = 'a'\n".to_owned(), "requires `command` or `image`"),
        ("[[apps]]\nname = 'a'\ncommand = 'python x.py'\n".to_owned(), "must be a list"),
        ("[[apps]]\nname = 'a'\ncommand = []\n".to_owned(), "must begin with a program"),
        ("[[apps]]\nname = 'a'\ncommand = ['python x.py']\n".to_owned(), "no shell is involved"),
        ("[[apps]]\nname = 'a'\nimage = '../x'\n".to_owned(), "not an image reference"),
        (format!("{APP}env = {{ 'A=B' = 1 }}\n"), "not a valid environment variable"),
        (format!("{APP}{APP}"), "already exists"),
        (String::new(), "requires `producers`"),
        (step("fault = 'error', api = 'Produce'"), "requires `error`"),
        (step("fault = 'error', api = 'Prodce', error = 'NOT_ENOUGH_REPLICAS'"), "did you mean `Produce`"),
        (step("fault = 'error', api = 'Produce', error = 'NOT_ENOUGH_REPLICA'"), "did you mean `NOT_ENOUGH_REPLICAS`"),
        (step("fault = 'error', api = 'CreateTopics', error = 'NOT_CONTROLLER'"), "use one of Produce"),
        (step("fault = 'new-addresses', for = '1s'"), "does not apply"),
        (step("fault = 'drop-ack', share = 0"), "greater than 0"),
        (step("fault = 'drop-ack', group = 'b'"), "`b` is not an application"),
    ];
    for (plan, part) in rows {
        let (exit, output) = outcome("run", &plan, &["--dry-run"]);
        assert!(exit == Some(2) && output.contains(part), "{plan}: {output}");
    }
}
