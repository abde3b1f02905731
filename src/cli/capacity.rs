//! `chaos capacity`: runs a plan at rising loads until it no longer passes.

use std::io::Write;
use std::path::PathBuf;

use super::plan_args::PlanArgs;
use super::{Exit, Globals, Output, UsageError, count};
use crate::run::compare::RUNS;
use crate::run::{self, DryRun, Prepared, Series, results_folder};
use crate::ui::colour::Tone;
use chaos_analysis::capacity::{Axis, Outcome, Search};
use chaos_cluster::ClusterError;
use chaos_common::clock::Clock;
use chaos_plan::Scenario;
use chaos_plan::scaling::Scaling;
use chaos_report::capacity as report;
use chaos_report::text::style::Style as TextStyle;

/// Without `--to`, the load is doubled at most ten times.
const GROWTH_MAX: u64 = 1_024;

/// Without `--to`, a run on an existing cluster may fill this share of the space above the reserve.
/// Near the reserve, the watch stops it.
const DISK_SHARE: f64 = 0.5;

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Raise {
    /// The total records per second
    Rate,
    /// The number of producers, each at its planned rate
    Clients,
}

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  chaos capacity broker-kill
  chaos capacity my-plan.toml --raise clients --from 500 --to 20000 --workers 4
  chaos capacity my-plan.toml --bootstrap kafka:9092 --dry-run

Each load is a whole run of the plan, with its steps. The load is doubled until a run does not \
                        pass, and then bisected.
Exit codes: 0 a load passed, and the limit is the cluster's or --to; 1 no load passed; 2 invalid \
                        arguments; 3 environment error;
4 the load generator was the limit, or the result is unknown; 130 interrupted.")]
pub(super) struct Arguments {
    /// What to raise
    #[arg(long, value_enum, default_value = "rate")]
    raise: Raise,
    /// Raise only this producer group; repeat for more [default: all, in proportion]
    #[arg(long = "group", value_name = "NAME")]
    groups: Vec<String>,
    /// The first load [default: the plan's]
    #[arg(long, value_name = "N", value_parser = count::between(1, u64::MAX))]
    from: Option<u64>,
    /// The highest load [default: 1,024 times the first, or what fits on the brokers' disks]
    #[arg(long, value_name = "N", value_parser = count::between(1, u64::MAX))]
    to: Option<u64>,
    /// Stop when the limit is known to this many percent
    #[arg(
        long,
        value_name = "PERCENT",
        default_value = "15",
        value_parser = clap::value_parser!(u64).range(1..=100)
    )]
    precision: u64,
    /// Directory for the results, new or empty [default: results/<UTC time>-capacity-<plan>]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Print capacity.json on standard output instead of the summary
    #[arg(long)]
    json: bool,
    /// Print the range of the search and its first run without starting anything
    #[arg(long)]
    dry_run: bool,
    /// Show no progress
    #[arg(long, short)]
    quiet: bool,
    #[command(flatten)]
    plan: PlanArgs,
}

impl Arguments {
    fn search(&self, plan: &Scenario, scaling: &Scaling) -> Result<Search, UsageError> {
        if plan.expectations.is_empty() {
            return Err(UsageError(
                "the plan has no [[expect]]; add what must hold, such as `outage.max` with `is = \
                 \"<= 15s\"`"
                    .to_owned(),
            ));
        }
        let raised = if self.raise == Raise::Rate {
            Axis::Rate
        } else {
            Axis::Clients
        };
        let from = self
            .from
            .unwrap_or_else(|| (scaling.planned().round() as u64).max(1));
        let to = self
            .to
            .unwrap_or_else(|| from.saturating_mul(GROWTH_MAX).min(scaling.highest()));
        if from.max(to) > scaling.highest() {
            return Err(UsageError(format!(
                "this plan can be raised to at most {}",
                raised.describe(scaling.highest())
            )));
        }
        if from > to {
            return Err(UsageError(format!(
                "--to is below the first load, {}; lower --from",
                raised.describe(from)
            )));
        }
        let thresholds = plan
            .expectations
            .iter()
            .map(|expectation| expectation.value)
            .collect();
        let is_unoptimised = chaos_engine::low_opt_level().is_some();
        Ok(Search {
            plan: plan.name.clone(),
            raised,
            from,
            to,
            precision_percent: self.precision,
            thresholds,
            is_unoptimised,
            runs: Vec::new(),
        })
    }
}

/// If a run fails, the runs so far are reported first.
pub(super) async fn run(arguments: Arguments, globals: Globals) -> anyhow::Result<Exit> {
    let workers = arguments.plan.workers(arguments.dry_run)?;
    let Prepared {
        checked,
        existing,
        permissions,
    } = arguments.plan.load(&[]).await?;
    let scaling = Scaling::of(
        &checked.plan,
        arguments.raise == Raise::Rate,
        &arguments.groups,
    )
    .map_err(UsageError)?;
    let mut search = arguments.search(&checked.plan, &scaling)?;
    let first = arguments
        .plan
        .load(&scaling.assignments(search.from))
        .await?;
    let disk = run::disk_use(&first.checked.plan, first.site(workers.as_ref())).await?;
    let fitting = disk
        .headroom()
        .map(|factor| (search.from as f64 * factor) as u64);
    let limit = match disk.refusal_of_unbounded_search() {
        Some(refusal) if arguments.to.is_none() => Err(refusal),
        _ => fitting
            .map(|load| {
                limit_to_disks(
                    &mut search,
                    load,
                    arguments.to.is_some(),
                    existing.is_some(),
                )
            })
            .transpose(),
    };
    if arguments.dry_run {
        return dry_run(
            &arguments,
            &search,
            &first,
            limit.map(Option::flatten),
            globals,
        )
        .await;
    }
    permissions.check_programs(&checked.plan)?;
    run::check_cluster(existing.as_ref(), permissions, &checked.plan)?;
    let clock = Clock::real();
    let series = Series::with_signals(globals.screen(arguments.quiet, &clock), &clock)?;
    if let Some(warning) = &limit?.flatten() {
        series.screen.note(Tone::Warning, warning);
    }
    let folder = results_folder(
        arguments.out.as_deref(),
        &format!("capacity-{}", search.plan),
        &clock,
    )?
    .path()
    .to_owned();
    let prepare = async |load| arguments.plan.load(&scaling.assignments(load)).await;
    let outcome =
        run::find_capacity(&series, prepare, workers.as_ref(), &folder, &mut search).await;
    if search.runs.is_empty() {
        // `remove_dir` removes only empty directories.
        let _ = [folder.join(RUNS), folder].map(std::fs::remove_dir);
    } else if arguments.json {
        write!(Output::stdout(), "{}", report::json(&search))?;
    } else {
        write!(
            Output::stdout(),
            "{}",
            report::text(
                &search,
                &folder,
                TextStyle {
                    colour: globals.colours_on(&std::io::stdout())
                }
            )
        )?;
    }
    outcome?;
    let (passed, limit) = search.bounds();
    Ok(match limit.map(|limit| limit.outcome) {
        _ if series.is_interrupted() => Exit::Interrupted,
        Some(Outcome::GeneratorLimit | Outcome::Unknown) => Exit::Unknown,
        _ if passed.is_none() => Exit::Failed,
        _ => Exit::Success,
    })
}

/// Keeps the search of an existing cluster below the load that would fill a disk, and returns a
/// warning. The first run has its own check.
fn limit_to_disks(
    search: &mut Search,
    fitting: u64,
    is_given: bool,
    is_existing: bool,
) -> Result<Option<String>, ClusterError> {
    let filling = format!(
        "above about {}, a run would fill the brokers' disks",
        search.raised.describe(fitting)
    );
    let limit = ((fitting as f64 * DISK_SHARE) as u64).max(search.from);
    if is_existing && !is_given && limit < search.to {
        search.to = limit;
        return Ok(Some(format!(
            "{filling}, so the search ends at {}",
            search.raised.describe(limit)
        )));
    }
    match (search.from..search.to).contains(&fitting) {
        true if is_existing => Err(ClusterError::unusable(format!(
            "{filling}; lower or omit --to, shorten the plan, or free some space"
        ))),
        is_reached => Ok(is_reached.then_some(filling)),
    }
}

async fn dry_run(
    arguments: &Arguments,
    search: &Search,
    prepared: &Prepared,
    disk_limit: Result<Option<String>, ClusterError>,
    globals: Globals,
) -> anyhow::Result<Exit> {
    let workers = arguments.plan.workers(true)?;
    let mut found = DryRun::of(
        &prepared.checked.plan,
        prepared.site(workers.as_ref()),
        prepared.permissions,
    )
    .await?;
    let from = search.raised.describe(search.from);
    let to = search.raised.describe(search.to);
    found
        .notes
        .push(format!("This is the first run of the search, at {from}."));
    found.notes.push(format!(
        "The load doubles until a run does not pass, up to {to}. --to lowers that limit."
    ));
    if prepared.existing.is_some() {
        found.warnings.push(
            "the search overloads the cluster on purpose, which affects all its users".to_owned(),
        );
    }
    match disk_limit {
        Ok(warning) => found.warnings.extend(warning),
        Err(error) => {
            found.rejection.get_or_insert(error.into());
        }
    }
    super::run::print_dry_run(
        workers.as_ref(),
        &arguments.plan.cluster.kubernetes.target(),
        prepared,
        found,
        arguments.json,
        globals,
    )
}
