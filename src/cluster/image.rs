//! Selects and pulls the image for a Kafka version: the official one, the one that this repository
//! builds, or the plan's own.

use std::time::Duration;

use bollard::models::ImageInspect;
use bollard::query_parameters::CreateImageOptionsBuilder;
use futures_util::TryStreamExt;

use super::daemon::{Daemon, engine_error, if_exists};
use super::{ClusterError, Progress, ProgressFn};
use crate::model::Release;

pub(crate) const PULL_TIMEOUT: Duration = Duration::from_secs(300);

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
    let Some(image) = release.image.clone() else {
        if let Some(image) = find(daemon, &release.kafka).await? {
            return Ok(image);
        }
        let [image, _] = candidates(&release.kafka);
        progress(Progress::Pulling { image });
        return pull(daemon, &release.kafka, within).await;
    };
    if inspect(daemon, &image).await?.is_none() {
        progress(Progress::Pulling {
            image: image.clone(),
        });
        download(daemon, &image, within)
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
pub(crate) async fn pull(
    daemon: &Daemon,
    version: &str,
    within: Duration,
) -> Result<String, ClusterError> {
    let [image, _] = candidates(version);
    download(daemon, &image, within)
        .await
        .map_err(|reason| ClusterError::ImageMissing {
            version: version.to_owned(),
            reason,
        })?;
    Ok(image)
}

/// The error is the reason for the failure.
async fn download(daemon: &Daemon, image: &str, within: Duration) -> Result<(), String> {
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
    pulled.map_err(|error| error.to_string())?;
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
    use crate::cluster::fake::FakeEngine;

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
            let text = pull(&daemon, "4.3.0", Duration::from_secs(5))
                .await
                .unwrap_err()
                .to_string();
            assert!(
                text.contains(reason) && text.contains("chaos setup --kafka 4.3.0"),
                "{text}"
            );
        }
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
