//! Stored plans give the same `chaos plan show` output and cluster digest as in their release.

use std::fmt::Write;
use std::fs;
use std::path::Path;

use chaos_cluster::labels::digest;
use chaos_plan::Scenario;

use super::{assert_stored, assert_superset, chaos_in, printed_json, read_json, unpack};
use crate::program::text;

/// The 42 shipped plans of `0c850cb`, and 9 that use the features which are stored as broker
/// properties.
const PLANS: usize = 51;

/// The file names of the plans in a folder, in order.
fn plans_in(folder: &Path, count: usize) -> Vec<String> {
    let names = fs::read_dir(folder)
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut plans: Vec<String> = names.filter(|name| name.ends_with(".toml")).collect();
    plans.sort();
    assert_eq!(plans.len(), count);
    plans
}

fn parse(folder: &Path, name: &str) -> Scenario {
    let text = fs::read_to_string(folder.join(name)).unwrap();
    chaos_plan::read(name, &text)
        .unwrap_or_else(|problems| panic!("{problems}"))
        .plan
}

#[test]
fn the_plans_of_the_first_release_mean_the_same() {
    let folder = unpack("plans");
    for name in plans_in(folder.path(), 29) {
        let stored = read_json(&folder.path().join(&name).with_extension("json"));
        assert_superset(
            &name,
            &stored,
            &printed_json(folder.path(), &["plan", "show", "--json", &name]),
            &[],
        );
    }
}

#[test]
fn plans_are_shown_as_before() {
    let folder = unpack("0c850cb/plans");
    for name in plans_in(folder.path(), PLANS) {
        for (flags, extension) in [(&["--json"][..], "json"), (&[], "txt")] {
            let output = chaos_in(folder.path(), &[&["plan", "show", &name], flags].concat());
            assert!(output.status.success(), "{name}: {}", text(&output));
            assert_stored(
                &format!("{name} as {extension}"),
                &folder.path().join(&name).with_extension(extension),
                output.stdout,
            );
        }
    }
}

/// `--reuse` finds a kept cluster by this digest.
#[test]
fn clusters_keep_their_digest() {
    let folder = unpack("0c850cb/plans");
    let mut digests = String::new();
    for name in plans_in(folder.path(), PLANS) {
        let cluster = parse(folder.path(), &name).cluster;
        writeln!(
            digests,
            "{name} {} {}",
            digest(&cluster, false),
            digest(&cluster, true)
        )
        .unwrap();
    }
    assert_stored(
        "spec-digests.txt",
        &folder.path().join("spec-digests.txt"),
        digests,
    );
}
