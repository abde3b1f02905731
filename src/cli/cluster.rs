//! `chaos cluster up|down|status`: clusters that outlive the command, for manual experiments and
//! `chaos run --reuse`.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::PathBuf;
use std::sync::Arc;

use clap::{Args, Subcommand, ValueEnum};
use serde_json::{Value, json};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

use super::{Exit, count};
use crate::run::Permissions;
use crate::ui::colour::{Painter, Tone};
use chaos_cluster::daemon::Daemon;
use chaos_cluster::inventory::{self, Container, RunObjects};
use chaos_cluster::janitor::{self, Fate};
use chaos_cluster::{Cluster, DockerCluster, Progress, RunId, UpOptions, labels, remove};
use chaos_common::clock::Clock;
use chaos_common::digits::joined;
use chaos_common::ordering::CollectTree;
use chaos_model::{ClusterConfig, Layout, NetworkMode};
use chaos_plan::PlanError;

pub(super) const KAFKA_DEFAULT: &str = "4.3.0";
/// Node memory and heap without a plan. These match the plan defaults.
const MEMORY_BYTES: u64 = 768 << 20;
const HEAP_BYTES: u64 = 384 << 20;
const PROGRESS_MAX: usize = 256;

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  chaos cluster up --nodes 3
  chaos cluster status
  chaos cluster down")]
pub(super) struct ClusterArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Start a cluster and leave it running
    Up(UpArgs),
    /// Remove a cluster's containers, data and network
    Down {
        /// Cluster id from `chaos cluster status`; optional if there is only one cluster
        #[arg(value_name = "ID")]
        run: Option<String>,
    },
    /// List the clusters on the container engine
    Status {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
}

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  chaos cluster up --nodes 3
  chaos cluster up --kafka 3.9.2 --brokers 3 --controllers 1
  chaos cluster up rolling-restart                   the plan's cluster, for `chaos run PLAN \
                        --reuse`")]
struct UpArgs {
    /// Start the cluster defined in this plan
    #[arg(value_name = "PLAN")]
    plan: Option<PathBuf>,
    /// Kafka version [default: from the plan, otherwise 4.3.0]
    #[arg(long, value_name = "VERSION", env = "CHAOS_KAFKA", value_parser = super::kafka_version)]
    kafka: Option<String>,
    /// Number of combined broker and controller nodes [default: 3]
    #[arg(
        long,
        value_name = "N",
        conflicts_with_all = ["plan", "brokers", "controllers"],
        value_parser = count::between(0, u16::MAX)
    )]
    nodes: Option<u16>,
    /// Number of dedicated brokers
    #[arg(
        long,
        value_name = "N",
        conflicts_with = "plan",
        requires = "controllers",
        value_parser = count::between(0, u16::MAX)
    )]
    brokers: Option<u16>,
    /// Number of dedicated controllers
    #[arg(
        long,
        value_name = "N",
        conflicts_with = "plan",
        requires = "brokers",
        value_parser = count::between(0, u16::MAX)
    )]
    controllers: Option<u16>,
    /// Container network mode
    #[arg(long, value_enum, default_value = "bridge", conflicts_with = "plan")]
    network: NetworkArgument,
    /// Set a Kafka property on every node; can be repeated
    #[arg(
        long = "broker-config",
        value_name = "NAME=VALUE",
        value_parser = property,
        conflicts_with = "plan"
    )]
    config: Vec<(String, String)>,
    /// Allow the plan to run its own Kafka image on this machine
    #[arg(long)]
    allow_exec: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum NetworkArgument {
    /// A dedicated network, with listeners published on 127.0.0.1
    Bridge,
    /// The host network (Linux only)
    Host,
}

fn property(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    Ok((name.trim().to_owned(), value.trim().to_owned()))
}

pub(super) async fn run(
    args: ClusterArgs,
    out: &mut dyn Write,
    colour: bool,
) -> anyhow::Result<Exit> {
    let painter = Painter { enabled: colour };
    match args.command {
        Command::Up(args) => up(&args, out, painter).await,
        Command::Down { run } => down(run.as_deref(), out).await,
        Command::Status { json } => status(json, out, painter).await,
    }
}

async fn up(args: &UpArgs, out: &mut dyn Write, painter: Painter) -> anyhow::Result<Exit> {
    let spec = match spec_of(args) {
        Ok(spec) => spec,
        Err(problems) => {
            writeln!(out, "{}", problems.render(painter.enabled))?;
            return Ok(Exit::Usage);
        }
    };
    Permissions {
        programs: args.allow_exec,
        ..Permissions::default()
    }
    .check_images(&spec)?;
    let clock = Clock::real();
    let run = RunId::fresh(&clock);
    let (sender, mut steps) = mpsc::channel(PROGRESS_MAX);
    // Drop progress lines rather than block when the queue is full.
    let progress = Arc::new(move |step: Progress| drop(sender.try_send(step)));
    let options = UpOptions {
        keep: true,
        ..UpOptions::new(clock, progress)
    };
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut starting = Box::pin(DockerCluster::create(&spec, &run, &options));
    let cluster = loop {
        tokio::select! {
            biased;
            Some(step) = steps.recv() => writeln!(
                out, "{}", painter.paint(Tone::Faint, &step.to_string())
            )?,
            _ = interrupt.recv() => break None,
            _ = terminate.recv() => break None,
            started = &mut starting => break Some(started),
        }
    };
    while let Ok(step) = steps.try_recv() {
        writeln!(out, "{}", painter.paint(Tone::Faint, &step.to_string()))?;
    }
    let Some(cluster) = cluster else {
        writeln!(out, "interrupted: removing the partially started cluster")?;
        drop(starting);
        return Ok(Exit::Interrupted);
    };
    show_started(&cluster?, out)
}

fn show_started(cluster: &DockerCluster, out: &mut dyn Write) -> anyhow::Result<Exit> {
    let controllers = cluster
        .nodes()
        .iter()
        .filter_map(|node| node.controller_listener);
    writeln!(
        out,
        "cluster      {} ({})",
        cluster.run_id(),
        cluster.image()
    )?;
    writeln!(out, "bootstrap    {}", joined(cluster.bootstrap(), ","))?;
    let label = if cluster.zookeeper().is_empty() {
        "controllers"
    } else {
        "zookeeper"
    };
    writeln!(out, "{label:<12} {}", joined(controllers, ","))?;
    if cluster.link_proxy().is_some() {
        writeln!(
            out,
            "the brokers advertise a proxy that is only available while `chaos run --reuse` is \
             using the cluster"
        )?;
    }
    writeln!(
        out,
        "remove it with: chaos cluster down {}",
        cluster.run_id()
    )?;
    Ok(Exit::Success)
}

/// The plan's cluster, or the one that the options describe.
fn spec_of(args: &UpArgs) -> Result<ClusterConfig, PlanError> {
    if let Some(path) = &args.plan {
        let spec = chaos_plan::read_file(path)?.plan.cluster;
        // No steps run here, so no broker joins later.
        return Ok(ClusterConfig {
            kafka: args.kafka.clone().unwrap_or(spec.kafka),
            joining: 0,
            ..spec
        });
    }
    let layout = match (args.brokers, args.controllers) {
        (Some(brokers), Some(controllers)) => Layout::Dedicated {
            brokers,
            controllers,
        },
        _ => Layout::Combined {
            nodes: args.nodes.unwrap_or(3),
        },
    };
    let mut spec = ClusterConfig {
        kafka: args
            .kafka
            .clone()
            .unwrap_or_else(|| KAFKA_DEFAULT.to_owned()),
        layout,
        memory_bytes: MEMORY_BYTES,
        heap_bytes: HEAP_BYTES,
        network: match args.network {
            NetworkArgument::Bridge => NetworkMode::Bridge,
            NetworkArgument::Host => NetworkMode::Host,
        },
        ..ClusterConfig::default()
    };
    chaos_model::cluster::stored::decode(args.config.iter().cloned().collect_tree(), &mut spec);
    Ok(spec)
}

async fn down(run: Option<&str>, out: &mut dyn Write) -> anyhow::Result<Exit> {
    let daemon = Daemon::connect().await?;
    let runs = inventory::all(&daemon).await?;
    match choose(run, &runs) {
        Ok(Some(run)) => writeln!(
            out,
            "{run}: removed {}",
            remove::run(&daemon, run).await?.words()
        )?,
        Ok(None) => writeln!(out, "there is no cluster to remove")?,
        Err(reason) => {
            writeln!(out, "{reason}")?;
            return Ok(Exit::Usage);
        }
    }
    Ok(Exit::Success)
}

/// Selects the named cluster even if it is in use. Without a name, selects the only cluster that is
/// not in use.
fn choose<'a>(
    named: Option<&'a str>,
    runs: &'a BTreeMap<String, RunObjects>,
) -> Result<Option<&'a str>, String> {
    if let Some(named) = named {
        return if runs.contains_key(named) {
            Ok(Some(named))
        } else {
            Err(format!(
                "there is no cluster `{named}`; list clusters with `chaos cluster status`"
            ))
        };
    }
    let free: Vec<&String> = runs
        .iter()
        .filter(|(_, run)| !matches!(janitor::fate_of(run), Fate::InUse | Fate::Unknown))
        .map(|(id, _)| id)
        .collect();
    match free[..] {
        [] => Ok(None),
        [only] => Ok(Some(only)),
        [first, ..] => Err(format!(
            "there are {} clusters; specify one, for example: chaos cluster down {first}",
            free.len()
        )),
    }
}

async fn status(as_json: bool, out: &mut dyn Write, painter: Painter) -> anyhow::Result<Exit> {
    let daemon = Daemon::connect().await?;
    let runs = inventory::all(&daemon).await?;
    if as_json {
        let list: Vec<Value> = runs
            .iter()
            .map(|(run, objects)| json_of(run, objects))
            .collect();
        writeln!(out, "{}", serde_json::to_string_pretty(&list)?)?;
        return Ok(Exit::Success);
    }
    if runs.is_empty() {
        writeln!(out, "no clusters; start one with: chaos cluster up")?;
    }
    for (run, objects) in &runs {
        let kafka = objects.label(labels::KAFKA).unwrap_or("?");
        writeln!(
            out,
            "{run}  Kafka {kafka}, {}",
            janitor::fate_of(objects).words()
        )?;
        for container in objects.nodes() {
            let tone = if container.state == "running" {
                Tone::Good
            } else {
                Tone::Warning
            };
            let state = painter.paint(tone, &format!("{:<8}", container.state));
            let [node, roles] = [labels::NODE, labels::ROLES].map(|name| label(container, name));
            writeln!(
                out,
                "  {node:<3} {state} {roles:<18} {:<21} {}",
                client_address(container).unwrap_or_default(),
                container.status
            )?;
        }
    }
    Ok(Exit::Success)
}

fn json_of(run: &str, objects: &RunObjects) -> Value {
    let nodes = objects.nodes().map(|container| {
        json!({
            "id": label(container, labels::NODE).parse::<i32>().ok(),
            "roles": label(container, labels::ROLES).split(',').collect::<Vec<_>>(),
            "state": container.state,
            "container": container.name,
            "client": client_address(container),
            "controller": address(container, labels::CONTROLLER_PORT),
        })
    });
    json!({
        "run": run,
        "kafka": objects.label(labels::KAFKA),
        "image": objects.label(labels::IMAGE),
        "fate": janitor::fate_of(objects),
        "bootstrap": objects.nodes().filter_map(client_address).collect::<Vec<_>>(),
        "nodes": nodes.collect::<Vec<_>>(),
    })
}

fn label<'a>(container: &'a Container, name: &str) -> &'a str {
    container.labels.get(name).map_or("?", String::as_str)
}

fn client_address(container: &Container) -> Option<String> {
    address(container, labels::CLIENT_PORT)
}

fn address(container: &Container, port: &str) -> Option<String> {
    container
        .labels
        .get(port)
        .map(|port| format!("127.0.0.1:{port}"))
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use super::*;
    use chaos_cluster::owner::Owner;

    fn run(owner: &Owner) -> RunObjects {
        let labels = HashMap::from([
            (labels::OWNER_PID.to_owned(), owner.pid.to_string()),
            (
                labels::OWNER_START.to_owned(),
                owner.start_ticks.to_string(),
            ),
            (labels::OWNER_PLACE.to_owned(), owner.place.to_label()),
            (labels::KEEP.to_owned(), "true".to_owned()),
        ]);
        let network = inventory::Object {
            id: "n".into(),
            name: "n".into(),
            labels,
        };
        RunObjects {
            networks: vec![network],
            ..RunObjects::default()
        }
    }

    #[test]
    fn without_a_name_only_an_unambiguous_cluster_is_removed() {
        let alive = Owner::current();
        let dead = Owner {
            start_ticks: 1,
            ..Owner::current()
        };
        let in_use = |id: &str| (id.to_owned(), run(&alive));
        let kept = |id: &str| (id.to_owned(), run(&dead));
        let cases = [
            ("none", None, vec![], Ok(None)),
            ("only one in use", None, vec![in_use("a")], Ok(None)),
            (
                "one kept beside it",
                None,
                vec![in_use("a"), kept("b")],
                Ok(Some("b")),
            ),
            ("two kept", None, vec![kept("a"), kept("b")], Err(())),
            (
                "named",
                Some("b"),
                vec![kept("a"), kept("b")],
                Ok(Some("b")),
            ),
            ("named, in use", Some("a"), vec![in_use("a")], Ok(Some("a"))),
            ("named, unknown", Some("c"), vec![kept("a")], Err(())),
        ];
        for (name, named, runs, expected) in cases {
            assert_eq!(
                choose(named, &runs.into_iter().collect()).map_err(drop),
                expected,
                "{name}"
            );
        }
    }

    #[test]
    fn properties_are_name_and_value() {
        assert_eq!(property("a.b = c=d"), Ok(("a.b".into(), "c=d".into())));
        assert!(property("a.b").is_err());
    }
}
