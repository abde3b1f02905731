//! What must hold between the sentences, the counts and the formats of any run's result. It reads
//! only what `chaos report` writes.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;

/// A change can begin this long before a stall, or end this long after it.
const NEAR_MS: i64 = 5_000;

/// The ends of the names of fields that are lengths of time.
const DURATIONS: [&str; 10] = [
    "duration_ms",
    "outage_ms",
    "pause_ms",
    "rebalance_ms",
    "blocked_ms",
    "catch_up_ms",
    "for_ms",
    "took_ms",
    "cached_ms",
    "first_use_ms",
];

struct Outputs<'a> {
    run: &'a Value,
    summary: &'a str,
    /// The summary on one line.
    words: String,
    page: String,
    folder: &'a Path,
    violations: Vec<String>,
}

/// Every broken rule. `folder` has the run's page and `incidents.csv`.
pub(crate) fn violations(folder: &Path, run_json: &str, summary: &str) -> Vec<String> {
    let run: Value = serde_json::from_str(run_json).unwrap();
    let page = std::fs::read_to_string(folder.join("report.html")).unwrap();
    let words = Vec::from_iter(summary.split_whitespace()).join(" ");
    let mut outputs = Outputs {
        run: &run,
        summary,
        words,
        page,
        folder,
        violations: Vec::new(),
    };
    outputs.durations(&run, "run", false);
    for incident in list(&run["incidents"]) {
        outputs.incident(incident);
    }
    outputs.failures();
    for account in list(&run["accounts"]) {
        outputs.account(account);
    }
    outputs.problems();
    outputs.damage();
    outputs.applications();
    outputs.table();
    outputs.worst_clients();
    outputs.csv();
    outputs.violations
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// 0 if it is absent.
fn number(value: &Value) -> i64 {
    value.as_i64().unwrap_or(0)
}

fn seconds(ms: i64) -> String {
    format!("{}.{} s", (ms + 50) / 1_000, (ms + 50) % 1_000 / 100)
}

fn grouped(count: i64) -> String {
    if count < 1_000 {
        count.to_string()
    } else {
        format!("{},{:03}", grouped(count / 1_000), count % 1_000)
    }
}

impl Outputs<'_> {
    fn require(&mut self, holds: bool, rule: &str, evidence: impl std::fmt::Display) {
        if !holds {
            self.violations.push(format!("{rule}: {evidence}"));
        }
    }

    fn durations(&mut self, value: &Value, path: &str, is_duration: bool) {
        match value {
            Value::Number(_) => self.require(
                !is_duration || number(value) >= 0,
                "a duration is negative",
                path,
            ),
            Value::Array(items) => {
                for item in items {
                    self.durations(item, path, is_duration);
                }
            }
            Value::Object(fields) => {
                let ends_first = value["start_ms"]
                    .as_i64()
                    .zip(value["end_ms"].as_i64())
                    .is_some_and(|(start, end)| end < start);
                self.require(!ends_first, "an interval ends before it starts", path);
                for (name, field) in fields {
                    self.durations(
                        field,
                        &format!("{path}.{name}"),
                        is_duration || DURATIONS.iter().any(|end| name.ends_with(end)),
                    );
                }
            }
            _ => {}
        }
    }

    fn incident(&mut self, incident: &Value) {
        let name = &incident["name"];
        let parts = list(&incident["breakdown"]);
        let length_ms = number(&incident["longest_outage_ms"]);
        let claims_no_stall = incident["explanation"]
            .as_str()
            .unwrap()
            .starts_with("No producer stalled");
        self.require(
            !claims_no_stall || incident["stalled_pairs"] == 0,
            "an incident with stalled pairs denies them",
            name,
        );
        let start_ms = parts.first().map_or(0, |first| number(&first["start_ms"]));
        let follow = |at_ms: i64, part: &Value| {
            (part["start_ms"] == at_ms).then(|| at_ms + number(&part["duration_ms"]))
        };
        self.require(
            parts.iter().try_fold(start_ms, follow) == Some(start_ms + length_ms),
            "the breakdown is not the stall",
            name,
        );
        if parts.is_empty() {
            return;
        }
        self.require(
            parts.iter().any(|part| part["cause"] == incident["cause"]),
            "the cause has no part of the stall",
            name,
        );
        let others_ms: i64 = parts
            .iter()
            .filter(|part| part["cause"] != incident["cause"])
            .map(|part| number(&part["duration_ms"]))
            .sum();
        let has_length = incident["explanation"]
            .as_str()
            .unwrap()
            .contains(&seconds(length_ms));
        let needs_length =
            50 * others_ms < length_ms && length_ms >= 1_000 && incident["is_partial"] == false;
        self.require(
            has_length || !needs_length,
            "an outage with one cause has two lengths",
            &incident["explanation"],
        );
        for change in list(&incident["changes"]) {
            let is_in_force =
                change["kind"] == "config" || number(&change["end_ms"]) >= start_ms - NEAR_MS;
            let is_near =
                is_in_force && number(&change["start_ms"]) <= start_ms + length_ms + NEAR_MS;
            self.require(is_near, "a change is far from the stall", change);
        }
    }

    /// Every record has exactly one state.
    fn account(&mut self, account: &Value) {
        let records = &account["records"];
        if records.is_null() {
            return;
        }
        let states = [
            "processed",
            "set_aside",
            "waiting",
            "failed",
            "lost",
            "not_checked",
        ];
        let sum: i64 = states
            .iter()
            .map(|state| records[state].as_i64().unwrap())
            .sum();
        self.require(records["total"] == sum, "the states do not add up", account);
        let flows = list(&self.run["flows"])
            .iter()
            .filter(|flow| list(&flow["apps"]).contains(&account["client"]));
        let inputs = flows.map(|flow| number(&flow["inputs"])).max();
        self.require(
            Some(sum) >= inputs,
            "inputs of a flow have no state",
            account,
        );
        let is_exact = account["lost"]["is_exact"] == true;
        self.require(
            !is_exact || number(&records["lost"]) <= number(&account["lost"]["at_least"]),
            "lost records are not counted",
            account,
        );
    }

    fn failures(&mut self) {
        let run = self.run;
        let built_in = || {
            list(&run["groups"])
                .iter()
                .filter(|group| group["engine"] != "app")
        };
        let [failed, indeterminate] = ["failed", "indeterminate"].map(|key| {
            built_in()
                .map(|group| number(&group["totals"][key]))
                .sum::<i64>()
        });
        // A feeder without a problem is a detail.
        if failed > 0 || self.summary.contains("\nRecords  ") {
            let has_count = self
                .words
                .contains(&format!(" acknowledged, {} failed", grouped(failed)));
            self.require(has_count, "the summary lacks the failures", failed);
        }
        let problems = run["problems"].to_string();
        let has_errors =
            problems.contains(" failed with ") || problems.contains(" indeterminate with ");
        // A run that ends in its warm-up closes its producers while they wait for responses.
        let is_closed_early = run["ended_ms"].as_i64().is_some_and(|ms| ms < 0);
        self.require(
            has_errors || (failed == 0 && (indeterminate == 0 || is_closed_early)),
            "records failed without an error",
            failed + indeterminate,
        );
        for incident in list(&run["incidents"])
            .iter()
            .filter(|incident| incident["explanation"].to_string().contains("no failure"))
        {
            let group = list(&run["groups"])
                .iter()
                .find(|group| group["name"] == incident["group"]);
            self.require(
                group.is_none_or(|group| group["totals"]["failed"] == 0),
                "a sentence denies failures",
                &incident["explanation"],
            );
        }
    }

    fn problems(&mut self) {
        let run = self.run;
        let problems = list(&self.run["problems"]);
        let mut reasons = Vec::from_iter(
            problems
                .iter()
                .flat_map(|problem| list(&problem["reasons"]))
                .map(number),
        );
        reasons.sort_unstable();
        let has_each = reasons
            .into_iter()
            .eq((0..).take(list(&run["reasons"]).len()));
        self.require(
            has_each,
            "a reason for the verdict has no problem, or two",
            &run["reasons"],
        );
        let Some(first) = problems.first() else {
            return;
        };
        // It may begin a sentence.
        let effect = &first["effect"].as_str().unwrap()[1..];
        // Only an outage may follow a table that answers the plan's question.
        let rows = list(&run["by_setting"]["groups"]).len();
        let lines = if first["kind"] == "outage" {
            6 + rows + 1
        } else {
            6
        };
        let start = Vec::from_iter(
            self.summary
                .lines()
                .take(lines)
                .flat_map(str::split_whitespace),
        )
        .join(" ");
        let is_first = start.contains(&Vec::from_iter(effect.split_whitespace()).join(" "));
        self.require(
            is_first,
            "the summary does not begin with the worst problem",
            effect,
        );
        self.require(
            self.page.contains("<p class=\"worst\">"),
            "the page does not begin with the worst problem",
            effect,
        );
        let is_damaged = !list(&run["damage"]).is_empty();
        self.require(
            !is_damaged || problems.iter().any(|problem| problem["kind"] != "outage"),
            "damage is no problem",
            effect,
        );
    }

    fn damage(&mut self) {
        let run = self.run;
        let mut sums: BTreeMap<(&str, &str), i64> = BTreeMap::new();
        for damage in list(&run["damage"]) {
            *sums
                .entry((
                    damage["kind"].as_str().unwrap(),
                    damage["group"].as_str().unwrap_or(""),
                ))
                .or_default() += number(&damage["records"]);
            let has_count = damage["explanation"]
                .as_str()
                .unwrap()
                .starts_with(&format!("{} record", grouped(number(&damage["records"]))));
            self.require(
                has_count,
                "an explanation has another count",
                &damage["explanation"],
            );
        }
        let sum = |kind, client: &Value| {
            sums.get(&(kind, client["name"].as_str().unwrap()))
                .copied()
                .unwrap_or(0)
        };
        for group in list(&run["consumer_groups"])
            .iter()
            .filter(|group| group["engine"] != "app")
        {
            self.require(
                sum("skipped", group) == number(&group["skipped"]),
                "skipped records have two counts",
                &group["name"],
            );
        }
        if run["audit"]["lost_untold"] == 0 {
            for group in list(&run["audit"]["groups"]) {
                self.require(
                    sum("lost", group) == number(&group["lost"]),
                    "lost records have two counts",
                    &group["name"],
                );
            }
        }
        let first_line = self.summary.lines().next().unwrap();
        let words = Vec::from_iter(first_line.split(' '));
        let shown = words
            .windows(2)
            .filter(|pair| pair[1] == "records")
            .filter_map(|pair| pair[0].replace(',', "").parse::<i64>().ok());
        // Programs other than the plan's clients can write records too.
        let inputs = list(&run["flows"])
            .iter()
            .map(|flow| number(&flow["inputs"]));
        let records = inputs
            .chain([
                number(&run["totals"]["due"]),
                number(&run["audit"]["records"]),
            ])
            .max()
            .unwrap_or(0);
        self.require(
            shown.max() <= Some(records),
            "a count exceeds the number of records",
            first_line,
        );
    }

    fn applications(&mut self) {
        let run = self.run;
        for app in list(&run["apps"])
            .iter()
            .filter(|app| app["kind"] == "process")
        {
            let name = app["name"].as_str().unwrap();
            let longest_ms = number(&app["longest_outage_ms"]);
            let clients = list(&run["incidents"])
                .iter()
                .flat_map(|incident| list(&incident["clients"]));
            let shared = clients
                .filter(|client| client["name"] == name)
                .map(|client| &client["overlap"]["outage_ms"]);
            let outages = list(&app["incidents"])
                .iter()
                .map(|impact| &impact["longest_outage_ms"]);
            let mut lengths = outages
                .chain(
                    list(&app["stalls"])
                        .iter()
                        .map(|stall| &stall["duration_ms"]),
                )
                .chain(shared);
            let has_source =
                longest_ms == 0 || lengths.any(|ms| (number(ms) - longest_ms).abs() <= 1);
            self.require(
                has_source,
                "no incident or hang has the longest outage",
                format!("{name}, {longest_ms} ms"),
            );
            let row = self
                .summary
                .lines()
                .skip_while(|line| !line.starts_with("Application  "))
                .find(|line| line.starts_with(&format!("{name} ")));
            let has_length =
                row.is_none_or(|row| longest_ms == 0 || row.ends_with(&seconds(longest_ms)));
            self.require(
                has_length,
                "the table of applications has another outage",
                name,
            );
            let has_stalled = list(&app["incidents"])
                .iter()
                .any(|impact| number(&impact["longest_outage_ms"]) > longest_ms + 1);
            self.require(
                !has_stalled,
                "an incident is longer than the longest outage",
                name,
            );
        }
        for flow in list(&run["flows"])
            .iter()
            .filter(|flow| flow["summary"].to_string().contains("(lag)"))
        {
            let mut flow_apps = list(&run["apps"])
                .iter()
                .filter(|app| list(&flow["apps"]).contains(&app["name"]));
            self.require(
                flow_apps.all(|app| list(&app["stalls"]).is_empty()),
                "an application that hangs is said to lag",
                &flow["name"],
            );
        }
    }

    /// The lengths in the summary's table of incidents, each with the number of its incident.
    fn lengths(&self) -> Vec<(i64, String)> {
        let rows = self
            .summary
            .lines()
            .skip_while(|line| !(line.starts_with("Incident ") && line.contains("  Longest  ")))
            .skip(1);
        let length = |row: &str| {
            let cells = Vec::from_iter(
                row.split("  ")
                    .map(str::trim)
                    .filter(|cell| !cell.is_empty()),
            );
            Some((
                cells[0].split(' ').next()?.parse().ok()?,
                cells.get(2)?.trim_start_matches("> ").to_owned(),
            ))
        };
        rows.take_while(|line| !line.is_empty())
            .filter_map(length)
            .filter(|(_, length)| length.ends_with(" s"))
            .collect()
    }

    fn table(&mut self) {
        let run = self.run;
        for (position, length) in self.lengths() {
            let incident = &run["incidents"][usize::try_from(position - 1).unwrap()];
            let of_apps = list(&run["apps"])
                .iter()
                .flat_map(|app| list(&app["incidents"]))
                .filter(|impact| impact["incident"] == position);
            let of_groups = list(&incident["consumer_groups"])
                .iter()
                .map(|group| &group["longest_pause_ms"]);
            let mut known = of_apps
                .chain([incident])
                .chain(list(&incident["clients"]))
                .map(|impact| &impact["longest_outage_ms"])
                .chain(of_groups);
            self.require(
                known.any(|ms| seconds(number(ms)) == length),
                "run.json lacks a length of the summary",
                format!("{position}, {length}"),
            );
            self.require(
                self.page.contains(&format!("incident {position}, at ")),
                "the page lacks an incident of the summary",
                position,
            );
        }
    }

    /// An incident's own length is that of its worst affected client. A table that omits rows says
    /// so.
    fn worst_clients(&mut self) {
        let lengths = self.lengths();
        let is_complete = self.words.contains(" Stalled Longest ")
            && !self.words.contains(" more with --details, ");
        for incident in list(&self.run["incidents"])
            .iter()
            .filter(|incident| is_complete && incident["longest_outage_ms"] != 0)
        {
            let row = (
                number(&incident["incident"]),
                seconds(number(&incident["longest_outage_ms"])),
            );
            self.require(
                lengths.contains(&row),
                "the summary omits the worst affected client",
                &incident["name"],
            );
        }
    }

    fn csv(&mut self) {
        let mut reader = csv::Reader::from_path(self.folder.join("incidents.csv")).unwrap();
        let rows: Vec<BTreeMap<String, String>> =
            reader.deserialize().map(Result::unwrap).collect();
        let incidents = list(&self.run["incidents"]);
        self.require(
            rows.len() == incidents.len(),
            "incidents.csv has other incidents",
            rows.len(),
        );
        for (row, incident) in rows.iter().zip(incidents) {
            for column in [
                "incident",
                "start_ms",
                "cause",
                "stalled_pairs",
                "total_pairs",
                "never_recovered",
                "longest_outage_ms",
            ] {
                self.require(
                    row[column] == incident[column].to_string().trim_matches('"'),
                    "incidents.csv differs",
                    column,
                );
            }
        }
    }
}
