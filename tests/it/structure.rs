//! The rules about the source that Cargo and the compiler cannot enforce. They read it as text, with
//! comments and literals blanked.

mod cycles;
mod paths;

use std::collections::{BTreeSet, HashMap, HashSet};
use std::fs;
use std::path::{Path, PathBuf};

use self::paths::{code_of, paths_of};

/// A module, and the modules of its crate that it may not use. Cargo orders only whole crates.
const FORBIDDEN: [(&str, &[&str]); 12] = [
    (
        "crates/kafka/src/wire",
        &[
            "event",
            "core",
            "net",
            "admin",
            "proxy",
            "raft",
            "zookeeper",
        ],
    ),
    (
        "crates/kafka/src/core",
        &["net", "admin", "proxy", "raft", "zookeeper"],
    ),
    (
        "crates/kafka/src/net",
        &["admin", "proxy", "raft", "zookeeper"],
    ),
    (
        "crates/kafka/src/admin",
        &["core", "proxy", "raft", "zookeeper"],
    ),
    (
        "crates/kafka/src/proxy",
        &["event", "core", "net", "admin", "raft", "zookeeper"],
    ),
    ("crates/kafka/src/raft", &["core", "proxy", "zookeeper"]),
    ("crates/config/src/grammar", &["properties"]),
    (
        "crates/analysis/src/explanation",
        &["evidence", "layers", "incident"],
    ),
    ("crates/analysis/src/evidence", &["layers", "incident"]),
    ("crates/analysis/src/layers", &["incident"]),
    ("src/ui", &["run", "cli"]),
    ("src/run", &["cli"]),
];

#[test]
fn the_modules_of_a_crate_import_in_one_direction() {
    let files = files(&["crates", "src"]);
    let mut violations = Vec::new();
    for (module, forbidden) in FORBIDDEN {
        let mut members = files
            .iter()
            .filter(|(file, _)| file.with_extension("").starts_with(module) && !is_test(file))
            .peekable();
        assert!(members.peek().is_some(), "there is no module {module}");
        for (file, text) in members {
            for path in imports_from(forbidden, text) {
                violations.push(format!("{} uses {path}", file.display()));
            }
        }
    }
    assert_eq!(violations, [""; 0]);
}

/// The proxy must see what a client sees, and not a view that the built-in producer keeps.
#[test]
fn the_wire_and_the_proxy_do_not_use_the_metadata_of_the_producer() {
    let files = files(&["crates/kafka/src/wire", "crates/kafka/src/proxy"]);
    assert!(!files.is_empty());
    for (file, text) in &files {
        assert!(!text.contains("chaos_metadata"), "{}", file.display());
    }
}

fn imports_from(modules: &[&str], text: &str) -> Vec<String> {
    let mut paths = paths_of(&code_of(text));
    paths.retain(|path| {
        modules
            .iter()
            .any(|module| path.split("::").next() == Some(module))
    });
    paths
}

#[test]
fn imports_are_found_in_code_and_nowhere_else() {
    let rows: [(&str, &[&str]); 7] = [
        ("use crate::run::Run;", &["run::Run"]),
        ("use crate::runner::Run;", &[]),
        (
            "use crate::{ui::Style, run::{Run, stop as end}};",
            &["run::Run", "run::stop"],
        ),
        ("fn f() { crate::run::start(); }", &["run::start"]),
        (
            "// crate::run\n/* use crate::run; */ fn f() -> &'static str { \"crate::run::x\" }",
            &[],
        ),
        ("const C: char = '\"'; use crate::run::X;", &["run::X"]),
        ("fn f<'a>(x: &'a str) { let _ = r#\"crate::run\"#; }", &[]),
    ];
    for (text, expected) in rows {
        assert_eq!(imports_from(&["run"], text), expected, "{text}");
    }
}

/// The compiler finds dead code only among the items that are not `pub`. It also reports a `pub` type
/// that no other crate can reach.
#[test]
fn a_public_function_constant_or_module_is_named_outside_its_crate() {
    let files = files(&[
        "crates",
        "src",
        "tests",
        "tools",
        "benches",
        "fuzz/fuzz_targets",
    ]);
    assert_eq!(needlessly_public(&files), [""; 0]);
}

#[test]
fn a_use_in_its_own_crate_does_not_justify_a_public_item() {
    let library = "pub const fn used() {}\npub async fn inner() {}\npub const UNUSED: u8 = 0;\n\
                   pub(crate) fn private() {}\n// pub fn removed() {}";
    let files = [
        ("crates/a/src/lib.rs", library),
        ("crates/a/src/more.rs", "fn f() { crate::inner(); }"),
        ("src/main.rs", "fn main() { a::used(); }"),
    ]
    .map(|(file, text)| (PathBuf::from(file), text.to_owned()));
    assert_eq!(
        needlessly_public(&files),
        ["crates/a/src/lib.rs: inner", "crates/a/src/lib.rs: UNUSED"]
    );
}

fn needlessly_public(files: &[(PathBuf, String)]) -> Vec<String> {
    // Literals count, because serde's attributes name functions in them.
    let mut users: HashMap<&str, HashSet<Option<&Path>>> = HashMap::new();
    for (file, text) in files {
        let user = crate_of(file);
        for word in words(text).collect::<HashSet<_>>() {
            users.entry(word).or_default().insert(user);
        }
    }
    let mut found = Vec::new();
    for (file, text) in files.iter().filter(|(file, _)| crate_of(file).is_some()) {
        for name in text.lines().filter_map(public_name) {
            if users[name].len() == 1 {
                found.push(format!("{}: {name}", file.display()));
            }
        }
    }
    found
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_alphanumeric() && letter != '_')
        .filter(|word| !word.is_empty())
}

/// The folder of the library that holds the file. `None` for a test, a benchmark or a tool.
fn crate_of(file: &Path) -> Option<&Path> {
    file.ancestors()
        .filter(|folder| folder.ends_with("src"))
        .last()
}

/// The public function, constant or module that the line declares.
fn public_name(line: &str) -> Option<&str> {
    const KEYWORDS: [&str; 5] = ["async", "const", "fn", "mod", "static"];
    let mut words = words(line.trim_start().strip_prefix("pub ")?);
    if !KEYWORDS.contains(&words.next()?) {
        return None;
    }
    words.find(|word| !KEYWORDS.contains(word))
}

fn is_test(file: &Path) -> bool {
    let path = file.with_extension("");
    path.iter().any(|part| part == "tests") || path.to_string_lossy().ends_with("_tests")
}

#[test]
fn only_the_clock_reads_time() {
    let mut readers = Vec::new();
    for (file, text) in files(&["crates", "src"]) {
        let code = code_of(&text);
        if code.contains("Instant::now") || code.contains("SystemTime::now") {
            readers.push(file);
        }
    }
    assert_eq!(readers, [Path::new("crates/common/src/clock.rs")]);
}

/// `chaos clean` finds only those of that module. A file without a name ends with its process.
#[test]
fn only_one_module_creates_temporary_files_with_a_name() {
    let exempt = [
        "crates/cluster/src/temporary.rs",
        "crates/cluster/src/fake.rs",
    ]
    .map(Path::new);
    let creators: Vec<_> = files(&["crates", "src"])
        .into_iter()
        .filter(|(file, _)| !is_test(file) && !exempt.contains(&file.as_path()))
        .filter(|(_, text)| {
            let product = text
                .split_once("\nmod tests {")
                .map_or(text.as_str(), |(product, _)| product);
            let code = code_of(product)
                .replace("tempfile::tempfile()", "")
                .replace("temp_dir().display()", "");
            code.contains("tempfile::") || code.contains("temp_dir")
        })
        .map(|(file, _)| file.display().to_string())
        .collect();
    assert!(
        creators.is_empty(),
        "use chaos_cluster::temporary in {creators:?}"
    );
}

#[test]
fn every_cause_has_its_own_colour() {
    let (_, variants) = include_str!("../../crates/causes/src/cause.rs")
        .split_once("enum Cause {")
        .unwrap();
    let variants = code_of(variants.split_once('}').unwrap().0)
        .replace("#[default]", "")
        .to_lowercase();
    // `None` and `Unknown` keep the neutral grey of `.cause`.
    let causes: BTreeSet<String> = variants
        .split(',')
        .map(str::trim)
        .filter(|name| !["", "none", "unknown"].contains(name))
        .map(str::to_owned)
        .collect();
    let styles = include_str!("../../crates/report/src/html/assets/overview.css").lines();
    let rules: Vec<(&str, &str)> = styles
        .filter_map(|line| line.strip_prefix(".cause-")?.split_once(" { background: "))
        .collect();
    assert_eq!(
        causes,
        rules
            .iter()
            .map(|(code, _)| code.replace('_', ""))
            .collect()
    );
    assert_eq!(
        rules
            .iter()
            .map(|(_, colour)| colour)
            .collect::<BTreeSet<_>>()
            .len(),
        causes.len(),
        "two causes share a colour"
    );
}

/// Every Rust file in these folders of the repository, with its relative path.
fn files(folders: &[&str]) -> Vec<(PathBuf, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut folders = Vec::from_iter(folders.iter().map(|folder| root.join(folder)));
    let mut files = Vec::new();
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                files.push((
                    path.strip_prefix(root).unwrap().to_owned(),
                    fs::read_to_string(&path).unwrap(),
                ));
            }
        }
    }
    files.sort();
    files
}
