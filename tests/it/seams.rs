//! `src/run` reaches clusters and clients only through the runtime and workload traits. Any name that is not listed here fails.

use crate::structure::names_used;

fn unlisted(module: &str, listed: &[&[&str]]) -> Vec<String> {
    let used = names_used("run", module);
    assert!(used.contains(listed[0][0]), "{used:?}");
    used.into_iter().filter(|name| !listed.concat().contains(&name.as_str())).collect()
}

#[test]
fn run_knows_no_runtime_by_its_types() {
    let traits = ["runtime", "Cluster"];
    let values = [
        "Access",
        "ClusterError",
        "LinkProxy",
        "Node",
        "NodeState",
        "NodeUsage",
        "Progress",
        "RunId",
        "SavedLog",
        "SavedLogs",
        "UpOptions",
    ];
    let addresses = ["bootstrap", "load_bootstrap", "load_listeners"];
    // A comparison's lock identifies its process in the same way as a cluster's labels.
    let processes = ["owner"];
    // `run_at` selects the runtime for `--bootstrap`.
    let existing = ["existing", "kubernetes"];
    assert_eq!(unlisted("cluster", &[&traits, &values, &addresses, &processes, &existing]), Vec::<String>::new());
}

#[test]
fn run_knows_no_kind_of_workload() {
    let traits = ["workload", "EngineContext", "EngineError", "GroupHandle"];
    let of_all_engines = ["generator", "contents"];
    assert_eq!(unlisted("engine", &[&traits, &of_all_engines]), Vec::<String>::new());
}
