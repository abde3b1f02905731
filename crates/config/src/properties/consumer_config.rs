//! Consumer properties: which exist, what each engine calls them, and which combinations Kafka
//! rejects. Pure.

use std::collections::BTreeMap;

use super::client_catalog::{self, Client, Definition};
use super::is_security;
use super::names::{self, Owner};
use crate::grammar::problem::list;
use chaos_common::ordering::CollectTree;
use chaos_model::{Commit, ConsumerEngine, EngineKind, GroupSpec};

const STRATEGY: &str = "partition.assignment.strategy";
const SESSION_TIMEOUT: &str = "session.timeout.ms";
const HEARTBEAT_INTERVAL: &str = "heartbeat.interval.ms";
const REMOTE_ASSIGNOR: &str = "group.remote.assignor";
/// Those of a broker without `group.consumer.assignors`.
const REMOTE_ASSIGNORS: [&str; 2] = ["uniform", "range"];

/// librdkafka lacks it, so the member's own loop applies it.
const POLL_RECORDS: &str = "max.poll.records";

/// Java's name and librdkafka's, where they differ. Plans may use either.
const RENAMED: [(&str, &str); 5] = [
    ("fetch.max.wait.ms", "fetch.wait.max.ms"),
    ("metadata.max.age.ms", "topic.metadata.refresh.interval.ms"),
    ("receive.buffer.bytes", "socket.receive.buffer.bytes"),
    ("request.timeout.ms", "socket.timeout.ms"),
    ("send.buffer.bytes", "socket.send.buffer.bytes"),
];

/// The name in plans, Java's class and librdkafka's name.
const ASSIGNORS: [(&str, &str, &str); 4] = [
    ("range", "RangeAssignor", "range"),
    ("round-robin", "RoundRobinAssignor", "roundrobin"),
    ("sticky", "StickyAssignor", ""),
    (
        "cooperative-sticky",
        "CooperativeStickyAssignor",
        "cooperative-sticky",
    ),
];

const ASSIGNOR_PACKAGE: &str = "org.apache.kafka.clients.consumer.";

#[derive(Debug, thiserror::Error)]
#[error("{message}; {hint}")]
pub struct Rejection {
    pub key: String,
    pub message: String,
    pub hint: String,
}

fn rejection(key: &str, message: impl Into<String>, hint: impl Into<String>) -> Rejection {
    Rejection {
        key: key.to_owned(),
        message: message.into(),
        hint: hint.into(),
    }
}

/// A member's properties in its engine's names. An empty value leaves a property unset, so that a
/// comparison can switch it off.
pub fn member_properties(group: &GroupSpec, member: u32) -> BTreeMap<String, String> {
    let set = group
        .config
        .keys()
        .filter_map(|key| translate(key, group.property(key)?, group.engine).ok());
    let mut config: BTreeMap<String, String> = set
        .map(|(key, value)| (key.to_owned(), value))
        .collect_tree();
    config
        .entry("group.instance.id".to_owned())
        .and_modify(|prefix| *prefix += &format!("-{member}"));
    config.insert(
        "enable.auto.commit".to_owned(),
        (group.commit == Commit::Auto).to_string(),
    );
    config.insert(
        "isolation.level".to_owned(),
        if group.reads_committed() {
            "read_committed"
        } else {
            "read_uncommitted"
        }
        .to_owned(),
    );
    config
}

/// Everything that the engine, or brokers of this version and configuration, would reject.
pub fn validate(
    group: &GroupSpec,
    kafka: &str,
    brokers: &BTreeMap<String, String>,
) -> Vec<Rejection> {
    let mut found: Vec<_> = group
        .config
        .iter()
        .filter_map(|(key, value)| translate(key, value.trim(), group.engine).err())
        .collect();
    let is_auto = group.commit == Commit::Auto;
    if group
        .property("enable.auto.commit")
        .is_some_and(|value| value.eq_ignore_ascii_case("true") != is_auto)
    {
        let message = format!(
            "`enable.auto.commit` contradicts `commit = \"{}\"`",
            group.commit.name()
        );
        found.push(rejection(
            "enable.auto.commit",
            message,
            "choose the mode with `commit`, such as `commit = \"sync\"`, or remove it",
        ));
    }
    if group
        .property("group.instance.id")
        .is_some_and(|id| id.contains(|c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c)))
    {
        let message = "`group.instance.id` may contain only letters, digits, `.`, `_` and `-`";
        found.push(rejection(
            "group.instance.id",
            message,
            "write a prefix such as \"pod\"; each member appends its number",
        ));
    }
    if group.commit == Commit::Transaction && !group.reads_committed() {
        found.push(rejection(
            "isolation.level",
            "exactly-once processing requires `read_committed`",
            "remove `isolation.level`",
        ));
    }
    if group.uses_consumer_protocol() {
        found.extend(consumer_protocol_rejections(group, kafka));
        if let Some(assignor) = group.property(REMOTE_ASSIGNOR)
            && !REMOTE_ASSIGNORS.contains(&assignor.to_ascii_lowercase().as_str())
            && !brokers.contains_key("group.consumer.assignors")
        {
            found.push(rejection(
                REMOTE_ASSIGNOR,
                format!("the brokers have no assignor `{assignor}`"),
                "use `uniform` or `range`, or set `group.consumer.assignors` in [cluster] `config`",
            ));
        }
    } else {
        found.extend(classic_protocol_rejections(group, brokers));
    }
    found
}

fn consumer_protocol_rejections(group: &GroupSpec, kafka: &str) -> Vec<Rejection> {
    let replaced = [
        (
            SESSION_TIMEOUT,
            "set `group.consumer.session.timeout.ms` and `group.consumer.min.session.timeout.ms` \
             in [cluster] `config`",
        ),
        (
            HEARTBEAT_INTERVAL,
            "set `group.consumer.heartbeat.interval.ms` and its `min` counterpart in [cluster] \
             `config`",
        ),
        (STRATEGY, "use `group.remote.assignor`"),
    ];
    let set = replaced
        .into_iter()
        .filter(|(key, _)| group.property(key).is_some());
    let too_old = kafka.starts_with("3.").then(|| {
        let message = format!(
            "`group.protocol` = \"consumer\" (KIP-848) requires Kafka 4.0 or later, not {kafka}"
        );
        rejection(
            "group.protocol",
            message,
            "use \"classic\", or a newer Kafka version",
        )
    });
    set.map(|(key, hint)| {
        rejection(
            key,
            format!("`{key}` does not apply to the consumer protocol"),
            hint,
        )
    })
    .chain(too_old)
    .collect()
}

fn classic_protocol_rejections(
    group: &GroupSpec,
    brokers: &BTreeMap<String, String>,
) -> Vec<Rejection> {
    let millis = |key, default: i64| {
        group
            .property(key)
            .and_then(|value| value.parse().ok())
            .unwrap_or(default)
    };
    let limit = |key, default: i64| {
        brokers
            .get(key)
            .and_then(|value| value.trim().parse().ok())
            .unwrap_or(default)
    };
    let session = millis(SESSION_TIMEOUT, 45_000);
    let heartbeat = millis(HEARTBEAT_INTERVAL, 3_000);
    let poll = millis("max.poll.interval.ms", 300_000);
    let min = limit("group.min.session.timeout.ms", 6_000);
    let max = limit("group.max.session.timeout.ms", 1_800_000);
    let mut found = Vec::new();
    if !(min..=max).contains(&session) {
        let hint = "change it, or set `group.min.session.timeout.ms` or \
                    `group.max.session.timeout.ms` in [cluster] `config`";
        found.push(rejection(
            SESSION_TIMEOUT,
            format!("the brokers accept a `{SESSION_TIMEOUT}` of {min} to {max}, not {session}"),
            hint,
        ));
    } else if heartbeat >= session {
        let message = format!(
            "`{HEARTBEAT_INTERVAL}` = {heartbeat} is not below `{SESSION_TIMEOUT}` = {session}"
        );
        found.push(rejection(
            HEARTBEAT_INTERVAL,
            message,
            "set it to a third of the session timeout",
        ));
    }
    if group.engine == EngineKind::Librdkafka && poll < session {
        let message = format!(
            "librdkafka requires `max.poll.interval.ms` to be at least `{SESSION_TIMEOUT}` = \
             {session}"
        );
        found.push(rejection(
            "max.poll.interval.ms",
            message,
            "lower the session timeout, or use `engine = \"java\"`",
        ));
    }
    if group.property("group.remote.assignor").is_some() {
        let hint = format!("set `group.protocol` = \"consumer\", or use `{STRATEGY}`");
        found.push(rejection(
            "group.remote.assignor",
            "`group.remote.assignor` does not apply to the classic protocol",
            hint,
        ));
    }
    found
}

/// A property under Java's name and with Java's value, where librdkafka has another.
pub(crate) fn to_java<'n, 'v>(name: &'n str, value: &'v str) -> (&'n str, &'v str) {
    let value = match (name, value.to_ascii_lowercase().as_str()) {
        ("auto.offset.reset", "smallest" | "beginning") => "earliest",
        ("auto.offset.reset", "largest" | "end") => "latest",
        ("auto.offset.reset", "error") => "none",
        // Both mean the system's buffer size.
        ("socket.receive.buffer.bytes" | "socket.send.buffer.bytes", "0") => "-1",
        _ => value,
    };
    let name = match name {
        "fetch.message.max.bytes" => "max.partition.fetch.bytes",
        "auto.commit.enable" => "enable.auto.commit",
        "sasl.mechanisms" => "sasl.mechanism",
        _ => RENAMED
            .iter()
            .find(|(_, librdkafka)| *librdkafka == name)
            .map_or(name, |(java, _)| *java),
    };
    (name, value)
}

/// Whether the Java consumer or librdkafka has it, apart from the security settings.
pub fn exists(key: &str) -> bool {
    !is_security(key) && Owner::Consumer.has(key)
}

/// Why the Java consumer would reject a property.
pub fn invalid(key: &str, value: &str) -> Option<Rejection> {
    translate(key, value, EngineKind::Java).err()
}

/// Why a property changes nothing for `[[consumers]]` with this engine.
pub fn without_effect(key: &str, engine: ConsumerEngine) -> Option<&'static str> {
    let is_of_groups = key.starts_with("group.")
        || key.contains("commit")
        || [SESSION_TIMEOUT, HEARTBEAT_INTERVAL, STRATEGY].contains(&key);
    match engine {
        _ if is_of_groups => Some("these consumers commit no offsets, and join no consumer group"),
        _ if key == "auto.offset.reset" => Some("these consumers read every record of the run"),
        ConsumerEngine::Native
            if !key.starts_with("fetch.") && key != "max.partition.fetch.bytes" =>
        {
            Some("the native consumer has only the properties of Fetch requests")
        }
        _ => None,
    }
}

pub fn unavailable(key: &str, engine: EngineKind) -> Option<Rejection> {
    translate(key, "", engine).err()
}

fn definition(key: &str, engine: EngineKind) -> Option<&'static Definition> {
    if engine != EngineKind::Librdkafka || key == POLL_RECORDS {
        return client_catalog::find(EngineKind::Java, Client::Consumer, key);
    }
    let name = RENAMED
        .iter()
        .find(|(java, _)| *java == key)
        .map_or(key, |(_, librdkafka)| *librdkafka);
    client_catalog::find(engine, Client::Consumer, name)
}

/// A property under its Java name, as the engine takes it.
pub(super) fn translate(
    key: &str,
    value: &str,
    engine: EngineKind,
) -> Result<(&'static str, String), Rejection> {
    if !exists(key) {
        return Err(unknown(key));
    }
    let Some(definition) = definition(key, engine) else {
        return Err(rejection(
            key,
            format!("the {} engine has no property `{key}`", engine.name()),
            "remove it, or use the other engine",
        ));
    };
    let is_librdkafka = engine == EngineKind::Librdkafka;
    let value = match (key, value.to_ascii_lowercase().as_str()) {
        (_, "") => String::new(),
        (STRATEGY, _) => assignors(value, engine)?,
        (REMOTE_ASSIGNOR, name) if REMOTE_ASSIGNORS.contains(&name) => name.to_owned(),
        ("auto.offset.reset", "none") if is_librdkafka => "error".to_owned(),
        ("receive.buffer.bytes" | "send.buffer.bytes", "-1") if is_librdkafka => "0".to_owned(),
        _ => match definition.check(value) {
            Ok(value) => value,
            Err((message, hint)) => {
                // librdkafka's own `metadata.max.age.ms` can be longer than its refresh interval.
                let namesake = client_catalog::find(engine, Client::Consumer, key)
                    .and_then(|definition| Some((definition.name, definition.check(value).ok()?)));
                return namesake.ok_or_else(|| rejection(key, message, hint));
            }
        },
    };
    Ok((definition.name, value))
}

fn unknown(key: &str) -> Rejection {
    let owned = match key {
        _ if is_security(key) => Some("use `[cluster.security]`"),
        _ => key
            .starts_with("transaction")
            .then_some("use the group's `transaction` table"),
    };
    if let Some(hint) = owned {
        return rejection(key, format!("`{key}` cannot be set here"), hint);
    }
    if let Some(owner) = Owner::of(key) {
        let message = format!("`{key}` is {}, which consumers lack", owner.property());
        return rejection(key, message, owner.where_to_set());
    }
    let known = Vec::from_iter(client_catalog::names(Client::Consumer));
    let hint = names::meant(key, &known).map_or(
        "use the Java consumer's property names".to_owned(),
        |near| format!("did you mean `{near}`?"),
    );
    rejection(key, format!("unknown consumer property `{key}`"), hint)
}

fn assignors(value: &str, engine: EngineKind) -> Result<String, Rejection> {
    let assignor = |word: &str| {
        let word = word.trim().trim_start_matches(ASSIGNOR_PACKAGE);
        let is_word = |name: &str| !name.is_empty() && name.eq_ignore_ascii_case(word);
        match ASSIGNORS
            .into_iter()
            .find(|&names| <[&str; 3]>::from(names).into_iter().any(is_word))
        {
            None => Err(rejection(
                STRATEGY,
                format!("unknown assignor `{word}`"),
                format!("use {}", list(&ASSIGNORS.map(|row| row.0))),
            )),
            Some((_, class, _)) if engine == EngineKind::Java => {
                Ok(format!("{ASSIGNOR_PACKAGE}{class}"))
            }
            Some((name, _, "")) => Err(rejection(
                STRATEGY,
                format!("librdkafka has no `{name}` assignor"),
                "use \"cooperative-sticky\", or `engine = \"java\"`",
            )),
            Some((.., name)) => Ok(name.to_owned()),
        }
    };
    let names = value
        .split(',')
        .map(assignor)
        .collect::<Result<Vec<_>, _>>()?;
    if names.len() > 1 && names.iter().any(|name| name == "cooperative-sticky") {
        return Err(rejection(
            STRATEGY,
            "librdkafka cannot combine eager and cooperative assignors",
            "list one, or use `engine = \"java\"`",
        ));
    }
    Ok(names.join(","))
}
