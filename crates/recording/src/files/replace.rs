//! Files that are replaced atomically, so that readers never see a partial one.

use std::path::{Path, PathBuf};

use super::TableWriter;
use crate::error::{RecordError, Result};
use chaos_common::files::{self, WriteMode};

/// Replaces a file by writing a temporary file next to it and renaming that.
///
/// # Errors
/// If the folder cannot be written to.
pub fn replace(path: &Path, content: &[u8]) -> Result<()> {
    files::replace(path, content, WriteMode::Ordinary).map_err(RecordError::io("write", path))
}

pub fn replace_table<C: AsRef<[u8]>, R: IntoIterator<Item = C>>(
    path: &Path,
    columns: &str,
    rows: impl IntoIterator<Item = R>,
) -> Result<()> {
    let csv_error = |source| RecordError::Csv {
        path: path.to_path_buf(),
        source,
    };
    let mut table = TableWriter::new(Vec::new());
    table.write_record(columns.split(',')).map_err(csv_error)?;
    for row in rows {
        table.write_record(row).map_err(csv_error)?;
    }
    let content = table.into_inner().map_err(RecordError::io("write", path))?;
    replace(path, &content)
}

#[derive(Debug)]
pub(super) struct ReplacedTable {
    path: PathBuf,
    columns: &'static str,
    pub(super) has_changed: bool,
}

impl ReplacedTable {
    pub(super) fn create(path: PathBuf, columns: &'static str) -> Result<Self> {
        replace_table(&path, columns, std::iter::empty::<[String; 0]>())?;
        Ok(Self {
            path,
            columns,
            has_changed: false,
        })
    }

    pub(super) fn flush<const N: usize>(
        &mut self,
        rows: impl Iterator<Item = [String; N]>,
    ) -> Result<()> {
        if self.has_changed {
            replace_table(&self.path, self.columns, rows)?;
            self.has_changed = false;
        }
        Ok(())
    }
}
