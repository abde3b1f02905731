//! Enforces the import rules: reads every file in `src/` and fails on a module dependency that the
//! table does not allow.
//!
//! Paths are found in the text with comments and string literals blanked: `use crate::...` with its
//! groups, and `crate::x::...` in code. A chain of `super::` that leaves the module is rejected,
//! because it would hide a dependency.

mod paths;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use self::paths::{code_of, paths_of};

/// Modules that every module may use.
const COMMON: [&str; 12] = [
    "bounded",
    "clock",
    "ids",
    "digits",
    "files",
    "subprocess",
    "gzip",
    "masking",
    "ordering",
    "retry",
    "sorted_map",
    "varint",
];

/// Module -> paths that it may use besides its own and [`COMMON`]. An entry allows everything below
/// it. A module uses only earlier ones.
const ALLOWED: [(&str, &[&str]); 38] = [
    ("bounded", &[]),
    ("clock", &[]),
    ("ids", &[]),
    ("digits", &[]),
    ("files", &[]),
    ("subprocess", &[]),
    ("gzip", &[]),
    ("masking", &[]),
    ("ordering", &[]),
    ("retry", &[]),
    ("sorted_map", &[]),
    ("varint", &[]),
    ("confinement", &[]),
    ("kafka", &[]),
    ("model", &[]),
    ("record", &["kafka::wire::error", "kafka::wire::names"]),
    ("grammar", &["model"]),
    ("properties", &["grammar", "model"]),
    (
        "load",
        &[
            "model",
            "kafka::wire::headers",
            "kafka::wire::log",
            "kafka::wire::step_marker",
        ],
    ),
    ("cluster", &["confinement", "kafka", "model"]),
    ("audit", &["kafka", "load", "model", "record"]),
    (
        "judge",
        &[
            "model",
            "record",
            "kafka::admin::GroupView",
            "kafka::proxy",
            "kafka::wire",
            "audit::apps",
            "audit::flow",
            "audit::service",
        ],
    ),
    ("probe", &["kafka", "properties::server_config", "record"]),
    (
        "member",
        &[
            "cluster",
            "load::payload",
            "model",
            "record::evidence",
            "record::groups",
        ],
    ),
    (
        "fault",
        &[
            "cluster",
            "kafka::admin",
            "model",
            "record::steps",
            "audit::Ledger",
            "member::control",
        ],
    ),
    (
        "step",
        &[
            "model",
            "grammar",
            "properties",
            "fault",
            "cluster",
            "record::steps",
            "record::unapplied",
            "kafka::admin",
            "kafka::proxy",
            "kafka::wire::names",
            "kafka::zookeeper",
            "member::control",
        ],
    ),
    (
        "plan",
        &[
            "model",
            "grammar",
            "properties",
            "step",
            "fault::operation",
            "record::steps",
            "cluster::runtime::Capability",
            "kafka::properties",
            "kafka::proxy::errors",
            "kafka::wire::error",
            "kafka::wire::names",
        ],
    ),
    (
        "engine",
        &[
            "audit",
            "judge",
            "kafka",
            "load",
            "record",
            "model",
            "properties",
            "plan::Scenario",
            "cluster",
            "confinement",
            "member",
        ],
    ),
    (
        "worker",
        &[
            "audit",
            "judge::Ending",
            "cluster",
            "engine",
            "kafka",
            "load::content",
            "member",
            "model",
            "plan",
            "record",
        ],
    ),
    (
        "analyze",
        &[
            "properties::server_config",
            "judge",
            "record",
            "model",
            "plan::command",
            "plan::read",
            "plan::vary",
            "plan::Scenario",
            "kafka::wire::error",
            "kafka::wire::names",
        ],
    ),
    (
        "hunt",
        &[
            "analyze",
            "judge",
            "record",
            "model",
            "kafka::proxy::errors",
            "plan::suite",
        ],
    ),
    (
        "report",
        &[
            "analyze",
            "hunt",
            "record",
            "model::secret",
            "model::suite",
            "judge",
        ],
    ),
    ("ui", &["analyze"]),
    (
        "run",
        &[
            "audit",
            "model",
            "properties",
            "plan",
            "step",
            "cluster",
            "fault",
            "kafka",
            "load",
            "engine",
            "judge",
            "probe",
            "record",
            "analyze",
            "hunt",
            "report",
            "ui",
            "member::control",
            "member::heartbeat",
            "worker",
        ],
    ),
    (
        "cli",
        &[
            "run",
            "model",
            "grammar",
            "plan",
            "step::plan_state::release",
            "fault::operation",
            "analyze",
            "hunt",
            "report",
            "ui",
            "cluster",
            "probe",
            "kafka",
            "member",
            "confinement::reaper",
            "worker",
            "record::run::low_opt_level",
        ],
    ),
    ("main", &["cli"]),
    ("lib", &[]),
    ("docs", &[]),
];

/// The same rules inside `kafka`: `wire` depends on nothing, and `core` uses no sockets.
const ALLOWED_IN_KAFKA: [(&str, &[&str]); 11] = [
    ("wire", &[]),
    ("properties", &[]),
    ("event", &["wire"]),
    ("metadata", &["wire"]),
    ("core", &["wire", "event", "metadata"]),
    ("net", &["wire", "event", "metadata", "core", "properties"]),
    ("admin", &["wire", "metadata", "net"]),
    ("proxy", &["wire"]),
    ("raft", &["wire", "net", "admin"]),
    ("zookeeper", &["raft"]),
    (
        "mod",
        &[
            "wire", "event", "metadata", "core", "net", "admin", "proxy", "raft",
        ],
    ),
];

#[test]
fn modules_import_only_what_the_table_allows() {
    let mut violations = Vec::new();
    let files = sources();
    assert!(
        files.len() > 20,
        "only {} files found: the walk is broken",
        files.len()
    );
    for (file, text) in &files {
        violations.extend(check(file, text));
    }
    assert!(
        violations.is_empty(),
        "imports that docs/architecture.md does not allow:\n{}",
        violations.join("\n")
    );
}

#[test]
fn the_diagnosis_imports_in_one_direction() {
    let order = ["explanation", "evidence", "layers", "incident"];
    let mut checked = 0;
    for (file, text) in sources().iter().filter(|(file, _)| !is_test(file)) {
        let Some(position) = order
            .iter()
            .position(|name| file.starts_with(format!("analyze/{name}")))
        else {
            continue;
        };
        checked += 1;
        for path in paths_of(&code_of(text), false) {
            let is_upward = order[position + 1..]
                .iter()
                .any(|later| is_below(&path, &format!("analyze::{later}")));
            assert!(!is_upward, "{} uses {path}", file.display());
        }
    }
    assert!(checked > order.len());
}

/// With the first test, this rejects every cycle.
#[test]
fn the_table_is_a_stack_of_layers() {
    assert_eq!(upward_edges(&ALLOWED), Vec::<String>::new());
    assert_eq!(
        upward_edges(&[("a", &["c::X"]), ("b", &["a"]), ("c", &["b"])]),
        ["a uses c::X"]
    );
}

fn upward_edges(table: &[(&str, &[&str])]) -> Vec<String> {
    let mut edges = Vec::new();
    for (at, (module, allowed)) in table.iter().enumerate() {
        let is_lower = |path: &str| table[..at].iter().any(|(lower, _)| is_below(path, lower));
        edges.extend(
            allowed
                .iter()
                .filter(|path| !is_lower(path))
                .map(|path| format!("{module} uses {path}")),
        );
    }
    edges
}

fn is_test(file: &Path) -> bool {
    file.with_extension("").iter().any(|part| part == "tests")
}

#[test]
fn only_the_clock_reads_time() {
    let readers: Vec<_> = sources()
        .into_iter()
        .filter(|(file, _)| file != Path::new("clock.rs"))
        .filter(|(_, text)| {
            let code = code_of(text);
            code.contains("Instant::now") || code.contains("SystemTime::now")
        })
        .map(|(file, _)| file.display().to_string())
        .collect();
    assert!(
        readers.is_empty(),
        "only clock.rs may read time, not {readers:?}"
    );
}

/// `chaos clean` finds only those of that module. A file without a name ends with its process.
#[test]
fn only_one_module_creates_temporary_files_with_a_name() {
    let exempt = ["cluster/temporary.rs", "cluster/fake.rs"].map(Path::new);
    let creators: Vec<_> = sources()
        .into_iter()
        .filter(|(file, _)| {
            !is_test(file)
                && !file.to_string_lossy().ends_with("_tests.rs")
                && !exempt.contains(&file.as_path())
        })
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
        "use cluster::temporary in {creators:?}"
    );
}

#[test]
fn every_cause_has_its_own_colour() {
    let (_, variants) = include_str!("../../src/judge/cause.rs")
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
    let styles = include_str!("../../src/report/html/assets/overview.css").lines();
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

/// Tests the checker itself. Each row has a file, its text, and the violations that must be
/// reported.
#[test]
fn the_checker_sees_bad_edges() {
    let rows: [(&str, &str, &[&str]); 15] = [
        (
            "kafka/net/driver.rs",
            "use crate::plan::Scenario;",
            &["plan::Scenario"],
        ),
        (
            "kafka/core/sender.rs",
            "use crate::kafka::net::Driver;",
            &["kafka::net::Driver"],
        ),
        (
            "kafka/core/sender.rs",
            "use crate::kafka::wire::Frame; use crate::clock::Moment;",
            &[],
        ),
        (
            "plan/check.rs",
            "use crate::{ids::BrokerId, cluster::{Node, docker}};",
            &["cluster::Node", "cluster::docker"],
        ),
        (
            "ui/screen.rs",
            "fn f() { crate::record::event::Phase::Drain; }",
            &["record::event::Phase::Drain"],
        ),
        (
            "ui/screen.rs",
            "// crate::record::event\n/* use crate::run; */ fn f() -> &'static str { \
             \"crate::run::x\" }",
            &[],
        ),
        (
            "ui/screen.rs",
            "const C: char = '\"'; use crate::run::X;",
            &["run::X"],
        ),
        (
            "ui/screen.rs",
            "fn f<'a>(x: &'a str) { let _ = r#\"crate::run\"#; }",
            &[],
        ),
        (
            "fault/kill.rs",
            "use crate::kafka::wire::error::ErrorCode;",
            &["kafka::wire::error::ErrorCode"],
        ),
        (
            "fault/kill.rs",
            "use crate::kafka::admin::Admin; use crate::model::Target;",
            &[],
        ),
        ("fault/kill.rs", "use crate::plan::read;", &["plan::read"]),
        (
            "fault/kill.rs",
            "use super::super::record::event;",
            &["super::super"],
        ),
        (
            "plan/grammar/steps.rs",
            "use super::super::units::Rate;",
            &[],
        ),
        (
            "load/mod.rs",
            "use super::engine::Engine;",
            &["engine::Engine"],
        ),
        ("main.rs", "use kafka_chaos::run::Run;", &["run::Run"]),
    ];
    for (file, text, expected) in rows {
        let found = check(Path::new(file), text);
        assert_eq!(found.len(), expected.len(), "{file}: {text}: {found:?}");
        for path in expected {
            assert!(
                found.iter().any(|violation| violation.contains(path)),
                "{file}: {path} not named in {found:?}"
            );
        }
    }
}

#[test]
fn an_unknown_module_is_a_violation() {
    let found = check(Path::new("sideways/mod.rs"), "use crate::ids::BrokerId;");
    assert_eq!(found.len(), 1, "{found:?}");
}

/// Every Rust file in `src/`, with its relative path.
fn sources() -> Vec<(PathBuf, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut folders = vec![root.clone()];
    let mut files = Vec::new();
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                files.push((
                    path.strip_prefix(&root).unwrap().to_owned(),
                    fs::read_to_string(&path).unwrap(),
                ));
            }
        }
    }
    files.sort();
    files
}

/// Describes the violations in one file.
fn check(file: &Path, text: &str) -> Vec<String> {
    let parts: Vec<String> = file
        .with_extension("")
        .iter()
        .map(|part| part.to_string_lossy().into_owned())
        .collect();
    let module = parts[0].as_str();
    let Some((_, allowed)) = ALLOWED.iter().find(|(name, _)| *name == module) else {
        return vec![format!(
            "{}: module `{module}` is not in the table",
            file.display()
        )];
    };
    let code = code_of(text);
    let mut violations = Vec::new();
    let depth = parts.iter().filter(|part| *part != "mod").count();
    let supers = longest_super_chain(&code);
    if supers > 1 && supers >= depth {
        violations.push(format!(
            "{}: super::super:: leaves the module: write crate::...",
            file.display()
        ));
    }
    let at_top = depth == 1;
    for path in paths_of(&code, at_top) {
        let (first, rest) = path.split_once("::").unwrap_or((&path, ""));
        if first == module && module == "kafka" {
            let inside = parts.get(1).map_or("mod", String::as_str);
            let inside_allowed = ALLOWED_IN_KAFKA
                .iter()
                .find(|(name, _)| *name == inside)
                .map(|(_, allowed)| *allowed);
            let target = rest.split("::").next().unwrap_or("");
            if target != inside && !inside_allowed.is_some_and(|allowed| allowed.contains(&target))
            {
                violations.push(format!("{}: {inside} uses {path}", file.display()));
            }
        } else if first != module
            && !COMMON.contains(&first)
            && !allowed.iter().any(|entry| is_below(&path, entry))
        {
            violations.push(format!("{}: {module} uses {path}", file.display()));
        }
    }
    violations
}

/// Length of the longest `super::super::...` in the code.
fn longest_super_chain(code: &str) -> usize {
    (1..)
        .take_while(|length| code.contains(&"super::".repeat(*length)))
        .last()
        .unwrap_or(0)
}

fn is_below(path: &str, entry: &str) -> bool {
    path.strip_prefix(entry)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
}
