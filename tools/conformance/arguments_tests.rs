//! Checks that the program accepts the documented command lines.

use std::collections::BTreeSet;

use clap::Parser;

use crate::{Arguments, PLANS, documented};

#[test]
fn every_documented_command_line_is_accepted() {
    let text = include_str!("../../docs/measurements.md");
    let flags = documented::flags(text, "CONFORMANCE_FLAGS");
    let commands = documented::commands(text, "--example conformance -- ");
    assert!(
        !flags.is_empty() && !commands.is_empty(),
        "the documentation shows none any more"
    );
    for words in flags.into_iter().chain(commands) {
        let arguments = Arguments::try_parse_from(
            std::iter::once("conformance".to_owned()).chain(words.clone()),
        );
        let arguments = arguments.unwrap_or_else(|error| panic!("{words:?}: {error}"));
        assert!(
            arguments.plans.iter().all(|plan| plan.exists()),
            "{words:?}: no such plan"
        );
    }
}

#[test]
fn the_default_versions_are_those_that_make_sets_up() {
    let versions = Arguments::parse_from(["conformance"]).kafka.join(" ");
    assert!(
        include_str!("../../Makefile").contains(&format!("\nKAFKA_TEST_VERSIONS ?= {versions}\n")),
        "{versions}"
    );
}

#[test]
fn the_default_plans_are_those_of_the_published_results() {
    let runs = include_str!("../../results/conformance/runs.csv");
    let published: BTreeSet<&str> = runs
        .lines()
        .skip(1)
        .filter_map(|line| line.split(',').next())
        .collect();
    assert_eq!(published, BTreeSet::from(PLANS));
}
