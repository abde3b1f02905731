//! The terms in which `step` and `plan` declare their tables and keys, and the reader (`raw`) that checks TOML against them.
//!
//! The declarations are the one source for what is accepted, for "did you mean", for defaults and for the JSON Schema.

pub(crate) mod diagnostic;
pub(crate) mod problem;
pub(crate) mod raw;
pub(crate) mod words;

/// A table of a plan and the keys that it may hold.
#[derive(Debug)]
pub(crate) struct Table {
    /// How messages call it.
    pub(crate) name: &'static str,
    /// Its name among the schema's definitions.
    pub(crate) id: &'static str,
    /// What it is.
    pub(crate) about: &'static str,
    /// Its keys, in the order of documentation.
    pub(crate) keys: &'static [Key],
    /// Keys that exclude each other.
    pub(crate) choices: &'static [OneOf],
}

/// A set of keys of which a table has at most one, or exactly one.
#[derive(Debug)]
pub(crate) struct OneOf {
    /// The keys.
    pub(crate) keys: &'static [&'static str],
    /// Whether one of them must be there.
    pub(crate) required: bool,
}

/// A key of a table.
#[derive(Debug)]
pub(crate) struct Key {
    /// Its name.
    pub(crate) name: &'static str,
    /// What its value looks like.
    pub(crate) kind: Kind,
    /// Whether it must be there, and what holds if it is not.
    pub(crate) need: Need,
    /// A value, as TOML.
    pub(crate) example: &'static str,
    /// What it is for.
    pub(crate) about: &'static str,
}

/// Whether a key must be there.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Need {
    /// It must.
    Required,
    /// It need not; what then holds depends on other keys, or is nothing.
    Optional,
    /// It need not; this text stands for it.
    Default(&'static str),
}

/// What a value looks like.
#[derive(Debug)]
pub(crate) enum Kind {
    /// A string that follows a pattern.
    Text {
        /// How messages call it, with its article.
        what: &'static str,
        /// Regular expression for the schema; empty: any string.
        pattern: &'static str,
    },
    /// A whole number.
    Integer {
        /// Lowest.
        min: u64,
        /// Highest.
        max: u64,
    },
    /// `"1m30s"`.
    Duration,
    /// `"16 KiB"`.
    Size {
        /// Lowest, in bytes.
        min: u64,
        /// Highest, in bytes.
        max: u64,
    },
    /// `"512 MiB"`, or `"none"`: no limit of a step's.
    SizeOrNone {
        /// Lowest, in bytes.
        min: u64,
        /// Highest, in bytes.
        max: u64,
    },
    /// A number of cores, or `"none"`: no limit of a step's.
    CpusOrNone,
    /// A number from 0 to 1.
    Ratio,
    /// One of these words.
    Choice {
        /// The words.
        words: &'static [&'static str],
    },
    /// A metric's name.
    Metric,
    /// A window of the run.
    Window,
    /// A node id or a role.
    Target,
    /// The same, or all clients.
    Sender,
    /// `"all"` or a list of broker ids.
    Brokers,
    /// `"all"`, `"none"` or a list of topics.
    TopicList,
    /// `"all"` or a partition's number.
    PartitionOrAll,
    /// A list of broker ids, or one such list for each partition.
    Replicas,
    /// A list.
    List(&'static Self),
    /// A table in braces or under a header.
    Table(&'static Table),
    /// A list of tables.
    Tables(&'static Table),
    /// Properties: names to strings, numbers or booleans.
    Config {
        /// Whether the names are the producer's, which are all known.
        producer: bool,
    },
}

impl Kind {
    /// How messages call it, with its article.
    pub(crate) fn what(&self) -> &'static str {
        match self {
            Self::Text { what, .. } => what,
            Self::Integer { .. } => "an integer",
            Self::Duration => "a duration in quotes",
            Self::Size { .. } => "a size in quotes",
            Self::SizeOrNone { .. } => "a size or \"none\", in quotes",
            Self::CpusOrNone => "a number of cores, or \"none\" in quotes",
            Self::Ratio => "a number from 0 to 1",
            Self::Choice { .. } => "a keyword in quotes",
            Self::Metric => "a metric name in quotes",
            Self::Window => "a window in quotes",
            Self::Target => "a node ID or a role",
            Self::Sender => "a node ID, a role or \"clients\"",
            Self::Brokers => "\"all\" or a list of broker IDs",
            Self::TopicList => "\"all\", \"none\" or a list of topics",
            Self::PartitionOrAll => "a partition number or \"all\"",
            Self::Replicas => "a list of broker IDs, or one list per partition",
            Self::List(_) => "a list",
            Self::Table(_) => "a table",
            Self::Tables(_) => "a list of tables",
            Self::Config { .. } => "a table of properties",
        }
    }
}

impl Table {
    /// The key of this name.
    pub(crate) fn key(&self, name: &str) -> Option<&'static Key> {
        self.keys.iter().find(|key| key.name == name)
    }

    /// Names of all keys.
    pub(crate) fn names(&self) -> Vec<&'static str> {
        self.keys.iter().map(|key| key.name).collect()
    }
}

/// A key, in one line per fact.
pub(crate) const fn key(name: &'static str, kind: Kind, need: Need, example: &'static str, about: &'static str) -> Key {
    Key { name, kind, need, example, about }
}

/// A table of arguments without choices of its own.
pub(crate) const fn arguments(
    name: &'static str,
    id: &'static str,
    about: &'static str,
    keys: &'static [Key],
    choices: &'static [OneOf],
) -> Table {
    Table { name, id, about, keys, choices }
}

/// Names of plans, topics and groups: what Kafka allows in a topic's name.
pub(crate) const NAME_PATTERN: &str = "^[A-Za-z0-9._-]{1,200}$";
/// Longest name: Kafka's limit of 249 less what `-0` and client ids add.
pub(crate) const NAME_BYTES_MAX: usize = 200;
/// What `wait` and `then` wait for.
pub(crate) const CONDITION_PATTERN: &str =
    r"^(isr-full|caught-up|clients-recovered|apps-recovered|groups-stable|leader-of\([A-Za-z0-9._-]+/[0-9]+\)|[0-9].*)$";
/// A duration.
pub(crate) const DURATION_PATTERN: &str = r"^[0-9][0-9.,: a-zµ]*$";
/// Bytes per second.
pub(crate) const BYTE_RATE_PATTERN: &str = r"^[0-9]+ *([kKMG]|[KMG]i)?B */ *s$";
/// The fewest and most cores that a step can leave a node, in thousandths.
pub(crate) const CPU_THOUSANDTHS: std::ops::RangeInclusive<u64> = 10..=1_000_000;
/// A size.
pub(crate) const SIZE_PATTERN: &str = r"^[0-9]+ *([kKMG]|[KMG]i)?B$";

/// A name.
pub(crate) const NAME: Kind = Kind::Text { what: "a name in quotes", pattern: NAME_PATTERN };
/// A topic's name.
pub(crate) const TOPIC_NAME: Kind = Kind::Text { what: "a topic name in quotes", pattern: NAME_PATTERN };
/// How many partitions a topic may have here.
pub(crate) const PARTITIONS: Kind = Kind::Integer { min: 1, max: 10_000 };
/// A partition's number.
pub(crate) const PARTITION: Kind = Kind::Integer { min: 0, max: PARTITION_MAX };
/// The highest one.
pub(crate) const PARTITION_MAX: u64 = 9_999;
/// How many replicas.
pub(crate) const REPLICATION: Kind = Kind::Integer { min: 1, max: 100 };
/// Brokers of each partition.
pub(crate) const ASSIGNMENT: Kind = Kind::List(&Kind::List(&NODE_ID));
/// A node's id.
pub(crate) const NODE_ID: Kind = Kind::Integer { min: 0, max: i32::MAX as u64 };
/// The file beside a `config` table.
pub(crate) const fn config_file(example: &'static str) -> Key {
    let about = "Java properties file, relative to the plan. `config` overrides it, and its secrets are not read.";
    key("config-file", PATH, Need::Optional, example, about)
}
/// A Kafka version.
pub(crate) const KAFKA_VERSION: Kind = Kind::Text { what: "a version in quotes", pattern: r"^[0-9]+\.[0-9]+(\.[0-9]+)?$" };
/// The image beside a `kafka` key.
pub(crate) const KAFKA_IMAGE: Key = key(
    "image",
    Kind::Text { what: "an image name in quotes", pattern: "^[A-Za-z0-9][A-Za-z0-9._/:@-]*$" },
    Need::Optional,
    "image = \"example/kafka:4.3.0\"",
    "Image of that version, derived from apache/kafka. Requires `--allow-exec`. Default: apache/kafka.",
);
/// A file's path.
pub(crate) const PATH: Kind = Kind::Text { what: "a path in quotes", pattern: "" };
/// Which existing topic.
pub(crate) const TOPIC: Key = key("topic", TOPIC_NAME, Need::Required, "topic = \"orders\"", "Topic name.");
