//! A stand-in for `chaos worker` that replays a recorded worker's events in real time, with its own
//! range of producer indexes.
//!
//! It speaks the private protocol of `crates/engine/src/worker/protocol.rs`. The coordinator rejects its greeting
//! when that protocol changes.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, BufWriter, Write};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Mutex, PoisonError, mpsc};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use chaos_common::clock::{Clock, Moment};
use serde_json::{Value, json};
use tempfile::TempDir;

const GREETING: &str = concat!(
    "chaos ",
    env!("CARGO_PKG_VERSION"),
    " (worker protocol 2)\n"
);

/// The environment variables that pass the recording's directory and the cores that the coordinator
/// does not use.
const RECORDING_VAR: &str = "BENCH_RECORDING";
const CORES_VAR: &str = "BENCH_CORES";
const EVENTS: &str = "events";

/// Events are sent in batches, so that 100 stand-ins leave CPU time for the brokers.
const SEND_EVERY: Duration = Duration::from_millis(20);

/// A recording with one line per event: its time, its producer or `-`, and its JSON without the
/// producer, the worker and the opening brace.
pub(crate) struct Recording(TempDir);

impl Recording {
    /// Extracts the events of worker 1 from a run's `facts.jsonl`.
    pub(crate) fn of(events_file: &Path) -> anyhow::Result<Self> {
        let folder = tempfile::tempdir()?;
        let mut recording = BufWriter::new(File::create(folder.path().join(EVENTS))?);
        for line in BufReader::new(File::open(events_file)?).lines() {
            recording_line(&line?)?.map_or(Ok(()), |line| writeln!(recording, "{line}"))?;
        }
        recording.flush()?;
        Ok(Self(folder))
    }

    /// Returns a command that runs its arguments on the first core, with this program as the worker
    /// executable.
    pub(crate) fn coordinator(&self) -> anyhow::Result<Command> {
        let cores = std::thread::available_parallelism()?.get();
        ensure!(cores > 1, "the replay needs two cores");
        let mut command = Command::new("taskset");
        command
            .args(["-c", "0"])
            .env("CHAOS_MEMBER_PROGRAM", std::env::current_exe()?);
        command
            .env(RECORDING_VAR, self.0.path())
            .env(CORES_VAR, format!("1-{}", cores - 1));
        Ok(command)
    }

    pub(crate) fn delay_max_us(&self, workers: u64) -> anyhow::Result<u64> {
        let delay = |worker: u64| {
            anyhow::Ok(fs::read_to_string(self.0.path().join(worker.to_string()))?.parse::<u64>()?)
        };
        (1..=workers).try_fold(0, |max, worker| {
            Ok(delay(worker)
                .with_context(|| format!("worker {worker} did not finish"))?
                .max(max))
        })
    }
}

fn recording_line(line: &str) -> anyhow::Result<Option<String>> {
    let mut event: serde_json::Map<String, Value> = serde_json::from_str(line)?;
    // The coordinator emits the `worker` events itself.
    if event.remove("worker") != Some(json!(1)) || event["fact"] == "worker" {
        return Ok(None);
    }
    let producer = event
        .remove("producer")
        .map_or_else(|| "-".to_owned(), |producer| producer.to_string());
    Ok(Some(format!(
        "{} {producer} {}",
        event["time_us"],
        &serde_json::to_string(&event)?[1..]
    )))
}

/// Returns the event's time and its message.
fn message(line: &str, worker: u32, first_producer: u64) -> anyhow::Result<(i64, String)> {
    let [time, producer, rest] = line.splitn(3, ' ').collect::<Vec<_>>()[..] else {
        bail!("the recording is damaged")
    };
    let producer = if producer == "-" {
        String::new()
    } else {
        format!(
            r#""producer":{},"#,
            first_producer + producer.parse::<u64>()?
        )
    };
    Ok((
        time.parse()?,
        format!("{{\"Event\":{{\"worker\":{worker},{producer}{rest}}}\n"),
    ))
}

struct Worker {
    clock: Clock,
    stream: Mutex<UnixStream>,
}

/// Serves the coordinator on standard input until it closes the stream.
pub(crate) fn serve(worker: u32) -> anyhow::Result<()> {
    let folder = PathBuf::from(
        std::env::var_os(RECORDING_VAR).context("this command is started by `bench scale`")?,
    );
    let moved = Command::new("taskset")
        .args([
            "-cp",
            &std::env::var(CORES_VAR)?,
            &std::process::id().to_string(),
        ])
        .stdout(Stdio::null())
        .status()?;
    ensure!(moved.success(), "taskset failed");
    let stream = UnixStream::from(std::io::stdin().as_fd().try_clone_to_owned()?);
    let commands = BufReader::new(stream.try_clone()?);
    let this = Worker {
        clock: Clock::real(),
        stream: Mutex::new(stream),
    };
    this.send(GREETING)?;
    let (load, load_commands) = mpsc::channel();
    std::thread::scope(|scope| {
        let reader = scope.spawn(|| this.read(commands, load));
        let played = this.play(&folder, worker, &load_commands);
        if let Err(error) = &played {
            this.send(&format!("{}\n", json!({"Failed": format!("{error:#}")})))?;
        }
        reader
            .join()
            .ok()
            .context("the reader panicked")?
            .and(played)
    })
}

impl Worker {
    fn send(&self, lines: &str) -> std::io::Result<()> {
        self.stream
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .write_all(lines.as_bytes())
    }

    #[allow(
        clippy::needless_pass_by_value,
        reason = "dropping the sender ends the replay"
    )]
    fn read(&self, commands: impl BufRead, load: mpsc::Sender<Value>) -> anyhow::Result<()> {
        for line in commands.lines() {
            let mut command: Value = serde_json::from_str(&line?)?;
            if let Some(ping) = command.get("Ping") {
                let now = self.clock.now();
                let unix_us = self.clock.unix_time_of(now).as_micros() as i64;
                self.send(&format!(
                    "{}\n",
                    json!({"Pong": {"ping": ping, "clock": now.0, "unix_us": unix_us}})
                ))?;
            } else {
                load.send(command["Load"].take())?;
            }
        }
        Ok(())
    }

    fn play(
        &self,
        folder: &Path,
        worker: u32,
        commands: &mpsc::Receiver<Value>,
    ) -> anyhow::Result<()> {
        let next = |pointer: &str| {
            commands
                .recv()?
                .pointer(pointer)
                .and_then(Value::as_u64)
                .with_context(|| format!("expected {pointer}"))
        };
        let first_producer = next("/Prepare/share/fleet/1/start")?;
        self.send("\"Ready\"\n")?;
        let steady = Moment(next("/Start/steady")?);
        let now_us = || self.clock.now().micros_from(steady);
        let is_finish = |command: Value| command.get("Finish").is_some();
        let mut is_finishing = false;
        let mut due_us = i64::MIN;
        let mut delay_max_us = 0;
        for line in BufReader::new(File::open(folder.join(EVENTS))?).lines() {
            let (time_us, message) = message(&line?, worker, first_producer)?;
            // Some events are backdated to their start, so timestamps are not monotonic.
            due_us = due_us.max(time_us);
            loop {
                is_finishing |= commands.try_iter().any(is_finish);
                if is_finishing || due_us <= now_us() {
                    break;
                }
                std::thread::sleep(SEND_EVERY);
            }
            self.send(&message)?;
            delay_max_us = delay_max_us.max(if is_finishing { 0 } else { now_us() - due_us });
        }
        ensure!(
            is_finishing || commands.iter().any(is_finish),
            "the coordinator is gone"
        );
        fs::write(folder.join(worker.to_string()), delay_max_us.to_string())?;
        Ok(self.send("\"Drained\"\n{\"Done\":{\"refused\":0,\"transactions\":{}}}\n")?)
    }
}

#[test]
fn the_protocol_is_that_of_the_real_worker() {
    let protocol = GREETING[GREETING.find('(').unwrap()..].trim_end();
    assert!(
        include_str!("../../crates/engine/src/worker/protocol.rs").contains(protocol),
        "adapt the stand-in, and run `bench scale --cases replay`"
    );
}

#[test]
fn an_event_is_replayed_with_another_worker_and_producer() {
    let event = |worker, producer| {
        json!(
            {"time_us": -5, "worker": worker, "fact": "first_ack", "group": "a b", "producer": producer}
        )
    };
    let line = recording_line(&event(1, 7).to_string()).unwrap().unwrap();
    let (time_us, text) = message(&line, 3, 2_000).unwrap();
    assert_eq!(
        (time_us, serde_json::from_str::<Value>(&text).unwrap()),
        (-5, json!({"Event": event(3, 2_007)}))
    );
    assert_eq!(recording_line(&event(0, 7).to_string()).unwrap(), None);
}
