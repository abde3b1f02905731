//! Combines runs into a scorecard and decides its verdicts.
//!
//! An untrusted run contributes no measurements, but the damage that it proves counts. So does a
//! failure in any one run.

use std::collections::{BTreeMap, BTreeSet};

use super::input::{App, Client, Exit, FaultSample, Flow, Run, RunFile};
use super::{AppScore, BugScore, FAULTS, FaultScore, Scorecard, SummaryStats};
use chaos_analysis::apps::model::Exposure;
use chaos_analysis::findings::Verdict;
use chaos_common::digits::{grouped, moment_ms};
use chaos_common::ordering::{Order, Tree};

/// Characters after which a slash starts an absolute path.
const PATH_DELIMITERS: &str = " \"'`()[]{}=,;";

/// One application in one run.
#[derive(Clone, Copy)]
struct AppRun<'a> {
    number: u32,
    file: &'a RunFile,
    app: &'a App,
}

impl Scorecard {
    /// Scores the finished runs. Unfinished runs prevent a PASS.
    pub fn of(runs: &[Run]) -> Self {
        let finished: Vec<(u32, &RunFile)> = runs
            .iter()
            .filter_map(|run| Some((run.number, run.file.as_ref()?)))
            .collect();
        let unfinished_runs: Vec<String> = runs
            .iter()
            .filter(|run| run.file.is_none())
            .map(|run| Run::folder(run.number))
            .collect();
        let mut by_name = Vec::<Vec<AppRun<'_>>>::new();
        let mut warnings = Vec::new();
        let mut flows = Vec::new();
        for &(number, file) in &finished {
            warnings.extend(
                file.warnings()
                    .into_iter()
                    .map(|warning| with_run_prefix(number, &warning)),
            );
            flows.extend(
                file.flows
                    .iter()
                    .map(|flow| with_run_prefix(number, &flow_text(file, flow))),
            );
            for app in &file.apps {
                let added = |exit| {
                    format!(
                        "`{}` could not be scaled, because its new instance {}",
                        app.name,
                        crash_text(file, exit)
                    )
                };
                warnings.extend(
                    file.crashes(app)
                        .1
                        .first()
                        .map(|exit| with_run_prefix(number, &added(exit))),
                );
                match by_name
                    .iter_mut()
                    .find(|entries| entries[0].app.name == app.name)
                {
                    Some(entries) => entries.push(AppRun { number, file, app }),
                    None => by_name.push(vec![AppRun { number, file, app }]),
                }
            }
        }
        let is_included = |fault: &usize| finished.iter().any(|(_, file)| file.includes(*fault));
        let faults: Vec<usize> = (0..FAULTS.len()).filter(is_included).collect();
        let mut apps: Vec<AppScore> = by_name
            .iter()
            .map(|entries| score(entries, &faults))
            .collect();
        apps.order_by_key(|app| app.kind == "group");
        let has = |verdict: Verdict| apps.iter().any(|app| app.verdict == verdict);
        let first = finished.first().map(|(_, file)| *file);
        let version = |name: &str| first?.versions.get(name).map(|text| sanitize(text));
        let machine = |name: &str| first?.machine.get(name).map(|text| sanitize(text));
        Self {
            format: 1,
            verdict: verdict(
                has(Verdict::Fail),
                has(Verdict::Unknown) || apps.is_empty() || !unfinished_runs.is_empty(),
            ),
            chaos: version("chaos"),
            kafka: version("kafka"),
            cores: machine("cores"),
            cpu: machine("cpu"),
            runs: finished
                .iter()
                .map(|(number, _)| Run::folder(*number))
                .collect(),
            unfinished_runs,
            faults: faults.iter().map(|fault| &FAULTS[*fault]).collect(),
            problems: super::problems::suite_problems(&finished),
            apps,
            flows,
            warnings,
        }
    }
}

/// A flow's counts, and its findings by fault.
fn flow_text(file: &RunFile, flow: &Flow) -> String {
    let mut by_fault = BTreeMap::new();
    for finding in &flow.findings {
        let fault = finding
            .incident
            .and_then(|incident| file.fault_of_incident(incident));
        by_fault
            .entry((finding.records.kind, fault))
            .or_insert((0, finding.records.examples.first()))
            .0 += finding.records.count;
    }
    let mut text = format!("flow {}", flow.summary);
    for ((kind, fault), (count, example)) in by_fault {
        let when = fault.map_or_else(
            || "with no known fault".to_owned(),
            |fault| format!("at {}", FAULTS[fault].name),
        );
        let example = example
            .map(|example| format!(", such as {}", example.place))
            .unwrap_or_default();
        text += &format!("; {} {} {when}{example}", grouped(count), kind.label());
    }
    text
}

fn verdict(is_failure: bool, is_unknown: bool) -> Verdict {
    match (is_failure, is_unknown) {
        (true, _) => Verdict::Fail,
        (false, true) => Verdict::Unknown,
        (false, false) => Verdict::Pass,
    }
}

/// `entries` is not empty.
fn score(entries: &[AppRun<'_>], included: &[usize]) -> AppScore {
    let trusted: Vec<AppRun<'_>> = entries
        .iter()
        .copied()
        .filter(|entry| entry.file.invalid_reasons(entry.app).is_empty())
        .collect();
    let faults: Vec<FaultScore> = included
        .iter()
        .map(|fault| fault_score(entries, &trusted, *fault))
        .collect();
    let median = |field: fn(&App) -> u64| {
        summary_stats(
            trusted
                .iter()
                .map(|entry| i64::try_from(field(entry.app)).unwrap_or(i64::MAX))
                .collect(),
        )
        .map(|stats| stats.median)
    };
    // Zero is reported only if every trusted run measured the count.
    let is_measured = |field: fn(&App) -> Option<u64>| {
        !trusted.is_empty() && trusted.iter().all(|entry| field(entry.app).is_some())
    };
    let worst = |field: fn(&App) -> Option<u64>| {
        let max = entries.iter().filter_map(|entry| field(entry.app)).max();
        max.filter(|max| *max > 0 || is_measured(field))
    };
    let early = trusted
        .iter()
        .map(|entry| entry.file.sample(entry.app, None));
    let early_failures = early
        .filter(|sample| sample.is_crash || sample.is_hang)
        .count();
    let lost = worst(|app| app.lost);
    let bugs = bugs(entries);
    let fails_for_bugs = entries.iter().any(|entry| entry.app.fails_for_bugs());
    let unknown = unknown(entries, included, &faults);
    let failures: Vec<String> = entries
        .iter()
        .flat_map(|entry| {
            entry
                .app
                .failures()
                .into_iter()
                .map(|(_, text)| with_run_prefix(entry.number, &entry.file.describe(text)))
        })
        .collect();
    let has_failed_fault = faults
        .iter()
        .any(|cell| cell.verdict == Some(Verdict::Fail));
    let crashes: Vec<String> = entries.iter().copied().filter_map(crash).collect();
    let has_failed = match entries
        .iter()
        .map(|entry| entry.file.verdict_of(entry.app))
        .collect::<Option<Vec<_>>>()
    {
        Some(stored) => stored
            .iter()
            .any(|verdict| matches!(verdict, Verdict::Fail | Verdict::Hang)),
        None => {
            has_failed_fault || early_failures > 0 || !crashes.is_empty() || !failures.is_empty()
        }
    };
    AppScore {
        name: sanitize(&entries[0].app.name),
        kind: sanitize(&entries[0].app.kind),
        verdict: verdict(
            has_failed || lost > Some(0) || fails_for_bugs,
            !unknown.is_empty(),
        ),
        clients: clients(entries),
        acks: entries
            .iter()
            .flat_map(|entry| &entry.app.acks)
            .copied()
            .collect(),
        runs: entries.len(),
        trusted_runs: trusted.len(),
        faults,
        acknowledged: median(|app| app.acknowledged),
        fetched: median(|app| app.fetched),
        metadata_requests: median(|app| app.metadata_requests),
        failed: worst(|app| app.failed),
        lost,
        duplicated: worst(|app| app.duplicated),
        identical: worst(|app| app.identical),
        written_without_ack: worst(|app| app.written_without_ack),
        lower_bounds: entries
            .iter()
            .flat_map(|entry| &entry.app.lower_bounds)
            .copied()
            .collect(),
        to_check: entries
            .iter()
            .find_map(|entry| entry.app.to_check.as_deref())
            .map(sanitize),
        bugs,
        fails_for_bugs,
        crashes,
        failures,
        early_failures,
        unknown,
    }
}

/// A loss needs no trusted measurement.
fn fault_score(entries: &[AppRun<'_>], trusted: &[AppRun<'_>], fault: usize) -> FaultScore {
    let lost = entries
        .iter()
        .map(|entry| entry.file.lost_during(entry.app, fault))
        .max()
        .filter(|lost| *lost > 0);
    let samples: Vec<FaultSample> = trusted
        .iter()
        .map(|entry| entry.file.sample(entry.app, Some(fault)))
        .collect();
    let hangs = samples.iter().filter(|sample| sample.is_hang).count();
    let crashes = samples.iter().filter(|sample| sample.is_crash).count();
    let outage_ms = summary_stats(
        samples
            .iter()
            .filter_map(|sample| sample.outage_ms)
            .collect(),
    );
    let is_failure = hangs + crashes > 0 || lost.is_some();
    let exposure = entries
        .iter()
        .filter_map(|entry| entry.app.exposure(fault))
        .max();
    let is_unknown = trusted.is_empty() || exposure == Some(Exposure::NotTested);
    let verdict =
        (is_failure || is_unknown || outage_ms.is_some()).then(|| verdict(is_failure, is_unknown));
    FaultScore {
        fault: FAULTS[fault].name,
        verdict,
        exposure,
        outage_ms,
        hangs,
        crashes,
        lost,
    }
}

fn summary_stats(mut values: Vec<i64>) -> Option<SummaryStats> {
    values.sort_unstable();
    let min = *values.first()?;
    let max = *values.last()?;
    let runs = values.len();
    Some(SummaryStats {
        median: values[(runs - 1) / 2].midpoint(values[runs / 2]),
        min,
        max,
        runs,
    })
}

fn unknown(entries: &[AppRun<'_>], included: &[usize], cells: &[FaultScore]) -> Vec<String> {
    let mut reasons = Vec::new();
    for entry in entries {
        reasons.extend(
            entry
                .file
                .invalid_reasons(entry.app)
                .iter()
                .map(|reason| with_run_prefix(entry.number, reason)),
        );
    }
    for entry in entries {
        reasons.extend(
            entry
                .app
                .unknown_reasons()
                .into_iter()
                .map(|reason| with_run_prefix(entry.number, reason)),
        );
    }
    let has_failed = |(fault, cell): &(&usize, &FaultScore)| {
        cell.verdict.is_none() && entries.iter().any(|entry| entry.file.has_failed(**fault))
    };
    let failed: Vec<String> = included
        .iter()
        .zip(cells)
        .filter(has_failed)
        .map(|(_, cell)| format!("`{}`", cell.fault))
        .collect();
    if !failed.is_empty() {
        let noun = if failed.len() == 1 { "fault" } else { "faults" };
        reasons.push(format!(
            "the {noun} {} could not be injected",
            failed.join(", ")
        ));
    }
    if reasons.is_empty() {
        for entry in entries
            .iter()
            .filter(|entry| entry.file.verdict_of(entry.app) == Some(Verdict::Unknown))
        {
            reasons.push(with_run_prefix(
                entry.number,
                entry
                    .app
                    .first_reason()
                    .unwrap_or("the run did not complete its steps"),
            ));
        }
    }
    if reasons.is_empty() && cells.iter().all(|cell| cell.verdict.is_none()) {
        let reason = if entries.iter().any(|entry| {
            included
                .iter()
                .any(|fault| entry.file.is_injected(entry.app, *fault))
        }) {
            "the application must keep producing or consuming until it is stopped"
        } else {
            "none of the selected faults applied to the application; select others with --faults"
        };
        reasons.push(format!("no fault was measured: {reason}"));
    }
    reasons
}

fn clients(entries: &[AppRun<'_>]) -> Vec<String> {
    let name = |client: &Client| {
        Some(sanitize(&format!(
            "{} {}",
            client.software.as_ref()?,
            client.version.as_deref().unwrap_or("")
        )))
    };
    Vec::from_iter(BTreeSet::of(
        entries
            .iter()
            .flat_map(|entry| &entry.app.clients)
            .filter_map(name),
    ))
}

fn bugs(entries: &[AppRun<'_>]) -> Vec<BugScore> {
    let mut seen = BTreeSet::new();
    let mut bugs = Vec::new();
    for entry in entries {
        for found in entry
            .app
            .bugs
            .iter()
            .filter(|found| seen.insert(found.bug.clone()))
        {
            bugs.push(BugScore {
                bug: sanitize(&found.bug),
                runs: entries
                    .iter()
                    .filter(|other| other.app.bugs.iter().any(|bug| bug.bug == found.bug))
                    .count(),
                run: Run::folder(entry.number),
                at_ms: found.at_ms,
                evidence: sanitize(&found.evidence),
            });
        }
    }
    bugs
}

fn crash(entry: AppRun<'_>) -> Option<String> {
    entry
        .file
        .crashes(entry.app)
        .0
        .first()
        .map(|exit| with_run_prefix(entry.number, &crash_text(entry.file, exit)))
}

fn crash_text(file: &RunFile, exit: &Exit) -> String {
    let when = file
        .fault_at(exit.at_ms)
        .map_or("before the first fault".to_owned(), |at| {
            format!("during `{}`", FAULTS[at].name)
        });
    let code = exit
        .code
        .map(|code| format!(" with exit code {code}"))
        .unwrap_or_default();
    let output = exit
        .last_output
        .iter()
        .rfind(|line| !line.trim().is_empty())
        .map(|line| format!("; last output: {line}"));
    let output = exit
        .logged_error
        .as_ref()
        .map(|error| format!("; the first of its last errors: {error}"))
        .or(output);
    format!(
        "crashed at {} {when}{code}{}",
        moment_ms(exit.at_ms),
        output.unwrap_or_default()
    )
}

fn with_run_prefix(number: u32, text: &str) -> String {
    format!("{}: {}", Run::folder(number), sanitize(text))
}

/// One line without control characters, with absolute paths reduced to their last component.
pub(super) fn sanitize(text: &str) -> String {
    let line = text.replace(char::is_control, " ");
    let words = line
        .trim()
        .split_inclusive(|character: char| PATH_DELIMITERS.contains(character));
    words.map(without_directories).collect()
}

fn without_directories(word: &str) -> String {
    let is_url = word.contains("://") && !word.contains(":///");
    let start = if word.starts_with('/') {
        Some(0)
    } else {
        word.find(":/").filter(|_| !is_url).map(|colon| colon + 1)
    };
    match (start, word.rfind('/')) {
        (Some(start), Some(last)) if last > start => {
            format!("{}...{}", &word[..start], &word[last..])
        }
        _ => word.to_owned(),
    }
}
