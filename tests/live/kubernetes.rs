//! Workers and brokers in the pods of a real Kubernetes cluster, which `make test-kubernetes`
//! provides.

use std::io::Write;
use std::process::{Command, Output, Stdio};

use serde_json::Value;
use tempfile::TempDir;

use crate::existing::incidents;
use crate::program::{Running, chaos, text};
use crate::repeats;
use crate::results::{Results, number};
use crate::support::{progress, run_id, until};
use crate::workers::{OTHER_CLIENTS, WAIT, assert_all_finished, assert_second_is_lost, identities};

const PROPERTIES: &str = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.\
                          config=m required username=app password=pencil;\n";

/// A test cannot raise the priority of a pod, so the plan has no baseline whose lateness would be
/// judged. It needs none, because it sets the outage threshold. A stall of a worker is still
/// reported.
fn plan(replicas: u32, more: &str) -> String {
    let mut plan: toml_edit::DocumentMut = crate::workers::plan(replicas, more).parse().unwrap();
    plan["phases"]["warmup"] = toml_edit::value("4s");
    plan["phases"]["steady"] = toml_edit::value("0s");
    plan.to_string()
}

/// A namespace with three brokers. It is deleted when this is dropped.
struct Namespace {
    name: String,
    context: String,
    registry: String,
    node_ip: String,
    /// The first digit of its brokers' ports.
    ports: &'static str,
    folder: TempDir,
}

impl Namespace {
    async fn create(ports: &'static str) -> Self {
        let [context, registry] = ["CHAOS_TEST_CONTEXT", "CHAOS_TEST_REGISTRY"]
            .map(|name| std::env::var(name).expect("run make test-kubernetes"));
        let mut this = Self {
            name: run_id("chaos").to_string(),
            context,
            registry,
            node_ip: String::new(),
            ports,
            folder: tempfile::tempdir().unwrap(),
        };
        this.kubectl(&format!("create namespace {}", this.name), "");
        let node = this.kubectl("get nodes -o jsonpath={.items[0].metadata.name}", "");
        this.node_ip = this.kubectl(
            &format!(
                "get node {node} -o \
                 jsonpath={{.status.addresses[?(@.type==\"InternalIP\")].address}}"
            ),
            "",
        );
        let values = [
            ("@NODE@", &node),
            ("@IP@", &this.node_ip),
            ("@NAMESPACE@", &this.name),
            ("@REGISTRY@", &this.registry),
        ];
        let brokers = include_str!("../data/kubernetes/brokers.yaml")
            .replace("@IP@:19", &format!("@IP@:{ports}9"));
        this.kubectl(
            "apply -f -",
            &values
                .iter()
                .fold(brokers, |text, (word, value)| text.replace(word, value)),
        );
        this.write("client.properties", PROPERTIES);
        this.write("quiet.toml", &plan(3, ""));
        let lists_all = || {
            text(&this.chaos("run quiet.toml --dry-run").output().unwrap())
                .contains("with brokers 0, 1, 2")
        };
        until("the brokers are up", lists_all).await;
        this
    }

    fn kubectl(&self, arguments: &str, input: &str) -> String {
        let output = self.try_kubectl(arguments, input);
        assert!(
            output.status.success(),
            "kubectl {arguments}: {}",
            text(&output)
        );
        String::from_utf8(output.stdout).unwrap()
    }

    fn try_kubectl(&self, arguments: &str, input: &str) -> Output {
        let mut command = Command::new("kubectl");
        command
            .args(["--context", &self.context, "--namespace", &self.name])
            .args(arguments.split(' '));
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        child
            .stdin
            .take()
            .unwrap()
            .write_all(input.as_bytes())
            .unwrap();
        child.wait_with_output().unwrap()
    }

    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.folder.path().join(name), text).unwrap();
    }

    fn cluster_options(&self) -> String {
        format!(
            "--bootstrap {}:{}9090 --command-config client.properties",
            self.node_ip, self.ports
        )
    }

    fn chaos(&self, arguments: &str) -> Command {
        let arguments = format!(
            "{arguments} {} --context {} --namespace {}",
            self.cluster_options(),
            self.context,
            self.name
        );
        let mut command = chaos(&arguments.split(' ').collect::<Vec<_>>());
        command
            .current_dir(self.folder.path())
            .env("XDG_STATE_HOME", self.folder.path());
        command
    }

    fn pods(&self, count: u32, image: &str) -> String {
        format!(
            "--workers {count} --on kubernetes --worker-cpu 200m --worker-image {}/{image}:test",
            self.registry
        )
    }

    fn run(&self, name: &str, plan: &str, options: &str) -> Results {
        progress(&format!("kubernetes: {name}"));
        self.write("plan.toml", plan);
        repeats::until_on_time(&[], |attempt| {
            let out = format!("{name}-{attempt}");
            Running::of(&mut self.chaos(&format!("run plan.toml --out {out} {options}")))
                .results(&self.folder.path().join(out))
        })
    }

    fn leftovers(&self) -> String {
        self.kubectl("get jobs,pods,secrets -l io.kafka-chaos.run -o name", "")
    }

    async fn assert_nothing_is_left(&self) {
        until("Kubernetes has removed the workers", || {
            self.leftovers().is_empty()
        })
        .await;
    }

    fn assert_fails(&self, options: &str, expected: &str) {
        let output = self
            .chaos(&format!("run quiet.toml {options}"))
            .output()
            .unwrap();
        assert!(
            output.status.code() == Some(3) && text(&output).contains(expected),
            "{expected}: {}",
            text(&output)
        );
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        let _ = Command::new("kubectl")
            .args([
                "--context",
                &self.context,
                "delete",
                "namespace",
                &self.name,
                "--timeout=60s",
            ])
            .output();
        self.folder.disable_cleanup(std::thread::panicking());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn workers_and_brokers_in_pods() {
    let namespace = Namespace::create("1").await;
    // Workers and the coordinator must meet this standard. The brokers' pods do not.
    namespace.kubectl(
        &format!(
            "label namespace {} pod-security.kubernetes.io/enforce=restricted",
            namespace.name
        ),
        "",
    );
    obstacles_are_named(&namespace);
    records_and_times_do_not_depend_on_the_pods(&namespace);
    namespace.assert_nothing_is_left().await;
    workers_and_coordinators_can_be_lost(&namespace).await;
    the_coordinator_runs_in_a_pod_with_the_printed_role(&namespace);
    namespace.kubectl(
        &format!(
            "label namespace {} pod-security.kubernetes.io/enforce-",
            namespace.name
        ),
        "",
    );
    pods_of_another_cluster_are_rejected(&namespace, &Namespace::create("2").await);
    brokers_are_restarted(&namespace);
    namespace.assert_nothing_is_left().await;
}

fn obstacles_are_named(namespace: &Namespace) {
    progress("kubernetes: obstacles");
    let pods = namespace.pods(2, "chaos");
    namespace.assert_fails(
        &format!("{pods} --node-selector pool=none --schedule-within 1s"),
        "cannot be scheduled: 0/",
    );
    namespace.assert_fails(&namespace.pods(2, "missing"), "cannot pull its image");
    namespace.assert_fails(&namespace.pods(2, "old"), "has no workers");
    namespace.kubectl("create quota none --hard pods=0", "");
    namespace.assert_fails(&pods, "quota");
    namespace.kubectl("delete quota none", "");

    let mut config: Value =
        serde_json::from_str(&namespace.kubectl("config view --minify --flatten -o json", ""))
            .unwrap();
    config["users"][0]["user"] =
        serde_json::json!({ "token": namespace.kubectl("create token default", "").trim() });
    namespace.write("stranger.json", &config.to_string());
    namespace.assert_fails(
        &format!("{pods} --kubeconfig stranger.json"),
        "create jobs, delete jobs, create secrets, list pods",
    );
}

fn records_and_times_do_not_depend_on_the_pods(namespace: &Namespace) {
    let all = plan(3, OTHER_CLIENTS);
    let one = namespace.run("one", &all, &namespace.pods(1, "chaos"));
    let four = namespace.run("four", &all, &namespace.pods(4, "chaos"));
    assert_all_finished(&one, 1);
    assert_all_finished(&four, 4);
    assert_eq!(identities(&one), identities(&four));

    let skewed = namespace.run(
        "skewed",
        &plan(3, "[[consumers]]\nname = 'reader'\ntopics = ['orders']\n"),
        &namespace.pods(2, "skewed"),
    );
    assert_all_finished(&skewed, 2);
    let offset_s = |at: usize| {
        (skewed.run["workers"][at]["system_clock_offset_us"]
            .as_f64()
            .unwrap()
            / 1e6)
            .round()
    };
    assert_eq!(offset_s(1) - offset_s(0), 5.0);
    // The reader is in the coordinator. It would see a shifted worker's records 5 s late, or before
    // they were due.
    let seconds = |worker| {
        skewed
            .rows_with("seconds.csv", "worker", worker)
            .iter()
            .map(|row| number(row, "second"))
            .reduce(f64::min)
    };
    let latencies: Vec<f64> = skewed
        .rows("consumers.csv")
        .iter()
        .filter_map(|row| row["end_to_end_p50_us"].parse().ok())
        .collect();
    assert!(
        seconds("1") == seconds("2")
            && !latencies.is_empty()
            && latencies.iter().all(|us| (1.0..2.5e6).contains(us)),
        "{latencies:?}"
    );
}

async fn workers_and_coordinators_can_be_lost(namespace: &Namespace) {
    progress("kubernetes: a deleted pod and a killed coordinator");
    namespace.write("wait.toml", &plan(3, &WAIT.replace("4s", "8s")));
    let start = |out: &str| {
        let mut running = Running::of(&mut namespace.chaos(&format!(
            "run wait.toml --out {out} {}",
            namespace.pods(3, "chaos")
        )));
        running.wait_for(" s  wait ");
        running
    };
    let mut running = start("deleted");
    let objects = namespace.kubectl("get jobs,pods -l io.kafka-chaos.run -o json", "");
    assert!(
        objects.contains("\"runAsNonRoot\": true")
            && !objects.contains("pencil")
            && !objects.contains("containerPort")
    );
    namespace.kubectl(
        "delete pod -l batch.kubernetes.io/job-completion-index=1 --wait=false",
        "",
    );
    assert_second_is_lost(
        &running.results(&namespace.folder.path().join("deleted")),
        "the pod was deleted",
    );
    namespace.assert_nothing_is_left().await;

    let mut running = start("killed");
    assert_eq!(namespace.leftovers().lines().count(), 5);
    running.signal("KILL");
    running.end();
    namespace.assert_nothing_is_left().await;
    let mut clean = chaos(
        &format!("clean {}", namespace.cluster_options())
            .split(' ')
            .collect::<Vec<_>>(),
    );
    let cleaned = clean
        .current_dir(namespace.folder.path())
        .env("XDG_STATE_HOME", namespace.folder.path())
        .output()
        .unwrap();
    assert!(
        text(&cleaned).contains("deleting 1 topics"),
        "{}",
        text(&cleaned)
    );
}

fn the_coordinator_runs_in_a_pod_with_the_printed_role(namespace: &Namespace) {
    progress("kubernetes: a coordinator in a pod");
    let example = include_str!("../../examples/kubernetes/coordinator.yaml");
    namespace.kubectl(
        "apply -f -",
        &example.replace(
            "&image IMAGE",
            &format!("&image {}/chaos:test", namespace.registry),
        ),
    );
    let dry = namespace
        .chaos(&format!(
            "run quiet.toml --dry-run --json {}",
            namespace.pods(2, "chaos")
        ))
        .output()
        .unwrap();
    let (dry, role): (Value, _) = (
        serde_json::from_slice(&dry.stdout).unwrap(),
        namespace.kubectl("get role chaos-workers -o json", ""),
    );
    assert_eq!(
        dry["manifests"][0]["rules"],
        serde_json::from_str::<Value>(&role).unwrap()["rules"]
    );
    namespace.kubectl("wait --for condition=Ready pod/chaos --timeout 60s", "");
    for file in ["quiet.toml", "client.properties"] {
        namespace.kubectl(
            &format!(
                "cp {} chaos:{file}",
                namespace.folder.path().join(file).display()
            ),
            "",
        );
    }
    // The private cluster has no kube-proxy to route the API server's Service.
    let own_server = format!(
        "KUBERNETES_SERVICE_HOST={} KUBERNETES_SERVICE_PORT=6443 ",
        namespace.node_ip
    );
    let server = if namespace.context == "private" {
        &own_server
    } else {
        ""
    };
    let cluster = namespace.cluster_options();
    let arguments = format!(
        "exec chaos -- env {server}chaos run quiet.toml {cluster} --workers 2 --on kubernetes \
         --worker-cpu 200m --json"
    );
    let attempt = |attempt| {
        let output = namespace.try_kubectl(&arguments, "");
        let run: Value =
            serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", text(&output)));
        (!repeats::must_repeat(&run, &[], attempt)).then_some(run)
    };
    let run = (1..).find_map(attempt).unwrap();
    assert!(
        run["verdict"] == "PASS" && run["expectations"][0]["met"] == true,
        "{}",
        run["reasons"]
    );
    assert_eq!(
        run["workers"]
            .as_array()
            .unwrap()
            .iter()
            .map(|worker| &worker["state"])
            .collect::<Vec<_>>(),
        ["finished"; 2]
    );
}

/// Both clusters have the same cluster ID, node IDs and pod names.
fn pods_of_another_cluster_are_rejected(namespace: &Namespace, other: &Namespace) {
    let containers = || {
        other.kubectl(
            "get pods -l app=kafka -o jsonpath={.items[*].status.containerStatuses[0].containerID}",
            "",
        )
    };
    let before = containers();
    namespace.write(
        "kill.toml",
        &plan(3, "[[step]]\nat = '0s'\nkill = { broker = 1 }\n"),
    );
    let output = namespace
        .chaos(&format!(
            "run kill.toml --allow-faults --broker-pods app=kafka --broker-namespace {}",
            other.name
        ))
        .output()
        .unwrap();
    for expected in [
        "the pod kafka-1, which belongs to another cluster",
        &format!("namespace `{}` of the Kubernetes context", other.name),
    ] {
        assert!(
            output.status.code() == Some(2) && text(&output).contains(expected),
            "{}",
            text(&output)
        );
    }
    assert_eq!(containers(), before);
}

fn brokers_are_restarted(namespace: &Namespace) {
    let faults = |count| {
        format!(
            "--allow-faults --broker-pods app=kafka --controller {0}:19290,{0}:19291,{0}:19292 {1}",
            namespace.node_ip,
            namespace.pods(count, "chaos")
        )
    };
    let with_step = |step: &str| plan(3, &format!("[[step]]\nat = '0s'\n{step}\n"));
    let kill = |broker: u32| {
        with_step(&format!(
            "kill = {{ broker = {broker} }}\n[[step]]\nat = '0s'\nwait = {{ for = 'isr-full' \
             }}\n{WAIT}"
        ))
    };

    // Each run kills another pod, because Kubernetes delays the second restart of a container.
    for (count, broker) in [(1, 1), (4, 2)] {
        let killed = namespace.run(&format!("kill-{broker}"), &kill(broker), &faults(count));
        assert_all_finished(&killed, count as usize);
        assert_eq!(
            incidents(&killed),
            [(&*format!("kill broker {broker}"), "session_timeout")],
            "{}",
            killed.stdout
        );
        let exit_code = "jsonpath={.status.containerStatuses[0].lastState.terminated.exitCode}";
        assert_eq!(
            namespace.kubectl(&format!("get pod kafka-{broker} -o {exit_code}"), ""),
            "137"
        );
    }

    // In the pods that replace these, the JVM is the first process.
    namespace.kubectl(r#"patch statefulset kafka -p {"spec":{"template":{"spec":{"shareProcessNamespace":false}}}}"#, "");
    let uids = || {
        namespace.kubectl(
            "get pods -l app=kafka -o jsonpath={.items[*].metadata.uid}",
            "",
        )
    };
    let before = uids();
    let rolling = "rolling = { restart = 'stop', down = '4s', then = 'clients-recovered' }";
    let rolled = namespace.run(
        "rolled",
        &with_step(rolling),
        &(faults(2) + " --set step.*.rolling.down=0s"),
    );
    assert_all_finished(&rolled, 2);
    assert!(
        incidents(&rolled).iter().map(|(name, _)| *name).eq([
            "stop broker 0",
            "stop broker 1",
            "stop broker 2"
        ]),
        "{}",
        rolled.stdout
    );
    assert!(uids().split(' ').all(|uid| !before.contains(uid)));

    let deleted = namespace.run("kill-0", &kill(0), &faults(1));
    assert_eq!(
        deleted.run["reason_codes"],
        serde_json::json!(["kill_not_a_crash"]),
        "{}",
        deleted.stdout
    );
    deleted.assert_all_acknowledged("native");
    assert!(
        deleted.run["warnings"]
            .to_string()
            .contains("shareProcessNamespace"),
        "{}",
        deleted.stdout
    );
}
