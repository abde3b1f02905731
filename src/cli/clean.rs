//! `chaos clean`: removes the clusters and temporary files of killed runs, or restores an existing
//! cluster.
//!
//! It touches only what a run has created.

use std::collections::BTreeMap;
use std::io::Write;

use clap::Args;

use super::Exit;
use super::existing::BootstrapArgs;
use chaos_cluster::daemon::Daemon;
use chaos_cluster::existing::{self, CleanScope};
use chaos_cluster::inventory::{self, RunObjects};
use chaos_cluster::owner::Owner;
use chaos_cluster::temporary::Leftover;
use chaos_cluster::{ClusterError, RunId, janitor, remove};

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  chaos clean --dry-run
  chaos clean --all
  chaos clean --bootstrap 10.0.0.1:9093 --command-config client.properties
  chaos clean --bootstrap 10.0.0.1:9092 --run 1a2b3c4d --dry-run

By default, removes clusters whose `chaos` process has exited. --all also removes clusters kept by \
                        `--keep` or
`chaos cluster up`, even if a run is using one with --reuse. Any other cluster of a running \
                        `chaos` is never removed.
With --bootstrap, undoes the faults of killed runs on an existing cluster, aborts their \
                        transactions, and deletes their topics and groups.
In either case, removes the temporary files of killed runs.")]
pub(super) struct CleanArgs {
    /// Also remove kept clusters and whatever belongs to a process that cannot be checked
    #[arg(long)]
    all: bool,
    /// Remove only this run, as with --all, even if nothing proves that it created its topics
    #[arg(long, value_name = "ID", value_parser = RunId::new)]
    run: Option<RunId>,
    /// List the resources without removing them
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    cluster: BootstrapArgs,
}

pub(super) async fn run(args: &CleanArgs, out: &mut dyn Write) -> anyhow::Result<Exit> {
    let selected = args.run.as_ref().map(RunId::as_str);
    if let Some(endpoint) = args.cluster.endpoint()? {
        let files = remove_files(args, None, out);
        // Ignore write errors: the cluster must be restored even if the output is closed.
        let mut report = |line| _ = writeln!(out, "{line}");
        existing::clean(
            &endpoint,
            &existing::journal_directory()?,
            CleanScope {
                all: args.all,
                run: selected,
                dry_run: args.dry_run,
            },
            &mut report,
        )
        .await?;
        return files.map(|_| Exit::Success);
    }
    // Without a home directory, no run can have written a journal.
    if let Ok(journals) = existing::journal_directory() {
        for line in &existing::unfinished(&journals, None)? {
            writeln!(out, "{line}")?;
        }
    }
    let found = containers(selected).await;
    // The files can hold passwords, so they are removed even without a container engine.
    let owner = found
        .as_ref()
        .ok()
        .and_then(|(_, runs)| runs.values().find_map(RunObjects::owner));
    let files = remove_files(args, owner.as_ref(), out);
    let (daemon, runs) = found?;
    if runs.is_empty() && matches!(files, Ok(0)) {
        writeln!(out, "nothing to clean")?;
    }
    let mut failed = Vec::new();
    for (run, objects) in runs {
        let fate = janitor::fate_of(&objects);
        let status = fate.words();
        if !fate.is_swept(args.all || selected.is_some()) {
            writeln!(out, "{run}: {status}; skipped")?;
        } else if args.dry_run {
            let found = remove::Removed {
                containers: objects.containers.len(),
                networks: objects.networks.len(),
            };
            writeln!(out, "{run}: {status}; would remove {}", found.words())?;
        } else {
            match remove::run(&daemon, &run).await {
                Ok(removed) => writeln!(out, "{run}: {status}; removed {}", removed.words())?,
                Err(error) => {
                    writeln!(out, "{run}: {status}; some resources could not be removed")?;
                    failed.push(error);
                }
            }
        }
    }
    // All removals were attempted. Report the first error.
    failed
        .into_iter()
        .next()
        .map_or(files.map(|_| Exit::Success), |error| Err(error.into()))
}

async fn containers(
    selected: Option<&str>,
) -> Result<(Daemon, BTreeMap<String, RunObjects>), ClusterError> {
    let daemon = Daemon::connect().await?;
    let mut runs = inventory::all(&daemon).await?;
    runs.retain(|label, _| selected.is_none_or(|run| remove::is_part_of(label, run)));
    Ok((daemon, runs))
}

/// Returns the number of directories, or the first error once all removals were attempted. `owner`
/// has created the containers of `--run`.
fn remove_files(
    args: &CleanArgs,
    owner: Option<&Owner>,
    out: &mut dyn Write,
) -> anyhow::Result<usize> {
    let mut leftovers = Leftover::all();
    if let Some(run) = &args.run {
        Leftover::retain_of_run(&mut leftovers, run.as_str(), owner);
    }
    let mut outcome = Ok(leftovers.len());
    for leftover in leftovers {
        let of_run = if leftover.run.is_empty() {
            String::new()
        } else {
            format!("{}: ", leftover.run)
        };
        let done = if args.dry_run {
            Ok("would remove")
        } else {
            leftover.remove().map(|()| "removed")
        };
        let reported = done.and_then(|done| {
            writeln!(
                out,
                "{of_run}{done} the temporary files in {}",
                leftover.path.display()
            )
        });
        outcome = outcome.and_then(|count| reported.map(|()| count));
    }
    Ok(outcome?)
}
