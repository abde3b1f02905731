//! Input, output and start-up handshake of the Java driver in its container.

use std::collections::VecDeque;
use std::pin::Pin;
use std::time::Duration;

use bytes::BytesMut;
use futures_util::TryStreamExt;
use futures_util::stream::BoxStream;
use tokio::io::{AsyncWrite, AsyncWriteExt};

use crate::java::clock_offset::{ClockOffset, RoundTrip};
use crate::java::line::{self, LINE_BYTES_MAX, Line};
use chaos_cluster::ClusterError;
use chaos_cluster::guest::{Guest, GuestEnd, GuestOutput};
use chaos_common::clock::Clock;
use chaos_common::masking::{self, Masked, Masker};
use chaos_member::heartbeat;

/// Time limit for the driver's first line. A JVM starts slowly on a busy machine.
const READY_TIMEOUT: Duration = Duration::from_secs(60);
/// Time limit between lines. A running driver writes at least five a second.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// Time limit for writing a command, which normally fits into the pipe's buffers.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);
/// The driver's exit code when heartbeats have stopped.
const EXIT_SILENT: i64 = 4;
const CLOCK_ROUNDS: u64 = 25;
/// Limits on the retained standard error: number of lines, and bytes per line.
const ERROR_LINES: usize = 20;
const ERROR_LINE_BYTES: usize = 400;

#[derive(Debug, thiserror::Error)]
pub(super) enum DriverError {
    #[error("{0}")]
    Rejected(String),
    #[error("the Java driver exited{}{}", code_words(*code), last_words(output))]
    Exited { code: Option<i64>, output: String },
    #[error(
        "the Java driver stopped writing, because no heartbeat of chaos reached it for {} s",
        heartbeat::SILENCE_MAX.as_secs()
    )]
    Unsupervised,
    #[error("the Java driver sent no data for {} s{}", within.as_secs(), last_words(output))]
    Silent { within: Duration, output: String },
    #[error(
        "the Java driver did not close its clients and report their results within {} s; the \
         machine may be overloaded",
        within.as_secs()
    )]
    NotFinished { within: Duration },
    #[error("the Java driver wrote a malformed line ({source}): {start}")]
    Malformed {
        start: String,
        source: serde_json::Error,
    },
    #[error("the Java driver wrote a line of more than {LINE_BYTES_MAX} bytes")]
    TooLong,
    /// The driver violated the protocol, for example with an unknown ID.
    #[error("the Java driver sent an unexpected message: {0}")]
    Unknown(String),
    #[error(transparent)]
    Engine(#[from] ClusterError),
    #[error("cannot write to the Java driver: {0}")]
    Input(#[from] std::io::Error),
}

fn code_words(code: Option<i64>) -> String {
    code.map_or_else(String::new, |code| format!(" with code {code}"))
}

fn last_words(output: &str) -> String {
    if output.is_empty() {
        "; no error output".to_owned()
    } else {
        format!("; error output:\n{output}")
    }
}

pub(super) struct DriverOutput {
    output: BoxStream<'static, Result<GuestOutput, ClusterError>>,
    partial: BytesMut,
    /// Length of the prefix of `partial` that is known to contain no newline.
    searched: usize,
    errors: StderrTail,
}

pub(super) struct DriverInput(Pin<Box<dyn AsyncWrite + Send>>);

#[derive(derive_more::Debug)]
#[debug("JavaDriver({version})")]
pub(super) struct JavaDriver {
    pub(super) reader: DriverOutput,
    pub(super) writer: DriverInput,
    pub(super) end: GuestEnd,
    pub(super) offset: ClockOffset,
    /// Version of Kafka's client.
    pub(super) version: String,
    /// The JVM.
    pub(super) java: String,
    pub(super) heap_bytes: u64,
    /// Whether the client reports how long sends wait for metadata, and for memory.
    pub(super) reports_waits: (bool, bool),
}

impl JavaDriver {
    /// Sends a new driver its settings, waits until it is ready, and estimates the clock offset.
    pub(super) async fn handshake(
        guest: Guest,
        settings: &str,
        clock: &Clock,
    ) -> Result<Self, DriverError> {
        let Guest {
            input,
            output,
            mut end,
        } = guest;
        let masker = Masker::new(masking::secrets_of([("settings", settings)]));
        let mut reader = DriverOutput {
            output,
            partial: BytesMut::new(),
            searched: 0,
            errors: StderrTail {
                masker,
                ..StderrTail::default()
            },
        };
        let mut writer = DriverInput(input);
        writer.send(settings).await?;
        let first = reader.line(READY_TIMEOUT, &mut end).await?;
        if let Some(reason) = first.refused {
            return Err(DriverError::Rejected(
                reader.errors.masker.mask(&reason).into(),
            ));
        }
        let Some((version, java, heap_bytes, on_metadata, on_memory)) = first.ready else {
            return Err(DriverError::Unknown(
                "the first message is not `ready`".to_owned(),
            ));
        };
        let mut rounds = Vec::new();
        for number in 0..CLOCK_ROUNDS {
            let requested_at = clock.now();
            writer.send(&format!("clock {number}\n")).await?;
            let response = reader.next(&mut end).await?;
            let responded_at = clock.now();
            match response.clock {
                Some((round, nanos)) if round == number => rounds.push(RoundTrip {
                    requested_at,
                    responded_at,
                    nanos,
                }),
                _ => {
                    return Err(DriverError::Unknown(
                        "the clock response does not match the request".to_owned(),
                    ));
                }
            }
        }
        let offset = ClockOffset::of(&rounds)
            .ok_or_else(|| DriverError::Unknown("no clock sample".to_owned()))?;
        Ok(Self {
            reader,
            writer,
            end,
            offset,
            version,
            java,
            heap_bytes,
            reports_waits: (on_metadata == 1, on_memory == 1),
        })
    }
}

impl DriverInput {
    pub(super) async fn send(&mut self, text: &str) -> Result<(), DriverError> {
        let written = async {
            self.0.write_all(text.as_bytes()).await?;
            self.0.flush().await
        };
        let in_time = tokio::time::timeout(WRITE_TIMEOUT, written).await;
        Ok(in_time.unwrap_or_else(|_| {
            Err(std::io::Error::new(
                std::io::ErrorKind::TimedOut,
                "the write timed out",
            ))
        })?)
    }
}

impl DriverOutput {
    /// The next line, within `SILENCE_MAX`.
    pub(super) async fn next(&mut self, end: &mut GuestEnd) -> Result<Line, DriverError> {
        self.line(SILENCE_MAX, end).await
    }

    async fn line(&mut self, within: Duration, end: &mut GuestEnd) -> Result<Line, DriverError> {
        match tokio::time::timeout(within, self.text()).await {
            Err(_) => Err(DriverError::Silent {
                within,
                output: self.errors.text(),
            }),
            Ok(Ok(Some(text))) => line::parse(&text).map_err(|source| DriverError::Malformed {
                start: self
                    .errors
                    .masker
                    .mask(&String::from_utf8_lossy(&text))
                    .excerpt(0, 200)
                    .into(),
                source,
            }),
            Ok(Ok(None)) => {
                let code = tokio::time::timeout(EXIT_TIMEOUT, end.exit_code())
                    .await
                    .ok()
                    .flatten();
                Err(match code {
                    Some(EXIT_SILENT) => DriverError::Unsupervised,
                    _ => DriverError::Exited {
                        code,
                        output: self.errors.text(),
                    },
                })
            }
            Ok(Err(error)) => Err(error),
        }
    }

    /// The next line without its newline. `None`: the output has ended, and any partial line is
    /// discarded.
    async fn text(&mut self) -> Result<Option<BytesMut>, DriverError> {
        loop {
            if let Some(at) = self.partial[self.searched..]
                .iter()
                .position(|byte| *byte == b'\n')
            {
                let mut line = self.partial.split_to(self.searched + at + 1);
                line.truncate(line.len() - 1);
                self.searched = 0;
                return Ok(Some(line));
            }
            self.searched = self.partial.len();
            if self.partial.len() > LINE_BYTES_MAX {
                return Err(DriverError::TooLong);
            }
            match self.output.try_next().await? {
                Some(GuestOutput::Out(chunk)) => self.partial.extend_from_slice(&chunk),
                Some(GuestOutput::Err(chunk)) => self.errors.push(&chunk),
                None => return Ok(None),
            }
        }
    }
}

#[derive(Debug, Default)]
struct StderrTail {
    lines: VecDeque<Masked>,
    masker: Masker,
    partial: Vec<u8>,
}

impl StderrTail {
    fn push(&mut self, chunk: &[u8]) {
        for byte in chunk {
            if *byte == b'\n' {
                self.end_line();
            } else if self.partial.len() < ERROR_LINE_BYTES {
                self.partial.push(*byte);
            }
        }
    }

    fn end_line(&mut self) {
        let line = self
            .masker
            .mask(&String::from_utf8_lossy(&std::mem::take(&mut self.partial)));
        self.lines.push_back(line);
        if self.lines.len() > ERROR_LINES {
            self.lines.pop_front();
        }
    }

    fn text(&mut self) -> String {
        if !self.partial.is_empty() {
            self.end_line();
        }
        self.lines
            .iter()
            .map(|line| format!("  {line}"))
            .collect::<Vec<_>>()
            .join("\n")
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use futures_util::{StreamExt, stream};

    use super::*;

    fn reader(chunks: Vec<GuestOutput>) -> DriverOutput {
        let output = stream::iter(chunks.into_iter().map(Ok)).boxed();
        DriverOutput {
            output,
            partial: BytesMut::new(),
            searched: 0,
            errors: StderrTail::default(),
        }
    }

    fn out(text: &'static str) -> GuestOutput {
        GuestOutput::Out(Bytes::from_static(text.as_bytes()))
    }

    #[tokio::test]
    async fn lines_are_assembled_from_chunks_and_a_partial_last_line_is_dropped() {
        let errors = GuestOutput::Err(Bytes::from_static(b"java.lang.Error: oh\n  at"));
        let mut reader = reader(vec![
            out("{\"t\""),
            errors,
            out(":[1,1]}\n{\"t\":[2,3]}\n{\"t\""),
            out(":[3,3]}"),
        ]);
        let mut times = Vec::new();
        while let Some(text) = reader.text().await.unwrap() {
            times.push(line::parse(&text).unwrap().t);
        }
        assert_eq!(times, [Some((1, 1)), Some((2, 3))]);
        assert_eq!(reader.errors.text(), "  java.lang.Error: oh\n    at");
    }

    #[tokio::test]
    async fn an_endless_line_is_rejected() {
        let endless = std::iter::repeat_with(|| GuestOutput::Out(Bytes::from(vec![b'x'; 1 << 20])))
            .take(18)
            .collect();
        assert!(matches!(
            reader(endless).text().await,
            Err(DriverError::TooLong)
        ));
    }

    #[test]
    fn the_end_of_standard_error_is_kept() {
        let mut tail = StderrTail::default();
        for number in 0..100 {
            tail.push(format!("line {number} {}\n", "x".repeat(1_000)).as_bytes());
        }
        let text = tail.text();
        assert_eq!(text.lines().count(), ERROR_LINES);
        assert!(
            text.starts_with("  line 80 x")
                && text.lines().all(|line| line.len() <= ERROR_LINE_BYTES + 2)
        );
    }
}
