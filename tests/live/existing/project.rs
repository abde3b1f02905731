//! A Compose project that `chaos` did not start: combined nodes with IDs from 0, `SASL_SSL` and
//! ACLs.

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::process::Command;

use chaos_cluster::owner::Owner;
use chaos_cluster::{image, labels};
use chaos_common::clock::Clock;
use chaos_common::ids::{BrokerId, HostPort};
use chaos_kafka::admin::{Admin, ConfigResource, NewTopic, Placement, Traffic};
use chaos_kafka::net::rpc::Rpc;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::{
    FindCoordinatorRequest, GroupId, ListGroupsRequest, OffsetCommitRequest, TopicName,
};
use tempfile::TempDir;

use crate::plans::LIGHT_BROKER;
use crate::priority;
use crate::program::{Running, chaos, text};
use crate::results::Results;
use crate::support::{KAFKA, TIMEOUT, eventually, run_id};

const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/security");
/// The broker advertises `BEHIND` at the port of `FRONT`, where a test can start a proxy.
const LISTENERS: [&str; 5] = ["OPEN", "CLIENT", "CONTROLLER", "BEHIND", "FRONT"];

/// The ID of a dedicated controller.
const CONTROLLER: usize = 9;

/// Removes its containers when dropped.
pub(crate) struct Project {
    pub(crate) name: String,
    /// By node, in the order of [`LISTENERS`].
    ports: Vec<[u16; 5]>,
    /// The listener that `chaos` connects to.
    bootstrap: &'static str,
    /// The size of the last node's log directory, which is then a tmpfs.
    small_disk: Option<&'static str>,
    /// Whether the nodes are only brokers. The controller then has the first one's `CONTROLLER`
    /// port.
    has_dedicated_controller: bool,
    /// More properties of every node.
    config: &'static [(&'static str, &'static str)],
    /// Holds plans, results and journals.
    pub(crate) folder: TempDir,
}

pub(crate) fn docker(arguments: &[&str]) -> String {
    let output = Command::new("docker").args(arguments).output().unwrap();
    assert!(output.status.success(), "{}", text(&output));
    text(&output)
}

impl Project {
    fn new(nodes: usize) -> Self {
        let sockets: Vec<_> = (0..nodes)
            .map(|_| LISTENERS.map(|_| TcpListener::bind("127.0.0.1:0").unwrap()))
            .collect();
        let ports = sockets
            .into_iter()
            .map(|of_node| of_node.map(|socket| socket.local_addr().unwrap().port()))
            .collect();
        let name = run_id("compose").to_string();
        let folder = tempfile::tempdir().unwrap();
        Self {
            name,
            ports,
            bootstrap: "CLIENT",
            small_disk: None,
            has_dedicated_controller: false,
            config: &[],
            folder,
        }
    }

    /// Starts a project with a topic `orders` that chaos does not own.
    pub(crate) async fn start(nodes: usize) -> Self {
        Self::with_small_disk(nodes, None).await
    }

    pub(crate) async fn with_small_disk(nodes: usize, size: Option<&'static str>) -> Self {
        let mut project = Self::new(nodes);
        project.small_disk = size;
        for node in 0..nodes {
            project.create(node);
        }
        project.write(
            "client.properties",
            &Self::properties("app", "pencil", "truststore.jks"),
        );
        project.when_ready().await
    }

    /// Plaintext brokers with these properties.
    pub(crate) async fn with_config(
        nodes: usize,
        config: &'static [(&'static str, &'static str)],
    ) -> Self {
        let mut project = Self::new(nodes);
        project.bootstrap = "OPEN";
        project.config = config;
        for node in 0..nodes {
            project.create(node);
        }
        project.write("client.properties", "");
        project.when_ready().await
    }

    /// Three plaintext brokers, which can all stop without the quorum being lost.
    pub(crate) async fn with_dedicated_controller(small_disk: Option<&'static str>) -> Self {
        let mut project = Self::new(3);
        project.bootstrap = "OPEN";
        project.small_disk = small_disk;
        project.has_dedicated_controller = true;
        for node in [CONTROLLER, 0, 1, 2] {
            project.create(node);
        }
        project.write("client.properties", "");
        project.when_ready().await
    }

    /// One plaintext broker of Kafka 3.9, whose container does not wait for its previous session to
    /// expire.
    pub(crate) async fn with_zookeeper() -> Self {
        const RUN: &str = "exec /opt/kafka/bin/kafka-run-class.sh";
        let mut project = Self::new(1);
        project.bootstrap = "OPEN";
        let broker = project.listener(0, "OPEN");
        let zookeeper = project.listener(0, "CONTROLLER");
        let server = format!(
            "{RUN} -Dzookeeper.admin.enableServer=false \
             org.apache.zookeeper.server.ZooKeeperServerMain {} /tmp/zk",
            zookeeper.port
        );
        project.run(
            &format!("{}-zookeeper", project.name),
            "3.9.2",
            "",
            &["sh", "-c", &server],
        );
        let properties = format!(
            "broker.id=0 listeners=PLAINTEXT://{broker} zookeeper.connect={zookeeper} \
             log.dirs=/tmp/logs"
        );
        let script = format!(
            "printf '%s\\n' {properties} >/tmp/server.properties; {RUN} kafka.Kafka \
             /tmp/server.properties"
        );
        project.run(
            &project.container(0),
            "3.9.2",
            "KAFKA_BROKER_ID=0\n",
            &["sh", "-c", &script],
        );
        project.write("client.properties", "");
        project.when_ready().await
    }

    async fn when_ready(self) -> Self {
        let admin = self.admin();
        let nodes = self.ports.len();
        let placement = Placement::Counted {
            partitions: 1,
            replication_factor: nodes as u16,
        };
        eventually(
            async || {
                admin
                    .metadata(None)
                    .await
                    .is_ok_and(|view| view.brokers.len() == nodes)
            },
            |is_ready| *is_ready,
        )
        .await;
        admin
            .create_topics(&[NewTopic {
                name: "orders".into(),
                placement,
                config: [].into(),
            }])
            .await
            .unwrap();
        priority::raise_containers(&format!("run={}", self.name));
        self
    }

    /// Creates a group of the user's that has yet to read `orders`.
    pub(crate) async fn commit_start_of_orders(&self, group: &str) {
        let partition = OffsetCommitRequestPartition::default().with_committed_offset(0);
        let topic = OffsetCommitRequestTopic::default()
            .with_name(TopicName("orders".into()))
            .with_partitions(vec![partition]);
        let commit = OffsetCommitRequest::default()
            .with_group_id(GroupId(group.to_owned().into()))
            .with_topics(vec![topic]);
        // This request makes the brokers create the topic of the offsets.
        let find =
            FindCoordinatorRequest::default().with_coordinator_keys(vec![group.to_owned().into()]);
        let connect = async |node| {
            Rpc::connect(
                &self.listener(node, "OPEN"),
                &"test".into(),
                TIMEOUT,
                &Clock::real(),
                &Traffic::default(),
            )
            .await
            .unwrap()
        };
        let try_commit = async || {
            let found = connect(0).await.call(&find, TIMEOUT).await.unwrap();
            let Ok(coordinator) = usize::try_from(found.coordinators[0].node_id.0) else {
                return false;
            };
            let response = connect(coordinator)
                .await
                .call_version(&commit, 8, TIMEOUT)
                .await
                .unwrap();
            response.topics[0].partitions[0].error_code == 0
        };
        assert!(eventually(try_commit, |is_committed| *is_committed).await);
    }

    /// From now on, `chaos` connects to `FRONT`.
    pub(crate) fn use_front(&mut self) {
        self.bootstrap = "FRONT";
        self.write("client.properties", "");
    }

    fn create(&self, node: usize) {
        let pem = |name: &str| {
            std::fs::read_to_string(format!("{FIXTURES}/{name}"))
                .unwrap()
                .replace('\n', " ")
        };
        let named = |node, name: &str| format!("{name}://{}", self.listener(node, name));
        let of_broker = |names: &[&str]| {
            let common = Vec::from_iter(names.iter().map(|name| named(node, name))).join(",");
            ["BEHIND", "FRONT"]
                .map(|name| format!("{common},BEHIND://{}", self.listener(node, name)))
        };
        let (roles, [listeners, advertised]) = match node {
            CONTROLLER => ("controller", [named(0, "CONTROLLER"), String::new()]),
            _ if self.has_dedicated_controller => ("broker", of_broker(&["OPEN", "CLIENT"])),
            _ => (
                "broker,controller",
                of_broker(&["OPEN", "CLIENT", "CONTROLLER"]),
            ),
        };
        let voters = if self.has_dedicated_controller {
            vec![format!("{CONTROLLER}@{}", self.listener(0, "CONTROLLER"))]
        } else {
            (0..self.ports.len())
                .map(|voter| format!("{voter}@{}", self.listener(voter, "CONTROLLER")))
                .collect()
        };
        let users = "org.apache.kafka.common.security.plain.PlainLoginModule required \
                     username=app password=pencil user_app=pencil user_stranger=pencil;";
        let replicas = self.ports.len().to_string();
        let properties = [
            ("node.id", &*node.to_string()),
            ("process.roles", roles),
            ("heap.opts", "-Xmx384m"),
            ("listeners", &listeners),
            ("advertised.listeners", &advertised),
            ("controller.quorum.voters", &voters.join(",")),
            ("controller.listener.names", "CONTROLLER"),
            ("inter.broker.listener.name", "OPEN"),
            (
                "listener.security.protocol.map",
                "OPEN:PLAINTEXT,CLIENT:SASL_SSL,CONTROLLER:SASL_SSL,BEHIND:PLAINTEXT",
            ),
            ("sasl.enabled.mechanisms", "PLAIN"),
            ("sasl.mechanism.controller.protocol", "PLAIN"),
            ("listener.name.client.plain.sasl.jaas.config", users),
            ("listener.name.controller.plain.sasl.jaas.config", users),
            ("ssl.keystore.type", "PEM"),
            ("ssl.keystore.certificate.chain", &pem("broker.pem")),
            ("ssl.keystore.key", &pem("broker.key")),
            ("ssl.truststore.type", "PEM"),
            ("ssl.truststore.certificates", &pem("ca.pem")),
            (
                "authorizer.class.name",
                "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            ),
            ("super.users", "User:ANONYMOUS;User:app"),
            ("group.initial.rebalance.delay.ms", "0"),
            ("offsets.topic.replication.factor", &replicas),
            ("transaction.state.log.replication.factor", &replicas),
            ("transaction.state.log.min.isr", "1"),
            ("transaction.state.log.num.partitions", "1"),
        ]
        .into_iter()
        .chain(LIGHT_BROKER)
        .chain(self.config.iter().copied())
        .filter(|(_, value)| !value.is_empty())
        .map(|(name, value)| format!("KAFKA_{}={value}\n", name.to_uppercase().replace('.', "_")))
        .collect::<String>();
        self.run(&self.container(node), KAFKA, &properties, &[]);
    }

    fn run(&self, container: &str, kafka: &str, environment: &str, command: &[&str]) {
        // Another test searches the arguments of all processes for private keys.
        let variables = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&variables, environment).unwrap();
        let env_file = format!("--env-file={}", variables.path().display());
        // The owner labels let a later run remove the containers of a killed test.
        let owner = Owner::current();
        let labels = [
            ("com.docker.compose.project", self.name.clone()),
            (labels::RUN, self.name.clone()),
            (labels::OWNER_PID, owner.pid.to_string()),
            (labels::OWNER_START, owner.start_ticks.to_string()),
            (labels::OWNER_PLACE, owner.place.to_label()),
        ]
        .map(|(name, value)| format!("--label={name}={value}"));
        let image = image::candidates(kafka)
            .into_iter()
            .find(|image| !docker(&["images", "--quiet", image]).is_empty())
            .unwrap();
        let run_options = [
            "run",
            "--detach",
            "--network=host",
            "--env=CLUSTER_ID=4L6g3nShT-eMCtK--X86sw",
            &env_file,
            "--name",
            container,
        ];
        let size = self
            .small_disk
            .filter(|_| container == self.container(self.ports.len() - 1));
        let disk = size.map(|size| {
            [
                format!("--tmpfs=/small:size={size},mode=1777"),
                "--env=KAFKA_LOG_DIRS=/small".to_owned(),
            ]
        });
        docker(
            &run_options
                .into_iter()
                .chain(
                    labels
                        .iter()
                        .chain(disk.iter().flatten())
                        .chain([&image])
                        .map(String::as_str),
                )
                .chain(command.iter().copied())
                .collect::<Vec<_>>(),
        );
    }

    pub(crate) fn container(&self, node: usize) -> String {
        format!("{}-{node}", self.name)
    }

    pub(crate) fn listener(&self, node: usize, name: &str) -> HostPort {
        HostPort::new(
            "127.0.0.1",
            self.ports[node][LISTENERS.iter().position(|known| *known == name).unwrap()],
        )
    }

    /// One kind of listener of all nodes, joined with commas.
    pub(crate) fn all(&self, name: &str) -> String {
        (0..self.ports.len())
            .map(|node| self.listener(node, name).to_string())
            .collect::<Vec<_>>()
            .join(",")
    }

    pub(crate) fn admin(&self) -> Admin {
        Admin::new(
            (0..self.ports.len())
                .map(|node| self.listener(node, "OPEN"))
                .collect(),
            "test",
            Clock::real(),
        )
        .with_retry_timeout(TIMEOUT)
    }

    pub(crate) fn properties(user: &str, password: &str, truststore: &str) -> String {
        format!(
            "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.jaas.config=m required \
             username={user} \
             password={password};\nssl.truststore.location={FIXTURES}/{truststore}\n"
        )
    }

    pub(crate) fn write(&self, name: &str, text: &str) {
        std::fs::write(self.folder.path().join(name), text).unwrap();
    }

    /// `chaos` in the project's folder. `arguments` are split at spaces, and the cluster's options
    /// are added to them.
    pub(crate) fn chaos(&self, arguments: &str) -> Command {
        let (options, application) = arguments
            .split_once(" -- ")
            .map_or((arguments, None), |(options, command)| {
                (options, Some(command))
            });
        let mut command = chaos(&options.split(' ').collect::<Vec<_>>());
        command.args([
            "--bootstrap",
            &self.all(self.bootstrap),
            "--command-config",
            "client.properties",
        ]);
        command.args(
            application
                .iter()
                .flat_map(|script| ["--", "sh", "-c", script]),
        );
        command
            .current_dir(self.folder.path())
            .env("XDG_STATE_HOME", self.folder.path());
        command
    }

    pub(crate) fn spawn(&self, arguments: &str) -> Running {
        Running::of(&mut self.chaos(arguments))
    }

    pub(crate) fn results(&self, mut running: Running, out: &str) -> Results {
        running.results(&self.folder.path().join(out))
    }

    /// Its containers, topics, groups and dynamic broker properties, and the journals of runs.
    pub(crate) async fn state(&self) -> BTreeSet<String> {
        let admin = self.admin();
        let filter = format!("label=com.docker.compose.project={}", self.name);
        let containers = docker(&[
            "ps",
            "--all",
            "--filter",
            &filter,
            "--format",
            "{{.ID}} {{.State}}",
        ]);
        let mut state: BTreeSet<String> = containers.lines().map(str::to_owned).collect();
        let journals = std::fs::read_dir(self.folder.path().join("chaos/journal"))
            .into_iter()
            .flatten();
        state.extend(journals.map(|journal| journal.unwrap().path().display().to_string()));
        for node in 0..self.ports.len() {
            let listener = self.listener(node, "OPEN");
            let resource = ConfigResource::Broker(BrokerId(node as i32));
            let topics = admin
                .metadata_of(&listener, None)
                .await
                .unwrap()
                .topics
                .into_iter()
                .filter(|topic| !topic.is_internal);
            state.extend(topics.map(|topic| format!("topic {} {:?}", topic.name, topic.id)));
            let overrides = admin
                .configs_of(&listener, &resource, None)
                .await
                .unwrap()
                .into_iter()
                .filter(|(_, property)| property.is_own);
            state.extend(
                overrides
                    .map(|(name, property)| format!("broker {node} {name}={:?}", property.value)),
            );
            let mut rpc = Rpc::connect(
                &listener,
                &"test".into(),
                TIMEOUT,
                &Clock::real(),
                &Traffic::default(),
            )
            .await
            .unwrap();
            let groups = rpc
                .call(&ListGroupsRequest::default(), TIMEOUT)
                .await
                .unwrap()
                .groups;
            state.extend(
                groups
                    .iter()
                    .map(|group| format!("group {}", group.group_id.as_str())),
            );
        }
        state
    }

    /// Brokers apply a deletion or a change of properties a moment after the controller.
    pub(crate) async fn assert_state(&self, expected: &BTreeSet<String>) {
        assert_eq!(
            eventually(async || self.state().await, |state| state == expected).await,
            *expected
        );
    }
}

impl Drop for Project {
    fn drop(&mut self) {
        let containers = (0..self.ports.len())
            .chain([CONTROLLER])
            .map(|node| self.container(node))
            .chain([format!("{}-zookeeper", self.name)]);
        let _ = Command::new("docker")
            .args(["rm", "--force", "--volumes"])
            .args(containers)
            .output();
        self.folder.disable_cleanup(std::thread::panicking());
    }
}
