//! The image of the Java producer program: the Kafka image with the program added. `chaos setup`
//! builds it with `clients/java/build`; this module finds it and checks that it is up to date.

use sha2::{Digest, Sha256};

use super::daemon::Daemon;
use super::{ClusterError, image};
use chaos_common::digits::hex;

const SOURCES_LABEL: &str = "io.kafka-chaos.java-client";

/// The state of the image, with its name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JavaImage {
    /// It exists and was built from the sources embedded in this program.
    Ready(String),
    /// It exists but was built from other sources.
    Stale(String),
    /// It does not exist locally.
    Missing(String),
}

impl JavaImage {
    /// Looks up the image for a Kafka version.
    ///
    /// # Errors
    /// If the engine does not respond.
    pub async fn find(daemon: &Daemon, kafka: &str) -> Result<Self, ClusterError> {
        let image = format!("chaos-java-client:{kafka}");
        let Some(found) = image::inspect(daemon, &image).await? else {
            return Ok(Self::Missing(image));
        };
        let labels = found
            .config
            .and_then(|config| config.labels)
            .unwrap_or_default();
        Ok(if labels.get(SOURCES_LABEL) == Some(&sources_digest()) {
            Self::Ready(image)
        } else {
            Self::Stale(image)
        })
    }

    /// The command that builds the image.
    pub fn fix(kafka: &str) -> String {
        format!("chaos setup --kafka {kafka}")
    }
}

/// The digest of the image's sources, and of the golden values that both programs must generate.
fn sources_digest() -> String {
    let is_source = |path: &str| {
        path.starts_with("src/")
            || ["Dockerfile", "build", "run", "test/golden.txt"].contains(&path)
    };
    let mut digest = Sha256::new();
    for (_, content) in chaos_embedded::IMAGE_SOURCES
        .iter()
        .filter(|(path, _)| path.strip_prefix("clients/java/").is_some_and(is_source))
    {
        digest.update(content);
    }
    hex(&digest.finalize()[..8])
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::process::Command;

    use super::*;
    use crate::fake::FakeEngine;

    #[test]
    fn the_digest_equals_that_of_the_build_script() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../clients/java");
        let script = std::fs::read_to_string(root.join("build")).unwrap();
        let line = script
            .lines()
            .find(|line| line.starts_with("sources="))
            .unwrap();
        let output = Command::new("bash")
            .args(["-c", &format!("{line}; echo $sources")])
            .env("here", &root)
            .output()
            .unwrap();
        assert_eq!(
            String::from_utf8(output.stdout).unwrap().trim(),
            sources_digest()
        );
    }

    fn labelled(path: &str, digest: &str) -> Option<(&'static str, String)> {
        let body = format!(
            r#"{{"Id":"sha256:0","Config":{{"Labels":{{"{SOURCES_LABEL}":"{digest}"}}}}}}"#
        );
        (path == "/images/chaos-java-client:4.3.0/json").then_some(("200 OK", body))
    }

    #[tokio::test]
    async fn an_image_built_from_other_sources_is_stale() {
        let name = "chaos-java-client:4.3.0".to_owned();
        for (engine, expected) in [
            (
                FakeEngine::start(|path| labelled(path, &sources_digest())),
                JavaImage::Ready(name.clone()),
            ),
            (
                FakeEngine::start(|path| labelled(path, "0123")),
                JavaImage::Stale(name.clone()),
            ),
            (FakeEngine::start(|_| None), JavaImage::Missing(name)),
        ] {
            let daemon = Daemon::connect_to(&engine.address()).await.unwrap();
            assert_eq!(JavaImage::find(&daemon, "4.3.0").await.unwrap(), expected);
        }
    }
}
