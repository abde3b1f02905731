//! The keys of `[[rule]]`.

use chaos_common::ids::ClientPhase;
use chaos_config::grammar::Presence::{Default, Optional, Required};
use chaos_config::grammar::{Kind, NAME, Table, arguments, key};
use chaos_model::RuleAction;

const KAFKA_NAME: Kind = Kind::Text {
    what: "a name in quotes",
    pattern: "^[A-Za-z_]+$",
};
const COUNT: Kind = Kind::Integer {
    min: 1,
    max: 1_000_000_000,
};

pub(super) static RULE: Table = arguments(
    "[[rule]]",
    "rule",
    "A fault at a particular request of an application. Rules are in force from the first \
     connection, and the first one that is due fires.",
    &[
        key(
            "name",
            NAME,
            Optional,
            "name = \"first\"",
            "Rule name. Default: `rule-1`, `rule-2` and so on.",
        ),
        key(
            "app",
            NAME,
            Optional,
            "app = \"service\"",
            "The application. Required if the plan has several.",
        ),
        key(
            "api",
            KAFKA_NAME,
            Required,
            "api = \"OffsetCommit\"",
            "API of the request. An action on a process or on the cluster also takes \"any\".",
        ),
        key(
            "phase",
            Kind::Choice {
                words: &ClientPhase::NAMES,
            },
            Optional,
            "phase = \"steady\"",
            "Only requests in this phase match.",
        ),
        key(
            "after",
            NAME,
            Optional,
            "after = \"first\"",
            "Requests match only once this earlier rule has fired.",
        ),
        key(
            "wait",
            Kind::Duration,
            Optional,
            "wait = \"5s\"",
            "Requests match only this long after the last firing of `after`.",
        ),
        key(
            "nth",
            COUNT,
            Default("1"),
            "nth = 2",
            "The matching request on which it first fires.",
        ),
        key(
            "times",
            COUNT,
            Default("1"),
            "times = 3",
            "How often it fires.",
        ),
        key(
            "action",
            Kind::Choice {
                words: &RuleAction::NAMES,
            },
            Required,
            "action = \"error\"",
            "What happens to the request.",
        ),
        key(
            "error",
            KAFKA_NAME,
            Optional,
            "error = \"ILLEGAL_GENERATION\"",
            "Kafka error of `error` and `error-after`.",
        ),
        key(
            "delay",
            Kind::Duration,
            Optional,
            "delay = \"2s\"",
            "Length of `delay`, `hold` and `pause`, the time before an error, the silence before \
             the reset in `lose-request` and `lose-response` (default: 10m), the downtime in \
             `kill` and `restart`, or how long the group must be stable before the new instance \
             of `add-instance` is stopped.",
        ),
        key(
            "for",
            Kind::Duration,
            Optional,
            "for = \"1s\"",
            "How long every request of this API gets the error, or how long the broker of a \
             `reset` resets every connection.",
        ),
        key(
            "within",
            Kind::Duration,
            Default("15s"),
            "within = \"1m\"",
            "How long the run waits for it while no other rule fires.",
        ),
    ],
    &[],
);
