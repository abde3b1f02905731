//! Paths for a generated plan, which stay valid when the working directory moves as a whole, as it
//! does between two checkouts of a project.

use std::io;
use std::path::{Path, PathBuf};

/// The path of `target` from the directory `start`, which must exist. Both may be relative to the
/// working directory, and empty for that itself. It is absolute if one of them lies outside.
pub(super) fn path_from(start: &Path, target: &Path) -> io::Result<String> {
    let working = std::env::current_dir()?;
    let start = working.join(start).canonicalize()?;
    let target = PathBuf::from_iter(working.join(target).components());
    let path = match (start.strip_prefix(&working), target.strip_prefix(&working)) {
        (Ok(start), Ok(target)) => {
            PathBuf::from_iter(start.iter().map(|_| "..".as_ref()).chain(target))
        }
        _ => target,
    };
    path.into_os_string()
        .into_string()
        .map_err(|_| io::Error::other("the path is not UTF-8"))
}

#[test]
fn a_path_is_relative_only_within_the_working_directory() {
    let path = |start: &str, target: &str| path_from(start.as_ref(), target.as_ref()).unwrap();
    assert_eq!(path("", "./order.json"), "order.json");
    assert_eq!(path("src/cli", "data/order.json"), "../../data/order.json");
    assert_eq!(path("src/cli", ""), "../..");
    assert_eq!(path("", ""), "");
    assert_eq!(path("src", "/etc/order.json"), "/etc/order.json");
    assert_eq!(
        path("/", "order.json"),
        format!("{}/order.json", env!("CARGO_MANIFEST_DIR"))
    );
}
