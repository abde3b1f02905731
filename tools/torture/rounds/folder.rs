//! Reads a run's folder after a round, and checks that its files are intact.

use std::fs;
use std::path::Path;

use serde_json::Value;

#[derive(Debug, Default)]
pub(crate) struct Folder {
    /// `facts.jsonl`.
    pub(crate) bytes: Vec<u8>,
    /// The number of its complete lines.
    pub(crate) events: usize,
    /// Whether they include the `run_ended` event.
    pub(crate) has_ended: bool,
    /// `run.json`.
    pub(crate) run: Vec<u8>,
    /// Its verdict, or `none` if the file is missing.
    pub(crate) verdict: String,
    pub(crate) reasons: Vec<String>,
    /// Whether `run.json` was written after the last event.
    pub(crate) is_complete: bool,
    /// Leftover `.part` files of unfinished atomic writes.
    pub(crate) parts: Vec<String>,
    pub(crate) problems: Vec<String>,
}

/// Reads a folder, which may not exist.
pub(crate) fn read(path: &Path) -> Folder {
    let mut folder = Folder {
        verdict: "none".to_owned(),
        ..Folder::default()
    };
    folder.bytes = fs::read(path.join("facts.jsonl")).unwrap_or_default();
    for line in folder
        .bytes
        .split_inclusive(|byte| *byte == b'\n')
        .filter(|line| line.ends_with(b"\n"))
    {
        folder.events += 1;
        match serde_json::from_slice::<Value>(line) {
            Ok(event) if event["fact"].is_string() && event["time_us"].is_i64() => {
                folder.has_ended |= event["fact"] == "run_ended";
            }
            Ok(_) => folder.problems.push(format!(
                "line {} of facts.jsonl is not an event",
                folder.events
            )),
            Err(error) => folder
                .problems
                .push(format!("line {} of facts.jsonl: {error}", folder.events)),
        }
    }
    if let Ok(run) = fs::read(path.join("run.json")) {
        match serde_json::from_slice::<Value>(&run) {
            Ok(json) => {
                folder.verdict = json["verdict"].as_str().unwrap_or("not told").to_owned();
                let reasons = json["reasons"].as_array().into_iter().flatten();
                folder.reasons = reasons
                    .filter_map(Value::as_str)
                    .map(str::to_owned)
                    .collect();
                folder.is_complete = folder.has_ended && !json["ended_at"].is_null();
            }
            Err(error) => folder.problems.push(format!("run.json: {error}")),
        }
        folder.run = run;
    }
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
    folder.parts = names.filter(|name| name.ends_with(".part")).collect();
    folder
}

#[cfg(test)]
mod tests {
    use super::*;

    const END: &str = "{\"time_us\":1,\"fact\":\"run_ended\"}\n";

    fn folder(events: &str, run: Option<&str>) -> Folder {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("facts.jsonl"), events).unwrap();
        if let Some(run) = run {
            fs::write(folder.path().join("run.json"), run).unwrap();
        }
        read(folder.path())
    }

    #[test]
    fn only_the_last_line_may_be_truncated() {
        let cut = folder(
            &format!("{END}{{\"time"),
            Some(r#"{"verdict":"PASS","ended_at":"now"}"#),
        );
        assert_eq!(
            (
                cut.events,
                cut.has_ended,
                cut.is_complete,
                cut.problems.len()
            ),
            (1, true, true, 0)
        );
        assert_eq!(folder(&format!("x\n{END}"), None).problems.len(), 1);
        assert_eq!(folder(END, Some("{")).problems.len(), 1);
        assert_eq!(read(Path::new("/nowhere")).verdict, "none");
    }
}
