//! Faults of names and credentials, as unmodified programs see them.

use std::path::Path;

use crate::apps::app;
use crate::existing::plan;
use crate::existing::project::Project;
use crate::program::run_once;
use crate::support;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

#[tokio::test]
async fn a_process_a_container_and_a_compose_service_follow_names_and_the_machine_is_unchanged() {
    let _turn = support::turn(3).await;
    let files = || {
        ["/etc/resolv.conf", "/etc/hosts", "/etc/nsswitch.conf"]
            .map(|path| std::fs::read(path).ok())
    };
    let before = files();
    let results = run_once(
        &Path::new(ROOT).join("tests/data/access/names.toml"),
        &["--allow-exec"],
    );
    for name in ["process", "container", "service"] {
        let app = app(&results.run, name);
        assert_eq!(
            [&app["verdict"], &app["incidents"][0]["cause"]],
            ["PASS", "dns_failed"],
            "{}",
            results.stdout
        );
    }
    assert_eq!(files(), before);
}

#[tokio::test]
async fn only_the_program_that_keeps_its_password_waits_for_its_restart() {
    let _turn = support::turn(2).await;
    let results = run_once(
        &Path::new(ROOT).join("examples/password-rotation.toml"),
        &["--allow-exec"],
    );
    let has_waited = |name| app(&results.run, name)["longest_outage_ms"].as_u64() > Some(11_000);
    assert_eq!(
        ["reads-once", "reloads"].map(has_waited),
        [true, false],
        "{}",
        results.stdout
    );
    assert_eq!(
        [
            &results.run["verdict"],
            &results.run["incidents"][0]["cause"]
        ],
        ["PASS", "sasl_failed"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_existing_cluster_keeps_its_names_credentials_and_speed() {
    let _turn = support::turn(2).await;
    let project = Project::start(1).await;
    project.populate().await;
    let before = project.whole_state().await;
    let step = |action: &str| format!("[[step]]\nat = '0s'\n{action}\n");
    let faults = ["'dns-move'", "'auth-failure', for = '4s'", "'new-password'"];
    let steps = faults
        .map(|fault| {
            step(&format!(
                "protocol = {{ fault = {fault} }}\n{}",
                step("wait = { for = '5s' }")
            ))
        })
        .concat();
    let app = format!(
        "[[apps]]\nname = 'app'\ndirectory = '{ROOT}/examples'\nsecurity.protocol = \
         'SASL_PLAINTEXT'\ncommand = ['out/confluent-kafka/bin/python', \
         'confluent-kafka/rotation.py', '{{prefix}}orders', '--reload']\n"
    );
    project.write("p.toml", &plan(&(app + &steps)));
    let results = project.results(project.spawn("run p.toml --allow-exec --out out"), "out");
    assert!(
        results.run["steps"]
            .as_array()
            .unwrap()
            .iter()
            .all(|step| step["outcome"] == "done"),
        "{}",
        results.stdout
    );
    project
        .assert_whole_state(&before, "faults in the proxy")
        .await;

    for action in [
        "reassign = { topic = 'orders', brokers = [0], throttle = '1 MB/s' }",
        "limit = { broker = 0, disk = '1 MB/s' }",
        "link = { from = 0, to = 'all', delay = '200ms' }",
    ] {
        project.write("p.toml", &plan(&step(action)));
        project.assert_ends("run p.toml", 2, "does not support");
        project.assert_whole_state(&before, action).await;
    }
}
