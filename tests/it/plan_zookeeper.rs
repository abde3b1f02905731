//! `metadata = "zookeeper"`: its layout, and what a plan cannot combine with it.

use chaos_model::Layout;
use chaos_plan::show;
use chaos_plan::vary::{self, Change};

use crate::plan_check::problems;

fn text(cluster: &str, steps: &[&str]) -> String {
    let steps: String = steps
        .iter()
        .map(|step| format!("[[step]]\nat = '0s'\n{step}\n"))
        .collect();
    format!("name = 'p'\nproducers = []\n[cluster]\nmetadata = 'zookeeper'\n{cluster}\n{steps}")
}

fn messages(cluster: &str, steps: &[&str]) -> Vec<String> {
    problems(&text(cluster, steps))
        .iter()
        .map(|problem| format!("{:?}: {}", problem.severity, problem.message))
        .collect()
}

#[test]
fn zookeeper_servers_are_numbered_after_the_brokers() {
    let rows = [
        ("", 3, 1, "brokers 1 to 3 and ZooKeeper server 4"),
        (
            "brokers = 2\ncontrollers = 3",
            2,
            3,
            "ZooKeeper servers 3 to 5",
        ),
    ];
    for (nodes, brokers, controllers, expected) in rows {
        let plan = chaos_plan::read("p.toml", &text(&format!("kafka = '3.9'\n{nodes}"), &[]))
            .unwrap()
            .plan;
        assert_eq!(
            plan.cluster.layout,
            Layout::Dedicated {
                brokers,
                controllers
            }
        );
        assert!(
            show::to_text(&plan).contains(expected),
            "{}",
            show::to_text(&plan)
        );
    }
}

#[test]
fn what_cannot_work_is_a_plan_error() {
    let scram = "kafka = '3.9'\nsecurity = { protocol = 'SASL_SSL', mechanism = 'SCRAM-SHA-256' }";
    let rows: [(&str, &[&str], &str); 10] = [
        ("", &[], "Kafka 4.3.0 has no ZooKeeper mode"),
        ("kafka = '4.0'", &[], "Kafka 4.0.2 has no ZooKeeper mode"),
        (
            scram,
            &[],
            "SCRAM users cannot be created in ZooKeeper mode",
        ),
        (
            "kafka = '3.9'\nbrokers = 1\ncontrollers = 3\nnetwork = 'host'",
            &[],
            "several ZooKeeper servers cannot run on the host network",
        ),
        (
            "kafka = '3.9'",
            &["wait = { for = 'caught-up' }"],
            "`caught-up` requires KRaft, but the cluster uses ZooKeeper",
        ),
        (
            "kafka = '3.9'",
            &["rolling = { then = 'caught-up' }"],
            "`caught-up` requires KRaft, but the cluster uses ZooKeeper",
        ),
        (
            "kafka = '3.9'",
            &["upgrade = { kafka = '4.3', nodes = [1] }"],
            "`upgrade` requires KRaft, but the cluster uses ZooKeeper",
        ),
        (
            "kafka = '3.9'",
            &["feature = {}"],
            "`feature` requires KRaft, but the cluster uses ZooKeeper",
        ),
        (
            "kafka = '3.9'",
            &["replace = { broker = 2 }"],
            "`replace` requires KRaft, but the cluster uses ZooKeeper",
        ),
        (
            "kafka = '3.9'",
            &["kill = { broker = 4 }"],
            "node 4 is a ZooKeeper server, not a broker",
        ),
    ];
    for (cluster, steps, expected) in rows {
        assert_eq!(messages(cluster, steps), [format!("Error: {expected}")]);
    }
}

#[test]
fn the_controller_is_a_broker_and_zookeeper_can_lose_its_majority() {
    let reconfigure = "config = { broker = 'controller', set = { 'num.io.threads' = 4 } }";
    assert_eq!(
        messages(
            "kafka = '3.9'",
            &[
                reconfigure,
                "kill = { broker = 'controller' }",
                "start = { broker = 2 }"
            ]
        ),
        [""; 0]
    );
    let expected =
        "Warning: with 1 of 1 servers down or cut off (nodes 4), ZooKeeper has no majority";
    assert_eq!(
        messages("kafka = '3.9'", &["pause = { node = 4 }"]),
        [expected]
    );
}

#[test]
fn properties_without_effect_are_reported() {
    let config = "kafka = '3.9'\nconfig = { 'zookeeper.connect' = 'zk:2181', \
                  'broker.session.timeout.ms' = 5000 }";
    let checked = chaos_plan::read("p.toml", &text(config, &[])).unwrap();
    assert!(
        !checked
            .plan
            .cluster
            .config
            .contains_key("zookeeper.connect")
    );
    let reported = checked.warnings.to_string();
    assert!(
        reported.contains("`zookeeper.connect` is ignored")
            && reported.contains("has no effect in ZooKeeper mode"),
        "{reported}"
    );
}

#[test]
fn the_shipped_comparison_has_a_variant_for_each_mode() {
    let text = include_str!("../../plans/zookeeper-failover.toml");
    let change = text
        .lines()
        .find_map(|line| line.split_once(" --vary "))
        .unwrap()
        .1;
    let variants = vary::variants("p.toml", text, &[Change::Vary(change.to_owned())]).unwrap();
    let layouts: Vec<_> = variants
        .iter()
        .map(|variant| (variant.name.as_str(), variant.checked.plan.cluster.layout))
        .collect();
    assert_eq!(
        layouts,
        [
            (
                "zookeeper",
                Layout::Dedicated {
                    brokers: 3,
                    controllers: 1
                }
            ),
            ("kraft", Layout::Combined { nodes: 3 })
        ]
    );
}
