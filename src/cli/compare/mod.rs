//! `chaos compare`: runs variants of a plan repeatedly, or compares recorded runs.
//!
//! This module handles arguments and output. `run::compare` executes the runs, and
//! `analysis::compare` has the statistics.

mod changes;
mod dry_run;
mod kafka;
mod output;

use std::collections::BTreeSet;
use std::io::Write;
use std::path::{Path, PathBuf};

use futures_util::TryFutureExt;

use self::changes::Changes;
use self::kafka::KafkaArg;
use self::output::{Destination, Format, OutputOptions, print_report};
use super::apps::AppArgs;
use super::existing::{ExistingArgs, read_plan};
use super::gate::{Baseline, GateArgs};
use super::kubernetes::WorkerArgs;
use super::plan_args::with_assignments;
use super::results::{self, ResultKind};
use super::{Exit, Globals, Output, UsageError, count};
use crate::run::compare::{
    self, CompareError, ComparisonRunner, Manifest, Opened, State, VariantFolders,
};
use crate::run::{Existing, Permissions, Series, Site};
use crate::ui::Screen;
use crate::ui::colour::Tone;
use chaos_analysis::compare::gate::GateSubject;
use chaos_analysis::compare::runs::VariantRuns;
use chaos_common::clock::Clock;
use chaos_config::grammar::problem::Severity;
use chaos_engine::worker::Workers;
use chaos_plan::vary::{self, Change, Variant};
use chaos_plan::{PlanError, config_files};

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  chaos compare rolling-restart --vary broker.session.timeout.ms=9000,4500 --repeat 1
  chaos compare service.toml --vary apps.billing.env.RESET=latest,earliest --repeat 1 --allow-exec
  chaos compare broker-kill --vary cluster.kafka=3.9.2,4.3.0 --dry-run
  chaos compare partition-expansion --vary metadata.max.age.ms=2s,60s --along \
                        phases.recovery=12s,70s
  chaos compare --resume results/2026-11-29T21-48-16Z-compare-refresh-rate --again
  chaos compare results/2026-11-29T21-48-16Z-compare-refresh-rate
  chaos compare results/before results/after
  chaos compare broker-kill --repeat 3 --baseline results/main --tolerance outage.max=25%

Ctrl-C stops the current run, removes the cluster and reports the finished runs; --resume \
                        continues.
Exit codes: 0 a variant passed; 1 none passed, aborted, or worse than --baseline; 2 invalid \
                        arguments;
3 environment error; 4 no variant has a known verdict; 130 interrupted.
With run directories, every variant after the first must pass: 1 if one failed, 4 if one is \
                        unknown.")]
pub(super) struct Arguments {
    /// A plan (TOML) to run, a comparison directory to report, or the directories of runs, suites,
    /// hunts or benchmarks to compare
    #[arg(value_name = "PLAN|DIR", required_unless_present_any = ["resume", "variants"])]
    targets: Vec<PathBuf>,
    #[command(flatten)]
    changes: Changes,
    /// Override a key of the plan in every variant, such as phases.steady=30s; repeat for more
    #[arg(long, value_name = "PATH=VALUE")]
    set: Vec<String>,
    /// Runs per variant; 1 is enough for counts and verdicts, and has no control runs [default: 6]
    #[arg(long, value_name = "N", value_parser = count::between(1, REPEATS_MAX))]
    repeat: Option<u32>,
    /// Seed for the run order [default: the plan's seed]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Output directory; resumes a comparison started there with the same arguments [default:
    /// results/<UTC time>-compare-<plan>]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    #[command(flatten)]
    kafka: KafkaArg,
    /// Resume the comparison in this directory
    #[arg(
        long,
        value_name = "DIR",
        conflicts_with_all = ["targets", "vary", "along", "repeat", "seed", "out", "variants"]
    )]
    resume: Option<PathBuf>,
    /// With --resume, also repeat unusable runs and move their results to set-aside/
    #[arg(long)]
    again: bool,
    /// Name a variant and its run directories; repeat for each variant, starting with the baseline
    #[arg(
        long = "variant",
        value_name = "NAME=DIR,DIR",
        conflicts_with_all = ["targets", "vary", "along", "repeat", "seed", "dry_run"]
    )]
    variants: Vec<VariantFolders>,
    #[command(flatten)]
    gate: GateArgs,
    /// Print the variants, run order and estimated duration without starting anything
    #[arg(long)]
    dry_run: bool,
    /// Print compare.json on standard output instead of the table
    #[arg(long)]
    json: bool,
    /// Also print the full tables, with confidence intervals and p-values
    #[arg(long, conflicts_with = "json")]
    details: bool,
    /// Print the report as Markdown, for pull requests and CI summaries
    #[arg(long, conflicts_with = "json")]
    markdown: bool,
    /// Show no progress
    #[arg(long, short)]
    quiet: bool,
    #[command(flatten)]
    apps: AppArgs,
    #[command(flatten)]
    cluster: ExistingArgs,
    #[command(flatten)]
    workers: WorkerArgs,
}

impl Arguments {
    fn workers(&self) -> Result<Option<Workers>, UsageError> {
        self.workers
            .workers(self.cluster.kubernetes.target(), self.cluster.is_given())
    }
}

/// Default runs per variant.
const REPEATS: u32 = 6;
const REPEATS_MAX: u32 = 1_000;

pub(super) async fn run(arguments: Arguments, globals: Globals) -> anyhow::Result<Exit> {
    let named = arguments.resume.as_ref().or(arguments
        .variants
        .first()
        .and_then(|variant| variant.folders.first()));
    let options = [
        (arguments.kafka.is_explicit() && named.is_some()).then_some("--kafka"),
        arguments.apps.addition(),
        (!arguments.set.is_empty()).then_some("--set"),
        (arguments.cluster.is_given() && arguments.resume.is_none()).then_some("--bootstrap"),
        (arguments.workers.is_given() && arguments.resume.is_none()).then_some("--workers"),
    ];
    reject_for_stored(
        named.or(arguments.targets.iter().find(|target| target.is_dir())),
        &options,
    )?;
    arguments.workers()?;
    if arguments.again && arguments.resume.is_none() {
        // Clap's `requires` would be lifted by any argument that conflicts with `--resume`.
        return Err(UsageError("--again requires --resume DIR".to_owned()).into());
    }
    let baseline = arguments.gate.read(stored_subjects)?;
    let (exit, folder) = match (&arguments.resume, &arguments.targets[..]) {
        (Some(folder), _) => resume(folder, &arguments, globals).await?,
        (None, [plan]) if !plan.is_dir() => run_plan(plan, &arguments, globals).await?,
        (None, [folder]) if Manifest::read(folder)?.is_some() => (
            compare_folders(&arguments.targets, &arguments, globals)?,
            Some(folder.clone()),
        ),
        _ if arguments.gate.is_given() => {
            return Err(UsageError(
                "--baseline needs a plan or the directory of a comparison, not those of runs"
                    .to_owned(),
            )
            .into());
        }
        (None, []) => (
            report_recorded(
                &compare::from_variants(&with_runs(&arguments.variants)?)?,
                &arguments,
                globals,
                None,
                Destination::None,
            )?,
            None,
        ),
        (None, folders) => (compare_folders(folders, &arguments, globals)?, None),
    };
    let judge = |(baseline, folder): (Baseline, PathBuf)| {
        baseline.judge(
            &stored_subjects(&folder)?,
            arguments.json,
            arguments.markdown,
        )
    };
    baseline.zip(folder).map_or(Ok(exit), judge)
}

/// Rejects the first of the given options for new runs, if there is a directory of recorded ones.
fn reject_for_stored(folder: Option<&PathBuf>, options: &[Option<&str>]) -> Result<(), UsageError> {
    let Some((option, folder)) = options
        .iter()
        .flatten()
        .next()
        .zip(folder.map(|folder| folder.display()))
    else {
        return Ok(());
    };
    Err(UsageError(format!(
        "{option} requires a plan, but {folder} is a directory of recorded results; remove the \
         option or pass a plan"
    )))
}

/// The exit code without a baseline, and the directory of a comparison that ran to its end.
type Finished = (Exit, Option<PathBuf>);

fn stored_subjects(folder: &Path) -> anyhow::Result<Vec<GateSubject>> {
    let manifest = Manifest::read(folder)?.ok_or_else(|| CompareError::NoComparison {
        folder: folder.to_owned(),
    })?;
    Ok(compare::gate::subjects(folder, &manifest)?)
}

async fn run_plan(
    path: &Path,
    arguments: &Arguments,
    globals: Globals,
) -> anyhow::Result<Finished> {
    let existing = arguments.cluster.connect().await?;
    let text = arguments.apps.text(
        path,
        existing
            .as_ref()
            .map(|existing| existing.survey.brokers.len()),
    )?;
    let (mut text, set) = with_assignments(path, text, &arguments.set)?;
    arguments.cluster.check_assignments(&set)?;
    if !set.is_empty() {
        text = config_files::embed(path, &text).map_err(PlanError::from)?;
    }
    let loaded = read_plan(existing.as_ref(), &path.display().to_string(), &text)?;
    let mut permissions = arguments.cluster.permissions(arguments.apps.allow_exec);
    permissions.programs |= arguments.apps.is_only_program(&loaded.plan);
    if !arguments.quiet {
        super::plan::print_notes(&loaded.warnings);
    }
    let source = loaded.plan.source;
    let given = vary::with_full_paths(&source.text, &arguments.changes.0)?;
    let has_version = set.iter().any(|path| path == "cluster.kafka");
    let changes = if has_version {
        given.clone()
    } else {
        arguments.kafka.with(&given)?
    };
    let varies_cluster = |change: &&Change| {
        let (Change::Vary(text) | Change::Along(text)) = change;
        text.split(['.', '=']).next().is_some_and(|table| {
            ["cluster", "existing"].contains(&table.trim().trim_matches(['"', '\'']))
        })
    };
    if let Some(change) = given.iter().find(varies_cluster)
        && existing.is_some()
    {
        return Err(UsageError(format!(
            "{change}: an existing cluster cannot be varied; omit --bootstrap, or use a `config` \
             step"
        ))
        .into());
    }
    // A variant may name another `config-file`, and the stored plan must embed all of them.
    let text = config_files::embed_for(path, &source.text, &vary::texts(&source.text, &changes))
        .map_err(PlanError::from)?;
    let base = chaos_plan::read(&source.path, &text)
        .map_err(PlanError::from)?
        .plan;
    let mut variants = vary::variants(&base.source.path, &base.source.text, &changes)?;
    // An unreadable manifest is reported when the directory is opened.
    if let Some(Ok(Some(started))) = arguments.out.as_deref().map(Manifest::read) {
        variants = started.variants_for_resume(&base, &changes, variants);
    }
    let manifest = Manifest::of(
        &base,
        &changes,
        arguments.repeat.unwrap_or(REPEATS),
        arguments.seed,
        &variants,
    );
    for variant in &variants {
        crate::run::samples(&variant.checked.plan).map(drop)?;
    }
    for warning in variant_warnings(&variants) {
        warn(&format!("warning: {warning}"), globals)?;
    }
    if arguments.dry_run {
        let started = arguments
            .out
            .as_deref()
            .map(|out| compare::begun(out, &manifest))
            .transpose()?;
        let finished = dry_run(&manifest, &variants, &started.unwrap_or_default(), false)?;
        return check_variants(&variants, existing.as_ref(), permissions, arguments)
            .await
            .map(|()| finished);
    }
    for variant in &variants {
        permissions.check_programs(&variant.checked.plan)?;
    }
    for variant in &variants {
        crate::run::check_cluster(existing.as_ref(), permissions, &variant.checked.plan)?;
    }
    let clock = Clock::real();
    let opened = Opened::make(
        arguments.out.as_deref(),
        manifest,
        clock.wall_time_of(clock.now()),
    )?;
    execute(
        opened,
        &variants,
        existing,
        permissions,
        &clock,
        arguments,
        globals,
    )
    .await
}

/// The warnings of `chaos plan check` for any of the variants, each once.
fn variant_warnings(variants: &[Variant]) -> Vec<String> {
    let mut messages = BTreeSet::new();
    let mut lines = Vec::new();
    for warnings in variants.iter().map(|variant| &variant.checked.warnings) {
        for problem in warnings.iter() {
            if problem.severity == Severity::Warning && messages.insert(&problem.message) {
                lines.push(warnings.line(problem));
            }
        }
    }
    lines
}

async fn resume(
    folder: &Path,
    arguments: &Arguments,
    globals: Globals,
) -> anyhow::Result<Finished> {
    if arguments.dry_run {
        // Do not lock or write to the directory: another process may be using it.
        let manifest = Manifest::read(folder)?.ok_or_else(|| CompareError::NoComparison {
            folder: folder.to_owned(),
        })?;
        let variants = stored_variants(&manifest, folder, arguments)?;
        let finished = dry_run(
            &manifest,
            &variants,
            &compare::states(folder, &manifest)?,
            arguments.again,
        )?;
        if let Some(existing) = arguments.cluster.connect().await? {
            check_variants(
                &variants,
                Some(&existing),
                arguments.cluster.permissions(false),
                arguments,
            )
            .await?;
        }
        return Ok(finished);
    }
    let opened = Opened::resume(folder)?;
    let variants = stored_variants(&opened.manifest, &opened.path, arguments)?;
    let permissions = arguments.cluster.permissions(arguments.apps.allow_exec);
    for variant in &variants {
        permissions.check_programs(&variant.checked.plan)?;
    }
    let existing = arguments.cluster.connect().await?;
    execute(
        opened,
        &variants,
        existing,
        permissions,
        &Clock::real(),
        arguments,
        globals,
    )
    .await
}

/// The values of `env` and the node commands are not stored. They are read again from the plan's
/// file, from `--node-map`, or from the node map that the comparison began with.
fn stored_variants(
    manifest: &Manifest,
    folder: &Path,
    arguments: &Arguments,
) -> Result<Vec<Variant>, CompareError> {
    let options = chaos_plan::read(&manifest.plan_path, &manifest.plan_text)
        .ok()
        .and_then(|read| read.plan.existing)
        .map(|existing| existing.options)
        .unwrap_or_default();
    let first_map = options
        .iter()
        .skip_while(|option| *option != "--node-map")
        .nth(1);
    let node_maps = arguments
        .cluster
        .node_map()
        .into_iter()
        .chain(first_map.map(Path::new));
    // If a file that is needed is gone, the error says that the plan is masked.
    let node_maps = Vec::from_iter(node_maps.filter_map(|file| chaos_plan::read_text(file).ok()));
    let plan_file = Path::new(&manifest.plan_path);
    let plan_file = if plan_file.is_file() {
        chaos_plan::own_text_of(plan_file).unwrap_or_default()
    } else {
        String::new()
    };
    manifest.unmasked(&plan_file, &node_maps).variants(folder)
}

/// Prints each remark of the variants' dry runs once.
async fn check_variants(
    variants: &[Variant],
    existing: Option<&Existing>,
    permissions: Permissions,
    arguments: &Arguments,
) -> anyhow::Result<()> {
    let workers = arguments.workers()?;
    let mut printed = std::collections::BTreeSet::new();
    for variant in variants {
        let found = crate::run::DryRun::of(
            &variant.checked.plan,
            Site {
                existing,
                workers: workers.as_ref(),
            },
            permissions,
        )
        .await?;
        let lines = found.notes.into_iter().chain(
            found
                .warnings
                .iter()
                .map(|warning| format!("warning: {warning}")),
        );
        for line in lines.filter(|line| printed.insert(line.clone())) {
            writeln!(Output::stdout(), "{line}")?;
        }
        found.rejection.map_or(Ok(()), Err)?;
    }
    Ok(())
}

fn dry_run(
    manifest: &Manifest,
    variants: &[Variant],
    states: &[State],
    again: bool,
) -> anyhow::Result<Finished> {
    write!(
        Output::stdout(),
        "{}",
        dry_run::text(manifest, variants, states, again)
    )?;
    Ok((Exit::Success, None))
}

async fn execute(
    opened: Opened,
    variants: &[Variant],
    existing: Option<Existing>,
    permissions: Permissions,
    clock: &Clock,
    arguments: &Arguments,
    globals: Globals,
) -> anyhow::Result<Finished> {
    let screen = globals.screen(arguments.quiet, clock);
    let series = Series::with_signals(screen.clone(), clock)?;
    announce(&opened, arguments.again, &screen)?;
    if !opened.is_resumed {
        for warning in &dry_run::warnings(variants) {
            screen.note(Tone::Warning, warning);
        }
    }
    let Opened { path, manifest, .. } = &opened;
    let workers = arguments.workers()?;
    let site = Site {
        existing: existing.as_ref(),
        workers: workers.as_ref(),
    };
    let runs = ComparisonRunner {
        folder: path,
        manifest,
        variants,
        repeat_unusable: arguments.again,
        site,
        permissions,
        series: &series,
    };
    if let Err(error) = runs.admit().and_then(|()| runs.execute().err_into()).await {
        // The error message says whether any results remain.
        let _ = opened.remove_if_empty();
        return Err(error);
    }
    screen.stage("reading the runs");
    let loaded = compare::load(&opened.path, &opened.manifest)?;
    screen.clear();
    let exit = if loaded.finished > 0 {
        report_variants(
            &loaded.variants,
            arguments,
            globals,
            Some((&opened.path, &opened.manifest)),
            Destination::WithRuns(&opened.path),
        )?
    } else {
        Exit::Unknown
    };
    if series.stop.cause().is_none() {
        warn_of_unusable(&opened.path, &opened.manifest, globals)?;
        return Ok((exit, Some(opened.path.clone())));
    }
    let all = opened.manifest.runs.len();
    let path = opened.path.clone();
    let next = if opened.remove_if_empty() {
        String::new()
    } else {
        format!("; resume with: chaos compare --resume {}", path.display())
    };
    let text = format!("stopped after {} of {all} runs{next}", loaded.finished);
    warn(&text, globals)?;
    // Without a signal, an `[[abort-if]]` has stopped it.
    Ok((
        if series.is_interrupted() {
            Exit::Interrupted
        } else {
            Exit::Failed
        },
        None,
    ))
}

/// Prints the comparison's directory and, when resuming, its progress.
fn announce(opened: &Opened, again: bool, screen: &Screen) -> anyhow::Result<()> {
    let Opened {
        path,
        manifest,
        is_resumed,
        ..
    } = opened;
    if !is_resumed {
        screen.note(
            Tone::Plain,
            &format!(
                "writing the comparison to {} (seed {})",
                path.display(),
                manifest.seed
            ),
        );
        return Ok(());
    }
    let states = compare::states(path, manifest)?;
    let finished = states.iter().filter(|state| state.is_finished()).count();
    let unusable = match states
        .iter()
        .filter(|state| matches!(state, State::Unusable(_)))
        .count()
    {
        0 => String::new(),
        runs if again => format!("; repeating {runs} unusable"),
        runs => format!("; {runs} unusable (repeat with --again)"),
    };
    let aside = match compare::count_set_aside(path) {
        0 => String::new(),
        runs => format!("; {runs} in set-aside/"),
    };
    screen.note(
        Tone::Plain,
        &format!(
            "resuming {} (seed {}): {finished} of {} runs are finished{unusable}{aside}",
            path.display(),
            manifest.seed,
            manifest.runs.len()
        ),
    );
    let version = env!("CARGO_PKG_VERSION");
    if manifest.chaos != version {
        let text = format!(
            "chaos {} started this comparison; runs recorded by {version} may not be comparable",
            manifest.chaos
        );
        screen.note(Tone::Warning, &text);
    }
    Ok(())
}

fn warn(text: &str, globals: Globals) -> std::io::Result<()> {
    writeln!(
        Output::stderr(),
        "{}",
        globals
            .painter_for(&std::io::stderr())
            .paint(Tone::Warning, text)
    )
}

fn warn_of_unusable(folder: &Path, manifest: &Manifest, globals: Globals) -> anyhow::Result<()> {
    let unusable = compare::states(folder, manifest)?
        .into_iter()
        .filter(|state| matches!(state, State::Unusable(_)))
        .count();
    if unusable > 0 {
        let all = manifest.runs.len();
        let folder = folder.display();
        warn(
            &format!(
                "{unusable} of {all} runs are unusable; repeat them with: chaos compare --resume \
                 {folder} --again"
            ),
            globals,
        )?;
    }
    Ok(())
}

fn compare_folders(
    folders: &[PathBuf],
    arguments: &Arguments,
    globals: Globals,
) -> anyhow::Result<Exit> {
    let options = [
        (!arguments.changes.0.is_empty()).then_some("--vary"),
        arguments.repeat.map(|_| "--repeat"),
        arguments.seed.map(|_| "--seed"),
        arguments.dry_run.then_some("--dry-run"),
        arguments.kafka.is_explicit().then_some("--kafka"),
    ];
    reject_for_stored(folders.first(), &options)?;
    if let [folder] = folders
        && let Some(manifest) = Manifest::read(folder)?
    {
        let loaded = compare::load(folder, &manifest)?;
        let all = manifest.runs.len();
        let missing = manifest.runs.len() - loaded.finished;
        if missing > 0 {
            warn(
                &format!(
                    "{missing} of {all} runs are missing; run them with: chaos compare --resume {}",
                    folder.display()
                ),
                globals,
            )?;
        }
        warn_of_unusable(folder, &manifest, globals)?;
        let again = if loaded.finished > 0 && !arguments.json {
            Destination::Rewrite(folder)
        } else {
            Destination::None
        };
        return report_recorded(
            &loaded.variants,
            arguments,
            globals,
            Some((folder, &manifest)),
            again,
        );
    }
    let variants = if folders
        .iter()
        .all(|folder| ResultKind::of(folder) == ResultKind::Run)
    {
        compare::group_folders(folders)?
    } else {
        let variant = |folder: &PathBuf| VariantFolders {
            name: folder.components().as_path().display().to_string(),
            folders: vec![folder.clone()],
        };
        compare::from_variants(&with_runs(&Vec::from_iter(folders.iter().map(variant)))?)?
    };
    report_recorded(&variants, arguments, globals, None, Destination::None)
}

/// With their runs in place of suites, hunts and benchmarks.
fn with_runs(variants: &[VariantFolders]) -> anyhow::Result<Vec<VariantFolders>> {
    let mut expanded = Vec::new();
    for VariantFolders { name, folders } in variants {
        let mut runs = Vec::new();
        for folder in folders {
            runs.extend(results::runs_in(folder)?);
        }
        expanded.push(VariantFolders {
            name: name.clone(),
            folders: runs,
        });
    }
    Ok(expanded)
}

/// Writes the report to `--out` if given, otherwise as `files` specifies.
fn report_recorded(
    variants: &[VariantRuns],
    arguments: &Arguments,
    globals: Globals,
    stored: Option<(&Path, &Manifest)>,
    files: Destination<'_>,
) -> anyhow::Result<Exit> {
    let folder = arguments
        .out
        .as_deref()
        .map(compare::empty_folder)
        .transpose()?;
    report_variants(
        variants,
        arguments,
        globals,
        stored,
        folder.as_deref().map_or(files, Destination::Separate),
    )
}

fn report_variants(
    variants: &[VariantRuns],
    arguments: &Arguments,
    globals: Globals,
    stored: Option<(&Path, &Manifest)>,
    files: Destination<'_>,
) -> anyhow::Result<Exit> {
    let runs: Vec<PathBuf> = match stored {
        Some((folder, manifest)) => manifest
            .runs
            .iter()
            .map(|run| folder.join(compare::RUNS).join(&run.folder))
            .collect(),
        None => {
            let of_variants = arguments
                .variants
                .iter()
                .flat_map(|variant| &variant.folders);
            let mut runs = Vec::new();
            for folder in arguments.targets.iter().chain(of_variants) {
                runs.extend(results::runs_in(folder)?);
            }
            runs
        }
    };
    let format = match (arguments.json, arguments.markdown) {
        (true, _) => Format::Json,
        (_, true) => Format::Markdown,
        _ => Format::Text,
    };
    let manifest = stored.map(|(_, manifest)| manifest);
    let output_options = OutputOptions {
        format,
        details: arguments.details,
        runs: &runs,
        colours: globals.colours_on(&std::io::stdout()),
        manifest,
        files,
    };
    print_report(
        variants,
        output_options,
        &mut Output::stdout(),
        &mut Output::stderr(),
    )
}
