//! Finds the addresses of brokers in a program's variables and arguments, and replaces them with
//! those of its proxy. Pure.
//!
//! An address is a broker's if the run's cluster has it, or if the name of its setting says so.
//! Nothing is ever sent to an address to find out.

use std::ops::Range;
use std::sync::LazyLock;

use regex::Regex;

use chaos_common::digits::joined;
use chaos_common::ids::HostPort;

const LOOPBACK_NAMES: [&str; 3] = ["localhost", "127.0.0.1", "::1"];

/// `HOST:PORT`, with an optional scheme.
static ADDRESS: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(
        r"([A-Za-z][A-Za-z0-9_+]*://)?(?:\[([0-9A-Fa-f:.]+)\]|([A-Za-z0-9][A-Za-z0-9._-]*)):([0-9]+)",
    )
    .expect("the pattern is valid")
});

/// The words of a setting's name that only say that its value is an address.
const ADDRESS_WORDS: [&str; 22] = [
    "addr",
    "address",
    "addresses",
    "addrs",
    "bootstrap",
    "broker",
    "brokers",
    "cluster",
    "endpoint",
    "endpoints",
    "host",
    "hosts",
    "list",
    "peers",
    "seed",
    "seeds",
    "server",
    "servers",
    "uri",
    "uris",
    "url",
    "urls",
];

/// Addresses that only commas separate, as in `bootstrap.servers`.
#[derive(Debug)]
struct AddressList<'a> {
    range: Range<usize>,
    /// That of the first address, with its `://`.
    scheme: &'a str,
    addresses: Vec<HostPort>,
}

fn lists(text: &str) -> Vec<AddressList<'_>> {
    let is_separator = |character| matches!(character, ',' | ' ');
    let mut lists: Vec<AddressList<'_>> = Vec::new();
    for captures in ADDRESS.captures_iter(text) {
        let part = |group| captures.get(group).map(|part| part.as_str());
        let range = captures.get_match().range();
        let Some(port) = part(4).and_then(|port| port.parse().ok()) else {
            continue;
        };
        // An image with its version, or a user with a password.
        if text[range.end..]
            .starts_with(|next: char| next.is_alphanumeric() || "._-@:".contains(next))
        {
            continue;
        }
        let address = HostPort::new(part(2).or(part(3)).unwrap_or_default(), port);
        let continued = lists.last_mut().filter(|list| {
            let between = &text[list.range.end..range.start];
            between.contains(',') && between.chars().all(is_separator)
        });
        if let Some(list) = continued {
            list.range.end = range.end;
            list.addresses.push(address);
        } else {
            lists.push(AddressList {
                range,
                scheme: part(1).unwrap_or_default(),
                addresses: vec![address],
            });
        }
    }
    lists
}

/// The setting or option whose value begins where `before` ends.
fn setting_before(before: &str) -> &str {
    let before = before.trim_end_matches([' ', '=', ':', '"', '\'', '[']);
    before
        .rsplit(|character: char| !character.is_alphanumeric() && !"._-".contains(character))
        .next()
        .unwrap_or_default()
}

/// `KAFKA_ZOOKEEPER_CONNECT`, `KAFKA_SCHEMA_REGISTRY_URL` and `MQTT_BROKER` do not.
fn names_brokers(setting: &str) -> bool {
    let setting = setting.to_lowercase();
    let words = Vec::from_iter(
        setting
            .split(['.', '_', '-'])
            .filter(|word| !word.is_empty()),
    );
    let is_address_word = |word: &&str| ADDRESS_WORDS.contains(word);
    if let Some(kafka) = words.iter().rposition(|word| *word == "kafka")
        && words[kafka + 1..].iter().all(is_address_word)
    {
        return true;
    }
    let run_together = words.concat();
    let endings = [
        "bootstrap",
        "bootstrapserver",
        "bootstrapservers",
        "brokerlist",
        "brokers",
    ];
    endings.iter().any(|ending| run_together.ends_with(ending))
        || (words.contains(&"broker") && words.iter().all(is_address_word))
}

/// Kafka's clients accept the name of a listener there. `BROKER_URL=redis://cache:6379` is Celery's.
fn is_kafka_scheme(scheme: &str) -> bool {
    let scheme = scheme.to_lowercase();
    scheme.is_empty()
        || ["kafka", "plaintext", "ssl"]
            .iter()
            .any(|part| scheme.contains(part))
}

fn is_same(left: &HostPort, right: &HostPort) -> bool {
    let is_loopback = |address: &HostPort| LOOPBACK_NAMES.contains(&&*address.host);
    left.port == right.port
        && (left.host.eq_ignore_ascii_case(&right.host)
            || (is_loopback(left) && is_loopback(right)))
}

/// A command and its variables.
#[derive(Clone, Default, derive_more::Debug, PartialEq, Eq)]
// Both can hold secrets.
#[debug("Invocation")]
pub struct Invocation {
    pub command: Vec<String>,
    pub variables: Vec<(String, String)>,
}

impl Invocation {
    /// From the settings of an image or a container. Each variable is `NAME=VALUE`.
    pub fn of_container(
        entry_point: Option<&[String]>,
        arguments: Option<&[String]>,
        variables: Option<&[String]>,
    ) -> Self {
        let mut this = Self {
            command: [entry_point, arguments]
                .map(Option::unwrap_or_default)
                .concat(),
            variables: Vec::new(),
        };
        for variable in variables.unwrap_or_default() {
            if let Some((name, value)) = variable.split_once('=') {
                this.set(name, value);
            }
        }
        this
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        let (_, value) = self.variables.iter().find(|(known, _)| known == name)?;
        Some(value)
    }

    pub fn set(&mut self, name: &str, value: &str) {
        self.variables.retain(|(known, _)| known != name);
        self.variables.push((name.to_owned(), value.to_owned()));
    }
}

/// Recognises the brokers that one program must not use.
#[derive(Clone, Debug, Default)]
pub struct BrokerFinder {
    /// The addresses of an existing cluster.
    pub cluster: Vec<HostPort>,
    /// They lead to a proxy, or the user has allowed them.
    pub allowed: Vec<HostPort>,
    /// The names of the run's own Compose services.
    pub own_hosts: Vec<String>,
}

impl BrokerFinder {
    pub fn is_of_cluster(&self, address: &HostPort) -> bool {
        self.cluster.iter().any(|broker| is_same(broker, address))
    }

    fn is_allowed(&self, address: &HostPort) -> bool {
        self.allowed.iter().any(|allowed| is_same(allowed, address))
            || self.own_hosts.iter().any(|host| **host == *address.host)
    }

    /// `before` is what precedes the text: a variable's name, or the earlier arguments.
    fn broker_lists<'a>(&self, before: &str, text: &'a str) -> Vec<AddressList<'a>> {
        let mut found = lists(text);
        found.retain(|list| {
            let before = format!("{before} {}", &text[..list.range.start]);
            let setting = setting_before(&before);
            let is_named = names_brokers(setting)
                || (setting == "-b" && (before.contains("kcat") || before.contains("kafkacat")));
            list.addresses.iter().any(|address| {
                !self.is_allowed(address)
                    && (self.is_of_cluster(address) || (is_named && is_kafka_scheme(list.scheme)))
            })
        });
        found
    }

    pub fn brokers_in(&self, invocation: &Invocation) -> Vec<HostPort> {
        let command = invocation.command.join(" ");
        let mut lists = self.broker_lists("", &command);
        for (name, value) in &invocation.variables {
            lists.extend(self.broker_lists(name, value));
        }
        lists
            .into_iter()
            .flat_map(|list| list.addresses)
            .filter(|address| !self.is_allowed(address))
            .collect()
    }

    /// The variables and the command that name a broker, with the proxy's `servers` in its place.
    /// Those that name none are left out.
    pub fn redirect(&self, invocation: &Invocation, servers: &[HostPort]) -> Invocation {
        let mut changed = Invocation::default();
        for (name, value) in &invocation.variables {
            let redirected = self.redirect_text(name, value, servers);
            if redirected != *value {
                changed.set(name, &redirected);
            }
        }
        for (index, word) in invocation.command.iter().enumerate() {
            let before = invocation.command[..index].join(" ");
            changed
                .command
                .push(self.redirect_text(&before, word, servers));
        }
        if changed.command == invocation.command {
            changed.command.clear();
        }
        changed
    }

    /// A program that is given one address may not understand a list, so it gets only the first.
    fn redirect_text(&self, before: &str, text: &str, servers: &[HostPort]) -> String {
        let mut redirected = text.to_owned();
        for list in self.broker_lists(before, text).into_iter().rev() {
            let count = if list.addresses.len() == 1 {
                1
            } else {
                servers.len()
            };
            let servers = servers
                .iter()
                .take(count)
                .map(|server| format!("{}{server}", list.scheme));
            redirected.replace_range(list.range, &joined(servers, ","));
        }
        redirected
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finder() -> BrokerFinder {
        BrokerFinder {
            cluster: vec![
                HostPort::new("kafka", 9092),
                HostPort::new("127.0.0.1", 7000),
            ],
            allowed: vec![HostPort::new("source", 31000)],
            own_hosts: vec!["embedded".to_owned()],
        }
    }

    fn variable(name: &str, value: &str) -> Invocation {
        Invocation::of_container(None, None, Some(&[format!("{name}={value}")]))
    }

    fn proxy() -> [HostPort; 2] {
        [1, 2].map(|port| HostPort::new("proxy", port))
    }

    #[test]
    fn a_variable_gets_the_proxy_only_in_place_of_a_broker() {
        for (name, value, expected) in [
            (
                "SPRING_KAFKA_BOOTSTRAP_SERVERS",
                "a:1, b:2",
                "proxy:1,proxy:2",
            ),
            ("Kafka__BootstrapServers", "a:31000", "proxy:1"),
            ("KAFKA_URL", "kafka+ssl://a:1", "kafka+ssl://proxy:1"),
            ("KAFKA_HOST", "[::1]:31000", "proxy:1"),
            ("ORDERS_BROKERS", "10.0.0.1:31000", "proxy:1"),
            ("BROKER", "a:31000", "proxy:1"),
            ("ANY", "localhost:7000", "proxy:1"),
            ("ANY", "x=other:9092,KAFKA:9092 y", "x=proxy:1,proxy:2 y"),
            ("ANY", "PLAINTEXT://kafka:9092/", "PLAINTEXT://proxy:1/"),
            (
                "JAVA_OPTS",
                "-Ddb=pg:5432 -Dspring.kafka.bootstrap-servers=a:1",
                "-Ddb=pg:5432 -Dspring.kafka.bootstrap-servers=proxy:1",
            ),
            ("JSON", r#"{"brokers": "a:1"}"#, r#"{"brokers": "proxy:1"}"#),
        ] {
            let changed = finder().redirect(&variable(name, value), &proxy());
            assert_eq!(changed.get(name), Some(expected));
        }
        for (name, value) in [
            ("KAFKA_ZOOKEEPER_CONNECT", "zk:2181"),
            ("KAFKA_SCHEMA_REGISTRY_URL", "registry:8081"),
            ("KAFKA_URL", "http://rest:8082"),
            ("KAFKA_PORT", "tcp://10.0.0.1:9092"),
            ("BROKER_URL", "redis://cache:6379"),
            ("MQTT_BROKER", "mqtt:1883"),
            ("KAFKA", "apache/kafka:4.3.0"),
            ("ANY", "my-kafka:9092 kafka:90921 pg://kafka:9092@db"),
            ("KAFKA_BROKERS", "source:31000"),
            ("KAFKA_BROKERS", "embedded:9092"),
            ("KAFKA_BROKERS", "{bootstrap}"),
        ] {
            let changed = finder().redirect(&variable(name, value), &proxy());
            assert_eq!(changed.get(name), None);
            assert_eq!(finder().brokers_in(&variable(name, value)), [], "{name}");
        }
    }

    #[test]
    fn an_option_names_the_argument_after_it() {
        for (command, expected) in [
            (
                "x --bootstrap-server a:5",
                Some("x --bootstrap-server proxy:1"),
            ),
            ("x --brokers=a:5 db:1", Some("x --brokers=proxy:1 db:1")),
            ("kcat -C -b a:5", Some("kcat -C -b proxy:1")),
            ("gunicorn -b a:5", None),
            ("x --listen a:5", None),
        ] {
            let words = Vec::from_iter(command.split(' ').map(str::to_owned));
            let invocation = Invocation::of_container(None, Some(&words), None);
            assert_eq!(
                finder().brokers_in(&invocation),
                Vec::from_iter(expected.map(|_| HostPort::new("a", 5)))
            );
            assert_eq!(
                finder().redirect(&invocation, &proxy()).command.join(" "),
                expected.unwrap_or_default()
            );
        }
    }
}
