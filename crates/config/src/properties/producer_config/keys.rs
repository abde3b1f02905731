//! Every property of the Java producer, with its valid values and the native producer's support for
//! it.
//!
//! Names, types and bounds are those of `ProducerConfig` in Kafka 4.4.0.

use super::Setting;
use super::Support::{Honoured, NotYet, Refused};
use super::Value::{Number, Text, Truth, Whole, WholeOr, Word};
use chaos_common::ids::DNS_CACHE_TTL;

/// The support level of properties that hold a secret.
pub(super) const SECRET: super::Support =
    Refused("secrets are not allowed in plans; use `[cluster.security]`");

const INT_MIN: i64 = i32::MIN as i64;
const INT_MAX: i64 = i32::MAX as i64;
const LONG_MIN: i64 = i64::MIN;
const LONG_MAX: i64 = i64::MAX;

const fn setting(name: &'static str, value: super::Value, support: super::Support) -> Setting {
    Setting {
        name,
        value,
        support,
    }
}

/// All settings, sorted by name.
pub(super) const SETTINGS: &[Setting] = &[
    setting(
        "acks",
        Word {
            words: &["all", "-1", "0", "1"],
            any_case: false,
        },
        Honoured,
    ),
    // Only Kafka 3 has it.
    setting("auto.include.jmx.reporter", Truth, NotYet { like: None }),
    setting(
        "batch.size",
        Whole {
            min: 0,
            max: INT_MAX,
        },
        Honoured,
    ),
    setting(
        "bootstrap.resolve.timeout.ms",
        Whole {
            min: 0,
            max: LONG_MAX,
        },
        NotYet { like: None },
    ),
    setting(
        "bootstrap.servers",
        Text,
        Refused("use the group's `bootstrap` key, which defaults to the cluster's brokers"),
    ),
    setting(
        "buffer.memory",
        Whole {
            min: 0,
            max: LONG_MAX,
        },
        Honoured,
    ),
    setting(
        "buffer.memory.allocation.strategy",
        Word {
            words: &["FULL", "INCREMENTAL"],
            any_case: true,
        },
        NotYet { like: None },
    ),
    setting(
        "client.dns.lookup",
        Word {
            words: &[
                "use_all_dns_ips",
                "resolve_canonical_bootstrap_servers_only",
            ],
            any_case: false,
        },
        NotYet {
            like: Some("use_all_dns_ips"),
        },
    ),
    setting(
        "client.id",
        Text,
        Refused("client IDs are derived from the group name: NAME-0, NAME-1 and so on"),
    ),
    setting("client.rack", Text, NotYet { like: None }),
    setting(
        "compression.gzip.level",
        WholeOr {
            also: -1,
            min: 1,
            max: 9,
        },
        Honoured,
    ),
    setting(
        "compression.lz4.level",
        Whole { min: 1, max: 17 },
        NotYet { like: Some("9") },
    ),
    setting(
        "compression.type",
        Word {
            words: &["none", "gzip", "snappy", "lz4", "zstd"],
            any_case: false,
        },
        Honoured,
    ),
    setting(
        "compression.zstd.level",
        Whole {
            min: -131072,
            max: 22,
        },
        Honoured,
    ),
    setting("config.providers", Text, NotYet { like: None }),
    setting(
        "connections.max.idle.ms",
        Whole {
            min: LONG_MIN,
            max: LONG_MAX,
        },
        Honoured,
    ),
    setting(
        "delivery.timeout.ms",
        Whole {
            min: 0,
            max: INT_MAX,
        },
        Honoured,
    ),
    setting("enable.idempotence", Truth, Honoured),
    setting(
        "enable.metrics.push",
        Truth,
        NotYet {
            like: Some("false"),
        },
    ),
    setting("interceptor.classes", Text, NotYet { like: None }),
    setting(
        "key.serializer",
        Text,
        Refused("chaos generates the records; configure them with `record`"),
    ),
    setting(
        "linger.ms",
        Whole {
            min: 0,
            max: LONG_MAX,
        },
        Honoured,
    ),
    setting(
        "max.block.ms",
        Whole {
            min: 0,
            max: LONG_MAX,
        },
        Honoured,
    ),
    setting(
        "max.in.flight.requests.per.connection",
        Whole {
            min: 1,
            max: INT_MAX,
        },
        Honoured,
    ),
    setting(
        "max.request.size",
        Whole {
            min: 0,
            max: INT_MAX,
        },
        Honoured,
    ),
    setting(
        "metadata.cluster.check.enable",
        Truth,
        NotYet {
            like: Some("false"),
        },
    ),
    setting(
        "metadata.max.age.ms",
        Whole {
            min: 0,
            max: LONG_MAX,
        },
        Honoured,
    ),
    setting(
        "metadata.max.idle.ms",
        Whole {
            min: 5000,
            max: LONG_MAX,
        },
        Honoured,
    ),
    setting(
        "metadata.recovery.rebootstrap.trigger.ms",
        Whole {
            min: 0,
            max: LONG_MAX,
        },
        Honoured,
    ),
    setting(
        "metadata.recovery.strategy",
        Word {
            words: &["REBOOTSTRAP", "NONE"],
            any_case: true,
        },
        Honoured,
    ),
    setting("metric.reporters", Text, NotYet { like: None }),
    setting(
        "metrics.num.samples",
        Whole {
            min: 1,
            max: INT_MAX,
        },
        NotYet { like: None },
    ),
    setting(
        "metrics.recording.level",
        Word {
            words: &["INFO", "DEBUG", "TRACE"],
            any_case: false,
        },
        NotYet { like: None },
    ),
    setting(
        "metrics.sample.window.ms",
        Whole {
            min: 0,
            max: LONG_MAX,
        },
        NotYet { like: None },
    ),
    setting(
        DNS_CACHE_TTL,
        Whole {
            min: -1,
            max: INT_MAX,
        },
        Honoured,
    ),
    setting("partitioner.adaptive.partitioning.enable", Truth, Honoured),
    setting(
        "partitioner.availability.timeout.ms",
        Whole {
            min: 0,
            max: LONG_MAX,
        },
        Honoured,
    ),
    setting("partitioner.class", Text, NotYet { like: None }),
    setting("partitioner.ignore.keys", Truth, Honoured),
    setting(
        "partitioner.rack.aware",
        Truth,
        NotYet {
            like: Some("false"),
        },
    ),
    setting(
        "receive.buffer.bytes",
        Whole {
            min: -1,
            max: INT_MAX,
        },
        Honoured,
    ),
    setting(
        "reconnect.backoff.max.ms",
        Whole {
            min: 0,
            max: LONG_MAX,
        },
        Honoured,
    ),
    setting(
        "reconnect.backoff.ms",
        Whole {
            min: 0,
            max: LONG_MAX,
        },
        Honoured,
    ),
    setting(
        "request.timeout.ms",
        Whole {
            min: 0,
            max: INT_MAX,
        },
        Honoured,
    ),
    setting(
        "retries",
        Whole {
            min: 0,
            max: INT_MAX,
        },
        Honoured,
    ),
    setting(
        "retry.backoff.max.ms",
        Whole {
            min: 0,
            max: LONG_MAX,
        },
        Honoured,
    ),
    setting(
        "retry.backoff.ms",
        Whole {
            min: 0,
            max: LONG_MAX,
        },
        Honoured,
    ),
    setting(
        "sasl.client.callback.handler.class",
        Text,
        NotYet { like: None },
    ),
    setting("sasl.jaas.config", Text, SECRET),
    setting("sasl.kerberos.kinit.cmd", Text, NotYet { like: None }),
    setting(
        "sasl.kerberos.min.time.before.relogin",
        Whole {
            min: LONG_MIN,
            max: LONG_MAX,
        },
        NotYet { like: None },
    ),
    setting("sasl.kerberos.service.name", Text, NotYet { like: None }),
    setting(
        "sasl.kerberos.ticket.renew.jitter",
        Number,
        NotYet { like: None },
    ),
    setting(
        "sasl.kerberos.ticket.renew.window.factor",
        Number,
        NotYet { like: None },
    ),
    setting(
        "sasl.login.callback.handler.class",
        Text,
        NotYet { like: None },
    ),
    setting("sasl.login.class", Text, NotYet { like: None }),
    setting(
        "sasl.login.connect.timeout.ms",
        Whole {
            min: INT_MIN,
            max: INT_MAX,
        },
        NotYet { like: None },
    ),
    setting(
        "sasl.login.read.timeout.ms",
        Whole {
            min: INT_MIN,
            max: INT_MAX,
        },
        NotYet { like: None },
    ),
    setting(
        "sasl.login.refresh.buffer.seconds",
        Whole { min: 0, max: 3600 },
        NotYet { like: None },
    ),
    setting(
        "sasl.login.refresh.min.period.seconds",
        Whole { min: 0, max: 900 },
        NotYet { like: None },
    ),
    setting(
        "sasl.login.refresh.window.factor",
        Number,
        NotYet { like: None },
    ),
    setting(
        "sasl.login.refresh.window.jitter",
        Number,
        NotYet { like: None },
    ),
    setting(
        "sasl.login.retry.backoff.max.ms",
        Whole {
            min: LONG_MIN,
            max: LONG_MAX,
        },
        NotYet { like: None },
    ),
    setting(
        "sasl.login.retry.backoff.ms",
        Whole {
            min: LONG_MIN,
            max: LONG_MAX,
        },
        NotYet { like: None },
    ),
    setting("sasl.mechanism", Text, NotYet { like: None }),
    setting(
        "sasl.oauthbearer.allow.unverified.audience",
        Truth,
        NotYet { like: None },
    ),
    setting(
        "sasl.oauthbearer.allow.unverified.issuer",
        Truth,
        NotYet { like: None },
    ),
    setting(
        "sasl.oauthbearer.assertion.algorithm",
        Word {
            words: &["ES256", "RS256"],
            any_case: true,
        },
        NotYet { like: None },
    ),
    setting(
        "sasl.oauthbearer.assertion.claim.aud",
        Text,
        NotYet { like: None },
    ),
    setting(
        "sasl.oauthbearer.assertion.claim.exp.seconds",
        Whole { min: 0, max: 86400 },
        NotYet { like: None },
    ),
    setting(
        "sasl.oauthbearer.assertion.claim.iss",
        Text,
        NotYet { like: None },
    ),
    setting(
        "sasl.oauthbearer.assertion.claim.jti.include",
        Truth,
        NotYet { like: None },
    ),
    setting(
        "sasl.oauthbearer.assertion.claim.nbf.seconds",
        Whole { min: 0, max: 3600 },
        NotYet { like: None },
    ),
    setting(
        "sasl.oauthbearer.assertion.claim.sub",
        Text,
        NotYet { like: None },
    ),
    setting(
        "sasl.oauthbearer.assertion.file",
        Text,
        NotYet { like: None },
    ),
    setting(
        "sasl.oauthbearer.assertion.private.key.file",
        Text,
        NotYet { like: None },
    ),
    setting(
        "sasl.oauthbearer.assertion.private.key.passphrase",
        Text,
        SECRET,
    ),
    setting(
        "sasl.oauthbearer.assertion.template.file",
        Text,
        NotYet { like: None },
    ),
    setting(
        "sasl.oauthbearer.client.credentials.client.id",
        Text,
        NotYet { like: None },
    ),
    setting(
        "sasl.oauthbearer.client.credentials.client.secret",
        Text,
        SECRET,
    ),
    setting(
        "sasl.oauthbearer.clock.skew.seconds",
        Whole {
            min: INT_MIN,
            max: INT_MAX,
        },
        NotYet { like: None },
    ),
    setting(
        "sasl.oauthbearer.expected.audience",
        Text,
        NotYet { like: None },
    ),
    setting(
        "sasl.oauthbearer.expected.issuer",
        Text,
        NotYet { like: None },
    ),
    setting(
        "sasl.oauthbearer.header.urlencode",
        Truth,
        NotYet { like: None },
    ),
    setting(
        "sasl.oauthbearer.jwks.endpoint.refresh.ms",
        Whole {
            min: LONG_MIN,
            max: LONG_MAX,
        },
        NotYet { like: None },
    ),
    setting(
        "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms",
        Whole {
            min: LONG_MIN,
            max: LONG_MAX,
        },
        NotYet { like: None },
    ),
    setting(
        "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms",
        Whole {
            min: LONG_MIN,
            max: LONG_MAX,
        },
        NotYet { like: None },
    ),
    setting(
        "sasl.oauthbearer.jwks.endpoint.url",
        Text,
        NotYet { like: None },
    ),
    setting(
        "sasl.oauthbearer.jwt.retriever.class",
        Text,
        NotYet { like: None },
    ),
    setting(
        "sasl.oauthbearer.jwt.validator.class",
        Text,
        NotYet { like: None },
    ),
    setting("sasl.oauthbearer.scope", Text, NotYet { like: None }),
    setting(
        "sasl.oauthbearer.scope.claim.name",
        Text,
        NotYet { like: None },
    ),
    setting(
        "sasl.oauthbearer.sub.claim.name",
        Text,
        NotYet { like: None },
    ),
    setting(
        "sasl.oauthbearer.token.endpoint.url",
        Text,
        NotYet { like: None },
    ),
    setting(
        "security.protocol",
        Word {
            words: &["SASL_SSL", "PLAINTEXT", "SSL", "SASL_PLAINTEXT"],
            any_case: true,
        },
        NotYet {
            like: Some("PLAINTEXT"),
        },
    ),
    setting("security.providers", Text, NotYet { like: None }),
    setting(
        "send.buffer.bytes",
        Whole {
            min: -1,
            max: INT_MAX,
        },
        Honoured,
    ),
    setting(
        "socket.connection.setup.timeout.max.ms",
        Whole {
            min: LONG_MIN,
            max: LONG_MAX,
        },
        Honoured,
    ),
    setting(
        "socket.connection.setup.timeout.ms",
        Whole {
            min: LONG_MIN,
            max: LONG_MAX,
        },
        Honoured,
    ),
    setting("ssl.cipher.suites", Text, NotYet { like: None }),
    setting("ssl.enabled.protocols", Text, NotYet { like: None }),
    setting(
        "ssl.endpoint.identification.algorithm",
        Text,
        NotYet { like: None },
    ),
    setting("ssl.engine.factory.class", Text, NotYet { like: None }),
    setting("ssl.key.password", Text, SECRET),
    setting("ssl.keymanager.algorithm", Text, NotYet { like: None }),
    setting(
        "ssl.keystore.certificate.chain",
        Text,
        NotYet { like: None },
    ),
    setting("ssl.keystore.key", Text, SECRET),
    setting("ssl.keystore.location", Text, NotYet { like: None }),
    setting("ssl.keystore.password", Text, SECRET),
    setting("ssl.keystore.type", Text, NotYet { like: None }),
    setting("ssl.protocol", Text, NotYet { like: None }),
    setting("ssl.provider", Text, NotYet { like: None }),
    setting(
        "ssl.secure.random.implementation",
        Text,
        NotYet { like: None },
    ),
    setting("ssl.trustmanager.algorithm", Text, NotYet { like: None }),
    setting("ssl.truststore.certificates", Text, NotYet { like: None }),
    setting("ssl.truststore.location", Text, NotYet { like: None }),
    setting("ssl.truststore.password", Text, SECRET),
    setting("ssl.truststore.type", Text, NotYet { like: None }),
    setting(
        "transaction.timeout.ms",
        Whole {
            min: INT_MIN,
            max: INT_MAX,
        },
        NotYet { like: None },
    ),
    setting(
        "transaction.two.phase.commit.enable",
        Truth,
        NotYet {
            like: Some("false"),
        },
    ),
    setting(
        "transactional.id",
        Text,
        Refused("use `transaction = {}` with the librdkafka or java engine"),
    ),
    setting(
        "value.serializer",
        Text,
        Refused("chaos generates the records; configure them with `record`"),
    ),
];
