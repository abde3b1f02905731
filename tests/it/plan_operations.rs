//! Plans that rehearse operations: racks, bootstrap lists, images, upgrades, replacements and ACLs.

use kafka_chaos::plan::{self, Checked};

const LOAD: &str =
    "[[topic]]\nname = 'orders'\npartitions = 1\nreplication = 1\n[[producers]]\nname = 'p'\ntopics = ['orders']\nrate = '1/s'\n";

/// A plan with these keys in `[cluster]`, and these actions in sequence.
fn text(cluster: &str, actions: &[&str]) -> String {
    let steps: String = actions.iter().map(|action| format!("[[step]]\nat = '0s'\n{action}\n")).collect();
    format!("name = 'operations'\n[cluster]\n{cluster}\n{steps}{LOAD}")
}

fn valid(text: &str) -> Checked {
    plan::parse("plan.toml", text).unwrap_or_else(|error| panic!("{}", error.render(false)))
}

#[track_caller]
fn assert_rejected(text: &str, expected: &str) {
    let message = plan::parse("plan.toml", text).map_or_else(|error| error.render(false), |_| "the plan is valid".to_owned());
    assert!(message.contains(expected), "expected {expected:?} for\n{text}\n{message}");
}

#[track_caller]
fn assert_warns(text: &str, expected: &str) {
    let warnings = valid(text).warnings.render(false);
    assert!(warnings.contains(expected), "{warnings}");
}

#[test]
fn a_rack_stands_for_its_brokers() {
    let (racks, kill) = ("brokers = 3\ncontrollers = 1\nracks = ['a', 'b']", "kill = { broker = 'rack(a)' }");
    let link = |fault| format!("link = {{ from = 'clients', to = 'rack(b)', fault = '{fault}' }}");
    let checked = valid(&text(racks, &[kill, "start = { broker = 'rack(a)' }", &link("reset"), &link("none")]));
    assert_eq!(checked.plan.steps[0].action.to_string(), "kill rack(a)");
    assert!(checked.warnings.is_empty());
    valid(&text("nodes = 1\nracks = ['a', 'b']", &["add-broker = {}", "pause = { broker = 'rack(b)' }"]));
    for (cluster, actions, expected) in [
        ("", &[kill][..], "the cluster has no racks"),
        (racks, &["kill = { broker = 'rack(c)' }"], "unknown rack `c`"),
        ("nodes = 1\nracks = ['b', 'a']", &[kill], "rack `a` has no broker at this step"),
        (racks, &[kill, "kill = { broker = 3 }"], "node 3 is already down"),
        (racks, &[kill, "start = { broker = 2 }"], "node 2 is not down"),
        (racks, &["kill = { broker = 1 }", "start = { broker = 'rack(a)' }"], "node 3 is not down"),
        (racks, &["link = { from = 2, to = 'rack(a)', fault = 'black-hole' }"], "cannot name a rack"),
    ] {
        assert_rejected(&text(cluster, actions), expected);
    }
    assert_warns(&text("racks = ['a', 'b']", &["restart = { broker = 'rack(a)' }"]), "(nodes 1, 3), the metadata quorum has no majority");
}
