//! What an application can reach on an existing cluster.

use super::matrix::State;
use super::{Fake, with_cluster};

const PLAN: &str = "name = 'p'\nphases = { warmup = '0s', steady = '1s', recovery = '0s' \
                    }\nexpect = [{ metric = 'records.lost', is = '== 0' }]\n";

impl Fake {
    pub(super) fn write_plan(&self, tables: &str) {
        std::fs::write(
            self.folder.path().join("plan.toml"),
            format!("{PLAN}{tables}"),
        )
        .unwrap();
    }
}

#[tokio::test]
async fn under_no_command_does_an_application_reach_the_users_topic_or_group() {
    with_cluster(State::Healthy, async |cluster| {
        cluster.check_applications_with_the_users_names().await;
    })
    .await;
}

#[tokio::test]
async fn an_existing_topic_is_written_only_with_permission_and_never_deleted() {
    with_cluster(State::Healthy, async |cluster| {
        cluster.check_applications_with_an_existing_topic().await;
    })
    .await;
}

#[test]
fn a_name_cannot_be_both_the_runs_and_an_existing_topic() {
    let fake = Fake::start(State::Healthy);
    let app = "[[apps]]\nname = 'app'\ncommand = ['true']\nexisting-topics = ['orders']\n";
    fake.write_plan(&format!(
        "[[topic]]\nname = 'orders'\npartitions = 1\nreplication = 1\n{app}"
    ));
    assert!(
        fake.output("run plan.toml --dry-run", 2)
            .contains("`orders` is also a topic of the run")
    );
    fake.write_plan(&app.replace("orders", "absent"));
    assert!(
        fake.output("run plan.toml --dry-run", 2)
            .contains("the cluster has no topic `absent`")
    );
}

#[test]
fn a_program_that_is_given_a_brokers_address_is_refused() {
    let fake = Fake::start(State::Healthy);
    let broker = &fake.listeners[2];
    let app = "[[apps]]\nname = 'app'\ncommand = ['true']\n";
    for tables in [
        format!("{app}env.BROKERS = '{broker}'"),
        format!("{app}[[check]]\ncommand = ['true', '-b', '{broker}']"),
    ] {
        fake.write_plan(&tables);
        for command in ["run plan.toml --dry-run", "run plan.toml --allow-exec"] {
            assert!(
                fake.output(command, 2)
                    .contains("write {bootstrap} in its place"),
                "{command}"
            );
        }
    }
}
