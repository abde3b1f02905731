//! `[[consumers]]`.

use super::load_profile::{EXISTING_TOPICS, TOPICS_CHOICE};
use chaos_config::grammar::Presence::{Default, Optional, Required};
use chaos_config::grammar::{Kind, NAME, TOPIC_NAME, Table, choice, key};

pub(super) static CONSUMERS: Table = Table {
    name: "[[consumers]]",
    id: "consumers",
    about: "A consumer that reads all partitions of its topics during the run and measures \
            end-to-end latency from each record's scheduled send time.",
    keys: &[
        key(
            "name",
            NAME,
            Required,
            "name = \"reader\"",
            "Consumer name, also used as its client ID.",
        ),
        key(
            "topics",
            Kind::List(&TOPIC_NAME),
            Optional,
            "topics = [\"orders\"]",
            "Topics to read.",
        ),
        EXISTING_TOPICS,
        key(
            "count",
            Kind::Integer {
                min: 1,
                max: 10_000,
            },
            Default("1"),
            "count = 4",
            "Number of clients that divide the partitions.",
        ),
        key(
            "fan-out",
            Kind::Integer { min: 1, max: 1_000 },
            Default("1"),
            "fan-out = 3",
            "Number of independent sets of `count` clients. Each set reads every record, as a \
             consumer group does.",
        ),
        choice(
            "engine",
            &["native", "java", "java-share"],
            "engine = \"java\"",
            "Client implementation. `java-share` reads in share groups, which require Kafka 4.2. \
             The others commit nothing.",
        ),
        key(
            "backlog",
            Kind::Size {
                min: 1,
                max: 1 << 50,
            },
            Optional,
            "backlog = \"10 GiB\"",
            "Reading begins once the values in the topics have this size. A run without steps \
             ends when the backlog is drained.",
        ),
        key(
            "config",
            Kind::Config { producer: false },
            Optional,
            "config = { \"fetch.min.bytes\" = 65536 }",
            "Java consumer properties. The native engine has `max.partition.fetch.bytes` and the \
             three that begin with `fetch.`.",
        ),
    ],
    choices: &[TOPICS_CHOICE],
};
