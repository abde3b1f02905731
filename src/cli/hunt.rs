//! `chaos hunt`: searches for the faults that break an application, and writes a plan for each.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use serde::{Deserialize, Serialize};

use super::command::CommandArgs;
use super::existing::ObservedArgs;
use super::flows::FlowArgs;
use super::relative_paths::path_from;
use super::results::HUNT_JSON;
use super::{Exit, Globals, Output, UsageError, count, junit};
use crate::run::{DryRun, Existing, Hunt, Permissions, Series, results_folder};
use crate::ui::colour::Tone;
use chaos_analysis::findings::Verdict;
use chaos_cluster::proxy::check_dns_faults;
use chaos_common::clock::Clock;
use chaos_common::files::{self, WriteMode};
use chaos_hunt::{Search, Settings, Summary, Trial};
use chaos_model::secret::mask_plan;
use chaos_model::units::{self, show_duration};
use chaos_plan::command::TRIAL_PATH;
use chaos_plan::suite::{Options, TrialPlan, build, lines_from_options};
use chaos_plan::{Parsed, PlanError};
use chaos_report::hunt as report;

const NAME: &str = "hunt";
pub(super) const PAGE: &str = "hunt.html";
const STATE: &str = "state.json";
const STATE_FORMAT: u32 = 1;
const PARALLEL_MAX: u8 = 32;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  chaos hunt -- python producer.py
  chaos hunt --feed orders --parallel 4 -- python consumer.py
  chaos hunt --feed orders=order.json --flow orders:invoices --for 30m -- java -jar billing.jar
  chaos hunt --feed orders --security SASL_SSL -- python consumer.py
  chaos hunt --feed orders --bootstrap staging:9092 -- python consumer.py
  chaos hunt --feed orders --resume results/my-hunt -- python consumer.py

The application gets the address in KAFKA_BOOTSTRAP_SERVERS and through {bootstrap} in its \
                        arguments.
With --bootstrap, no fault changes the cluster, and the proxy keeps the application within topics \
                        and groups of its own.
Ctrl-C reports the findings so far and exits with code 130.")]
pub(super) struct Arguments {
    /// Create this topic; repeatable [default: orders]
    #[arg(long = "create-topic", value_name = "NAME", value_parser = super::apps::topic_name)]
    topic: Vec<String>,
    #[command(flatten)]
    flows: FlowArgs,
    /// How long to search, including the start of the cluster
    #[arg(long = "for", value_name = "DURATION", default_value = "10m", value_parser = time)]
    time: Duration,
    /// Search until every fault has been tried, in place of --for
    #[arg(long, conflicts_with = "time")]
    until_complete: bool,
    /// Make the verdict UNKNOWN instead of PASS if pairs of faults are left, too
    #[arg(long)]
    require_complete: bool,
    /// Run this many trials at once, if the application keeps no state outside Kafka
    #[arg(
        long, value_name = "N", default_value_t = 1, value_parser = count::between(1, PARALLEL_MAX)
    )]
    parallel: u8,
    /// A shell command that resets the application's outside state before each trial
    #[arg(long, value_name = "COMMAND")]
    reset: Option<String>,
    #[command(flatten)]
    app: CommandArgs,
    /// Let the brokers create the topics that clients ask for
    #[arg(long, conflicts_with = "bootstrap")]
    auto_create_topics: bool,
    /// Kafka version
    #[arg(long, value_name = "VERSION", env = "CHAOS_KAFKA", value_parser = super::kafka_version)]
    kafka: Option<String>,
    /// Random seed, which orders faults of equal rank and generates the input
    #[arg(
        long,
        value_name = "N",
        default_value_t = 1,
        value_parser = clap::value_parser!(u64).range(..=i64::MAX.unsigned_abs())
    )]
    seed: u64,
    /// Try the faults in random order, as a baseline for benchmarks
    #[arg(long, hide = true)]
    random_order: bool,
    /// Directory for the results, new or empty [default: results/<UTC time>-hunt]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Continue the hunt in this directory; repeat its other options and its command
    #[arg(long, value_name = "DIR", conflicts_with = "out")]
    resume: Option<PathBuf>,
    /// Write the result as JUnit XML to this file
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    /// Make the checks and print the plan without faults, without starting anything
    #[arg(long, conflicts_with = "resume")]
    dry_run: bool,
    /// Show no progress
    #[arg(long, short)]
    quiet: bool,
    #[command(flatten)]
    cluster: ObservedArgs,
    /// The application to test, with its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<String>,
}

fn time(text: &str) -> Result<Duration, String> {
    let time = units::duration(text).map_err(|error| format!("{error}; {}", error.hint()))?;
    if time.is_zero() {
        Err("write a duration such as 10m".to_owned())
    } else {
        Ok(time)
    }
}

/// `state.json`.
#[derive(Deserialize, Serialize)]
struct State<S> {
    format: u32,
    /// Of the plan without faults, with its secrets masked.
    plan: String,
    search: S,
}

pub(super) async fn run(arguments: Arguments, globals: Globals) -> anyhow::Result<Exit> {
    let file = arguments.junit.as_deref().filter(|_| !arguments.dry_run);
    junit::guarding(file, NAME, hunt(&arguments, globals)).await
}

async fn hunt(arguments: &Arguments, globals: Globals) -> anyhow::Result<Exit> {
    let has_outside_state = arguments.reset.is_some()
        || arguments.app.listen.is_some()
        || arguments.flows.has_command();
    if arguments.parallel > 1 && has_outside_state {
        return Err(UsageError(
            "with --reset, --source, --sink or --listen, trials run one at a time; remove \
             --parallel"
                .to_owned(),
        )
        .into());
    }
    if arguments.flows.has_sink() && arguments.reset.is_none() {
        return Err(UsageError(
            "--sink would show the outputs of earlier trials; add --reset COMMAND to remove them"
                .to_owned(),
        )
        .into());
    }
    // Invalid options must not leave a directory behind.
    let existing = arguments.cluster.connect().await?;
    let existing = existing.as_ref();
    let base = arguments.plan(existing, None, None, "", "")?;
    let found = DryRun::of(
        &base.plan,
        crate::run::Site::of(existing),
        Permissions::default(),
    )
    .await?;
    if arguments.dry_run {
        return super::run::print_generated_plan(&mask_plan(&base.plan.source.text), found);
    }
    found.rejection.map_or(Ok(()), Err)?;
    let clock = Clock::real();
    let plan = mask_plan(&base.plan.source.text);
    let without_names = if arguments.app.has_own_certificate() {
        Some("DNS faults, because --certificate may not cover the brokers' names".to_owned())
    } else {
        check_dns_faults()
            .await
            .err()
            .map(|error| format!("names, because {error}"))
    };
    let (folder, mut search) = match &arguments.resume {
        Some(folder) => (folder.clone(), resumed(folder, &plan)?),
        None => {
            let out = arguments.out.as_deref();
            let folder = results_folder(out, NAME, &clock)
                .map_err(|error| super::suite::folder_error(error, out))?;
            let settings = Settings {
                seed: arguments.seed,
                may_scale: arguments.app.listen.is_none(),
                is_random: arguments.random_order,
                has_sasl: arguments.app.has_sasl(),
                has_generated_certificate: base
                    .plan
                    .access
                    .values()
                    .any(|access| access.has_generated_certificate),
                may_use_names: without_names.is_none(),
                is_existing_cluster: existing.is_some(),
            };
            (folder.path().to_owned(), Search::new(settings))
        }
    };
    let screen = globals.screen(arguments.quiet, &clock);
    for warning in &found.warnings {
        screen.note(Tone::Warning, warning);
    }
    let series = Series::with_signals(screen, &clock)?;
    let save = |search: &Search, is_interrupted| {
        let state = State {
            format: STATE_FORMAT,
            plan: plan.clone(),
            search,
        };
        replace(&folder.join(STATE), &serde_json::to_string(&state)?)?;
        let mut summary = search.summary(is_interrupted);
        summary.not_judged.extend(without_names.clone());
        if arguments.require_complete {
            summary.require_complete();
        }
        arguments
            .write_results(existing, &summary, &folder)
            .map(|()| summary)
    };
    let hunt = Hunt {
        plan: &|trial, namespace| arguments.plan(existing, Some(trial), Some(namespace), "", ""),
        base: &base,
        existing,
        // If the process is killed, the files say that the hunt did not end.
        save: &|search| save(search, true).map(drop),
        folder: &folder,
        time: Some(arguments.time).filter(|_| !arguments.until_complete),
        parallel: arguments.parallel.into(),
        reset: arguments.reset.as_deref(),
        series: &series,
    };
    if let Err(error) = hunt.run(&mut search).await {
        // Only an empty directory is removed, so that the same --out works on the next attempt.
        let _ = std::fs::remove_dir(&folder);
        return Err(error);
    }
    let summary = save(&search, series.is_interrupted())?;
    let problems = problems(&summary, &folder)?;
    let mut out = Output::stdout();
    if arguments.json {
        writeln!(out, "{}", serde_json::to_string_pretty(&summary)?)?;
    } else {
        let document = report::document(&summary, &problems, &folder);
        let text = document.text(globals.colours_on(&std::io::stdout()));
        writeln!(out, "{text}Report: {}", folder.join(PAGE).display())?;
    }
    arguments.junit.as_deref().map_or(Ok(()), |file| {
        junit::write(file, &report::junit(&summary, &problems))
    })?;
    Ok(Exit::from(summary.verdict))
}

fn read_state(folder: &Path) -> Result<State<Search>, String> {
    let text = std::fs::read_to_string(folder.join(STATE))
        .map_err(|error| format!("{error}; name a directory written by `chaos hunt`"))?;
    let state: State<Search> =
        serde_json::from_str(&text).map_err(|error| format!("{error}; start a new hunt"))?;
    if state.format != STATE_FORMAT || !state.search.is_consistent() {
        return Err("it is damaged, or from a later release; start a new hunt".to_owned());
    }
    Ok(state)
}

/// The content of a hunt's `hunt.json`, and its summary. That file has what the options added to
/// the result of the search.
pub(super) fn stored(folder: &Path) -> anyhow::Result<(String, Summary)> {
    #[derive(serde::Deserialize)]
    struct Outcome {
        verdict: Verdict,
        reasons: Vec<String>,
        #[serde(default)]
        not_judged: Vec<String>,
    }
    let unreadable = |file: &str, why: String| {
        UsageError(format!(
            "cannot read {}: {why}",
            folder.join(file).display()
        ))
    };
    let json = std::fs::read_to_string(folder.join(HUNT_JSON))
        .map_err(|error| unreadable(HUNT_JSON, error.to_string()))?;
    let outcome: Outcome =
        serde_json::from_str(&json).map_err(|error| unreadable(HUNT_JSON, error.to_string()))?;
    let state = read_state(folder).map_err(|why| unreadable(STATE, why))?;
    let mut summary = state
        .search
        .summary(outcome.verdict == Verdict::Interrupted);
    summary.verdict = outcome.verdict;
    summary.reasons = outcome.reasons;
    summary.not_judged = outcome.not_judged;
    Ok((json, summary))
}

fn resumed(folder: &Path, plan: &str) -> Result<Search, UsageError> {
    let path = folder.join(STATE);
    let unusable =
        |why: String| UsageError(format!("cannot resume from {}: {why}", path.display()));
    let state = read_state(folder).map_err(unusable)?;
    // Before 2.0.0, the paths of its files were absolute.
    let working = std::env::current_dir().map_err(|error| unusable(error.to_string()))?;
    let relative = |plan: &str| plan.replace(&format!("\"{}/", working.display()), "\"");
    let (stored_plan, given_plan) = (relative(&mask_plan(&state.plan)), relative(plan));
    let [stored, given] =
        [&stored_plan, &given_plan].map(|plan| lines_from_options(plan).chain([""]));
    if let Some((stored, given)) = stored.zip(given).find(|(stored, given)| stored != given) {
        return Err(unusable(format!(
            "that hunt had `{stored}` where this one has `{given}`; repeat its options and its \
             command"
        )));
    }
    Ok(state.search)
}

impl Arguments {
    /// `about` and `directory` are empty except in the plan of a finding.
    fn plan(
        &self,
        existing: Option<&Existing>,
        trial: Option<&Trial>,
        namespace: Option<&str>,
        about: &str,
        directory: &str,
    ) -> anyhow::Result<Parsed> {
        let mut app_keys = self
            .app
            .keys(trial.and_then(Trial::session), Path::new(""))?;
        app_keys.extend(
            trial
                .and_then(|trial| trial.grace)
                .map(|grace| format!("grace = \"{}\"\n", show_duration(grace))),
        );
        let feeds = self.flows.feeds(Path::new(""))?;
        let flow_topics = self.flows.topics();
        let tables = self.flows.tables()?;
        let (phases, faults) = trial
            .map(|trial| (trial.phases(), trial.tables()))
            .unwrap_or_default();
        let options = Options {
            topics: &self.topic,
            feeds: &feeds,
            flow_topics: &flow_topics,
            tables: &tables,
            creates_topics: self.auto_create_topics,
            is_strict: true,
            command: &self.command,
            app_keys: &app_keys,
            directory,
            kafka: self.kafka.as_deref(),
            seed: Some(self.seed),
            existing: existing.map(|existing| &existing.additions),
            trial: Some(TrialPlan {
                about,
                namespace,
                phases: &phases,
                faults: &faults,
            }),
            ..Options::default()
        };
        Ok(build(TRIAL_PATH, options).map_err(PlanError::from)?)
    }

    fn write_results(
        &self,
        existing: Option<&Existing>,
        summary: &Summary,
        folder: &Path,
    ) -> anyhow::Result<()> {
        let directory = path_from(folder, Path::new(""))?;
        for finding in summary.findings.iter().chain(&summary.unconfirmed) {
            let reset = if self.reset.is_some() {
                " Run the command of --reset first."
            } else {
                ""
            };
            let about = format!("The application {}.{reset}", finding.description);
            let plan = self
                .plan(
                    existing,
                    Some(&finding.reproduction),
                    None,
                    &about,
                    &directory,
                )?
                .plan;
            replace(&folder.join(&finding.plan), &mask_plan(&plan.source.text))?;
        }
        for (name, count) in [
            ("finding", summary.findings.len()),
            ("unconfirmed", summary.unconfirmed.len()),
        ] {
            for number in count + 1.. {
                if std::fs::remove_file(folder.join(format!("{name}-{number}.toml"))).is_err() {
                    break;
                }
            }
        }
        replace(
            &folder.join(HUNT_JSON),
            &(serde_json::to_string_pretty(summary)? + "\n"),
        )?;
        let problems = problems(summary, folder)?;
        replace(&folder.join("hunt.xml"), &report::junit(summary, &problems))?;
        let page = report::document(summary, &problems, folder).html();
        replace(&folder.join(PAGE), &page)
    }
}

/// A hunt can be resumed after its trials have been deleted. Their findings then have only the
/// sentence in its state.
pub(super) fn problems(summary: &Summary, folder: &Path) -> anyhow::Result<report::Problems> {
    let mut problems = report::Problems::default();
    for finding in summary.findings.iter().chain(&summary.unconfirmed) {
        let path = folder
            .join(report::trial_folder(finding.trial))
            .join("run.json");
        if path.exists() {
            let mut add =
                || anyhow::Ok(problems.add(finding.trial, &std::fs::read_to_string(&path)?)?);
            add().with_context(|| format!("cannot read {}", path.display()))?;
        }
    }
    Ok(problems)
}

/// A hunt that is killed leaves the former file or the new one.
pub(super) fn replace(path: &Path, text: &str) -> anyhow::Result<()> {
    files::replace(path, text.as_bytes(), WriteMode::Ordinary)
        .with_context(|| format!("cannot write {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn released(file: &str) -> String {
        let archive = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/tests/data/released/0cbd7b34/hunt.tar.xz"
        );
        String::from_utf8(
            std::process::Command::new("tar")
                .args(["-xJOf", archive, &format!("hunt/{file}")])
                .output()
                .unwrap()
                .stdout,
        )
        .unwrap()
    }

    #[test]
    fn the_state_of_a_released_hunt_gives_the_same_result() {
        let state: State<Search> = serde_json::from_str(&released(STATE)).unwrap();
        let summary = state.search.summary(false);
        let mut json = serde_json::to_value(&summary).unwrap();
        json.as_object_mut().unwrap().retain(|field, _| {
            let added = [
                "faults_left",
                "single_faults_left",
                "time_left_ms",
                "warnings",
            ];
            !added.contains(&field.as_str())
        });
        // That release named each of the faults.
        let mut stored: serde_json::Value = serde_json::from_str(&released("hunt.json")).unwrap();
        let short = &summary.unconfirmed[0].description;
        let long = std::mem::replace(
            &mut stored["unconfirmed"][0]["description"],
            short.as_str().into(),
        );
        let long = long.as_str().unwrap();
        assert_eq!(
            *short,
            format!(
                "breaks the guarantee of a flow in a trial with {} faults",
                long.split("; ").count()
            )
        );
        // It also marked two pairs whose second fault had never fired.
        let mut xml = released("hunt.xml").replace(long, short).replace(
            r#"errors="16" skipped="255""#,
            r#"errors="0" skipped="271""#,
        );
        for fault in stored["coverage"].as_array_mut().unwrap() {
            let description = fault["description"].as_str().unwrap().to_owned();
            if fault["result"] == "unconfirmed"
                && ["same records", "same records is 2s late"]
                    .iter()
                    .any(|end| description.ends_with(end))
            {
                let case = |tag: &str, text: &str| {
                    format!("{description}\">\n      <{tag} message=\"{text}\">{text}</{tag}>")
                };
                xml = xml.replace(&case("error", "unconfirmed"), &case("skipped", "not tried"));
                fault["result"] = "not_tried".into();
            }
        }
        // It made the case of each unconfirmed fault an error.
        xml = xml.replace(
            r#"<error message="unconfirmed">unconfirmed</error>"#,
            r#"<skipped message="unconfirmed">unconfirmed</skipped>"#,
        );
        // Its suite had no time.
        xml = xml.replace(
            r#"<testsuite name="hunt""#,
            r#"<testsuite name="hunt" time="0""#,
        );
        stored["faults_tried"] = (38 - 2).into();
        stored["faults_not_tried"] = (255 + 2).into();
        assert_eq!(json, stored);
        assert_eq!(report::junit(&summary, &report::Problems::default()), xml);
    }
}
