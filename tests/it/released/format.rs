//! The format version: written, optional when read, and rejected by every command when it is newer.

use std::fs;
use std::path::Path;

use chaos_recording::event_reader::EventReader;
use chaos_recording::folder::RunFolder;
use chaos_report::results::Results;
use kafka_chaos::run::compare::Manifest;
use serde_json::Value;

use super::{chaos_in, files, read_json, unpack};
use crate::program::text;

const RUN: &str = "runs/001-2s-control";

/// Replaces a file with one of format 2 that has no other known field; each command must reject it
/// and change nothing.
fn assert_rejected(folder: &Path, file: &str, commands: &[&[&str]], code: i32) {
    fs::write(folder.join(file), "{\"format\": 2}\n").unwrap();
    let before = files(folder);
    for arguments in commands {
        let output = chaos_in(folder, arguments);
        let expected = format!(
            "error: {file} has format 2, but this version of chaos supports format 1\n  upgrade \
             chaos to read it\n"
        );
        assert_eq!(
            (text(&output).replace("./", ""), output.status.code()),
            (expected, Some(code)),
            "{arguments:?}"
        );
        assert!(files(folder) == before, "{arguments:?} changed files");
    }
}

#[test]
fn new_runs_name_their_format_without_a_new_line() {
    let stored = unpack("runs/only-broker-down");
    let new = tempfile::tempdir().unwrap();
    let read = |folder: &Path| {
        EventReader::open(folder)
            .unwrap()
            .take(3)
            .map(Result::unwrap)
            .collect::<Vec<_>>()
    };
    let events = read(stored.path());
    let mut results = Results::create(RunFolder::exactly(new.path()).unwrap()).unwrap();
    for event in &events {
        results.write(event).unwrap();
    }
    results.finish().unwrap();

    let lines = fs::read_to_string(new.path().join("facts.jsonl")).unwrap();
    let formats: Vec<_> = lines
        .lines()
        .map(|line| {
            serde_json::from_str::<Value>(line)
                .unwrap()
                .get("format")
                .cloned()
        })
        .collect();
    assert_eq!(formats, [Some(1.into()), None, None]);
    assert_eq!(read_json(&new.path().join("run.json"))["format"], 1);
    assert_eq!(read(new.path()), events);
}

#[test]
fn a_manifest_without_a_format_has_format_1() {
    let folder = unpack("comparisons/max-age");
    let path = folder.path().join("comparison.json");
    let expected = Manifest::read(folder.path()).unwrap().unwrap();
    let mut manifest = read_json(&path);
    assert_eq!(
        manifest.as_object_mut().unwrap().remove("format").unwrap(),
        1
    );
    fs::write(path, manifest.to_string()).unwrap();
    assert_eq!(Manifest::read(folder.path()).unwrap(), Some(expected));
}

#[test]
fn a_newer_run_is_rejected() {
    let other = unpack("runs/only-broker-down");
    let other = other.path().to_str().unwrap();
    let commands: [&[&str]; 7] = [
        &["report", RUN, "--junit", "junit.xml"],
        &["report", "--json", RUN],
        &["compare", RUN, other],
        &[
            "compare",
            "--variant",
            &format!("a={RUN}"),
            "--variant",
            &format!("b={other}"),
        ],
        &["compare", "."],
        &["compare", "--resume", ".", "--again"],
        &["compare", "--resume", ".", "--dry-run"],
    ];
    for file in ["facts.jsonl", "run.json"] {
        assert_rejected(
            unpack("comparisons/max-age").path(),
            &format!("{RUN}/{file}"),
            &commands,
            3,
        );
    }
}

#[test]
fn an_unfinished_newer_run_is_not_set_aside() {
    let folder = unpack("comparisons/max-age");
    fs::remove_file(folder.path().join(RUN).join("run.json")).unwrap();
    assert_rejected(
        folder.path(),
        &format!("{RUN}/facts.jsonl"),
        &[&["compare", "--resume", "."]],
        3,
    );
}

#[test]
fn a_newer_manifest_is_rejected() {
    let plan = concat!(env!("CARGO_MANIFEST_DIR"), "/plans/broker-kill.toml");
    let commands: [&[&str]; 4] = [
        &["compare", "."],
        &["compare", "--resume", "."],
        &["compare", "--resume", ".", "--dry-run"],
        &["compare", plan, "--out", "."],
    ];
    assert_rejected(
        unpack("comparisons/max-age").path(),
        "comparison.json",
        &commands,
        2,
    );
}
