//! The keys of `[[apps]]`, and `observe`.

use chaos_common::ids::SECURITY_PROTOCOLS;
use chaos_config::grammar::Presence::{Default, Optional, Required};
use chaos_config::grammar::{Key, Kind, NAME, OneOf, PATH, TEXT, Table, arguments, choice, key};
use chaos_model::MEMBERS_MAX;

pub(super) const PORT: Kind = Kind::Integer {
    min: 1,
    max: u16::MAX as u64,
};
pub(super) const ENV: Key = key(
    "env",
    Kind::Config { producer: false },
    Optional,
    "env = { BROKERS = \"{bootstrap}\" }",
    "Additional environment variables.",
);
pub(super) const DIRECTORY: Key = key(
    "directory",
    PATH,
    Optional,
    "directory = \".\"",
    "Working directory, relative to the plan. Default: the current directory.",
);
pub(super) const ALLOW_CONNECT: Key = key(
    "allow-connect",
    Kind::List(&TEXT),
    Optional,
    "allow-connect = [\"source:9092\"]",
    "Addresses that it may reach without its proxy, each `HOST:PORT` or the path of a socket. \
     Nothing confines it there.",
);

pub(super) static APPS: Table = arguments(
    "[[apps]]",
    "apps",
    "An unmodified application, measured from the wire. Requires `command`, `image` or `compose`, \
     and `--allow-exec`.",
    &[
        key(
            "name",
            NAME,
            Required,
            "name = \"service\"",
            "Application name. Instances are NAME/0, NAME/1 and so on.",
        ),
        key(
            "command",
            Kind::List(&TEXT),
            Optional,
            "command = [\"python\", \"service.py\", \"{bootstrap}\"]",
            "Program and arguments, without a shell. `{bootstrap}` and `{instance}` are replaced.",
        ),
        key(
            "image",
            TEXT,
            Optional,
            "image = \"service:1.4\"",
            "Local container image. `command` replaces its entry point.",
        ),
        key(
            "compose",
            Kind::Table(&COMPOSE),
            Optional,
            "compose = { file = \"compose.yaml\", service = \"billing\" }",
            "Service of a Compose file. `command` replaces its entry point.",
        ),
        ENV,
        DIRECTORY,
        ALLOW_CONNECT,
        key(
            "listen",
            PORT,
            Optional,
            "listen = 9092",
            "Fixed port of a bootstrap server, for an address in the code. One instance only.",
        ),
        key(
            "security",
            Kind::Table(&SECURITY),
            Optional,
            "security = { protocol = \"SASL_SSL\" }",
            "TLS and SASL between the application and its proxy. Default: plaintext, with the \
             SASL of the cluster.",
        ),
        key(
            "count",
            Kind::Integer {
                min: 0,
                max: MEMBERS_MAX,
            },
            Default("1"),
            "count = 3",
            "Initial number of instances.",
        ),
        key(
            "start-within",
            Kind::Duration,
            Default("30s"),
            "start-within = \"2m\"",
            "How long the load waits for the first connection, and then for the positions on the \
             topics that the plan's producers write to.",
        ),
        choice(
            "kind",
            &["service", "job"],
            "kind = \"job\"",
            "A `job` may exit with 0 while input waits.",
        ),
        choice(
            "restart",
            &["never", "always"],
            "restart = \"always\"",
            "`always` starts a process again 1 s after it has exited by itself. Only a crash loop \
             then fails the run.",
        ),
        choice(
            "writes",
            &["regular", "irregular"],
            "writes = \"irregular\"",
            "An `irregular` writer may fall silent after it has written regularly.",
        ),
        key(
            "existing-topics",
            Kind::List(&NAME),
            Optional,
            "existing-topics = [\"customers\"]",
            "Topics of the cluster of `--bootstrap` that it may read. Writing to them requires \
             `--allow-writes`.",
        ),
        key(
            "ignore-topics",
            Kind::List(&NAME),
            Optional,
            "ignore-topics = [\"lookups\"]",
            "Topics that it may leave unread, or stop writing to, without a stall.",
        ),
        key(
            "grace",
            Kind::Duration,
            Default("2m"),
            "grace = \"5m\"",
            "The longest extension of the run while the application has not recovered.",
        ),
    ],
    &[OneOf {
        keys: &["image", "compose", "directory"],
        required: false,
    }],
);

static SECURITY: Table = arguments(
    "`security` of `[[apps]]`",
    "app-security",
    "What the proxy offers the application. The proxy then authenticates to the cluster itself.",
    &[
        key(
            "protocol",
            Kind::Choice {
                words: &SECURITY_PROTOCOLS,
            },
            Required,
            "protocol = \"SASL_SSL\"",
            "The application's `security.protocol`.",
        ),
        key(
            "certificate",
            Kind::List(&PATH),
            Optional,
            "certificate = [\"tls.crt\", \"tls.key\"]",
            "PEM files with the proxy's certificate and key. By default they are generated, and \
             the application gets the CA.",
        ),
        key(
            "session",
            Kind::Duration,
            Optional,
            "session = \"30s\"",
            "Lifetime of SASL sessions, as `connections.max.reauth.ms`. Default: unlimited.",
        ),
    ],
    &[],
);

static COMPOSE: Table = arguments(
    "`compose` of `[[apps]]`",
    "compose-service",
    "A Compose service, run in a project of its own with a private network and new volumes. Its \
     images must be present.",
    &[
        key(
            "file",
            PATH,
            Default("compose.yaml"),
            "file = \"docker-compose.yml\"",
            "Compose file, relative to the plan.",
        ),
        key(
            "overrides",
            Kind::List(&PATH),
            Optional,
            "overrides = [\"compose.test.yaml\"]",
            "Files to merge into it. Default: `compose.override.yaml` or its like, if Compose \
             would use it.",
        ),
        key(
            "service",
            NAME,
            Required,
            "service = \"billing\"",
            "The service to test.",
        ),
        key(
            "with",
            Kind::List(&NAME),
            Optional,
            "with = [\"postgres\"]",
            "Other services to start first. By default, there are none.",
        ),
        key(
            "kafka-host",
            NAME,
            Default("kafka"),
            "kafka-host = \"broker\"",
            "Host name that leads to `listen` in the container.",
        ),
        key(
            "private-mounts",
            Kind::List(&PATH),
            Optional,
            "private-mounts = [\"./pgdata\"]",
            "Bind mounts to replace with new volumes.",
        ),
        key(
            "shared-mounts",
            Kind::List(&PATH),
            Optional,
            "shared-mounts = [\"./src\"]",
            "Bind mounts that the run may write to.",
        ),
    ],
    &[],
);

pub(super) const OBSERVE: Key = choice(
    "observe",
    &["client", "wire"],
    "observe = \"wire\"",
    "`wire` also measures the group through the protocol-aware proxy, and allows `protocol` steps.",
);
