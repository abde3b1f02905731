//! What a clone costs: the check before its first build, and the demo's load.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::program::{chaos, text};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

#[test]
fn the_demo_stops_before_its_build_if_memory_is_short() {
    for (free_gib, swap_gib, limit, code, words) in [
        (8, 0, "max", 0, "the first build takes about"),
        (
            2,
            4,
            "9223372036854771712",
            0,
            "the first build takes about",
        ),
        (2, 0, "max", 3, "2147 MB are available"),
        (8, 0, "2500000000", 3, "2500 MB are available"),
        (8, 0, "3000000000", 0, "the first build takes about"),
    ] {
        let root = tempfile::tempdir().unwrap();
        let meminfo = format!(
            "MemAvailable: {} kB\nSwapFree: {} kB",
            free_gib << 20,
            swap_gib << 20
        );
        for (folder, file, text) in [
            ("proc", "meminfo", &*meminfo),
            ("sys/fs/cgroup", "memory.max", limit),
        ] {
            fs::create_dir_all(root.path().join(folder)).unwrap();
            fs::write(root.path().join(folder).join(file), format!("{text}\n")).unwrap();
        }
        let output = Command::new(Path::new(ROOT).join("scripts/build-estimate"))
            .arg(root.path())
            .output()
            .unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(
            output.status.code() == Some(code) && text.contains(words),
            "{text}"
        );
    }
}

#[test]
fn the_demo_sends_a_hundred_records_per_second() {
    let makefile = fs::read_to_string(Path::new(ROOT).join("Makefile")).unwrap();
    let plan = makefile
        .lines()
        .find_map(|line| line.strip_prefix("PLAN ?= "))
        .unwrap();
    let arguments: Vec<&str> = ["run", "--dry-run", "--json"]
        .into_iter()
        .chain(plan.split_whitespace())
        .collect();
    let output = chaos(&arguments).current_dir(ROOT).output().unwrap();
    assert!(output.status.success(), "{}", text(&output));
    let forecast: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(forecast["load"][0]["records_per_second"], 20.0 * 5.0);
}
