//! The keys of `[[flow]]`, `[[check]]` and `[[helper]]`.

use super::apps::{ALLOW_CONNECT, DIRECTORY, ENV, PORT};
use chaos_config::grammar::Presence::{Default, Optional, Required};
use chaos_config::grammar::{Kind, NAME, OneOf, TEXT, TOPIC_NAME, Table, arguments, choice, key};

const COMMAND: Kind = Kind::List(&TEXT);
const ID: Kind = Kind::Text {
    what: "the place of an ID in quotes",
    pattern: "^(generated|key|value|offset|header:.+|/.*)$",
};

pub(super) static FLOW: Table = arguments(
    "[[flow]]",
    "flow",
    "Requires that every input has an output. Both are the records of a topic, or the lines that \
     a command prints.",
    &[
        key(
            "name",
            NAME,
            Optional,
            "name = \"billing\"",
            "Name in reports. Default: `FROM-to-TO`, or its only topic.",
        ),
        key(
            "from",
            TOPIC_NAME,
            Optional,
            "from = \"orders\"",
            "Input topic.",
        ),
        key(
            "source",
            COMMAND,
            Optional,
            "source = [\"psql\", \"-Atc\", \"select id from orders\"]",
            "Prints one line with an ID for each input, after the load. Requires `--allow-exec`.",
        ),
        key(
            "when",
            TEXT,
            Optional,
            "when = \"/amount > 100\"",
            "Inputs that meet this condition must have an output, and the others must not.",
        ),
        key(
            "to",
            TOPIC_NAME,
            Optional,
            "to = \"invoices\"",
            "Output topic.",
        ),
        key(
            "command",
            COMMAND,
            Optional,
            "command = [\"sqlite3\", \"shop.db\", \"select id from invoices\"]",
            "Prints one line with an ID for each output. Requires `--allow-exec`.",
        ),
        key(
            "dead-letter",
            TOPIC_NAME,
            Optional,
            "dead-letter = \"orders-dlt\"",
            "Topic of rejected inputs, which are not missing.",
        ),
        choice(
            "guarantee",
            &["at-least-once", "exactly-once"],
            "guarantee = \"exactly-once\"",
            "Missing inputs fail the run. With `exactly-once`, duplicated ones do too.",
        ),
        choice(
            "order",
            &["any", "per-key"],
            "order = \"per-key\"",
            "With `per-key`, outputs that are out of order for their input's key fail the run.",
        ),
        key(
            "id",
            ID,
            Optional,
            "id = \"/orderId\"",
            "Where an input has its ID: `generated` by chaos, `key`, `value`, `header:NAME`, a \
             JSON pointer, or `offset` for PARTITION/OFFSET. Default: `generated`, or `value` \
             with `source`.",
        ),
        key(
            "output-id",
            ID,
            Optional,
            "output-id = \"key\"",
            "Where an output has that ID. Default: as `id`.",
        ),
        key(
            "app",
            NAME,
            Optional,
            "app = \"billing\"",
            "The application that processes the flow. Default: those that read `from` and feed \
             `to`.",
        ),
        key(
            "before",
            COMMAND,
            Optional,
            "before = [\"rm\", \"-f\", \"shop.db\"]",
            "Empties the sink before the applications start.",
        ),
        ENV,
        DIRECTORY,
        ALLOW_CONNECT,
        key(
            "within",
            Kind::Duration,
            Default("90s"),
            "within = \"5m\"",
            "Time limit of each command, and of a read that does not advance.",
        ),
    ],
    &[
        OneOf {
            keys: &["from", "source"],
            required: true,
        },
        OneOf {
            keys: &["to", "command"],
            required: true,
        },
    ],
);

pub(super) static CHECK: Table = arguments(
    "[[check]]",
    "check",
    "A command that runs after the applications and before teardown. An exit code other than 0 \
     fails the run. Requires `--allow-exec`.",
    &[
        key(
            "name",
            NAME,
            Optional,
            "name = \"totals\"",
            "Name in reports. Default: `check-N`.",
        ),
        key(
            "command",
            COMMAND,
            Required,
            "command = [\"python\", \"totals.py\", \"{inputs}\"]",
            "Program and arguments. `{inputs}` and CHAOS_INPUTS name the file of inputs; the \
             variables of applications are set too.",
        ),
        key(
            "topics",
            Kind::List(&TOPIC_NAME),
            Optional,
            "topics = [\"orders\"]",
            "Topics in the file of inputs. Default: those of the producers, and the inputs of \
             flows.",
        ),
        ENV,
        DIRECTORY,
        ALLOW_CONNECT,
        key(
            "within",
            Kind::Duration,
            Default("60s"),
            "within = \"5m\"",
            "Time limit.",
        ),
    ],
    &[],
);

pub(super) static HELPER: Table = arguments(
    "[[helper]]",
    "helper",
    "A process that is not measured, such as a database, a schema registry or an HTTP load \
     driver. Its exit code counts. Requires `--allow-exec`.",
    &[
        key(
            "name",
            NAME,
            Required,
            "name = \"driver\"",
            "Name in reports.",
        ),
        key(
            "command",
            COMMAND,
            Required,
            "command = [\"python\", \"driver.py\"]",
            "Program and arguments, without a shell. `{bootstrap}` is replaced.",
        ),
        key(
            "ready",
            Kind::Table(&READY),
            Optional,
            "ready = { port = 5432 }",
            "Makes it a service: the applications wait until it is ready, and it stops after the \
             checks. Otherwise it runs with the load.",
        ),
        key(
            "after-port",
            PORT,
            Optional,
            "after-port = 8080",
            "It starts once this local port accepts connections.",
        ),
        ENV,
        DIRECTORY,
        ALLOW_CONNECT,
        key(
            "within",
            Kind::Duration,
            Default("60s"),
            "within = \"2m\"",
            "Longest wait for `ready` or `after-port`.",
        ),
    ],
    &[OneOf {
        keys: &["ready", "after-port"],
        required: false,
    }],
);

static READY: Table = arguments(
    "`ready`",
    "ready",
    "When a helper is ready.",
    &[
        key(
            "port",
            PORT,
            Optional,
            "port = 5432",
            "This local port accepts connections.",
        ),
        key(
            "output",
            TEXT,
            Optional,
            "output = \"ready to accept connections\"",
            "It has printed this text.",
        ),
    ],
    &[OneOf {
        keys: &["port", "output"],
        required: true,
    }],
);
