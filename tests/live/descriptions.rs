//! The analysis must not depend on the text that describes steps.

use serde_json::Value;

use crate::results::Results;

/// The fields of `run.json` that repeat the descriptions.
const LABELS: [&str; 5] = ["name", "target", "detail", "explanation", "in_words"];

/// Replays the run with "x" for every description of a step.
pub(crate) fn assert_ignored(results: &Results) {
    let events = std::fs::read_to_string(results.folder.join("facts.jsonl")).unwrap();
    let blank = |line: &str| {
        if !line.contains(r#""fact":"step_"#) {
            return format!("{line}\n");
        }
        let mut event: Value = serde_json::from_str(line).unwrap();
        for (_, text) in event
            .as_object_mut()
            .unwrap()
            .iter_mut()
            .filter(|(field, _)| LABELS.contains(&field.as_str()))
        {
            *text = "x".into();
        }
        format!("{event}\n")
    };
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(
        folder.path().join("facts.jsonl"),
        events.lines().map(blank).collect::<String>(),
    )
    .unwrap();
    let output = std::process::Command::new(env!("CARGO_BIN_EXE_chaos"))
        .args(["report", "--json"])
        .arg(folder.path())
        .output()
        .unwrap();
    let replayed: Value = serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|error| panic!("{error}: {output:?}"));
    assert_eq!(replayed["steps"][0]["target"], "x");
    for section in [
        "verdict",
        "reason_codes",
        "incidents",
        "steps",
        "growth",
        "expectations",
        "consumer_groups",
    ] {
        assert!(!replayed[section].is_null(), "{section}");
        assert_eq!(
            without_labels(&replayed[section]),
            without_labels(&results.run[section]),
            "{section}"
        );
    }
}

fn without_labels(value: &Value) -> Value {
    match value {
        Value::Array(items) => items.iter().map(without_labels).collect(),
        Value::Object(fields) => {
            let kept = fields
                .iter()
                .filter(|(field, _)| !LABELS.contains(&field.as_str()));
            Value::Object(
                kept.map(|(field, value)| (field.clone(), without_labels(value)))
                    .collect(),
            )
        }
        _ => value.clone(),
    }
}
