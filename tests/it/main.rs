//! Integration tests that need no container engine: module structure, plans, the command line,
//! recorded runs and pages.
//!
//! Tests that open pages need `CHAOS_TEST_BROWSER=1`, which `make test` sets. Tests on real brokers
//! are in `tests/live`.

#![allow(
    clippy::unwrap_used,
    reason = "a test that cannot go on should say where"
)]
#![allow(
    clippy::print_stderr,
    reason = "a test says what it waits for, and why it is skipped"
)]

mod apps;
mod blind;
mod clean;
mod command_line;
mod compare;
mod damage;
mod documents;
mod extreme_files;
mod figures;
mod fleet;
mod flows;
mod groups;
mod guards;
mod histories;
mod inherited_settings;
mod installed;
mod lateness;
mod licences;
mod matrix;
mod max_age;
mod page;
mod plan_apps;
mod plan_check;
mod plan_command;
mod plan_config_files;
mod plan_docs;
mod plan_expectations;
mod plan_files;
mod plan_groups;
mod plan_guesses;
mod plan_operations;
mod plan_properties;
mod plan_secrets;
mod plan_security;
mod plan_steps;
mod plan_zookeeper;
mod printed_commands;
mod producer_config;
mod program;
mod proofs;
mod released;
mod repository;
mod services;
mod shell;
mod structure;
mod trace;
