//! Recorded rounds of the blind test (`tests/live/full/blind`): the analysis names the blocked layer without seeing the step that blocked it.

mod answer;

use std::fs::File;

use self::answer::Stuck;

#[test]
fn the_blocked_layer_of_each_recorded_round_is_named() {
    for (name, stuck) in [
        ("quorum", Stuck::Quorum),
        ("broker-link", Stuck::BrokerLink(2)),
        ("client-cache", Stuck::ClientCache),
        ("client-link", Stuck::ClientLink(3)),
        ("nothing", Stuck::Nothing),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let recorded = File::open(format!("{}/tests/data/blind/{name}.jsonl.gz", env!("CARGO_MANIFEST_DIR"))).unwrap();
        std::io::copy(&mut flate2::read::GzDecoder::new(recorded), &mut File::create(folder.path().join("facts.jsonl")).unwrap()).unwrap();
        answer::assert_right(folder.path(), stuck);
    }
}
