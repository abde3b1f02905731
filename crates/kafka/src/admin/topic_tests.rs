//! Validating and creating topics on clusters that differ from a plain KRaft one.

use std::time::Duration;

use kafka_protocol::messages::ApiKey;

use super::fake::{FakeBroker, Shared, one_broker, shared};
use super::{Admin, AdminError, ErrorCode, NewTopic, Placement, ValidatedTopics};
use chaos_common::clock::Clock;
use chaos_common::ids::BrokerId;

fn without_retries(broker: &FakeBroker) -> Admin {
    Admin::new(vec![broker.host_port()], "chaos-admin", Clock::real())
        .with_retry_timeout(Duration::ZERO)
}

fn topic(name: &str, placement: Placement) -> NewTopic {
    NewTopic {
        name: name.into(),
        placement,
        config: [].into(),
    }
}

fn counted(name: &str, partitions: u32) -> NewTopic {
    topic(
        name,
        Placement::Counted {
            partitions,
            replication_factor: 1,
        },
    )
}

fn requests(state: &Shared, api: ApiKey) -> usize {
    state
        .lock()
        .unwrap()
        .requests
        .iter()
        .filter(|(_, key, _)| *key == api)
        .count()
}

fn topic_names(state: &Shared) -> Vec<String> {
    state.lock().unwrap().topics.keys().cloned().collect()
}

#[tokio::test(start_paused = true)]
async fn in_zookeeper_mode_a_request_goes_straight_to_the_controller_that_metadata_names() {
    let state = shared(5);
    state.lock().unwrap().uses_zookeeper = true;
    let mut brokers = Vec::new();
    for id in 1..=5 {
        brokers.push(FakeBroker::start(id, 0, &state).await);
    }
    without_retries(&brokers[0])
        .validate_topic(&counted("a", 1))
        .await
        .unwrap();
    assert_eq!(
        (
            requests(&state, ApiKey::CreateTopics),
            topic_names(&state).len()
        ),
        (2, 0)
    );

    // The first creation is redirected, and the second begins at the controller.
    let admin = Admin::new(
        brokers.iter().map(FakeBroker::host_port).collect(),
        "chaos-admin",
        Clock::real(),
    );
    admin.create_topics(&[counted("a", 1)]).await.unwrap();
    admin.create_topics(&[counted("b", 1)]).await.unwrap();
    assert_eq!(requests(&state, ApiKey::CreateTopics), 2 + 2 + 1);
}

#[tokio::test(start_paused = true)]
async fn a_validation_is_retried_and_passes_when_throttled_but_not_when_rejected() {
    // NOT_CONTROLLER and REQUEST_TIMED_OUT; THROTTLING_QUOTA_EXCEEDED; POLICY_VIOLATION.
    for (errors, expected, sent) in [
        (vec![41, 7], None, 3),
        (vec![89, 89], None, 1),
        (vec![44], Some(ErrorCode(44)), 1),
    ] {
        let (state, broker) = one_broker().await;
        state.lock().unwrap().errors.extend(errors);
        let error = without_retries(&broker)
            .validate_topic(&counted("a", 1))
            .await
            .err();
        assert_eq!(error.map(|error| error.code().unwrap()), expected);
        assert_eq!(
            (
                requests(&state, ApiKey::CreateTopics),
                requests(&state, ApiKey::DeleteTopics)
            ),
            (sent, 0)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn each_distinct_topic_is_validated_until_it_has_passed_once() {
    let (state, broker) = one_broker().await;
    let admin = without_retries(&broker);
    let validated = ValidatedTopics::default();
    state.lock().unwrap().errors.push_back(44);
    validated
        .validate(&admin, "one", &counted("one-a", 1))
        .await
        .unwrap_err();
    // Two runs of a plan with `a`, `b` and three numbered topics. The second run has more
    // partitions in `b`.
    for (run, partitions) in [("one", 1), ("two", 2)] {
        for (name, partitions) in [
            ("a", 1),
            ("b", partitions),
            ("n-8", 1),
            ("n-9", 1),
            ("n-10", 1),
        ] {
            validated
                .validate(&admin, run, &counted(&format!("{run}-{name}"), partitions))
                .await
                .unwrap();
        }
    }
    assert_eq!(requests(&state, ApiKey::CreateTopics), 1 + 3 + 1);
}

#[tokio::test(start_paused = true)]
async fn a_topic_that_a_validation_has_created_is_deleted_and_no_other() {
    let (state, broker) = one_broker().await;
    let admin = without_retries(&broker);
    admin.create_topics(&[counted("orders", 1)]).await.unwrap();
    state.lock().unwrap().ignores_validate_only = true;
    admin.validate_topic(&counted("a", 1)).await.unwrap();
    state.lock().unwrap().loses_response = true;
    admin.validate_topic(&counted("b", 1)).await.unwrap();
    // This service does not notice that the topic exists.
    state.lock().unwrap().errors.push_back(0);
    admin.validate_topic(&counted("orders", 1)).await.unwrap();
    assert_eq!(topic_names(&state), ["orders"]);
}

#[tokio::test(start_paused = true)]
async fn only_a_preferred_assignment_gives_way_to_a_policy() {
    let (state, broker) = one_broker().await;
    let admin = without_retries(&broker);
    let replicas = vec![vec![BrokerId(2)], vec![BrokerId(3)]];
    let preferred = |name| topic(name, Placement::Preferred(replicas.clone()));
    admin.create_topics(&[preferred("free")]).await.unwrap();

    state.lock().unwrap().required_factor = Some(1);
    admin.validate_topic(&preferred("bound")).await.unwrap();
    admin
        .create_topics(&[preferred("bound"), counted("plain", 1)])
        .await
        .unwrap();
    let error = admin
        .create_topics(&[topic("assigned", Placement::Assigned(replicas.clone()))])
        .await
        .unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode(44)));
    assert_eq!(topic_names(&state), ["bound", "free", "plain"]);
    let state = state.lock().unwrap();
    assert_eq!(state.topics["free"], [[2], [3]]);
    assert_eq!(state.topics["bound"], [[1], [1]]);
}

#[tokio::test(start_paused = true)]
async fn the_replication_factor_that_a_policy_requires_is_found() {
    let assigned = topic("a", Placement::Assigned(vec![vec![BrokerId(1)]]));
    for (required, rejected, brokers, expected) in [
        (3, counted("a", 1), 3, Some(3)),
        (4, counted("a", 1), 6, Some(4)),
        (3, counted("a", 1), 2, None),
        (1, assigned, 3, Some(1)),
    ] {
        let (state, broker) = one_broker().await;
        state.lock().unwrap().required_factor = Some(required);
        assert_eq!(
            without_retries(&broker)
                .accepted_replication(&rejected, brokers)
                .await,
            expected
        );
        assert!(topic_names(&state).is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn metadata_comes_only_from_the_own_cluster() {
    let (_, broker) = one_broker().await;
    let (other_state, other) = one_broker().await;
    other_state.lock().unwrap().cluster_id = Some("other");
    let admin = Admin::new(
        vec![other.host_port(), broker.host_port()],
        "chaos-admin",
        Clock::real(),
    )
    .in_cluster("fake");
    assert_eq!(
        admin.metadata(None).await.unwrap().brokers[0].listener,
        broker.host_port()
    );
    admin.own_brokers_at(&broker.host_port()).await.unwrap();
    assert!(matches!(
        admin.own_brokers_at(&other.host_port()).await,
        Err(AdminError::OtherCluster { .. })
    ));
}

#[tokio::test(start_paused = true)]
async fn an_empty_list_of_log_directories_is_a_denial_only_before_version_3() {
    for (version, is_denial) in [(2, true), (3, false), (4, false)] {
        let (state, broker) = one_broker().await;
        state.lock().unwrap().log_dirs_version = Some(version);
        let error = without_retries(&broker)
            .log_dirs_of(&broker.host_port(), false)
            .await
            .unwrap_err();
        assert_eq!(
            error.is_authorization(),
            is_denial,
            "version {version}: {error}"
        );
    }
}
