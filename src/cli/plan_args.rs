//! The options of `run` and `capacity` that select a plan, override its keys and choose where it
//! runs.

use std::path::{Path, PathBuf};

use super::UsageError;
use super::apps::{AppArgs, planned_brokers};
use super::existing::{ExistingArgs, read_plan};
use super::kubernetes::WorkerArgs;
use crate::run::Prepared;
use chaos_engine::worker::Workers;
use chaos_plan::{PlanError, config_files, vary};

#[derive(Debug, clap::Args)]
pub(super) struct PlanArgs {
    /// The plan (TOML)
    pub(super) plan: PathBuf,
    /// Override a key of the plan, such as producers.*.config.linger.ms=20; repeat for more
    #[arg(long, value_name = "PATH=VALUE")]
    set: Vec<String>,
    /// Override the plan's random seed
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Override the plan's Kafka version
    #[arg(long, value_name = "VERSION", env = "CHAOS_KAFKA", value_parser = super::kafka_version)]
    kafka: Option<String>,
    /// Also fail on client bugs, without an audit, and on losses that the plan expects
    #[arg(long)]
    strict: bool,
    /// Let the brokers create the topics that clients ask for, with up to 3 replicas
    #[arg(long, conflicts_with = "bootstrap")]
    auto_create_topics: bool,
    #[command(flatten)]
    apps: AppArgs,
    #[command(flatten)]
    pub(super) cluster: ExistingArgs,
    #[command(flatten)]
    workers: WorkerArgs,
}

/// The plan's text with the values of `--set`, and the paths that they set.
pub(super) fn with_assignments(
    path: &Path,
    text: String,
    assignments: &[String],
) -> anyhow::Result<(String, Vec<String>)> {
    if assignments.is_empty() {
        return Ok((text, Vec::new()));
    }
    // Report a syntax error with its location.
    if text.parse::<toml::Table>().is_err() {
        chaos_plan::read(&path.display().to_string(), &text).map_err(PlanError::from)?;
    }
    Ok(vary::set(&text, assignments)?)
}

impl PlanArgs {
    /// A dry run needs no cluster that pods can reach.
    pub(super) fn workers(&self, is_dry: bool) -> Result<Option<Workers>, UsageError> {
        self.workers.workers(
            self.cluster.kubernetes.target(),
            self.cluster.is_given() || is_dry,
        )
    }

    /// Loads the plan with the command line's overrides and those in `more`. `--set` wins over
    /// `--seed`, `--kafka` and `CHAOS_KAFKA`.
    pub(super) async fn load(&self, more: &[String]) -> anyhow::Result<Prepared> {
        let strict = Vec::from_iter(self.strict.then(|| "checks=strict".to_owned()));
        let path = &self.plan;
        let name = self.plan.display().to_string();
        let with_overrides = |brokers| -> anyhow::Result<(String, Vec<String>)> {
            let text = self.apps.text(path, brokers)?;
            let creation = [
                ("auto.create.topics.enable", "true".to_owned()),
                (
                    "default.replication.factor",
                    brokers.unwrap_or(1).min(3).to_string(),
                ),
            ];
            let creation = creation
                .iter()
                .filter(|_| self.auto_create_topics)
                .map(|(name, value)| format!("cluster.config.\"{name}\"={value}"));
            with_assignments(
                path,
                text,
                &[&Vec::from_iter(creation), &self.set, more, &strict].concat(),
            )
        };
        // The replication factor of `--create-topic` depends on the final number of brokers.
        let (draft, set) = with_overrides(None)?;
        self.cluster.check_assignments(&set)?;
        let planned = planned_brokers(&draft.parse().unwrap_or_default());
        let existing = self.cluster.connect().await?;
        let (mut text, set) = with_overrides(Some(
            existing
                .as_ref()
                .map_or(planned, |existing| existing.survey.brokers.len()),
        ))?;
        if !set.is_empty() {
            text = config_files::embed(path, &text).map_err(PlanError::from)?;
        }
        let mut checked = read_plan(
            existing.as_ref(),
            &if set.is_empty() {
                name.clone()
            } else {
                format!("{name} with --set")
            },
            &text,
        )?;
        checked.plan.source.path = name;
        let mut permissions = self.cluster.permissions(self.apps.allow_exec);
        permissions.programs |= self.apps.is_only_program(&checked.plan);
        let is_open = |key: &str| !set.iter().any(|path| path == key);
        if let Some(seed) = self.seed.filter(|_| is_open("seed")) {
            checked.plan.seed = seed;
        }
        if let Some(kafka) = self.kafka.clone().filter(|_| is_open("cluster.kafka")) {
            checked.plan.cluster.kafka = kafka;
        }
        Ok(Prepared {
            checked,
            existing,
            permissions,
        })
    }
}
