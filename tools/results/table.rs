//! Reads and writes the files of a result page: CSV tables, text and bytes.

use std::fs;
use std::path::Path;

use anyhow::Context as _;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// # Errors
/// It cannot be read, or lacks a column.
pub(crate) fn read<Row: DeserializeOwned>(path: &Path) -> anyhow::Result<Vec<Row>> {
    let rows = csv::Reader::from_path(path).and_then(|table| table.into_deserialize().collect());
    rows.with_context(|| format!("cannot read {}", path.display()))
}

/// Writes rows as CSV, with their field names as the header.
///
/// # Errors
/// It cannot be written.
pub(crate) fn write<Row: Serialize>(path: &Path, rows: &[Row]) -> anyhow::Result<()> {
    let context = || format!("cannot write {}", path.display());
    let mut table = csv::Writer::from_path(path).with_context(context)?;
    rows.iter()
        .try_for_each(|row| table.serialize(row))
        .with_context(context)?;
    table.flush().with_context(context)
}

/// Writes a text.
///
/// # Errors
/// It cannot be written.
pub(crate) fn write_text(path: &Path, text: &str) -> anyhow::Result<()> {
    write_bytes(path, text.as_bytes())
}

/// Writes bytes.
///
/// # Errors
/// It cannot be written.
pub(crate) fn write_bytes(path: &Path, bytes: &[u8]) -> anyhow::Result<()> {
    fs::write(path, bytes).with_context(|| format!("cannot write {}", path.display()))
}
