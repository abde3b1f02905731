//! The plan of `chaos watch`: one partition led by each broker, and a light load on all of them. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::ids::BrokerId;

const RECORDS_PER_PARTITION_SECOND: usize = 10;
const REPLICAS: usize = 3;

/// `brokers` are given with their racks. `lasts` is `None` for a watch that ends with a signal.
pub(crate) fn text(brokers: &[(BrokerId, Option<&str>)], duration: Option<Duration>) -> String {
    let duration = duration.map(|duration| format!("for = \"{}\"\n", super::units::show_duration(duration))).unwrap_or_default();
    let assignment = toml::Value::from(assignment(brokers));
    let rate = RECORDS_PER_PARTITION_SECOND * brokers.len();
    let expectations = ["records.failed", "records.indeterminate", "records.lost", "outage.hang"];
    let expectations = expectations.map(|metric| format!("\n[[expect]]\nmetric = \"{metric}\"\nis = \"== 0\"\n")).concat();
    format!(
        r#"name = "watch"
about = "Writes to every broker, and reports the restarts and leader moves that it observes."
outage-threshold = "1s"

[[topic]]
name = "canary"
assignment = {assignment}

[[producers]]
name = "canary"
topics = ["canary"]
rate = "{rate}/s"
record = {{ size = "32 B", keys = 100000 }}
config = {{ acks = "all" }}

[phases]
warmup = "2s"
steady = "3s"
recovery = "1s"

[watch]
{duration}{expectations}"#
    )
}

/// Each broker leads one partition, followed by its successors in an order that alternates between racks.
fn assignment(brokers: &[(BrokerId, Option<&str>)]) -> Vec<Vec<i32>> {
    let mut counts = BTreeMap::new();
    let mut rack_index = |rack| *counts.entry(rack).and_modify(|count| *count += 1).or_insert(0);
    let mut order: Vec<_> = brokers.iter().map(|(id, rack)| (rack_index(*rack), *rack, id.0)).collect();
    order.sort_unstable();
    (0..order.len()).map(|first| order.iter().cycle().skip(first).take(REPLICAS.min(order.len())).map(|(.., id)| *id).collect()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_broker_leads_a_partition_whose_replicas_alternate_between_racks() {
        let brokers = [(0, "a"), (1, "a"), (2, "b"), (1001, "b")].map(|(id, rack)| (BrokerId(id), Some(rack)));
        assert_eq!(assignment(&brokers), [[0, 2, 1], [2, 1, 1001], [1, 1001, 0], [1001, 0, 2]]);
        let plan = crate::plan::read("watch", &text(&[(BrokerId(1), None)], Some(Duration::from_secs(90)))).unwrap().plan;
        assert_eq!(plan.watch.unwrap().lasts, Some(Duration::from_secs(90)));
        assert_eq!(plan.topics[0].replication.count(), 1);
    }
}
