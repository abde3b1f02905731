//! `[[check]]`: writes the inputs to a private file, and runs the user's command on it.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::ops::ControlFlow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};

use super::command::{Command, bytes_of, within_limit};
use chaos_audit::committed::{CommittedReader, Extent};
use chaos_audit::flow::{AppProgress, Readers, generated_id};
use chaos_cluster::RunId;
use chaos_cluster::temporary::{self, TemporaryDirectory};
use chaos_common::ids::TopicPartition;
use chaos_kafka::wire::log::RecordEntry;
use chaos_kafka::wire::step_marker::StepMarker;
use chaos_model::CheckSpec;
use chaos_recording::effects::{CommandKind, CommandResult};

const OUTPUT_BYTES_MAX: u64 = 64 << 20;

const INPUTS_FILE: &str = "inputs.jsonl";

#[derive(Clone, Copy)]
pub(super) struct InputContext<'a> {
    pub(super) run: &'a RunId,
    pub(super) seed: u64,
    /// The command knows the topics without this prefix.
    pub(super) namespace: &'a str,
    pub(super) readings: &'a BTreeMap<String, AppProgress>,
}

pub(super) async fn run(
    spec: &CheckSpec,
    mut command: Command,
    reader: &CommittedReader,
    context: InputContext<'_>,
) -> CommandResult {
    let directory = match inputs_file(spec, reader, context).await {
        Ok(directory) => directory,
        Err(reason) => {
            return CommandResult::unknown(
                CommandKind::Check,
                &spec.name,
                format!("was not started, because {reason}"),
            );
        }
    };
    let path = directory.path().join(INPUTS_FILE).display().to_string();
    for word in &mut command.program.command {
        *word = word.replace("{inputs}", &path);
    }
    command.program.env.insert("CHAOS_INPUTS".to_owned(), path);
    let mut bytes = 0;
    let mut read = |chunk: &_| {
        bytes += bytes_of(chunk).len() as u64;
        within_limit(bytes, OUTPUT_BYTES_MAX).map(|()| true)
    };
    command
        .run(spec.within, std::future::pending(), &mut read)
        .await
        .result(CommandKind::Check, &spec.name)
}

/// The file contains payloads, so it is kept out of the results. Returns its directory.
async fn inputs_file(
    spec: &CheckSpec,
    reader: &CommittedReader,
    context: InputContext<'_>,
) -> Result<TemporaryDirectory, String> {
    let unwritable =
        |error: io::Error| format!("the file of its inputs cannot be written: {error}");
    let directory = TemporaryDirectory::create(Some(context.run), temporary::Readers::User)
        .map_err(unwritable)?;
    let mut out =
        BufWriter::new(File::create(directory.path().join(INPUTS_FILE)).map_err(unwritable)?);
    let mut written = Ok(());
    for topic in &spec.topics {
        let readers = Readers::of(topic, None, context.readings, |_| true);
        let mut write = |partition: &TopicPartition, entry: &RecordEntry<'_>| {
            if StepMarker::of(entry.headers) != Some(StepMarker::Poison) {
                written = writeln!(out, "{}", line(partition, entry, &readers, context));
            }
            if written.is_ok() {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        };
        match reader.read(topic, &mut write).await? {
            Extent::Complete => std::mem::replace(&mut written, Ok(())).map_err(unwritable)?,
            Extent::Trimmed => return Err(format!("records of {topic} have been removed")),
            Extent::NoTopic => return Err(format!("the topic {topic} does not exist")),
        }
    }
    out.flush().map_err(unwritable)?;
    Ok(directory)
}

fn line(
    partition: &TopicPartition,
    entry: &RecordEntry<'_>,
    readers: &Readers,
    InputContext {
        seed, namespace, ..
    }: InputContext<'_>,
) -> Value {
    let offset = entry.record.offset;
    let topic = partition.topic.as_str();
    let position = readers.positions.get(partition);
    let mut line = json!({
        "topic": topic.strip_prefix(namespace).unwrap_or(topic),
        "partition": partition.partition,
        "offset": offset,
        "timestamp": entry.record.timestamp_ms,
        "id": generated_id(seed, entry).map(|id| id.to_string()),
        "is_resent": StepMarker::of(entry.headers).is_some(),
        "is_read": position.is_some_and(
            |position| (position.start..position.committed.unwrap_or(position.fetched)).contains(&offset)
        ),
    });
    for (name, bytes) in [("key", entry.record.key), ("value", entry.record.value)] {
        match bytes
            .map(|bytes| str::from_utf8(bytes).map_err(|_| BASE64.encode(bytes)))
            .transpose()
        {
            Ok(text) => line[name] = text.into(),
            Err(encoded) => line[format!("{name}_base64")] = encoded.into(),
        }
    }
    line
}
