//! Applications from Compose files. They need Docker Compose.

use std::fs;
use std::process::Command;

use serde_json::json;

use crate::apps::app;
use crate::program::{chaos, run_once, run_text_once, text};
use crate::support;

/// Kafka's console tools copy one topic to another, through the address that the file gives them.
const COMPOSE: &str = r#"
name: chaos-test-shop
services:
  kafka: { image: "never-started" }
  cache:
    image: IMAGE
    entrypoint: [sleep, "600"]
  relay:
    image: IMAGE
    container_name: chaos-test-relay
    restart: always
    init: true
    depends_on: [kafka, cache]
    volumes: ["data:/data"]
    entrypoint:
      - sh
      - -c
      - >-
        nslookup -type=a cache. && tool="java -XX:TieredStopAtLevel=1 -cp /opt/kafka/libs/*" && set -f &&
        $$tool org.apache.kafka.tools.consumer.ConsoleConsumer --bootstrap-server kafka:9092 --topic orders --from-beginning |
        $$tool org.apache.kafka.tools.ConsoleProducer --bootstrap-server ${KAFKA_BOOTSTRAP_SERVERS} --topic copies --sync --timeout 0
volumes:
  data: { name: chaos-test-precious }
"#;

fn docker(arguments: &[&str]) -> String {
    String::from_utf8(
        Command::new("docker")
            .args(arguments)
            .output()
            .unwrap()
            .stdout,
    )
    .unwrap()
}

#[tokio::test]
async fn a_compose_service_is_killed_and_removed_and_the_users_volume_stays() {
    let _turn = support::turn(3).await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("compose.yaml");
    fs::write(&file, COMPOSE.replace("IMAGE", "chaos-java-client:4.3.0")).unwrap();
    let plan = format!(
        "name = 'compose'\ncluster = {{ nodes = 1 }}\nphases = {{ warmup = '8s', steady = '2s', \
         recovery = '12s' }}\ntopic = [{{ name = 'orders', partitions = 1, replication = 1 }}, {{ \
         name = 'copies', partitions = 1, replication = 1 }}]\nproducers = [{{ name = 'feed', \
         topics = ['orders'], rate = '10/s', record = {{ template = '{{id}}' }} }}]\napps = [{{ \
         name = 'app', compose = {{ file = {file:?}, service = 'relay', with = ['cache'] }}, \
         listen = 9092 }}]\nflow = [{{ from = 'orders', to = 'copies' }}]\nstep = [{{ at = '0s', \
         restart = {{ member = 'app/0', how = 'kill' }} }}]\n"
    );
    docker(&["volume", "create", "chaos-test-precious"]);
    let results = run_text_once(&plan, &["--allow-exec"]);
    assert_eq!(
        docker(&["volume", "rm", "chaos-test-precious"]).trim(),
        "chaos-test-precious"
    );
    let run = &results.run;
    let flow = &results.run["flows"][0];
    assert!(
        run["steps"]
            .as_array()
            .unwrap()
            .iter()
            .all(|step| step["outcome"] == "done"),
        "{}",
        results.stdout
    );
    assert_eq!(
        json!([
            app(run, "app")["exits"][0]["code"],
            flow["verdict"],
            flow["delivered"]
        ]),
        json!([137, "PASS", flow["inputs"]]),
        "{flow}"
    );
    let filter = format!("name={}", run["run_id"].as_str().unwrap());
    for kind in [&["ps", "--all"][..], &["network", "ls"], &["volume", "ls"]] {
        assert_eq!(
            docker(&[kind, &["--quiet", "--filter", &filter]].concat()),
            "",
            "{kind:?}"
        );
    }
}

const ORDINARY: &str = r#"
x-image: &image { image: "chaos-java-client:4.3.0", init: true, user: root }
services:
  kafka: { image: "never-started" }
  db:
    <<: *image
    container_name: chaos-test-db
    entrypoint: [sh, -c, "echo started >>/data/starts; exec sleep 600"]
    volumes: ["./data:/data"]
  migrate:
    <<: *image
    entrypoint: [java, -cp, "/opt/kafka/libs/*", org.apache.kafka.tools.TopicCommand]
    command: [--bootstrap-server, "kafka:9092", --create, --topic, migrated]
    depends_on: [db, kafka]
  billing:
    <<: *image
    links: ["db:database"]
    depends_on: { migrate: { condition: service_completed_successfully } }
    configs: [{ source: settings, target: /etc/billing/settings }]
    secrets: [token]
    volumes: ["./data:/data:ro"]
    entrypoint:
      - sh
      - -c
      - >-
        nslookup -type=a chaos-test-db. && nslookup -type=a database. && test $$(cat /run/secrets/token) = pencil-in-a-secret &&
        echo "found: $$MODE $$(cat /etc/billing/settings /data/starts | xargs)" &&
        java -cp '/opt/kafka/libs/*' org.apache.kafka.tools.TopicCommand --bootstrap-server $$KAFKA_BOOTSTRAP_SERVERS --list &&
        exec sleep 600
configs:
  settings: { content: "price=$$5" }
secrets:
  token: { environment: CHAOS_TEST_TOKEN }
"#;

/// The user's own project, which runs until it is dropped.
struct OwnProject(tempfile::TempDir);

impl OwnProject {
    fn compose(&self, arguments: &[&str]) -> bool {
        let run = |program: &[&str]| {
            let mut command = Command::new(program[0]);
            command
                .args(&program[1..])
                .args(["--project-name", "chaos-test-own"])
                .args(arguments)
                .current_dir(&self.0);
            command.output().is_ok_and(|output| output.status.success())
        };
        run(&["docker", "compose"]) || run(&["docker-compose"])
    }
}

impl Drop for OwnProject {
    fn drop(&mut self) {
        self.compose(&["down", "--volumes"]);
    }
}

#[tokio::test]
async fn an_ordinary_project_runs_without_the_data_of_the_users_database() {
    let _turn = support::turn(3).await;
    let project = OwnProject(tempfile::tempdir().unwrap());
    let file = |name: &str| project.0.path().join(name);
    let plan = |more: &str| {
        let text = format!(
            "name = 'ordinary'\ncluster = {{ nodes = 1 }}\nphases = {{ warmup = '8s', steady = \
             '2s', recovery = '0s' }}\napps = [{{ name = 'app', compose = {{ service = 'billing', \
             with = ['db', 'migrate']{more} }} }}]\n"
        );
        fs::write(file("plan.toml"), text).unwrap();
    };
    fs::write(file("compose.yaml"), ORDINARY).unwrap();
    fs::write(
        file("compose.override.yaml"),
        "services: { billing: { environment: { MODE: overridden } } }",
    )
    .unwrap();
    fs::write(file(".env"), "CHAOS_TEST_TOKEN=pencil-in-a-secret").unwrap();
    plan("");
    let assert_refused = |expected: &str| {
        for mode in ["--dry-run", "--allow-exec"] {
            let refused = chaos(&["run", "plan.toml", mode])
                .current_dir(&project.0)
                .output()
                .unwrap();
            assert!(
                refused.status.code() == Some(3) && text(&refused).contains(expected),
                "{}",
                text(&refused)
            );
        }
    };
    assert_refused("add `private-mounts = [\"./data\"]`");
    assert!(!file("data").exists());
    assert!(project.compose(&["up", "--detach", "db"]));
    assert_refused("which the running container chaos-test-db uses");

    plan(", private-mounts = ['./data']");
    let unused_volumes = async || docker(&["volume", "ls", "--quiet", "--filter", "dangling=true"]);
    let before = unused_volumes().await;
    let results = run_once(&file("plan.toml"), &["--allow-exec"]);
    let has_none_left = |now: &String| now.lines().all(|volume| before.contains(volume));
    assert!(
        has_none_left(&support::eventually(unused_volumes, has_none_left).await),
        "the image's anonymous volumes are left"
    );
    let log = results.text("apps/app-0.log");
    assert!(
        log.contains("found: overridden price=$5started\n") && log.contains("migrated\n"),
        "{log}"
    );
    assert_eq!(
        fs::read_to_string(file("data/starts")).unwrap(),
        "started\n"
    );
}

const SECURED: &str = r#"
x-image: &image { image: "chaos-java-client:4.3.0", init: true }
x-create: &create
  <<: *image
  entrypoint:
    - sh
    - -c
    - >-
      printf '%s\n' security.protocol=$$KAFKA_SECURITY_PROTOCOL sasl.mechanism=SCRAM-SHA-512
      "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=u password=pencil;" >/tmp/p &&
      exec java -cp '/opt/kafka/libs/*' org.apache.kafka.tools.TopicCommand --bootstrap-server kafka:9092 --command-config /tmp/p
      --create --topic $$KAFKA_SECURITY_PROTOCOL
services:
  secured: { <<: *create, environment: { KAFKA_SASL_PASSWORD: pencil } }
  plain: { <<: *create, environment: { KAFKA_SECURITY_PROTOCOL: PLAINTEXT } }
  fragile:
    <<: *image
    volumes: ["state:/state"]
    environment: { DB_PASSWORD: pencil }
    secrets: [login]
    entrypoint: [sh, -c, "until [ -e /state/started ]; do sleep 0.1; done; echo cannot use $$DB_PASSWORD or $$(cat /run/secrets/login); exit 7"]
  billing:
    <<: *image
    user: root
    volumes: ["state:/state"]
    depends_on: { secured: { condition: service_completed_successfully }, plain: { condition: service_completed_successfully } }
    secrets: [login]
    entrypoint: [sh, -c, "echo tried $$(cat /run/secrets/login); touch /state/started; exec sleep 600"]
volumes: { state: {} }
secrets: { login: { file: ./login.txt } }
"#;

/// The application starts only if both `secured` and `plain` have created a topic.
#[tokio::test]
async fn other_services_get_the_applications_security_and_their_exit_is_reported() {
    let _turn = support::turn(3).await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("compose.yaml");
    fs::write(&file, SECURED).unwrap();
    fs::write(folder.path().join("login.txt"), "crayon\n").unwrap();
    let plan = format!(
        "name = 'compose'\ncluster = {{ nodes = 1 }}\nphases = {{ warmup = '1s', steady = '2s', \
         recovery = '0s' }}\n[[apps]]\nname = 'app'\ncompose = {{ file = {file:?}, service = \
         'billing', with = ['secured', 'plain', 'fragile'] }}\nsecurity = {{ protocol = \
         'SASL_SSL' }}\nstart-within = '5s'\ngrace = '1s'\n"
    );
    let results = run_text_once(&plan, &["--allow-exec"]);
    let exits = results.run["warnings"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|warning| warning.as_str().unwrap().contains("exited"));
    assert_eq!(
        Vec::from_iter(exits),
        ["`app`: the service `fragile` exited with code 7: cannot use ******** or ********"]
    );
    assert!(results.text("apps/app-0.log").contains("tried ********\n"));
}
