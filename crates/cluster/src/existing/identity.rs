//! Identifies the node in a container, pod or machine from its Kafka log directories. No I/O.
//!
//! Names and addresses repeat between clusters, and so do cluster IDs, because images have a
//! default one. The proof is therefore a marker topic that the run has just created through
//! `--bootstrap`. It appears as a partition directory or in the metadata log.

use std::collections::BTreeSet;

use chaos_common::digits::{joined, shell_quote};
use chaos_common::ids::BrokerId;
use chaos_common::ordering::CollectTree;

/// Finds the log directories by the locks that Kafka holds on them. The arguments are the marker
/// and, as a fallback if the process cannot be inspected, the directories that the brokers report.
const SCRIPT: &str = r#"marker=$1; shift
locked=$(ls -l /proc/[0-9]*/fd 2>/dev/null | sed -n 's|.* -> \(/.*\)/\.lock$|\1|p')
if [ -n "$locked" ]; then echo "$locked"; else printf '%s\n' "$@"; fi | while read -r dir; do
  [ -f "$dir/meta.properties" ] || continue
  echo "directory=$dir"
  grep -E '^(cluster|node|broker)\.id=' "$dir/meta.properties"
  [ -n "$marker" ] || continue
  for log in "$dir"/__cluster_metadata-0/*.log; do :; done
  if ls -d "$dir/$marker"-* || tail -c 8000000 "$log" | grep -F "$marker"; then echo marked=true >&3; fi 3>&1 >/dev/null 2>&1
done
echo complete=true
"#;

/// A script for `sh` whose output is a [`Storage`].
pub(super) fn script(marker: Option<&str>, directories: &BTreeSet<String>) -> String {
    let words =
        std::iter::once(marker.unwrap_or_default()).chain(directories.iter().map(String::as_str));
    format!("set -- {}\n{SCRIPT}", joined(words.map(shell_quote), " "))
}

/// The identity found in a node's log directories.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Storage {
    pub(super) directories: Vec<String>,
    pub(super) node: BrokerId,
    pub(super) is_marked: bool,
}

impl Storage {
    /// The error is worded to follow the name of the container or pod.
    pub(super) fn read(output: &str, cluster_id: &str) -> Result<Self, String> {
        let values = |key: &'static str| {
            output
                .lines()
                .filter_map(move |line| line.trim_end().strip_prefix(key)?.strip_prefix('='))
        };
        if values("complete").next().is_none() {
            return Err("cannot be identified, because `sh` does not run in it".to_owned());
        }
        if let Some(other) = values("cluster.id").find(|id| *id != cluster_id) {
            return Err(format!(
                "belongs to the cluster {}, not to {cluster_id} at --bootstrap",
                other.escape_debug()
            ));
        }
        let nodes: BTreeSet<i32> = values("node.id")
            .chain(values("broker.id"))
            .filter_map(|id| id.parse().ok())
            .collect_tree();
        match Vec::from_iter(nodes)[..] {
            [node] if values("cluster.id").next().is_some() => Ok(Self {
                directories: values("directory").map(str::to_owned).collect(),
                node: BrokerId(node),
                is_marked: values("marked").next().is_some(),
            }),
            [_, _, ..] => Err("runs several Kafka nodes".to_owned()),
            _ => Err("has no Kafka log directory with a readable meta.properties".to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// Runs the script with `/proc` hidden, so that other processes on this machine do not affect
    /// it.
    fn storage(files: &[(&str, &str)], cluster_id: &str) -> Result<(i32, bool), String> {
        let root = tempfile::Builder::new()
            .prefix("it's a ")
            .tempdir()
            .unwrap();
        for (name, content) in files {
            fs::create_dir_all(root.path().join(name).parent().unwrap()).unwrap();
            fs::write(root.path().join(name), content).unwrap();
        }
        let script = script(
            Some("chaos-1-marker"),
            &[root.path().display().to_string()].into(),
        )
        .replace("/proc/", "/no-proc/");
        let output = std::process::Command::new("sh")
            .args(["-c", &script])
            .output()
            .unwrap();
        Storage::read(str::from_utf8(&output.stdout).unwrap(), cluster_id)
            .map(|storage| (storage.node.0, storage.is_marked))
    }

    #[test]
    fn a_node_with_the_same_ids_lacks_the_marker() {
        let kraft = (
            "meta.properties",
            "#now\nnode.id=100\ndirectory.id=x\ncluster.id=same\n",
        );
        let zookeeper = ("meta.properties", "broker.id=3\ncluster.id=same\n");
        assert_eq!(
            storage(
                &[
                    kraft,
                    ("__cluster_metadata-0/0.log", "\0\u{2}chaos-1-marker\0")
                ],
                "same"
            ),
            Ok((100, true))
        );
        assert_eq!(
            storage(
                &[
                    kraft,
                    ("__cluster_metadata-0/0.log", "\0\u{2}chaos-2-marker\0")
                ],
                "same"
            ),
            Ok((100, false))
        );
        assert_eq!(
            storage(&[zookeeper, ("chaos-1-marker-2/0.log", "")], "same"),
            Ok((3, true))
        );
        assert_eq!(
            storage(&[zookeeper, ("orders-2/0.log", "")], "same"),
            Ok((3, false))
        );
        assert_eq!(
            storage(&[kraft], "other").unwrap_err(),
            "belongs to the cluster same, not to other at --bootstrap"
        );
        assert!(
            storage(&[], "same")
                .unwrap_err()
                .contains("no Kafka log directory")
        );
        assert!(
            Storage::read("", "same")
                .unwrap_err()
                .contains("`sh` does not run")
        );
    }
}
