//! Maps the Java producer's properties to librdkafka's names and units. Pure.
//!
//! Bounds are those of librdkafka 2.12.1's `CONFIGURATION.md`. The table is compiled in even
//! without librdkafka, so that every build checks a plan the same way. A test keeps it equal to the
//! one in `docs/reference/clients.md`.

use std::collections::BTreeMap;

use super::{Finding, about_key, about_value, librdkafka_names};
use crate::grammar::problem::Severity;
use crate::properties::is_security;

/// Properties that the engine always sets, with the reason. All others are librdkafka's defaults
/// unless the plan sets them.
pub const ALWAYS: [(&str, &str, &str); 4] = [
    (
        "partitioner",
        "murmur2_random",
        "maps keys to the same partitions as the Java producer",
    ),
    (
        "statistics.interval.ms",
        "1000",
        "provides initial partition counts and queue sizes once per second",
    ),
    (
        "debug",
        "metadata",
        "logs Metadata requests and their reasons",
    ),
    (
        "delivery.report.only.error",
        "false",
        "reports the outcome of every record",
    ),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Conversion {
    /// An integer within librdkafka's bounds, unchanged.
    Integer(i64, i64),
    /// Bytes become KiB, rounded up.
    Kibibytes(i64),
    /// Java's -1 (the system default) becomes 0. Other values must be from 0 to this maximum.
    MinusOneIsZero(i64),
    /// One of these words, in lower case.
    Words(&'static [&'static str]),
    /// librdkafka has no such setting, and always behaves as this value specifies.
    Only(&'static str),
    /// Implemented by the engine instead of librdkafka.
    ByEngine,
}

#[derive(Clone, Copy, Debug)]
struct Mapping {
    java: &'static str,
    /// librdkafka's names, each of which gets the value.
    rdkafka: &'static [&'static str],
    /// Additional properties that are set with it.
    with: &'static [(&'static str, &'static str)],
    conversion: Conversion,
    note: &'static str,
}

const fn row(
    java: &'static str,
    rdkafka: &'static [&'static str],
    conversion: Conversion,
    note: &'static str,
) -> Mapping {
    Mapping {
        java,
        rdkafka,
        with: &[],
        conversion,
        note,
    }
}

const INT_MAX: i64 = i32::MAX as i64;
const HOUR_MS: i64 = 3_600_000;

/// Sorted by Java name.
const ROWS: &[Mapping] = &[
    row(
        "acks",
        &["acks"],
        Conversion::Words(&["all", "-1", "0", "1"]),
        "",
    ),
    row(
        "batch.size",
        &["batch.size"],
        Conversion::Integer(1, INT_MAX),
        "per partition; librdkafka also applies `batch.num.messages` (10,000)",
    ),
    Mapping {
        java: "buffer.memory",
        rdkafka: &["queue.buffering.max.kbytes"],
        with: &[("queue.buffering.max.messages", "0")],
        conversion: Conversion::Kibibytes(INT_MAX * 1_024),
        note: "converted to KiB; the limit of 100,000 records is disabled to match Java",
    },
    row(
        "client.dns.lookup",
        &["client.dns.lookup"],
        Conversion::Words(&["use_all_dns_ips"]),
        "",
    ),
    row(
        "compression.type",
        &["compression.type"],
        Conversion::Words(&["none", "gzip", "snappy", "lz4", "zstd"]),
        "",
    ),
    row(
        "connections.max.idle.ms",
        &["connections.max.idle.ms"],
        Conversion::Integer(1, INT_MAX),
        "0 disables the timeout in librdkafka",
    ),
    row(
        "delivery.timeout.ms",
        &["message.timeout.ms"],
        Conversion::Integer(1, INT_MAX),
        "measured from the `produce` call, including retries",
    ),
    row(
        "enable.idempotence",
        &["enable.idempotence"],
        Conversion::Words(&["true", "false"]),
        "disabled by default in librdkafka",
    ),
    row(
        "enable.metrics.push",
        &["enable.metrics.push"],
        Conversion::Words(&["true", "false"]),
        "",
    ),
    row(
        "linger.ms",
        &["linger.ms"],
        Conversion::Integer(0, 900_000),
        "",
    ),
    row(
        "max.block.ms",
        &[],
        Conversion::ByEngine,
        "limits the wait for space in a full queue; librdkafka waits for metadata after queueing",
    ),
    row(
        "max.in.flight.requests.per.connection",
        &["max.in.flight.requests.per.connection"],
        Conversion::Integer(1, 1_000_000),
        "effectively unlimited by default in librdkafka",
    ),
    row(
        "max.request.size",
        &["message.max.bytes"],
        Conversion::Integer(1_000, 1_000_000_000),
        "",
    ),
    row(
        "metadata.max.age.ms",
        &["topic.metadata.refresh.interval.ms"],
        Conversion::Integer(10, HOUR_MS),
        "librdkafka's `metadata.max.age.ms` controls cache expiry and is three times this value",
    ),
    row(
        "metadata.recovery.rebootstrap.trigger.ms",
        &["metadata.recovery.rebootstrap.trigger.ms"],
        Conversion::Integer(0, INT_MAX),
        "",
    ),
    row(
        "metadata.recovery.strategy",
        &["metadata.recovery.strategy"],
        Conversion::Words(&["rebootstrap", "none"]),
        "converted to lower case",
    ),
    row(
        "partitioner.adaptive.partitioning.enable",
        &[],
        Conversion::Only("false"),
        "librdkafka has no adaptive partitioning",
    ),
    row(
        "partitioner.availability.timeout.ms",
        &[],
        Conversion::Only("0"),
        "librdkafka has no adaptive partitioning",
    ),
    row(
        "partitioner.ignore.keys",
        &[],
        Conversion::Only("false"),
        "",
    ),
    row(
        "receive.buffer.bytes",
        &["socket.receive.buffer.bytes"],
        Conversion::MinusOneIsZero(100_000_000),
        "-1 is converted to 0, the system default",
    ),
    row(
        "reconnect.backoff.max.ms",
        &["reconnect.backoff.max.ms"],
        Conversion::Integer(0, HOUR_MS),
        "",
    ),
    row(
        "reconnect.backoff.ms",
        &["reconnect.backoff.ms"],
        Conversion::Integer(0, HOUR_MS),
        "librdkafka adds jitter of -25% to +50%",
    ),
    row(
        "request.timeout.ms",
        &["request.timeout.ms", "socket.timeout.ms"],
        Conversion::Integer(10, 300_000),
        "sets both the broker-side timeout and the client-side timeout",
    ),
    row("retries", &["retries"], Conversion::Integer(0, INT_MAX), ""),
    row(
        "retry.backoff.max.ms",
        &["retry.backoff.max.ms"],
        Conversion::Integer(1, 300_000),
        "",
    ),
    row(
        "retry.backoff.ms",
        &["retry.backoff.ms"],
        Conversion::Integer(1, 300_000),
        "",
    ),
    row(
        "security.protocol",
        &["security.protocol"],
        Conversion::Words(&["plaintext"]),
        "`[cluster.security]` sets TLS and SASL",
    ),
    row(
        "send.buffer.bytes",
        &["socket.send.buffer.bytes"],
        Conversion::MinusOneIsZero(100_000_000),
        "-1 is converted to 0, the system default",
    ),
    row(
        "socket.connection.setup.timeout.ms",
        &["socket.connection.setup.timeout.ms"],
        Conversion::Integer(1_000, INT_MAX),
        "constant in librdkafka, which has no equivalent of \
         `socket.connection.setup.timeout.max.ms`",
    ),
];

/// A group's properties in librdkafka's names and units. Those without an equivalent are omitted;
/// the plan check rejects them.
#[must_use]
pub fn translate(config: &BTreeMap<String, String>) -> Vec<(String, String)> {
    let mut rdkafka = Vec::new();
    for (row, value) in config
        .iter()
        .filter_map(|(key, value)| Some((find(key)?, value)))
    {
        if let Ok(value) = convert(row, value) {
            rdkafka.extend(
                row.rdkafka
                    .iter()
                    .map(|name| ((*name).to_owned(), value.clone())),
            );
            rdkafka.extend(
                row.with
                    .iter()
                    .map(|(name, value)| ((*name).to_owned(), (*value).to_owned())),
            );
        }
    }
    // librdkafka's own names are more specific, so they replace what a Java property has set.
    for (key, value) in config {
        if is_passed_unchanged(key, value) {
            rdkafka.retain(|(name, _)| name != key);
            rdkafka.push((key.clone(), value.trim().to_owned()));
        }
    }
    rdkafka
}

/// Whether librdkafka takes a name or a value that the table does not cover.
fn is_passed_unchanged(key: &str, value: &str) -> bool {
    find(key).is_none_or(|row| convert(row, value).is_err())
        && librdkafka_names::definition(key)
            .is_some_and(|definition| definition.check(value.trim()).is_ok())
}

/// Whether the value of a Java property reaches the properties that the table has for it.
pub(super) fn keeps_meaning(java: &str, value: &str) -> bool {
    find(java).is_none_or(|row| {
        convert(row, value).is_ok() || row.rdkafka == [java] && is_passed_unchanged(java, value)
    })
}

/// The documented table: Java name, librdkafka name, accepted values and a remark.
#[must_use]
pub fn table() -> Vec<[String; 4]> {
    let shown = |row: &Mapping| {
        let names: Vec<String> = row.rdkafka.iter().map(|name| format!("`{name}`")).collect();
        let rdkafka = match row.conversion {
            Conversion::Only(_) => "-".to_owned(),
            Conversion::ByEngine => "implemented by chaos".to_owned(),
            _ => names.join(" and "),
        };
        [
            format!("`{}`", row.java),
            rdkafka,
            accepted_values(row.conversion),
            row.note.to_owned(),
        ]
    };
    ROWS.iter().map(shown).collect()
}

/// Checks that librdkafka supports a property and its value.
pub(super) fn validate(key: &str, value: &str) -> Option<Finding> {
    let value = value.trim();
    let Some(row) = find(key) else {
        let Some(definition) = librdkafka_names::definition(key) else {
            return unavailable(key);
        };
        let (message, hint) = definition.check(value).err()?;
        return Some(about_value(key, Severity::Error, message, hint));
    };
    if keeps_meaning(key, value) {
        return None;
    }
    if is_passed_unchanged(key, value) {
        let other = row.rdkafka.iter().find(|name| **name != key)?;
        let message = format!(
            "`{key}` = {value} sets only librdkafka's property of that name, and not its `{other}`"
        );
        let hint = format!("set `{other}` too");
        return Some(about_value(key, Severity::Warning, message, hint));
    }
    // A value that is wrong for every client has a better hint there.
    let of_java = super::setting(key).and_then(|setting| super::invalid_value(setting, value));
    if of_java.is_some() {
        return of_java;
    }
    let accepted = accepted_values(row.conversion);
    let hint = if row.note.is_empty() {
        "docs/reference/clients.md lists the supported values".to_owned()
    } else {
        row.note.to_owned()
    };
    let message =
        format!("librdkafka does not support `{key}` = \"{value}\"; it accepts {accepted}");
    Some(about_value(key, Severity::Error, message, hint))
}

/// The finding for a Java property without a counterpart.
pub(super) fn unavailable(key: &str) -> Option<Finding> {
    if find(key).is_some() || librdkafka_names::definition(key).is_some() {
        return None;
    }
    let (message, hint) = if is_security(key) {
        (
            format!("`{key}` cannot be set here"),
            "use `[cluster.security]`",
        )
    } else {
        (
            format!("librdkafka has no equivalent of `{key}`"),
            "remove it; docs/reference/clients.md lists the properties that this engine supports",
        )
    };
    Some(about_key(key, Severity::Error, message, hint.to_owned()))
}

fn find(key: &str) -> Option<&'static Mapping> {
    ROWS.binary_search_by(|row| row.java.cmp(key))
        .ok()
        .and_then(|index| ROWS.get(index))
}

/// The value in librdkafka's form, or else a description of the accepted values.
fn convert(row: &Mapping, value: &str) -> Result<String, String> {
    let value = value.trim();
    let number = value.parse::<i64>().ok();
    let converted = match row.conversion {
        Conversion::Integer(min, max) => number
            .filter(|number| (min..=max).contains(number))
            .map(|number| number.to_string()),
        Conversion::Kibibytes(max) => number
            .filter(|bytes| (1..=max).contains(bytes))
            .map(|bytes| bytes.unsigned_abs().div_ceil(1_024).to_string()),
        Conversion::MinusOneIsZero(max) => number
            .filter(|bytes| (-1..=max).contains(bytes))
            .map(|bytes| bytes.max(0).to_string()),
        Conversion::Words(words) => {
            Some(value.to_ascii_lowercase()).filter(|word| words.contains(&word.as_str()))
        }
        Conversion::Only(only) => value.eq_ignore_ascii_case(only).then(|| value.to_owned()),
        Conversion::ByEngine => Some(value.to_owned()),
    };
    converted.ok_or_else(|| accepted_values(row.conversion))
}

fn accepted_values(conversion: Conversion) -> String {
    match conversion {
        Conversion::Integer(min, max) => format!("{min} to {max}"),
        Conversion::Kibibytes(max) => format!("1 to {max}"),
        Conversion::MinusOneIsZero(max) => format!("-1 to {max}"),
        Conversion::Words(words) => words.join(", "),
        Conversion::Only(only) => format!("{only} only"),
        Conversion::ByEngine => "any".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Support, settings};
    use super::*;

    fn translated(pairs: &[(&str, &str)]) -> Vec<String> {
        let config = pairs
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect();
        translate(&config)
            .into_iter()
            .map(|(key, value)| format!("{key}={value}"))
            .collect()
    }

    #[test]
    fn rows_are_sorted_and_name_java_properties_that_a_plan_may_set() {
        assert!(ROWS.windows(2).all(|pair| pair[0].java < pair[1].java));
        for row in ROWS {
            let setting = settings()
                .iter()
                .find(|setting| setting.name == row.java)
                .unwrap_or_else(|| panic!("{}", row.java));
            assert!(
                !matches!(setting.support, Support::Refused(_)),
                "{}",
                row.java
            );
        }
    }

    #[test]
    fn names_and_units_are_converted() {
        for (java, value, rdkafka) in [
            ("acks", "all", "acks=all"),
            (
                "buffer.memory",
                "33554433",
                "queue.buffering.max.kbytes=32769 queue.buffering.max.messages=0",
            ),
            ("delivery.timeout.ms", "120000", "message.timeout.ms=120000"),
            ("max.request.size", "1048576", "message.max.bytes=1048576"),
            (
                "metadata.max.age.ms",
                "300000",
                "topic.metadata.refresh.interval.ms=300000",
            ),
            (
                "metadata.recovery.strategy",
                "REBOOTSTRAP",
                "metadata.recovery.strategy=rebootstrap",
            ),
            (
                "request.timeout.ms",
                "30000",
                "request.timeout.ms=30000 socket.timeout.ms=30000",
            ),
            ("send.buffer.bytes", "-1", "socket.send.buffer.bytes=0"),
            ("partitioner.ignore.keys", "false", ""),
            ("max.block.ms", "60000", ""),
            ("linger.ms", "0.5", "linger.ms=0.5"),
            ("connections.max.idle.ms", "0", "connections.max.idle.ms=0"),
            ("request.timeout.ms", "600000", "request.timeout.ms=600000"),
            ("sasl.kerberos.kinit.cmd", "true", ""),
        ] {
            assert_eq!(translated(&[(java, value)]).join(" "), rdkafka, "{java}");
        }
        let both = translated(&[
            ("request.timeout.ms", "30000"),
            ("socket.timeout.ms", "500"),
        ]);
        assert_eq!(both, ["request.timeout.ms=30000", "socket.timeout.ms=500"]);
    }

    #[test]
    fn properties_without_a_counterpart_are_rejected() {
        let finding_for = |key, value| {
            validate(key, value).map(|finding| {
                (
                    finding.about_value,
                    format!("{} | {}", finding.message, finding.hint),
                )
            })
        };
        assert_eq!(finding_for("linger.ms", "5"), None);
        let no_counterpart = finding_for("metadata.max.idle.ms", "300000").unwrap();
        assert_eq!(
            (no_counterpart.0, &no_counterpart.1[..56]),
            (
                false,
                "librdkafka has no equivalent of `metadata.max.idle.ms` |"
            )
        );
        let out_of_bounds = finding_for("socket.connection.setup.timeout.ms", "500").unwrap();
        assert!(
            out_of_bounds.0 && out_of_bounds.1.contains("it accepts 1000 to 2147483647"),
            "{}",
            out_of_bounds.1
        );
        assert!(
            finding_for("partitioner.ignore.keys", "true")
                .unwrap()
                .1
                .contains("it accepts false only")
        );
        assert!(finding_for("compression.type", "zstd").is_none());
    }
}
