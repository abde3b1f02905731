//! Both ends of the protocol, joined by a stream in memory. Real brokers and processes are in the
//! live tests.

use std::time::Duration;

use tokio::io::{AsyncWriteExt, duplex};

use super::program::serve;
use super::protocol::{
    self, Command, Connection, LoadCommand, OpenError, ProducerReport, SILENCE_MAX,
};
use crate::share::Division;
use chaos_audit::ledger::{Outcomes, PairOutcomes, ProducerEntry};
use chaos_common::clock::Clock;
use chaos_common::ids::{PartitionIndex, ProducerIndex};
use chaos_kafka::net::security::Security;

#[test]
fn outcomes_survive_the_stream() {
    let pair = |partition, failed: &[u32]| {
        let mut outcomes = Outcomes::default();
        outcomes.acknowledged = (0..100_000).step_by(3).collect();
        for number in failed {
            outcomes.failed_mut().insert(*number);
        }
        PairOutcomes {
            topic: "t".into(),
            partition: PartitionIndex(partition),
            outcomes,
        }
    };
    let entry = ProducerEntry {
        group: "g".to_owned(),
        producer: ProducerIndex(7),
        sent: 9,
        pairs: vec![pair(0, &[]), pair(-1, &[u32::MAX])],
    };
    let line = serde_json::to_string(&ProducerReport::of(entry.clone())).unwrap();
    assert_eq!(
        serde_json::from_str::<ProducerReport>(&line)
            .unwrap()
            .into_entry()
            .unwrap(),
        entry
    );
}

#[test]
fn credentials_carry_their_stores_and_are_never_shown() {
    let text = "security.protocol=SASL_SSL\nssl.truststore.location=ca.jks\nsasl.mechanism=PLAIN\nsasl.jaas.config=m required username=u password=pencil;";
    let store = include_bytes!("../../../../tests/data/security/truststore.jks");
    let security = Security::of_client_properties(text, &|_| Ok(store.to_vec())).unwrap();
    let files = security.source().unwrap();
    let copy = serde_json::from_str::<chaos_kafka::net::security::ClientFiles>(
        &serde_json::to_string(files).unwrap(),
    )
    .unwrap()
    .security()
    .unwrap();
    assert_eq!(
        copy.stores().unwrap().authorities,
        security.stores().unwrap().authorities
    );
    assert_eq!(copy.credentials().unwrap().password.expose(), "pencil");
    assert!(!format!("{security:?}").contains("pencil"));
}

#[tokio::test(start_paused = true)]
async fn a_worker_exits_when_its_coordinator_is_silent_or_gone() {
    for (is_closed, expected, duration) in [
        (false, "no message for 15 s", SILENCE_MAX),
        (true, "the connection was closed", Duration::ZERO),
    ] {
        let (ours, theirs) = duplex(1_024);
        let clock = Clock::real();
        let began = clock.now();
        let worker = tokio::spawn(serve(Box::new(theirs), None, clock.clone()));
        let _open = Some(
            Connection::open(String::new(), Box::new(ours))
                .await
                .unwrap(),
        )
        .filter(|_| !is_closed);
        let error = worker.await.unwrap().unwrap_err().to_string();
        assert_eq!(
            (error, clock.now().since(began)),
            (format!("the coordinator is gone: {expected}"), duration)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_worker_with_a_load_exits_after_four_seconds_of_silence() {
    let (mut ours, theirs) = duplex(1 << 16);
    let clock = Clock::real();
    let began = clock.now();
    let mut start = Vec::new();
    protocol::encode(
        &Command::Load(LoadCommand::Start {
            load_start: 0,
            steady: 0,
        }),
        &mut start,
    )
    .unwrap();
    ours.write_all(&start).await.unwrap();
    let _ = serve(Box::new(theirs), None, clock.clone()).await;
    assert_eq!(clock.now().since(began), Duration::from_secs(4));
}

#[tokio::test]
async fn a_worker_of_another_version_is_rejected() {
    let (ours, mut theirs) = duplex(1_024);
    theirs
        .write_all(b"chaos 9.9.9 \x1b(worker protocol 1)\n")
        .await
        .unwrap();
    let opened = Connection::open(String::new(), Box::new(ours)).await;
    assert!(matches!(
        opened,
        Err(OpenError::OtherVersion(version)) if version == "chaos 9.9.9 (worker protocol 1)"
    ));
}

fn divide(groups: &str, workers: u32) -> Result<Division, String> {
    let text = format!(
        "name = 'p'\ntopic = [{{ name = 't', partitions = 1, replication = 1 }}]\n{groups}"
    );
    Division::of(&chaos_plan::read("p.toml", &text).unwrap().plan, workers)
}

fn producers(name: &str, more: &str) -> String {
    format!("[[producers]]\nname = '{name}'\ntopics = ['t']\nrate = '1/s'\n{more}\n")
}

#[test]
fn ranges_cover_each_group_once_and_keep_shared_clients_whole() {
    let groups = [
        producers("a", "count = 10"),
        producers("b", "count = 7\nshare = 3"),
        producers("c", ""),
        producers("d", ""),
    ];
    let division = divide(&groups.concat(), 4).unwrap();
    let ranges = |group| {
        division
            .workers
            .iter()
            .map(|share| share.divided(group).unwrap())
            .collect::<Vec<_>>()
    };
    assert_eq!(ranges("a"), [0..3, 3..6, 6..8, 8..10]);
    assert_eq!(ranges("b"), [0..3, 3..3, 3..6, 6..7]);
    assert_eq!(
        (ranges("c"), ranges("d")),
        (vec![0..0, 0..1, 1..1, 1..1], vec![0..0, 0..0, 0..1, 1..1])
    );
    assert_eq!(
        division
            .workers
            .iter()
            .map(|share| share.counts()[0])
            .sum::<u32>(),
        19
    );
    assert_eq!(division.coordinator.of("a", 10), 0..0);
}

#[test]
fn groups_that_need_the_coordinator_stay_there_and_idle_workers_are_rejected() {
    let staying =
        producers("java", "engine = 'java'\ncount = 5") + &producers("wire", "observe = 'wire'");
    let division = divide(&(producers("a", "count = 2") + &staying), 2).unwrap();
    assert_eq!(
        (&division.undivided, division.coordinator.of("java", 5)),
        (&vec!["java".to_owned(), "wire".to_owned()], 0..5)
    );
    assert_eq!(division.workers[0].divided("java"), None);
    assert!(
        divide(&staying, 1)
            .unwrap_err()
            .contains("the plan has none")
    );
    assert!(
        divide(&producers("a", "count = 2"), 3)
            .unwrap_err()
            .contains("use at most 2")
    );
}
