//! Tests that each combination of values yields one checked variant.

use super::*;

const PLAN: &str = r#"name = "p"

[[topic]]
name = "orders"
partitions = 6
replication = 3

[[producers]]
name = "steady"
topics = ["orders"]
rate = "10/s"
config = { "metadata.max.age.ms" = 2000 }

[phases]
recovery = "10s"
"#;

const AGE: &str = "producers.*.config.\"metadata.max.age.ms\"=2s,10s";

fn vary(text: &str) -> Change {
    Change::Vary(text.to_owned())
}

fn along(text: &str) -> Change {
    Change::Along(text.to_owned())
}

fn variants_of(changes: &[Change]) -> Result<Vec<Variant>, VaryError> {
    variants("p.toml", PLAN, changes)
}

fn error_of(changes: &[Change]) -> String {
    variants_of(changes).unwrap_err().render(false)
}

#[test]
fn every_combination_is_a_plan_of_its_own() {
    let all = variants_of(&[
        vary(AGE),
        along("phases.recovery=12s,20s"),
        vary("topic.orders.partitions=3,6,12"),
    ])
    .unwrap();
    let names: Vec<&str> = all.iter().map(|variant| variant.name.as_str()).collect();
    assert_eq!(
        names,
        ["2s, 3", "2s, 6", "2s, 12", "10s, 3", "10s, 6", "10s, 12"]
    );
    let last = &all[5];
    let plan = &last.checked.plan;
    assert_eq!(plan.producers[0].config["metadata.max.age.ms"], "10000");
    assert_eq!(
        (plan.phases.recovery.as_secs(), plan.topics[0].partitions),
        (20, 12)
    );
    let settings: Vec<(&str, &str)> = last
        .settings
        .iter()
        .map(|setting| (setting.path.as_str(), setting.value.as_str()))
        .collect();
    assert_eq!(
        settings,
        [
            ("producers.*.config.\"metadata.max.age.ms\"", "10s"),
            ("phases.recovery", "20s"),
            ("topic.orders.partitions", "12")
        ]
    );
    assert!(
        plan.source.text.contains("\"metadata.max.age.ms\" = 10000"),
        "{}",
        plan.source.text
    );
    let hashes: BTreeSet<&str> = all
        .iter()
        .map(|variant| variant.checked.plan.source.sha256.as_str())
        .collect();
    assert_eq!((hashes.len(), plan.source.path.as_str()), (6, "p.toml"));
}

#[test]
fn without_a_change_the_plan_is_the_only_variant() {
    let all = variants_of(&[]).unwrap();
    assert_eq!(
        (all.len(), all[0].checked.plan.source.text.as_str()),
        (1, PLAN)
    );
}

#[test]
fn a_key_with_one_value_is_set_and_is_in_no_name() {
    let all = variants_of(&[
        vary("cluster.kafka=4.0.2"),
        vary("topic.orders.partitions=3,6"),
    ])
    .unwrap();
    assert_eq!(
        all.iter()
            .map(|variant| variant.name.as_str())
            .collect::<Vec<_>>(),
        ["3", "6"]
    );
    assert!(all.iter().all(
        |variant| variant.checked.plan.cluster.kafka == "4.0.2" && variant.settings.len() == 2
    ));
}

#[test]
fn invalid_arguments_are_reported() {
    let rows = [
        (
            vec![vary("topic.orders.partitions")],
            "missing `=` after the path",
        ),
        (vec![vary("topic..partitions=1")], "a path segment is empty"),
        (
            vec![vary("topic.orders.partitions=1,,2")],
            "a value is empty",
        ),
        (
            vec![vary("topic.orders.partitions=3,6,3")],
            "the value `3` is listed twice",
        ),
        (
            vec![along("phases.recovery=1s")],
            "--along must follow a --vary",
        ),
        (
            vec![vary(AGE), along("phases.recovery=1s")],
            "found 1 values, but the paired key `producers.*.config.\"metadata.max.age.ms\"` has 2",
        ),
        (
            vec![vary("seed=1,2"), vary("seed=3,4")],
            "`seed` is already varied",
        ),
    ];
    for (changes, expected) in rows {
        let message = error_of(&changes);
        assert!(message.contains(expected), "{changes:?}: {message}");
    }
    let many: String = (0..=VARIANTS_MAX).map(|seed| format!(",{seed}")).collect();
    assert!(error_of(&[vary(&format!("seed={}", &many[1..]))]).starts_with("error: 101 variants"));
}

#[test]
fn every_unknown_path_is_reported_once() {
    let message = error_of(&[
        vary("topic.oders.partitions=3,6"),
        vary("phases.recovry=1s,2s"),
    ]);
    let lines: Vec<&str> = message.lines().collect();
    assert_eq!(lines.len(), 2, "{message}");
    assert!(
        lines
            .iter()
            .any(|line| line.contains("did you mean `orders`"))
            && message.contains("did you mean `recovery`"),
        "{message}"
    );
}

#[test]
fn problems_are_reported_with_their_variant() {
    let message = error_of(&[
        vary("topic.orders.partitions=3,0,many"),
        along("phases.recovery=5s,5s,5 parsecs"),
    ]);
    for part in ["p.toml with 0:5:14", "p.toml with many:5:14", "5 parsecs"] {
        assert!(message.contains(part), "{part} is not in:\n{message}");
    }
    assert!(!message.contains("with 3:"), "{message}");
}

#[test]
fn what_is_set_is_recorded_as_arguments_that_vary_accepts() {
    let assignments = [
        "seed=2",
        "topic.orders.config.cleanup.policy=compact,delete",
        "about=",
        "seed = 3",
    ]
    .map(str::to_owned);
    let (text, _) = set(PLAN, &assignments).unwrap();
    let recorded: Vec<Change> = text
        .lines()
        .filter_map(|line| line.strip_prefix(crate::command::SET_MARK))
        .map(vary)
        .collect();
    assert_eq!(recorded.len(), 3, "{text}");
    for plan in [
        crate::read("p.toml", &text).unwrap().plan,
        variants_of(&recorded).unwrap().remove(0).checked.plan,
    ] {
        assert_eq!(
            (plan.seed, plan.topics[0].config["cleanup.policy"].as_str()),
            (3, "compact,delete")
        );
    }
}
