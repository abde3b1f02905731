//! The options of `chaos suite` and `chaos hunt` that feed an application and verify its results. They become tables of a plan.

use std::path::{Path, PathBuf};

use super::UsageError;
use super::apps::topic_name;
use crate::model::IdSource;
use crate::plan::suite::Feed;

#[derive(Debug, clap::Args)]
pub(super) struct FlowArgs {
    /// Create this topic and write records to it: binary ones, or those of a template or a file of records; repeatable
    #[arg(long, value_name = "NAME[=FILE]", value_parser = feed)]
    feed: Vec<(String, Option<PathBuf>)>,
    /// Require an output in topic TO, or a dead letter, for every record of FROM; without TO, --sink prints the outputs; repeatable
    #[arg(long, value_name = "FROM[:TO[:DEAD-LETTER]]", value_parser = flow)]
    flow: Vec<Topics>,
    /// A shell command that prints one line with an ID for each output, such as a query
    #[arg(long, value_name = "COMMAND", requires = "flow")]
    sink: Option<String>,
    /// The guarantee of the flows [default: at-least-once]
    #[arg(long, value_name = "NAME", requires = "flow", value_parser = ["at-least-once", "exactly-once"])]
    guarantee: Option<String>,
    /// Where replayed records have their ID: key, value, header:NAME or a JSON pointer [default: an ID that chaos generates]
    #[arg(long, value_name = "PLACE", requires = "flow", value_parser = id_source)]
    id: Option<String>,
    /// Where outputs have that ID [default: as --id]
    #[arg(long, value_name = "PLACE", requires = "id", value_parser = id_source)]
    output_id: Option<String>,
    /// A shell command that verifies the results before teardown, with the inputs in the file $CHAOS_INPUTS; repeatable
    #[arg(long, value_name = "COMMAND")]
    check: Vec<String>,
}

/// The input, output and dead-letter topics.
#[derive(Clone, Debug)]
struct Topics(Vec<String>);

fn feed(text: &str) -> Result<(String, Option<PathBuf>), String> {
    match text.split_once('=') {
        Some((_, "")) => Err("write NAME=FILE, such as orders=order.json".to_owned()),
        Some((topic, file)) => Ok((topic_name(topic)?, Some(file.into()))),
        None => Ok((topic_name(text)?, None)),
    }
}

fn flow(text: &str) -> Result<Topics, String> {
    let topics = text.split(':').map(topic_name).collect::<Result<Vec<_>, _>>()?;
    if topics.len() > 3 || (1..topics.len()).any(|at| topics[..at].contains(&topics[at])) {
        return Err("write FROM:TO or FROM:TO:DEAD-LETTER, with different topics".to_owned());
    }
    Ok(Topics(topics))
}

fn id_source(text: &str) -> Result<String, String> {
    IdSource::parse(text)
        .map(|_| text.to_owned())
        .ok_or_else(|| "write key, value, offset, header:NAME, or a JSON pointer such as /id".to_owned())
}

fn shell(command: &str) -> toml::Value {
    vec!["sh", "-c", command].into()
}

impl FlowArgs {
    pub(super) fn has_sink(&self) -> bool {
        self.sink.is_some()
    }

    /// Paths become absolute, so that the stored plan finds them from its own directory.
    pub(super) fn feeds(&self) -> Result<Vec<Feed>, UsageError> {
        let record = |path: &Path| {
            let absolute = std::path::absolute(path).ok().and_then(|path| path.to_str().map(str::to_owned));
            let absolute = absolute.ok_or_else(|| UsageError(format!("{}: the path is not UTF-8", path.display())))?;
            Ok((if crate::run::is_template_file(&absolute) { "template-file" } else { "file" }, absolute))
        };
        let feed =
            |(topic, file): &(String, Option<PathBuf>)| Ok(Feed { topic: topic.clone(), record: file.as_deref().map(record).transpose()? });
        self.feed.iter().map(feed).collect()
    }

    /// The topics of the flows, each with whether it is an output that no flow reads.
    pub(super) fn topics(&self) -> Vec<(String, bool)> {
        let is_input = |topic: &String| self.flow.iter().any(|flow| flow.0[0] == *topic) || self.feed.iter().any(|(fed, _)| fed == topic);
        self.flow
            .iter()
            .flat_map(|flow| flow.0.iter().enumerate())
            .map(|(at, topic)| (topic.clone(), at == 1 && !is_input(topic)))
            .collect()
    }

    /// The `[[flow]]` and `[[check]]` tables.
    pub(super) fn tables(&self) -> Result<String, UsageError> {
        if self.flow.iter().filter(|flow| flow.0.len() == 1).count() != usize::from(self.sink.is_some()) {
            return Err(UsageError("write --flow FROM:TO for a topic, or one --flow FROM together with --sink COMMAND".to_owned()));
        }
        let mut text = String::new();
        for Topics(topics) in &self.flow {
            let options = [("guarantee", &self.guarantee), ("id", &self.id), ("output-id", &self.output_id)];
            let values = ["from", "to", "dead-letter"]
                .into_iter()
                .zip(topics)
                .chain(options.into_iter().filter_map(|(key, of)| Some((key, of.as_ref()?))));
            text += "\n[[flow]]\n";
            text.extend(values.map(|(key, value)| format!("{key} = {}\n", toml::Value::from(value.as_str()))));
            text.extend(self.sink.iter().filter(|_| topics.len() == 1).map(|sink| format!("command = {}\n", shell(sink))));
        }
        text.extend(self.check.iter().map(|check| format!("\n[[check]]\ncommand = {}\n", shell(check))));
        Ok(text)
    }
}
