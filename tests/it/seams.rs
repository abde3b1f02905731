//! `src/run` reaches clusters and clients only through the runtime and workload traits.

use std::fs;
use std::path::Path;

/// The lines of code below `src/run` that contain one of `names`, ignoring case.
fn lines_naming(names: &[&str]) -> Vec<String> {
    let mut paths = vec![Path::new(env!("CARGO_MANIFEST_DIR")).join("src/run")];
    let mut found = Vec::new();
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = fs::read_to_string(path).unwrap();
            let code = text.lines().map(str::trim).filter(|line| !line.starts_with("//"));
            found.extend(code.filter(|line| names.iter().any(|name| line.to_lowercase().contains(name))).map(str::to_owned));
        }
    }
    found
}

#[test]
fn run_names_docker_only_in_the_public_field_for_a_lent_cluster() {
    let found = lines_naming(&["docker", "bollard", "daemon", "janitor", "inventory"]);
    assert_eq!(found, ["pub lent: Option<Arc<cluster::DockerCluster>>,"]);
}

#[test]
fn run_starts_no_kind_of_workload_by_name() {
    let found = lines_naming(&["consumers::start", "requesters::start", "registry::engine", "dyn engine"]);
    assert_eq!(found, Vec::<String>::new());
}
