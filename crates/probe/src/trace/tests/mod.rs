//! Each test injects one fault into a healthy observation, and checks the first finding's cause,
//! layer, nodes and text.

mod addresses;
mod causes;
mod controllers;
mod differences;
mod foreign;
mod live;
mod log;
mod partitions;
mod remedies;
mod zookeeper;

use super::diagnosis::{Cause, Outcome};
use super::fixtures::{healthy, ids};
use super::observation::TraceRound;
use super::{Diagnosis, diagnose};

/// A case: its name, the fault, and the expected cause, nodes and substring of the first finding.
type Row = (
    &'static str,
    fn(&mut TraceRound),
    Cause,
    &'static [i32],
    &'static str,
);

fn diagnosed(inject: impl Fn(&mut TraceRound)) -> Diagnosis {
    let mut observation = healthy();
    inject(&mut observation);
    diagnose(&observation)
}

fn check(rows: &[Row]) {
    for (name, inject, cause, nodes, text) in rows {
        check_first(name, &diagnosed(inject), *cause, nodes, text);
    }
}

fn check_first(name: &str, diagnosis: &Diagnosis, cause: Cause, nodes: &[i32], text: &str) {
    let first = diagnosis
        .findings
        .first()
        .unwrap_or_else(|| panic!("{name}: nothing found: {}", diagnosis.sentence));
    assert_eq!(
        (first.cause, &first.nodes),
        (cause, &ids(nodes)),
        "{name}: {:#?}",
        diagnosis.findings
    );
    assert!(
        diagnosis.sentence.contains(text),
        "{name}: {}",
        diagnosis.sentence
    );
    assert!(!diagnosis.next.is_empty(), "{name}");
    let outcome = if cause == Cause::NoResponse {
        Outcome::Unreachable
    } else {
        Outcome::Stuck
    };
    assert_eq!(
        (diagnosis.outcome, diagnosis.layer()),
        (outcome, cause.layer()),
        "{name}"
    );
}
