//! The grammar of a plan's top-level tables.

mod apps;
mod consumers;
mod effects;
mod existing;
mod groups;
mod load_profile;
mod record;
mod requesters;
mod rules;
mod security;

pub(super) use existing::NODES_FILE;
pub(super) use groups::TRANSACTION;

use self::apps::{APPS, OBSERVE};
use self::consumers::CONSUMERS;
use self::effects::{CHECK, FLOW, HELPER};
use self::existing::{ABORT_IF, COMPOSE_KEY, EXISTING, NODE_KEY, PODS_KEY, WATCH};
use self::groups::{BOOTSTRAP, GROUPS, TRANSACTION_KEY};
use self::load_profile::{
    BACKPRESSURE, EXISTING_TOPICS, PER_TOPIC, RECORDS, SCHEDULE, TOPICS_CHOICE,
};
use self::record::RECORD;
use self::requesters::REQUESTERS;
use self::security::SECURITY;
use crate::scaling::PRODUCERS_MAX;
use chaos_config::grammar::Presence::{Default, Optional, Required};
use chaos_config::grammar::{
    ASSIGNMENT, KAFKA_IMAGE, KAFKA_VERSION, Key, Kind, NAME, OneOf, PARTITIONS, PATH, REPLICATION,
    TEXT, TOPIC_NAME, Table, arguments, choice, config_file, key,
};
use chaos_steps::STEP;

/// The whole file.
pub(crate) static PLAN: Table = Table {
    name: "the plan",
    id: "plan",
    about: "A plan defines the cluster, load, steps and expectations of a run.",
    keys: &[
        key(
            "name",
            Kind::Text {
                what: "a name in quotes",
                pattern: "^.{1,200}$",
            },
            Required,
            "name = \"rolling-restart\"",
            "Plan name, used in the name of the results directory.",
        ),
        key(
            "about",
            TEXT,
            Default(""),
            "about = \"Measures the outage after a broker is killed.\"",
            "Short description of the plan.",
        ),
        key(
            "seed",
            Kind::Integer {
                min: 0,
                max: i64::MAX as u64,
            },
            Default("1"),
            "seed = 7",
            "Seed for all random choices in the run.",
        ),
        key(
            "outage-threshold",
            Kind::Duration,
            Optional,
            "outage-threshold = \"2s\"",
            "A producer-partition pair that waits longer than this for an acknowledgement has an \
             outage. Minimum: 100ms. Default: 500ms above the group's usual latency, which is \
             normally its baseline p99.",
        ),
        choice(
            "checks",
            &["default", "strict"],
            "checks = \"strict\"",
            "`strict` also fails on client bugs and on expected losses, and requires the audit, \
             as `--strict` does.",
        ),
        choice(
            "event-compression",
            &["none", "gzip"],
            "event-compression = \"gzip\"",
            "`gzip` writes `facts.jsonl.gz` instead of `facts.jsonl`. Use it with thousands of \
             clients.",
        ),
        key(
            "directory",
            Kind::Text {
                what: "a path in quotes",
                pattern: "",
            },
            Optional,
            "directory = \"../..\"",
            "Where the plan's relative paths start, itself relative to the plan's file. The \
             default is the directory of that file.",
        ),
        key(
            "namespace",
            Kind::Text {
                what: "a prefix in quotes",
                pattern: "^[A-Za-z0-9][A-Za-z0-9_-]{0,31}$",
            },
            Optional,
            "namespace = \"trial-7-\"",
            "Prefix of the run's topics, groups and transactional IDs. The proxy hides it from \
             applications. An existing cluster always gets one, the run's prefix.",
        ),
        key(
            "cluster",
            Kind::Table(&CLUSTER),
            Optional,
            "[cluster]",
            "The cluster to start.",
        ),
        key(
            "topic",
            Kind::Tables(&TOPIC),
            Optional,
            "[[topic]]",
            "Topics to create before the load starts.",
        ),
        key(
            "producers",
            Kind::Tables(&PRODUCERS),
            Optional,
            "[[producers]]",
            "Producer groups. Required unless an application or a topic exists.",
        ),
        key(
            "apps",
            Kind::Tables(&APPS),
            Optional,
            "[[apps]]",
            "Unmodified applications.",
        ),
        key(
            "flow",
            Kind::Tables(&FLOW),
            Optional,
            "[[flow]]",
            "Inputs that must have an output.",
        ),
        key(
            "check",
            Kind::Tables(&CHECK),
            Optional,
            "[[check]]",
            "Commands that verify the results.",
        ),
        key(
            "helper",
            Kind::Tables(&HELPER),
            Optional,
            "[[helper]]",
            "Processes that run beside the applications, and are not measured.",
        ),
        key(
            "requesters",
            Kind::Tables(&REQUESTERS),
            Optional,
            "[[requesters]]",
            "Groups of clients that send only Metadata requests.",
        ),
        key(
            "consumers",
            Kind::Tables(&CONSUMERS),
            Optional,
            "[[consumers]]",
            "Consumers that measure end-to-end latency.",
        ),
        key(
            "consumer-groups",
            Kind::Tables(&GROUPS),
            Optional,
            "[[consumer-groups]]",
            "Consumer groups of real clients.",
        ),
        key(
            "phases",
            Kind::Table(&PHASES),
            Optional,
            "[phases]",
            "Durations of the phases before and after the steps.",
        ),
        key(
            "audit",
            Kind::Table(&AUDIT),
            Optional,
            "[audit]",
            "Whether the topics are read back after the load.",
        ),
        key(
            "step",
            Kind::Tables(&STEP),
            Optional,
            "[[step]]",
            "Timed actions, in order of `at`.",
        ),
        key(
            "rule",
            Kind::Tables(&rules::RULE),
            Optional,
            "[[rule]]",
            "Faults at particular requests of an application.",
        ),
        key(
            "expect",
            Kind::Tables(&EXPECT),
            Optional,
            "[[expect]]",
            "Conditions that determine the verdict.",
        ),
        key(
            "abort-if",
            Kind::Tables(&ABORT_IF),
            Optional,
            "[[abort-if]]",
            "Conditions that stop the run early.",
        ),
        COMPOSE_KEY,
        PODS_KEY,
        NODE_KEY,
        key(
            "watch",
            Kind::Table(&WATCH),
            Optional,
            "[watch]",
            "Observes maintenance on an existing cluster.",
        ),
        key(
            "existing",
            Kind::Table(&EXISTING),
            Optional,
            "[existing]",
            "Added by chaos to a plan that runs with `--bootstrap`.",
        ),
        key(
            "config-files",
            Kind::Tables(&CONFIG_FILES),
            Optional,
            "[[config-files]]",
            "Added by chaos to the plan that a run stores.",
        ),
    ],
    choices: &[],
};

static CONFIG_FILES: Table = arguments(
    "[[config-files]]",
    "config-files",
    "A copy of a `config-file`, which is used instead of the file.",
    &[
        key(
            "path",
            PATH,
            Required,
            "path = \"producer.properties\"",
            "The value of `config-file`.",
        ),
        key(
            "lines",
            Kind::Config { producer: false },
            Required,
            "lines = { 1 = \"acks=all\" }",
            "Properties by line number, without secret or unused values.",
        ),
    ],
    &[],
);

pub(crate) static CLUSTER: Table = Table {
    name: "[cluster]",
    id: "cluster",
    about: "The cluster to start.",
    keys: &[
        key(
            "kafka",
            KAFKA_VERSION,
            Default("4.3.0"),
            "kafka = \"4.3.0\"",
            "Kafka version, 3.9.0 or later. Selects the container image. \"3.9\" means 3.9.2, \
             \"4.0\" 4.0.2, and any other MAJOR.MINOR its first release.",
        ),
        KAFKA_IMAGE,
        choice(
            "metadata",
            &["kraft", "zookeeper"],
            "metadata = \"kraft\"",
            "Where Kafka stores its metadata. `zookeeper` requires Kafka 3.9: `nodes` then counts \
             brokers and adds one ZooKeeper server, and `controllers` counts ZooKeeper servers.",
        ),
        key(
            "nodes",
            Kind::Integer { min: 1, max: 100 },
            Optional,
            "nodes = 3",
            "Number of combined broker and controller nodes. Default: 3.",
        ),
        key(
            "brokers",
            Kind::Integer { min: 1, max: 100 },
            Optional,
            "brokers = 3",
            "Number of dedicated brokers, numbered from 1. Requires `controllers`.",
        ),
        key(
            "controllers",
            Kind::Integer { min: 1, max: 9 },
            Optional,
            "controllers = 1",
            "Number of dedicated controllers, numbered after the brokers. Requires `brokers`.",
        ),
        key(
            "config",
            Kind::Config { producer: false },
            Optional,
            "config = { \"broker.session.timeout.ms\" = 9000 }",
            "Properties for every node's server.properties.",
        ),
        config_file("config-file = \"server.properties\""),
        key(
            "memory",
            Kind::Size {
                min: 256 << 20,
                max: 64 << 30,
            },
            Default("768 MiB"),
            "memory = \"768 MiB\"",
            "Memory limit of each node.",
        ),
        key(
            "heap",
            Kind::Size {
                min: 64 << 20,
                max: 32 << 30,
            },
            Default("384 MiB"),
            "heap = \"384 MiB\"",
            "JVM heap of each node.",
        ),
        choice(
            "network",
            &["bridge", "host"],
            "network = \"bridge\"",
            "`bridge` creates a network for the run and publishes listeners on 127.0.0.1. `host` \
             uses the host network (Linux only).",
        ),
        key(
            "racks",
            Kind::List(&NAME),
            Optional,
            "racks = [\"a\", \"b\", \"c\"]",
            "Racks, assigned to brokers in turn. Enables fetching from followers, and the target \
             `rack(NAME)`.",
        ),
        key(
            "disk",
            Kind::Table(&DISK),
            Optional,
            "disk = { broker = 2, size = \"64 MiB\" }",
            "A small second log directory for one broker, for disk-full tests.",
        ),
        key(
            "security",
            Kind::Table(&SECURITY),
            Optional,
            "security = { protocol = \"SSL\" }",
            "TLS and SASL settings. Default: PLAINTEXT.",
        ),
    ],
    choices: &[
        OneOf {
            keys: &["nodes", "brokers"],
            required: false,
        },
        OneOf {
            keys: &["nodes", "controllers"],
            required: false,
        },
    ],
};

pub(super) static DISK: Table = Table {
    name: "`disk`",
    id: "disk",
    about: "A second log directory on a separate in-memory file system. It stores about half of \
            the broker's partitions.",
    keys: &[
        key(
            "broker",
            Kind::Integer { min: 1, max: 100 },
            Required,
            "broker = 2",
            "Broker ID.",
        ),
        key(
            "size",
            Kind::Size {
                min: 16 << 20,
                max: 16 << 30,
            },
            Required,
            "size = \"64 MiB\"",
            "Disk capacity.",
        ),
    ],
    choices: &[],
};

static TOPIC: Table = Table {
    name: "[[topic]]",
    id: "topic",
    about: "A topic to create before the load starts.",
    keys: &[
        key(
            "name",
            TOPIC_NAME,
            Required,
            "name = \"orders\"",
            "Topic name.",
        ),
        key(
            "count",
            Kind::Integer {
                min: 1,
                max: 10_000,
            },
            Optional,
            "count = 100",
            "Number of identical topics, named NAME-0, NAME-1 and so on. In a producer's \
             `topics`, NAME selects all of them.",
        ),
        key(
            "partitions",
            PARTITIONS,
            Optional,
            "partitions = 6",
            "Partition count. Required unless `assignment` is set.",
        ),
        key(
            "replication",
            REPLICATION,
            Optional,
            "replication = 3",
            "Replication factor. Kafka assigns the replicas.",
        ),
        key(
            "assignment",
            ASSIGNMENT,
            Optional,
            "assignment = [[2], [2], [2]]",
            "Replicas of each partition, preferred leader first.",
        ),
        key(
            "config",
            Kind::Config { producer: false },
            Optional,
            "config = { \"min.insync.replicas\" = 2 }",
            "Topic properties.",
        ),
    ],
    choices: &[OneOf {
        keys: &["replication", "assignment"],
        required: true,
    }],
};

static PRODUCERS: Table = Table {
    name: "[[producers]]",
    id: "producers",
    about: "A group of identical producers. Each is a separate client unless `share` is set.",
    keys: PRODUCER_KEYS,
    choices: &[
        OneOf {
            keys: &["rate", "closed"],
            required: true,
        },
        TOPICS_CHOICE,
        OneOf {
            keys: &["count", "per-topic"],
            required: false,
        },
    ],
};

const PRODUCER_KEYS: &[Key] = &[
    key(
        "name",
        NAME,
        Required,
        "name = \"steady\"",
        "Group name. Client IDs are NAME-0, NAME-1 and so on.",
    ),
    key(
        "count",
        Kind::Integer {
            min: 1,
            max: PRODUCERS_MAX,
        },
        Default("1"),
        "count = 50",
        "Number of producers.",
    ),
    PER_TOPIC,
    choice(
        "engine",
        &["native", "librdkafka", "java"],
        "engine = \"native\"",
        "Client implementation. `native` is the built-in producer; `librdkafka` requires a build \
         that includes it; `java` is the Apache Kafka client.",
    ),
    key(
        "share",
        Kind::Integer {
            min: 1,
            max: 100_000,
        },
        Optional,
        "share = 10",
        "Number of producers that share a client. Default: no sharing.",
    ),
    key(
        "topics",
        Kind::List(&TOPIC_NAME),
        Optional,
        "topics = [\"orders\"]",
        "Topics that each producer writes to in turn.",
    ),
    EXISTING_TOPICS,
    key(
        "missing",
        Kind::List(&TOPIC_NAME),
        Optional,
        "missing = [\"oders\"]",
        "Entries of `topics` that are intentionally not created, to test a misspelt name.",
    ),
    key(
        "rate",
        Kind::Text {
            what: "a rate in quotes",
            pattern: r"^(max|[0-9]+(\.[0-9]+)?([kKM]? */ *(s|sec|min|h)| *([kKMG]|[KMG]i)?B */ *s))$",
        },
        Optional,
        "rate = \"20/s\"",
        "Rate of each producer, in records or in bytes of values, or \"max\". The load is \
         open-loop: earlier outcomes do not change the schedule.",
    ),
    key(
        "closed",
        Kind::Table(&CLOSED),
        Optional,
        "closed = { wait = \"4s\" }",
        "Closed-loop load, instead of `rate`.",
    ),
    choice(
        "arrivals",
        &["constant", "poisson"],
        "arrivals = \"poisson\"",
        "Distribution of scheduled send times for `rate`.",
    ),
    SCHEDULE,
    RECORDS,
    BACKPRESSURE,
    key(
        "record",
        Kind::Table(&RECORD),
        Optional,
        "record = { size = \"100 B\", keys = 1000 }",
        "Size, template or file of the records.",
    ),
    key(
        "active",
        Kind::Table(&ACTIVE),
        Optional,
        "active = { from = \"0s\", until = \"end\" }",
        "Period in which the group sends records.",
    ),
    key(
        "ramp",
        Kind::Duration,
        Default("0s"),
        "ramp = \"30s\"",
        "Period over which producer starts are evenly spread, so that timers such as the metadata \
         refresh do not coincide.",
    ),
    key(
        "config",
        Kind::Config { producer: true },
        Optional,
        "config = { acks = \"all\", \"metadata.max.age.ms\" = 300000 }",
        "Producer configuration, using Java's or librdkafka's property names.",
    ),
    config_file("config-file = \"producer.properties\""),
    choice(
        "command-config",
        &["all", "access"],
        "command-config = \"access\"",
        "`access` takes only the TLS and SASL settings from the file of `--command-config`.",
    ),
    BOOTSTRAP,
    TRANSACTION_KEY,
    OBSERVE,
];

static CLOSED: Table = Table {
    name: "`closed`",
    id: "closed",
    about: "Closed-loop load: each producer waits for the outcome of a record before it sends the \
            next.",
    keys: &[
        key(
            "wait",
            Kind::Duration,
            Required,
            "wait = \"4s\"",
            "Maximum time to wait for an outcome.",
        ),
        key(
            "every",
            Kind::Duration,
            Default("0s"),
            "every = \"100ms\"",
            "Minimum interval between sends.",
        ),
    ],
    choices: &[],
};

pub(super) static ACTIVE: Table = Table {
    name: "`active`",
    id: "active",
    about: "Period in which a group sends, measured from the start of the load, including warm-up.",
    keys: &[
        key(
            "from",
            Kind::Duration,
            Default("0s"),
            "from = \"0s\"",
            "Time at which sending starts.",
        ),
        key(
            "until",
            Kind::Text {
                what: "\"end\" or a duration in quotes",
                pattern: "^(end|[0-9].*)$",
            },
            Default("end"),
            "until = \"10s\"",
            "Time at which sending stops. \"end\" is the end of the run.",
        ),
    ],
    choices: &[],
};

pub(crate) static PHASES: Table = Table {
    name: "[phases]",
    id: "phases",
    about: "Durations of the phases before and after the steps.",
    keys: &[
        key(
            "warmup",
            Kind::Duration,
            Default("5s"),
            "warmup = \"5s\"",
            "Load before the baseline, reported separately.",
        ),
        key(
            "steady",
            Kind::Duration,
            Default("10s"),
            "steady = \"10s\"",
            "Baseline period. Step times are relative to its end.",
        ),
        key(
            "recovery",
            Kind::Duration,
            Default("30s"),
            "recovery = \"30s\"",
            "Load after the last step.",
        ),
        key(
            "settle",
            Kind::Duration,
            Default("45s"),
            "settle = \"2m\"",
            "With flows or checks: the longest wait after the load for applications to finish \
             their input.",
        ),
    ],
    choices: &[],
};

pub(crate) static AUDIT: Table = Table {
    name: "[audit]",
    id: "audit",
    about: "After the load, the audit reads every topic and compares its records with the \
            outcomes that the producers reported.",
    keys: &[
        choice(
            "read",
            &["all", "none"],
            "read = \"all\"",
            "`all` checks every record. `none` disables the audit, so loss and duplication are \
             unknown.",
        ),
        key(
            "within",
            Kind::Duration,
            Default("60s"),
            "within = \"60s\"",
            "Time limit for reading. Unread records are reported as unknown.",
        ),
    ],
    choices: &[],
};

static EXPECT: Table = Table {
    name: "[[expect]]",
    id: "expect",
    about: "A condition on a metric. If it is not met, the verdict is FAIL.",
    keys: &[
        key(
            "metric",
            Kind::Metric,
            Required,
            "metric = \"records.failed\"",
            "Metric to check.",
        ),
        key(
            "group",
            NAME,
            Optional,
            "group = \"steady\"",
            "Group to check. Default: all groups.",
        ),
        key(
            "window",
            Kind::Window,
            Optional,
            "window = \"step 1\"",
            "Part of the run to check: a phase, all steps, a step number or an action. The \
             default depends on the metric.",
        ),
        key(
            "except",
            Kind::List(&Kind::Window),
            Optional,
            "except = [\"step 1\"]",
            "Windows to exclude, such as steps in which failures are allowed.",
        ),
        key(
            "is",
            Kind::Text {
                what: "a comparison in quotes",
                pattern: r"^ *(==|!=|<=|>=|<|>) *[0-9].*$",
            },
            Required,
            "is = \"== 0\"",
            "Operator and value. Time metrics also accept a duration, and byte metrics a size.",
        ),
    ],
    choices: &[],
};
