//! The messages between the coordinator and a worker: one JSON value per line. Times are
//! microseconds on the worker's clock.

use std::io;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::time::timeout;

use super::contents::Delivery;
use crate::share::Share;
use chaos_audit::consumed::transactions::Transactions;
use chaos_audit::ledger::{Outcomes, PairOutcomes, ProducerEntry};
use chaos_audit::sequences::Sequences;
use chaos_common::ids::{BrokerId, HostPort, PartitionIndex, ProducerIndex, TopicName};
use chaos_kafka::net::security::ClientFiles;
use chaos_member::protocol::Settings;
use chaos_recording::event::TimedEvent;

/// A worker's first line. Increment the protocol number with any change to the messages.
pub(super) const GREETING: &str =
    concat!("chaos ", env!("CARGO_PKG_VERSION"), " (worker protocol 2)");

/// Either side gives up on the other after this much silence, and a worker sooner once its load has
/// started. The coordinator pings at least once a second.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(15);

/// A buffer of this size is sent before more is appended.
pub(super) const BUFFER_BYTES: usize = 64 << 10;

pub(super) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// From the coordinator. It can hold credentials, so it has no `Debug`.
#[derive(Serialize, Deserialize)]
pub(super) enum Command {
    /// Carries the coordinator's time, which the response echoes.
    Ping(u64),
    Load(LoadCommand),
    Launch {
        id: u64,
        member: u32,
        settings: Box<Settings>,
    },
    Signal {
        id: u64,
        signal: String,
    },
}

/// Sent in the order of declaration.
#[derive(Serialize, Deserialize)]
pub(super) enum LoadCommand {
    Prepare(Box<Assignment>),
    Start { load_start: u64, steady: u64 },
    StopSending(u64),
    Finish(Duration),
}

#[derive(Serialize, Deserialize)]
pub(super) struct Assignment {
    pub(super) worker: u32,
    pub(super) plan: String,
    pub(super) seed: u64,
    pub(super) share: Share,
    pub(super) contents: Delivery,
    /// Each with the listener for the load, and whether a step adds it later.
    pub(super) brokers: Vec<(BrokerId, HostPort, bool)>,
    /// `None` if the platform delivers them.
    pub(super) credentials: Option<ClientFiles>,
}

/// From a worker.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum WorkerReport {
    Pong {
        ping: u64,
        clock: u64,
        unix_us: i64,
    },
    Ready,
    Failed(String),
    Event(TimedEvent),
    /// The fields of `audit::service::GroupService`.
    Service {
        group: String,
        at: Option<u64>,
        is_idle: bool,
        stalled_pairs: u64,
        overdue: u64,
        sent_after: Option<u64>,
    },
    /// The worker's clients are closed. Events and outcomes may still follow.
    Drained,
    Producer(ProducerReport),
    Done {
        refused: u64,
        transactions: Transactions,
    },
    Member(u64, MemberReport),
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum MemberReport {
    /// Standard output and standard error, in Base64.
    Out(String),
    Err(String),
    Failed(String),
    Exited(Option<i64>),
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ProducerReport {
    group: String,
    index: ProducerIndex,
    sent: u64,
    /// The acknowledged, failed and indeterminate records of each partition.
    pairs: Vec<(TopicName, PartitionIndex, [String; 3])>,
}

impl ProducerReport {
    pub(super) fn of(
        ProducerEntry {
            group,
            producer,
            sent,
            pairs,
        }: ProducerEntry,
    ) -> Self {
        let encoded = |PairOutcomes {
                           topic,
                           partition,
                           outcomes,
                       }| {
            (
                topic,
                partition,
                [
                    &outcomes.acknowledged,
                    outcomes.failed(),
                    outcomes.indeterminate(),
                ]
                .map(Sequences::encode),
            )
        };
        Self {
            group,
            index: producer,
            sent,
            pairs: pairs.into_iter().map(encoded).collect(),
        }
    }

    pub(super) fn into_entry(self) -> io::Result<ProducerEntry> {
        let mut pairs = Vec::<PairOutcomes>::with_capacity(self.pairs.len());
        for (topic, partition, [acknowledged, failed, indeterminate]) in self.pairs {
            let mut outcomes = Outcomes::default();
            outcomes.acknowledged = Sequences::decode(&acknowledged)?;
            if !failed.is_empty() || !indeterminate.is_empty() {
                *outcomes.failed_mut() = Sequences::decode(&failed)?;
                *outcomes.indeterminate_mut() = Sequences::decode(&indeterminate)?;
            }
            // Consecutive pairs share the allocation of their topic's name.
            let topic = pairs
                .last()
                .map(|last| last.topic.clone())
                .filter(|last| *last == topic)
                .unwrap_or(topic);
            pairs.push(PairOutcomes {
                topic,
                partition,
                outcomes,
            });
        }
        Ok(ProducerEntry {
            group: self.group,
            producer: self.index,
            sent: self.sent,
            pairs,
        })
    }
}

/// The stream of a worker whose version has been checked.
pub(super) struct Connection {
    /// The worker's process or pod.
    pub(super) name: String,
    pub(super) stream: BufReader<Box<dyn Stream>>,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum OpenError {
    #[error("it did not respond: {0}")]
    Silent(#[from] io::Error),
    #[error("it runs {0:?}, but the coordinator is {GREETING}; both must be the same version")]
    OtherVersion(String),
}

impl Connection {
    pub(super) async fn open(name: String, stream: Box<dyn Stream>) -> Result<Self, OpenError> {
        let mut stream = BufReader::with_capacity(BUFFER_BYTES, stream);
        let mut line = Vec::new();
        read_line(&mut stream, &mut line, SILENCE_MAX).await?;
        let greeting = super::last_line(&String::from_utf8_lossy(&line));
        if greeting == GREETING {
            Ok(Self { name, stream })
        } else {
            Err(OpenError::OtherVersion(greeting))
        }
    }
}

/// A long line may take any time, as long as it makes progress.
async fn read_line(
    reader: &mut (dyn AsyncBufRead + Send + Unpin),
    line: &mut Vec<u8>,
    silence_max: Duration,
) -> io::Result<()> {
    line.clear();
    while line.last() != Some(&b'\n') {
        let silent = |_| io::Error::other(format!("no message for {} s", silence_max.as_secs()));
        let bytes = timeout(silence_max, reader.fill_buf())
            .await
            .map_err(silent)??;
        let chunk = bytes
            .split_inclusive(|byte| *byte == b'\n')
            .next()
            .ok_or_else(|| io::Error::other("the connection was closed"))?;
        line.extend_from_slice(chunk);
        let length = chunk.len();
        reader.consume(length);
    }
    Ok(())
}

/// `line` is a scratch buffer. The parser's error is discarded because it could quote a credential.
pub(super) async fn receive<T: DeserializeOwned>(
    reader: &mut (dyn AsyncBufRead + Send + Unpin),
    line: &mut Vec<u8>,
    silence_max: Duration,
) -> io::Result<T> {
    read_line(reader, line, silence_max).await?;
    serde_json::from_slice(line).map_err(|_| {
        io::Error::other("a message was invalid; both sides must be the same build of chaos")
    })
}

pub(super) fn encode(message: &impl Serialize, buffer: &mut Vec<u8>) -> io::Result<()> {
    serde_json::to_writer(&mut *buffer, message)?;
    buffer.push(b'\n');
    Ok(())
}

/// Sends and empties the buffer.
pub(super) async fn send(
    writer: &mut (dyn AsyncWrite + Send + Unpin),
    buffer: &mut Vec<u8>,
) -> io::Result<()> {
    writer.write_all(buffer).await?;
    buffer.clear();
    writer.flush().await
}
