//! Runs shell scripts in containers.

use std::time::Duration;

use bollard::container::LogOutput;
use bollard::exec::{CreateExecOptions, StartExecOptions, StartExecResults};
use futures_util::StreamExt;

use super::ClusterError;
use super::daemon::{Daemon, engine_error, with_timeout};

const SCRIPT_TIMEOUT: Duration = Duration::from_secs(20);

impl Daemon {
    /// Returns the exit code and all output. Without `user`, the script runs as the container's
    /// user.
    pub(super) async fn shell(
        &self,
        container: &str,
        user: Option<&str>,
        script: &str,
    ) -> Result<(i64, Vec<u8>), ClusterError> {
        let mut output = Vec::new();
        let action = format!("run a command in the container {container}");
        let code = with_timeout(
            SCRIPT_TIMEOUT,
            &action,
            self.stream_shell(container, user, script, &mut |chunk| output.extend(chunk)),
        )
        .await?;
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
        let client = self.client();
        let failed = || engine_error(format!("run a command in the container {container}"));
        let id = client
            .create_exec(container, options)
            .await
            .map_err(failed())?
            .id;
        if let StartExecResults::Attached { mut output, .. } = client
            .start_exec(&id, None::<StartExecOptions>)
            .await
            .map_err(failed())?
        {
            while let Some(chunk) = output.next().await {
                if let LogOutput::StdOut { message }
                | LogOutput::StdErr { message }
                | LogOutput::Console { message } = chunk.map_err(failed())?
                {
                    read(&message);
                }
            }
        }
        Ok(client
            .inspect_exec(&id)
            .await
            .map_err(failed())?
            .exit_code
            .unwrap_or(-1))
    }
}
