//! Settings that `chaos` inherits from its parent process are not blamed on the user's files.

use std::process::Command;

use crate::program::{chaos_after, text};

/// Checks a plan with a schema and compressed records, after these shell commands.
fn check_after(setup: &str) -> (Option<i32>, String) {
    let folder = tempfile::tempdir().unwrap();
    let plan = "name = 'p'\ntopic = [{ name = 't', partitions = 1, replication = 1 \
                }]\n[[producers]]\nname = 'g'\ntopics = ['t']\nrate = '1/s'\nrecord = { file = \
                'r.json.gz', avro = { schema = 's.avsc', id = 1 } }";
    for (name, content) in [
        ("p.toml", plan),
        ("s.avsc", r#"{"type":"int"}"#),
        ("r.json", "7"),
    ] {
        std::fs::write(folder.path().join(name), content).unwrap();
    }
    let script = format!("gzip r.json; {setup}; exec \"$0\" plan check p.toml");
    let output = Command::new("bash")
        .args(["-c", &script, env!("CARGO_BIN_EXE_chaos")])
        .current_dir(&folder)
        .output()
        .unwrap();
    (output.status.code(), text(&output))
}

#[test]
fn an_ignored_sigchld_does_not_hide_the_exit_status_of_a_child() {
    let (code, output) = check_after("trap '' CHLD");
    assert_eq!(code, Some(0), "{output}");
}

#[test]
fn a_test_starts_chaos_without_the_signals_that_its_own_parent_ignores() {
    // `grep` stands in for the program, and prints the signals that it ignores.
    let probe = chaos_after(&["sh", "-c", "exec grep SigIgn /proc/self/status"], &[]);
    let output = Command::new("sh")
        .args(["-c", "trap '' HUP INT QUIT TERM TSTP; exec \"$@\"", "sh"])
        .arg(probe.get_program())
        .args(probe.get_args())
        .output()
        .unwrap();
    let printed = text(&output);
    let mask = printed.trim_start_matches("SigIgn:").trim();
    // The C library reserves signals 32 and 33, so nothing can reset those.
    let standard_signals = (1 << 31) - 1;
    assert_eq!(u64::from_str_radix(mask, 16).unwrap() & standard_signals, 0);
}

#[test]
fn an_unusable_temporary_directory_is_named() {
    let (code, output) = check_after("export TMPDIR=missing");
    assert!(
        code == Some(2)
            && output.contains("into the temporary directory missing: ")
            && output.contains("set TMPDIR"),
        "{output}"
    );
}
