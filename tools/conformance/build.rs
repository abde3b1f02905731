//! Identifies the build under measurement. Only runs of the same build are combined.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anyhow::{Context as _, bail};
use sha2::{Digest, Sha256};

use crate::source::{is_changed, output};

/// The paths that affect a measurement: the program's sources, the plans, and the contents of
/// containers.
const MEASURED: [&str; 7] = [
    "src",
    "crates",
    "clients",
    "images",
    "plans",
    "Cargo.toml",
    "Cargo.lock",
];

/// The version and a digest of the committed `MEASURED` paths, so that a measurement can resume on
/// a later commit or another machine while they are unchanged. With uncommitted changes or without
/// git, the digest is of the executable.
///
/// # Errors
/// The program cannot be read, or is older than one of its sources.
pub(crate) fn name(program: &Path) -> anyhow::Result<String> {
    let built_at = modified_at(program).with_context(|| {
        format!(
            "cannot read {}: run cargo build --release",
            program.display()
        )
    })?;
    if let Some(newer) = newer_source(built_at) {
        bail!(
            "{} is older than {}: run cargo build --release",
            program.display(),
            newer.display()
        );
    }
    let (kind, digest) = match contents() {
        Some(contents) => ("sources", Sha256::digest(contents)),
        None => ("program", Sha256::digest(fs::read(program)?)),
    };
    let digest: String = digest
        .iter()
        .take(6)
        .map(|byte| format!("{byte:02x}"))
        .collect();
    Ok(format!("{} ({kind} {digest})", env!("CARGO_PKG_VERSION")))
}

fn modified_at(path: &Path) -> std::io::Result<SystemTime> {
    fs::metadata(path)?.modified()
}

/// A source file that was modified after `than`.
fn newer_source(than: SystemTime) -> Option<PathBuf> {
    let mut pending: Vec<PathBuf> = ["src", "crates", "Cargo.toml", "Cargo.lock"]
        .map(PathBuf::from)
        .to_vec();
    while let Some(path) = pending.pop() {
        if path.is_dir() {
            pending.extend(
                fs::read_dir(&path)
                    .into_iter()
                    .flatten()
                    .filter_map(|entry| Some(entry.ok()?.path())),
            );
        } else if modified_at(&path).is_ok_and(|at| at > than) {
            return Some(path);
        }
    }
    None
}

/// The git object IDs of the `MEASURED` paths; `None` without git or with uncommitted changes.
fn contents() -> Option<String> {
    if is_changed(&MEASURED)? {
        return None;
    }
    let objects = MEASURED.map(|path| format!("HEAD:{path}"));
    let mut arguments = vec!["rev-parse"];
    arguments.extend(objects.iter().map(String::as_str));
    output("git", &arguments)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contents_cover_every_measured_path() {
        if let Some(contents) = contents() {
            assert_eq!(contents.lines().count(), MEASURED.len());
        }
    }

    #[test]
    fn a_missing_or_stale_program_is_an_error() {
        assert!(name(Path::new("no/such/program")).is_err());
        let program = tempfile::NamedTempFile::new().unwrap();
        assert!(
            name(program.path())
                .unwrap()
                .starts_with(env!("CARGO_PKG_VERSION"))
        );
        program
            .as_file()
            .set_modified(SystemTime::UNIX_EPOCH)
            .unwrap();
        assert!(
            name(program.path())
                .unwrap_err()
                .to_string()
                .contains("is older than")
        );
    }
}
