use std::collections::BTreeMap;
use std::time::Duration;

use super::*;
use chaos_common::ids::{PartitionIndex, ProducerIndex};
use chaos_kafka::wire::headers::HeaderBuffer;
use chaos_kafka::wire::log::LogRecord;
use chaos_load::id::{ProducerKey, RecordId};
use chaos_model::{FlowEnd, Guarantee};

const SEED: u64 = 7;

/// A record as `KEY VALUE [HEADER=VALUE]`, where `#N` stands for a generated ID. Each is 100 ms
/// after the one before.
struct Log(Vec<String>);

fn id(sequence: u64) -> String {
    RecordId {
        author: ProducerKey::new(1, SEED, ProducerIndex(0)),
        sequence,
    }
    .to_string()
}

fn partition(topic: &str) -> TopicPartition {
    TopicPartition {
        topic: topic.into(),
        partition: PartitionIndex(0),
    }
}

impl Log {
    fn of(text: &str) -> Self {
        let filled = |record: &str| {
            (0..10).fold(record.to_owned(), |record, number| {
                record.replace(&format!("#{number}"), &id(number))
            })
        };
        Self(
            text.split("; ")
                .filter(|record| !record.is_empty())
                .map(filled)
                .collect(),
        )
    }

    fn visit(&self, from_ms: i64, mut visit: impl FnMut(&RecordEntry<'_>)) {
        for (offset, text) in (0..).zip(&self.0) {
            let words = Vec::from_iter(text.split(' '));
            let mut headers = HeaderBuffer::default();
            headers.begin(words.len() - 2);
            for (name, value) in words[2..].iter().filter_map(|word| word.split_once('=')) {
                headers.push(name.as_bytes(), Some(value.as_bytes()));
            }
            let record = LogRecord {
                offset,
                timestamp_ms: from_ms + 100 * offset,
                key: Some(words[0].as_bytes()),
                value: Some(words[1].as_bytes()),
            };
            visit(&RecordEntry {
                record,
                headers: headers.headers(),
            });
        }
    }
}

fn setup(source: &str, position: Option<ReadPosition>) -> FlowSetup {
    let source = IdSource::parse(source).unwrap();
    let spec = FlowSpec {
        name: "f".to_owned(),
        from: FlowEnd::Topic("in".into()),
        condition: None,
        to: FlowEnd::Topic("out".into()),
        dead_letter: None,
        guarantee: Guarantee::AtLeastOnce,
        keeps_order: false,
        input_id: source.clone(),
        output_id: source,
        app: None,
        before: None,
        within: Duration::ZERO,
    };
    let readers = Readers {
        positions: BTreeMap::from_iter(position.map(|position| (partition("in"), position))),
        ..Readers::default()
    };
    FlowSetup {
        spec,
        seed: SEED,
        origin_ms: 0,
        readers,
        stale: FxHashSet::default(),
        set_aside: Default::default(),
        masker: Masker::default(),
    }
}

fn committed(offset: i64) -> Option<ReadPosition> {
    Some(ReadPosition {
        start: 0,
        committed: Some(offset),
        fetched: 99,
    })
}

fn check(setup: FlowSetup, inputs: &str, outputs: &str, dead_letters: &str) -> FlowOutcome {
    let source = setup.spec.input_id.clone();
    let inputs = Log::of(inputs);
    let mut check = FlowCheck::new(setup);
    inputs.visit(0, |entry| _ = check.input(&partition("in"), entry));
    Log::of(outputs).visit(1_000, |entry| {
        check.output(&source, &partition("out"), entry);
    });
    Log::of(dead_letters).visit(1_000, |entry| {
        check.dead_letter(&source, &partition("dead"), entry);
    });
    let (mut outcome, mut examples) = check.finish();
    inputs.visit(0, |entry| {
        _ = examples.input(&partition("in"), entry, &mut outcome.findings);
    });
    outcome
}

/// The counts that are unknown or not zero.
fn counts(outcome: &FlowOutcome) -> String {
    let counts = serde_json::to_value(outcome.counts).unwrap();
    let shown =
        counts.as_object().unwrap().iter().filter(|(name, count)| {
            **count != 0 && !["inputs", "outputs"].contains(&name.as_str())
        });
    chaos_common::digits::joined(shown.map(|(name, count)| format!("{name}={count}")), " ")
}

const FOUR: &str = "a #0; a #1; b #2; a #3";

#[test]
fn each_outcome_of_an_input_is_counted_once() {
    let outcome = check(
        setup("generated", committed(3)),
        FOUR,
        "#0 #0; x invoice-#0; x none",
        "x #2",
    );
    assert_eq!(
        counts(&outcome),
        "dead_lettered=1 delivered=1 duplicated=1 missing=1 surplus_outputs=1 unread=1 \
         without_input=1"
    );
    let examples = outcome.findings.iter().map(|finding| {
        (
            finding.kind,
            finding.first_ms,
            finding.examples[0].id.clone().map(String::from),
            finding.examples[0].place.as_str(),
        )
    });
    let expected = [
        (FindingKind::Missing, Some(100), Some(id(1)), "in/0@1"),
        (FindingKind::Duplicated, Some(0), Some(id(0)), "in/0@0"),
        (FindingKind::DeadLettered, Some(200), Some(id(2)), "in/0@2"),
        (FindingKind::WithoutInput, Some(1_200), None, "out/0@2"),
    ];
    assert_eq!(Vec::from_iter(examples), expected);
    assert_eq!(
        (
            outcome.latency.map(|latency| latency.max_ms),
            outcome.unknown.len()
        ),
        (Some(1_000), 0)
    );
}

#[test]
fn duplicates_have_the_time_of_their_last_surplus_output() {
    let repeated = |source, inputs, outputs| {
        let findings = check(setup(source, committed(4)), inputs, outputs, "").findings;
        Vec::from_iter(findings.iter().map(|finding| finding.repeated_ms))
    };
    assert_eq!(
        repeated("generated", FOUR, "x #0; x #1; x #0; x #1; x #2"),
        [None, Some(1_300)]
    );
    // The second output of `b` belongs to its second input.
    assert_eq!(
        repeated("key", "a 1; b 1; b 2", "a x; a x; b x; b x"),
        [Some(1_100)]
    );
}

#[test]
fn an_input_whose_output_is_behind_an_open_transaction_is_lag() {
    let mut check = FlowCheck::new(setup("generated", committed(4)));
    let source = IdSource::parse("generated").unwrap();
    Log::of(FOUR).visit(0, |entry| _ = check.input(&partition("in"), entry));
    Log::of("x #0").visit(0, |entry| check.output(&source, &partition("out"), entry));
    Log::of("x #0; x #2; x #3").visit(0, |entry| {
        check.hidden_output(&source, &partition("out"), entry);
    });
    assert_eq!(counts(&check.finish().0), "delivered=1 missing=1 unread=2");
}

#[test]
fn only_inputs_of_one_key_have_an_order() {
    let order = |outputs| {
        check(setup("generated", committed(4)), FOUR, outputs, "")
            .counts
            .out_of_order
    };
    assert_eq!(
        [
            order("x #2; x #0; x #1; x #3; x #0"),
            order("x #3; x #0; x #1; x #2")
        ],
        [Some(0), Some(2)]
    );
}

#[test]
fn a_key_keeps_its_order_when_it_moves_to_another_input_partition() {
    // The first two inputs are in one partition, with the times 0 and 100 ms. The other two are in
    // a new one.
    let order = |moved_ms, outputs| {
        let setup = setup("generated", committed(2));
        let source = setup.spec.input_id.clone();
        let added = TopicPartition {
            partition: PartitionIndex(1),
            ..partition("in")
        };
        let mut check = FlowCheck::new(setup);
        Log::of("a #0; a #1").visit(0, |entry| _ = check.input(&partition("in"), entry));
        Log::of("a #2; b #3").visit(moved_ms, |entry| _ = check.input(&added, entry));
        Log::of(outputs).visit(1_000, |entry| {
            check.output(&source, &partition("out"), entry);
        });
        check.finish().0.counts.out_of_order.unwrap()
    };
    assert_eq!(
        [
            order(200, "x #3; x #0; x #1; x #2"),
            order(200, "x #2; x #0; x #1; x #3")
        ],
        [0, 2]
    );
    assert_eq!(
        order(100, "x #0; x #2; x #1; x #3"),
        0,
        "equal timestamps give no order"
    );
}

#[test]
fn a_copied_id_header_counts_only_where_there_is_no_other_id() {
    let outcome = check(
        setup("generated", committed(4)),
        FOUR,
        "x #0 chaos-id=#1; x total chaos-id=#2; x y own=#3",
        "",
    );
    assert_eq!(counts(&outcome), "delivered=3 missing=1");
}

#[test]
fn the_reader_position_distinguishes_loss_from_lag() {
    let fetched = Some(ReadPosition {
        start: 0,
        committed: None,
        fetched: 3,
    });
    let late = Some(ReadPosition {
        start: 1,
        committed: Some(4),
        fetched: 4,
    });
    for (position, expected, unknowns) in [
        (committed(2), "delivered=1 missing=1 unread=2", 0),
        (late, "before_start=1 delivered=1 missing=2", 0),
        (fetched, "delivered=1 missing=1 unconfirmed=1 unread=1", 1),
        (None, "delivered=1 missing=1 unread=2", 0),
    ] {
        let outcome = check(setup("generated", position), FOUR, "x #1", "");
        assert_eq!(
            (counts(&outcome).as_str(), outcome.unknown.len()),
            (expected, unknowns),
            "{position:?}"
        );
    }
}

#[test]
fn the_inputs_of_a_partition_that_another_member_reads_are_not_lag() {
    let outcome = |outputs| {
        let mut setup = setup("generated", None);
        setup.readers.positions.insert(
            TopicPartition {
                partition: PartitionIndex(1),
                ..partition("in")
            },
            committed(0).unwrap(),
        );
        check(setup, FOUR, outputs, "")
    };
    let broken = outcome("x #0");
    let healthy = outcome("x #0; x #1; x #2; x #3");
    assert_eq!(
        (
            broken.counts.unconfirmed,
            broken.counts.unread,
            broken.counts.missing
        ),
        (Some(3), Some(0), None)
    );
    assert!(
        broken.unknown.len() == 1
            && broken.unknown[0].starts_with("3 inputs had no output, in partitions of in"),
        "{broken:?}"
    );
    assert_eq!(
        (counts(&healthy).as_str(), healthy.unknown.len()),
        ("delivered=4", 0)
    );
}

#[test]
fn an_inconclusive_check_is_neither_a_pass_nor_a_loss() {
    let mut behind = setup("generated", committed(4));
    behind.readers.behind.insert("repartition".into());
    let stale = FlowSetup {
        stale: FxHashSet::from_iter([ids::hash(b"b")]),
        ..setup("key", committed(4))
    };
    for (setup, inputs, outputs, why) in [
        (behind, FOUR, "x #0", "records still waited in repartition"),
        (
            setup("generated", committed(4)),
            FOUR,
            "x invoice",
            "no output has the ID of an input",
        ),
        (
            setup("generated", committed(0)),
            FOUR,
            "",
            "no input had an output",
        ),
        (setup("generated", None), "", "", "in has no input"),
        (
            setup("generated", committed(2)),
            "a #0; a plain",
            "x #0",
            "1 record of in had no ID",
        ),
        (
            setup("key", committed(4)),
            FOUR,
            "a x; a x; b x",
            "1 ID had several inputs and fewer outputs",
        ),
        (stale, "b x", "b x", "printed before the run"),
    ] {
        let outcome = check(setup, inputs, outputs, "");
        assert!(
            outcome.unknown.len() == 1 && outcome.unknown[0].contains(why),
            "{why}: {outcome:?}"
        );
        assert!(
            outcome.counts.missing.is_none_or(|missing| missing == 0),
            "{why}"
        );
    }
}

#[test]
fn a_named_id_may_have_several_events_but_a_resent_or_poison_record_needs_no_output() {
    let inputs =
        r#"k {"n":1}; k {"n":1}; k {"n":2}; k {"n":2} chaos-step=resent; k { chaos-step=poison"#;
    let outcome = check(
        setup("/n", committed(5)),
        inputs,
        r#"k {"n":"1"}; k {"n":1}; k {"n":2}; k {"n":2}"#,
        "",
    );
    assert_eq!(
        counts(&outcome),
        "delivered=2 duplicated=1 poison=1 repeated_inputs=2 surplus_outputs=1"
    );
    assert_eq!(outcome.findings[0].examples[0].id.as_deref(), Some("2"));
}

#[test]
fn the_lines_of_a_command_are_matched_and_never_quoted() {
    let mut check = FlowCheck::new(setup("offset", committed(4)));
    Log::of(FOUR).visit(0, |entry| _ = check.input(&partition("in"), entry));
    for (number, line) in (1..).zip(
        ["card number\n", "\r\n"]
            .into_iter()
            .chain(["0/0\r\n"; 300])
            .chain([" 0/3"]),
    ) {
        check.line(&IdSource::Offset, number, line.as_bytes());
    }
    let outcome = check.finish().0;
    assert_eq!(
        counts(&outcome),
        "delivered=2 duplicated=1 missing=2 surplus_outputs=299 without_input=1"
    );
    assert_eq!(
        outcome.findings[2].examples,
        [Example {
            id: None,
            place: "line 1".to_owned()
        }]
    );
}

#[test]
fn a_condition_divides_the_inputs_into_those_with_and_without_an_output() {
    let inputs = r#"a {"n":1}; b {"n":5}; c {"n":7}; d {"n":2}"#;
    let rows = [
        ("/n > 2", "b x; c x", "delivered=2 filtered=2"),
        ("/n > 2", "c x", "delivered=1 filtered=2 missing=1"),
        (
            "/n > 2",
            "a x; b x; c x",
            "delivered=3 filtered=1 unexpected=1",
        ),
    ];
    let with = |condition| {
        let mut setup = setup("key", committed(4));
        setup.spec.condition = InputCondition::parse(condition);
        setup
    };
    for (condition, outputs, expected) in rows {
        let outcome = check(with(condition), inputs, outputs, "");
        assert_eq!(
            (counts(&outcome).as_str(), outcome.unknown.len()),
            (expected, 0),
            "{outputs}"
        );
    }
    for misspelt in ["/m > 2", "/m != 2"] {
        let outcome = check(with(misspelt), inputs, "b x; c x", "");
        assert!(
            outcome.unknown[0].starts_with("no input has a value") && outcome.findings.is_empty(),
            "{outcome:?}"
        );
    }
    let mut incomplete = FlowCheck::new(with("/n > 2"));
    Log::of(inputs).visit(0, |entry| _ = incomplete.input(&partition("in"), entry));
    incomplete.note_gap("the outputs could not be read".to_owned());
    assert_eq!(incomplete.finish().0.counts.unexpected, None);
    // One of the two records with this ID needs an output.
    assert_eq!(
        counts(&check(with("/n > 2"), r#"a {"n":1}; a {"n":5}"#, "a x", "")),
        "delivered=1 repeated_inputs=1"
    );
}

#[test]
fn the_lines_of_a_command_are_inputs_without_a_time() {
    let mut setup = setup("value", None);
    setup.spec.from = FlowEnd::Command(chaos_model::Program::default());
    let lines = ["1\n", "2\r\n", "\n", "3"];
    let mut check = FlowCheck::new(setup);
    for line in &lines {
        check.input_line(line.as_bytes());
    }
    let source = IdSource::parse("/after/id").unwrap();
    Log::of(r#"k {"after":{"id":1}}; k {"after":{"id":1}}; k {"after":{"id":2}}"#)
        .visit(0, |entry| check.output(&source, &partition("out"), entry));
    let (mut outcome, mut examples) = check.finish();
    for (number, line) in (1..).zip(lines) {
        examples.input_line(number, line.as_bytes(), &mut outcome.findings);
    }
    assert_eq!(
        counts(&outcome),
        "delivered=2 duplicated=1 missing=1 out_of_order=null surplus_outputs=1"
    );
    assert_eq!(
        (outcome.latency, outcome.findings[0].first_ms),
        (None, None)
    );
    assert_eq!(
        outcome.findings[0].examples,
        [Example {
            id: Some("3".into()),
            place: "line 4".to_owned()
        }]
    );
}

/// Thirty inputs, 100 ms apart, which the application has all committed.
fn proves_flow(has_output: impl Fn(u64) -> bool, header: &str, first_fault_ms: i64) -> bool {
    let record = |number| format!("k {}", id(number));
    let mut check = FlowCheck::new(setup("generated", committed(30)));
    Log((0..30).map(record).collect()).visit(0, |entry| _ = check.input(&partition("in"), entry));
    let outputs = (0..30).filter(|number| has_output(*number));
    Log(outputs.map(|number| record(number) + header).collect()).visit(0, |entry| {
        check.output(&IdSource::Generated, &partition("out"), entry);
    });
    check.proves_flow(first_fault_ms)
}

#[test]
fn the_outputs_before_the_first_fault_prove_a_flow() {
    assert!(proves_flow(|_| true, "", 3_000));
    assert!(
        proves_flow(|number| number != 25, "", 2_000),
        "a loss during the faults"
    );
    assert!(!proves_flow(|number| number != 5, "", 3_000), "a filter");
    assert!(!proves_flow(|_| true, "", 900), "nine inputs");
    assert!(
        !proves_flow(|_| true, " kafka_dlt-exception=x", 3_000),
        "dead letters"
    );
}

#[test]
fn an_input_waits_after_the_committed_offset_of_a_retry_topic() {
    let mut setup = setup("generated", committed(4));
    setup.readers.deferred.insert(partition("retry"), 1);
    let mut check = FlowCheck::new(setup);
    Log::of(FOUR).visit(0, |entry| _ = check.input(&partition("in"), entry));
    Log::of("x #0; x #3").visit(0, |entry| {
        check.output(&IdSource::Generated, &partition("out"), entry);
    });
    Log::of("x #1; x #2").visit(0, |entry| {
        check.side_record(&IdSource::Generated, &partition("retry"), entry);
    });
    assert_eq!(counts(&check.finish().0), "delivered=2 missing=1 unread=1");
}

#[test]
fn only_the_last_inputs_before_a_commit_were_lost_at_an_exit() {
    let mut setup = setup("generated", committed(4));
    setup
        .readers
        .commits_at_exits
        .insert(partition("in"), [(3, 700)].into());
    let findings = check(setup, FOUR, "x #1; x #3", "").findings;
    let found = findings
        .iter()
        .map(|finding| (finding.first_ms, finding.lost_at.map(|lost| lost.at_ms)));
    assert_eq!(
        Vec::from_iter(found),
        [(Some(0), None), (Some(200), Some(700))]
    );
}

#[test]
fn a_truncated_output_was_lost_when_it_was_sent_and_not_with_its_input() {
    let mut setup = setup("generated", committed(4));
    for (sequence, at_ms) in [(0, 58_000), (1, 60_000), (2, 61_000)] {
        let author = ProducerKey::new(1, SEED, ProducerIndex(0));
        let event = LossEvent {
            event: LossEventKind::UnreplicatedWrite,
            at_ms,
        };
        setup
            .readers
            .send_events
            .insert(RecordId { author, sequence }, event);
    }
    let findings = check(setup, FOUR, "x #0; x #3", "").findings;
    let found = findings
        .iter()
        .map(|finding| (finding.count, finding.lost_at.map(|lost| lost.at_ms)));
    assert_eq!(Vec::from_iter(found), [(2, Some(60_000))]);
}
