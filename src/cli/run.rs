//! `chaos run`: runs a plan and reports the result.

mod dry_fleet;
mod dry_run;

use std::io::Write;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Component, Path, PathBuf};

pub(super) use self::dry_run::sample_lines;
use super::plan_args::PlanArgs;
use super::view::ViewArgs;
use super::{Exit, Globals, Output, UsageError, junit};
use crate::run::{DryRun, Ended, Existing, Prepared, RunOptions, Stop, run_at};
use crate::ui::colour::Tone;
use chaos_cluster::existing::Topology;
use chaos_cluster::kubernetes::KubeTarget;
use chaos_common::clock::Clock;
use chaos_engine::worker::Workers;
use chaos_plan::Parsed;
use chaos_report::junit::{document, unfinished};

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  chaos run rolling-restart
  chaos run rolling-restart -- python my_service.py
  chaos run rolling-restart --bootstrap 127.0.0.1:9092 --compose kafka --allow-faults
  chaos run metadata-storm --bootstrap kafka:9092 --workers 8 --on kubernetes --worker-image IMAGE
  chaos run broker-kill --kafka 3.9.2 --out /tmp/kill-on-3.9
  chaos run broker-kill --set cluster.config.broker.session.timeout.ms=6s --dry-run
  chaos run refresh-rate --quiet --json | jq .verdict
  chaos run --dry-run metadata-storm
  chaos run --metrics rolling-restart
  chaos run broker-kill --junit target/chaos.xml

Ctrl-C stops the run, writes the results so far, removes or restores the cluster and exits with \
                        code 130.")]
pub(super) struct Arguments {
    #[command(flatten)]
    plan: PlanArgs,
    /// Leave the cluster running at the end
    #[arg(long, conflicts_with = "bootstrap")]
    keep: bool,
    /// Reuse a cluster left by `--keep` if it matches the plan
    #[arg(long, conflicts_with = "bootstrap")]
    reuse: bool,
    /// Enable and save the brokers' request logs, and count requests by client (requests.csv)
    #[arg(long, conflicts_with = "bootstrap")]
    request_log: bool,
    /// Print the timeline and requirements without starting anything
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    output: OutputArgs,
}

/// Where the results of a run go, and how it is shown.
#[derive(Debug, clap::Args)]
pub(super) struct OutputArgs {
    /// Directory for the results, new or empty [default: results/<UTC time>-<plan>]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Serve Prometheus metrics at http://ADDR/metrics during the run [default ADDR:
    /// 127.0.0.1:9464]
    #[arg(
        long,
        value_name = "ADDR",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "9464",
        value_parser = metrics_address
    )]
    metrics: Option<SocketAddr>,
    /// Write the checks as JUnit XML to this file
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// Print run.json on standard output instead of the summary
    #[arg(long)]
    pub(super) json: bool,
    #[command(flatten)]
    view: ViewArgs,
    /// Show no progress
    #[arg(long, short)]
    quiet: bool,
}

pub(super) async fn run(arguments: Arguments, globals: Globals) -> anyhow::Result<Exit> {
    let Arguments {
        plan,
        keep,
        reuse,
        request_log,
        output,
        ..
    } = &arguments;
    let workers = plan.workers(arguments.dry_run)?;
    let load = async {
        let prepared = plan.load(&[]).await?;
        anyhow::Ok(Prepared {
            existing: prepared.existing.map(Existing::for_one_run),
            ..prepared
        })
    };
    if !arguments.dry_run {
        let adjust = |options: &mut RunOptions<'_>| {
            options.keep = *keep;
            options.reuse = *reuse;
            options.request_log = *request_log;
        };
        return execute(
            &plan.plan.display().to_string(),
            load,
            output,
            workers.as_ref(),
            adjust,
            globals,
        )
        .await;
    }
    let prepared = load.await?;
    if !output.quiet {
        super::plan::print_notes(&prepared.checked.warnings);
    }
    let found = DryRun::of(
        &prepared.checked.plan,
        prepared.site(workers.as_ref()),
        prepared.permissions,
    )
    .await?;
    print_dry_run(
        workers.as_ref(),
        &plan.cluster.kubernetes.target(),
        &prepared,
        found,
        output.json,
        globals,
    )
}

/// Prints the page, and then returns the reason for which the run would not start.
pub(super) fn print_dry_run(
    workers: Option<&Workers>,
    kubernetes: &KubeTarget,
    prepared: &Prepared,
    mut found: DryRun,
    json: bool,
    globals: Globals,
) -> anyhow::Result<Exit> {
    let Parsed {
        plan: scenario,
        warnings,
    } = &prepared.checked;
    found.warnings.splice(..0, warnings.lines());
    let mut fleet = dry_fleet::Preview::of(scenario, workers, kubernetes)?;
    fleet.topology = found.topology.take();
    dry_run::print(
        scenario,
        &found,
        &fleet,
        json,
        &mut Output::stdout(),
        globals.colours_on(&std::io::stdout()),
    )?;
    found
        .rejection
        .map_or(Ok(Exit::Success), |error| Err(error.into()))
}

/// For a command that generates its plan: prints that, with the findings as comments.
pub(super) fn print_generated_plan(text: &str, found: DryRun) -> anyhow::Result<Exit> {
    let mut out = Output::stdout();
    write!(out, "{text}")?;
    let warnings = found
        .warnings
        .iter()
        .map(|warning| format!("warning: {warning}"));
    let topology = found.topology.iter().flat_map(Topology::lines);
    let comments = topology
        .chain(sample_lines(&found.samples))
        .chain(found.notes)
        .chain(warnings);
    for line in comments.flat_map(|comment| Vec::from_iter(comment.lines().map(str::to_owned))) {
        writeln!(out, "# {line}")?;
    }
    found
        .rejection
        .map_or(Ok(Exit::Success), |error| Err(error.into()))
}

/// Runs the plan that `prepare` returns, on its existing cluster if it has one, and prints the
/// result.
pub(super) async fn execute(
    name: &str,
    prepare: impl Future<Output = anyhow::Result<Prepared>>,
    output: &OutputArgs,
    workers: Option<&Workers>,
    adjust: impl FnOnce(&mut RunOptions<'_>),
    globals: Globals,
) -> anyhow::Result<Exit> {
    let file = output.junit.as_deref();
    check_junit_path(file, output.out.as_deref())?;
    // Write this first, so that the result of an earlier run cannot be mistaken for this one's.
    file.map_or(Ok(()), |file| junit::begin(file, name))?;
    // Ignore a failure to record the error: the original error is more useful.
    let record = |name: &str, error: String| {
        _ = file.map(|file| junit::write(file, &unfinished(name, &error)));
    };
    let prepared = prepare
        .await
        .inspect_err(|error| record(name, error.to_string()))?;
    if !output.quiet {
        super::plan::print_notes(&prepared.checked.warnings);
    }
    let clock = Clock::real();
    let stop = Stop::default();
    let screen = globals.screen(output.quiet, &clock);
    stop.listen_to_signals()?;
    let mut options = RunOptions {
        metrics: output.metrics,
        ..prepared.options(workers, output.out.clone())
    };
    adjust(&mut options);
    let ended = run_at(&options, &screen, &clock, &stop).await;
    let ended = ended.inspect_err(|error| record(&options.plan.name, error.to_string()))?;
    // Print the result even if the JUnit file cannot be written.
    let exit = show(&ended, output.json, output.view, globals)?;
    if let Some(file) = file {
        junit::write(file, &document([ended.results.suite().render()]))?;
    }
    Ok(exit)
}

/// The JUnit file is written first, so it cannot be inside the output directory, which must be
/// empty.
fn check_junit_path(junit: Option<&Path>, out: Option<&Path>) -> anyhow::Result<()> {
    let (Some(junit), Some(out)) = (junit, out) else {
        return Ok(());
    };
    if normalize(junit)?.starts_with(normalize(out)?) {
        let message = format!(
            "--junit {} is inside the --out directory, which must be empty; choose a path outside \
             it",
            junit.display()
        );
        return Err(UsageError(message).into());
    }
    Ok(())
}

/// Makes a path absolute and removes `..` without resolving symlinks.
fn normalize(path: &Path) -> std::io::Result<PathBuf> {
    let mut normalized = PathBuf::new();
    for part in std::path::absolute(path)?.components() {
        if part == Component::ParentDir {
            normalized.pop();
        } else {
            normalized.push(part);
        }
    }
    Ok(normalized)
}

/// Parses the metrics address: a port on localhost, or an IP address with a port.
fn metrics_address(text: &str) -> Result<SocketAddr, String> {
    let port = text
        .parse()
        .ok()
        .map(|port: u16| SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), port));
    let hint = "write --metrics=PORT, or --metrics=IP:PORT such as 127.0.0.1:9464 or [::1]:9464";
    port.or_else(|| text.parse().ok())
        .ok_or_else(|| hint.to_owned())
}

fn show(ended: &Ended, json: bool, view: ViewArgs, globals: Globals) -> anyhow::Result<Exit> {
    let mut out = Output::stdout();
    if json {
        write!(out, "{}", ended.results.json()?)?;
    } else {
        write!(
            out,
            "{}",
            ended
                .results
                .view(view.view(), globals.colours_on(&std::io::stdout()))
        )?;
    }
    if let Some(error) = &ended.left_behind {
        writeln!(
            Output::stderr(),
            "{} {error}",
            globals
                .painter_for(&std::io::stderr())
                .paint(Tone::Bad, "error:")
        )?;
        return Ok(Exit::Environment);
    }
    Ok(if ended.interrupted.is_some() {
        Exit::Interrupted
    } else {
        Exit::from(ended.results.findings.verdict)
    })
}
