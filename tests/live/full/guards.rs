//! The guards of an existing cluster on real brokers, and the load of a `chaos` that is suspended
//! or killed.

#[path = "../../support/guards/mod.rs"]
mod matrix;

use std::time::Duration;

use chaos_common::clock::Clock;
use chaos_kafka::admin::{ConfigChange, Traffic};
use chaos_kafka::net::rpc::Rpc;
use kafka_protocol::messages::DescribeLogDirsRequest;

use self::matrix::programs::{COMMANDS, CONTAINERS, sleepers, unique_seconds};
use self::matrix::{Started, State};
use crate::existing::project::{Project, docker};
use crate::program::{chaos, text};
use crate::support::{self, TIMEOUT};

impl Project {
    async fn for_guards(small_disk: Option<&'static str>) -> Self {
        let project = Self::with_dedicated_controller(small_disk).await;
        let min_isr = ConfigChange {
            set: [("min.insync.replicas".to_owned(), "2".to_owned())].into(),
            unset: [].into(),
        };
        project
            .admin()
            .alter_topic_configs(&"orders".into(), &min_isr)
            .await
            .unwrap();
        project.commit_start_of_orders(matrix::GROUP).await;
        project
    }

    /// Waits until the cluster lists the live brokers of the state, and only those are in the ISR
    /// of `orders`.
    async fn check(&self, state: State) {
        let listeners = [0, 1, 2].map(|node| self.listener(node, "OPEN"));
        let counts = async || {
            let view = self.admin().metadata_of(&listeners[0], None).await.ok()?;
            Some([
                view.brokers.len(),
                view.topic(&"orders".into())?.partitions[0].isr.len(),
            ])
        };
        let expected = Some([state.live().len(); 2]);
        assert_eq!(
            support::eventually(counts, |counts| *counts == expected).await,
            expected,
            "{state:?}"
        );
        support::progress(&format!("guards: {state:?}"));
        let fault_options = &format!("--allow-faults --compose {}", self.name);
        let chaos = &|arguments: &str| self.chaos(arguments);
        matrix::Cluster {
            state,
            listeners: &listeners,
            folder: self.folder.path(),
            fault_options,
            chaos,
        }
        .check_every_command()
        .await;
    }

    async fn until_in_sync(&self) {
        assert!(
            support::eventually(async || self.is_in_sync().await, |is_in_sync| *is_in_sync).await
        );
    }

    /// The size of the topics of runs on the first broker.
    async fn written_bytes(&self) -> i64 {
        let mut rpc = Rpc::connect(
            &self.listener(0, "OPEN"),
            &"test".into(),
            TIMEOUT,
            &Clock::real(),
            &Traffic::default(),
        )
        .await
        .unwrap();
        let directories = rpc
            .call(
                &DescribeLogDirsRequest::default().with_topics(None),
                TIMEOUT,
            )
            .await
            .unwrap()
            .results;
        let topics = directories
            .iter()
            .flat_map(|directory| &directory.topics)
            .filter(|topic| topic.name.ends_with("-out"));
        topics
            .flat_map(|topic| &topic.partitions)
            .map(|partition| partition.partition_size)
            .sum()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_command_makes_a_degraded_cluster_worse() {
    let _turn = support::alone().await;
    let project = Project::for_guards(None).await;
    project.check(State::Healthy).await;
    project.until_in_sync().await;
    project.start_slow_reassignment().await;
    project.check(State::Reassigning).await;
    project.throttle("1000000000").await;
    project.until_in_sync().await;
    docker(&["pause", &project.container(2)]);
    project.check(State::Fenced).await;
    docker(&["unpause", &project.container(2)]);
    project.until_in_sync().await;
    docker(&["stop", &project.container(2)]);
    project.check(State::Stopped).await;
    docker(&["stop", &project.container(1)]);
    project.check(State::AllButOneDown).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_command_at_a_time_changes_the_brokers_and_undoes_its_fault_if_another_broker_dies() {
    let _turn = support::alone().await;
    let project = Project::for_guards(None).await;
    project.until_in_sync().await;
    let listeners = &[0, 1, 2].map(|node| project.listener(node, "OPEN"));
    let fault_options = &format!("--allow-faults --compose {}", project.name);
    let chaos = &|arguments: &str| project.chaos(arguments);
    let cluster = matrix::Cluster {
        state: State::Healthy,
        listeners,
        folder: project.folder.path(),
        fault_options,
        chaos,
    };
    cluster.check_simultaneous_commands().await;
    cluster.check_beside_another_command().await;
    cluster.check_lease_from_another_machine().await;
    cluster
        .check_failure_during_a_fault(&|is_running| {
            _ = docker(&[
                if is_running { "start" } else { "kill" },
                &project.container(1),
            ]);
        })
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_application_reaches_only_the_existing_topics_that_the_user_names() {
    let _turn = support::alone().await;
    let project = Project::for_guards(None).await;
    project.until_in_sync().await;
    let listeners = &[0, 1, 2].map(|node| project.listener(node, "OPEN"));
    let fault_options = &format!("--allow-faults --compose {}", project.name);
    let chaos = &|arguments: &str| project.chaos(arguments);
    let cluster = matrix::Cluster {
        state: State::Healthy,
        listeners,
        folder: project.folder.path(),
        fault_options,
        chaos,
    };
    cluster.check_applications_with_the_users_names().await;
    cluster.check_applications_with_an_existing_topic().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_leaves_no_transaction_and_no_member_behind() {
    let _turn = support::alone().await;
    let project = Project::for_guards(None).await;
    project.until_in_sync().await;
    let listeners = &[0, 1, 2].map(|node| project.listener(node, "OPEN"));
    let chaos = &|arguments: &str| project.chaos(arguments);
    let cluster = matrix::Cluster {
        state: State::Healthy,
        listeners,
        folder: project.folder.path(),
        fault_options: "",
        chaos,
    };
    cluster.check_transactions_and_members_are_ended().await;
}

/// The cluster that `run --keep` has left, until it is dropped.
struct Kept(Option<String>);

impl Drop for Kept {
    fn drop(&mut self) {
        if let Some(id) = &self.0 {
            chaos(&["cluster", "down", id]).output().unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_kind_of_program_reaches_a_known_broker_without_its_proxy_or_survives_the_run() {
    let _turn = support::alone().await;
    let project = Project::for_guards(None).await;
    project.until_in_sync().await;
    let listeners = &[0, 1, 2].map(|node| project.listener(node, "OPEN"));
    // The programs have no login, so these runs use the listener that needs none.
    let run = |arguments: &str, options: &[&str]| {
        let mut command = chaos(&Vec::from_iter(arguments.split(' ')));
        command
            .args(options)
            .current_dir(&project.folder)
            .env("XDG_STATE_HOME", project.folder.path());
        command
    };
    let cluster = matrix::Cluster {
        state: State::Healthy,
        listeners,
        folder: project.folder.path(),
        fault_options: "",
        chaos: &|arguments| run(arguments, &["--bootstrap", &project.all("OPEN")]),
    };
    let kinds = [&COMMANDS[..], &CONTAINERS].concat();
    cluster.check_programs(&kinds, None).await;

    let first = "run program.toml --allow-exec --keep --set phases.steady=1s --set \
                 apps.program.grace=1s";
    let output = text(&run(first, &[]).output().unwrap());
    let id = output.split_once("chaos cluster down ").unwrap().1;
    let _kept = Kept(id.split_whitespace().next().map(str::to_owned));
    cluster
        .check_programs(
            &kinds,
            Some(&|arguments| run(arguments, &["--reuse", "--keep"])),
        )
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_container_is_reached_only_in_the_runs_own_project_and_is_watched_there() {
    const USUAL_PORT: u16 = 29092;
    let _turn = support::alone().await;
    let project = Project::start(1).await;
    let before = project.state().await;
    let plan = |service: &str, helper: &str| {
        let compose = serde_json::json!({ "services": { "billing": {
            "image": "chaos-java-client:4.3.0",
            "entrypoint": ["sh", "-c", service],
        } } });
        project.write("compose.yaml", &compose.to_string());
        let text = format!(
            "name = 'p'\nphases = {{ warmup = '0s', steady = '10m', recovery = '0s' }}\napps = [{{ \
             name = 'app', compose.service = 'billing', start-within = '1s' }}]\nhelper = [{{ name \
             = 'helper', command = ['sh', '-c', '{helper}'] }}]\n"
        );
        project.write("plan.toml", &text);
        Started::of(project.chaos("run plan.toml --allow-exec"))
    };

    let exec = "until docker-compose exec -T billing true || docker compose exec -T billing true; \
                do sleep 1; done; touch executed";
    let mut run = plan("exec sleep 600", exec);
    let executed = project.folder.path().join("executed");
    matrix::until("exec", async || executed.exists() || run.has_ended()).await;
    assert!(executed.exists(), "{}", run.output());
    run.signal("INT");
    run.assert_end(Some(130), "").await;

    plan("exec sleep 600", "docker run --rm chaos-java-client:4.3.0")
        .assert_end(Some(3), "`helper` starts a container of its own")
        .await;

    // A broker that is published on every address of this machine.
    let _broker = std::net::TcpListener::bind(("0.0.0.0", USUAL_PORT)).unwrap();
    let connect = format!("sleep 600 | nc $${{KAFKA_BOOTSTRAP_SERVERS%%:*}} {USUAL_PORT}");
    plan(&connect, "true")
        .assert_end(Some(3), &format!(":{USUAL_PORT} instead of its proxy"))
        .await;
    project.assert_state(&before).await;

    // On a cluster that `chaos` starts, `docker run` works, and leaves no container.
    let seconds = unique_seconds();
    let image = "--network=host --entrypoint=sh chaos-java-client:4.3.0 -c";
    let long_plan = "name = 'p'\ncluster.nodes = 1\nphases = { warmup = '0s', steady = '10m' }";
    project.write("plan.toml", long_plan);
    let mut command = chaos(&["run", "plan.toml", "--", "docker", "run"]);
    command
        .args(image.split(' '))
        .arg(format!("sleep {seconds} | nc 127.0.0.1 {USUAL_PORT}"))
        .current_dir(&project.folder);
    Started::of(command)
        .assert_end(Some(3), &format!("--listen {USUAL_PORT}"))
        .await;
    assert_eq!(sleepers(&seconds).len(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_that_deletes_no_topics_is_not_locked_by_a_lease() {
    let _turn = support::alone().await;
    let project = Project::with_config(3, &[("delete.topic.enable", "false")]).await;
    project.commit_start_of_orders(matrix::GROUP).await;
    let listeners = &[0, 1, 2].map(|node| project.listener(node, "OPEN"));
    let chaos = &|arguments: &str| project.chaos(arguments);
    let cluster = matrix::Cluster {
        state: State::DeletionDisabled,
        listeners,
        folder: project.folder.path(),
        fault_options: "",
        chaos,
    };
    cluster.check_simultaneous_commands().await;
    cluster.check_lease_from_another_machine().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_command_waits_for_its_terminal() {
    let _turn = support::alone().await;
    let project = Project::for_guards(None).await;
    project.until_in_sync().await;
    let listeners = &[0, 1, 2].map(|node| project.listener(node, "OPEN"));
    let fault_options = &format!("--allow-faults --compose {}", project.name);
    let chaos = &|arguments: &str| project.chaos(arguments);
    let cluster = matrix::Cluster {
        state: State::Healthy,
        listeners,
        folder: project.folder.path(),
        fault_options,
        chaos,
    };
    cluster.check_stalled_terminal().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_command_fills_a_small_disk_whether_its_broker_is_there_or_not() {
    let _turn = support::alone().await;
    let project = Project::for_guards(Some("64m")).await;
    project.until_in_sync().await;
    docker(&["pause", &project.container(2)]);
    project.check(State::FencedWithSmallDisk).await;
    docker(&["unpause", &project.container(2)]);
    project.check(State::SmallDisk).await;
}

/// A producer writes 500 kB/s. A member has a backlog, which it would copy for minutes.
#[tokio::test(flavor = "multi_thread")]
async fn no_load_outlives_a_chaos_that_is_suspended_or_killed() {
    /// The manual's 5 s, and 2 s for the broker and for this test's own polls.
    const STOP_TIME: Duration = Duration::from_secs(7);
    const OBSERVED: Duration = Duration::from_secs(12);
    let _turn = support::alone().await;
    let project = Project::with_small_disk(1, Some("100m")).await;
    let before =
        support::eventually(async || project.state().await, |state| state.len() == 2).await;
    let producer = |engine, topic| {
        format!(
            "[[producers]]\nname = 'g'\nengine = '{engine}'\ntopics = ['{topic}']\nrate = \
             '500/s'\nrecord.size = '1 kB'\n"
        )
    };
    let member = |engine| {
        let group = format!(
            "[[consumer-groups]]\nname = 'copy'\nengine = '{engine}'\ntopics = ['in']\noutput = \
             'out'\nprocess = '50ms'\n"
        );
        producer("native", "in") + &group + "config.max.poll.records = 2\n"
    };
    let writers = [
        (producer("native", "out"), ""),
        (producer("librdkafka", "out"), ""),
        (producer("java", "out"), ""),
        (producer("native", "out"), " --workers 1"),
        (producer("librdkafka", "out"), " --workers 1"),
        (member("librdkafka"), ""),
        (member("java"), ""),
        (member("librdkafka"), " --workers 1"),
    ];
    let clock = Clock::real();
    for (number, ((writer, options), signal)) in writers
        .iter()
        .flat_map(|writer| [(writer, "STOP"), (writer, "KILL")])
        .enumerate()
    {
        // 46 MB of the 52 MB above the reserve, so that the records of a suspension do not fit as
        // well.
        let head = "name = 'p'\nphases = { warmup = '0s', steady = '92s', recovery = '0s' \
                    }\ntopic = [{ name = 'in', partitions = 1, replication = 1, \
                    config.file.delete.delay.ms = 0 }, { name = 'out', partitions = 1, \
                    replication = 1, config.file.delete.delay.ms = 0 }]\n";
        project.write("p.toml", &format!("{head}{writer}"));
        let mut running = project.spawn(&format!("run p.toml --out {number}{options}"));
        assert!(
            support::eventually(
                async || project.written_bytes().await,
                |bytes| *bytes > 20_000
            )
            .await
                > 20_000,
            "{writer}"
        );
        running.signal(signal);
        let signalled = clock.now();
        let mut bytes = 0;
        let mut wrote_for = Duration::ZERO;
        while clock.now().since(signalled) < OBSERVED {
            let now = project.written_bytes().await;
            if std::mem::replace(&mut bytes, now) != now {
                wrote_for = clock.now().since(signalled);
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        support::progress(&format!(
            "guards: writer {} wrote for {wrote_for:.1?} after SIG{signal}",
            number / 2 + 1
        ));
        assert!(
            wrote_for < STOP_TIME,
            "{signal}{options}: {wrote_for:?}\n{writer}"
        );
        if signal == "STOP" {
            running.signal("CONT");
            assert_eq!(running.end().0.code(), Some(3), "{writer}");
            let result =
                std::fs::read_to_string(project.folder.path().join(format!("{number}/run.json")))
                    .unwrap();
            assert!(
                running.stderr.contains("chaos was suspended for")
                    && result.contains("chaos was suspended for"),
                "{writer}"
            );
        } else {
            running.end();
            project.clean();
        }
        project.assert_state(&before).await;
        let free_kib = async || {
            docker(&["exec", &project.container(0), "df", "-Pk", "/small"])
                .split_whitespace()
                .nth_back(2)
                .unwrap()
                .parse::<u64>()
                .unwrap()
        };
        support::eventually(free_kib, |free| *free > 100_000).await;
    }
}
