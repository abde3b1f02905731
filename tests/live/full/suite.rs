//! The suite's faults that find losses, against each program's own record. It needs
//! `examples/build confluent-kafka`.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use serde_json::Value;

use super::flows::path;
use crate::program::{Running, chaos};
use crate::support;

const KINDS: [&str; 3] = ["auto-commit", "acks-1", "healthy"];

fn apps_file(directory: &Path) -> String {
    let python = path("examples/out/confluent-kafka/bin/python");
    let service = path("tests/data/flows/invoicing.py");
    let mut text = String::new();
    for kind in KINDS {
        text += &format!(
            "[[topic]]\nname = '{kind}'\npartitions = 3\nreplication = 3\nconfig = {{ \
             'min.insync.replicas' = 2 }}\n"
        );
        text += &format!(
            "[[apps]]\nname = '{kind}'\ncommand = [{python:?}, {service:?}, '{kind}']\ndirectory \
             = {directory:?}\n"
        );
        text +=
            &format!("[[flow]]\nname = '{kind}'\napp = '{kind}'\nfrom = 'orders'\nto = '{kind}'\n");
    }
    text
}

/// The orders that a service has read, but whose invoice was never acknowledged, or was truncated.
pub(super) fn lost_orders(record: &str) -> usize {
    let mut orders = BTreeSet::new();
    let mut done = BTreeSet::new();
    let mut given = BTreeSet::new();
    let mut invoices: Vec<(&str, &str, u64)> = Vec::new();
    for line in record.lines() {
        match line.split(' ').collect::<Vec<_>>()[..] {
            ["got", id] => {
                orders.insert(id);
            }
            ["done", id] => {
                done.insert(id);
            }
            ["wrote", id, partition, offset] => {
                // An offset that is given out again shows that the log was truncated there.
                let offset = offset.parse().unwrap();
                if !given.insert((partition, offset)) {
                    invoices.retain(|(_, earlier_partition, earlier_offset)| {
                        *earlier_partition != partition || *earlier_offset < offset
                    });
                    given.retain(|(earlier_partition, earlier_offset)| {
                        *earlier_partition != partition || *earlier_offset <= offset
                    });
                }
                invoices.push((id, partition, offset));
            }
            _ => panic!("{line}"),
        }
    }
    for (id, ..) in invoices {
        orders.remove(id);
    }
    orders.difference(&done).count()
}

#[tokio::test]
async fn early_commits_and_acks_1_lose_records_and_their_healthy_twin_passes() {
    let _turn = support::alone().await;
    let folder = tempfile::tempdir().unwrap();
    let apps = folder.path().join("apps.toml");
    let out = folder.path().join("out");
    fs::write(&apps, apps_file(folder.path())).unwrap();
    let mut suite = chaos(&[
        "suite",
        "--faults",
        "error-kill,isolation",
        "--feed",
        "orders=examples/order.json",
        "--allow-exec",
        "--json",
    ]);
    let (status, stdout) = Running::of(suite.arg("--apps").arg(&apps).arg("--out").arg(&out)).end();
    assert_eq!(status.code(), Some(1), "{stdout}");

    let scorecard: Value = serde_json::from_str(&stdout).unwrap();
    let run: Value =
        serde_json::from_str(&fs::read_to_string(out.join("run-1/run.json")).unwrap()).unwrap();
    for kind in KINDS {
        let named = |list: &Value| {
            list.as_array()
                .unwrap()
                .iter()
                .find(|item| item["name"] == kind)
                .unwrap()
                .clone()
        };
        let lost =
            lost_orders(&fs::read_to_string(folder.path().join(format!("{kind}.txt"))).unwrap());
        assert_eq!(lost == 0, kind == "healthy", "{kind} lost {lost}");
        assert_eq!(named(&run["flows"])["missing"], lost, "{kind}");
        assert_eq!(
            named(&scorecard["apps"])["verdict"],
            if lost == 0 { "PASS" } else { "FAIL" },
            "{kind}: {stdout}"
        );
    }
}
