//! The plan of `chaos watch`: one partition led by each broker, and a light load on all of them.
//! Pure.

use std::time::Duration;

use super::Scenario;

/// It stands where other plans have the path of their file.
pub const PATH: &str = "chaos watch";

const RECORDS_PER_PARTITION_SECOND: usize = 10;
const REPLICAS: usize = 3;

pub fn is_its_plan(plan: &Scenario) -> bool {
    plan.source.path == PATH && plan.watch.is_some()
}

/// The run of a watch spreads the leaders over the brokers. `duration` is `None` for a watch that
/// ends with a signal.
pub fn text(brokers: usize, duration: Option<Duration>) -> String {
    let replication = REPLICAS.min(brokers);
    let duration = duration
        .map(|duration| format!("for = \"{}\"\n", super::units::show_duration(duration)))
        .unwrap_or_default();
    let rate = RECORDS_PER_PARTITION_SECOND * brokers;
    let expectations = [
        "records.failed",
        "records.indeterminate",
        "records.lost",
        "outage.hang",
    ];
    let expectations = expectations
        .map(|metric| format!("\n[[expect]]\nmetric = \"{metric}\"\nis = \"== 0\"\n"))
        .concat();
    format!(
        r#"name = "watch"
about = "Writes to every broker, and reports the restarts and leader moves that it observes."
outage-threshold = "1s"

[[topic]]
name = "canary"
partitions = {brokers}
replication = {replication}

[[producers]]
name = "canary"
topics = ["canary"]
rate = "{rate}/s"
record = {{ size = "32 B", keys = 100000 }}
config = {{ acks = "all" }}
command-config = "access"

[phases]
warmup = "2s"
steady = "3s"
recovery = "1s"

[watch]
{duration}{expectations}"#
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn there_is_a_partition_for_every_broker() {
        let plan = crate::read(PATH, &text(2, Some(Duration::from_secs(90))))
            .unwrap()
            .plan;
        assert_eq!(plan.watch.unwrap().duration, Some(Duration::from_secs(90)));
        assert_eq!(
            (
                plan.topics[0].partitions,
                plan.topics[0].replication.count()
            ),
            (2, 2)
        );
        assert!(is_its_plan(&plan));
    }
}
