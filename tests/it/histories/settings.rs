//! The recorded experiments of `examples/settings`. The harm in their results comes from the
//! programs' own logs, and from the records that another client read back.

use std::path::Path;

use serde_json::Value;

use super::{FOLDER, report, unpack};

/// The fix for this mechanism in any of an application's problems.
fn fix<'a>(run: &'a Value, app: &str, mechanism: &str) -> Option<&'a Value> {
    let problems = run["problems"].as_array().unwrap().iter();
    problems
        .filter(|problem| problem["clients"][0] == app)
        .flat_map(|problem| problem["fixes"].as_array().unwrap())
        .find(|fix| fix["mechanism"] == mechanism)
}

fn check(mechanism: &str) {
    let root = env!("CARGO_MANIFEST_DIR");
    let path = format!("{root}/results/client-settings/{mechanism}.json");
    let result: Value = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
    let runs = |stem: &str| {
        ["before", "after"].map(|run| report(unpack(&format!("settings/{stem}-{run}")).path()))
    };
    let shared = runs(mechanism);

    for (library, cell) in result["libraries"].as_object().unwrap() {
        // The experiment of one library can have been repeated alone.
        let stem = format!("{mechanism}-{library}");
        let has_own = Path::new(&format!("{FOLDER}/settings/{stem}-before.tar.xz")).exists();
        let own = has_own.then(|| runs(&stem));
        let [before, after] = own.as_ref().unwrap_or(&shared);
        let default = fix(before, &format!("{library}-default"), mechanism);
        if cell["default"].as_u64() <= result["limit"].as_u64() {
            assert_eq!(default, None, "the defaults of {library} did no harm");
        }
        let Some(tested) = cell.get("fix") else {
            assert_eq!(default, None, "no fix was tested for {library}");
            continue;
        };
        let printed = fix(before, tested["app"].as_str().unwrap(), mechanism).expect(library);
        assert_eq!(printed["library"], library.as_str());
        for part in ["lines", "removed"] {
            assert_eq!(printed[part], tested[part], "{library}");
        }
        let repeated = fix(after, &format!("{library}-fixed"), mechanism);
        assert_eq!(repeated, None, "{library} has the fix already");
    }
}

macro_rules! mechanisms {
    ($($name:ident),*) => {
        $(
            #[test]
            fn $name() {
                check(stringify!($name));
            }
        )*
    };
}

mechanisms!(
    retries,
    acks,
    idempotence,
    metadata_refresh,
    offset_reset,
    session_timeout,
    request_timeout,
    bootstrap_servers,
    commit_order
);
