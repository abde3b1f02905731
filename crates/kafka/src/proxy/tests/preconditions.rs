//! Which errors a broker can return for a request. The expected values follow Kafka's request
//! handlers and coordinators.

use kafka_protocol::messages::*;

use super::samples::*;
use super::{Connection, Fault, Rule, Rules};
use crate::proxy::errors::broker_error;
use crate::wire::error::ErrorCode;
use crate::wire::names::api_name;
use chaos_common::ids::Precondition;

fn connection() -> Connection {
    let mut connection = Connection::new();
    connection.view.follows_rules = true;
    connection
}

impl Connection {
    fn can_get<R: Sample>(&mut self, error: &str, version: i16, request: &R) -> bool {
        self.exchange(version, request, &R::response(version));
        let precondition = broker_error(&api_name(R::KEY), error).unwrap().precondition;
        precondition.is_none_or(|needed| self.calls.last().unwrap().preconditions.contains(&needed))
    }
}

#[test]
fn the_errors_of_a_commit_depend_on_the_group_protocol() {
    let possible = |connection: &mut Connection, generation| {
        let commit = OffsetCommitRequest::request(9).with_generation_id_or_member_epoch(generation);
        [
            "UNKNOWN_MEMBER_ID",
            "ILLEGAL_GENERATION",
            "REBALANCE_IN_PROGRESS",
            "STALE_MEMBER_EPOCH",
        ]
        .map(|error| connection.can_get(error, 9, &commit))
    };
    let connection = &mut connection();
    assert_eq!(possible(connection, -1), [false; 4]);
    assert_eq!(possible(connection, 3), [true, true, true, false]);
    let heartbeat = |epoch| {
        ConsumerGroupHeartbeatRequest::default()
            .with_member_id("m".into())
            .with_member_epoch(epoch)
    };
    assert_eq!(
        [0, 3].map(|epoch| connection.can_get("FENCED_MEMBER_EPOCH", 1, &heartbeat(epoch))),
        [false, true]
    );
    assert_eq!(possible(connection, 3), [true, false, false, true]);
    let commit = |generation| TxnOffsetCommitRequest::request(4).with_generation_id(generation);
    assert_eq!(
        [-1, 3].map(|generation| connection.can_get("ILLEGAL_GENERATION", 4, &commit(generation))),
        [false, true]
    );
}

#[test]
fn the_coordinator_validates_an_offset_fetch_only_with_a_member_epoch() {
    let connection = &mut connection();
    for (version, member, epoch, is_possible) in [
        (8, None, -1, false),
        (9, None, -1, false),
        (9, Some("m"), 3, true),
    ] {
        let group = offset_fetch_request::OffsetFetchRequestGroup::default()
            .with_member_id(member.map(Into::into))
            .with_member_epoch(epoch);
        let request = OffsetFetchRequest::default().with_groups(vec![group]);
        assert_eq!(
            ["UNKNOWN_MEMBER_ID", "STALE_MEMBER_EPOCH"]
                .map(|error| connection.can_get(error, version, &request)),
            [is_possible; 2]
        );
    }
}

#[test]
fn the_errors_of_producers_depend_on_acks_versions_and_transactions() {
    let connection = &mut connection();
    assert_eq!(
        [1, -1].map(|acks| connection.can_get(
            "NOT_ENOUGH_REPLICAS",
            9,
            &ProduceRequest::request(9).with_acks(acks)
        )),
        [false, true]
    );
    assert_eq!(
        [12, 13].map(|version| connection.can_get(
            "UNKNOWN_TOPIC_ID",
            version,
            &ProduceRequest::request(version)
        )),
        [false, true]
    );
    let id = || Some(TransactionalId("t".into()));
    let mut is_concurrent = |(version, id)| {
        connection.can_get(
            "CONCURRENT_TRANSACTIONS",
            version,
            &ProduceRequest::request(version).with_transactional_id(id),
        )
    };
    assert_eq!(
        [(11, id()), (12, None), (12, id())].map(&mut is_concurrent),
        [false, false, true]
    );
    let init = |id| InitProducerIdRequest::default().with_transactional_id(id);
    assert_eq!(
        [None, id()].map(|id| connection.can_get("NOT_COORDINATOR", 4, &init(id))),
        [false, true]
    );
}

#[test]
fn the_errors_of_consumers_depend_on_sessions_epochs_and_timestamps() {
    let connection = &mut connection();
    let fetch = |(session, leader)| {
        let mut request = FetchRequest::request(12).with_session_epoch(session);
        request.topics[0].partitions[0].current_leader_epoch = leader;
        request
    };
    let fetches = [(0, 5), (1, -1)].map(fetch);
    assert_eq!(
        fetches
            .each_ref()
            .map(|fetch| connection.can_get("FETCH_SESSION_ID_NOT_FOUND", 12, fetch)),
        [false, true]
    );
    assert_eq!(
        fetches
            .each_ref()
            .map(|fetch| connection.can_get("UNKNOWN_LEADER_EPOCH", 12, fetch)),
        [true, false]
    );
    let mut is_unavailable = |(version, timestamp)| {
        let partitions = vec![message!(list_offsets_request::ListOffsetsPartition {
            timestamp: timestamp
        })];
        let topics = vec![message!(list_offsets_request::ListOffsetsTopic {
            partitions: partitions
        })];
        connection.can_get(
            "OFFSET_NOT_AVAILABLE",
            version,
            &ListOffsetsRequest::default().with_topics(topics),
        )
    };
    assert_eq!(
        [(4, -1), (5, -2), (5, -1)].map(&mut is_unavailable),
        [false, false, true]
    );
    let offsets = |is_stable| OffsetFetchRequest::default().with_require_stable(is_stable);
    assert_eq!(
        [false, true].map(|is_stable| connection.can_get(
            "UNSTABLE_OFFSET_COMMIT",
            9,
            &offsets(is_stable)
        )),
        [false, true]
    );
}

#[test]
fn an_old_version_does_not_get_an_error_that_the_broker_replaces_for_it() {
    let connection = &mut connection();
    let fetches = [4, 5, 6, 12].map(|version| {
        connection.can_get(
            "KAFKA_STORAGE_ERROR",
            version,
            &FetchRequest::request(version),
        )
    });
    assert_eq!(fetches, [false, false, true, true]);
    let commit = |version| {
        connection.can_get(
            "COORDINATOR_LOAD_IN_PROGRESS",
            version,
            &TxnOffsetCommitRequest::request(version),
        )
    };
    assert_eq!([0, 1, 2, 5].map(commit), [false, false, true, true]);
}

#[test]
fn a_rule_fires_only_on_a_request_with_its_precondition() {
    let rule = Rule {
        precondition: Some(Precondition::AcksAll),
        ..Rule::always(Fault::Error {
            api: 0,
            code: ErrorCode(19),
        })
    };
    let mut connection = Connection {
        rules: Rules::new(&[rule]),
        ..connection()
    };
    let fired = |acks| {
        connection.exchange(
            9,
            &ProduceRequest::request(9).with_acks(acks),
            &ProduceRequest::response(9),
        );
        connection.fired.len()
    };
    assert_eq!([1, -1].map(fired), [0, 1]);
}
