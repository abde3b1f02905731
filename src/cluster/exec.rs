//! Runs shell scripts in containers.

use std::time::Duration;

use bollard::container::LogOutput;
use bollard::exec::{CreateExecOptions, StartExecOptions, StartExecResults};
use futures_util::StreamExt;

use super::ClusterError;
use super::daemon::{Daemon, bounded, could_not};

const SCRIPT_WITHIN: Duration = Duration::from_secs(20);

impl Daemon {
    /// Returns the exit code and all output. Without `user`, the script runs as the container's user.
    pub(super) async fn shell(&self, container: &str, user: Option<&str>, script: &str) -> Result<(i64, Vec<u8>), ClusterError> {
        let (mut output, doing) = (Vec::new(), format!("run a command in the container {container}"));
        let code = bounded(SCRIPT_WITHIN, &doing, self.stream_shell(container, user, script, &mut |piece| output.extend(piece))).await?;
        Ok((code, output))
    }

    /// Like `shell`, but streams the output and has no time limit.
    pub(super) async fn stream_shell(
        &self,
        container: &str,
        user: Option<&str>,
        script: &str,
        read: &mut (dyn FnMut(&[u8]) + Send),
    ) -> Result<i64, ClusterError> {
        let options = CreateExecOptions {
            attach_stdout: Some(true),
            attach_stderr: Some(true),
            cmd: Some(vec!["/bin/sh", "-c", script]),
            user,
            ..CreateExecOptions::default()
        };
        let (client, failed) = (self.client(), || could_not(format!("run a command in the container {container}")));
        let id = client.create_exec(container, options).await.map_err(failed())?.id;
        if let StartExecResults::Attached { mut output, .. } = client.start_exec(&id, None::<StartExecOptions>).await.map_err(failed())? {
            while let Some(piece) = output.next().await {
                if let LogOutput::StdOut { message } | LogOutput::StdErr { message } | LogOutput::Console { message } =
                    piece.map_err(failed())?
                {
                    read(&message);
                }
            }
        }
        Ok(client.inspect_exec(&id).await.map_err(failed())?.exit_code.unwrap_or(-1))
    }
}
