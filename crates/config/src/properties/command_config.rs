//! Which properties of a `--command-config` file are meant for which built-in client.
//!
//! One file serves all of a user's tools, so it can have the settings of producers and consumers,
//! the credentials, and the IDs of the user's real clients.

use super::{Scope, is_security};
use chaos_model::EngineKind;
use chaos_model::secret::is_secret;

const PRODUCER: Scope = Scope::Producer(EngineKind::Java);
const CONSUMER: Scope = Scope::Consumer(EngineKind::Java);

const IDS: [&str; 5] = [
    "bootstrap.servers",
    "metadata.broker.list",
    "client.id",
    "group.id",
    "group.instance.id",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It applies to the clients that have it.
    Setting,
    /// It secures the connection, or identifies the user's cluster or real clients.
    NotForClients,
    /// The run chooses its own value, for this reason.
    SetByRun(&'static str),
    /// With the user's `transactional.id`, a run would fence the user's real producer.
    Transactional,
    Unknown,
}

pub fn role(written: &str) -> Role {
    let names = [PRODUCER, CONSUMER].map(|scope| scope.canonical(written, "").0);
    let is_private =
        |name: &String| is_security(name) || is_secret(name) || IDS.contains(&name.as_str());
    if names.iter().any(|name| name.starts_with("transaction")) {
        Role::Transactional
    } else if names.iter().any(is_private) {
        Role::NotForClients
    } else if let Some(reason) = names.iter().find_map(|name| PRODUCER.set_by_run(name)) {
        Role::SetByRun(reason)
    } else if PRODUCER.client_has(&names[0]) || CONSUMER.client_has(&names[1]) {
        Role::Setting
    } else {
        Role::Unknown
    }
}

#[test]
fn the_ids_and_credentials_of_real_clients_are_no_settings() {
    for (names, expected) in [
        (
            "linger.ms compression.codec producer.acks fetch.min.bytes consumer.isolation.level",
            Role::Setting,
        ),
        (
            "group.id consumer.group.id group.instance.id client.id bootstrap.servers \
             security.protocol producer.sasl.jaas.config ssl.key.password",
            Role::NotForClients,
        ),
        (
            "transactional.id producer.transactional.id transaction.timeout.ms",
            Role::Transactional,
        ),
        (
            "partitioner producer.partitioner",
            Role::SetByRun("every engine maps keys to partitions as the Java producer does"),
        ),
        ("lingr.ms schema.registry.url log.dirs", Role::Unknown),
    ] {
        for name in names.split(' ') {
            assert_eq!(role(name), expected, "{name}");
        }
    }
}
