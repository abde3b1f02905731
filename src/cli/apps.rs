//! The options of `run` and `compare` that add an application to a plan.

use std::path::Path;

use super::command::CommandArgs;
use chaos_plan::Scenario;
use chaos_plan::command::{command_app, command_topic, declared_topics, extendable, without_marks};

#[derive(Debug, clap::Args)]
pub(super) struct AppArgs {
    /// Also create this topic, with 6 partitions and up to 3 replicas; repeat for more
    #[arg(long = "create-topic", value_name = "NAME", value_parser = topic_name)]
    topics: Vec<String>,
    /// Allow the plan to run its own commands and images on this machine
    #[arg(long)]
    pub(super) allow_exec: bool,
    #[command(flatten)]
    described: CommandArgs,
    /// An application to test, named `app`; it gets KAFKA_BOOTSTRAP_SERVERS, and {bootstrap} in its
    /// arguments is replaced
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<String>,
}

pub(super) fn topic_name(text: &str) -> Result<String, String> {
    chaos_config::grammar::words::check_name(text).map(|()| text.to_owned())
}

pub(super) fn planned_brokers(written: &toml::Table) -> usize {
    let size = |key| {
        written
            .get("cluster")?
            .get(key)?
            .as_integer()?
            .try_into()
            .ok()
    };
    size("brokers").or_else(|| size("nodes")).unwrap_or(3)
}

impl AppArgs {
    /// The plan's text with the additions, unchecked. `brokers` is the size of an existing cluster.
    pub(super) fn text(&self, path: &Path, brokers: Option<usize>) -> anyhow::Result<String> {
        let mut text = without_marks(&chaos_plan::text_of(path)?);
        if !self.command.is_empty() {
            // From the root, paths are absolute, and so do not depend on the plan's directory.
            let keys = self.described.keys(None, Path::new("/"))?;
            text = extendable(&text, "apps") + &command_app(&self.command) + &keys;
        }
        if !self.topics.is_empty() {
            let written: toml::Table = text.parse().unwrap_or_default();
            let mut known = declared_topics(&written);
            let brokers = brokers.unwrap_or_else(|| planned_brokers(&written));
            text = extendable(&text, "topic");
            text.extend(
                self.topics
                    .iter()
                    .filter(|topic| known.insert(topic.as_str()))
                    .map(|topic| command_topic(topic, brokers)),
            );
        }
        Ok(text)
    }

    /// Whether the plan's only program is the command that the user typed. That needs no
    /// permission, unlike a command in a file.
    pub(super) fn is_only_program(&self, plan: &Scenario) -> bool {
        !self.command.is_empty()
            && plan.apps.len() == 1
            && plan.cluster.own_image().is_none()
            && plan.other_program().is_none()
    }

    /// The first option that needs a plan, if any is given.
    pub(super) fn addition(&self) -> Option<&'static str> {
        [
            ("--create-topic", &self.topics),
            ("a command after --", &self.command),
        ]
        .into_iter()
        .find(|(_, given)| !given.is_empty())
        .map(|(name, _)| name)
    }
}
