//! Reads node logs from the container engine, with size limits, and saves them to files.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bollard::query_parameters::LogsOptionsBuilder;
use bytes::Bytes;
use futures_util::TryStreamExt;
use tokio::io::AsyncWriteExt;

use super::DockerCluster;
use super::requests::{RequestCounter, RequestCounts};
use crate::daemon::{engine_error, with_timeout};
use crate::{Cluster, ClusterError, Node};
use chaos_common::ids::BrokerId;
use chaos_common::masking::{LOG_MODE, Masked};

/// Maximum bytes read of one node's log. The engine keeps no more than this (see `container`).
pub(super) const LOG_BYTES_MAX: usize = 256 << 20;
pub(super) const SAVED_BYTES_MAX: usize = 16 << 20;
/// For error messages: how many lines are searched for errors, and how many error lines and final
/// lines are shown.
const LINES_SEARCHED: usize = 1000;
const ERROR_LINES_MAX: usize = 12;
const LINES_LAST: usize = 6;
/// How many lines are searched for the warnings of a run.
const RECENT_LINES: usize = 20_000;
const READ_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug)]
pub(super) enum LogRange {
    Last { bytes: usize },
    Lines(usize),
}

/// A node's log, saved to a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SavedLog {
    /// Node ID.
    pub node: BrokerId,
    /// Path of the file.
    pub path: PathBuf,
    /// Bytes omitted at the start of the log. The file's first line also states this.
    pub bytes_cut: u64,
    /// Request counts of the whole log; empty unless request logging is enabled. `None` if the
    /// container engine no longer has the start of the log, or if the log includes the requests of
    /// earlier runs.
    pub requests: Option<RequestCounts>,
}

/// The result of saving the logs of all nodes.
#[derive(Debug, Default)]
pub struct SavedLogs {
    /// The logs that were saved.
    pub logs: Vec<SavedLog>,
    /// The errors of those that were not.
    pub failed: Vec<ClusterError>,
}

fn write_error(path: &Path) -> impl FnOnce(std::io::Error) -> ClusterError + use<> {
    let path = path.to_owned();
    move |source| ClusterError::File { path, source }
}

async fn write_log(path: &Path, text: &str) -> std::io::Result<()> {
    let mut file = tokio::fs::File::options()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(LOG_MODE)
        .open(path)
        .await?;
    file.write_all(text.as_bytes()).await?;
    file.flush().await
}

impl DockerCluster {
    /// Saves each node's log to a directory, creating it if needed: `broker-1.log`, or
    /// `controller-4.log` for a dedicated controller. Only the tail of a long log is saved. If one
    /// log is unavailable, for example because its container is gone, the others are still saved.
    ///
    /// # Errors
    /// The directory cannot be created.
    pub async fn save_logs(&self, folder: &Path) -> Result<SavedLogs, ClusterError> {
        tokio::fs::create_dir_all(folder)
            .await
            .map_err(write_error(folder))?;
        let mut saved = SavedLogs::default();
        for node in self.nodes() {
            match self.save_log(node, folder.join(file_name(node))).await {
                Ok(log) => saved.logs.push(log),
                Err(error) => saved.failed.push(error),
            }
        }
        Ok(saved)
    }

    async fn save_log(&self, node: &Node, path: PathBuf) -> Result<SavedLog, ClusterError> {
        let log = self
            .read_log(
                node.id,
                LogRange::Last {
                    bytes: SAVED_BYTES_MAX,
                },
            )
            .await?;
        let note = if log.bytes_cut > 0 {
            format!("[chaos: {} earlier bytes omitted]\n", log.bytes_cut)
        } else {
            String::new()
        };
        write_log(&path, &(note + &log.masked()))
            .await
            .map_err(write_error(&path))?;
        Ok(SavedLog {
            node: node.id,
            path,
            bytes_cut: log.bytes_cut,
            requests: log.requests.finish().filter(|_| !self.is_reused()),
        })
    }

    /// The last lines of each node's current container. A spare broker that was never started has
    /// none.
    pub(super) async fn read_recent_logs(&self) -> Vec<(BrokerId, String)> {
        let mut logs = Vec::new();
        for node in self.nodes() {
            match self.read_log(node.id, LogRange::Lines(RECENT_LINES)).await {
                Ok(log) => logs.push((
                    node.id,
                    String::from_utf8_lossy(&log.contents()).into_owned(),
                )),
                Err(error) => {
                    tracing::info!(%error, "no incident lists the warnings of node {}", node.id);
                }
            }
        }
        logs
    }

    /// An indented excerpt of a node's log for an error message, or the reason why it cannot be
    /// read.
    pub(crate) async fn log_excerpt(&self, node: BrokerId) -> String {
        match self.read_log(node, LogRange::Lines(LINES_SEARCHED)).await {
            Ok(log) => excerpt(&log.masked()),
            Err(error) => format!("  (its log cannot be read: {error})"),
        }
    }

    pub(super) async fn read_log(
        &self,
        node: BrokerId,
        part: LogRange,
    ) -> Result<LogTail, ClusterError> {
        let container = self.container(node)?;
        let earlier_logs = self.recreated.read().await;
        let (bytes_max, tail) = match part {
            LogRange::Last { bytes } => (bytes, "all".to_owned()),
            LogRange::Lines(lines) => (LOG_BYTES_MAX, lines.to_string()),
        };
        let options = LogsOptionsBuilder::new()
            .stdout(true)
            .stderr(true)
            .tail(&tail)
            .build();
        let earlier = earlier_logs
            .get(&node)
            .filter(|_| matches!(part, LogRange::Last { .. }));
        let mut end = LogTail {
            bytes_max,
            ..earlier.cloned().unwrap_or_default()
        };
        let read = async {
            let mut chunks = std::pin::pin!(self.daemon.client().logs(&container, Some(options)));
            while let Some(chunk) = chunks
                .try_next()
                .await
                .map_err(engine_error(format!("read the log of {container}")))?
            {
                end.push(chunk.into_bytes());
            }
            Ok(())
        };
        with_timeout(
            READ_TIMEOUT,
            &format!("return the log of {container}"),
            read,
        )
        .await?;
        Ok(end)
    }
}

fn file_name(node: &Node) -> String {
    format!(
        "{}-{}.log",
        if node.is_broker {
            "broker"
        } else {
            "controller"
        },
        node.id
    )
}

/// The last error lines, then the final lines. A failing node logs the cause first, followed by a
/// long shutdown.
fn excerpt(text: &str) -> String {
    let lines: Vec<&str> = text
        .lines()
        .filter(|line| !line.trim().is_empty())
        .collect();
    let (before, last) = lines.split_at(lines.len().saturating_sub(LINES_LAST));
    let errors: Vec<&str> = before
        .iter()
        .copied()
        .filter(|line| is_error_line(line))
        .collect();
    let shown = errors[errors.len().saturating_sub(ERROR_LINES_MAX)..]
        .iter()
        .chain(last);
    shown
        .map(|line| format!("  {line}"))
        .collect::<Vec<_>>()
        .join("\n")
}

fn is_error_line(line: &str) -> bool {
    let has = |words: &[&str]| words.iter().any(|word| line.contains(word));
    has(&[" ERROR ", " FATAL ", "Exception", "Caused by:", "Error:"])
        && !has(&[" INFO ", " DEBUG ", " TRACE "])
}

/// A log or its tail.
#[derive(Clone, Debug, Default)]
pub(super) struct LogTail {
    chunks: VecDeque<Bytes>,
    bytes: usize,
    bytes_max: usize,
    bytes_cut: u64,
    /// Counts the whole log, including the omitted part.
    requests: RequestCounter,
}

impl LogTail {
    fn push(&mut self, chunk: Bytes) {
        self.requests.push(&chunk);
        self.bytes += chunk.len();
        self.chunks.push_back(chunk);
        // Each piece is a line, so drop only whole pieces.
        while self.bytes > self.bytes_max {
            let Some(first) = self.chunks.pop_front() else {
                break;
            };
            self.bytes -= first.len();
            self.bytes_cut += first.len() as u64;
        }
    }

    pub(super) fn contents(&self) -> Vec<u8> {
        self.chunks.iter().flatten().copied().collect()
    }

    fn masked(&self) -> Masked {
        Masked::new(&String::from_utf8_lossy(&self.contents()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_keeps_its_tail_and_counts_the_omitted_bytes() {
        for (lines, kept, bytes_cut) in [
            (&["one\n", "two\n", "three\n"][..], "three\n", 8),
            (&["one\n", "two\n"], "one\ntwo\n", 0),
        ] {
            let mut log = LogTail {
                bytes_max: 8,
                ..LogTail::default()
            };
            for line in lines {
                log.push(Bytes::from_static(line.as_bytes()));
            }
            assert_eq!(
                (log.contents().as_slice(), log.bytes_cut),
                (kept.as_bytes(), bytes_cut)
            );
        }
    }

    #[test]
    fn error_lines_are_shown_before_the_last_lines() {
        let noise = |count: usize| {
            (0..count)
                .map(|n| format!("[..] INFO shut down {n}, no Exception\n"))
                .collect::<String>()
        };
        let text = format!(
            "[..] ERROR cannot bind\nCaused by: java.net.BindException: Address already in \
             use\n\n{}",
            noise(40)
        );
        let shown = excerpt(&text);
        let lines: Vec<&str> = shown.lines().collect();
        assert_eq!(lines.len(), 2 + LINES_LAST);
        assert_eq!(
            lines[..2],
            [
                "  [..] ERROR cannot bind",
                "  Caused by: java.net.BindException: Address already in use"
            ]
        );
        assert_eq!(lines[7], "  [..] INFO shut down 39, no Exception");
        assert_eq!(excerpt("one\ntwo\n"), "  one\n  two");
        assert_eq!(excerpt(""), "");
    }
}
