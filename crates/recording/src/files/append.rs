//! CSV files that grow row by row.

use std::fs::File;
use std::path::PathBuf;

use super::TableWriter;
use crate::error::{RecordError, Result};

#[derive(Debug)]
pub(super) struct CsvFile {
    path: PathBuf,
    columns: &'static str,
    writer: Option<TableWriter<File>>,
}

impl CsvFile {
    /// The file is created with the first row, so a table without rows has none.
    pub(super) fn on_first_row(path: PathBuf, columns: &'static str) -> Self {
        Self {
            path,
            columns,
            writer: None,
        }
    }

    pub(super) fn create(path: PathBuf, columns: &'static str) -> Result<Self> {
        let mut table = Self::on_first_row(path, columns);
        table.open()?;
        Ok(table)
    }

    fn open(&mut self) -> Result<()> {
        self.writer = Some(TableWriter::new(
            File::create(&self.path).map_err(RecordError::io("create", &self.path))?,
        ));
        self.row(self.columns.split(','))?;
        self.flush()
    }

    pub(super) fn row<C: AsRef<[u8]>>(&mut self, cells: impl IntoIterator<Item = C>) -> Result<()> {
        if self.writer.is_none() {
            self.open()?;
        }
        let written = self
            .writer
            .as_mut()
            .map_or(Ok(()), |writer| writer.write_record(cells));
        written.map_err(|source| RecordError::Csv {
            path: self.path.clone(),
            source,
        })
    }

    pub(super) fn flush(&mut self) -> Result<()> {
        self.writer
            .as_mut()
            .map_or(Ok(()), TableWriter::flush)
            .map_err(RecordError::io("write", &self.path))
    }
}
