//! Each application is judged by its own work, whichever applications share its run or its group.

use std::io::{Read, Write};

use flate2::read::GzDecoder;

use super::*;

fn edit_history(folder: &Path, app: &str, from: &str, to: &str) {
    let path = folder.join(format!("apps/{app}.history.jsonl.gz"));
    let mut history = String::new();
    GzDecoder::new(File::open(&path).unwrap())
        .read_to_string(&mut history)
        .unwrap();
    assert!(history.contains(from));
    let mut file = GzEncoder::new(File::create(&path).unwrap(), Compression::none());
    file.write_all(history.replace(from, to).as_bytes())
        .unwrap();
    file.finish().unwrap();
}

/// Three groups of two applications read a topic that grows from two partitions to four. `stale`
/// refreshes its metadata every 10 minutes. `fresh` never commits, and `mixed` has a classic and a
/// KIP-848 member.
#[test]
fn a_partition_that_no_member_of_a_shared_group_owns_is_a_hang() {
    let run = judged("shared-groups");
    for name in ["fresh-a", "fresh-b", "mixed-classic", "mixed-consumer"] {
        assert_eq!(
            json!([app(&run, name)["verdict"], app(&run, name)["unread"]]),
            json!(["PASS", 0]),
            "{name}"
        );
    }
    for name in ["stale-a", "stale-b"] {
        let app = app(&run, name);
        // The feeder wrote 437 records. The two logged 135 of orders/0 and 159 of orders/1.
        let expected = json!(["HANG", 437 - 135 - 159, ["orders/2", "orders/3"]]);
        assert_eq!(
            json!([
                app["verdict"],
                app["unread"],
                app["stalls"][0]["partitions"]
            ]),
            expected,
            "{name}"
        );
    }
}

#[test]
fn a_history_without_assignments_shows_the_owners_by_their_commits() {
    let folder = unpack("shared-groups");
    edit_history(folder.path(), "stale-a", "\"assignments\":", "\"unknown\":");
    let run = report(folder.path());
    assert_eq!(
        app(&run, "stale-a")["stalls"][0]["partitions"],
        json!(["orders/2", "orders/3"])
    );
}

/// `legacy` logged a closed connection after each of its Produce requests of version 1. `current`
/// logged ten acknowledgements.
#[test]
fn a_rejected_produce_version_is_named() {
    let run = judged("rejected-produce");
    assert_eq!(
        json!([
            app(&run, "current")["verdict"],
            app(&run, "current")["acknowledged"]
        ]),
        json!(["PASS", 10])
    );
    assert_eq!(
        json!([app(&run, "legacy")["verdict"], run["reason_codes"]]),
        json!(["HANG", ["app_unsupported_version"]])
    );
    let summary = summary("rejected-produce", &[]);
    let expected =
        "`legacy` sent a Produce request of version 1; broker 1 supports versions 3 to 13";
    assert!(
        summary.contains(expected) && !summary.contains("decode"),
        "{summary}"
    );
}

#[test]
fn an_application_that_cannot_be_decoded_leaves_the_others_their_verdicts() {
    let folder = unpack("rejected-produce");
    // Kafka 3.9 supports Produce up to version 11, and serves the old versions.
    edit_history(folder.path(), "legacy", "[[0,0,13]", "[[0,0,11]");
    let run = report(folder.path());
    assert_eq!(
        json!([run["verdict"], run["reason_codes"]]),
        json!(["UNKNOWN", ["app_not_decoded"]])
    );
    assert_eq!(
        [
            &app(&run, "legacy")["verdict"],
            &app(&run, "current")["verdict"]
        ],
        ["UNKNOWN", "PASS"]
    );
}
