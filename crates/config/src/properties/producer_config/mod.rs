//! Validates producer properties under their Java names: which exist, which values they accept, and
//! which are supported. Pure.
//!
//! The plan check reports the findings, so the clients can convert the values without error
//! messages of their own.

mod keys;
pub mod librdkafka;
pub mod librdkafka_names;
mod reasons;

use std::collections::BTreeMap;
use std::sync::LazyLock;

pub use reasons::reason;

use super::names::{self, Owner};
use super::without_unit;
use crate::grammar::problem::Severity;
use chaos_model::EngineKind;
use chaos_model::secret::holds_secret;

/// The level of support for a property.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Support {
    /// The native producer behaves like the Java producer.
    Honoured,
    /// A Java property that the native producer ignores.
    NotYet {
        /// The value that matches the native producer's behaviour. Setting it causes no warning.
        like: Option<&'static str>,
    },
    /// It cannot be set as a property. The text explains what to use instead.
    Refused(&'static str),
    /// Not a property of the Java producer.
    Unknown,
}

/// The values that a property accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Value {
    /// An integer within bounds.
    Whole {
        /// The minimum, inclusive.
        min: i64,
        /// The maximum, inclusive.
        max: i64,
    },
    /// An integer within bounds, or one special value.
    WholeOr {
        /// The special value.
        also: i64,
        /// The minimum, inclusive.
        min: i64,
        /// The maximum, inclusive.
        max: i64,
    },
    /// A floating-point number.
    Number,
    /// `true` or `false`.
    Truth,
    /// One of a fixed set of strings.
    Word {
        /// The accepted strings.
        words: &'static [&'static str],
        /// Whether they are case-insensitive.
        any_case: bool,
    },
    /// Any string.
    Text,
}

/// The definition of a producer property.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Setting {
    /// Its name.
    pub name: &'static str,
    /// The values that it accepts.
    pub value: Value,
    /// Its level of support.
    pub support: Support,
}

/// A problem with one property of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The property's name.
    pub key: String,
    /// Whether the caret belongs under the value rather than under the name.
    pub about_value: bool,
    /// Whether it is an error or a warning.
    pub severity: Severity,
    /// A description of the problem.
    pub message: String,
    /// Advice on how to fix it.
    pub hint: String,
}

/// All properties of a producer, sorted by name.
#[must_use]
pub fn settings() -> &'static [Setting] {
    static OF_PRODUCER: LazyLock<Vec<Setting>> = LazyLock::new(|| {
        keys::SETTINGS
            .iter()
            .filter(|setting| setting.name != chaos_common::ids::DNS_CACHE_TTL)
            .copied()
            .collect()
    });
    &OF_PRODUCER
}

/// The same, and the one that a group's producers share.
pub fn group_settings() -> &'static [Setting] {
    keys::SETTINGS
}

/// The property of this name.
pub fn setting(name: &str) -> Option<&'static Setting> {
    keys::SETTINGS
        .binary_search_by(|setting| setting.name.cmp(name))
        .ok()
        .and_then(|index| keys::SETTINGS.get(index))
}

/// Whether the Java producer or librdkafka has a property of this name.
pub fn exists(name: &str) -> bool {
    setting(name).is_some() || librdkafka_names::all().any(|known| known == name)
}

/// The level of support for the property with this name.
pub(crate) fn classify(name: &str) -> Support {
    setting(name).map_or(Support::Unknown, |setting| setting.support)
}

/// Checks a group's properties for this engine: each one alone, then their combinations.
pub fn examine(config: &BTreeMap<String, String>, engine: EngineKind) -> Vec<Finding> {
    let mut findings: Vec<Finding> = config
        .iter()
        .filter_map(|(key, value)| validate_one(key, value, engine))
        .collect();
    // librdkafka has no such rule.
    if engine != EngineKind::Librdkafka {
        findings.extend(delivery_timeout_too_short(config));
    }
    findings.extend(idempotence_conflicts(config, engine));
    findings.extend(zstd_not_built_in(config, engine));
    for delay in [
        "retry.backoff",
        "reconnect.backoff",
        "socket.connection.setup.timeout",
    ] {
        findings.extend(initial_above_max(
            config,
            &format!("{delay}.ms"),
            &format!("{delay}.max.ms"),
        ));
    }
    findings
}

/// An enumerated value in the letter case that the clients expect. Other values are unchanged.
pub(super) fn respelled(name: &str, value: String) -> String {
    let words = match setting(name).map(|setting| setting.value) {
        Some(Value::Word {
            words,
            any_case: false,
        }) => words,
        _ => &[],
    };
    words
        .iter()
        .find(|word| word.eq_ignore_ascii_case(&value))
        .map_or(value, |word| (*word).to_owned())
}

pub(super) fn unavailable(key: &str, engine: EngineKind) -> Option<Finding> {
    let (message, hint) = if exists(key) {
        if engine == EngineKind::Librdkafka {
            return librdkafka::unavailable(key);
        }
        if setting(key).is_some() {
            return None;
        }
        (
            format!("the {} engine has no property `{key}`", engine.name()),
            "remove it, or set `engine = \"librdkafka\"`".to_owned(),
        )
    } else if Owner::Producer.has(key) {
        // Only librdkafka's security settings are left.
        (
            format!("`{key}` cannot be set here"),
            "use `[cluster.security]`".to_owned(),
        )
    } else if let Some(owner) = Owner::of(key) {
        (
            format!("`{key}` is {}, which producers lack", owner.property()),
            owner.where_to_set(),
        )
    } else {
        let known: Vec<&str> = keys::SETTINGS
            .iter()
            .map(|setting| setting.name)
            .chain(librdkafka_names::all())
            .collect();
        let hint = match names::meant(key, &known) {
            Some(near) => format!("did you mean `{near}`?"),
            None => "use the Java producer's property names, such as `linger.ms`".to_owned(),
        };
        (format!("unknown producer property `{key}`"), hint)
    };
    Some(about_key(key, Severity::Error, message, hint))
}

pub(super) fn validate_one(key: &str, value: &str, engine: EngineKind) -> Option<Finding> {
    let support = if holds_secret(key) {
        keys::SECRET
    } else {
        classify(key)
    };
    if let Support::Refused(instead) = support {
        return Some(about_key(
            key,
            Severity::Error,
            format!("`{key}` cannot be set here"),
            instead.to_owned(),
        ));
    }
    if let Some(finding) = unavailable(key, engine) {
        return Some(finding);
    }
    if engine == EngineKind::Librdkafka {
        return librdkafka::validate(key, value);
    }
    let setting = setting(key)?;
    if let Some(finding) = invalid_value(setting, value) {
        return Some(finding);
    }
    match setting.support {
        Support::NotYet { like }
            if engine == EngineKind::Native
                && like.is_none_or(|like| !like.eq_ignore_ascii_case(value.trim())) =>
        {
            let hint = match like {
                Some(like) => format!("the producer behaves as if the value were \"{like}\""),
                None => "remove the property; it has no effect".to_owned(),
            };
            let message = format!("the native producer ignores `{key}`: it {}", reason(key));
            Some(about_key(key, Severity::Warning, message, hint))
        }
        _ => None,
    }
}

fn invalid_value(setting: &Setting, value: &str) -> Option<Finding> {
    let value = value.trim();
    let bounds = "the Java producer has the same limits".to_owned();
    let (requirement, hint) = match setting.value {
        Value::Whole { min, max } => match value.parse::<i64>() {
            Ok(number) if (min..=max).contains(&number) => return None,
            Ok(_) if max == i64::MAX => (format!("must be at least {min}"), bounds),
            Ok(_) => (format!("must be between {min} and {max}"), bounds),
            Err(_) => (
                "must be an integer".to_owned(),
                without_unit(setting.name, value),
            ),
        },
        Value::WholeOr { also, min, max } => match value.parse::<i64>() {
            Ok(number) if number == also || (min..=max).contains(&number) => return None,
            _ => (format!("must be {also} or between {min} and {max}"), bounds),
        },
        Value::Number if value.parse::<f64>().is_ok() => return None,
        Value::Number => ("must be a number".to_owned(), "for example 0.8".to_owned()),
        Value::Truth
            if value.eq_ignore_ascii_case("true") || value.eq_ignore_ascii_case("false") =>
        {
            return None;
        }
        Value::Truth => (
            "must be a boolean".to_owned(),
            "use true or false".to_owned(),
        ),
        Value::Word { words, any_case }
            if words
                .iter()
                .any(|word| *word == value || (any_case && word.eq_ignore_ascii_case(value))) =>
        {
            return None;
        }
        Value::Word { words, .. } => (
            format!("must be one of {}", words.join(", ")),
            format!("for example \"{}\"", words.first().unwrap_or(&"")),
        ),
        Value::Text => return None,
    };
    let message = format!("`{}` {requirement}", setting.name);
    Some(about_value(setting.name, Severity::Error, message, hint))
}

fn number(config: &BTreeMap<String, String>, key: &str) -> Option<i64> {
    config.get(key)?.trim().parse().ok()
}

/// Java rejects this too if `delivery.timeout.ms` is set explicitly. Otherwise it raises the
/// default.
fn delivery_timeout_too_short(config: &BTreeMap<String, String>) -> Option<Finding> {
    let delivery = number(config, "delivery.timeout.ms")?;
    let linger = number(config, "linger.ms").unwrap_or(5);
    let request = number(config, "request.timeout.ms").unwrap_or(30_000);
    let minimum = linger.saturating_add(request).min(i64::from(i32::MAX));
    let message = format!(
        "`delivery.timeout.ms` is less than `linger.ms` + `request.timeout.ms` = {linger} + \
         {request}"
    );
    let hint = format!("raise it to at least {minimum}, or lower `request.timeout.ms`");
    (delivery >= 0 && delivery < minimum)
        .then(|| about_value("delivery.timeout.ms", Severity::Error, message, hint))
}

/// As in Java, `acks` and `retries` conflict only with explicit idempotence, but the in-flight
/// limit also applies by default.
fn idempotence_conflicts(config: &BTreeMap<String, String>, engine: EngineKind) -> Vec<Finding> {
    let explicit = config
        .get("enable.idempotence")
        .map(|explicit| explicit.trim().to_ascii_lowercase());
    let is_requested = explicit.as_deref() == Some("true");
    // librdkafka has it off by default.
    let off =
        explicit.as_deref() == Some("false") || engine == EngineKind::Librdkafka && !is_requested;
    let error = |key: &str, message, hint: &str| {
        about_value(key, Severity::Error, message, hint.to_owned())
    };
    let mut findings = Vec::new();
    if let Some(acks) = config
        .get("acks")
        .map(|acks| acks.trim())
        .filter(|acks| is_requested && matches!(*acks, "0" | "1"))
    {
        let message = format!("`enable.idempotence` = true requires `acks` = \"all\", not {acks}");
        findings.push(error(
            "acks",
            message,
            "set `acks` = \"all\", or remove `enable.idempotence`",
        ));
    }
    if is_requested && number(config, "retries") == Some(0) {
        let message = "`enable.idempotence` = true requires `retries` greater than 0".to_owned();
        findings.push(error(
            "retries",
            message,
            "remove `retries` or `enable.idempotence`",
        ));
    }
    const IN_FLIGHT: &str = "max.in.flight.requests.per.connection";
    if let Some(in_flight) = number(config, IN_FLIGHT).filter(|in_flight| !off && *in_flight > 5) {
        let message = format!(
            "idempotence (enabled by default) allows at most 5 in-flight requests, not {in_flight}"
        );
        findings.push(error(
            IN_FLIGHT,
            message,
            "use 5 or fewer, or set `enable.idempotence` = false",
        ));
    }
    findings
}

/// The codec is C code, and not part of every build.
fn zstd_not_built_in(config: &BTreeMap<String, String>, engine: EngineKind) -> Option<Finding> {
    let is_missing = engine == EngineKind::Native
        && !cfg!(feature = "zstd")
        && config.get("compression.type")?.trim() == "zstd";
    let message = "this build does not include zstd compression";
    let hint = "use gzip, snappy or lz4, or build with `cargo build --release --features zstd`";
    is_missing.then(|| {
        about_value(
            "compression.type",
            Severity::Error,
            message.to_owned(),
            hint.to_owned(),
        )
    })
}

/// An initial delay above its maximum. Java warns, and uses the maximum.
fn initial_above_max(
    config: &BTreeMap<String, String>,
    first: &str,
    ceiling: &str,
) -> Option<Finding> {
    let low = number(config, first)?;
    let high = number(config, ceiling)?;
    let message = format!(
        "`{first}` = {low} exceeds `{ceiling}` = {high}, so the maximum applies from the first \
         attempt"
    );
    let hint = format!("raise `{ceiling}`, or lower `{first}`");
    (low > high).then(|| about_value(first, Severity::Warning, message, hint))
}

fn about_value(key: &str, severity: Severity, message: String, hint: String) -> Finding {
    Finding {
        key: key.to_owned(),
        about_value: true,
        severity,
        message,
        hint,
    }
}

fn about_key(key: &str, severity: Severity, message: String, hint: String) -> Finding {
    Finding {
        key: key.to_owned(),
        about_value: false,
        severity,
        message,
        hint,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_model::secret::is_secret;

    #[test]
    fn exactly_the_properties_that_hold_secrets_are_masked() {
        for setting in settings() {
            assert_eq!(
                is_secret(setting.name),
                holds_secret(setting.name),
                "{}",
                setting.name
            );
        }
    }

    fn messages(pairs: &[(&str, &str)]) -> Vec<String> {
        let config = pairs
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect();
        let line = |finding: Finding| {
            format!(
                "{:?}: {} | {}",
                finding.severity, finding.message, finding.hint
            )
        };
        examine(&config, EngineKind::Native)
            .into_iter()
            .map(line)
            .collect()
    }

    #[test]
    fn settings_are_sorted_and_unique() {
        assert!(
            keys::SETTINGS
                .windows(2)
                .all(|pair| pair[0].name < pair[1].name)
        );
    }

    #[test]
    fn names_fall_into_four_classes() {
        assert_eq!(classify("linger.ms"), Support::Honoured);
        assert_eq!(
            classify("compression.lz4.level"),
            Support::NotYet { like: Some("9") }
        );
        assert!(matches!(classify("bootstrap.servers"), Support::Refused(_)));
        assert_eq!(classify("lingr.ms"), Support::Unknown);
    }

    #[test]
    fn what_the_native_producer_does_anyway_needs_no_warning() {
        for (key, value) in [
            ("enable.metrics.push", "false"),
            ("compression.type", "none"),
            ("acks", "-1"),
            ("security.protocol", "plaintext"),
        ] {
            assert!(messages(&[(key, value)]).is_empty(), "{key}");
        }
        insta::assert_snapshot!(messages(
            &[
                ("enable.metrics.push", "true"),
                ("client.dns.lookup", "resolve_canonical_bootstrap_servers_only"),
                ("sasl.mechanism", "PLAIN")
            ]
        ).join("\n"), @r#"
        Warning: the native producer ignores `client.dns.lookup`: it tries a host's addresses in turn and does not resolve canonical names | the producer behaves as if the value were "use_all_dns_ips"
        Warning: the native producer ignores `enable.metrics.push`: it does not push client metrics to brokers (KIP-714) | the producer behaves as if the value were "false"
        Warning: the native producer ignores `sasl.mechanism`: it uses the SASL settings in `[cluster.security]` | remove the property; it has no effect
        "#);
    }

    #[test]
    fn wrong_values_are_named() {
        let pairs = [
            ("linger.ms", "-1"),
            ("request.timeout.ms", "30s"),
            ("acks", "2"),
            ("partitioner.ignore.keys", "yes"),
            ("sasl.login.refresh.window.factor", "wide"),
            ("compression.gzip.level", "0"),
            ("sasl.login.refresh.buffer.seconds", "4000"),
            ("metdata.max.age.ms", "1"),
            ("zzz", "1"),
            ("client.id", "me"),
        ];
        insta::assert_snapshot!(messages(&pairs).join("\n"), @r#"
        Error: `acks` must be one of all, -1, 0, 1 | for example "all"
        Error: `client.id` cannot be set here | client IDs are derived from the group name: NAME-0, NAME-1 and so on
        Error: `compression.gzip.level` must be -1 or between 1 and 9 | the Java producer has the same limits
        Error: `linger.ms` must be at least 0 | the Java producer has the same limits
        Error: unknown producer property `metdata.max.age.ms` | did you mean `metadata.max.age.ms`?
        Error: `partitioner.ignore.keys` must be a boolean | use true or false
        Error: `request.timeout.ms` must be an integer | write the number without a unit: `"request.timeout.ms" = 30000`
        Error: `sasl.login.refresh.buffer.seconds` must be between 0 and 3600 | the Java producer has the same limits
        Error: `sasl.login.refresh.window.factor` must be a number | for example 0.8
        Error: unknown producer property `zzz` | use the Java producer's property names, such as `linger.ms`
        "#);
    }

    #[test]
    fn idempotence_must_be_possible() {
        for fits in [
            vec![("acks", "1")],
            vec![("retries", "0")],
            vec![
                ("max.in.flight.requests.per.connection", "6"),
                ("enable.idempotence", "false"),
            ],
        ] {
            assert!(messages(&fits).is_empty(), "{fits:?}");
        }
        let all = [
            ("enable.idempotence", "true"),
            ("acks", "1"),
            ("retries", "0"),
            ("max.in.flight.requests.per.connection", "6"),
        ];
        insta::assert_snapshot!(messages(&all).join("\n"), @r#"
        Error: `enable.idempotence` = true requires `acks` = "all", not 1 | set `acks` = "all", or remove `enable.idempotence`
        Error: `enable.idempotence` = true requires `retries` greater than 0 | remove `retries` or `enable.idempotence`
        Error: idempotence (enabled by default) allows at most 5 in-flight requests, not 6 | use 5 or fewer, or set `enable.idempotence` = false
        "#);
        insta::assert_snapshot!(messages(&[("transactional.id", "t-1")]).join("\n"), @r#"
        Error: `transactional.id` cannot be set here | use `transaction = {}` with the librdkafka or java engine
        "#);
    }

    #[test]
    fn zstd_needs_a_build_that_has_it() {
        let found = messages(&[("compression.type", "zstd")]);
        assert_eq!(found.is_empty(), cfg!(feature = "zstd"), "{found:?}");
        assert!(
            messages(&[
                ("compression.type", "lz4"),
                ("compression.lz4.level", "9"),
                ("compression.gzip.level", "-1")
            ])
            .is_empty()
        );
        let java = BTreeMap::from([("compression.type".to_owned(), "zstd".to_owned())]);
        assert!(examine(&java, EngineKind::Java).is_empty());
    }

    #[test]
    fn every_property_without_effect_has_its_reason() {
        let without: Vec<_> = keys::SETTINGS
            .iter()
            .filter(|setting| matches!(setting.support, Support::NotYet { .. }))
            .collect();
        assert!(
            without
                .iter()
                .all(|setting| reason(setting.name) != "does not implement this property")
        );
    }

    #[test]
    fn values_must_fit_each_other() {
        assert!(messages(&[("delivery.timeout.ms", "30005")]).is_empty());
        insta::assert_snapshot!(messages(&[("delivery.timeout.ms", "30004")]).join("\n"), @r#"
        Error: `delivery.timeout.ms` is less than `linger.ms` + `request.timeout.ms` = 5 + 30000 | raise it to at least 30005, or lower `request.timeout.ms`
        "#);
        assert!(
            messages(&[("request.timeout.ms", "200000")]).is_empty(),
            "without delivery.timeout.ms Java raises its default"
        );
        insta::assert_snapshot!(messages(
            &[("retry.backoff.ms", "5000"), ("retry.backoff.max.ms", "1000")]
        ).join("\n"), @r#"
        Warning: `retry.backoff.ms` = 5000 exceeds `retry.backoff.max.ms` = 1000, so the maximum applies from the first attempt | raise `retry.backoff.max.ms`, or lower `retry.backoff.ms`
        "#);
    }
}
