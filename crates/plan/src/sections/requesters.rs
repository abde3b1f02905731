//! `[[requesters]]`.

use super::ACTIVE;
use chaos_config::grammar::Presence::{Default, Optional, Required};
use chaos_config::grammar::{Kind, NAME, Table, key};

pub(super) static REQUESTERS: Table = Table {
    name: "[[requesters]]",
    id: "requesters",
    about: "A group of clients that send only Metadata requests.",
    keys: &[
        key(
            "name",
            NAME,
            Required,
            "name = \"storm\"",
            "Group name. Client IDs are NAME-0, NAME-1 and so on.",
        ),
        key(
            "count",
            Kind::Integer {
                min: 1,
                max: 10_000,
            },
            Default("1"),
            "count = 20",
            "Number of requesters. Each has its own connection.",
        ),
        key(
            "rate",
            Kind::Text {
                what: "a rate in quotes",
                pattern: r"^[0-9]+(\.[0-9]+)? */ *(s|min|h)$",
            },
            Required,
            "rate = \"5/s\"",
            "Open-loop request rate of each requester. Slow or failed requests do not cause later \
             ones to be skipped.",
        ),
        key(
            "list",
            Kind::TopicList,
            Required,
            "list = \"all\"",
            "Topics to request. \"all\" sends a null list (every topic); \"none\" sends an empty \
             list (brokers only).",
        ),
        key(
            "active",
            Kind::Table(&ACTIVE),
            Optional,
            "active = { from = \"0s\", until = \"end\" }",
            "Period in which the group sends requests.",
        ),
    ],
    choices: &[],
};
