//! `chaos suite`: runs applications through the standard faults and prints a scorecard.

use std::fs;
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::builder::PossibleValuesParser;

use super::command::CommandArgs;
use super::existing::ExistingArgs;
use super::flows::FlowArgs;
use super::gate::{Baseline, GateArgs};
use super::relative_paths::path_from;
use super::{Exit, Globals, Output, UsageError, count, junit};
use crate::run::{
    DryRun, Permissions, RunError, RunOptions, Series, Site, results_folder, run_suite,
};
use chaos_common::clock::Clock;
use chaos_model::secret::mask_plan;
use chaos_plan::PlanError;
use chaos_plan::command::ENV_MARK;
use chaos_plan::suite::{AppsFile, Options, build, why_without_isolation};
use chaos_recording::files::EVENTS;
use chaos_report::replay::Replay;
use chaos_report::scorecard::gate::{GATED_METRICS, subjects};
use chaos_report::scorecard::{PLAN, Run, Scorecard};

const NAME: &str = "suite";
pub(super) const PAGE: &str = "scorecard.html";
const RUNS_MAX: u32 = 100;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  chaos suite -- python my_service.py
  chaos suite --feed payments -- ./consumer --brokers {bootstrap}
  chaos suite --feed orders=order.json --flow orders:invoices -- java -jar billing.jar
  chaos suite --security SASL_SSL -- python my_service.py
  chaos suite --faults cluster -- python my_service.py
  chaos suite --apps apps.toml --allow-exec --repeat 3 --junit target/chaos.xml
  chaos suite --baseline results/main --tolerance outage.max=25% -- python my_service.py
  chaos suite --report results/my-suite --markdown

Applications get the address in KAFKA_BOOTSTRAP_SERVERS and through {bootstrap} in their \
                        arguments. A run of all faults takes
about 6 minutes for one application, and up to 8 if its consumer has a session timeout of 45 s.
Ctrl-C reports the finished runs and exits with code 130.")]
pub(super) struct Arguments {
    /// Create this topic; repeatable [default with a command: orders]
    #[arg(long = "create-topic", value_name = "NAME", value_parser = super::apps::topic_name)]
    topic: Vec<String>,
    #[command(flatten)]
    flows: FlowArgs,
    /// Test the applications in this TOML file, which may also define topics, producers, flows,
    /// checks and helpers
    #[arg(long, value_name = "FILE")]
    apps: Option<PathBuf>,
    /// Allow the commands and images in the --apps and --node-map files to run
    #[arg(long)]
    allow_exec: bool,
    /// Inject only these faults or sets of faults, separated by commas [default: all]
    ///
    /// The sets are all, cluster, app and coordinators. The faults are app-restart, app-kill,
    /// error-kill, reject, app-scale, group-coord, txn-coord, restart, kill, pause, election,
    /// black-hole, drop-ack, error and isolation. The sets dns, credentials and slow, and the faults
    /// addresses and token-expiry, are not part of all.
    #[arg(
        long,
        value_name = "NAME",
        hide_possible_values = true,
        value_delimiter = ',',
        value_parser = PossibleValuesParser::new(chaos_model::suite::words())
    )]
    faults: Vec<String>,
    #[command(flatten)]
    app: CommandArgs,
    /// Let the brokers create the topics that clients ask for [default if only --feed names a topic]
    #[arg(long, conflicts_with = "bootstrap")]
    auto_create_topics: bool,
    /// Also fail for a client bug that did no harm
    #[arg(long)]
    strict: bool,
    /// Number of runs
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = count::between(1, RUNS_MAX))]
    repeat: u32,
    /// Kafka version
    #[arg(long, value_name = "VERSION", env = "CHAOS_KAFKA", value_parser = super::kafka_version)]
    kafka: Option<String>,
    /// Random seed of the first run; each further run adds 1 [default: 1]
    #[arg(
        long,
        value_name = "N",
        value_parser = clap::value_parser!(u64).range(..=i64::MAX.unsigned_abs())
    )]
    seed: Option<u64>,
    /// Directory for the results, new or empty [default: results/<UTC time>-suite]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Rebuild the scorecard from the runs in this directory instead of running anything
    #[arg(
        long,
        value_name = "DIR",
        conflicts_with_all = [
            "topic",
            "feed",
            "flow",
            "check",
            "faults",
            "apps",
            "repeat",
            "seed",
            "out",
            "dry_run",
            "command", "bootstrap", "strict"
        ]
    )]
    report: Option<PathBuf>,
    #[command(flatten)]
    gate: GateArgs,
    /// Write the scorecard as JUnit XML to this file
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// Print the scorecard as JSON
    #[arg(long)]
    json: bool,
    /// Print the scorecard as Markdown
    #[arg(long, conflicts_with = "json")]
    markdown: bool,
    /// Print the plan without starting anything
    #[arg(long)]
    dry_run: bool,
    /// Show no progress
    #[arg(long, short)]
    quiet: bool,
    #[command(flatten)]
    cluster: ExistingArgs,
    /// The application to test, with its arguments
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<String>,
}

pub(super) async fn run(arguments: Arguments, globals: Globals) -> anyhow::Result<Exit> {
    let suite = async {
        let baseline = baseline(&arguments.gate)?;
        match &arguments.report {
            Some(folder) => recorded_runs(folder)
                .and_then(|runs| publish(folder, &runs, &arguments, baseline.as_ref(), globals)),
            None => measure(&arguments, baseline.as_ref(), globals).await,
        }
    };
    let file = arguments.junit.as_deref().filter(|_| !arguments.dry_run);
    junit::guarding(file, NAME, suite).await
}

fn baseline(gate: &GateArgs) -> Result<Option<Baseline>, UsageError> {
    if let Some(name) = gate
        .tolerance
        .iter()
        .map(|tolerance| tolerance.metric.name())
        .find(|name| !GATED_METRICS.contains(name))
    {
        return Err(UsageError(format!(
            "--tolerance: the suite does not compare {name}; choose from {}",
            GATED_METRICS.join(", ")
        )));
    }
    gate.read(|folder| Ok(subjects(&recorded_runs(folder)?)))
}

async fn measure(
    arguments: &Arguments,
    baseline: Option<&Baseline>,
    globals: Globals,
) -> anyhow::Result<Exit> {
    let apps = read_apps(arguments)?;
    let existing = arguments.cluster.connect().await?;
    if let Some(survey) = existing
        .as_ref()
        .map(|existing| &existing.survey)
        .filter(|survey| survey.brokers.len() < 3)
    {
        survey.require_all_brokers("the cluster lacks the three brokers that the suite needs")?;
        let brokers = survey.brokers.len();
        return Err(UsageError(format!(
            "the suite needs three brokers, but the cluster has {brokers}; use `chaos run` with a \
             plan"
        ))
        .into());
    }
    // Relative paths start at the file of `--apps`.
    let start = arguments
        .apps
        .as_deref()
        .and_then(Path::parent)
        .unwrap_or(Path::new(""));
    let directory = path_from(Path::new(""), start)?;
    let app_keys = arguments.app.keys(None, start)?;
    let feeds = arguments.flows.feeds(start)?;
    let flow_topics = arguments.flows.topics();
    let tables = arguments.flows.tables()?;
    let options = Options {
        app_keys: &app_keys,
        faults: &arguments.faults,
        topics: &arguments.topic,
        feeds: &feeds,
        flow_topics: &flow_topics,
        tables: &tables,
        creates_topics: arguments.auto_create_topics,
        is_strict: arguments.strict,
        apps: apps.as_ref().map(|(path, text)| AppsFile { path, text }),
        command: &arguments.command,
        directory: &directory,
        kafka: arguments.kafka.as_deref(),
        seed: arguments.seed,
        existing: existing.as_ref().map(|existing| &existing.additions),
        trial: None,
    };
    // Invalid options must not leave a directory behind.
    let plan = build(PLAN, options).map_err(PlanError::from)?.plan;
    let text = mask_plan(&plan.source.text);
    for settings in &plan.file_settings {
        writeln!(Output::stderr(), "note: {settings}")?;
    }
    if let Some(why) = why_without_isolation(options) {
        writeln!(
            Output::stderr(),
            "warning: the fault `isolation`, which finds losses with acks=1, is left out: {why}"
        )?;
    }
    if arguments.dry_run {
        let permissions = arguments.cluster.permissions(arguments.allow_exec);
        return super::run::print_generated_plan(
            &text,
            DryRun::of(&plan, Site::of(existing.as_ref()), permissions).await?,
        );
    }
    crate::run::samples(&plan)?;
    crate::run::warnings(&plan)?;
    let clock = Clock::real();
    let out = arguments.out.as_deref();
    let results = results_folder(out, NAME, &clock).map_err(|error| folder_error(error, out))?;
    let folder = results.path();
    let path = results.file(PLAN);
    let directory = path_from(folder, start)?;
    let options = Options {
        directory: &directory,
        ..options
    };
    let checked = build(&path.display().to_string(), options).map_err(PlanError::from)?;
    let mut stored = mask_plan(&checked.plan.source.text);
    if let Some(apps) = &arguments.apps
        && stored != checked.plan.source.text
    {
        stored += &format!("\n{ENV_MARK}{}\n", path_from(folder, apps)?);
    }
    write_file(&path, &stored)?;
    let mut runs = Vec::new();
    let series = Series::with_signals(globals.screen(arguments.quiet, &clock), &clock)?;
    // The command was typed by the user, or `--apps` has already required `--allow-exec`.
    let permissions = Permissions {
        programs: true,
        ..arguments.cluster.permissions(arguments.allow_exec)
    };
    let first = RunOptions::new(&checked, Site::of(existing.as_ref()), permissions, None);
    let outcome = run_suite(&series, &first, arguments.repeat, folder, &mut runs).await;
    if runs.is_empty() && outcome.is_err() {
        // Nothing was measured, so the same --out should work on the next attempt. A directory with
        // other files stays.
        let _ = fs::remove_file(&path).and_then(|()| fs::remove_dir(folder));
        return outcome.map(|()| Exit::Environment);
    }
    let missing = (1..=arguments.repeat).skip(runs.len());
    runs.extend(missing.map(Run::missing));
    let exit = publish(folder, &runs, arguments, baseline, globals)?;
    outcome?;
    Ok(if series.is_interrupted() {
        Exit::Interrupted
    } else {
        exit
    })
}

fn read_apps(arguments: &Arguments) -> Result<Option<(String, String)>, UsageError> {
    let Some(path) = &arguments.apps else {
        if arguments.command.is_empty() {
            return Err(UsageError(
                "there is no application to test; use `chaos suite -- COMMAND` or --apps FILE"
                    .to_owned(),
            ));
        }
        return Ok(None);
    };
    let name = path.display().to_string();
    if !arguments.allow_exec {
        return Err(UsageError(format!(
            "{name} runs commands or images on this machine; review the file, then add \
             --allow-exec"
        )));
    }
    let text = chaos_plan::read_text(path)
        .map_err(|error| UsageError(format!("cannot read {name}: {error}")))?;
    Ok(Some((name, text)))
}

pub(super) fn folder_error(error: RunError, out: Option<&Path>) -> anyhow::Error {
    let Some(out) = out.filter(|_| error.is_request_fault()) else {
        return error.into();
    };
    UsageError(format!(
        "{} is not empty; --out needs a new or empty directory, with any --junit file outside it",
        out.display()
    ))
    .into()
}

/// A finished run with the histories of its applications is judged again, as by `chaos report`. Any
/// other keeps the conclusions in its `run.json`, because their evidence is not stored.
pub(super) fn recorded_runs(folder: &Path) -> anyhow::Result<Vec<Run>> {
    let mut runs = Vec::new();
    for number in (1..=RUNS_MAX).filter(|number| folder.join(Run::folder(*number)).is_dir()) {
        let run = folder.join(Run::folder(number));
        let path = run.join("run.json");
        let stored = match fs::read_to_string(&path) {
            Ok(json) => json,
            Err(error) if error.kind() == ErrorKind::NotFound => {
                runs.push(Run::missing(number));
                continue;
            }
            Err(error) => {
                return Err(error).with_context(|| format!("cannot read {}", path.display()));
            }
        };
        let mut json = stored;
        if run.join(EVENTS).exists() {
            let replay = Replay::read(&run)?;
            if replay.has_histories() {
                json = replay.json()?;
            }
        }
        let parsed = Run::parse(number, &json)
            .map_err(|error| UsageError(format!("{} is invalid: {error}", path.display())))?;
        runs.push(parsed);
    }
    if runs.is_empty() {
        return Err(UsageError(format!(
            "{} has no run-1; name a directory written by `chaos suite`",
            folder.display()
        ))
        .into());
    }
    Ok(runs)
}

fn publish(
    folder: &Path,
    runs: &[Run],
    arguments: &Arguments,
    baseline: Option<&Baseline>,
    globals: Globals,
) -> anyhow::Result<Exit> {
    let scorecard = Scorecard::of(runs);
    write_files(folder, &scorecard)?;
    let mut out = Output::stdout();
    if arguments.json {
        write!(out, "{}", scorecard.json()?)?;
    } else if arguments.markdown {
        write!(out, "{}", scorecard.document(None).markdown())?;
    } else {
        writeln!(
            out,
            "{}\nReport: {}",
            scorecard
                .document(Some(folder))
                .text(globals.colours_on(&std::io::stdout())),
            folder.join(PAGE).display()
        )?;
    }
    arguments
        .junit
        .as_deref()
        .map_or(Ok(()), |file| junit::write(file, &scorecard.junit()))?;
    baseline.map_or(Ok(Exit::from(scorecard.verdict())), |baseline| {
        baseline.judge(&subjects(runs), arguments.json, arguments.markdown)
    })
}

pub(super) fn write_files(folder: &Path, scorecard: &Scorecard) -> anyhow::Result<()> {
    let document = scorecard.document(None);
    for (name, text) in [
        (PAGE, document.html()),
        ("scorecard.json", scorecard.json()?),
        ("scorecard.md", document.markdown()),
        ("scorecard.xml", scorecard.junit()),
    ] {
        write_file(&folder.join(name), &text)?;
    }
    Ok(())
}

fn write_file(path: &Path, text: &str) -> anyhow::Result<()> {
    fs::write(path, text).with_context(|| format!("cannot write {}", path.display()))
}
