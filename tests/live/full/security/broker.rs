//! One Kafka node with a listener for each kind of security, and an OAuth token endpoint.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::process::Command;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use chaos_cluster::owner::Owner;
use chaos_cluster::{image, labels};
use chaos_common::clock::Clock;
use chaos_common::ids::HostPort;

use crate::support::{KAFKA, run_id};

pub(super) const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/security");
/// `connections.max.reauth.ms` of the `EXPIRING` listener.
pub(super) const SESSION_MS: u64 = 3_000;

/// All but the first two use `SASL_SSL`, with the users `app` (a super user), `operator` and
/// `stranger`.
const LISTENERS: [&str; 5] = ["OPEN", "MUTUAL", "SASL", "EXPIRING", "CONTROLLER"];

/// Removes its container when dropped.
pub(super) struct Broker {
    container: String,
    ports: [u16; 5],
}

fn docker(arguments: &[&str]) -> Result<String, String> {
    let output = Command::new("docker").args(arguments).output().unwrap();
    let text = [output.stdout, output.stderr]
        .map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
        .concat();
    if output.status.success() {
        Ok(text)
    } else {
        Err(text)
    }
}

/// A PEM fixture as a property value continued over several lines.
pub(super) fn inline(name: &str) -> String {
    std::fs::read_to_string(format!("{FIXTURES}/{name}"))
        .unwrap()
        .trim()
        .replace('\n', " \\\n  ")
}

impl Broker {
    pub(super) fn start() -> Self {
        let run = run_id("listeners");
        let ports = LISTENERS
            .map(|_| TcpListener::bind("127.0.0.1:0").unwrap())
            .map(|listener| listener.local_addr().unwrap().port());
        let broker = Self {
            container: format!("chaos-{run}"),
            ports,
        };
        let image = image::candidates(KAFKA)
            .into_iter()
            .find(|image| docker(&["image", "inspect", image]).is_ok())
            .unwrap();
        let owner = Owner::current();
        let mut options = vec![
            format!("--name={}", broker.container),
            format!("--label={}={run}", labels::RUN),
            format!("--label={}={}", labels::OWNER_PID, owner.pid),
            format!("--label={}={}", labels::OWNER_START, owner.start_ticks),
            format!("--label={}={}", labels::OWNER_PLACE, owner.place.to_label()),
            "--env=CLUSTER_ID=4L6g3nShT-eMCtK--X86sw".to_owned(),
            "--env=KAFKA_PROCESS_ROLES=broker,controller".to_owned(),
            "--env=KAFKA_HEAP_OPTS=-Xmx384m -XX:TieredStopAtLevel=1".to_owned(),
        ];
        options.extend(ports.map(|port| format!("--publish=127.0.0.1:{port}:{port}")));
        docker(
            &[
                vec!["create"],
                options.iter().map(String::as_str).collect(),
                vec![&image],
            ]
            .concat(),
        )
        .unwrap();
        let root = tempfile::tempdir().unwrap();
        let config = root.path().join("mnt/shared/config");
        std::fs::create_dir_all(&config).unwrap();
        std::fs::write(config.join("server.properties"), broker.properties()).unwrap();
        docker(&[
            "cp",
            root.path().join("mnt").to_str().unwrap(),
            &format!("{}:/", broker.container),
        ])
        .unwrap();
        docker(&["start", &broker.container]).unwrap();
        broker
    }

    pub(super) fn listener(&self, name: &str) -> HostPort {
        HostPort::new(
            "127.0.0.1",
            self.ports[LISTENERS.iter().position(|known| *known == name).unwrap()],
        )
    }

    fn properties(&self) -> String {
        let listeners = |host: &str| {
            LISTENERS
                .map(|name| format!("{name}://{host}:{}", self.listener(name).port))
                .join(",")
        };
        let mut text = format!(
            "node.id=1\nlisteners={}\nadvertised.listeners={}\ncontroller.quorum.voters=1@{}\ncontroller.listener.names=CONTROLLER\n\
             listener.security.protocol.map=OPEN:PLAINTEXT,MUTUAL:SSL,SASL:SASL_SSL,EXPIRING:SASL_SSL,CONTROLLER:SASL_SSL\n\
             inter.broker.listener.name=OPEN\nlog.dirs=/tmp/kafka-logs\nlog.cleaner.dedupe.buffer.size=2097152\n\
             authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
             super.users=User:ANONYMOUS;User:CN=client;User:app\n\
             ssl.keystore.type=PEM\nssl.keystore.certificate.chain={}\nssl.keystore.key={}\n\
             ssl.truststore.type=PEM\nssl.truststore.certificates={}\nlistener.name.mutual.ssl.client.auth=required\n\
             sasl.enabled.mechanisms=PLAIN,OAUTHBEARER\nsasl.mechanism.controller.protocol=PLAIN\n\
             listener.name.expiring.plain.connections.max.reauth.ms={SESSION_MS}\n\
             listener.name.expiring.oauthbearer.connections.max.reauth.ms={SESSION_MS}\n",
            listeners(""),
            listeners("127.0.0.1"),
            self.listener("CONTROLLER"),
            inline("broker.pem"),
            inline("broker.key"),
            inline("ca.pem"),
        );
        for name in ["sasl", "expiring", "controller"] {
            text += &format!(
                "listener.name.{name}.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
                 username=app password=pencil user_app=pencil user_operator=pencil user_stranger=pencil;\n\
                 listener.name.{name}.oauthbearer.sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule \
                 required unsecuredLoginStringClaim_sub=app;\n"
            );
        }
        text
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!(
                "{}",
                docker(&["logs", "--tail=40", &self.container]).unwrap_or_else(|error| error)
            );
        }
        if let Err(error) = docker(&["rm", "--force", "--volumes", &self.container]) {
            eprintln!("{error}");
        }
    }
}

/// Issues unsigned tokens, which Kafka's default validator accepts, to the client `app`, and
/// expired ones to `late`. It ends with the process.
pub(super) fn token_endpoint() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for stream in listener.incoming().map_while(Result::ok) {
            let mut reader = BufReader::new(&stream);
            let head: Vec<String> = reader
                .by_ref()
                .lines()
                .map_while(Result::ok)
                .take_while(|line| !line.is_empty())
                .collect();
            reader
                .read_exact(&mut [0; "grant_type=client_credentials".len()])
                .unwrap();
            let is_from = |client: &str| {
                head.iter()
                    .any(|line| line.ends_with(&STANDARD.encode(format!("{client}:pencil"))))
            };
            let clock = Clock::real();
            let now = clock.unix_time_of(clock.now()).as_secs();
            let token = |expiry: u64| {
                let claims = format!(r#"{{"sub":"app","iat":{},"exp":{expiry}}}"#, now - 120);
                let [header, claims] =
                    [r#"{"alg":"none"}"#, &claims].map(|part| URL_SAFE_NO_PAD.encode(part));
                (
                    "200 OK",
                    format!(r#"{{"access_token":"{header}.{claims}.","expires_in":600}}"#),
                )
            };
            let (status, body) = match (is_from("app"), is_from("late")) {
                (true, _) => token(now + 600),
                (_, true) => token(now - 60),
                _ => (
                    "401 Unauthorized",
                    r#"{"error":"invalid_client"}"#.to_owned(),
                ),
            };
            write!(
                &stream,
                "HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n{body}",
                body.len()
            )
            .unwrap();
        }
    });
    address
}
