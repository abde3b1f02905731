//! After `kill -9`, the files are valid, and `chaos clean` or the next start removes the leftovers
//! and nothing else.

use std::collections::HashMap;

use bollard::Docker;
use bollard::models::ContainerCreateBody;
use bollard::query_parameters::{CreateContainerOptionsBuilder, InspectContainerOptions};
use chaos_cluster::daemon::Daemon;
use chaos_cluster::janitor::{self, Fate};
use chaos_cluster::{image, inventory};

use crate::cluster::assert_nothing_left;
use crate::plans::{one_node, steps};
use crate::program::{Running, chaos, leftovers, run_command, text};
use crate::results::{events, run_json};
use crate::support::{self, KAFKA};

async fn fate(run: &str) -> Fate {
    janitor::fate_of(
        &inventory::all(&Daemon::connect().await.unwrap())
            .await
            .unwrap()[run],
    )
}

/// Kills `chaos cluster up` before its cluster is ready, and so before it is kept. Returns the
/// cluster's id.
async fn abandon_a_start() -> String {
    let mut starting = Running::start(&["cluster", "up", "--kafka", KAFKA, "--nodes", "1"]);
    let run = crate::cluster::ending::run_owned_by(starting.pid()).await;
    // From here on no request that creates something is in flight.
    starting.wait_for("waiting");
    assert_eq!(fate(&run).await, Fate::InUse);
    starting.signal("KILL");
    starting.end();
    assert_eq!(fate(&run).await, Fate::Leftover);
    run
}

fn succeeded(arguments: &[&str]) -> String {
    let output = chaos(arguments).output().unwrap();
    assert!(output.status.success(), "{}", text(&output));
    text(&output)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_run_leaves_valid_files_and_clean_removes_only_its_leftovers() {
    let _turn = support::alone().await;
    let unrelated = UnrelatedContainer::start().await;
    let first = abandon_a_start().await;

    let folder = tempfile::tempdir().unwrap();
    let groups = ["librdkafka", "java"].map(|name| {
        format!("[[consumer-groups]]\nname = '{name}'\nengine = '{name}'\ntopics = ['orders']\n")
    });
    let actions = steps([
        "pause = { member = 'java/0' }",
        "pause = { member = 'librdkafka/0' }",
        "wait = { for = '120s' }",
    ]);
    let (mut command, out) = run_command(
        folder.path(),
        &one_node("0s", &(groups.concat() + &actions)),
    );
    let mut running = Running::of(&mut command);
    running.wait_for(" s  wait ");
    let member = crate::groups::members(&running, "librdkafka/0").remove(0);
    assert_nothing_left(&first).await;
    let run = run_json(&out);
    let active = run["run_id"].as_str().unwrap();
    let objects = leftovers(&run);

    let orphan = abandon_a_start().await;
    let dry = succeeded(&["clean", "--dry-run"]);
    assert!(
        dry.contains(&format!("{orphan}: orphaned")) && dry.contains("would remove"),
        "{dry}"
    );
    assert_eq!(
        (fate(&orphan).await, fate(active).await),
        (Fate::Leftover, Fate::InUse)
    );
    let cleaned = succeeded(&["clean"]);
    assert!(
        cleaned.contains(&format!("{active}: in use; skipped")),
        "{cleaned}"
    );
    assert_nothing_left(&orphan).await;

    support::until("two seconds are recorded", || {
        events(&out, &["generator"]).len() >= 2
    })
    .await;
    running.signal("KILL");
    let results = running.results(&out);
    assert_eq!(results.run["verdict"], "INTERRUPTED");
    // Paused members end too. Until it is reaped, a dead process has an empty command line.
    support::until("the librdkafka member ends", || {
        std::fs::read(format!("/proc/{member}/cmdline"))
            .unwrap_or_default()
            .is_empty()
    })
    .await;
    let (java, cluster): (Vec<_>, Vec<_>) = objects
        .into_iter()
        .partition(|name| name.contains("-clients-java"));
    support::until("the Java member ends", || {
        !leftovers(&run).contains(&java[0])
    })
    .await;
    assert_eq!(
        leftovers(&run),
        cluster,
        "a killed process cannot remove its cluster"
    );
    assert_eq!(
        results.events(&["run_started", "run_ended"]).len(),
        1,
        "every complete line is valid, and the end is missing"
    );
    assert_eq!(
        chaos(&["report", out.to_str().unwrap()])
            .output()
            .unwrap()
            .status
            .code(),
        Some(130)
    );
    assert!(
        results
            .text("report.html")
            .contains("verdict-interrupted\">INTERRUPTED</p>")
    );
    succeeded(&["clean"]);
    assert_nothing_left(active).await;
    assert!(
        unrelated.exists().await,
        "a container without our label was touched"
    );
}

/// A container that does not belong to chaos.
struct UnrelatedContainer {
    docker: Docker,
    name: String,
}

impl UnrelatedContainer {
    async fn start() -> Self {
        let docker = Docker::connect_with_defaults()
            .unwrap()
            .negotiate_version()
            .await
            .unwrap();
        let name = format!("stranger-{}", std::process::id());
        let named = CreateContainerOptionsBuilder::new().name(&name).build();
        let image = image::find(&Daemon::connect().await.unwrap(), KAFKA)
            .await
            .unwrap();
        let labels = HashMap::from([("io.kafka-chaos.node".to_owned(), "1".to_owned())]);
        let request = ContainerCreateBody {
            image,
            labels: Some(labels),
            ..ContainerCreateBody::default()
        };
        docker.create_container(Some(named), request).await.unwrap();
        Self { docker, name }
    }

    async fn exists(&self) -> bool {
        self.docker
            .inspect_container(&self.name, None::<InspectContainerOptions>)
            .await
            .is_ok()
    }
}

impl Drop for UnrelatedContainer {
    fn drop(&mut self) {
        let _ = std::process::Command::new("docker")
            .args(["rm", "--force", "--volumes", &self.name])
            .output();
    }
}
