//! Runs Docker Compose.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

use crate::masking::Masked;

/// Includes the health checks of the other services.
pub(super) const COMMAND_TIMEOUT: Duration = Duration::from_secs(300);

/// The options that read a model from standard input.
const FROM_INPUT: [&str; 4] = ["--project-directory", ".", "--file", "-"];

/// Compose doubles each `$` in the model that it prints.
pub(super) fn unescaped(text: &str) -> String {
    text.replace("$$", "$")
}

pub(super) struct Compose {
    program: &'static [&'static str],
    engine: String,
    pub(super) directory: PathBuf,
}

impl Compose {
    pub(super) async fn find(engine: &str, directory: &Path) -> Result<Self, String> {
        for program in [&["docker", "compose"][..], &["docker-compose"]] {
            let compose = Self {
                program,
                engine: engine.to_owned(),
                directory: directory.to_owned(),
            };
            if compose
                .run(&["version", "--short"], "")
                .await
                .is_ok_and(|version| !version.starts_with(b"1."))
            {
                return Ok(compose);
            }
        }
        Err(
            "Docker Compose 2 or later was not found; install `docker compose`, or put \
             `docker-compose` on the path"
                .to_owned(),
        )
    }

    /// Returns its standard output.
    pub(super) async fn run(&self, arguments: &[&str], input: &str) -> Result<Vec<u8>, String> {
        let mut command = Command::new(self.program[0]);
        command
            .args(&self.program[1..])
            .args(arguments)
            .current_dir(&self.directory)
            .env("DOCKER_HOST", &self.engine);
        // Each instance fills these in when it starts.
        command.envs([
            ("KAFKA_BOOTSTRAP_SERVERS", "{bootstrap}"),
            ("CHAOS_INSTANCE", "{instance}"),
            ("CHAOS_PREFIX", ""),
        ]);
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(0)
            .kill_on_drop(true);
        let ran = async {
            let mut child = command.spawn()?;
            if let Some(mut stdin) = child.stdin.take() {
                // If Compose has already exited, its own error is more useful.
                let _ = stdin.write_all(input.as_bytes()).await;
            }
            child.wait_with_output().await
        };
        let timed_out = |_| {
            format!(
                "Compose did not finish within {} s",
                COMMAND_TIMEOUT.as_secs()
            )
        };
        let output = tokio::time::timeout(COMMAND_TIMEOUT, ran)
            .await
            .map_err(timed_out)?
            .map_err(|error| format!("cannot run Compose: {error}"))?;
        if output.status.success() {
            return Ok(output.stdout);
        }
        let last = Masked::new(&String::from_utf8_lossy(&output.stderr)).last_line(usize::MAX);
        Err(format!("Compose failed: {}", last.unwrap_or_default()))
    }

    /// The merged and interpolated model of these files, with the services of all profiles.
    pub(super) async fn model(&self, files: &[PathBuf]) -> Result<Value, String> {
        let files = Vec::from_iter(files.iter().map(|file| file.to_string_lossy()));
        self.config(
            &Vec::from_iter(files.iter().flat_map(|file| ["--file", file])),
            "",
        )
        .await
    }

    /// The value that Compose has for a variable, from the environment or from `.env`.
    pub(super) async fn variable(&self, name: &str) -> Result<String, String> {
        let model = json!(
            {
                "name": "x",
                "services": {
                    "x": { "image": "x", "environment": { "X": format!("${{{name}?}}") } }
                }
            }
        );
        let model = self.config(&FROM_INPUT, &model.to_string()).await?;
        Ok(unescaped(
            model["services"]["x"]["environment"]["X"]
                .as_str()
                .unwrap_or_default(),
        ))
    }

    async fn config(&self, options: &[&str], input: &str) -> Result<Value, String> {
        let printed = self
            .run(
                &[options, &["--profile", "*", "config", "--format", "json"]].concat(),
                input,
            )
            .await?;
        serde_json::from_slice(&printed)
            .map_err(|error| format!("Compose printed no valid model: {error}"))
    }

    /// Runs a command, such as `up`, on a project with this model.
    pub(super) async fn apply(
        &self,
        project: &str,
        model: &Value,
        command: &[&str],
    ) -> Result<(), String> {
        self.run(
            &[&["--project-name", project][..], &FROM_INPUT, command].concat(),
            &model.to_string(),
        )
        .await
        .map(drop)
    }
}
