//! `[cluster.security]`.

use chaos_config::grammar::Presence::{Default, Optional, Required};
use chaos_config::grammar::{Kind, NAME, OneOf, Table, key};

pub(super) static SECURITY: Table = Table {
    name: "[cluster.security]",
    id: "security",
    about: "TLS and SASL settings for the client and controller listeners and for all clients of \
            the run. See docs/security.md.",
    keys: &[
        key(
            "protocol",
            Kind::Choice {
                words: &["SSL", "SASL_PLAINTEXT", "SASL_SSL"],
            },
            Required,
            "protocol = \"SASL_SSL\"",
            "`SSL` uses mutual TLS. `SASL_PLAINTEXT` uses a user name and password. `SASL_SSL` \
             uses SASL over TLS.",
        ),
        key(
            "mechanism",
            Kind::Choice {
                words: &["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"],
            },
            Optional,
            "mechanism = \"SCRAM-SHA-512\"",
            "SASL mechanism. Required with SASL.",
        ),
        key(
            "user",
            NAME,
            Default("chaos"),
            "user = \"chaos\"",
            "SASL user name for all clients.",
        ),
        key(
            "password",
            Kind::Table(&PASSWORD),
            Optional,
            "password = { env = \"CHAOS_PASSWORD\" }",
            "Source of the password, which cannot be written in the plan. By default, each run \
             generates one.",
        ),
        key(
            "valid",
            Kind::Duration,
            Optional,
            "valid = \"10min\"",
            "Lifetime of the broker TLS certificates from cluster creation. Default: longer than \
             any run.",
        ),
    ],
    choices: &[],
};

static PASSWORD: Table = Table {
    name: "`password`",
    id: "password",
    about: "Source of the password, read when the run starts.",
    keys: &[
        key(
            "env",
            Kind::Text {
                what: "a variable name in quotes",
                pattern: "^[A-Za-z_][A-Za-z0-9_]*$",
            },
            Optional,
            "env = \"CHAOS_PASSWORD\"",
            "Environment variable that contains the password.",
        ),
        key(
            "file",
            Kind::Text {
                what: "a path in quotes",
                pattern: "^.+$",
            },
            Optional,
            "file = \"/run/secrets/chaos\"",
            "File that contains the password. A trailing newline is ignored.",
        ),
    ],
    choices: &[OneOf {
        keys: &["env", "file"],
        required: true,
    }],
};
