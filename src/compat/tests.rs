//! Conversions lose nothing, and the rules for older runs agree with what steps declare.

use std::time::Duration;

use super::action::{Action, Step, Target};
use super::metric::Metric;
use super::plan::{Plan, parse};
use super::stored;
use crate::fault::operation::{Operation, Work};
use crate::ids::{BrokerId, HostPort};
use crate::model::Point;
use crate::plan::{built_in, read};
use crate::record::course::{Subject, TopicChange};

/// Uses the encodings and subjects that shipped plans may lack.
const ENCODED: &str = r#"
name = "encoded"
cluster = { kafka = "4.0", image = "own/kafka:4.0", racks = ["a", "b"], security = { protocol = "SASL_PLAINTEXT", mechanism = "PLAIN" } }
topic = [{ name = "t", partitions = 1, replication = 3 }]
producers = [{ name = "p", topics = ["t"], rate = "1/s", bootstrap = ["127.0.0.1:9", "broker(2)"] }]
consumer-groups = [{ name = "g", topics = ["t"], observe = "wire" }]
expect = [{ metric = "group.rebalance.max", is = "< 9s" }]
step = [
  { at = "0s", restart = { broker = "rack(b)" } },
  { at = "1s", restart = { broker = "coordinator-of(g)" } },
  { at = "2s", restart = { member = "g/0" } },
  { at = "3s", repeat = { times = 2, steps = [{ at = "0s", delete-records = { topic = "t" } }] } },
  { at = "4s", acl = { revoke = "write", topic = "t", for = "1s" } },
  { at = "5s", protocol = { fault = "drop-ack", group = "g", for = "1s" } },
  { at = "6s", link = { from = "clients", to = 1, group = "p", fault = "reset", for = "1s" } },
  { at = "7s", limit = { broker = 1, cpus = 0.5 } },
  { at = "8s", limit = { broker = 1, cpus = "none" } },
  { at = "9s", scale = { group = "g", to = 2 } },
  { at = "10s", upgrade = { kafka = "4.3", image = "own/kafka:4.3", then = "groups-stable" } },
]
"#;

fn texts() -> impl Iterator<Item = (&'static str, &'static str)> {
    built_in::all().chain([("encoded", ENCODED)])
}

fn assert_round_trip(plan: &Plan) {
    assert_eq!(format!("{:#?}", Plan::of(&plan.scenario())), format!("{plan:#?}"));
}

#[test]
fn every_shipped_plan_converts_both_ways_without_loss() {
    assert!(texts().count() > 40);
    for (name, text) in texts() {
        let plan = parse(name, text).unwrap().plan;
        assert_round_trip(&plan);
        assert_eq!(format!("{:#?}", plan.scenario()), format!("{:#?}", read(name, text).unwrap().plan));
    }
}

#[test]
fn edits_override_the_source_and_survive_with_or_without_it() {
    let mut plan = parse("encoded", ENCODED).unwrap().plan;
    plan.cluster.config.remove("chaos:image");
    plan.cluster.config.extend([("racks", "x,y,z"), ("chaos:metadata", "other")].map(|(name, value)| (name.into(), value.into())));
    plan.producers[0].bootstrap = Some(vec![HostPort::new("broker(3)", 0), HostPort::new("broker(3)", 9)]);
    plan.expectations[0].metric = Metric::Layer("group.moved", Point::Max);
    plan.steps.reverse();
    plan.steps.iter_mut().for_each(|step| step.line += 100);
    plan.steps.push(Step { at: Duration::MAX, action: Action::Kill { target: Target::Random }, line: 0 });
    assert_round_trip(&plan);
    let scenario = plan.scenario();
    assert_eq!((scenario.cluster.image, scenario.cluster.racks.len(), scenario.groups.len()), (None, 3, 1));
    assert_eq!(scenario.expectations[0].metric.name(), "group.moved");
    assert!(matches!(scenario.steps[0].operation.work, Work::Parts(_)), "the upgrade is restored from the source");

    plan.source.text.clear();
    assert_round_trip(&plan);
    assert!(plan.scenario().groups.is_empty());
}

/// The operation and all its parts, with nodes 1 and 2 for the targets.
fn unfolded(operation: &Operation) -> Vec<Operation> {
    let parts = match &operation.work {
        Work::Parts(parts) => parts(vec![BrokerId(1)]).into_iter().map(|part| part.operation).collect(),
        Work::Repeat(_, steps) => steps.iter().map(|step| step.operation.clone()).collect(),
        Work::Resolve { targets, then, .. } => {
            vec![Operation { work: then((1..).map(BrokerId).take(targets.len()).collect()).unwrap(), ..operation.clone() }]
        }
        _ => Vec::new(),
    };
    parts.iter().flat_map(unfolded).chain([operation.clone()]).collect()
}

#[test]
fn released_steps_declare_what_their_descriptions_implied() {
    // Every run with a `power-loss` step has recorded what its steps declare.
    for (name, text) in texts().filter(|(name, _)| *name != "power-loss") {
        for operation in read(name, text).unwrap().plan.steps.iter().flat_map(|step| unfolded(&step.operation)) {
            let target = format!("{} {}", operation.target, operation.details);
            // The description of a `config` step did not say whether it names a topic.
            let is_config = matches!(operation.subject, Subject::Topic { change: TopicChange::Config, .. });
            let subject = if is_config { Subject::Cluster } else { operation.subject.clone() };
            assert_eq!(stored::step(operation.kind.name, target.trim()), (operation.effect(), subject), "{name}: {operation:?}");
        }
    }
}
