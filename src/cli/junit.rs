//! `--junit FILE`: writes the results of `chaos run` and `chaos report` as JUnit XML.

use std::fs;
use std::path::Path;

use anyhow::Context;

use chaos_report::junit;

/// Writes the document, replacing the file.
pub(super) fn write(path: &Path, document: &str) -> anyhow::Result<()> {
    fs::write(path, document).with_context(|| {
        format!(
            "cannot write {}: --junit needs a file path in an existing directory",
            path.display()
        )
    })
}

/// Writes a placeholder that marks the run as unfinished. It remains if the process is killed.
pub(super) fn begin(path: &Path, plan: &str) -> anyhow::Result<()> {
    write(
        path,
        &junit::unfinished(plan, "the run was killed before it reported a result"),
    )
}

/// Runs a command whose last step writes the file. Until then, and after an error, the file says
/// that there is no result.
///
/// # Errors
/// The command's, or if the file cannot be written.
pub(super) async fn guarding<T>(
    path: Option<&Path>,
    name: &str,
    command: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<T> {
    let Some(path) = path else {
        return command.await;
    };
    begin(path, name)?;
    // The original error is more useful than a failure to record it.
    command
        .await
        .inspect_err(|error| _ = write(path, &junit::unfinished(name, &error.to_string())))
}
