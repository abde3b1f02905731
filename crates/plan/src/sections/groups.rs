//! The keys of `[[consumer-groups]]` and `transaction`.

use chaos_config::grammar::Presence::{Default, Optional, Required};
use chaos_config::grammar::{
    Key, Kind, NAME, TOPIC_NAME, Table, arguments, choice, config_file, key,
};
use chaos_model::{Commit, MEMBERS_MAX};

pub(super) static GROUPS: Table = arguments(
    "[[consumer-groups]]",
    "consumer-groups",
    "A consumer group. Each member is a process that runs a real client.",
    &[
        key(
            "name",
            NAME,
            Required,
            "name = \"billing\"",
            "Group ID. Members are NAME/0, NAME/1 and so on.",
        ),
        key(
            "count",
            Kind::Integer {
                min: 0,
                max: MEMBERS_MAX,
            },
            Default("1"),
            "count = 3",
            "Initial number of members.",
        ),
        key(
            "topics",
            Kind::List(&TOPIC_NAME),
            Required,
            "topics = [\"orders\"]",
            "Topics to subscribe to.",
        ),
        choice(
            "engine",
            &["librdkafka", "java"],
            "engine = \"java\"",
            "Client.",
        ),
        key(
            "config",
            Kind::Config { producer: false },
            Optional,
            "config = { \"session.timeout.ms\" = 10000 }",
            "Consumer properties.",
        ),
        config_file("config-file = \"consumer.properties\""),
        key(
            "process",
            Kind::Duration,
            Default("0s"),
            "process = \"2ms\"",
            "Processing time per record.",
        ),
        key(
            "on-assign",
            Kind::Duration,
            Default("0s"),
            "on-assign = \"1s\"",
            "Time to load state after receiving partitions.",
        ),
        key(
            "commit",
            Kind::Choice {
                words: &Commit::NAMES,
            },
            Optional,
            "commit = \"sync\"",
            "When offsets are committed. Default: `auto`, or `transaction` if that table is \
             present.",
        ),
        key(
            "output",
            TOPIC_NAME,
            Optional,
            "output = \"invoices\"",
            "Topic to which each processed record is copied.",
        ),
        BOOTSTRAP,
        TRANSACTION_KEY,
        super::apps::OBSERVE,
    ],
    &[],
);

pub(super) const BOOTSTRAP: Key = key(
    "bootstrap",
    Kind::List(&Kind::Text {
        what: "host:port or broker(ID) in quotes",
        pattern: r"^(.+:[0-9]{1,5}|broker\([0-9]+\))$",
    }),
    Optional,
    "bootstrap = [\"127.0.0.1:9\", \"broker(1)\"]",
    "Overrides the bootstrap servers with brokers and dead loopback addresses.",
);

pub(super) const TRANSACTION_KEY: Key = key(
    "transaction",
    Kind::Table(&TRANSACTION),
    Optional,
    "transaction = { abort-ratio = 0.1 }",
    "Writes records in transactions.",
);

pub(crate) static TRANSACTION: Table = arguments(
    "`transaction`",
    "transaction",
    "Transactions of the librdkafka and Java engines. A client's `transactional.id` is its client \
     ID, after the run's prefix.",
    &[
        key(
            "duration",
            Kind::Duration,
            Default("100ms"),
            "duration = \"1s\"",
            "Time from a transaction's first record to its commit.",
        ),
        key(
            "abort-ratio",
            Kind::Ratio,
            Optional,
            "abort-ratio = 0.1",
            "Share of transactions to abort, evenly spaced. Default: 0.",
        ),
        key(
            "timeout",
            Kind::Duration,
            Default("60s"),
            "timeout = \"10s\"",
            "The client's `transaction.timeout.ms`.",
        ),
    ],
    &[],
);
