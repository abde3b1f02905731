//! What a clone costs: the check before its first build, and the demo's load.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::program::{chaos, text};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

#[test]
fn the_demo_starts_only_as_many_compilers_as_the_memory_holds() {
    for (free_gib, swap_gib, limit, jobs, words) in [
        (64, 0, "max", "16\n", "takes about 4 minutes"),
        (8, 0, "max", "5\n", "takes about 6 minutes"),
        (1, 4, "9223372036854771712", "3\n", "takes about 8 minutes"),
        (8, 0, "3000000000", "1\n", "takes about 19 minutes"),
        (2, 0, "max", "", "2147 MB are available"),
        (8, 0, "2500000000", "", "2500 MB are available"),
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
            // nproc prints this.
            .env("OMP_NUM_THREADS", "16")
            .env_remove("OMP_THREAD_LIMIT")
            .output()
            .unwrap();
        let message = String::from_utf8(output.stderr).unwrap();
        assert!(message.contains(words), "{message}");
        assert_eq!(String::from_utf8(output.stdout).unwrap(), jobs);
        let code = if jobs.is_empty() { 3 } else { 0 };
        assert_eq!(output.status.code(), Some(code));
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
