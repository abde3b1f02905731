//! The plan's list of producer properties must agree with the producer on which properties take
//! effect.

use std::collections::BTreeMap;

use chaos_kafka::core::config::ProducerConfig;
use chaos_plan::producer_config::{Support, Value, settings};

/// A value of this type that passes the plan's validation.
fn sample(value: Value) -> String {
    match value {
        Value::Whole { min, max } | Value::WholeOr { min, max, .. } => {
            200_000_i64.clamp(min, max).to_string()
        }
        Value::Number => "0.5".to_owned(),
        Value::Truth => "true".to_owned(),
        Value::Word { words, .. } => words[0].to_owned(),
        Value::Text => "text".to_owned(),
    }
}

#[test]
fn only_honoured_properties_have_an_effect() {
    for setting in settings() {
        let value = sample(setting.value);
        // With idempotence off, the other properties do not constrain each other.
        let pairs = [
            ("enable.idempotence", "false"),
            (setting.name, value.as_str()),
        ];
        let given: BTreeMap<String, String> = pairs
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect();
        let read = ProducerConfig::from_properties(&given);
        if setting.name == "transactional.id" {
            assert!(
                read.is_err() && matches!(setting.support, Support::Refused(_)),
                "never ignored in silence"
            );
            continue;
        }
        let config = read.unwrap_or_else(|error| panic!("{} = {value}: {error}", setting.name));
        let is_honoured = setting.support == Support::Honoured;
        assert_eq!(config.unused.is_empty(), is_honoured, "{}", setting.name);
    }
}
