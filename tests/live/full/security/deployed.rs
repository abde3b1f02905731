//! Client configurations as they are deployed, against one broker with several listeners.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{BrokerId, TopicName};
use chaos_kafka::admin::{Admin, NewTopic, Placement, Security, Traffic};
use chaos_kafka::core::config::ProducerConfig;
use chaos_kafka::event::{BatchDelivery, ClientEvent, ClientObserver, Outcome};
use chaos_kafka::net::producer::{Producer, Record};
use chaos_kafka::net::rpc::Rpc;
use chaos_kafka::wire::headers::Headers;
use kafka_protocol::messages::CreateAclsRequest;
use kafka_protocol::messages::create_acls_request::AclCreation;
use serde_json::Value;

use super::broker::{Broker, FIXTURES, SESSION_MS, inline, token_endpoint};
use crate::program::chaos;
use crate::support::{self, TIMEOUT, until};

#[tokio::test(flavor = "multi_thread")]
async fn stores_mechanisms_acls_and_reauthentication() {
    let _turn = support::turn(1).await;
    let broker = Broker::start();
    let endpoint = token_endpoint();
    let admin = Admin::new(vec![broker.listener("OPEN")], "test", Clock::real())
        .with_retry_timeout(TIMEOUT);
    let placement = Placement::Counted {
        partitions: 1,
        replication_factor: 1,
    };
    admin
        .create_topics(&[NewTopic {
            name: "orders".into(),
            placement,
            config: BTreeMap::new(),
        }])
        .await
        .unwrap();
    for (listener, properties) in [
        ("MUTUAL", mutual("client.p12")),
        ("SASL", plain("app", "pencil")),
    ] {
        until("the listener serves the topic", || {
            trace(&broker, listener, &properties, &["--topic", "orders"]).0 == 0
        })
        .await;
    }
    valid_configurations_are_healthy(&broker, endpoint);
    mistakes_are_named(&broker, endpoint);
    hidden_topics_are_unknown(&broker).await;
    tokio::join!(
        producer_outlives_sessions(&broker, plain("app", "pencil")),
        producer_outlives_sessions(&broker, oauth(endpoint, "app"))
    );
}

fn mutual(keystore: &str) -> String {
    format!(
        "security.protocol=SSL\nssl.truststore.location=truststore.jks\nssl.keystore.\
         location={keystore}\nssl.keystore.password=store-secret\n"
    )
}

fn sasl(mechanism: &str, options: &str) -> String {
    let ca = inline("ca.pem");
    format!(
        "security.protocol=SASL_SSL\nsasl.mechanism={mechanism}\nsasl.jaas.config=m required \
         {options};\nssl.truststore.certificates={ca}\n"
    )
}

fn plain(user: &str, password: &str) -> String {
    sasl("PLAIN", &format!("username={user} password={password}"))
}

fn oauth(endpoint: SocketAddr, client: &str) -> String {
    let options = format!("clientId={client} clientSecret=pencil extension_logicalCluster=one");
    sasl("OAUTHBEARER", &options)
        + &format!("sasl.oauthbearer.token.endpoint.url=http://{endpoint}/token\n")
}

/// The exit code, and the diagnosis with its advice. The test CA is the only system CA.
fn trace(broker: &Broker, listener: &str, properties: &str, more: &[&str]) -> (i32, String) {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, properties).unwrap();
    let mut command = chaos(&[
        "trace",
        "--json",
        "--timeout=20s",
        "--bootstrap",
        &broker.listener(listener).to_string(),
    ]);
    command
        .arg("--command-config")
        .arg(file.path())
        .args(more)
        .current_dir(FIXTURES);
    let output = command
        .env("SSL_CERT_FILE", "ca.pem")
        .env_remove("SSL_CERT_DIR")
        .output()
        .unwrap();
    let text = [output.stdout, output.stderr]
        .map(|bytes| String::from_utf8(bytes).unwrap())
        .concat();
    assert!(
        !text.contains("pencil") && !text.contains("-secret"),
        "{text}"
    );
    let json: Value = serde_json::from_str(&text).unwrap_or_else(|_| panic!("{text}"));
    (
        output.status.code().unwrap(),
        format!("{} {}", json["sentence"], json["next"]),
    )
}

fn valid_configurations_are_healthy(broker: &Broker, endpoint: SocketAddr) {
    let pem = |chain, key| {
        let chain = inline(chain);
        let key = inline(key);
        format!(
            "security.protocol=SSL\nssl.keystore.certificate.chain={chain}\nssl.keystore.\
             key={key}\nssl.key.password=key-secret\n"
        )
    };
    let rows = [
        (
            "MUTUAL",
            mutual("client.jks") + "ssl.key.password=key-secret",
        ),
        (
            "MUTUAL",
            mutual("client.p12")
                + "ssl.truststore.location=truststore.p12\nssl.truststore.password=store-secret",
        ),
        (
            "MUTUAL",
            mutual("client-legacy.p12") + "ssl.enabled.protocols=TLSv1.2",
        ),
        ("MUTUAL", mutual("client-ec.p12")),
        ("MUTUAL", pem("client.pem", "client-aes.key")),
        ("MUTUAL", pem("client-v1.pem", "client.key")),
        (
            "SASL",
            "\u{feff}security.protocol=sasl_ssl \r\nsasl.mechanism=plain\r\nsasl.jaas.config=m \
             required username=app password=pencil;"
                .into(),
        ),
        ("SASL", oauth(endpoint, "app")),
    ];
    for (listener, properties) in rows {
        let (code, text) = trace(broker, listener, &properties, &[]);
        assert!(
            code == 0 && text.contains("serving 1 partition in 1 topic"),
            "{properties}: {text}"
        );
    }
}

fn mistakes_are_named(broker: &Broker, endpoint: SocketAddr) {
    let rows = [
        (
            "SASL",
            plain("app", "wrong-pencil"),
            3,
            "rejected the credentials: Authentication failed: Invalid username or password",
        ),
        (
            "SASL",
            sasl("SCRAM-SHA-512", "username=app password=pencil"),
            3,
            "does not support the SASL mechanism SCRAM-SHA-512",
        ),
        (
            "SASL",
            oauth(endpoint, "unknown"),
            3,
            "/token returned HTTP 401 Unauthorized (invalid_client)",
        ),
        (
            "SASL",
            oauth(endpoint, "late"),
            3,
            "rejected the credentials: invalid OAuth token",
        ),
        (
            "SASL",
            plain("stranger", "pencil"),
            4,
            "Describe ACL on the cluster. Grant this user the Describe ACL on the topics.",
        ),
        (
            "MUTUAL",
            "security.protocol=SSL\nssl.truststore.location=client.pem".into(),
            3,
            "not signed by a trusted CA",
        ),
        (
            "MUTUAL",
            "security.protocol=SSL".into(),
            3,
            "a client certificate is required",
        ),
        (
            "OPEN",
            "security.protocol=SSL".into(),
            3,
            "the listener may not use TLS",
        ),
    ];
    for (listener, properties, expected_code, expected) in rows {
        let (code, text) = trace(broker, listener, &properties, &[]);
        assert!(
            code == expected_code && text.contains(expected),
            "{expected}: exit code {code}: {text}"
        );
    }
}

/// A user with every cluster ACL can read the metadata log, but brokers omit the topics in it.
async fn hidden_topics_are_unknown(broker: &Broker) {
    const CLUSTER: i8 = 4;
    const LITERAL: i8 = 3;
    const ALL: i8 = 2;
    const ALLOW: i8 = 3;
    let acl = AclCreation::default()
        .with_resource_type(CLUSTER)
        .with_resource_name("kafka-cluster".into())
        .with_resource_pattern_type(LITERAL);
    let acl = acl
        .with_principal("User:operator".into())
        .with_host("*".into())
        .with_operation(ALL)
        .with_permission_type(ALLOW);
    let mut rpc = Rpc::connect(
        &broker.listener("OPEN"),
        &"test".into(),
        TIMEOUT,
        &Clock::real(),
        &Traffic::default(),
    )
    .await
    .unwrap();
    rpc.call_undecoded(
        &CreateAclsRequest::default().with_creations(vec![acl]),
        TIMEOUT,
    )
    .await
    .unwrap();
    let properties = plain("operator", "pencil");
    let controller = broker.listener("CONTROLLER").to_string();
    until("the ACL applies", || {
        !trace(broker, "SASL", &properties, &[])
            .1
            .contains("ACL on the cluster")
    })
    .await;
    for more in [&[][..], &["--controller", &controller]] {
        let (code, text) = trace(broker, "SASL", &properties, more);
        assert!(
            code == 4
                && text.contains("TOPIC_AUTHORIZATION_FAILED")
                && text.contains("ACL on the topics"),
            "{more:?}: {text}"
        );
    }
}

#[derive(Debug, Default)]
struct Observer {
    outcomes: Mutex<Vec<Outcome>>,
    disconnects: Mutex<Vec<ClientEvent>>,
}

impl ClientObserver for Observer {
    fn event(&self, _: Moment, event: &ClientEvent) {
        if matches!(
            event,
            ClientEvent::Disconnected {
                node: BrokerId(1),
                ..
            }
        ) {
            self.disconnects.lock().unwrap().push(event.clone());
        }
    }

    fn delivered(&self, _: Moment, batch: &BatchDelivery<'_>) {
        self.outcomes.lock().unwrap().push(batch.outcome.clone());
    }
}

/// The broker closes a connection that sends a request after its session has expired.
async fn producer_outlives_sessions(broker: &Broker, properties: String) {
    let client = Security::of_java_properties(&properties, |path| std::fs::read_to_string(path))
        .unwrap()
        .named("expiring");
    let stream = tokio::net::TcpStream::connect(broker.listener("EXPIRING").to_string())
        .await
        .unwrap();
    let session = client
        .security
        .secure(stream, "127.0.0.1", &"test".into())
        .await
        .unwrap()
        .lifetime;
    assert_eq!(session, Some(Duration::from_millis(SESSION_MS)));
    let config = ProducerConfig::from_properties(&BTreeMap::new()).unwrap();
    let observer = Arc::new(Observer::default());
    let producer = Producer::start(
        config,
        vec![broker.listener("EXPIRING")],
        client,
        Clock::real(),
        1,
        Arc::<Observer>::clone(&observer),
    );
    let topic = TopicName::from("orders");
    for (number, idle_ms) in [(0, 0), (1, SESSION_MS + 100), (2, SESSION_MS + 100)] {
        tokio::time::sleep(Duration::from_millis(idle_ms)).await;
        producer
            .send(&Record {
                topic: &topic,
                partition: None,
                key: None,
                value: Some(b"x"),
                headers: Headers::default(),
                timestamp_ms: 0,
                mark: 0,
                number,
            })
            .await
            .unwrap();
        until("the record has an outcome", || {
            observer.outcomes.lock().unwrap().len() as u64 > number
        })
        .await;
    }
    let is_acknowledged = observer
        .outcomes
        .lock()
        .unwrap()
        .iter()
        .all(|outcome| matches!(outcome, Outcome::Ok { .. }));
    let stayed_connected = observer.disconnects.lock().unwrap().is_empty();
    assert!(is_acknowledged && stayed_connected, "{observer:?}");
    producer.close(Duration::ZERO).await;
}
