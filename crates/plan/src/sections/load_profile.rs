//! The keys that vary a producer group's rate, limit its records and choose its topics.

use crate::scaling::PRODUCERS_MAX;
use chaos_config::grammar::Presence::{Optional, Required};
use chaos_config::grammar::{Key, Kind, NAME, OneOf, Table, arguments, key};

pub(super) const PER_TOPIC: Key = key(
    "per-topic",
    Kind::Integer {
        min: 1,
        max: PRODUCERS_MAX,
    },
    Optional,
    "per-topic = 4",
    "Number of producers for each topic, instead of `count`. Each writes only to its own topic.",
);

/// These are not of the kind `TOPIC_NAME`, which gets the run's prefix.
pub(super) const EXISTING_TOPICS: Key = key(
    "existing-topics",
    Kind::List(&NAME),
    Optional,
    "existing-topics = [\"orders\"]",
    "Topics that the cluster of `--bootstrap` already has, instead of `topics`. Writing to them \
     requires `--allow-writes`.",
);

pub(super) const TOPICS_CHOICE: OneOf = OneOf {
    keys: &["topics", "existing-topics"],
    required: true,
};

pub(super) const RECORDS: Key = key(
    "records",
    Kind::Integer {
        min: 1,
        max: i64::MAX as u64,
    },
    Optional,
    "records = 1000000",
    "Number of records after which the group stops. A run without steps ends when all its groups \
     have stopped.",
);

pub(super) const BACKPRESSURE: Key = key(
    "backpressure",
    Kind::Choice {
        words: &["off", "apps"],
    },
    chaos_config::grammar::Presence::Default("off"),
    "backpressure = \"apps\"",
    "With `apps`, `rate` is a limit, and the group slows down to what the applications that read \
     its topics keep up with.",
);

pub(super) const SCHEDULE: Key = key(
    "schedule",
    Kind::Tables(&PERIOD),
    Optional,
    "schedule = [{ for = \"9s\", level = 0.1 }, { for = \"1s\", level = 1 }]",
    "Varies the rate in ramps, steps or bursts. `rate` is then the peak, and the periods repeat \
     until the load ends.",
);

static PERIOD: Table = arguments(
    "a period of `schedule`",
    "schedule",
    "A time in which the rate is constant, or changes linearly.",
    &[
        key(
            "for",
            Kind::Duration,
            Required,
            "for = \"10s\"",
            "Duration of the period.",
        ),
        key(
            "level",
            Kind::Ratio,
            Required,
            "level = 0.5",
            "Rate at its start, as a share of `rate`.",
        ),
        key(
            "to",
            Kind::Ratio,
            Optional,
            "to = 1",
            "Rate at its end, as a share of `rate`. Default: `level`.",
        ),
    ],
    &[],
);
