//! The names under which results store librdkafka's errors.
//!
//! They are in a table, because a result must not change when the Rust binding renames a variant.

use std::collections::HashMap;
use std::sync::LazyLock;

use rdkafka::types::RDKafkaErrorCode;

static NAMES: LazyLock<HashMap<i32, &str>> = LazyLock::new(|| {
    let row = |line: &'static str| {
        let (number, name) = line.split_once('\t')?;
        Some((number.parse().ok()?, name))
    };
    let lines = include_str!("librdkafka_errors.tsv").lines();
    lines
        .map(|line| row(line).expect("a test reads it"))
        .collect()
});

/// Such as `MessageTimedOut`.
pub fn error_name(code: RDKafkaErrorCode) -> String {
    let number = code as i32;
    match NAMES.get(&number) {
        Some(name) => (*name).to_owned(),
        None => format!("unknown({number})"),
    }
}

#[cfg(test)]
mod tests {
    use rdkafka::types::RDKafkaRespErr;

    use super::*;

    /// Earlier releases stored the names of these variants.
    #[test]
    fn every_error_has_the_name_that_stored_results_have() {
        let errors = (-200..200).filter_map(|number| RDKafkaRespErr::try_from(number).ok());
        let codes = Vec::from_iter(errors.map(RDKafkaErrorCode::from));
        assert!(codes.len() > 150, "{}", codes.len());
        for code in codes {
            assert_eq!(error_name(code), format!("{code:?}"));
        }
    }
}
