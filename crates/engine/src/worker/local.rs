//! Workers as child processes. Each has its end of a socket pair as standard input.

use std::fs::File;
use std::io::{self, Read, Seek};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Stdio;
use std::time::Duration;

use futures_util::future::{BoxFuture, try_join_all};
use tokio::process::{Child, Command};
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::protocol::Connection;
use super::{Connected, Platform, last_line};
use chaos_cluster::ClusterError;
use chaos_cluster::runtime::Operation;
use chaos_kafka::net::security::ClientFiles;
use chaos_member::launch::own_program;

/// A worker exits as soon as its stream is closed, unless it hangs.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// Each worker's process, and the file with its standard error.
#[derive(Debug)]
pub(super) struct Processes(Vec<Mutex<Option<(Child, File)>>>);

impl Processes {
    pub(super) fn new(count: u32) -> Self {
        Self((0..count).map(|_| Mutex::default()).collect())
    }

    async fn start_one(&self, worker: u32) -> io::Result<Connection> {
        let (ours, theirs) = UnixStream::pair()?;
        let errors = tempfile::tempfile()?;
        // A separate process group shields the worker from the terminal's Ctrl-C.
        let child = Command::new(own_program())
            .args(["worker", "--", &worker.to_string()])
            .process_group(0)
            .kill_on_drop(true)
            .stdin(OwnedFd::from(theirs))
            .stdout(Stdio::null())
            .stderr(errors.try_clone()?)
            .spawn()?;
        let name = format!("process {}", child.id().unwrap_or_default());
        *self.0[worker as usize - 1].lock().await = Some((child, errors));
        ours.set_nonblocking(true)?;
        Connection::open(name, Box::new(tokio::net::UnixStream::from_std(ours)?))
            .await
            .map_err(io::Error::other)
    }
}

impl Platform for Processes {
    fn start<'a>(&'a self, _: &'a ClientFiles, connected: Connected<'a>) -> Operation<'a, ()> {
        let start = move |worker| async move {
            let Err(error) = self
                .start_one(worker)
                .await
                .map(|connection| connected(worker, connection))
            else {
                return Ok(());
            };
            let detail = self
                .explain(worker)
                .await
                .map_or_else(String::new, |detail| format!("; {detail}"));
            Err(ClusterError::unusable(format!(
                "cannot start worker {worker}: {error}{detail}"
            )))
        };
        Box::pin(async move {
            try_join_all((1..=self.0.len() as u32).map(start))
                .await
                .map(drop)
        })
    }

    fn delivers_credentials(&self) -> bool {
        false
    }

    fn explain(&self, worker: u32) -> BoxFuture<'_, Option<String>> {
        Box::pin(async move {
            let mut process = self.0[worker as usize - 1].lock().await;
            let (child, errors) = process.as_mut()?;
            let Ok(status) = timeout(EXIT_TIMEOUT, child.wait()).await else {
                let _ = child.kill().await;
                return Some("the process did not exit, and was killed".to_owned());
            };
            let mut output = Vec::new();
            // The output only adds detail.
            let _ = errors
                .rewind()
                .and_then(|()| errors.take(1 << 20).read_to_end(&mut output));
            let output =
                Some(last_line(&String::from_utf8_lossy(&output))).filter(|line| !line.is_empty());
            let status = status.ok().filter(|status| !status.success())?;
            Some(format!(
                "the process ended ({status}){}",
                output.map_or_else(String::new, |line| format!(": {line}"))
            ))
        })
    }

    fn remove(&self) -> Operation<'_, ()> {
        Box::pin(async {
            for process in &self.0 {
                if let Some((mut child, _)) = process.lock().await.take() {
                    // It fails only if the process has already been reaped.
                    let _ = child.kill().await;
                }
            }
            Ok(())
        })
    }
}
