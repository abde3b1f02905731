//! `chaos trace`: finds which layer of a live cluster is stuck, once or continuously.
//!
//! `probe::trace` queries and diagnoses the cluster. This module prints the result as text
//! ([`page`]), as JSON, or as one line per change.

mod page;

use std::io::Write;
use std::ops::RangeInclusive;
use std::os::fd::AsFd;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use serde::Serialize;
use tokio::io::Interest;
use tokio::net::unix::pipe;
use tokio::signal::unix::{SignalKind, signal};

use super::{Exit, Output, command_config};
use crate::ui::colour::{Painter, Tone};
use chaos_common::clock::{Clock, millis};
use chaos_common::ids::{HostPort, PartitionIndex, TopicName};
use chaos_kafka::zookeeper::Ensemble;
use chaos_model::units;
use chaos_probe::trace::{
    Change, ClusterSnapshot, Diagnosis, Outcome, Scope, Subject, TraceRound, Tracer,
};
use chaos_probe::trace::{changes, diagnose};

/// Maximum concurrent DNS lookups. Each occupies a thread, even while the name server does not
/// respond.
pub(super) const LOOKUPS_MAX: usize = 32;

/// Valid values of `--timeout`.
const TIMEOUTS: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(300);
/// The share of `--timeout` for requests; the rest is for startup and printing.
const QUERY_PERCENT: u32 = 88;
/// A second poll is made only if the first took at most this long.
const FIRST_POLL_MAX: Duration = Duration::from_secs(1);
/// Start of the second poll, relative to the first. By then a transient change is over, and a
/// recently live node has either fetched again or is overdue.
const SECOND_POLL_AT: Duration = Duration::from_secs(2);
/// Minimum interval between polls of `--watch`.
const WATCH_EVERY: Duration = Duration::from_millis(500);
/// The share of `--timeout` for a poll of `--watch`. It is smaller, so that an unresponsive node
/// delays other changes less.
const WATCH_PERCENT: u32 = 50;

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  chaos trace --bootstrap 10.0.0.1:9092,10.0.0.2:9092
  chaos trace --bootstrap 10.0.0.1:9092 --topic orders --partition 3
  chaos trace --bootstrap 10.0.0.1:9092 --controller 10.0.0.11:9093,10.0.0.12:9093,10.0.0.13:9093
  chaos trace --bootstrap 10.0.0.1:9092 --zookeeper 10.0.0.11:2181,10.0.0.12:2181/kafka
  chaos trace --bootstrap 10.0.0.1:9093 --command-config client.properties
  chaos trace --bootstrap 10.0.0.1:9092 --watch
  chaos trace --bootstrap 10.0.0.1:9092 --json | jq -r .sentence

This command is read-only and reports within --timeout, even if nodes do not respond. Use \
                        --command-config for
TLS or SASL listeners.
Exit codes: 0 healthy, 1 unhealthy or inconsistent, 2 invalid arguments, 3 no broker reachable, 4 \
                        inconclusive,
130 --watch interrupted.")]
pub(super) struct TraceArgs {
    /// Bootstrap brokers; all brokers in their metadata are also queried
    #[arg(
        long,
        required = true,
        value_name = "HOST:PORT",
        value_delimiter = ',',
        value_parser = super::host_port
    )]
    bootstrap: Vec<HostPort>,
    /// Controller listeners to query for the quorum state and the KRaft metadata log
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', value_parser = super::host_port)]
    controller: Vec<HostPort>,
    /// ZooKeeper servers of a cluster in ZooKeeper mode, with an optional chroot path, as in
    /// zookeeper.connect
    #[arg(long, value_name = "HOST:PORT", conflicts_with = "controller", value_parser = ensemble)]
    zookeeper: Option<Ensemble>,
    /// Client properties file with TLS and SASL settings, as for Kafka's tools
    #[arg(long, value_name = "FILE")]
    command_config: Option<PathBuf>,
    /// Show all partitions of this topic [default: unhealthy or inconsistent partitions of all
    /// topics]
    #[arg(long, value_name = "NAME")]
    topic: Option<String>,
    /// Show only this partition of --topic
    #[arg(
        long,
        value_name = "N",
        requires = "topic",
        value_parser = clap::value_parser!(i32).range(0..)
    )]
    partition: Option<i32>,
    /// Time limit, from 1s to 5m; raise it on a slow network
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = timeout)]
    timeout: Duration,
    /// Poll the cluster and print changes until Ctrl-C
    #[arg(long)]
    watch: bool,
    /// Print JSON; with --watch, one object per line
    #[arg(long)]
    json: bool,
}

fn timeout(text: &str) -> Result<Duration, &'static str> {
    units::duration(text)
        .ok()
        .filter(|timeout| TIMEOUTS.contains(timeout))
        .ok_or("expected a duration from 1s to 5m, such as 20s")
}

fn ensemble(text: &str) -> Result<Ensemble, String> {
    let (servers, chroot) = text.split_at(text.find('/').unwrap_or(text.len()));
    let chroot = chroot.trim_end().trim_end_matches('/');
    let servers: Option<Vec<HostPort>> = servers
        .split(',')
        .map(|server| super::host_port(server.trim()).ok())
        .collect();
    let is_valid = !chroot.contains(char::is_control)
        && chroot
            .split('/')
            .skip(1)
            .all(|name| !matches!(name, "" | "." | ".."));
    let ensemble = servers.filter(|_| is_valid).map(|servers| Ensemble {
        servers,
        chroot: chroot.to_owned(),
    });
    ensemble.ok_or_else(|| {
        "write HOST:PORT[,HOST:PORT][/CHROOT], such as zk1:2181,zk2:2181/kafka".to_owned()
    })
}

pub(super) async fn run(args: TraceArgs, out: &mut Output, colour: bool) -> anyhow::Result<Exit> {
    let clock = Clock::real();
    let scope = Scope {
        topic: args.topic.as_deref().map(TopicName::from),
        partition: args.partition.map(PartitionIndex),
    };
    let security = args
        .command_config
        .as_deref()
        .map(command_config::read)
        .transpose()?
        .unwrap_or_default()
        .security;
    let mut tracer = Tracer::new(
        args.bootstrap,
        args.controller,
        scope,
        security,
        clock.clone(),
    )
    .with_zookeeper(args.zookeeper);
    let view = Printer {
        as_json: args.json,
        painter: Painter { enabled: colour },
    };
    if args.watch {
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut terminate = signal(SignalKind::terminate())?;
        return tokio::select! {
            exit = watch(&mut tracer, &clock, args.timeout * WATCH_PERCENT / 100, view) => exit,
            _ = interrupt.recv() => Ok(Exit::Interrupted),
            _ = terminate.recv() => Ok(Exit::Interrupted),
        };
    }
    let (observation, diagnosis) =
        poll(&mut tracer, &clock, args.timeout * QUERY_PERCENT / 100).await;
    let report = ClusterSnapshot::of(&observation, &diagnosis);
    if args.json {
        writeln!(out, "{}", serde_json::to_string_pretty(&report)?)?;
    } else {
        write!(out, "{}", page::render(&report, colour))?;
    }
    Ok(exit_of(diagnosis.outcome))
}

fn exit_of(outcome: Outcome) -> Exit {
    match outcome {
        Outcome::Healthy => Exit::Success,
        Outcome::Stuck => Exit::Failed,
        Outcome::Unreachable => Exit::Environment,
        Outcome::Unknown => Exit::Unknown,
    }
}

/// Polls the cluster. Polls again if the problem may be transient and there is time.
async fn poll(tracer: &mut Tracer, clock: &Clock, within: Duration) -> (TraceRound, Diagnosis) {
    tracer.prefetch_token().await;
    let started = clock.now();
    let first = tracer.observe(within).await;
    let diagnosis = diagnose(&first);
    if !diagnosis.may_pass() || first.took > FIRST_POLL_MAX || within < 2 * SECOND_POLL_AT {
        return (first, diagnosis);
    }
    clock.sleep_until(Some(started + SECOND_POLL_AT)).await;
    let left = within.saturating_sub(clock.now().since(started));
    let second = tracer.observe(left).await;
    let diagnosis = diagnose(&second);
    (second, diagnosis)
}

#[derive(Clone, Copy, Debug)]
struct Printer {
    as_json: bool,
    painter: Painter,
}

/// One JSON line of `--watch`.
#[derive(Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
enum WatchLine<'a> {
    #[serde(rename = "picture")]
    Snapshot(&'a ClusterSnapshot),
    Change {
        time_ms: u64,
        #[serde(flatten)]
        change: &'a Change,
    },
}

/// Polls until standard output is closed.
async fn watch(
    tracer: &mut Tracer,
    clock: &Clock,
    within: Duration,
    printer: Printer,
) -> anyhow::Result<Exit> {
    let mut out = Output::stdout();
    let reader = reader();
    let mut before: Option<(TraceRound, Diagnosis)> = None;
    loop {
        let started = clock.now();
        tracer.prefetch_token().await;
        let observation = tracer.observe(within).await;
        let diagnosis = diagnose(&observation);
        let mut text = Vec::new();
        match &before {
            None => printer.first(&ClusterSnapshot::of(&observation, &diagnosis), &mut text)?,
            Some((previous, previous_diagnosis)) => {
                let changed = changes((previous, previous_diagnosis), (&observation, &diagnosis));
                printer.changed(&changed, &observation, &diagnosis, &mut text)?;
            }
        }
        out.write_all(&text)?;
        while out.is_full() {
            tokio::time::sleep(WATCH_EVERY).await;
        }
        if out.has_failed() {
            return Ok(Exit::Success);
        }
        before = Some((observation, diagnosis));
        tokio::select! {
            () = clock.sleep_until(Some(started + WATCH_EVERY)) => {}
            () = pipe_closed(reader.as_ref()) => return Ok(Exit::Success),
        }
    }
}

/// Standard output as a handle for detecting closure, if it is a pipe or socket. It is never
/// written to.
fn reader() -> Option<pipe::Sender> {
    let stdout = std::io::stdout().as_fd().try_clone_to_owned().ok()?;
    pipe::Sender::from_owned_fd_unchecked(stdout).ok()
}

/// Waits until the reader closes the pipe. Without changes nothing is written, so a write error
/// would never reveal that.
async fn pipe_closed(reader: Option<&pipe::Sender>) {
    match reader {
        Some(reader)
            if reader
                .ready(Interest::ERROR)
                .await
                .is_ok_and(tokio::io::Ready::is_error) => {}
        _ => std::future::pending().await,
    }
}

impl Printer {
    fn first(self, report: &ClusterSnapshot, out: &mut impl Write) -> anyhow::Result<()> {
        if self.as_json {
            writeln!(
                out,
                "{}",
                serde_json::to_string(&WatchLine::Snapshot(report))?
            )?;
        } else {
            writeln!(
                out,
                "{}\nWatching for changes; press Ctrl-C to stop.",
                page::render(report, self.painter.enabled)
            )?;
        }
        Ok(())
    }

    /// Prints one line per change. With JSON, also prints a full snapshot if the diagnosis changed.
    fn changed(
        self,
        changed: &[Change],
        observation: &TraceRound,
        diagnosis: &Diagnosis,
        out: &mut impl Write,
    ) -> anyhow::Result<()> {
        let wall_time = jiff::Timestamp::try_from(std::time::UNIX_EPOCH + observation.ended_at)
            .unwrap_or_default();
        let stamp = self
            .painter
            .paint(Tone::Faint, &wall_time.strftime("%H:%M:%S%.3f").to_string());
        for change in changed {
            if self.as_json {
                writeln!(
                    out,
                    "{}",
                    serde_json::to_string(&WatchLine::Change {
                        time_ms: millis(observation.ended_at),
                        change
                    })?
                )?;
            } else {
                let tone = match (change.about, diagnosis.outcome) {
                    (Subject::Diagnosis, Outcome::Healthy) => Tone::Good,
                    (Subject::Diagnosis, _) => Tone::Bad,
                    _ => Tone::Plain,
                };
                writeln!(out, "{stamp}  {}", self.painter.paint(tone, &change.line()))?;
            }
        }
        if self.as_json
            && changed
                .iter()
                .any(|change| change.about == Subject::Diagnosis)
        {
            writeln!(
                out,
                "{}",
                serde_json::to_string(&WatchLine::Snapshot(&ClusterSnapshot::of(
                    observation,
                    diagnosis
                )))?
            )?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zookeeper_takes_a_connect_string() {
        for (text, expected) in [
            ("a:1", "a:1"),
            ("a:1/", "a:1"),
            ("a:1, [::1]:2/kafka/prod/", "a:1,[::1]:2/kafka/prod"),
        ] {
            assert_eq!(ensemble(text).unwrap().to_string(), expected);
        }
        for text in [
            "",
            "a",
            "/kafka",
            "a:1,",
            "a:1//kafka",
            "a:1/..",
            "zk://a:1",
        ] {
            assert!(
                ensemble(text).unwrap_err().starts_with("write HOST:PORT"),
                "{text}"
            );
        }
    }
}
