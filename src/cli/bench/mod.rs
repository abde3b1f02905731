//! `chaos bench`: measures throughput and latency without a plan, and names the limit.

mod workload;

use std::cell::RefCell;
use std::io::Write;
use std::path::PathBuf;

use anyhow::Context;

use self::workload::WorkloadArgs;
use super::apps::planned_brokers;
use super::existing::ExistingArgs;
use super::kubernetes::WorkerArgs;
use super::{Exit, Globals, Output, UsageError};
use crate::analyze::bench::{Bench, Goal, Variation};
use crate::clock::Clock;
use crate::cluster::existing::Topology;
use crate::plan::bench::{TotalRate, Workload, record_limit};
use crate::plan::command::SET_MARK;
use crate::plan::{self, Parsed, PlanError, vary};
use crate::report::bench as report;
use crate::report::text::style::Style;
use crate::run::compare::RUNS;
use crate::run::{BenchRunner, DryRun, Existing, Permissions, Site, Stop, results_folder};
use crate::ui::colour::Tone;

const PLAN: &str = "plan.toml";

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  chaos bench
  chaos bench --bootstrap kafka:9092 --size 1KiB -X acks=all
  chaos bench --records 1000000 --size 100 --engine java
  chaos bench --rate 20k --backlog 2GiB
  chaos bench --omb workloads/1-topic-16-partitions-1kb.yaml --omb-driver driver-kafka/kafka-throughput.yaml
  chaos bench --bootstrap kafka:9092 --topic orders --producers 0

On an existing cluster, the maximum rate slows down all its other users.
Exit codes: 0 measured; 1 the rate was not sustained; 2 invalid arguments; 3 environment error; 4 unknown; 130 interrupted.")]
pub(super) struct Arguments {
    /// Override a key of the plan, such as cluster.nodes=5; repeat for more
    #[arg(long, value_name = "PATH=VALUE")]
    set: Vec<String>,
    /// The Kafka version of the cluster to start
    #[arg(long, value_name = "VERSION", env = "CHAOS_KAFKA", value_parser = super::kafka_version)]
    kafka: Option<String>,
    /// Directory for the results, new or empty [default: results/<UTC time>-bench]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Print bench.json on standard output instead of the summary
    #[arg(long)]
    json: bool,
    /// Make the checks and print the plan, without starting anything
    #[arg(long, conflicts_with = "json")]
    dry_run: bool,
    /// Show no progress
    #[arg(long, short)]
    quiet: bool,
    #[command(flatten)]
    workload: WorkloadArgs,
    #[command(flatten)]
    cluster: ExistingArgs,
    #[command(flatten)]
    workers: WorkerArgs,
}

/// Makes the plan of each run.
struct Plans<'a> {
    workload: &'a Workload,
    existing: Option<&'a Existing>,
    /// Assignments of `--set`.
    sets: Vec<String>,
    path: String,
}

impl Plans<'_> {
    fn text(&self, variation: &Variation) -> anyhow::Result<String> {
        let rate = variation.rate.map(|rate| TotalRate::PerSecond(rate as f64)).or(self.workload.rate).unwrap_or(TotalRate::Max);
        let phases = variation.phases.unwrap_or_else(|| self.workload.phases());
        let sets = [&self.sets[..], &variation.changes].concat();
        let text = |brokers, has_steps| vary::set(&self.workload.text(brokers, rate, phases, has_steps), &sets).map(|(text, _)| text);
        // The partitions, the replicas and the phases depend on what `--set` changes.
        let draft: toml::Table = text(1, false)?.parse()?;
        let brokers = self.existing.map_or_else(|| planned_brokers(&draft), |existing| existing.survey.brokers.len());
        // The file has the assignments already, so a suggested comparison need not repeat them.
        Ok(text(brokers, draft.contains_key("step"))?
            .lines()
            .filter(|line| !line.starts_with(SET_MARK))
            .flat_map(|line| [line, "\n"])
            .collect())
    }

    fn parsed(&self, variation: &Variation) -> anyhow::Result<Parsed> {
        let text = self.existing.iter().fold(self.text(variation)?, |text, existing| existing.additions.apply(&text));
        Ok(plan::read(&self.path, &text).map_err(PlanError::from)?)
    }
}

/// If a run fails, the runs so far are reported first.
pub(super) async fn run(arguments: Arguments, globals: Globals) -> anyhow::Result<Exit> {
    let (workload, warnings) = arguments.workload.workload()?;
    let workers = arguments.workers.workers(arguments.cluster.kubernetes.target(), arguments.cluster.is_given() || arguments.dry_run)?;
    let existing = arguments.cluster.connect().await?;
    let site = Site { existing: existing.as_ref(), workers: workers.as_ref() };
    let sets = arguments.kafka.iter().map(|version| format!("cluster.kafka={version}")).chain(arguments.set.clone()).collect();
    let mut plans = Plans { workload: &workload, existing: site.existing, sets, path: "the benchmark's plan".to_owned() };
    let clock = Clock::real();
    let screen = globals.screen(arguments.quiet, &clock);
    let stderr = std::io::stderr();
    for warning in &warnings {
        writeln!(&stderr, "{} {warning}", globals.painter_for(&stderr).paint(Tone::Warning, "warning:"))?;
    }
    let first = plans.parsed(&Variation::PLAN)?;
    if !first.plan.is_load_test() {
        let reason = "a benchmark has no faults or applications; save its plan with --dry-run, add them there, and use `chaos run`";
        return Err(UsageError(reason.to_owned()).into());
    }
    let permissions = arguments.cluster.permissions(false);
    // A dry run is how the user gets a plan that needs `--allow-exec`.
    BenchRunner::check(&first.plan, site, Permissions { programs: arguments.dry_run, ..permissions })?;
    let is_max = first.plan.producers.iter().any(|group| group.load == crate::model::Load::Max) && !workload.ends_with_its_work();
    let fitting = if is_max { BenchRunner::records_that_fit(&first.plan, site).await? } else { None };
    // The printed plan does not depend on today's free space.
    let printed = plans.text(&Variation::PLAN)?;
    plans.sets.splice(..0, fitting.map(record_limit));
    let in_force = plans.parsed(&Variation::PLAN)?.plan.profiles;
    // `--set` can replace the limit.
    let fitting = fitting.filter(|_| in_force.values().any(|profile| profile.records == fitting));
    if arguments.dry_run {
        let found = DryRun::of(&plans.parsed(&Variation::PLAN)?.plan, site.existing, permissions).await?;
        super::plan::print_notes(&first.warnings);
        found.topology.iter().flat_map(Topology::lines).try_for_each(|line| writeln!(&stderr, "{line}"))?;
        first.warnings.lines().iter().chain(&found.warnings).try_for_each(|warning| writeln!(&stderr, "warning: {warning}"))?;
        write!(Output::stdout(), "{printed}")?;
        return found.rejection.map_or(Ok(Exit::Success), |error| Err(error.into()));
    }
    let stop = Stop::default();
    stop.listen_to_signals()?;
    let folder = results_folder(arguments.out.as_deref(), &workload.name, &clock)?.path().to_owned();
    plans.path = folder.join(PLAN).display().to_string();
    std::fs::write(folder.join(PLAN), plans.text(&Variation::PLAN)?).with_context(|| format!("cannot write {}", plans.path))?;
    let goal = match workload.rate {
        None if is_max => Goal::SustainedRate,
        _ if is_max => Goal::Limit,
        _ => Goal::Run,
    };
    let duration = workload.duration.filter(|_| goal == Goal::SustainedRate);
    let mut bench = Bench { plan: workload.name.clone(), goal, duration, has_quota: first.plan.sets_quota(), runs: Vec::new() };
    let (output, style) = (RefCell::new(String::new()), Style { colour: globals.colours_on(&std::io::stdout()) });
    let save = |bench: &Bench, first: &_| {
        let report = report::Report { bench, first, warnings: &warnings, record_limit: fitting };
        output.replace(if arguments.json { report.json() } else { report.text(&folder, style) });
        Ok(report.write(&folder)?)
    };
    let plan = |variation: &Variation| plans.parsed(variation);
    let runner = BenchRunner { plan: &plan, save: &save, site, permissions, folder: &folder, screen: &screen, clock: &clock, stop: &stop };
    let outcome = runner.run(&mut bench).await;
    screen.clear();
    // `remove_dir` removes only an empty directory.
    let _ = std::fs::remove_dir(folder.join(RUNS));
    write!(Output::stdout(), "{}", output.borrow())?;
    outcome?;
    Ok(if stop.cause().is_some_and(|cause| cause.signal().is_some()) { Exit::Interrupted } else { exit_of(&bench) })
}

fn exit_of(bench: &Bench) -> Exit {
    let Some(run) = bench.sustained().or(bench.main_run()) else { return Exit::Unknown };
    let is_undrained = run.backlogs.iter().any(|backlog| backlog.drained.is_none());
    match bench.goal {
        _ if run.is_sustained() == Some(false) || is_undrained => Exit::Failed,
        _ if run.problem.is_some() || bench.next().is_some() => Exit::Unknown,
        Goal::SustainedRate if bench.sustained().is_none() => Exit::Failed,
        _ => Exit::Success,
    }
}
