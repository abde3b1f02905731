//! What to write instead of a key or a metric that plans do not have: a word of another tool, a
//! Kafka property outside `config`, or a key of a neighbouring table. Pure.

mod keys;
pub(super) mod metrics;

use toml::de::DeValue;

use chaos_config::grammar::Kind;
use chaos_config::grammar::problem::nearest;
use chaos_config::grammar::raw::{Correction, Guess};
use chaos_config::properties::names::{Owner, letters, property_spelt};
use chaos_config::properties::{Scope, is_security};
use chaos_model::{EngineKind, secret, units};

/// A hint repeats no longer value.
const VALUE_BYTES_MAX: usize = 200;

pub(super) fn correct(guess: Guess<'_>) -> Option<Correction> {
    let name = letters(guess.name);
    let has = |list: &str, word: &str| list.split_whitespace().any(|known| known == word);
    let row = keys::ROWS
        .iter()
        .find(|row| has(row.tables, guess.table.id) && has(row.names, &name));
    if let Some(row) = row {
        return Some(Correction {
            hint: filled(row.hint, guess),
            meant: guess.table.key(row.meant).map(|key| key.name),
        });
    }
    let hint = as_property(guess).or_else(|| in_nested_table(guess))?;
    Some(Correction { hint, meant: None })
}

fn as_property(guess: Guess<'_>) -> Option<String> {
    let table_owner = match guess.table.id {
        "producers" => Some(Owner::Producer),
        "consumers" | "consumer-groups" => Some(Owner::Consumer),
        "topic" | "create-topic" | "recreate-topic" => Some(Owner::Topic),
        "cluster" => Some(Owner::Broker),
        "plan" => None,
        _ => return None,
    };
    let name = property_spelt(guess.name)?;
    if is_security(name) || secret::is_secret(name) {
        return Some(
            "configure TLS and SASL with `[cluster.security]`, or with --command-config for an \
             existing cluster"
                .to_owned(),
        );
    }
    let owner = table_owner
        .filter(|owner| owner.has(name))
        .or(Owner::of(name))?;
    let scope = match owner {
        Owner::Producer => Scope::Producer(EngineKind::Native),
        Owner::Consumer => Scope::Consumer(EngineKind::Java),
        Owner::Broker => Scope::Broker,
        Owner::Topic | Owner::Admin => Scope::Topic,
    };
    if let Some(reason) = scope.set_by_run(name) {
        return Some(format!("remove it: {reason}"));
    }
    let value = guess.value.and_then(scalar);
    let value = value.as_deref().unwrap_or("VALUE");
    let line = format!("`config = {{ \"{name}\" = {value} }}`");
    Some(if Some(owner) == table_owner {
        format!("it is {}; write {line}", owner.property())
    } else {
        let section = owner.section()?;
        format!("it is {}; write {line} in {section}", owner.property())
    })
}

/// A similar key of the table itself is more likely meant.
fn in_nested_table(guess: Guess<'_>) -> Option<String> {
    if guess.table.id == "step" || nearest(guess.name, &guess.table.names()).is_some() {
        return None;
    }
    for key in guess.table.keys {
        let (Kind::Table(nested) | Kind::Tables(nested)) = key.kind else {
            continue;
        };
        let Some(rule) = nested.key(guess.name) else {
            continue;
        };
        return Some(if key.example.starts_with('[') {
            format!(
                "it belongs under `{}`, as in `{}`",
                key.example, rule.example
            )
        } else {
            format!(
                "it belongs in `{0}`, as in `{0} = {{ {1} }}`",
                key.name, rule.example
            )
        });
    }
    None
}

/// A string, number or boolean as TOML.
fn scalar(value: &DeValue<'_>) -> Option<String> {
    let text = match value {
        DeValue::String(text) => toml::Value::from(secret::mask_text(text)).to_string(),
        DeValue::Integer(number) => number.to_string(),
        DeValue::Float(number) => number.to_string(),
        DeValue::Boolean(flag) => flag.to_string(),
        _ => return None,
    };
    (text.len() <= VALUE_BYTES_MAX).then_some(text)
}

/// A row's hint with the user's value in each placeholder, or with an example if it does not fit.
fn filled(hint: &str, guess: Guess<'_>) -> String {
    let number = guess
        .value
        .and_then(DeValue::as_integer)
        .map(ToString::to_string);
    let text = guess.value.and_then(DeValue::as_str);
    let quoted = guess.value.filter(|value| value.is_str()).and_then(scalar);
    let with_unit = |unit: &str, is_valid: fn(&str) -> bool| match &number {
        Some(number) => Some(format!("\"{number}{unit}\"")),
        None => quoted.clone().filter(|_| text.is_some_and(is_valid)),
    };
    let is_duration: fn(&str) -> bool = |text| units::duration(text).is_ok();
    let time_unit = if letters(guess.name).ends_with("ms") {
        "ms"
    } else {
        "s"
    };
    let target = ["broker", "node", "member"].into_iter().find_map(|key| {
        let value = scalar(guess.entries.get(key)?.get_ref())?;
        Some(format!("{key} = {value}"))
    });
    let mut hint = hint.to_owned();
    for (placeholder, value, example) in [
        ("$count", number.clone(), "3"),
        ("$text", quoted.clone(), "\"...\""),
        ("$time", with_unit(time_unit, is_duration), "\"10s\""),
        ("$delay", with_unit("ms", is_duration), "\"100ms\""),
        (
            "$size",
            with_unit(" B", |text| units::size(text).is_ok()),
            "\"1 KiB\"",
        ),
        (
            "$rate",
            with_unit("/s", |text| units::rate(text).is_ok()),
            "\"100/s\"",
        ),
        ("$target", target, "broker = 1"),
    ] {
        hint = hint.replace(placeholder, value.as_deref().unwrap_or(example));
    }
    hint
}
