//! `chaos watch`: runs a canary load on an existing cluster during maintenance.

use std::time::Duration;

use super::existing::ObservedArgs;
use super::run::{OutputArgs, execute, print_dry_run};
use super::{Exit, Globals, UsageError};
use crate::run::{DryRun, Permissions, Prepared};
use chaos_cluster::kubernetes::KubeTarget;
use chaos_model::units;
use chaos_plan::{PlanError, canary};

#[derive(Debug, clap::Args)]
#[command(mut_arg("bootstrap", |bootstrap| bootstrap.required(true)), after_help = "\
Examples:
  chaos watch --bootstrap 10.0.0.1:9092
  chaos watch --bootstrap 10.0.0.1:9093 --command-config client.properties --for 30m

It writes 10 records per second to each broker, in a topic that it creates and deletes, and changes nothing else.
The first Ctrl-C ends the watch with a normal verdict. A second one interrupts it with code 130.")]
pub(super) struct Arguments {
    /// How long to watch, from 1s to 24h [default: until Ctrl-C]
    #[arg(long = "for", value_name = "DURATION", value_parser = length)]
    duration: Option<Duration>,
    /// Make the checks and print the timeline, without starting anything
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    cluster: ObservedArgs,
}

fn length(text: &str) -> Result<Duration, &'static str> {
    units::duration(text)
        .ok()
        .filter(|length| length.as_secs() >= 1)
        .ok_or("expected a duration from 1s to 24h, such as 30m")
}

pub(super) async fn run(arguments: Arguments, globals: Globals) -> anyhow::Result<Exit> {
    let prepare = async {
        let existing = arguments
            .cluster
            .connect()
            .await?
            .ok_or_else(|| UsageError("--bootstrap is required".to_owned()))?;
        let text = canary::text(existing.survey.brokers.len(), arguments.duration);
        let checked = chaos_plan::read(canary::PATH, &existing.additions.apply(&text))
            .map_err(PlanError::from)?;
        anyhow::Ok(Prepared {
            checked,
            existing: Some(existing.for_one_run()),
            permissions: Permissions::default(),
        })
    };
    if arguments.dry_run {
        let prepared = prepare.await?;
        let found = DryRun::of(
            &prepared.checked.plan,
            prepared.site(None),
            prepared.permissions,
        )
        .await?;
        return print_dry_run(
            None,
            &KubeTarget::default(),
            &prepared,
            found,
            arguments.output.json,
            globals,
        );
    }
    execute(
        canary::PATH,
        prepare,
        &arguments.output,
        None,
        |_| {},
        globals,
    )
    .await
}
