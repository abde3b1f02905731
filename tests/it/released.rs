//! The plans and results that the releases `d360d67` and `0c850cb` wrote (`tests/data/released`) keep their meaning. No cluster is needed.

mod collections;
mod comparison;
mod format;
mod plans;
mod reports;
mod runs;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use serde_json::Value;
use tempfile::TempDir;

use crate::program::{chaos, text};

/// Unpacks an archive's only folder into a temporary one.
pub(crate) fn unpack(name: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let archive = format!("{}/tests/data/released/{name}.tar.xz", env!("CARGO_MANIFEST_DIR"));
    let output = Command::new("tar").args(["-xJf", &archive, "--strip-components=1"]).current_dir(&folder).output().unwrap();
    assert!(output.status.success(), "cannot unpack {archive}: {}", text(&output));
    folder
}

/// Runs `chaos` in a folder, without a container engine, so that a regression cannot start a cluster.
fn chaos_in(folder: &Path, arguments: &[&str]) -> Output {
    chaos(arguments).current_dir(folder).env("DOCKER_HOST", format!("unix://{}/none.sock", folder.display())).output().unwrap()
}

fn printed_json(folder: &Path, arguments: &[&str]) -> Value {
    let output = chaos_in(folder, arguments);
    assert_eq!(output.status.code(), Some(0), "{arguments:?}: {}", text(&output));
    serde_json::from_slice(&output.stdout).unwrap()
}

fn read_json(path: &Path) -> Value {
    serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
}

/// Every file below a folder, with its content.
fn files(path: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    if path.is_file() {
        return BTreeMap::from([(path.to_owned(), fs::read(path).unwrap())]);
    }
    fs::read_dir(path).unwrap().flat_map(|entry| files(&entry.unwrap().path())).collect()
}

/// Released notes that no longer apply, with their replacements.
const REWORDED: [(&str, &str); 2] =
    [(" An idle application is not stalled.", ""), ("records that were written without an acknowledgement", "records that may be copies")];

/// Asserts that `found` is the content of a stored file. A failure shows the first line that differs.
#[track_caller]
fn assert_stored(what: &str, stored: &Path, found: impl AsRef<[u8]>) {
    let stored = fs::read_to_string(stored).unwrap_or_else(|error| panic!("{what} is not stored: {error}"));
    let stored = REWORDED.iter().fold(stored, |text, (old, new)| text.replace(old, new));
    let found = str::from_utf8(found.as_ref()).unwrap();
    let mut found_lines = found.split_inclusive('\n');
    for (index, line) in stored.split_inclusive('\n').enumerate() {
        assert_eq!(found_lines.next(), Some(line), "{what}, line {}: the left is new, the right is stored", index + 1);
    }
    assert_eq!(found_lines.next(), None, "{what} has more lines than the stored file");
}

/// Asserts that `found` has every field of `stored` with the same value; it may have more fields.
///
/// A field whose path ends with an entry of `unpinned` need only exist. Integers are exact. Fractions agree to eight digits, because
/// their last bits depend on the math library.
fn assert_superset(path: &str, stored: &Value, found: &Value, unpinned: &[&str]) {
    match (stored, found) {
        _ if unpinned.iter().any(|end| path.ends_with(&format!("/{end}"))) => {}
        (Value::Object(stored), Value::Object(found)) => {
            for (key, value) in stored {
                let path = format!("{path}/{key}");
                assert_superset(&path, value, found.get(key).unwrap_or_else(|| panic!("{path} is missing")), unpinned);
            }
        }
        (Value::Array(stored), Value::Array(found)) => {
            assert_eq!(found.len(), stored.len(), "length of {path}");
            for (index, (stored, found)) in stored.iter().zip(found).enumerate() {
                assert_superset(&format!("{path}/{index}"), stored, found, unpinned);
            }
        }
        _ if stored.is_f64() && found.is_f64() => {
            let stored = stored.as_f64().unwrap();
            let found = found.as_f64().unwrap();
            assert!((found - stored).abs() <= stored.abs() * 1e-8, "{path} is {found}, was {stored}");
        }
        _ => assert_eq!(found, stored, "{path}"),
    }
}
