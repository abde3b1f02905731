//! Selects and pulls the image for a Kafka version: the official one, the one that this repository
//! builds, or the plan's own.

use std::path::{Path, PathBuf};
use std::time::Duration;

use bollard::models::ImageInspect;
use bollard::query_parameters::CreateImageOptionsBuilder;
use futures_util::TryStreamExt;

use super::daemon::{Daemon, engine_error, if_exists};
use super::{ClusterError, Progress, ProgressFn};
use chaos_common::masking::Masked;
use chaos_common::subprocess::{self, Capture};
use chaos_model::Release;

pub const PULL_TIMEOUT: Duration = Duration::from_secs(300);
const REASON_CHARS_MAX: usize = 300;

/// How a missing image is pulled.
#[derive(Debug, PartialEq, Eq)]
pub enum Puller {
    /// `CHAOS_PULL=0`.
    Disabled,
    /// The `docker` command. The engine knows no logins: its client finds them, often through a
    /// credential helper, and so they never pass through this process.
    Docker(PathBuf),
    /// The engine's API, without a login.
    Anonymous,
}

impl Puller {
    pub fn from_environment() -> Self {
        if std::env::var("CHAOS_PULL").is_ok_and(|value| value == "0") {
            return Self::Disabled;
        }
        which::which("docker").map_or(Self::Anonymous, Self::Docker)
    }
}

/// Images that can run a Kafka version, in order of preference.
#[must_use]
pub fn candidates(version: &str) -> [String; 2] {
    [
        format!("apache/kafka:{version}"),
        format!("chaos-kafka:{version}"),
    ]
}

/// The local image for a Kafka version, if any.
///
/// # Errors
/// If the engine does not respond.
pub async fn find(daemon: &Daemon, version: &str) -> Result<Option<String>, ClusterError> {
    for image in candidates(version) {
        if inspect(daemon, &image).await?.is_some() {
            return Ok(Some(image));
        }
    }
    Ok(None)
}

/// `None` if the image does not exist locally.
pub(super) async fn inspect(
    daemon: &Daemon,
    image: &str,
) -> Result<Option<ImageInspect>, ClusterError> {
    if_exists(
        daemon
            .client()
            .inspect_image(image)
            .await
            .map_err(engine_error(format!("look up the image {image}"))),
    )
}

/// Returns the image of a release, pulling it if necessary.
pub(super) async fn obtain(
    daemon: &Daemon,
    release: &Release,
    within: Duration,
    progress: &ProgressFn,
) -> Result<String, ClusterError> {
    let puller = Puller::from_environment();
    let announce = |image: &str| {
        if puller != Puller::Disabled {
            progress(Progress::Pulling {
                image: image.to_owned(),
            });
        }
    };
    let Some(image) = release.image.clone() else {
        if let Some(image) = find(daemon, &release.kafka).await? {
            return Ok(image);
        }
        let [image, _] = candidates(&release.kafka);
        announce(&image);
        return pull(daemon, &puller, &release.kafka, within).await;
    };
    if inspect(daemon, &image).await?.is_none() {
        announce(&image);
        download(daemon, &puller, &image, within)
            .await
            .map_err(|reason| ClusterError::OwnImageMissing {
                image: image.clone(),
                reason,
            })?;
    }
    Ok(image)
}

/// Pulls the official image.
///
/// # Errors
/// [`ClusterError::ImageMissing`] if that fails or takes longer than `within`; the message names
/// the command that builds one.
pub async fn pull(
    daemon: &Daemon,
    puller: &Puller,
    version: &str,
    within: Duration,
) -> Result<String, ClusterError> {
    let [image, _] = candidates(version);
    download(daemon, puller, &image, within)
        .await
        .map_err(|reason| ClusterError::ImageMissing {
            version: version.to_owned(),
            reason,
        })?;
    Ok(image)
}

/// The error is the reason for the failure.
async fn download(
    daemon: &Daemon,
    puller: &Puller,
    image: &str,
    within: Duration,
) -> Result<(), String> {
    match puller {
        Puller::Disabled => return Err("CHAOS_PULL is 0".to_owned()),
        Puller::Docker(program) => pull_with_docker(daemon, program, image, within).await?,
        Puller::Anonymous => pull_anonymously(daemon, image, within)
            .await
            .map_err(|reason| format!("{reason}; without the docker command, no login is sent"))?,
    }
    // The stream can end without an error even if nothing was pulled, so check that the image
    // exists.
    let is_here = inspect(daemon, image)
        .await
        .map_err(|error| error.to_string())?
        .is_some();
    if is_here {
        Ok(())
    } else {
        Err(format!(
            "the container engine reported no error, but {image} is still missing"
        ))
    }
}

async fn pull_with_docker(
    daemon: &Daemon,
    program: &Path,
    image: &str,
    within: Duration,
) -> Result<(), String> {
    let mut command = tokio::process::Command::new(program);
    command
        .args(["pull", "--quiet", "--", image])
        .env("DOCKER_HOST", daemon.address())
        .env_remove("DOCKER_CONTEXT");
    let finished = subprocess::run(command, "", Capture::Stderr, within)
        .await
        .map_err(|error| format!("cannot run {}: {error}", program.display()))?;
    match finished.status {
        Some(status) if status.success() => Ok(()),
        Some(status) => Err(Masked::new(&finished.output)
            .last_line(REASON_CHARS_MAX)
            .map_or_else(|| format!("docker failed with {status}"), String::from)),
        None => Err(format!("timed out after {} s", within.as_secs())),
    }
}

async fn pull_anonymously(daemon: &Daemon, image: &str, within: Duration) -> Result<(), String> {
    let (name, tag) = name_and_tag(image);
    let options = CreateImageOptionsBuilder::new()
        .from_image(name)
        .tag(tag)
        .build();
    let client = daemon.client_with_extra_timeout(within);
    let layers = client
        .create_image(Some(options), None, None)
        .try_for_each(|_| std::future::ready(Ok(())));
    let pulled = tokio::time::timeout(within, layers)
        .await
        .map_err(|_| format!("timed out after {} s", within.as_secs()))?;
    pulled.map_err(|error| error.to_string())
}

/// The tag may be a digest. It is never empty, which would pull every tag.
fn name_and_tag(image: &str) -> (&str, &str) {
    image
        .split_once('@')
        .or_else(|| image.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')))
        .unwrap_or((image, "latest"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fake::FakeEngine;

    const IMAGE: &str = r#"{"Id":"sha256:0"}"#;

    fn has(path: &str, names: &[&str]) -> Option<(&'static str, String)> {
        names
            .iter()
            .any(|name| path == format!("/images/{name}/json"))
            .then(|| ("200 OK", IMAGE.to_owned()))
    }

    #[tokio::test]
    async fn the_official_image_comes_first() {
        let cases = [
            (
                FakeEngine::start(|path| has(path, &["apache/kafka:4.3.0", "chaos-kafka:4.3.0"])),
                Some("apache/kafka:4.3.0"),
            ),
            (
                FakeEngine::start(|path| has(path, &["chaos-kafka:4.3.0"])),
                Some("chaos-kafka:4.3.0"),
            ),
            (
                FakeEngine::start(|path| has(path, &["chaos-kafka:4.0.2"])),
                None,
            ),
        ];
        for (engine, expected) in cases {
            let daemon = Daemon::connect_to(&engine.address()).await.unwrap();
            assert_eq!(find(&daemon, "4.3.0").await.unwrap().as_deref(), expected);
        }
    }

    #[tokio::test]
    async fn a_pull_that_fails_names_the_reason_and_the_command_that_builds() {
        let rejects = FakeEngine::start(|path| {
            path.starts_with("/images/create")
                .then(|| ("500 Error", r#"{"message":"no route"}"#.into()))
        });
        // After a network failure during a pull, engines return 200 with the error in the stream.
        let fails_midway = FakeEngine::start(|path| {
            path.starts_with("/images/create").then(|| {
                (
                    "200 OK",
                    r#"{"errorDetail":{"message":"no route"},"error":"no route"}"#.into(),
                )
            })
        });
        let pulls_nothing = FakeEngine::start(|path| {
            path.starts_with("/images/create")
                .then(|| ("200 OK", r#"{"status":"done"}"#.into()))
        });
        for (engine, reason) in [
            (rejects, "no route"),
            (fails_midway, "no route"),
            (pulls_nothing, "reported no error"),
        ] {
            let daemon = Daemon::connect_to(&engine.address()).await.unwrap();
            let text = pull(&daemon, &Puller::Anonymous, "4.3.0", Duration::from_secs(5))
                .await
                .unwrap_err()
                .to_string();
            assert!(
                text.contains(reason)
                    && text.contains("docker pull apache/kafka:4.3.0")
                    && text.contains("chaos setup --kafka 4.3.0"),
                "{text}"
            );
        }
    }

    /// A `docker` command that runs this script.
    fn docker(folder: &Path, script: &str) -> Puller {
        let path = folder.join("docker");
        // If this process wrote the file, another test's child could inherit it, and keep it busy.
        let written = std::process::Command::new("sh")
            .args([
                "-c",
                r#"printf '#!/bin/sh\n%s\n' "$1" >"$0" && chmod +x "$0""#,
            ])
            .arg(&path)
            .arg(script)
            .status();
        assert!(written.unwrap().success());
        Puller::Docker(path)
    }

    #[tokio::test]
    async fn the_docker_command_pulls_into_the_same_engine() {
        let folder = tempfile::tempdir().unwrap();
        let engine = FakeEngine::start(|path| has(path, &["apache/kafka:4.3.0"]));
        let daemon = Daemon::connect_to(&engine.address()).await.unwrap();
        let puller = docker(folder.path(), r#"echo "$DOCKER_HOST $*" >"$0.log""#);
        pull(&daemon, &puller, "4.3.0", PULL_TIMEOUT).await.unwrap();
        assert_eq!(
            std::fs::read_to_string(folder.path().join("docker.log")).unwrap(),
            format!("{} pull --quiet -- apache/kafka:4.3.0\n", engine.address())
        );
    }

    #[tokio::test]
    async fn a_failed_or_disabled_pull_is_not_repeated_without_the_login() {
        let folder = tempfile::tempdir().unwrap();
        let engine = FakeEngine::start(|_| None);
        let daemon = Daemon::connect_to(&engine.address()).await.unwrap();
        let script = "echo toomanyrequests: https://ann:hunter2@mirror.example >&2; exit 1";
        for (puller, reason) in [
            (docker(folder.path(), script), "toomanyrequests"),
            (Puller::Disabled, "CHAOS_PULL is 0"),
        ] {
            let error = pull(&daemon, &puller, "4.3.0", PULL_TIMEOUT).await;
            let text = error.unwrap_err().to_string();
            assert!(text.contains(reason) && !text.contains("hunter2"), "{text}");
        }
        let requests = engine.requests();
        assert!(
            !requests.iter().any(|path| path.contains("/images/create")),
            "{requests:?}"
        );
    }

    #[tokio::test]
    async fn a_custom_image_is_never_replaced_by_the_default_one() {
        let engine = FakeEngine::start(|path| has(path, &["apache/kafka:4.3.0", "own/kafka:1"]));
        let daemon = Daemon::connect_to(&engine.address()).await.unwrap();
        let obtain = async |image: &str| {
            obtain(
                &daemon,
                &Release {
                    kafka: "4.3.0".into(),
                    image: Some(image.into()),
                },
                Duration::from_secs(5),
                &|_| {},
            )
            .await
        };
        assert_eq!(obtain("own/kafka:1").await.unwrap(), "own/kafka:1");
        let error = obtain("own/kafka:2").await.unwrap_err().to_string();
        assert!(error.contains("docker pull own/kafka:2"), "{error}");
    }

    #[test]
    fn a_pull_always_names_one_tag() {
        for (image, expected) in [
            ("kafka", ("kafka", "latest")),
            ("host:5000/kafka", ("host:5000/kafka", "latest")),
            ("host:5000/kafka:4.3", ("host:5000/kafka", "4.3")),
            ("kafka@sha256:0f", ("kafka", "sha256:0f")),
        ] {
            assert_eq!(name_and_tag(image), expected);
        }
    }
}
