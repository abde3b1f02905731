//! Checks that a page in `results/` is what its stored data gives. `make pages` writes the pages
//! instead.

use std::fs;
use std::path::{Path, PathBuf};

pub(crate) fn published(name: &str) -> PathBuf {
    // The tests of the root package and of a crate below it include this file.
    let mut folders = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    let root = folders.find(|folder| folder.join("Cargo.lock").exists());
    root.expect("it is a checkout").join("results").join(name)
}

pub(crate) fn assert_current(path: &Path, generated: &str) {
    if std::env::var_os("CHAOS_WRITE_PAGES").is_some() {
        fs::write(path, generated).expect("the page can be written");
    }
    let stored = fs::read_to_string(path).expect("the page exists");
    let first = stored
        .lines()
        .zip(generated.lines())
        .find(|(stored, generated)| stored != generated);
    assert!(
        stored == generated,
        "{} does not match its data; run `make pages`\n{first:#?}",
        path.display()
    );
}
