//! The JSON lines of Kafka's verifiable producer and consumer. Any other output is only saved.

use memchr::memmem;
use serde::Deserialize;

use super::output::LINE_BYTES_MAX;
use crate::traffic::Wire;
use chaos_common::clock::Moment;
use chaos_common::ids::{PartitionIndex, TopicName, TopicPartition};
use chaos_kafka::proxy::NamespaceSpec;

/// More records than one poll returns. A longer range is ignored, since it would cost memory.
const RANGE_MAX: u64 = 10_000_000;

/// The name of every event begins with one of these.
const NAME_STARTS: [&str; 2] = ["\"producer_send_", "\"records_consumed\""];

#[derive(Debug, PartialEq, Deserialize)]
#[serde(tag = "name", rename_all = "snake_case")]
enum VerifiableEvent {
    ProducerSendSuccess {
        topic: TopicName,
        value: Option<String>,
    },
    ProducerSendError {
        topic: TopicName,
        value: Option<String>,
    },
    RecordsConsumed {
        partitions: Vec<Consumed>,
    },
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Consumed {
    topic: TopicName,
    partition: PartitionIndex,
    min_offset: u64,
    max_offset: u64,
}

/// The topics get the names that they have in the cluster.
fn parse(line: &str, namespace: &NamespaceSpec) -> Option<VerifiableEvent> {
    let mut event = serde_json::from_str(Some(line).filter(|line| line.starts_with('{'))?).ok()?;
    let qualify = |topic: &mut TopicName| *topic = namespace.qualified(topic.as_str());
    match &mut event {
        VerifiableEvent::ProducerSendSuccess { topic, .. }
        | VerifiableEvent::ProducerSendError { topic, .. } => qualify(topic),
        VerifiableEvent::RecordsConsumed { partitions } => {
            for partition in partitions.iter_mut() {
                qualify(&mut partition.topic);
            }
        }
    }
    Some(event)
}

/// Whether a line is routine, and so does not help to explain a crash.
pub(super) fn is_event(line: &str) -> bool {
    line.starts_with('{')
        && ["\"producer_send_success\"", "\"records_consumed\""]
            .iter()
            .any(|name| line.contains(name))
}

/// The lines that can be events. Parsing every line of JSON would hold up a process that logs a
/// lot.
fn event_lines(lines: &[u8]) -> Vec<&[u8]> {
    let has_name = |text: &[u8]| {
        NAME_STARTS
            .iter()
            .any(|name| memmem::find(text, name.as_bytes()).is_some())
    };
    if !has_name(lines) {
        return Vec::new();
    }
    lines
        .split(|byte| *byte == b'\n')
        .filter(|line| line.starts_with(b"{") && has_name(line))
        .collect()
}

/// Passes the events in these lines of standard output to the application's tracker. The reader of
/// the output cuts a line at `LINE_BYTES_MAX`. Returns false if an event was lost in that way.
pub(super) fn read(
    lines: &[u8],
    namespace: &NamespaceSpec,
    (at, instance): (Moment, u32),
    wire: &Wire,
) -> bool {
    let mut is_complete = true;
    for line in event_lines(lines) {
        match parse(&String::from_utf8_lossy(line), namespace) {
            Some(event) => count(event, (at, instance), wire),
            None if line.len() >= LINE_BYTES_MAX => is_complete = false,
            None => {}
        }
    }
    is_complete
}

fn count(event: VerifiableEvent, (at, instance): (Moment, u32), wire: &Wire) {
    match event {
        VerifiableEvent::ProducerSendSuccess { topic, value } => {
            wire.tracker()
                .report(at, instance, (topic, value.as_deref()), true);
        }
        VerifiableEvent::ProducerSendError { topic, value } => {
            wire.tracker()
                .report(at, instance, (topic, value.as_deref()), false);
        }
        VerifiableEvent::RecordsConsumed { partitions } => {
            let is_plausible = |consumed: &Consumed| {
                consumed
                    .max_offset
                    .checked_sub(consumed.min_offset)
                    .is_some_and(|span| span < RANGE_MAX)
            };
            for Consumed {
                topic,
                partition,
                min_offset,
                max_offset,
            } in partitions.into_iter().filter(is_plausible)
            {
                if let Some(claims) = &mut wire.tracker().claims {
                    claims.consumed(
                        TopicPartition { topic, partition },
                        min_offset..max_offset.saturating_add(1),
                    );
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_events_of_the_verifiable_clients_are_read() {
        let namespace = NamespaceSpec::with_prefix("own-");
        let sent = r#"{"timestamp":1,"name":"producer_send_success","key":null,"value":"7","offset":3,"topic":"t","partition":0}"#;
        assert_eq!(
            parse(sent, &namespace),
            Some(VerifiableEvent::ProducerSendSuccess {
                topic: "own-t".into(),
                value: Some("7".to_owned())
            })
        );
        let read = r#"{"name":"records_consumed","count":2,"partitions":[{"topic":"t","partition":1,"count":2,"minOffset":4,"maxOffset":5}]}"#;
        let partitions = vec![Consumed {
            topic: "own-t".into(),
            partition: PartitionIndex(1),
            min_offset: 4,
            max_offset: 5,
        }];
        assert_eq!(
            parse(read, &namespace),
            Some(VerifiableEvent::RecordsConsumed { partitions })
        );
        let failed = r#"{"name": "producer_send_error", "topic": "t", "value": "8"}"#;
        let lines = format!("started\n{sent}\n{{\"name\":\"shop\"}}\n{read}\n{failed}\n");
        assert_eq!(
            event_lines(lines.as_bytes()),
            [sent, read, failed].map(str::as_bytes)
        );
        for line in [
            "",
            "started",
            "{",
            r#"{"name":"startup_complete"}"#,
            r#"{"level":"info"}"#,
        ] {
            assert_eq!(parse(line, &namespace), None, "{line}");
        }
    }
}
