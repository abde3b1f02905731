//! The options of `chaos suite` and `chaos hunt` that feed an application and verify its results.
//! They become tables of a plan.

use std::io;
use std::path::Path;

use super::UsageError;
use super::apps::topic_name;
use super::relative_paths::path_from;
use chaos_model::{IdSource, InputCondition};
use chaos_plan::suite::Feed;

#[derive(Debug, clap::Args)]
pub(super) struct FlowArgs {
    /// Create this topic and write records to it; repeatable
    ///
    /// The records are binary, or those of FILE, which holds a template or records to replay.
    #[arg(long, value_name = "NAME[=FILE]", value_parser = feed)]
    feed: Vec<(String, Option<String>)>,
    /// Require an output in topic TO for every record of FROM; repeatable
    ///
    /// FROM:TO:DEAD-LETTER also accepts a dead letter. Write FROM alone with --sink, and :TO with
    /// --source.
    #[arg(long, value_name = "FROM:TO", value_parser = flow)]
    flow: Vec<Topics>,
    /// Only the inputs that meet this condition must have an output, such as '/amount > 100'; the
    /// others must not
    #[arg(long, value_name = "CONDITION", requires = "flow", value_parser = condition)]
    when: Option<String>,
    /// A shell command that prints one line with an ID for each input, such as a query
    #[arg(long, value_name = "COMMAND", requires = "flow")]
    source: Option<String>,
    /// A shell command that prints one line with an ID for each output, such as a query
    #[arg(long, value_name = "COMMAND", requires = "flow")]
    sink: Option<String>,
    /// The guarantee of the flows [default: at-least-once]
    #[arg(
        long,
        value_name = "NAME",
        requires = "flow",
        value_parser = ["at-least-once", "exactly-once"]
    )]
    guarantee: Option<String>,
    /// Where replayed records have their ID: key, value, header:NAME or a JSON pointer [default: an
    /// ID that chaos generates]
    #[arg(long, value_name = "PLACE", requires = "flow", value_parser = id_source)]
    id: Option<String>,
    /// Where outputs have that ID [default: as --id]
    #[arg(long, value_name = "PLACE", requires = "flow", value_parser = id_source)]
    output_id: Option<String>,
    /// A shell command that verifies the results before teardown, with the inputs in the file
    /// $CHAOS_INPUTS; repeatable
    #[arg(long, value_name = "COMMAND")]
    check: Vec<String>,
}

/// The input, output and dead-letter topics. The input is empty if a command prints it.
#[derive(Clone, Debug)]
struct Topics(Vec<String>);

fn feed(text: &str) -> Result<(String, Option<String>), String> {
    match text.split_once('=') {
        Some((_, "")) => Err("write NAME=FILE, such as orders=order.json".to_owned()),
        Some((topic, file)) => Ok((topic_name(topic)?, Some(file.to_owned()))),
        None => Ok((topic_name(text)?, None)),
    }
}

fn flow(text: &str) -> Result<Topics, String> {
    let name = |(at, topic): (usize, &str)| {
        if at == 0 && text.starts_with(':') {
            Ok(String::new())
        } else {
            topic_name(topic)
        }
    };
    let topics = text
        .split(':')
        .enumerate()
        .map(name)
        .collect::<Result<Vec<_>, _>>()?;
    if topics.len() > 3 || (1..topics.len()).any(|at| topics[..at].contains(&topics[at])) {
        return Err("write FROM:TO or FROM:TO:DEAD-LETTER, with different topics".to_owned());
    }
    Ok(Topics(topics))
}

fn id_source(text: &str) -> Result<String, String> {
    IdSource::parse(text)
        .map(|_| text.to_owned())
        .ok_or_else(|| {
            "write key, value, offset, header:NAME, or a JSON pointer such as /id".to_owned()
        })
}

fn condition(text: &str) -> Result<String, String> {
    InputCondition::parse(text)
        .map(|_| text.to_owned())
        .ok_or_else(|| InputCondition::HINT.to_owned())
}

fn shell(command: &str) -> toml::Value {
    vec!["sh", "-c", command].into()
}

impl FlowArgs {
    pub(super) fn has_sink(&self) -> bool {
        self.sink.is_some()
    }

    pub(super) fn has_command(&self) -> bool {
        self.has_sink() || self.source.is_some()
    }

    /// `directory` is where the plan's relative paths start.
    pub(super) fn feeds(&self, directory: &Path) -> io::Result<Vec<Feed>> {
        let mut feeds = Vec::new();
        for (topic, file) in &self.feed {
            let mut record = None;
            if let Some(file) = file {
                let key = if crate::run::is_template_file(file) {
                    "template-file"
                } else {
                    "file"
                };
                record = Some((key, path_from(directory, file.as_ref())?));
            }
            feeds.push(Feed {
                topic: topic.clone(),
                record,
            });
        }
        Ok(feeds)
    }

    /// The topics of the flows, each with whether it is an output that no flow reads.
    pub(super) fn topics(&self) -> Vec<(String, bool)> {
        let is_input = |topic: &String| {
            self.flow.iter().any(|flow| flow.0[0] == *topic)
                || self.feed.iter().any(|(fed, _)| fed == topic)
        };
        self.flow
            .iter()
            .flat_map(|flow| flow.0.iter().enumerate())
            .filter(|(_, topic)| !topic.is_empty())
            .map(|(at, topic)| (topic.clone(), at == 1 && !is_input(topic)))
            .collect()
    }

    /// The `[[flow]]` and `[[check]]` tables.
    pub(super) fn tables(&self) -> Result<String, UsageError> {
        if self.flow.iter().filter(|flow| flow.0.len() == 1).count()
            != usize::from(self.sink.is_some())
        {
            return Err(UsageError(
                "write --flow FROM:TO for a topic, or one --flow FROM together with --sink COMMAND"
                    .to_owned(),
            ));
        }
        if self.flow.iter().filter(|flow| flow.0[0].is_empty()).count()
            != usize::from(self.source.is_some())
        {
            return Err(UsageError(
                "write --flow FROM:TO for a topic, or one --flow :TO together with --source \
                 COMMAND"
                    .to_owned(),
            ));
        }
        let mut text = String::new();
        for Topics(topics) in &self.flow {
            let options = [
                ("when", &self.when),
                ("guarantee", &self.guarantee),
                ("id", &self.id),
                ("output-id", &self.output_id),
            ];
            let values = ["from", "to", "dead-letter"]
                .into_iter()
                .zip(topics)
                .filter(|(_, topic)| !topic.is_empty())
                .chain(
                    options
                        .into_iter()
                        .filter_map(|(key, option)| Some((key, option.as_ref()?))),
                );
            text += "\n[[flow]]\n";
            text.extend(
                values
                    .map(|(key, value)| format!("{key} = {}\n", toml::Value::from(value.as_str()))),
            );
            for (key, command, applies) in [
                ("source", &self.source, topics[0].is_empty()),
                ("command", &self.sink, topics.len() == 1),
            ] {
                if let (Some(command), true) = (command, applies) {
                    text += &format!("{key} = {}\n", shell(command));
                }
            }
        }
        text.extend(
            self.check
                .iter()
                .map(|check| format!("\n[[check]]\ncommand = {}\n", shell(check))),
        );
        Ok(text)
    }
}
