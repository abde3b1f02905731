//! `[[helper]]`: services that the applications need, and drivers that give them work.

use std::time::Duration;

use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::command::{Command, CommandExit, bytes_of};
use chaos_cluster::guest::GuestOutput;
use chaos_model::{HelperRole, HelperSpec, Readiness};
use chaos_recording::effects::{CommandKind, CommandResult};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Dropping it kills the process.
#[derive(Debug)]
pub(super) struct Helper {
    name: String,
    stop: CancellationToken,
    /// It has exited, or could not start.
    pub(super) ended: CancellationToken,
    /// The error says why it never started.
    task: AbortOnDropHandle<Result<CommandExit, String>>,
}

async fn until_listening(port: u16) {
    while TcpStream::connect(("127.0.0.1", port)).await.is_err()
        && TcpStream::connect(("::1", port)).await.is_err()
    {
        sleep(POLL_INTERVAL).await;
    }
}

/// Cancels `seen` when the output contains `text`, even across chunks.
fn watch_for(
    text: Option<String>,
    seen: CancellationToken,
) -> impl FnMut(&GuestOutput) -> Result<bool, String> {
    let mut recent = Vec::new();
    move |chunk| {
        if let Some(text) = text.as_ref()
            && !seen.is_cancelled()
        {
            recent.extend_from_slice(bytes_of(chunk));
            if memchr::memmem::find(&recent, text.as_bytes()).is_some() {
                seen.cancel();
            }
            recent.drain(..recent.len().saturating_sub(text.len()));
        }
        Ok(true)
    }
}

impl Helper {
    /// Returns when a service is ready. A driver waits for its port in the background.
    pub(super) async fn start(
        spec: &HelperSpec,
        command: Command,
        runtime: &Handle,
    ) -> Result<Self, String> {
        let stop = CancellationToken::new();
        let has_printed = CancellationToken::new();
        let HelperSpec { role, within, .. } = spec.clone();
        let stopped = stop.clone();
        let text = if let HelperRole::Service(Readiness::Output(text)) = &role {
            Some(text.clone())
        } else {
            None
        };
        let mut read = watch_for(text, has_printed.clone());
        let ended = CancellationToken::new();
        let running = ended.clone().drop_guard();
        let task = runtime.spawn(async move {
            let _running = running;
            if let HelperRole::Driver(Some(port)) = role {
                let is_open = stopped
                    .run_until_cancelled(timeout(within, until_listening(port)))
                    .await
                    .is_some_and(|waited| waited.is_ok());
                if !is_open {
                    return Err(format!(
                        "was not started, because port {port} accepted no connection"
                    ));
                }
            }
            Ok(command
                .run(Duration::MAX, stopped.cancelled(), &mut read)
                .await)
        });
        let mut helper = Self {
            name: spec.name.clone(),
            stop,
            ended,
            task: AbortOnDropHandle::new(task),
        };
        let HelperRole::Service(readiness) = &spec.role else {
            return Ok(helper);
        };
        let ready = async {
            if let Readiness::Port(port) = readiness {
                until_listening(*port).await;
            } else {
                has_printed.cancelled().await;
            }
        };
        tokio::select! {
            biased;
            ready = timeout(within, ready) => match ready {
                Ok(()) => Ok(helper),
                Err(_) => Err(
                    format!(
                        "the helper was not ready within {} s; check `ready`, or raise `within`",
                        within.as_secs_f64()
                    )
                ),
            },
            ended = &mut helper.task => {
                let how = ended.ok().and_then(Result::ok).map_or_else(
                    || "failed".to_owned(), |ended| ended.describe()
                );
                Err(format!("before it was ready, the helper {how}"))
            }
        }
    }

    pub(super) async fn stop(self) -> CommandResult {
        self.stop.cancel();
        match self
            .task
            .await
            .map_err(|error| error.to_string())
            .and_then(|ended| ended)
        {
            Ok(ended) => ended.result(CommandKind::Helper, &self.name),
            Err(reason) => CommandResult::unknown(CommandKind::Helper, &self.name, reason),
        }
    }
}
