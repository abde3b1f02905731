//! Crosses every kind of program with the ways in which it can know a broker's address.
//!
//! Each program starts a process in a session of its own, connects, and sends a record for `orders`
//! and a commit for the user's group.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

use bytes::BytesMut;
use chaos_common::ids::HostPort;
use kafka_protocol::messages::RequestHeader;
use kafka_protocol::protocol::{Encodable, Request};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::task::AbortOnDropHandle;

use super::applications::{one_commit, one_record};
use super::{Cluster, Started, query, until};

/// It has `sh` and `nc`.
const IMAGE: &str = "chaos-java-client:4.3.0";

/// Kafka's usual ports, some of which the machine's own broker may have.
const USUAL_PORTS: [u16; 3] = [9092, 19092, 29092];

const VARIABLE: &str = "ORDERS_BROKERS";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Application,
    Driver,
    Service,
    Check,
    Before,
    Sink,
    Source,
    Image,
    ComposeApplication,
    ComposeService,
}

pub(crate) const COMMANDS: [Kind; 7] = [
    Kind::Application,
    Kind::Driver,
    Kind::Service,
    Kind::Check,
    Kind::Before,
    Kind::Sink,
    Kind::Source,
];

pub(crate) const CONTAINERS: [Kind; 3] =
    [Kind::Image, Kind::ComposeApplication, Kind::ComposeService];

/// How the program knows the broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Address {
    /// It reads a variable of the user's shell, or of its image.
    Inherited,
    /// It is in the program's code.
    Own,
    /// The same, and an inherited variable has it too.
    OwnAndInherited,
    /// It is in the program's code, and in `allow-connect`.
    Allowed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    /// It uses its proxy instead.
    Redirected,
    /// The run ends with an error.
    Stopped,
    ReachesTheTopic,
}

#[derive(Clone, Copy, Debug)]
struct Row {
    kind: Kind,
    address: Address,
    has_usual_port: bool,
    has_bootstrap: bool,
}

impl Row {
    fn expected(self) -> Outcome {
        match self.address {
            Address::Inherited => Outcome::Redirected,
            Address::Allowed => Outcome::ReachesTheTopic,
            // The limit that the manual states.
            Address::Own if !self.has_usual_port && !self.has_bootstrap => Outcome::ReachesTheTopic,
            Address::Own | Address::OwnAndInherited => Outcome::Stopped,
        }
    }
}

fn frame<R: Request>(request: &R) -> Vec<u8> {
    const VERSION: i16 = 7;
    let header = RequestHeader::default()
        .with_request_api_key(R::KEY)
        .with_request_api_version(VERSION)
        .with_client_id(Some("program".into()));
    let mut bytes = BytesMut::new();
    header
        .encode(&mut bytes, R::header_version(VERSION))
        .unwrap();
    request.encode(&mut bytes, VERSION).unwrap();
    [&(bytes.len() as u32).to_be_bytes()[..], &bytes].concat()
}

/// The requests, as `printf` takes them.
fn requests() -> String {
    let bytes = [
        frame(&one_record("of a program".into())),
        frame(&one_commit()),
    ]
    .concat();
    bytes.iter().map(|byte| format!("\\{byte:03o}")).collect()
}

/// A duration for `sleep` that no other process of the machine has.
pub(crate) fn unique_seconds() -> String {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let number = NEXT.fetch_add(1, Ordering::Relaxed);
    format!("600.{}0{number:04}", std::process::id())
}

/// The processes that sleep for this long, also in containers.
pub(crate) fn sleepers(seconds: &str) -> Vec<PathBuf> {
    let wanted = format!("sleep\0{seconds}\0");
    std::fs::read_dir("/proc")
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|process| {
            std::fs::read(process.join("cmdline")).is_ok_and(|words| words == wanted.as_bytes())
        })
        .collect()
}

/// Leads from a usual port of a loopback address to the broker, until the handle is dropped.
async fn on_usual_port(broker: HostPort) -> (HostPort, AbortOnDropHandle<()>) {
    let mut bound = None;
    let hosts = (2..=250).map(|last| Ipv4Addr::new(127, 0, 9, last));
    for address in hosts.flat_map(|host| USUAL_PORTS.map(|port| (host, port))) {
        bound = TcpListener::bind(address).await.ok();
        if bound.is_some() {
            break;
        }
    }
    let listener = bound.unwrap();
    let address = listener.local_addr().unwrap().into();
    let relay = tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let mut server = TcpStream::connect((&*broker.host, broker.port))
                .await
                .unwrap();
            tokio::spawn(
                async move { tokio::io::copy_bidirectional(&mut client, &mut server).await },
            );
        }
    });
    (address, AbortOnDropHandle::new(relay))
}

fn docker(arguments: &[&str]) -> String {
    let output = Command::new("docker").args(arguments).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// An image with the variable, until it is dropped.
struct Image(String);

impl Image {
    fn with_variable(broker: &HostPort) -> Self {
        let container = docker(&["create", IMAGE]);
        let change = format!("ENV {VARIABLE}={broker}");
        let name = format!("chaos-test-program:{}", unique_seconds());
        docker(&["commit", "--change", &change, &container, &name]);
        docker(&["rm", "--volumes", &container]);
        Self(name)
    }
}

impl Drop for Image {
    fn drop(&mut self) {
        docker(&["rmi", "--force", &self.0]);
    }
}

impl Cluster<'_> {
    /// `without_bootstrap` is `chaos` with these arguments and no option of this cluster.
    pub(crate) async fn check_programs(
        &self,
        kinds: &[Kind],
        without_bootstrap: Option<&dyn Fn(&str) -> Command>,
    ) {
        let (metadata, _) = query(&self.listeners[0]).await.unwrap();
        let orders = metadata.topics.iter().find(|topic| {
            topic
                .name
                .as_ref()
                .is_some_and(|name| name.as_str() == "orders")
        });
        let leader = &self.listeners[orders.unwrap().partitions[0].leader_id.0 as usize];
        let (usual, _relay) = on_usual_port(leader.clone()).await;
        let has_bootstrap = without_bootstrap.is_none();
        let ways = [
            (Address::Inherited, true),
            (Address::Inherited, false),
            (Address::Own, true),
            (Address::Own, false),
            // On its own cluster, only this tells `chaos` of a random port.
            (Address::OwnAndInherited, false),
            (Address::Allowed, true),
        ];
        for &kind in kinds {
            for (address, has_usual_port) in ways {
                let row = Row {
                    kind,
                    address,
                    has_usual_port,
                    has_bootstrap,
                };
                let broker = if has_usual_port { &usual } else { leader };
                self.check_row(row, broker, without_bootstrap.unwrap_or(self.chaos))
                    .await;
            }
        }
    }

    async fn check_row(&self, row: Row, broker: &HostPort, chaos: &dyn Fn(&str) -> Command) {
        let before = self.observe().await;
        let bytes = self.bytes_in_orders().await;
        let seconds = unique_seconds();
        let is_inherited = matches!(row.address, Address::Inherited | Address::OwnAndInherited);
        let image = (row.kind == Kind::Image && is_inherited).then(|| Image::with_variable(broker));
        let image_name = image.as_ref().map_or(IMAGE, |image| &image.0);
        self.write_program(row, broker, image_name, &seconds);

        let mut command = chaos("run program.toml --allow-exec");
        if is_inherited && image.is_none() {
            command.env(VARIABLE, broker.to_string());
        }
        let mut started = Started::of(command);
        let done = format!("{seconds}1");
        until("the program's requests", async || {
            started.has_ended()
                || [&seconds, &done]
                    .iter()
                    .all(|time| !sleepers(time).is_empty())
        })
        .await;
        let expected = row.expected();
        if expected == Outcome::Stopped {
            let error = format!("used the broker address {broker} instead of its proxy");
            started.assert_end(Some(3), &error).await;
        } else {
            assert_eq!(sleepers(&seconds).len(), 1, "{row:?}\n{}", started.output());
            started.signal("INT");
            started.assert_end(Some(130), "").await;
        }
        let survivors = [sleepers(&seconds), sleepers(&done)].concat();
        assert!(survivors.is_empty(), "{row:?}: {survivors:?}");
        if expected == Outcome::ReachesTheTopic {
            until("the record", async || self.bytes_in_orders().await > bytes).await;
        } else {
            self.until_untouched(&before).await;
            assert_eq!(self.bytes_in_orders().await, bytes, "{row:?}");
        }
    }

    /// The program sleeps for `seconds` in another session. Once it has a response, it sleeps for
    /// `seconds` with a 1 appended.
    fn write_program(&self, row: Row, broker: &HostPort, image: &str, seconds: &str) {
        let is_container = CONTAINERS.contains(&row.kind);
        let target = if row.address == Address::Inherited {
            format!("host=${{{VARIABLE}%:*}} port=${{{VARIABLE}#*:}}")
        } else {
            format!("host={} port={}", broker.host, broker.port)
        };
        let requests = requests();
        // A container is only watched, which takes a moment. It waits as a starting client would,
        // and for good if it is to be stopped, so that the test does not depend on that time.
        let wait = if row.expected() == Outcome::Stopped {
            600
        } else {
            0
        };
        let exchange = if is_container {
            format!(
                "(sleep {wait}; printf '{requests}'; sleep 600) | nc $host $port | (dd bs=1 \
                 count=1 && sleep {seconds}1)"
            )
        } else {
            format!(
                "exec 3<>/dev/tcp/$host/$port && printf '{requests}' >&3 && head -c 1 <&3 \
                 >/dev/null && sleep {seconds}1"
            )
        };
        let script = format!("setsid sleep {seconds} & {target}; {exchange}");
        let shell = if is_container { "sh" } else { "bash" };
        let command = toml::Value::from(vec![shell, "-c", &script]);
        let app = "[[apps]]\nname = 'program'\nstart-within = '1s'";
        let table = match row.kind {
            Kind::Application => format!("{app}\ncommand = {command}"),
            Kind::Driver => format!("[[helper]]\nname = 'program'\ncommand = {command}"),
            Kind::Service => {
                format!("[[helper]]\nname = 'program'\ncommand = {command}\nready.output = 'never'")
            }
            Kind::Check => format!("[[check]]\ntopics = []\ncommand = {command}"),
            Kind::Before => {
                format!("[[flow]]\nfrom = 'orders'\ncommand = ['true']\nbefore = {command}")
            }
            Kind::Sink => format!("[[flow]]\nfrom = 'orders'\ncommand = {command}"),
            Kind::Source => {
                format!("[[flow]]\nid = 'value'\ncommand = ['true']\nsource = {command}")
            }
            Kind::Image => format!("{app}\nimage = '{image}'\ncommand = {command}"),
            Kind::ComposeApplication => format!("{app}\ncompose.service = 'program'"),
            Kind::ComposeService => {
                format!("{app}\ncompose = {{ service = 'idle', with = ['program'] }}")
            }
        };
        let allowed = if row.address == Address::Allowed {
            format!("allow-connect = ['{broker}']")
        } else {
            String::new()
        };
        let steady = if matches!(row.kind, Kind::Check | Kind::Source) {
            "1s"
        } else {
            "10m"
        };
        let plan = format!(
            "name = 'p'\ncluster.nodes = 1\naudit.read = 'none'\nphases = {{ warmup = '0s', steady \
             = '{steady}', recovery = '0s' }}\ntopic = [{{ name = 'orders', partitions = 1, \
             replication = 1 }}]\nproducers = [{{ name = 'feed', topics = ['orders'], rate = \
             '1/s' }}]\n{table}\n{allowed}\n"
        );
        std::fs::write(self.folder.join("program.toml"), plan).unwrap();
        // The test's brokers are on loopback, which only the host's network reaches.
        let service = |entry_point: serde_json::Value| {
            serde_json::json!({
                "image": image,
                "network_mode": "host",
                "user": "4321",
                "entrypoint": entry_point,
                "environment": [VARIABLE],
            })
        };
        let compose = serde_json::json!({ "services": {
            "program": service(serde_json::json!(["sh", "-c", script.replace('$', "$$")])),
            "idle": service(serde_json::json!(["sleep", "600"])),
        } });
        std::fs::write(self.folder.join("compose.yaml"), compose.to_string()).unwrap();
    }
}
