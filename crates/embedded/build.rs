//! Lists the files that are compiled into the program, so that an installed binary needs no
//! checkout.

use std::path::{Path, PathBuf};
use std::{env, fs, io};

fn main() -> io::Result<()> {
    embed("plans.rs", &["plans"], "include_str", |path| {
        path.ends_with(".toml")
    })?;
    embed(
        "image_sources.rs",
        &["clients/java", "images/kafka"],
        "include_bytes",
        |_| true,
    )
}

/// Writes a slice of `(path, content)`, ordered by path.
fn embed(
    name: &str,
    folders: &[&str],
    include: &str,
    is_wanted: fn(&str) -> bool,
) -> io::Result<()> {
    let mut paths = Vec::new();
    for folder in folders {
        println!("cargo::rerun-if-changed={folder}");
        list(Path::new(folder), &mut paths)?;
    }
    paths.retain(|path| is_wanted(path));
    paths.sort();
    let entry = |path: &String| {
        format!("({path:?}, {include}!(concat!(env!(\"CARGO_MANIFEST_DIR\"), \"/\", {path:?}))),\n")
    };
    let out = PathBuf::from(
        env::var_os("OUT_DIR").ok_or_else(|| io::Error::other("OUT_DIR is not set"))?,
    );
    fs::write(
        out.join(name),
        format!("&[\n{}]\n", paths.iter().map(entry).collect::<String>()),
    )
}

fn list(folder: &Path, paths: &mut Vec<String>) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            list(&path, paths)?;
        } else if path.is_file() {
            paths.push(path.display().to_string());
        }
    }
    Ok(())
}
