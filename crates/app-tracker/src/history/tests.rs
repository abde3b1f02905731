use std::fs::File;
use std::io::{Seek, Write};
use std::process::Command;

use flate2::Compression;
use flate2::write::GzEncoder;
use proptest::prelude::*;
use serde_json::{Value, json};

use super::file::Reader;
use super::*;

type Entries = Vec<(u64, Input)>;

fn written(entries: Entries, is_complete: bool) -> File {
    let mut file = tempfile::tempfile().unwrap();
    let mut writer = Writer::new(file.try_clone().unwrap());
    for (at_us, input) in entries {
        writer.write(at_us, input).unwrap();
    }
    writer.finish(is_complete).unwrap();
    file.rewind().unwrap();
    file
}

fn read(file: impl Read) -> io::Result<Entries> {
    let mut reader = Reader::new(file);
    std::iter::from_fn(|| reader.read().transpose()).collect()
}

fn read_text(text: &[u8]) -> io::Result<Entries> {
    let mut compressed = GzEncoder::new(Vec::new(), Compression::none());
    compressed.write_all(text).unwrap();
    read(&compressed.finish().unwrap()[..])
}

/// Returns the size of the file.
fn assert_round_trip(entries: &Entries) -> u64 {
    let file = written(entries.clone(), true);
    let restored = read(&file).unwrap();
    assert_eq!(restored.len(), entries.len());
    for (restored, entry) in restored.iter().zip(entries) {
        assert_eq!(
            serde_json::to_string(restored).unwrap(),
            serde_json::to_string(entry).unwrap()
        );
    }
    file.metadata().unwrap().len()
}

fn input(value: Value) -> Input {
    serde_json::from_value(value).unwrap()
}

fn partition(index: usize) -> Value {
    json!({"topic": "in", "partition": index})
}

fn fetch(connection: u64, offsets: &[Value]) -> Input {
    let fetch = json!({
        "max_wait": 500_000, "is_incremental": false, "reads_committed": true,
        "offsets": offsets, "forgotten": [],
    });
    input(json!({"wire": [connection, {"request": {
        "api": 1, "version": 11, "correlation_id": 7, "bytes": 100, "sent_at": 0,
        "expects_response": true, "body": {"fetch": fetch},
    }}]}))
}

fn response(connection: u64, content: &Value) -> Input {
    input(json!({"wire": [connection, {"response": [7, 100, {"content": content}]}]}))
}

/// An input of each kind that has lists. An entry is a partition, a number, and whether it failed.
fn listing(kind: u8, connection: u64, entries: &[(usize, Option<i64>, bool)]) -> Input {
    let list = |entry: &dyn Fn(usize, Option<i64>, bool) -> Value| -> Vec<Value> {
        (entries.iter())
            .map(|&(index, number, has_failed)| entry(index, number, has_failed))
            .collect()
    };
    let offsets = list(&|index, number, _| json!([partition(index), number.unwrap_or(-1)]));
    match kind {
        0 => fetch(
            connection,
            &list(&|index, number, _| json!([partition(index), number])),
        ),
        1 => {
            let partitions = list(&|index, number, has_failed| {
                json!({
                    "partition": partition(index), "offset": number, "data_end": number,
                    "records": number.map_or(0, i64::cast_unsigned),
                    "rejected": if has_failed { vec![u64::MAX] } else { Vec::new() },
                })
            });
            response(connection, &json!({"partitions": partitions}))
        }
        2 => {
            let leaders = list(
                &|index, _, has_failed| json!([index, {"node": (!has_failed).then_some(1), "epoch": 3}]),
            );
            let topic = json!({"name": "in", "id": null, "error": null, "leaders": leaders});
            response(connection, &json!({"metadata": [topic]}))
        }
        3 => input(json!({"leader": {
            "topics": list(&|index, _, has_failed| {
                json!([format!("t{index}"), null, u8::from(has_failed)])
            }),
            "offsets": list(&|index, number, _| {
                let end = number.unwrap_or(0);
                let log = json!({"start": number, "last_stable": end, "high_watermark": end / 2});
                json!([partition(index), log])
            }),
        }})),
        4 => input(json!({"committed": {"requested_at": 0, "group": "g", "offsets": offsets}})),
        5 => {
            let owned = list(&|index, _, _| partition(index));
            let (first, second) = owned.split_at(owned.len() / 2);
            let view = json!({
                "state": "Stable", "epoch": null, "members": {},
                "assignments": {"a": first, "b": [], "c": second},
            });
            input(json!({"group": {"requested_at": 0, "group": "g", "found": [1, view]}}))
        }
        6 => input(json!({"wire": [connection, {"request": {
            "api": 8, "version": 7, "correlation_id": 7, "bytes": 100, "sent_at": 0,
            "expects_response": true,
            "body": {"commit": {"group": "g", "offsets": offsets, "transaction": null}},
        }}]})),
        _ => input(json!({"wire": [connection, {"closed": {"by_client": true}}]})),
    }
}

fn any_listing() -> impl Strategy<Value = Input> {
    let number = prop::sample::select(vec![None, Some(0), Some(1), Some(i64::MIN), Some(i64::MAX)]);
    let entry = (0..50_usize, number, prop::bool::weighted(0.1));
    let entries = prop::collection::vec(entry, 0..70);
    (0..8_u8, 0..2_u64, entries, any::<bool>()).prop_map(
        |(kind, connection, mut entries, is_sorted)| {
            if is_sorted {
                entries.sort_unstable();
            }
            listing(kind, connection, &entries)
        },
    )
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    #[test]
    fn any_lists_are_read_as_they_were_written(
        inputs in prop::collection::vec(any_listing(), 40),
    ) {
        assert_round_trip(&(0..).zip(inputs).collect());
    }
}

#[test]
fn stored_histories_are_read_again_after_they_are_rewritten() {
    for name in ["same-offset", "new-partitions", "connect"] {
        let archive = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."))
            .join(format!("tests/data/apps/histories/{name}.tar.xz"));
        let unpacked = Command::new("tar")
            .arg("-xJOf")
            .arg(archive)
            .args(["--wildcards", "*.history.jsonl"])
            .output()
            .unwrap();
        let entries = read_text(&unpacked.stdout).unwrap();
        assert!(entries.len() > 20, "{name}");
        assert_round_trip(&entries);
    }
}

#[test]
fn the_size_of_a_list_depends_on_its_changes_and_not_on_its_length() {
    // As in librdkafka, each round starts with the next partition. One offset advances in each.
    let bytes_of_later_rounds = |partitions: usize| {
        let mut offsets = Vec::from_iter((0..partitions).map(|index| (index, Some(1), false)));
        let mut entries = Vec::new();
        for round in 0..9 {
            offsets.rotate_left(1);
            offsets[round * 3].1 = Some(2);
            entries.extend((0..7).map(|kind| (0, listing(kind, 1, &offsets))));
        }
        let all = assert_round_trip(&entries);
        entries.truncate(7);
        all - assert_round_trip(&entries)
    };
    let (short, long) = (bytes_of_later_rounds(80), bytes_of_later_rounds(800));
    assert!(long < 2 * short + 500, "{short} and {long} bytes");
}

#[test]
fn the_stored_form_of_changes_keeps_its_meaning() {
    let line = |edits: Value| {
        let input = json!({"committed": {"requested_at": 0, "group": "g", "offsets": []}});
        format!("{}\n", json!([0, input, [edits]]))
    };
    let whole = |index: usize| json!({"entry": [partition(index), 10]});
    let first = line(json!([whole(0), whole(1), whole(2)]));
    let second = line(json!([{"seek": 1}, 1, [5], 1]));
    let entries = read_text(format!("{first}{second}").as_bytes()).unwrap();
    assert_eq!(
        json!(entries[1].1)["committed"]["offsets"],
        json!([[partition(1), 10], [partition(2), 15], [partition(0), 10]])
    );
    for damaged in [json!([{"seek": 3}, 1]), json!([[null]]), json!([1 << 30])] {
        let error = read_text(format!("{first}{}", line(damaged)).as_bytes()).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
    }
}

#[test]
fn a_history_that_is_known_to_be_cut_off_is_not_replayed() {
    let second = Input::Second {
        second: 0,
        is_refusing: false,
    };
    // Only the header can tell these two files apart.
    let inputs = [Input::Created(Box::default()), Input::Finished, second];
    for is_complete in [true, false] {
        let file = written((0..).zip(inputs.clone()).collect(), is_complete);
        assert_eq!(Rejudged::read(file).unwrap().is_some(), is_complete);
    }
}
