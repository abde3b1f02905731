//! What must hold between the list of problems in `run.json` and each view of it.

use std::fs;

use chaos_report::junit::document;
use chaos_report::replay::Replay;
use serde_json::Value;

use crate::program::{chaos, text};

/// Markdown has a block for this many problems.
const MARKDOWN_BLOCKS: usize = 6;

/// The views of one run, as plain words.
pub(crate) struct Views {
    run: Value,
    pub(crate) summary: String,
    pub(crate) markdown: String,
    pub(crate) page: String,
    /// The texts of the cases that did not pass.
    pub(crate) junit: String,
    /// The JSON of a suite that has only this run. `None` without applications.
    pub(crate) scorecard: Option<Value>,
}

/// Without markup, capitals and line breaks.
fn words(text: &str) -> String {
    Vec::from_iter(
        text.replace(['`', '\\'], "")
            .to_lowercase()
            .split_whitespace(),
    )
    .join(" ")
}

/// The text of an HTML page's own markup.
fn visible(page: &str) -> String {
    let body = page
        .split("<script")
        .next()
        .unwrap()
        .split("</style>")
        .last()
        .unwrap();
    let text = String::from_iter(
        body.split('<')
            .map(|part| part.split_once('>').map_or(part, |(_, text)| text)),
    );
    text.replace("&quot;", "\"")
        .replace("&lt;", "<")
        .replace("&gt;", ">")
        .replace("&amp;", "&")
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

impl Views {
    /// The run's page has been written.
    pub(crate) fn of(replay: &Replay) -> Self {
        let json = replay.json().unwrap();
        let run: Value = serde_json::from_str(&json).unwrap();
        let xml = document([replay.suite().render()]);
        let junit = roxmltree::Document::parse(&xml).unwrap();
        let failures = junit
            .descendants()
            .filter(|node| node.has_tag_name("failure") || node.has_tag_name("error"));
        let has_apps = list(&run["apps"])
            .iter()
            .any(|app| app["kind"] == "process");
        Self {
            summary: words(&replay.text(false, false)),
            markdown: words(&replay.markdown()),
            page: words(&visible(
                &fs::read_to_string(replay.folder().join("report.html")).unwrap(),
            )),
            junit: words(&Vec::from_iter(failures.filter_map(|node| node.text())).join("\n")),
            scorecard: (has_apps && run["verdict"] != "INTERRUPTED").then(|| scorecard(&json)),
            run,
        }
    }

    pub(crate) fn problems(&self) -> &[Value] {
        list(&self.run["problems"])
    }

    /// Every broken rule.
    pub(crate) fn violations(&self) -> Vec<String> {
        let mut violations = Vec::new();
        let has_reasons = self
            .problems()
            .iter()
            .any(|problem| !list(&problem["reasons"]).is_empty());
        if has_reasons == (self.run["verdict"] == "PASS") || has_reasons == self.junit.is_empty() {
            violations.push(format!(
                "the verdict {} or JUnit does not follow from the problems",
                self.run["verdict"]
            ));
        }
        for (position, problem) in self.problems().iter().enumerate() {
            let effect = words(problem["effect"].as_str().unwrap());
            let mut require = |holds: bool, view: &str| {
                if !holds {
                    violations.push(format!("{view} lacks: {effect}"));
                }
            };
            require(
                position > 0 || self.summary.contains(&effect),
                "the summary",
            );
            require(
                position >= MARKDOWN_BLOCKS || self.markdown.contains(&effect),
                "Markdown",
            );
            require(self.page.contains(&effect), "the page");
            require(
                list(&problem["reasons"]).is_empty() || self.junit.contains(&effect),
                "JUnit",
            );
            let Some(records) = problem["records"]["at_least"].as_u64() else {
                continue;
            };
            require(
                effect
                    .split(' ')
                    .any(|word| word.replace(',', "") == records.to_string()),
                "its own count",
            );
            if let Some(scorecard) = &self.scorecard {
                require(
                    is_in_scorecard(problem, records, scorecard),
                    "the scorecard",
                );
            }
        }
        for account in list(&self.run["accounts"]) {
            violations.extend(self.account_violations(account));
        }
        violations
    }

    fn account_violations(&self, account: &Value) -> Vec<String> {
        let client = &account["client"];
        let mut violations = Vec::new();
        let apps = self
            .scorecard
            .iter()
            .flat_map(|scorecard| list(&scorecard["apps"]));
        for app in apps.filter(|app| app["name"] == *client) {
            let Value::Number(lost) = &account["lost"]["at_least"] else {
                panic!("{account}")
            };
            let is_unknown = lost.as_u64() == Some(0) && account["lost"]["is_exact"] == false;
            // A scorecard takes no 0 from an unreliable run.
            let is_left_out =
                app["lost"].is_null() && lost.as_u64() == Some(0) && self.run["verdict"] != "PASS";
            if !is_left_out && app["lost"].as_u64() != lost.as_u64().filter(|_| !is_unknown) {
                violations.push(format!(
                    "the scorecard has lost {} for {account}",
                    app["lost"]
                ));
            }
        }
        if account["to_check"].is_string() && account["lost"]["at_least"] == 0 {
            for (view, text) in [
                ("the summary", &self.summary),
                ("Markdown", &self.markdown),
                ("the page", &self.page),
            ] {
                if !text.contains("not checked") {
                    violations.push(format!("{view} does not say that {client} was not checked"));
                }
            }
        }
        violations
    }
}

/// A scorecard has only applications, and the producers that run behind the proxy.
fn is_in_scorecard(problem: &Value, records: u64, scorecard: &Value) -> bool {
    let [client] = list(&problem["clients"]) else {
        return true;
    };
    let Some(app) = list(&scorecard["apps"])
        .iter()
        .find(|app| app["name"] == *client)
    else {
        return true;
    };
    let is_same = |listed: &Value| {
        ["kind", "clients", "records"]
            .iter()
            .all(|key| listed[key] == problem[key])
    };
    let is_counted = problem["kind"] != "lost"
        || (app["lost"].as_u64() >= Some(records) && scorecard["verdict"] == "FAIL");
    is_counted && list(&scorecard["problems"]).iter().any(is_same)
}

fn scorecard(run_json: &str) -> Value {
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir(folder.path().join("run-1")).unwrap();
    fs::write(folder.path().join("run-1/run.json"), run_json).unwrap();
    let output = chaos(&["suite", "--json", "--report"])
        .arg(folder.path())
        .output()
        .unwrap();
    serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|error| panic!("{error}: {}", text(&output)))
}
