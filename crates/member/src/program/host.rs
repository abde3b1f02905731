//! A member's connection to chaos: settings, events, heartbeats, SIGTERM, and exiting when chaos is
//! gone.

use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use kafka_protocol::messages::ApiKey;
use rdkafka::TopicPartitionList;
use rdkafka::error::{KafkaError, KafkaResult};
use tokio::signal::unix::{SignalKind, signal};

use super::ranges::positions;
use crate::heartbeat;
use crate::librdkafka_evidence::broker_error;
use crate::protocol::{Line, MemberEvent, Settings};
use chaos_common::clock::Clock;
use chaos_common::masking::Masked;
use chaos_recording::evidence::Observation;

const HEARTBEAT: Duration = Duration::from_secs(1);

/// How soon a sleeping member notices SIGTERM.
const SLEEP_SLICE: Duration = Duration::from_millis(50);

const SILENCE_TICK: Duration = Duration::from_millis(100);

const EXIT_ORPHANED: i32 = 3;

#[derive(Clone)]
pub(super) struct Host {
    pub(super) clock: Clock,
    is_stopping: Arc<AtomicBool>,
    /// The start of the blocking commit in progress, or 0.
    commit_began: Arc<AtomicU64>,
}

impl Host {
    pub(super) fn connect() -> io::Result<(Self, Settings)> {
        // Elsewhere, a stopped process whose parent exits gets SIGHUP, and a running one fails to
        // write its next heartbeat.
        #[cfg(target_os = "linux")]
        rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?;
        let host = Self {
            clock: Clock::real(),
            is_stopping: Arc::default(),
            commit_began: Arc::default(),
        };
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let mut terminate = runtime.block_on(async { signal(SignalKind::terminate()) })?;
        // The parser's message could quote a credential.
        let settings: Settings =
            serde_json::from_str(&io::stdin().lines().next().transpose()?.unwrap_or_default())
                .map_err(|_| {
                    io::Error::other(
                        "invalid settings; this command is started by `chaos run` of the same \
                         version",
                    )
                })?;
        if settings.output.is_some() {
            exit_without_heartbeats()?;
        }
        let watcher = host.clone();
        thread::Builder::new().spawn(move || {
            loop {
                watcher.report(MemberEvent::Heartbeat {
                    commit_us: watcher.commit_us(),
                });
                if runtime
                    .block_on(async { tokio::time::timeout(HEARTBEAT, terminate.recv()).await })
                    .is_ok()
                {
                    watcher.stop();
                }
            }
        })?;
        Ok((host, settings))
    }

    pub(super) fn stop(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::Relaxed)
    }

    /// Returns false if SIGTERM arrived first.
    pub(super) fn sleep(&self, time: Duration) -> bool {
        let until = self.clock.now() + time;
        while !self.is_stopping() && self.clock.now() < until {
            thread::sleep(until.since(self.clock.now()).min(SLEEP_SLICE));
        }
        !self.is_stopping()
    }

    pub(super) fn report(&self, event: MemberEvent) {
        Self::report_at(self.clock.now().0.cast_signed(), event);
    }

    pub(super) fn observed(clock_us: i64, observations: Vec<Observation>) {
        if !observations.is_empty() {
            Self::report_at(
                clock_us,
                MemberEvent::Observed {
                    observations,
                    warnings: Vec::new(),
                },
            );
        }
    }

    fn report_at(clock_us: i64, event: MemberEvent) {
        let line = serde_json::to_string(&Line {
            event,
            clock_us: Some(clock_us),
        });
        if line
            .map_err(io::Error::from)
            .and_then(|line| io::stdout().write_all((line + "\n").as_bytes()))
            .is_err()
        {
            std::process::exit(EXIT_ORPHANED);
        }
    }

    /// Marks the start of a commit that blocks the poll loop. `committed` ends it.
    pub(super) fn committing(&self) {
        self.commit_began
            .store(self.clock.now().0, Ordering::Relaxed);
    }

    fn commit_us(&self) -> Option<u64> {
        Some(self.commit_began.load(Ordering::Relaxed))
            .filter(|began| *began > 0)
            .map(|began| self.clock.now().0 - began)
    }

    pub(super) fn committed(&self, result: &KafkaResult<()>, offsets: &TopicPartitionList) {
        let error = result.as_ref().err().map(name_of);
        let duration_us = self.commit_us();
        self.commit_began.store(0, Ordering::Relaxed);
        self.report(MemberEvent::OffsetsCommitted {
            success: error.is_none(),
            error,
            offsets: positions(offsets),
            duration_us,
        });
        let rejected = result
            .as_ref()
            .err()
            .and_then(|error| broker_error(Some(ApiKey::OffsetCommit as i16), error));
        let observation = rejected.map(|signal| Observation {
            signal,
            node: None,
            count: 1,
            max_us: 0,
            text: Masked::default(),
        });
        Self::observed(
            self.clock.now().0.cast_signed(),
            Vec::from_iter(observation),
        );
    }
}

/// Silence is counted in ticks, so that it does not grow while this process is paused.
fn exit_without_heartbeats() -> io::Result<()> {
    let (sender, heartbeats) = mpsc::channel();
    thread::Builder::new().spawn(move || {
        io::stdin()
            .lines()
            .map_while(Result::ok)
            .try_for_each(|_| sender.send(()))
    })?;
    thread::Builder::new().spawn(move || {
        let mut silence = Duration::ZERO;
        while silence < heartbeat::SILENCE_MAX {
            silence = if heartbeats.recv_timeout(SILENCE_TICK).is_ok() {
                Duration::ZERO
            } else {
                silence + SILENCE_TICK
            };
        }
        // Standard error can be full, because chaos is not reading it.
        let _ = thread::Builder::new().spawn(|| {
            writeln!(
                io::stderr(),
                "chaos sent no heartbeat, so this member stopped writing"
            )
        });
        thread::sleep(SILENCE_TICK);
        let _ =
            rustix::process::kill_process(rustix::process::getpid(), rustix::process::Signal::KILL);
    })?;
    Ok(())
}

pub(super) fn name_of(error: &KafkaError) -> String {
    error
        .rdkafka_error_code()
        .map_or_else(|| error.to_string(), crate::librdkafka_errors::error_name)
}
