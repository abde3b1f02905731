//! `--workers` as local processes, `chaos capacity` and `chaos forecast`, on a broker with
//! `SASL_SSL`.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use crate::existing::project::Project;
use crate::program::{Running, text};
use crate::results::{Results, Row, number};
use crate::{repeats, support};

/// Without steps, the number of records does not depend on timing.
pub(crate) fn plan(replicas: u32, more: &str) -> String {
    format!(
        "name = 'fleet'\nseed = 3\noutage-threshold = '1s'\nphases = {{ warmup = '2s', steady = \
         '2s', recovery = '1s' }}\n[[topic]]\nname = 'orders'\npartitions = 3\nreplication = \
         {replicas}\n[[producers]]\nname = 'native'\ncount = 7\ntopics = ['orders']\nrate = \
         '10/s'\narrivals = 'poisson'\nrecord = {{ keys = 100 }}\nconfig = {{ metadata.max.age.ms \
         = 1000 }}\n[[expect]]\nmetric = 'records.lost'\nis = '== 0'\n{more}"
    )
}

/// The other kinds of clients that workers run.
pub(crate) const OTHER_CLIENTS: &str = "\
    [[producers]]\nname = 'shared'\nengine = 'librdkafka'\ncount = 5\nshare = 2\ntopics = \
     ['orders']\nrate = '4/s'\nrecord = { keys = 9 }\n[[requesters]]\nname = 'storm'\ncount = \
     4\nrate = '2/s'\nlist = 'all'\n[[consumer-groups]]\nname = 'billing'\ncount = 2\ntopics = \
     ['orders']\nconfig = { session.timeout.ms = 6000, heartbeat.interval.ms = 500 }\n";

pub(crate) const WAIT: &str = "[[step]]\nat = '0s'\nwait = { for = '4s' }\n[[step]]\nat = \
                               '0s'\nwait = { for = 'clients-recovered' }\n";

/// How many records of each producer the audit found on each partition. Keys choose the partition,
/// and seeds choose the keys.
pub(crate) fn identities(results: &Results) -> Vec<String> {
    let row = |row: Row| {
        ["group", "producer", "partition", "acknowledged", "found"]
            .map(|column| row[column].as_str())
            .join(" ")
    };
    results.rows("audit.csv").into_iter().map(row).collect()
}

/// The run passed, every worker finished, and their rows add up to a clean audit.
pub(crate) fn assert_all_finished(results: &Results, count: usize) {
    results.assert_passed();
    assert_eq!(
        results.run["expectations"][0]["met"], true,
        "{}",
        results.stdout
    );
    results.assert_all_acknowledged("native");
    let workers = results.run["workers"].as_array().unwrap();
    let audit = &results.run["audit"];
    assert_eq!(
        workers
            .iter()
            .map(|worker| worker["state"].as_str().unwrap())
            .collect::<Vec<_>>(),
        vec!["finished"; count]
    );
    for worker in workers {
        let rows = results.rows_with("seconds.csv", "worker", &worker["worker"].to_string());
        assert!(
            worker["totals"]["ok"] != 0
                && worker["totals"]["ok"] == rows.iter().map(|row| number(row, "ok")).sum::<f64>(),
            "{worker}"
        );
    }
    let counts = json!([
        audit["totals"]["found"],
        audit["totals"]["lost"],
        audit["totals"]["untold_found"],
        audit["foreign"]
    ]);
    assert_eq!(counts, json!([results.run["totals"]["ok"], 0, 0, 0]));
}

/// Only worker 2 was lost. Its records are in the log, and count as neither lost nor foreign.
pub(crate) fn assert_second_is_lost(results: &Results, why: &str) {
    results.assert_verdict("UNKNOWN", 4);
    let run = &results.run;
    let reason = results.run["reasons"][0].as_str().unwrap();
    assert!(
        run["reason_codes"][0] == "worker_lost"
            && reason.starts_with("worker 2 (")
            && reason.contains(why),
        "{reason}"
    );
    assert!(
        run["workers"]
            .as_array()
            .unwrap()
            .iter()
            .all(|worker| (worker["state"] == "finished") == (worker["worker"] != 2)),
        "{}",
        run["workers"]
    );
    assert_eq!(
        json!([
            run["audit"]["totals"]["lost"],
            run["audit"]["foreign"],
            run["expectations"][0]["met"]
        ]),
        json!([0, 0, null])
    );
    assert_ne!(run["audit"]["totals"]["untold_found"], 0);
    assert!(
        results
            .rows("steps.csv")
            .iter()
            .all(|step| step["outcome"] == "done"),
        "{}",
        results.stdout
    );
}

fn run(project: &Project, name: &str, options: &str) -> Results {
    let results = repeats::until_on_time(&[], |attempt| {
        let out = format!("{name}{attempt}");
        project.results(
            project.spawn(&format!("run {name}.toml --out {out}{options}")),
            &out,
        )
    });
    results.assert_passed();
    results
}

fn worker_pid(running: &Running, worker: u32) -> String {
    let found = Command::new("pgrep")
        .args([
            "-P",
            &running.pid().to_string(),
            "-f",
            &format!("worker -- {worker}$"),
        ])
        .output()
        .unwrap();
    text(&found).trim().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn workers_send_the_same_records_and_a_lost_one_is_named() {
    let _turn = support::turn(2).await;
    let project = Project::start(1).await;
    for name in ["alone", "divided"] {
        project.write(&format!("{name}.toml"), &plan(1, OTHER_CLIENTS));
    }
    let alone = run(&project, "alone", "");
    let divided = run(&project, "divided", " --workers 3");
    assert_all_finished(&divided, 3);
    divided.assert_all_acknowledged("shared");
    assert_eq!(
        (identities(&divided), &divided.run["requesters"][0]["due"]),
        (identities(&alone), &alone.run["requesters"][0]["due"])
    );
    let group = &divided.run["consumer_groups"][0];
    assert!(
        group["processed"] == divided.run["totals"]["ok"] && group["skipped"] == 0,
        "{group}"
    );
    assert!(
        divided.stdout.contains("3 of 3 finished")
            && divided.text("report.html").contains("table-workers"),
        "{}",
        divided.stdout
    );

    project.write("lost.toml", &plan(1, WAIT));
    let mut running = project.spawn("run lost.toml --out lost --workers 2");
    running.wait_for(" s  wait ");
    assert!(
        Command::new("kill")
            .args(["-KILL", &worker_pid(&running, 2)])
            .status()
            .unwrap()
            .success()
    );
    assert_second_is_lost(&project.results(running, "lost"), "SIGKILL");

    let other = project.folder.path().join("other-version");
    std::fs::write(
        &other,
        "#!/bin/sh\necho 'chaos 0.0.1 (worker protocol 0)' >&0\n",
    )
    .unwrap();
    std::fs::set_permissions(&other, PermissionsExt::from_mode(0o755)).unwrap();
    let output = project
        .chaos("run lost.toml --workers 1")
        .env("CHAOS_MEMBER_PROGRAM", other)
        .output()
        .unwrap();
    assert!(
        output.status.code() == Some(3) && text(&output).contains("it runs \"chaos 0.0.1"),
        "{}",
        text(&output)
    );
}

mod full {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn steps_reach_members_on_workers_and_workers_end_with_their_coordinator() {
        let _turn = support::turn(2).await;
        let project = Project::start(1).await;
        let steps = crate::plans::steps([
            "pause = { member = 'billing/0' }",
            "wait = { for = '1s' }",
            "unpause = { member = 'billing/0' }",
            "restart = { member = 'billing/1', down = '1s' }",
            "scale = { group = 'billing', to = 3 }",
            "wait = { for = 'groups-stable' }",
        ]);
        let atomic = "[[producers]]\nname = 'atomic'\nengine = 'librdkafka'\ncount = 2\ntopics = \
                      ['orders']\nrate = '5/s'\ntransaction = {}\n";
        project.write(
            "members.toml",
            &plan(1, &[OTHER_CLIENTS, atomic, &steps].concat()),
        );
        let results = run(&project, "members", " --workers 2");
        assert_all_finished(&results, 2);
        let group = &results.run["consumer_groups"][0];
        let transactions = &results.run["transactions"]["atomic"];
        assert!(
            group["skipped"] == 0
                && transactions["committed"] != 0
                && transactions["not_atomic"] == 0,
            "{group} {transactions}"
        );

        project.write("long.toml", &plan(1, &WAIT.replace("4s", "10m")));
        for (signal, code) in [("INT", Some(130)), ("KILL", None)] {
            let mut running = project.spawn("run long.toml --workers 2");
            running.wait_for(" s  wait ");
            let workers =
                [1, 2].map(|worker| format!("/proc/{}/exe", worker_pid(&running, worker)));
            running.signal(signal);
            assert_eq!(running.end().0.code(), code);
            support::until("the workers have exited", || {
                workers.iter().all(|worker| !Path::new(worker).exists())
            })
            .await;
        }
    }

    /// The expectation bounds a count, so the limit does not depend on the machine's speed.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_capacity_search_finds_the_limit_and_its_runs_give_a_forecast() {
        let _turn = support::alone().await;
        let project = Project::start(1).await;
        let limited = plan(1, "[[expect]]\nmetric = 'records.ok'\nis = '<= 1000'\n")
            .replace("arrivals = 'poisson'\n", "");
        project.write(
            "limited.toml",
            &limited.replace(
                "steady = '2s', recovery = '1s'",
                "steady = '8s', recovery = '0s'",
            ),
        );
        let output = project
            .chaos(
                "capacity limited.toml --raise clients --from 4 --precision 1 --json --out search",
            )
            .output()
            .unwrap();
        let search: Value = serde_json::from_slice(&output.stdout).unwrap();
        assert_eq!(
            json!([
                output.status.code(),
                search["highest_passed"],
                search["limit"]["load"]
            ]),
            json!([0, 10, 11]),
            "{search}"
        );

        let folder = project.folder.path().join("search");
        let forecast = crate::program::chaos(&[
            "forecast",
            folder.to_str().unwrap(),
            "--clients",
            "5000",
            "--max-age",
            "10s",
            "--json",
        ])
        .output();
        let forecast: Value = serde_json::from_slice(&forecast.unwrap().stdout).unwrap();
        let steady = forecast["steady"]["requests_per_second"]["value"]
            .as_f64()
            .unwrap();
        assert!(
            (430.0..=570.0).contains(&steady) && forecast["peak"]["requests_per_second"].is_null(),
            "{forecast}"
        );
    }
}
