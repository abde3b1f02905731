//! Runs the documented commands that need no cluster. `tests/live` runs the others.

mod examples;
mod excerpts;

use std::fs;
use std::path::Path;

use self::examples::{Rule, rule_of};

#[test]
fn commands_in_documents_work() {
    let makefile = include_str!("../../Makefile");
    let ran = examples::for_each(|example, folder| {
        match example.rule() {
            Rule::Cheap => drop(example.run(folder)),
            Rule::MakeTarget(target) => assert!(
                makefile.contains(&format!("\n{target}:")),
                "{}: no such target",
                example.command
            ),
            Rule::Brokers | Rule::Trace | Rule::Skip => return false,
            Rule::None => panic!("{}: no rule says whether to run it", example.command),
        }
        true
    });
    assert!(ran > 0, "no commands found: the search is broken");
}

/// The anchor that GitHub gives a heading.
fn anchor(heading: &str) -> String {
    heading
        .trim_start_matches('#')
        .trim()
        .to_lowercase()
        .replace(' ', "-")
        .replace(|c: char| !c.is_alphanumeric() && !"-_".contains(c), "")
}

/// A file that Git ignores is missing from a clone.
fn is_ignored(file: &Path) -> bool {
    let mut git = std::process::Command::new("git");
    git.args(["check-ignore", "--quiet"])
        .arg(file)
        .current_dir(env!("CARGO_MANIFEST_DIR"));
    git.output().is_ok_and(|output| output.status.success())
}

#[test]
fn links_lead_to_existing_files_and_headings() {
    let mut broken = Vec::new();
    for document in examples::documents(Path::new(env!("CARGO_MANIFEST_DIR"))) {
        let text = fs::read_to_string(&document).unwrap();
        for link in text
            .split("](")
            .skip(1)
            .filter_map(|rest| rest.split(')').next())
            .filter(|link| !link.contains("://"))
        {
            let (file, fragment) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() {
                document.clone()
            } else {
                document.parent().unwrap().join(file)
            };
            let has_heading = |page: String| {
                page.lines()
                    .any(|line| line.starts_with('#') && anchor(line) == fragment)
            };
            let exists = if fragment.is_empty() {
                target.exists()
            } else {
                fs::read_to_string(&target).is_ok_and(has_heading)
            };
            if !exists || is_ignored(&target) {
                broken.push(format!("{}: {link}", document.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
}

/// A file of the reader's own is a word in capitals, such as `FILE`.
#[test]
fn the_files_in_commands_exist() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut missing = Vec::new();
    for document in examples::documents(root) {
        let text = fs::read_to_string(&document).unwrap();
        let blocks = text
            .split("```sh\n")
            .skip(1)
            .filter_map(|rest| rest.split("```").next());
        let is_file = |word: &&str| {
            [".toml", ".py", ".json", ".jar", ".yaml", ".properties"]
                .iter()
                .any(|end| word.ends_with(end))
        };
        let files = blocks
            .flat_map(|block| block.split([' ', '\n', '=']))
            .filter(is_file);
        // `examples/build` fills that directory.
        let absent =
            files.filter(|file| !file.starts_with("examples/out/") && !root.join(file).exists());
        missing.extend(absent.map(|file| format!("{}: {file}", document.display())));
    }
    assert!(missing.is_empty(), "{missing:#?}");
}

#[test]
fn console_blocks_are_found() {
    let text = "$ no\n```console\n$ chaos plan list\noutput\n$ make \\\n  demo\n```\n$ \
                no\n```sh\n$ no\n```\n";
    let found: Vec<_> = examples::parse(text)
        .into_iter()
        .map(|example| [example.command, example.output])
        .collect();
    assert_eq!(found, [["chaos plan list", "output\n"], ["make demo", ""]]);
    assert_eq!(rule_of("make demo"), Rule::MakeTarget("demo"));
    assert_eq!(rule_of("chaos run --help"), Rule::Cheap);
    assert_eq!(rule_of("chaos run x.toml"), Rule::Brokers);
    assert_eq!(rule_of("chaos run --dry-run x.toml"), Rule::Cheap);
    assert_eq!(rule_of("chaos trace --bootstrap x:1"), Rule::Trace);
    assert_eq!(
        rule_of("chaos compare x.toml --vary seed=1,2"),
        Rule::Brokers
    );
    assert_eq!(
        rule_of("chaos compare x.toml --vary seed=1,2 --dry-run"),
        Rule::Cheap
    );
    assert_eq!(rule_of("rm -r x"), Rule::None);
}
