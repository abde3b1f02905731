//! Types with which `steps` and `plan` declare their tables and keys, and the reader (`raw`) that
//! checks TOML against them.
//!
//! The declarations are the single source for validation, "did you mean" hints, defaults and the
//! JSON Schema.

pub mod diagnostic;
pub mod problem;
pub mod raw;
pub mod words;

#[derive(Debug)]
pub struct Table {
    pub name: &'static str,
    /// Its name among the schema's definitions.
    pub id: &'static str,
    pub about: &'static str,
    /// Its keys, in documentation order.
    pub keys: &'static [Key],
    pub choices: &'static [OneOf],
}

#[derive(Debug)]
pub struct OneOf {
    pub keys: &'static [&'static str],
    pub required: bool,
}

#[derive(Debug)]
pub struct Key {
    pub name: &'static str,
    pub kind: Kind,
    pub presence: Presence,
    pub example: &'static str,
    pub about: &'static str,
}

#[derive(Clone, Copy, Debug)]
pub enum Presence {
    Required,
    /// Has no default, or one that depends on other keys.
    Optional,
    /// Optional, with this text as the default.
    Default(&'static str),
}

#[derive(Debug)]
pub enum Kind {
    /// A string that follows a pattern.
    Text {
        /// Its name in messages, with an article.
        what: &'static str,
        /// Regular expression for the schema; empty: any string.
        pattern: &'static str,
    },
    Integer {
        min: u64,
        max: u64,
    },
    /// `"1m30s"`.
    Duration,
    /// `"16 KiB"`.
    Size {
        /// In bytes.
        min: u64,
        /// In bytes.
        max: u64,
    },
    /// `"512 MiB"`, or `"none"` to remove a step's limit.
    SizeOrNone {
        /// In bytes.
        min: u64,
        /// In bytes.
        max: u64,
    },
    /// A number of cores, or `"none"` to remove a step's limit.
    CpusOrNone,
    /// A number from 0 to 1.
    Ratio,
    Choice {
        words: &'static [&'static str],
    },
    Metric,
    Window,
    /// A node id or a role.
    Target,
    /// A node id, a role or all clients.
    Sender,
    /// `"all"` or a list of broker ids.
    Brokers,
    /// `"all"`, `"none"` or a list of topics.
    TopicList,
    /// `"all"` or a partition's number.
    PartitionOrAll,
    /// A list of broker ids, or one such list for each partition.
    Replicas,
    List(&'static Self),
    /// A table in braces or under a header.
    Table(&'static Table),
    Tables(&'static Table),
    /// Properties: names to strings, numbers or booleans.
    Config {
        /// Whether these are producer properties, whose names are all known.
        producer: bool,
    },
}

impl Kind {
    /// Its name in messages, with an article.
    pub fn what(&self) -> &'static str {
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
    pub fn key(&self, name: &str) -> Option<&'static Key> {
        self.keys.iter().find(|key| key.name == name)
    }

    pub fn names(&self) -> Vec<&'static str> {
        self.keys.iter().map(|key| key.name).collect()
    }
}

pub const fn key(
    name: &'static str,
    kind: Kind,
    presence: Presence,
    example: &'static str,
    about: &'static str,
) -> Key {
    Key {
        name,
        kind,
        presence,
        example,
        about,
    }
}

/// A key that takes one of these words, of which the first is the default.
pub const fn choice(
    name: &'static str,
    words: &'static [&'static str],
    example: &'static str,
    about: &'static str,
) -> Key {
    key(
        name,
        Kind::Choice { words },
        Presence::Default(words[0]),
        example,
        about,
    )
}

pub const fn arguments(
    name: &'static str,
    id: &'static str,
    about: &'static str,
    keys: &'static [Key],
    choices: &'static [OneOf],
) -> Table {
    Table {
        name,
        id,
        about,
        keys,
        choices,
    }
}

/// Names of plans, topics and groups may use the characters that Kafka allows in topic names.
pub const NAME_PATTERN: &str = "^[A-Za-z0-9._-]{1,200}$";
/// Kafka's limit of 249, minus room for `-0` and the additions in client ids.
pub const NAME_BYTES_MAX: usize = 200;
/// The conditions of `wait` and `then`.
pub const CONDITION_PATTERN: &str = r"^(isr-full|caught-up|clients-recovered|apps-recovered|apps-committed|apps-met|groups-stable|leader-of\([A-Za-z0-9._-]+/[0-9]+\)|[0-9].*)$";
pub const DURATION_PATTERN: &str = r"^[0-9][0-9.,: a-zµ]*$";
/// Bytes per second.
pub const BYTE_RATE_PATTERN: &str = r"^[0-9]+(\.[0-9]+)? *([kKMG]|[KMG]i)?B */ *s$";
pub const BYTE_RATE_OR_NONE: Kind = Kind::Text {
    what: "bytes per second in quotes, or \"none\"",
    pattern: r"^(none|[0-9]+(\.[0-9]+)? *([kKMG]|[KMG]i)?B */ *s)$",
};
/// The range of CPU limits that a step can set, in thousandths of a core.
pub(crate) const CPU_THOUSANDTHS: std::ops::RangeInclusive<u64> = 10..=1_000_000;
/// Its ends, in cores.
pub const CPU_CORES: [f64; 2] = [
    *CPU_THOUSANDTHS.start() as f64 / 1000.0,
    *CPU_THOUSANDTHS.end() as f64 / 1000.0,
];
pub const SIZE_PATTERN: &str = r"^[0-9]+(\.[0-9]+)? *([kKMG]|[KMG]i)?B$";

pub const TEXT: Kind = Kind::Text {
    what: "a string",
    pattern: "",
};
pub const NAME: Kind = Kind::Text {
    what: "a name in quotes",
    pattern: NAME_PATTERN,
};
pub const TOPIC_NAME: Kind = Kind::Text {
    what: "a topic name in quotes",
    pattern: NAME_PATTERN,
};
pub const PARTITIONS: Kind = Kind::Integer {
    min: 1,
    max: 10_000,
};
pub const PARTITION: Kind = Kind::Integer {
    min: 0,
    max: PARTITION_MAX,
};
pub const PARTITION_MAX: u64 = 9_999;
pub const REPLICATION: Kind = Kind::Integer { min: 1, max: 100 };
/// The replicas of each partition.
pub const ASSIGNMENT: Kind = Kind::List(&Kind::List(&NODE_ID));
pub const NODE_ID: Kind = Kind::Integer {
    min: 0,
    max: i32::MAX as u64,
};
/// The `config-file` key that accompanies a `config` table.
pub const fn config_file(example: &'static str) -> Key {
    let about = "Java properties file, relative to the plan. `config` overrides it, and its \
                 secrets are not read.";
    key("config-file", PATH, Presence::Optional, example, about)
}
pub const KAFKA_VERSION: Kind = Kind::Text {
    what: "a version in quotes",
    pattern: r"^[0-9]+\.[0-9]+(\.[0-9]+)?$",
};
/// The `image` key that accompanies a `kafka` key.
pub const KAFKA_IMAGE: Key = key(
    "image",
    Kind::Text {
        what: "an image name in quotes",
        pattern: "^[A-Za-z0-9][A-Za-z0-9._/:@-]*$",
    },
    Presence::Optional,
    "image = \"example/kafka:4.3.0\"",
    "Image of that version, derived from apache/kafka. Requires `--allow-exec`. Default: \
     apache/kafka.",
);
pub const PATH: Kind = Kind::Text {
    what: "a path in quotes",
    pattern: "",
};
/// The key that names an existing topic.
pub const TOPIC: Key = key(
    "topic",
    TOPIC_NAME,
    Presence::Required,
    "topic = \"orders\"",
    "Topic name.",
);
