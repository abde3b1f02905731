//! The rules for the runs of 0.1.0 agree with what steps declare.

use chaos_common::ids::BrokerId;
use chaos_plan::{built_in, read};
use chaos_recording::migrate;
use chaos_recording::steps::{Subject, TopicChange};
use chaos_steps::fault::operation::{Operation, Work};

/// Uses the subjects that shipped plans may lack.
const SUBJECTS: &str = r#"
name = "subjects"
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
    built_in::all().chain([("subjects", SUBJECTS)])
}

/// The operation and all its parts, with nodes 1 and 2 for the targets.
fn unfolded(operation: &Operation) -> Vec<Operation> {
    let parts = match &operation.work {
        Work::Parts(parts) => parts(vec![BrokerId(1)])
            .into_iter()
            .map(|part| part.operation)
            .collect(),
        Work::Repeat(_, steps) => steps.iter().map(|step| step.operation.clone()).collect(),
        Work::Resolve { targets, then, .. } => {
            vec![Operation {
                work: then((1..).map(BrokerId).take(targets.len()).collect()).unwrap(),
                ..operation.clone()
            }]
        }
        _ => Vec::new(),
    };
    parts
        .iter()
        .flat_map(unfolded)
        .chain([operation.clone()])
        .collect()
}

#[test]
fn released_steps_declare_what_their_descriptions_implied() {
    // Every run with a `power-loss` step has recorded what its steps declare.
    for (name, text) in texts().filter(|(name, _)| *name != "power-loss") {
        for operation in read(name, text)
            .unwrap()
            .plan
            .steps
            .iter()
            .flat_map(|step| unfolded(&step.operation))
        {
            let target = format!("{} {}", operation.target, operation.details);
            // The description of a `config` step did not say whether it names a topic.
            let is_config = matches!(
                operation.subject,
                Subject::Topic {
                    change: TopicChange::Config,
                    ..
                }
            );
            let subject = if is_config {
                Subject::Cluster
            } else {
                operation.subject.clone()
            };
            assert_eq!(
                migrate::step(operation.kind.name, target.trim()),
                (operation.effect(), subject),
                "{name}: {operation:?}"
            );
        }
    }
}
