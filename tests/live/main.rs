//! Tests on real brokers. `cargo test` leaves this binary out; `make test` skips modules named
//! `full`, and `make test-full` adds them. `make test-kubernetes` runs the module `kubernetes`.
//!
//! Tests run in parallel (see [`support::turn`]). They assert counts, order and cause, and wait on
//! conditions. None of them skips itself.

#![allow(
    clippy::unwrap_used,
    reason = "a test that cannot go on should say where"
)]
#![allow(
    clippy::print_stderr,
    reason = "a failed test shows what it waited for"
)]

mod abandoned;
mod apps;
mod audit;
mod bench;
mod cluster;
mod codecs;
#[path = "../it/program.rs"]
mod command;
mod compare;
mod delete_and_recover;
mod demo;
mod descriptions;
mod every_step;
#[path = "../it/documents/examples.rs"]
mod examples;
mod existing;
mod flows;
mod full;
mod groups;
mod java;
mod kill;
mod kubernetes;
mod layers;
mod librdkafka;
mod losses;
#[path = "../it/max_age/arithmetic.rs"]
mod max_age;
mod operations;
mod plans;
mod priority;
mod program;
mod refresh;
mod repeats;
mod results;
mod runs;
mod security;
mod support;
mod tail;
mod trace;
mod workers;
