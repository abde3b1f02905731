//! The `$ ` lines of the documents' `console` blocks, and the output shown below them.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use crate::program::text;

/// How a documented command is tested.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Rule<'a> {
    /// Always run.
    Cheap,
    /// Run by `make test-full`.
    Brokers,
    /// Run against the cluster of the live trace test.
    Trace,
    /// `make TARGET`: only checked to exist.
    MakeTarget(&'a str),
    /// Not run from within a test.
    Skip,
    /// No rule matches the command.
    None,
}

pub(crate) fn rule_of(command: &str) -> Rule<'_> {
    let words: Vec<&str> = command.split_whitespace().collect();
    match words[..] {
        ["chaos", ..] if words.contains(&"--help") => Rule::Cheap,
        ["chaos", "run", ..] if words.contains(&"--dry-run") => Rule::Cheap,
        ["chaos", "trace", ..] => Rule::Trace,
        ["chaos", "compare", ..] if words.contains(&"--dry-run") => Rule::Cheap,
        [
            "chaos",
            "run" | "bench" | "compare" | "capacity" | "cluster" | "doctor" | "clean" | "report",
            ..,
        ] => Rule::Brokers,
        ["chaos", ..] => Rule::Cheap,
        ["make", target, ..] => Rule::MakeTarget(target),
        ["cargo", ..] => Rule::Skip,
        _ => Rule::None,
    }
}

/// A documented command.
#[derive(Debug)]
pub(crate) struct Example {
    pub(crate) command: String,
    /// Empty if the document shows none.
    pub(crate) output: String,
}

impl Example {
    pub(crate) fn rule(&self) -> Rule<'_> {
        rule_of(&self.command)
    }

    /// Runs it with the built `chaos` on the path. It must exit with 0 and print what the document
    /// shows.
    pub(crate) fn run(&self, folder: &Path) -> Output {
        let chaos = Path::new(env!("CARGO_BIN_EXE_chaos"));
        let path = format!(
            "{}:{}",
            chaos.parent().unwrap().display(),
            std::env::var("PATH").unwrap()
        );
        let output = Command::new("sh")
            .args(["-c", &self.command])
            .current_dir(folder)
            .env("PATH", path)
            .output()
            .unwrap();
        assert!(
            output.status.success(),
            "{}: {}\n{}",
            self.command,
            output.status,
            text(&output)
        );
        if !self.output.is_empty() {
            assert_eq!(text(&output), self.output, "{}", self.command);
        }
        output
    }
}

/// Visits every example in order, with a folder that holds the shipped plans. Returns how many
/// `check` accepted.
pub(crate) fn for_each(check: impl Fn(&mut Example, &Path) -> bool) -> usize {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut checked = 0;
    for document in documents(root) {
        eprintln!("{}", document.display());
        // One folder per document, because two documents may create files with the same name.
        let folder = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink(root.join("plans"), folder.path().join("plans")).unwrap();
        for mut example in parse(&fs::read_to_string(&document).unwrap()) {
            checked += usize::from(check(&mut example, folder.path()));
        }
    }
    checked
}

/// Every document that may show commands.
pub(crate) fn documents(root: &Path) -> Vec<PathBuf> {
    let mut found =
        Vec::from(["README.md", "CHANGELOG.md", "CONTRIBUTING.md"].map(|name| root.join(name)));
    let pages = ["docs", "docs/reference"]
        .into_iter()
        .flat_map(|folder| fs::read_dir(root.join(folder)).unwrap())
        .map(|entry| entry.unwrap().path());
    found.extend(pages.filter(|page| page.extension().is_some_and(|extension| extension == "md")));
    found
}

/// The examples of a text. A command that ends with a backslash continues on the next line.
pub(crate) fn parse(text: &str) -> Vec<Example> {
    let mut inside = false;
    let mut continues = false;
    let mut found: Vec<Example> = Vec::new();
    for line in text.lines() {
        if line.starts_with("```") {
            inside = line == "```console";
        } else if let Some(command) = line.strip_prefix("$ ")
            && inside
        {
            found.push(Example {
                command: command.trim_end_matches('\\').to_owned(),
                output: String::new(),
            });
        } else if let Some(example) = found.last_mut()
            && inside
        {
            if continues {
                example
                    .command
                    .push_str(line.trim_start().trim_end_matches('\\'));
            } else {
                example.output.extend([line, "\n"]);
            }
        }
        continues = inside && line.ends_with('\\');
    }
    found
}
