//! An example of a summary consists of lines of the summary of a stored run, which a comment before
//! it names.

use std::fs;
use std::path::Path;

use crate::figures::with_histories;
use crate::program::{chaos, text};

const MARK: &str = "<!-- The summary of ";

/// `source` is a directory, or the path of an archive or of compressed events without its ending.
fn summary(root: &Path, source: &str) -> String {
    let name = source.trim_start_matches("tests/data/");
    let events = [
        root.join(source).join("facts.jsonl.gz"),
        root.join(format!("{source}.jsonl.gz")),
    ]
    .into_iter()
    .find(|path| path.exists());
    let folder = events.map_or_else(
        || with_histories(name),
        |events| {
            let folder = tempfile::tempdir().unwrap();
            fs::copy(events, folder.path().join("facts.jsonl.gz")).unwrap();
            folder
        },
    );
    text(
        &chaos(&["report", "--no-html"])
            .arg(folder.path())
            .output()
            .unwrap(),
    )
}

#[test]
fn each_example_of_a_summary_is_from_a_stored_run() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let pages = crate::released::files(&root.join("docs"))
        .into_keys()
        .filter(|path| path.extension().is_some_and(|end| end == "md"));
    let mut count = 0;
    for page in pages.chain([root.join("README.md")]) {
        let content = fs::read_to_string(&page).unwrap();
        let parts = Vec::from_iter(content.split("```text\n"));
        for (before, block) in parts.iter().zip(&parts[1..]) {
            let block = block.split("```").next().unwrap();
            let has_verdict = ["  PASS", "  FAIL", "  HANG"]
                .iter()
                .any(|verdict| block.lines().next().unwrap().contains(verdict));
            let source = before
                .trim_end()
                .lines()
                .next_back()
                .and_then(|line| line.strip_prefix(MARK)?.strip_suffix(" -->"));
            let Some(source) = source else {
                // A hunt, a suite and a comparison have verdicts too.
                assert!(
                    !has_verdict || !block.contains("\nRecords  "),
                    "{}: name the run of\n{block}",
                    page.display()
                );
                continue;
            };
            let summary = summary(root, source);
            let mut lines = summary.lines();
            for line in block.lines().filter(|line| !line.is_empty()) {
                assert!(
                    lines.any(|printed| printed == line),
                    "{}: `{line}` is not in\n{summary}",
                    page.display()
                );
            }
            count += 1;
        }
    }
    assert!(count >= 7, "{count}");
}
