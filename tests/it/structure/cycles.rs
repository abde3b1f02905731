//! Files that import each other can only be read together. In `analysis`, such a cycle has at most
//! a module and its children.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::paths::{code_of, paths_from};
use super::{files, is_test};

const ROOT: &str = "crates/analysis/src";

/// The names in the path of a module.
type Module = Vec<String>;
type Imports = BTreeMap<Module, BTreeSet<Module>>;

fn module_of(file: &Path) -> Module {
    let path = file.strip_prefix(ROOT).unwrap().with_extension("");
    let names = path.iter().map(|name| name.to_str().unwrap().to_owned());
    names
        .filter(|name| name != "mod" && name != "lib")
        .collect()
}

/// The innermost module of a path that `from` names.
fn resolve(from: &Module, path: &str, modules: &BTreeSet<Module>) -> Module {
    let mut module = from.clone();
    for name in path.split("::") {
        match name {
            "crate" => module.clear(),
            "super" => drop(module.pop()),
            "self" => {}
            _ => {
                module.push(name.to_owned());
                if !modules.contains(&module) {
                    module.pop();
                    break;
                }
            }
        }
    }
    module
}

fn imports(files: &[(PathBuf, String)]) -> Imports {
    let modules = BTreeSet::from_iter(files.iter().map(|(file, _)| module_of(file)));
    let mut imports = Imports::new();
    for (file, text) in files {
        let module = module_of(file);
        let code = code_of(text);
        let code = code.split("mod tests {").next().unwrap();
        // A visibility imports nothing.
        let code = &code.replace("pub(in crate", "");
        let children = modules.iter().filter_map(|other| {
            let (name, parent) = other.split_last()?;
            (parent == module).then_some(name.as_str())
        });
        let starts = ["crate", "super", "self"].into_iter().chain(children);
        let paths = starts.flat_map(|start| paths_from(code, start));
        let used = paths
            .map(|path| resolve(&module, &path, &modules))
            .collect();
        imports.insert(module, used);
    }
    imports
}

fn reachable<'a>(from: &'a Module, imports: &'a Imports) -> BTreeSet<&'a Module> {
    let mut found = BTreeSet::from([from]);
    let mut open = vec![from];
    while let Some(module) = open.pop() {
        open.extend(imports[module].iter().filter(|used| found.insert(used)));
    }
    found
}

/// The modules of each cycle that has more than a parent and its children.
fn large_cycles(files: &[(PathBuf, String)]) -> BTreeSet<Vec<String>> {
    let imports = imports(files);
    let reached = BTreeMap::from_iter(
        imports
            .keys()
            .map(|module| (module, reachable(module, &imports))),
    );
    let mut cycles = BTreeSet::new();
    for (module, others) in &reached {
        let cycle = Vec::from_iter(
            others
                .iter()
                .filter(|other| reached[*other].contains(module)),
        );
        let deepest = cycle.iter().max_by_key(|member| member.len()).unwrap();
        let parent = &deepest[..deepest.len().saturating_sub(1)];
        if !cycle.iter().all(|member| member.starts_with(parent)) {
            cycles.insert(cycle.iter().map(|member| member.join("::")).collect());
        }
    }
    cycles
}

#[test]
fn no_cycle_of_the_analysis_has_more_than_a_parent_and_its_children() {
    let mut files = files(&[ROOT]);
    files.retain(|(file, _)| !is_test(file));
    assert!(files.len() > 100, "{}", files.len());
    assert_eq!(large_cycles(&files), BTreeSet::new());
}

#[test]
fn a_cycle_through_a_grandchild_is_found() {
    let cycles = |grandchild: &str| {
        let files = [
            ("lib.rs", "struct State { a: a::Fold }"),
            ("a/mod.rs", "use self::b::Part;"),
            ("a/b.rs", grandchild),
        ];
        large_cycles(&files.map(|(file, text)| (Path::new(ROOT).join(file), text.to_owned())))
    };
    assert!(cycles("use super::Fold;").is_empty());
    assert_eq!(
        Vec::from_iter(cycles("use crate::{State, a};")),
        [["", "a", "a::b"]]
    );
}
