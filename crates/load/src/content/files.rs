//! Opens the files that a plan names for its records, whatever their compression and byte order
//! mark.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;

use encoding_rs::{Encoding, UTF_8};

use super::{ContentError, compression};
use chaos_common::files::read_up_to;

pub(super) const TEXT_BYTES_MAX: u64 = 1 << 20;

/// The size limit of a file that is held in memory: one in UTF-16, or one that is copied to pods.
const COPY_BYTES_MAX: u64 = 64 << 20;

#[derive(Clone, Debug, Default)]
pub struct PlanFiles {
    /// Relative paths start here.
    pub directory: PathBuf,
    /// In-memory copies that replace the files, by their path in the plan.
    pub copies: BTreeMap<String, Arc<[u8]>>,
    /// Another process has checked the records against their schemas.
    pub are_records_valid: bool,
}

/// The bytes of a file, without a byte order mark.
#[derive(Clone, Debug)]
pub(super) enum FileSource {
    /// A file and the offset of its first content byte.
    File(Arc<File>, u64),
    Memory(Arc<[u8]>),
}

#[derive(Debug)]
pub(super) struct Reader {
    pub(super) source: FileSource,
    pub(super) offset: u64,
}

impl Read for Reader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = match &self.source {
            FileSource::File(file, start) => file.read_at(buffer, start + self.offset)?,
            FileSource::Memory(bytes) => bytes
                .get(self.offset as usize..)
                .unwrap_or_default()
                .read(buffer)?,
        };
        self.offset += count as u64;
        Ok(count)
    }
}

impl FileSource {
    fn read_all(self, bytes_max: u64) -> io::Result<Vec<u8>> {
        read_up_to(
            Reader {
                source: self,
                offset: 0,
            },
            bytes_max,
        )
    }
}

fn head_of(file: &Arc<File>) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    Reader {
        source: FileSource::File(Arc::clone(file), 0),
        offset: 0,
    }
    .take(compression::HEAD_BYTES)
    .read_to_end(&mut head)?;
    Ok(head)
}

impl PlanFiles {
    pub(super) fn open(&self, name: &str) -> Result<FileSource, ContentError> {
        self.source(name).map_err(|error| {
            let hint = if matches!(
                error.get_ref(), Some(inner) if inner.is::<compression::TemporaryFileError>()
            ) {
                "set TMPDIR to a writable directory with enough space, or decompress the file yourself"
            } else {
                "name a text file, plain or compressed with gzip, zstd or lz4; a relative path starts at the plan's directory, or for an option at the working directory"
            };
            ContentError::new(self.directory.join(name).display(), format!(
                "cannot be read: {error}"
            ), hint)
        })
    }

    pub(super) fn exists(&self, name: &str) -> bool {
        self.copies.contains_key(name) || self.directory.join(name).is_file()
    }

    fn source(&self, name: &str) -> io::Result<FileSource> {
        if let Some(copy) = self.copies.get(name) {
            return Ok(FileSource::Memory(Arc::clone(copy)));
        }
        let path = self.directory.join(name);
        // Opening a pipe could block forever.
        if !path.metadata()?.is_file() {
            return Err(io::Error::other("it is not a regular file"));
        }
        let file = Arc::new(File::open(path)?);
        let file = compression::decompressed(&head_of(&file)?, &*file)?.map_or(file, Arc::new);
        let head = head_of(&file)?;
        compression::reject_binary(&head)?;
        let (encoding, bom_bytes) = Encoding::for_bom(&head).unwrap_or((UTF_8, 0));
        let source = FileSource::File(file, bom_bytes as u64);
        // Records can be binary, and are streamed, so only UTF-16 is decoded.
        if encoding == UTF_8 {
            return Ok(source);
        }
        let bytes = source
            .read_all(COPY_BYTES_MAX)
            .map_err(|error| io::Error::other(format!("as UTF-16, {error}")))?;
        let text = encoding.decode_without_bom_handling_and_without_replacement(&bytes);
        let text =
            text.ok_or_else(|| io::Error::other(format!("it is not valid {}", encoding.name())))?;
        Ok(FileSource::Memory(text.as_bytes().into()))
    }

    /// A template or a schema, with Unix line ends.
    pub fn text(&self, name: &str) -> Result<String, ContentError> {
        let invalid = |problem: String| {
            ContentError::new(
                name,
                problem,
                "a template or schema is a short text in UTF-8",
            )
        };
        let bytes = self
            .open(name)?
            .read_all(TEXT_BYTES_MAX)
            .map_err(|error| invalid(error.to_string()))?;
        let text = String::from_utf8(bytes).map_err(|error| invalid(error.to_string()))?;
        if text.trim().is_empty() {
            Err(invalid("the file is empty".to_owned()))
        } else {
            Ok(text.replace("\r\n", "\n"))
        }
    }

    /// The file's content, for a worker that cannot read this machine's files.
    pub fn copy(&self, name: &str) -> Result<Vec<u8>, ContentError> {
        let hint = "workers in pods get a copy of the file; use a smaller one, or a template";
        self.open(name)?
            .read_all(COPY_BYTES_MAX)
            .map_err(|error| ContentError::new(name, error, hint))
    }
}
