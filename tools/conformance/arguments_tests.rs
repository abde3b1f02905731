//! Checks that the program accepts the documented command lines.

use clap::Parser;

use crate::{Arguments, documented};

#[test]
fn every_documented_command_line_is_accepted() {
    let text = include_str!("../../docs/measurements.md");
    let flags = documented::flags(text, "CONFORMANCE_FLAGS");
    let commands = documented::commands(text, "--example conformance -- ");
    assert!(!flags.is_empty() && !commands.is_empty(), "the documentation shows none any more");
    for words in flags.into_iter().chain(commands) {
        let arguments = Arguments::try_parse_from(std::iter::once("conformance".to_owned()).chain(words.clone()));
        let arguments = arguments.unwrap_or_else(|error| panic!("{words:?}: {error}"));
        assert!(arguments.plans.iter().all(|plan| plan.exists()), "{words:?}: no such plan");
    }
}
