//! The values of the `secrets:` that a project's services use, so that their output can be masked.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::path::Path;

use serde_json::Value;

use super::file;
use super::program::{Compose, unescaped};
use chaos_common::files;
use chaos_common::masking;

/// The limit of a secret in Docker Swarm is 500 KB.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// It has no `Debug`, because it holds secrets.
#[derive(Default)]
pub(super) struct DeclaredSecrets {
    pub(super) values: Vec<String>,
    /// One for each secret that cannot be masked.
    pub(super) warnings: Vec<String>,
}

/// One service can quote the secret of another, so the values are not kept by service.
pub(super) async fn read(compose: &Compose, model: &Value) -> Result<DeclaredSecrets, String> {
    let mut names = BTreeSet::new();
    for (_, service) in file::services(model) {
        for used in service["secrets"].as_array().into_iter().flatten() {
            names.extend(used["source"].as_str());
        }
    }
    let mut secrets = DeclaredSecrets::default();
    for name in names {
        let declared = &model["secrets"][name];
        if let Some(content) = declared["content"].as_str() {
            secrets.add(&unescaped(content));
        } else if let Some(variable) = declared["environment"].as_str() {
            secrets.add(&compose.variable(variable).await?);
        } else if let Some(path) = declared["file"].as_str() {
            secrets.add_file(name, &compose.directory.join(unescaped(path)));
        }
    }
    Ok(secrets)
}

impl DeclaredSecrets {
    fn add(&mut self, content: &str) {
        // A line such as `{` of a JSON file would be masked wherever a log has it.
        let lines = content
            .lines()
            .filter(|line| line.contains(char::is_alphanumeric));
        self.values.extend(lines.map(str::to_owned));
        // A program that reads a file of settings quotes a value without its name.
        self.values.extend(masking::secrets_of([("", content)]));
    }

    /// The container engine can mount a file that this user cannot read, so that is no error.
    fn add_file(&mut self, name: &str, path: &Path) {
        match read_file(path) {
            Ok(bytes) => {
                // A key store has no text that a log could quote.
                if !bytes.contains(&0) {
                    self.add(&String::from_utf8_lossy(&bytes));
                }
            }
            Err(error) => self.warnings.push(format!(
                "the secret `{name}` is not masked in the services' output, because {} cannot be \
                 read: {error}",
                path.display()
            )),
        }
    }
}

fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    // Opening a pipe could block forever.
    if !path.metadata()?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    files::read_up_to(File::open(path)?, FILE_BYTES_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_common::masking::Masker;

    #[test]
    fn the_content_of_a_file_is_masked_but_not_its_punctuation() {
        let folder = tempfile::tempdir().unwrap();
        let mut secrets = DeclaredSecrets::default();
        for (name, content) in [
            ("plain", "made-up-one\r\n"),
            ("json", "{\n  \"password\": \"made-up-two\"\n}\n"),
            ("store", "\0\nfailed\n"),
        ] {
            std::fs::write(folder.path().join(name), content).unwrap();
            secrets.add_file(name, &folder.path().join(name));
        }
        assert_eq!(
            Masker::new(&secrets.values).mask("{ failed for made-up-one and made-up-two }"),
            "{ failed for ******** and ******** }"
        );
        assert_eq!(secrets.warnings, [""; 0]);
    }

    #[test]
    fn a_file_that_cannot_be_read_is_reported() {
        let folder = tempfile::tempdir().unwrap();
        let mut secrets = DeclaredSecrets::default();
        secrets.add_file("db", folder.path());
        assert!(secrets.warnings[0].starts_with("the secret `db` is not masked"));
    }
}
