//! What the names and headers of an application's outputs say about their purpose. No I/O.

use chaos_common::ids::TopicName;
use chaos_kafka::wire::log::RecordEntry;

/// Words in the names of dead-letter topics.
const DEAD_LETTER_WORDS: [&str; 14] = [
    "dlq",
    "dlt",
    "dead",
    "deadletter",
    "deadletters",
    "error",
    "errors",
    "failed",
    "failures",
    "invalid",
    "parked",
    "parking",
    "poison",
    "rejected",
];

/// How the headers of dead letters begin in Spring, Connect, Streams and SmallRye.
const DEAD_LETTER_HEADERS: [&str; 4] = [
    "kafka_dlt-",
    "__connect.errors.",
    "__streams.errors.",
    "dead-letter-",
];

/// `name` is without the run's prefix.
pub fn names_dead_letters(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let mut words = name.split(['.', '-', '_']);
    words.any(|word| DEAD_LETTER_WORDS.contains(&word))
}

pub(crate) fn is_changelog(topic: &TopicName) -> bool {
    topic.as_str().ends_with("-changelog")
}

pub(super) fn is_dead_letter(entry: &RecordEntry<'_>) -> bool {
    entry.headers.iter().any(|(name, _)| {
        DEAD_LETTER_HEADERS
            .iter()
            .any(|start| name.starts_with(start.as_bytes()))
    })
}

#[test]
fn a_word_of_the_name_marks_dead_letters() {
    for name in ["orders.DLT", "orders-dlq", "dead_letters", "billing.errors"] {
        assert!(names_dead_letters(name), "{name}");
    }
    for name in ["invoices", "deadlines", "terror-alerts"] {
        assert!(!names_dead_letters(name), "{name}");
    }
}
