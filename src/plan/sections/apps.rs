//! The keys of `[[apps]]`, and `observe`.

use crate::grammar::Need::{Default, Optional, Required};
use crate::grammar::{Key, Kind, NAME, Table, arguments, key};
use crate::model::MEMBERS_MAX;

const TEXT: Kind = Kind::Text { what: "a string", pattern: "" };

pub(super) static APPS: Table = arguments(
    "[[apps]]",
    "apps",
    "An unmodified application, measured from the wire. Requires `command`, `image` or both, and `--allow-exec`.",
    &[
        key("name", NAME, Required, "name = \"service\"", "Application name. Instances are NAME/0, NAME/1 and so on."),
        key(
            "command",
            Kind::List(&TEXT),
            Optional,
            "command = [\"python\", \"service.py\", \"{bootstrap}\"]",
            "Program and arguments, without a shell. `{bootstrap}`, `{instance}` and `{prefix}` are replaced.",
        ),
        key("image", TEXT, Optional, "image = \"service:1.4\"", "Local container image. `command` replaces its entry point."),
        key("env", Kind::Config { producer: false }, Optional, "env = { BROKERS = \"{bootstrap}\" }", "Additional environment variables."),
        key("count", Kind::Integer { min: 0, max: MEMBERS_MAX }, Default("1"), "count = 3", "Initial number of instances."),
        key(
            "start-within",
            Kind::Duration,
            Default("30s"),
            "start-within = \"2m\"",
            "How long the warm-up waits for the first connection.",
        ),
        key(
            "kind",
            Kind::Choice { words: &["service", "job"] },
            Default("service"),
            "kind = \"job\"",
            "A `job` may exit with 0 while input waits.",
        ),
        key(
            "writes",
            Kind::Choice { words: &["regular", "irregular"] },
            Default("regular"),
            "writes = \"irregular\"",
            "An `irregular` writer may fall silent after it has written regularly.",
        ),
        key(
            "grace",
            Kind::Duration,
            Default("2m"),
            "grace = \"5m\"",
            "The longest extension of the run while the application has not recovered.",
        ),
    ],
    &[],
);

pub(super) const OBSERVE: Key = key(
    "observe",
    Kind::Choice { words: &["client", "wire"] },
    Default("client"),
    "observe = \"wire\"",
    "`wire` also measures the group through the protocol-aware proxy, and allows `protocol` steps.",
);
