//! Reads a Protobuf or JSON schema together with the files that it refers to.

use std::path::Path;

use super::files::TEXT_BYTES_MAX;
use super::{ContentError, PlanFiles};
use chaos_model::SchemaSpec;

const FILES_MAX: usize = 100;

#[derive(Clone, Debug)]
pub struct SchemaFile {
    /// As other files refer to it, which is also its subject in a registry.
    pub name: String,
    /// Relative to the plan.
    pub path: String,
    pub text: String,
    /// The names of the files that it refers to, except those that a registry has built in.
    pub references: Vec<String>,
}

/// What the importer needs to know of a schema language.
pub(super) struct Language {
    /// Returns the names that a file refers to, from its path and its text.
    pub(super) references: fn(&str, &str) -> Result<Vec<String>, ContentError>,
    /// Whether a file with this text declares this name as its own.
    pub(super) declares: fn(&str, &str) -> bool,
    /// Whether a registry has the file of this name without a subject. The user need not have it.
    pub(super) is_built_in: fn(&str) -> bool,
}

struct Importer<'a> {
    spec: &'a SchemaSpec,
    files: &'a PlanFiles,
    language: &'a Language,
    /// The names and paths of the files that have been begun, so that a cycle ends.
    begun: Vec<(String, String)>,
    read: Vec<SchemaFile>,
    bytes: u64,
}

/// Each file follows those that it refers to, unless they form a cycle.
pub(super) fn read(
    spec: &SchemaSpec,
    files: &PlanFiles,
    language: &Language,
) -> Result<Vec<SchemaFile>, ContentError> {
    let mut importer = Importer {
        spec,
        files,
        language,
        begun: Vec::new(),
        read: Vec::new(),
        bytes: 0,
    };
    let name = Path::new(&spec.schema_file)
        .file_name()
        .unwrap_or_default()
        .to_string_lossy();
    importer.import(&name, spec.schema_file.clone())?;
    Ok(importer.read)
}

impl Importer<'_> {
    fn import(&mut self, name: &str, path: String) -> Result<(), ContentError> {
        let text = self.files.text(&path)?;
        self.bytes += text.len() as u64;
        self.begun.push((name.to_owned(), path.clone()));
        if self.bytes > TEXT_BYTES_MAX || self.begun.len() > FILES_MAX {
            return Err(ContentError::new(
                path,
                format!("the schema exceeds the limit of {FILES_MAX} files or 1 MiB"),
                "use a smaller schema",
            ));
        }
        let mut references = (self.language.references)(&path, &text)?;
        for reference in &references {
            let found = self.find(reference, &path);
            match (self.begun.iter().find(|(name, _)| name == reference), found) {
                (Some((_, known)), Some(found))
                    if *known != found && self.files.text(known)? != self.files.text(&found)? =>
                {
                    let problem = format!("{reference:?} names both {known} and {found}");
                    return Err(ContentError::new(
                        path,
                        problem,
                        "give each file a name of its own, as a registry requires",
                    ));
                }
                (Some(_), _) => {}
                (None, Some(found)) => self.import(reference, found)?,
                (None, None) if (self.language.is_built_in)(reference) => {}
                (None, None) => {
                    let line = text
                        .lines()
                        .position(|line| line.contains(reference.as_str()))
                        .unwrap_or(0)
                        + 1;
                    let hint = "put that file beside the schema, or list it in `imports`";
                    return Err(ContentError::new(
                        format!("{path}:{line}"),
                        format!("{reference:?} is not found"),
                        hint,
                    ));
                }
            }
        }
        references.retain(|reference| !(self.language.is_built_in)(reference));
        self.read.push(SchemaFile {
            name: name.to_owned(),
            path,
            text,
            references,
        });
        Ok(())
    }

    /// Among the plan's `imports`, or from the directory of the referring file or one above it. A
    /// URL is never fetched.
    fn find(&self, reference: &str, referrer: &str) -> Option<String> {
        let name = if reference.contains("://") {
            reference.rsplit('/').next()?
        } else {
            reference
        };
        let listed = self
            .spec
            .imports
            .iter()
            .find(|path| Path::new(path).ends_with(name))
            .cloned();
        let nearby = Path::new(referrer)
            .ancestors()
            .skip(1)
            .map(|directory| directory.join(name).to_string_lossy().into_owned());
        let declares = |path: &&String| {
            self.files
                .text(path)
                .is_ok_and(|text| (self.language.declares)(&text, reference))
        };
        let by_id = self
            .spec
            .imports
            .iter()
            .chain([&self.spec.schema_file])
            .find(declares)
            .cloned();
        let by_path = listed.or_else(|| { nearby }.find(|path| self.files.exists(path)));
        // Only an absolute URI identifies a schema by itself.
        if reference.contains(':') {
            by_id.or(by_path)
        } else {
            by_path.or(by_id)
        }
    }
}
