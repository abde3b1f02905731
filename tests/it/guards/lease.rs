//! The lease and the ACL checks, on clusters that restrict their users.

use super::matrix::{self, PROPERTY, State};
use super::{Fake, check, with_cluster};

const HEAD: &str = "name = 'p'\nphases = { warmup = '0s', steady = '1s', recovery = '30m' \
                    }\naudit = { read = 'none' }\n";
const OWN_TOPIC: &str = "[[topic]]\nname = 't'\npartitions = 2\nreplication = \
                         2\nconfig.retention.ms = 60000\n[[producers]]\nname = 'g'\ntopics = \
                         ['t']\nrate = '20/s'\n";
const NO_TOPIC: &str = "[[producers]]\nname = 'g'\nexisting-topics = ['orders']\nrate = '20/s'\n";
const RUN: &str = "run p.toml --allow-faults --allow-writes";

const ON_OWN_TOPICS: &str = "topic:Create topic:Describe topic:Write topic:Read topic:Delete";

fn write(cluster: matrix::Cluster<'_>, name: &str, text: &str) {
    std::fs::write(cluster.folder.join(name), text).unwrap();
}

/// A plan that needs the lease.
fn reconfiguring(load: &str) -> String {
    format!(
        "{HEAD}{load}[[step]]\nat = '0s'\nconfig = {{ broker = 0, set = {{ {PROPERTY} = 20000 }} \
         }}\n"
    )
}

#[tokio::test]
async fn disabled_deletion() {
    let fake = check(State::DeletionDisabled).await;
    assert!(
        fake.output("run load.toml --dry-run", 0)
            .contains("so the run's topics stay")
    );
    assert_eq!(
        std::fs::read_dir(fake.folder.path().join("chaos/journal"))
            .unwrap()
            .count(),
        0
    );
}

#[tokio::test]
async fn a_topic_policy() {
    check(State::TopicPolicy).await;
}

#[tokio::test]
async fn minimal_acls() {
    check(State::MinimalAcls).await;
}

#[tokio::test]
async fn another_machine_overcomes_only_the_lease_of_a_run_that_has_ended() {
    with_cluster(State::Healthy, async |cluster| {
        cluster.check_lease_from_another_machine().await;
    })
    .await;
}

#[tokio::test]
async fn another_machine_overcomes_a_lease_that_cannot_be_deleted() {
    with_cluster(State::DeletionDisabled, async |cluster| {
        cluster.check_lease_from_another_machine().await;
    })
    .await;
}

#[tokio::test]
async fn simultaneous_claims_that_cannot_be_deleted() {
    with_cluster(State::DeletionDisabled, async |cluster| {
        cluster.check_simultaneous_commands().await;
    })
    .await;
}

#[tokio::test]
async fn the_lease_and_its_release_obey_each_policy_that_the_plan_obeys() {
    for state in [State::Healthy, State::DeletionDisabled] {
        with_cluster(state, async |cluster| {
            write(cluster, "p.toml", &reconfiguring(OWN_TOPIC));
            // Without DescribeConfigs, the run cannot read the properties of its claim back.
            write(
                cluster,
                "acls",
                &format!("{ON_OWN_TOPICS} cluster:AlterConfigs"),
            );
            for policy in [
                "two-replicas retention short-name",
                "two-replicas several-partitions retention suffix",
            ] {
                write(cluster, "policy", policy);
                cluster.assert_changes_property(RUN).await;
            }
        })
        .await;
    }
}

#[tokio::test]
async fn a_plan_without_topics_gets_the_lease_or_is_refused() {
    with_cluster(State::Healthy, async |cluster| {
        write(cluster, "p.toml", &reconfiguring(NO_TOPIC));
        write(cluster, "policy", "retention");
        cluster
            .assert_refused(RUN, "the lease can copy the plan's first [[topic]]")
            .await;
        write(cluster, "policy", "two-replicas");
        write(cluster, "acls", "orders:Describe orders:Read");
        let all_that_is_missing = "an ACL is missing: Create, Describe, Delete on the topics with \
                                   the prefix `chaos-`, for the lease on changing the brokers\n  \
                                   an ACL is missing: Write on the topic orders, for the plan's \
                                   producers\n  an ACL is missing: AlterConfigs on the cluster, \
                                   for `config` on line 8";
        cluster.assert_refused(RUN, all_that_is_missing).await;
        write(
            cluster,
            "acls",
            "orders:Describe orders:Write cluster:AlterConfigs topic:Create topic:Describe \
             topic:Delete",
        );
        cluster.assert_changes_property(RUN).await;
        write(
            cluster,
            "acls",
            "orders:Describe orders:Write cluster:AlterConfigs cluster:Create topic:Describe \
             topic:Delete",
        );
        cluster.assert_changes_property(RUN).await;
    })
    .await;
}

#[tokio::test]
async fn a_step_that_deletes_a_topic_is_refused_where_none_can_be_deleted() {
    with_cluster(State::DeletionDisabled, async |cluster| {
        write(
            cluster,
            "p.toml",
            &format!("{HEAD}{OWN_TOPIC}[[step]]\nat = '0s'\nrecreate-topic = {{ topic = 't' }}\n"),
        );
        cluster
            .assert_refused(RUN, "which `recreate-topic` on line 13 needs")
            .await;
    })
    .await;
}

#[tokio::test]
async fn missing_acls_of_groups_and_transactions_are_named_before_anything_is_created() {
    with_cluster(State::Healthy, async |cluster| {
        let group =
            "[[consumer-groups]]\nname = 'billing'\nengine = 'librdkafka'\ntopics = ['t']\n";
        let transactions = "engine = 'librdkafka'\ntransaction = {}\n";
        for (clients, granted, missing) in [
            (group, "group:Describe", "Read, Delete on the groups"),
            (group, "group:Describe group:Read", "Delete on the groups"),
            (
                transactions,
                "transaction:Describe",
                "Write on the transactional IDs",
            ),
        ] {
            write(cluster, "p.toml", &format!("{HEAD}{OWN_TOPIC}{clients}"));
            write(cluster, "acls", &format!("{ON_OWN_TOPICS} {granted}"));
            cluster
                .assert_refused(
                    RUN,
                    &format!("an ACL is missing: {missing} with the prefix `chaos-`"),
                )
                .await;
        }
    })
    .await;
}

#[test]
fn recreating_a_topic_needs_describe_configs_only_to_keep_its_properties() {
    let fake = Fake::start(State::MinimalAcls);
    let dry_run = |arguments: &str, code| {
        let plan =
            format!("{HEAD}{OWN_TOPIC}[[step]]\nat = '0s'\nrecreate-topic = {{ {arguments} }}\n");
        std::fs::write(fake.folder.path().join("p.toml"), plan).unwrap();
        fake.output("run p.toml --dry-run", code)
    };
    dry_run("topic = 't', config.retention.ms = 1000", 0);
    assert!(dry_run("topic = 't'", 3).contains("an ACL is missing: DescribeConfigs on the topics"));
}

#[tokio::test]
async fn a_repair_that_succeeds_at_the_second_attempt_says_so() {
    with_cluster(State::Healthy, async |cluster| {
        let before = cluster.prepare().await;
        let mut run = cluster.start("run other.toml --allow-faults");
        cluster.until_property_is_changed().await;
        write(cluster, "fail-next-alter", "");
        write(cluster, "down-1", "");
        run.assert_end(Some(3), "broker 1 stopped responding").await;
        std::fs::remove_file(cluster.folder.join("down-1")).unwrap();
        cluster.until_restored(&before).await;
        let output = run.output();
        let parts = Vec::from_iter(output.split("cannot restore the properties of broker 0"));
        assert!(
            matches!(parts[..], [_, after] if after.contains("broker properties are restored")),
            "{output}"
        );
    })
    .await;
}
