//! Reads the user's Compose files, and checks that a run can use them. Changes nothing.

use std::path::{Path, PathBuf};

use bollard::query_parameters::ListContainersOptions;
use serde_json::Value;

use super::inline::{self, InlineFile};
use super::program::Compose;
use super::{file, mounts, secrets};
use crate::daemon::Daemon;
use crate::owner::Owner;
use crate::{RunId, labels};
use chaos_common::digits::listed;
use chaos_model::ComposeService;

/// Compose merges the first of the overrides that exists into a file with one of these names.
const STANDARD_FILES: [&str; 4] = [
    "compose.yaml",
    "compose.yml",
    "docker-compose.yml",
    "docker-compose.yaml",
];
const STANDARD_OVERRIDES: [&str; 4] = [
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
];

/// Why a service cannot run.
#[derive(Debug)]
pub enum Unusable {
    /// The plan or the Compose file is wrong.
    Definition(String),
    /// Something on this machine is in the way, or missing.
    Environment(String),
    NoCompose(String),
}

/// It has no `Debug`, because the models hold the services' environment.
pub struct Definition {
    pub(super) compose: Compose,
    /// With all services of the enabled profiles.
    pub(super) original: Value,
    /// The run's own project.
    pub(super) private: Value,
    pub(super) inline_files: Vec<InlineFile>,
    /// The values of the `secrets:` of all services that run.
    pub(super) declared_secrets: Vec<String>,
    pub notes: Vec<String>,
    pub warnings: Vec<String>,
}

fn files(spec: &ComposeService, plan_directory: &Path) -> std::io::Result<Vec<PathBuf>> {
    let file = std::path::absolute(plan_directory.join(&spec.file))?;
    let Some(overrides) = &spec.overrides else {
        let is_standard = STANDARD_FILES.iter().any(|name| file.ends_with(name));
        let found = STANDARD_OVERRIDES
            .iter()
            .map(|name| file.with_file_name(name))
            .find(|other| is_standard && other.is_file());
        return Ok([file].into_iter().chain(found).collect());
    };
    [Ok(file)]
        .into_iter()
        .chain(
            overrides
                .iter()
                .map(|other| std::path::absolute(plan_directory.join(other))),
        )
        .collect()
}

impl Definition {
    /// Without a container engine, it checks only the files.
    pub async fn read(
        daemon: Option<&Daemon>,
        run: &RunId,
        spec: &ComposeService,
        plan_directory: &Path,
    ) -> Result<Self, Unusable> {
        let files =
            files(spec, plan_directory).map_err(|error| Unusable::Definition(error.to_string()))?;
        let directory = files[0].parent().unwrap_or(&files[0]);
        let compose = Compose::find(daemon.map_or("", Daemon::address), directory)
            .await
            .map_err(Unusable::NoCompose)?;
        let services = Vec::from_iter(spec.with.iter().chain([&spec.service]).map(String::as_str));
        let original = compose
            .model(&files, &services)
            .await
            .map_err(Unusable::Definition)?;
        let labels = labels::run_labels(run, &Owner::current());
        let mut private =
            file::private_model(&original, spec, &labels).map_err(Unusable::Definition)?;
        mounts::make_private(&mut private, spec, directory, &labels)
            .map_err(Unusable::Definition)?;
        let inline_files = inline::inline_files(&compose, &private, &spec.service)
            .await
            .map_err(Unusable::Definition)?;
        let declared = secrets::read(&compose, &private)
            .await
            .map_err(Unusable::Definition)?;
        let mut warnings = check_engine(daemon, &private, spec, directory)
            .await
            .map_err(Unusable::Environment)?;
        warnings.extend(declared.warnings);
        let mut notes = Vec::from_iter(
            files[1..]
                .iter()
                .map(|file| format!("{} is merged into {}", file.display(), spec.file)),
        );
        let left_out = Vec::from_iter(file::left_out(&original, spec));
        if !left_out.is_empty() {
            notes.push(format!(
                "`with` leaves out {}, which the services depend on",
                listed(&left_out)
            ));
        }
        Ok(Self {
            compose,
            original,
            private,
            inline_files,
            declared_secrets: declared.values,
            notes,
            warnings,
        })
    }
}

/// Returns the warnings about bind mounts.
async fn check_engine(
    daemon: Option<&Daemon>,
    model: &Value,
    spec: &ComposeService,
    directory: &Path,
) -> Result<Vec<String>, String> {
    let Some(client) = daemon.map(Daemon::client) else {
        return mounts::check(model, spec, directory, &[]);
    };
    let running = client.list_containers(None::<ListContainersOptions>).await;
    let running =
        running.map_err(|error| format!("cannot list the running containers: {error}"))?;
    let warnings = mounts::check(model, spec, directory, &running)?;
    mounts::check_ports(model, &running)?;
    for image in file::services(model).filter_map(|(_, service)| service["image"].as_str()) {
        let missing = |_| {
            format!(
                "the image {image} is not available; run `docker compose build` or `docker \
                 compose pull` first"
            )
        };
        client.inspect_image(image).await.map_err(missing)?;
    }
    Ok(warnings)
}
