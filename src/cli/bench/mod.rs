//! `chaos bench`: measures throughput and latency without a plan, and names the limit.

mod plans;
mod workload;

use std::cell::RefCell;
use std::io::Write;
use std::path::PathBuf;

use anyhow::Context;

use self::plans::Plans;
use self::workload::WorkloadArgs;
use super::existing::ExistingArgs;
use super::kubernetes::WorkerArgs;
use super::relative_paths::path_from;
use super::{Exit, Globals, Output, UsageError};
use crate::run::compare::RUNS;
use crate::run::{
    BenchRunner, DryRun, Existing, MetricsEndpoints, Permissions, Series, Site, disk_use,
    results_folder,
};
use crate::ui::colour::Tone;
use chaos_analysis::bench::{Bench, BenchRun, Goal, Purpose, Results, Variation};
use chaos_analysis::load_test::window::Measurement;
use chaos_cluster::ClusterError;
use chaos_cluster::existing::Topology;
use chaos_common::clock::Clock;
use chaos_common::digits::listed;
use chaos_common::ids::BrokerId;
use chaos_plan::Scenario;
use chaos_plan::bench::record_limit;
use chaos_report::bench as report;
use chaos_report::text::style::Style;

const PLAN: &str = "plan.toml";

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  chaos bench
  chaos bench --bootstrap kafka:9092 --size 1KiB -X acks=all
  chaos bench --bootstrap kafka:9092 --for 1h --broker-metrics 'http://{host}:9404/metrics'
  chaos bench --broker-down 2
  chaos bench --records 1000000 --size 100 --engine java
  chaos bench --rate 5k --payload-file orders.txt --keys 1000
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
    /// The brokers' Prometheus endpoint, with {host} or {id} for each broker's; or ID=URL, repeated
    #[arg(long, value_name = "URL", requires = "bootstrap")]
    broker_metrics: Vec<String>,
    /// Also find the rate that holds while this broker is stopped, and its time to catch up
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(i32).range(0..))]
    broker_down: Option<i32>,
    /// Allow the commands of --node-map that stop and start that broker
    #[arg(long, requires = "broker_down")]
    allow_exec: bool,
    /// Directory for the results, new or empty [default: results/<UTC time>-bench]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Print bench.json on standard output instead of the summary
    #[arg(long)]
    json: bool,
    /// Make the checks and print the plan, without starting anything
    #[arg(long)]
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

/// If a run fails, the runs so far are reported first.
pub(super) async fn run(arguments: Arguments, globals: Globals) -> anyhow::Result<Exit> {
    let (workload, mut warnings) = arguments.workload.workload()?;
    let workers = arguments.workers.workers(
        arguments.cluster.kubernetes.target(),
        arguments.cluster.is_given() || arguments.dry_run,
    )?;
    let mut existing = arguments.cluster.connect().await?;
    if workload.is_one_run() && arguments.broker_down.is_none() {
        existing = existing.map(Existing::for_one_run);
    }
    let site = Site {
        existing: existing.as_ref(),
        workers: workers.as_ref(),
    };
    let metrics = metrics_endpoints(&arguments.broker_metrics, site.existing)?;
    let sets = arguments
        .kafka
        .iter()
        .map(|version| format!("cluster.kafka={version}"))
        .chain(arguments.set.clone())
        .collect();
    let mut plans = Plans {
        workload: &workload,
        existing: site.existing,
        sets,
        // It has no directory, so relative paths start at the working directory.
        path: "the benchmark's plan".to_owned(),
        config_files: String::new(),
    };
    let set = plans.read_config_files()?;
    arguments.cluster.check_assignments(&set)?;
    let clock = Clock::real();
    let screen = globals.screen(arguments.quiet, &clock);
    let painter = globals.painter_for(&std::io::stderr());
    let warn = |warning: &String| {
        writeln!(
            Output::stderr(),
            "{} {warning}",
            painter.paint(Tone::Warning, "warning:")
        )
    };
    for warning in &warnings {
        warn(warning)?;
    }
    let first = plans.parsed(&Variation::PLAN, None)?;
    if !first.plan.is_load_test() {
        let reason = "a benchmark has no faults or applications; save its plan with --dry-run, add them there, and use `chaos run`";
        return Err(UsageError(reason.to_owned()).into());
    }
    let permissions = Permissions {
        programs: false,
        ..arguments.cluster.permissions(arguments.allow_exec)
    };
    // A dry run is how the user gets a plan that needs `--allow-exec`.
    BenchRunner::check(
        &first.plan,
        site,
        Permissions {
            programs: arguments.dry_run,
            ..permissions
        },
    )?;
    let is_max = first
        .plan
        .producers
        .iter()
        .any(|group| group.load == chaos_model::Load::Max)
        && !workload.ends_with_its_work();
    let fitting = if is_max {
        BenchRunner::records_that_fit(&first.plan, site).await?
    } else {
        None
    };
    // The printed plan does not depend on today's free space.
    let printed = plans.text()?;
    plans.sets.splice(..0, fitting.map(record_limit));
    let in_force = plans.parsed(&Variation::PLAN, None)?.plan.producers;
    // `--set` can replace the limit.
    let fitting = fitting.filter(|_| {
        in_force
            .iter()
            .any(|group| group.profile.records == fitting)
    });
    let goal = match workload.rate {
        None if is_max => Goal::SustainedRate,
        _ if is_max => Goal::Limit,
        _ => Goal::Run,
    };
    let broker_down = arguments.broker_down.map(BrokerId);
    let with_fault = broker_down
        .map(|broker| plan_without(broker, goal, &plans, permissions))
        .transpose()?;
    if let Some(plan) = with_fault.as_ref()
        && !arguments.dry_run
    {
        // The guards' answer comes now, and not after minutes of load.
        BenchRunner::check(plan, site, permissions)?;
        DryRun::require(plan, site, permissions, &screen).await?;
    }
    let missing_metrics = metrics.check().await.map_err(|why| {
        ClusterError::unusable(format!("{why}\n  correct --broker-metrics, or omit it"))
    })?;
    for metric in &missing_metrics {
        warn(metric)?;
    }
    warnings.extend(missing_metrics);
    super::plan::print_notes(&first.warnings);
    if arguments.dry_run {
        let found = DryRun::of(
            &with_fault.unwrap_or(plans.parsed(&Variation::PLAN, None)?.plan),
            site,
            permissions,
        )
        .await?;
        for line in found.topology.iter().flat_map(Topology::lines) {
            writeln!(Output::stderr(), "{line}")?;
        }
        for warning in first.warnings.lines().iter().chain(&found.warnings) {
            writeln!(Output::stderr(), "warning: {warning}")?;
        }
        write!(Output::stdout(), "{printed}")?;
        return found
            .rejection
            .map_or(Ok(Exit::Success), |error| Err(error.into()));
    }
    if existing.is_some()
        && let Some(refusal) = disk_use(&first.plan, site)
            .await?
            .refusal_of_unbounded_load()
    {
        return Err(refusal.into());
    }
    let series = Series::with_signals(screen, &clock)?;
    let folder = results_folder(arguments.out.as_deref(), &workload.name, &clock)?
        .path()
        .to_owned();
    plans.path = folder.join(PLAN).display().to_string();
    if first.plan.contents().next().is_some() {
        let directory = path_from(&folder, &first.plan.directory())
            .with_context(|| format!("cannot find the path from {}", folder.display()))?;
        // A plan in the working directory needs none, and an empty path is invalid.
        if !directory.is_empty() {
            let directory = toml::Value::from(directory);
            plans.sets.push(format!("directory={directory}"));
        }
    }
    std::fs::write(folder.join(PLAN), plans.text()?)
        .with_context(|| format!("cannot write {}", plans.path))?;
    let mut bench = Bench {
        plan: workload.name.clone(),
        goal,
        duration: workload.duration,
        tunings: if goal == Goal::Run {
            Vec::new()
        } else {
            plans.tunings(&first)
        },
        topic_properties: first
            .plan
            .topics
            .iter()
            .take(1)
            .flat_map(|topic| topic.config.keys().cloned())
            .collect(),
        leader_acks: plans.leader_acks(&first.plan),
        has_other_users: existing.is_some(),
        record_limit: fitting,
        // Each run would undo the steps of the next, or read its records.
        can_overlap: first.plan.steps.is_empty()
            && first.plan.existing_topics.is_empty()
            && (existing.is_some() || first.plan.cluster.is_reusable()),
        broker_down,
        runs: Vec::new(),
    };
    let worker_count = workers.as_ref().map_or(1, |workers| workers.count);
    let output = RefCell::new(String::new());
    let style = Style {
        colour: globals.colours_on(&std::io::stdout()),
    };
    let save = |bench: &Bench, first: &_| {
        let scraped = Vec::from_iter(metrics.brokers());
        let report = report::Report::new(bench, first, &warnings, worker_count, &scraped);
        output.replace(if arguments.json {
            report.json()
        } else {
            report.text(Some(&folder), style)
        });
        Ok(report.write(&folder)?)
    };
    let plan = |variation: &Variation, namespace: Option<&str>| plans.parsed(variation, namespace);
    let runner = BenchRunner {
        plan: &plan,
        save: &save,
        site,
        permissions,
        metrics: &metrics,
        folder: &folder,
        series: &series,
    };
    let outcome = runner.run(&mut bench).await;
    // `remove_dir` removes only an empty directory.
    let _ = std::fs::remove_dir(folder.join(RUNS));
    write!(Output::stdout(), "{}", output.borrow())?;
    outcome?;
    Ok(if series.is_interrupted() {
        Exit::Interrupted
    } else {
        exit_of(&bench, &bench.results())
    })
}

fn metrics_endpoints(
    arguments: &[String],
    existing: Option<&Existing>,
) -> Result<MetricsEndpoints, UsageError> {
    let brokers = existing
        .iter()
        .flat_map(|existing| &existing.survey.brokers)
        .map(|broker| (broker.id, broker.listener.clone()));
    MetricsEndpoints::of(arguments, &Vec::from_iter(brokers))
        .map_err(|why| UsageError(format!("--broker-metrics: {why}")))
}

/// A plan that stops the broker, for the checks before the benchmark.
fn plan_without(
    broker: BrokerId,
    goal: Goal,
    plans: &Plans<'_>,
    permissions: Permissions,
) -> anyhow::Result<Scenario> {
    let plan = plans.parsed(&Variation::PLAN, None)?.plan;
    if let Some(existing) = plans.existing {
        existing
            .survey
            .require_all_brokers("--broker-down is refused")?;
    }
    let brokers = plans.existing.map_or_else(
        || plan.cluster.layout.brokers(),
        |existing| existing.survey.broker_ids(),
    );
    let reason = if goal != Goal::SustainedRate || !plan.steps.is_empty() {
        "it is part of the search for the sustained rate; remove --rate, --records, --backlog and any steps".to_owned()
    } else if !brokers.contains(&broker) {
        format!(
            "the cluster has no broker {broker}; choose one of {}",
            listed(&brokers)
        )
    } else if brokers.len() < 2
        || plan
            .topics
            .iter()
            .any(|topic| topic.replication.count() < 2)
    {
        "its partitions would be offline; it needs several brokers, and a topic with several replicas".to_owned()
    } else if plans.existing.is_some() && !permissions.faults {
        format!(
            "it stops broker {broker} two to four times, which affects every user of the cluster; \
             to allow that, add --allow-faults"
        )
    } else if plan.node_map.pods.is_some() {
        "Kubernetes restarts a pod by itself; use --node-map with commands that keep the broker down".to_owned()
    } else {
        let variation = Variation {
            purpose: Purpose::BrokerDown(broker),
            measurement: Some(Measurement::WithoutBroker(0)),
            ..Variation::PLAN
        };
        return Ok(plans.parsed(&variation, None)?.plan);
    };
    Err(UsageError(format!("--broker-down: {reason}")).into())
}

pub(super) fn exit_of(bench: &Bench, results: &Results<'_>) -> Exit {
    let Some(first) = bench.runs.first() else {
        return Exit::Unknown;
    };
    let is_undrained = first
        .backlogs
        .iter()
        .any(|backlog| backlog.drained.is_none());
    let has_caught_up = results
        .catch_up()
        .is_none_or(|catch_up| catch_up.duration_ms.is_some());
    match bench.goal {
        _ if bench.runs.iter().any(|run| run.is_interrupted) => Exit::Interrupted,
        _ if bench.runs.iter().any(BenchRun::has_unstored_records) => Exit::Failed,
        _ if first.is_sustained() == Some(false) || is_undrained => Exit::Failed,
        _ if first.problem.is_some() || results.unusable.is_some() || results.next.is_some() => {
            Exit::Unknown
        }
        Goal::SustainedRate
            if results.starting().held.is_none() || results.cluster.held.is_none() =>
        {
            Exit::Failed
        }
        _ if bench.broker_down.is_some()
            && (results.without_broker.held.is_none() || !has_caught_up) =>
        {
            Exit::Failed
        }
        _ => Exit::Success,
    }
}
