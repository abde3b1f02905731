//! Shell completions and manual pages, checked by the real shells and `man`.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use crate::program::chaos;

fn stdout(output: &Output) -> String {
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout.clone()).unwrap()
}

/// Runs a program with `text` on its standard input; `None` if it is not installed.
fn run_with_input(program: &str, arguments: &[&str], text: &str) -> Option<Output> {
    let mut command = Command::new(program);
    command
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command
        .spawn()
        .inspect_err(|error| {
            assert!(
                std::env::var_os("CI").is_none(),
                "cannot start {program} ({error}): scripts/setup test-tools"
            );
            eprintln!("skipped: no {program} here");
        })
        .ok()?;
    child
        .stdin
        .take()
        .unwrap()
        .write_all(text.as_bytes())
        .unwrap();
    Some(child.wait_with_output().unwrap())
}

fn commands_of(path: &[&str]) -> Vec<String> {
    let help = stdout(&chaos(&[path, &["--help"]].concat()).output().unwrap());
    // The program lists its commands under several headings.
    let Some((_, listed)) = help.split_once(if path.is_empty() {
        "\nUsage: "
    } else {
        "\nCommands:\n"
    }) else {
        return Vec::new();
    };
    let rows = listed
        .lines()
        .take_while(|line| *line != "Options:")
        .filter(|line| line.starts_with("  "));
    let names = rows
        .filter(|row| !row.starts_with("   "))
        .filter_map(|row| row.split_whitespace().next());
    names
        .filter(|name| *name != "help")
        .map(str::to_owned)
        .collect()
}

#[test]
fn each_shells_script_completes_every_command() {
    for (shell, check) in [
        ("bash", Some("bash")),
        ("zsh", Some("zsh")),
        ("fish", Some("fish")),
        ("elvish", None),
        ("powershell", None),
    ] {
        let script = stdout(&chaos(&["completions", shell]).output().unwrap());
        for command in commands_of(&[]).iter().chain(&commands_of(&["plan"])) {
            assert!(
                script.contains(command.as_str()),
                "{shell} does not know {command}"
            );
        }
        if let Some(parsed) = check.and_then(|program| run_with_input(program, &["-n"], &script)) {
            assert!(
                parsed.status.success(),
                "{shell}: {}",
                String::from_utf8_lossy(&parsed.stderr)
            );
        }
    }
    assert_eq!(
        chaos(&["completions", "tcsh"])
            .output()
            .unwrap()
            .status
            .code(),
        Some(2)
    );
}

/// Checks what bash offers after `chaos pl`.
#[test]
fn bash_completes_a_command() {
    let script = stdout(&chaos(&["completions", "bash"]).output().unwrap());
    let query = "\nCOMP_WORDS=(chaos pl); COMP_CWORD=1; _chaos chaos pl chaos; printf '%s\\n' \
                 \"${COMPREPLY[@]}\"\n";
    let Some(offered) = run_with_input("bash", &[], &(script + query)) else {
        return;
    };
    assert_eq!(
        stdout(&offered),
        "plan\n",
        "{}",
        String::from_utf8_lossy(&offered.stderr)
    );
}

#[test]
fn every_command_has_a_manual_page_that_renders() {
    let folder = tempfile::tempdir().unwrap();
    let into = folder.path().join("man1");
    let printed = stdout(
        &chaos(&["man", "--out", into.to_str().unwrap()])
            .output()
            .unwrap(),
    );
    let mut expected = BTreeSet::from(["chaos.1".to_owned()]);
    for command in commands_of(&[]) {
        expected.extend(
            commands_of(&[&command])
                .iter()
                .map(|below| format!("chaos-{command}-{below}.1")),
        );
        expected.insert(format!("chaos-{command}.1"));
    }
    let pages: BTreeSet<String> = std::fs::read_dir(&into)
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    assert_eq!(pages, expected);
    assert!(
        printed.starts_with(&format!("wrote {} pages to ", pages.len())),
        "{printed}"
    );
    for page in &pages {
        assert_renders(&into, page);
    }
}

/// Asserts that a page has the standard sections and that `man` renders it without warnings.
fn assert_renders(folder: &Path, page: &str) {
    let text = std::fs::read_to_string(folder.join(page)).unwrap();
    for part in [".TH ", ".SH NAME", ".SH SYNOPSIS", ".SH OPTIONS"] {
        assert!(text.contains(part), "{page} lacks {part}");
    }
    let Some(read) = run_with_input("man", &["--warnings", "-l", "-"], &text) else {
        return;
    };
    let shown = String::from_utf8_lossy(&read.stdout);
    let name = page.trim_end_matches(".1");
    assert!(
        read.status.success() && read.stderr.is_empty() && shown.contains(name),
        "{page}: {}",
        String::from_utf8_lossy(&read.stderr)
    );
}

#[test]
fn one_page_can_be_printed_and_an_unknown_one_is_an_error() {
    let page = stdout(&chaos(&["man", "plan", "check"]).output().unwrap());
    assert!(page.contains(".TH chaos-plan-check 1"), "{page}");
    let wrong = chaos(&["man", "plan", "chck"]).output().unwrap();
    let printed = String::from_utf8_lossy(&wrong.stderr).into_owned();
    assert_eq!(
        (
            wrong.status.code(),
            printed.contains("`chaos plan` has no command `chck`: expected one of check")
        ),
        (Some(2), true),
        "{printed}"
    );
}
