//! Java members under every protocol, and the advice for consumer groups. The advice test prints
//! the table in `docs/consumer-groups.md`.

use serde_json::Value;

use crate::groups::{PROTOCOLS, check_protocols, group};
use crate::program::{chaos, run_plan, text};
use crate::results::run_json;
use crate::{plans, support};

#[tokio::test]
async fn java_members_agree_with_kafka() {
    let _turn = support::alone().await;
    // A static member's JVM must restart within its session.
    let plan = PROTOCOLS.replace(
        "6000, \"heartbeat.interval.ms\" = 500, \"group",
        "40000, \"heartbeat.interval.ms\" = 500, \"group",
    );
    check_protocols(&plan.replace(
        "[[consumer-groups]]",
        "[[consumer-groups]]\nengine = \"java\"",
    ));
}

/// The `PATH=VALUES` arguments of a suggested command.
fn suggested<'a>(run: &'a Value, name: &str, setting: &str) -> Vec<&'a str> {
    let impacts = run["incidents"]
        .as_array()
        .unwrap()
        .iter()
        .flat_map(|incident| incident["consumer_groups"].as_array().unwrap());
    let mut advice = impacts
        .filter(|impact| impact["name"] == name)
        .flat_map(|impact| impact["advice"].as_array().unwrap());
    let found = advice
        .find(|advice| advice["setting"] == setting)
        .unwrap_or_else(|| panic!("{name} has no advice on {setting}"));
    found["command"]
        .as_str()
        .unwrap()
        .split(' ')
        .filter(|word| word.contains('='))
        .map(|word| word.trim_matches('\''))
        .collect()
}

#[tokio::test]
async fn advice_for_groups_helps() {
    let _turn = support::alone().await;
    let all = plans::experiments("group");
    for plan in plans::selected(vec!["causes", "offsets-replica"], |plan| plan) {
        let row = |row: &'_ toml::Value| {
            [&row["name"], &row["advice"][0], &row["reduces"]]
                .map(|text| text.as_str().unwrap().to_owned())
        };
        changes_help(
            plan,
            &Vec::from_iter(
                all.iter()
                    .filter(|row| row["plan"].as_str() == Some(plan))
                    .map(row),
            ),
        );
    }
}

/// The groups of a plan are independent, so one comparison makes all the changes.
fn changes_help(plan: &str, experiments: &[[String; 3]]) {
    let folder = tempfile::tempdir().unwrap();
    let source = std::fs::read_to_string(format!(
        "{}/tests/data/groups/{plan}.toml",
        env!("CARGO_MANIFEST_DIR")
    ))
    .unwrap();
    let plan = plans::write(folder.path(), &source);
    let out = folder.path().join("out");
    let first = run_plan(&plan, &[]);
    let mut compare = chaos(&[
        "compare",
        plan.to_str().unwrap(),
        "--repeat",
        "2",
        "--out",
        out.to_str().unwrap(),
    ]);
    for (at, change) in experiments
        .iter()
        .flat_map(|[name, setting, _]| suggested(&first.run, name, setting))
        .enumerate()
    {
        compare.args([if at == 0 { "--vary" } else { "--along" }, change]);
    }
    let output = compare.output().unwrap();
    // The other groups of the plan can fail it with both values.
    assert!(
        matches!(output.status.code(), Some(0 | 1)),
        "{}",
        text(&output)
    );
    let manifest: Value =
        serde_json::from_slice(&std::fs::read(out.join("comparison.json")).unwrap()).unwrap();
    let runs = [0, 1].map(|variant| {
        let entries = manifest["runs"]
            .as_array()
            .unwrap()
            .iter()
            .filter(|run| run["cell"] == variant);
        entries
            .map(|run| run_json(&out.join("runs").join(run["folder"].as_str().unwrap())))
            .collect::<Vec<_>>()
    });
    let is_useless = |[name, setting, field]: &&[String; 3]| {
        let [before, after] = runs.each_ref().map(|runs| {
            runs.iter()
                .map(|run| group(run, name)[field].as_u64().unwrap())
                .collect::<Vec<_>>()
        });
        support::progress(&format!(
            "advice: {name}, {setting}, {field}: {before:?} -> {after:?}"
        ));
        after.iter().max() >= before.iter().min()
    };
    let useless: Vec<_> = experiments.iter().filter(is_useless).collect();
    assert!(useless.is_empty(), "{useless:?}");
}
