//! Runs Docker Compose.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

use super::file;
use chaos_common::masking::Masked;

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

    /// The merged and interpolated model of these files, with the profiles that `services` need.
    /// Another profile may name an `env_file` that exists only in production.
    pub(super) async fn model(
        &self,
        files: &[PathBuf],
        services: &[&str],
    ) -> Result<Value, String> {
        let files = Vec::from_iter(files.iter().map(|file| file.to_string_lossy()));
        let mut options = Vec::from_iter(files.iter().flat_map(|file| ["--file", file]));
        let all_profiles = [&options[..], &["--profile", "*"]].concat();
        let Ok(outline) = self
            .config(&all_profiles, &["--no-env-resolution"], "")
            .await
        else {
            // An older Compose lacks that option. An invalid file fails here again.
            return self.config(&all_profiles, &[], "").await;
        };
        // The caller rejects an unknown service, and lists those of all profiles.
        if services
            .iter()
            .any(|name| outline["services"][name].is_null())
        {
            return Ok(outline);
        }
        for profile in needed_profiles(&outline, services) {
            options.extend(["--profile", profile]);
        }
        self.config(&options, &[], "").await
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
        let model = self.config(&FROM_INPUT, &[], &model.to_string()).await?;
        Ok(unescaped(
            model["services"]["x"]["environment"]["X"]
                .as_str()
                .unwrap_or_default(),
        ))
    }

    async fn config(
        &self,
        options: &[&str],
        config_options: &[&str],
        input: &str,
    ) -> Result<Value, String> {
        let printed = self
            .run(
                &[options, &["config", "--format", "json"], config_options].concat(),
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

/// The profiles that enable these services. Compose rejects a model in which an enabled service
/// requires a disabled one, so their dependencies count too.
fn needed_profiles<'a>(model: &'a Value, wanted: &[&str]) -> Vec<&'a str> {
    let mut profiles = Vec::new();
    let mut required = BTreeSet::new();
    loop {
        let before = (profiles.len(), required.len());
        for (name, service) in file::services(model) {
            let listed = service["profiles"].as_array().into_iter().flatten();
            let listed = Vec::from_iter(listed.filter_map(Value::as_str));
            let is_enabled = listed.is_empty() || listed.iter().any(|name| profiles.contains(name));
            if is_enabled {
                for (other, dependency) in service["depends_on"].as_object().into_iter().flatten() {
                    if dependency["required"] != false {
                        required.insert(other);
                    }
                }
            } else if wanted.contains(&name.as_str()) || required.contains(name) {
                profiles.push(listed[0]);
            }
        }
        if (profiles.len(), required.len()) == before {
            return profiles;
        }
    }
}

#[test]
fn only_the_profiles_of_the_services_and_their_dependencies_are_enabled() {
    let model = json!({ "services": {
        "app": { "profiles": ["dev"], "depends_on": { "db": {}, "mail": { "required": false } } },
        "db": { "profiles": ["data", "production"] },
        "deploy": { "profiles": ["production"] },
        "mail": { "profiles": ["mail"] },
        "plain": {}
    } });
    assert_eq!(needed_profiles(&model, &["plain"]), [""; 0]);
    assert_eq!(needed_profiles(&model, &["app"]), ["dev", "data"]);
}
