//! Generates the plans of `chaos suite` and of a hunt's trials, which inject faults against the
//! user's applications.

use std::collections::BTreeSet;
use std::ops::Range;

use toml::de::{DeTable, DeValue};

use super::command::{SUITE_IDENTITY, command_app, declared_topics, has_array_header, topic_table};
use super::existing::Additions;
use super::suite_steps::{Targets, steps};
use super::{Parsed, Problems, Scenario, syntax};
use chaos_common::ids::TopicName;
use chaos_common::ordering::Order;
use chaos_config::grammar::problem::{Problem, Severity};
use chaos_model::secret;
use chaos_model::suite::{FaultSet, selected};

const DEFAULT_TOPIC: &str = "orders";
const REFERENCE_TOPIC: &str = "chaos-reference";

const ISOLATION: &str = "isolation";

/// A trial can move the leaders during the first batches. If the second of them is written first,
/// an idempotent producer retries the other one until its delivery timeout.
const TRIAL_FEED_CONFIG: &str = r#", "max.in.flight.requests.per.connection" = 1"#;

/// Of the cluster that the suite starts.
const BROKER_PROPERTIES: &str = r#""transaction.state.log.num.partitions" = 3
# Leaders move only when a step moves them.
"auto.leader.rebalance.enable" = false
# Brokers that start without the optimising JIT compiler take less CPU time from the applications.
opts = "-XX:TieredStopAtLevel=1"
"group.initial.rebalance.delay.ms" = 0
# The topics that an application creates, such as changelogs, must survive the faults too.
"default.replication.factor" = 3
"#;

const AUTO_CREATION: &str = "\"auto.create.topics.enable\" = true\n";

/// One broker then coordinates all groups, and `isolation` can choose another.
const SUITE_OFFSETS_PARTITIONS: u32 = 1;

/// A hunt forms hundreds of groups.
const TRIAL_OFFSETS_PARTITIONS: u32 = 3;

/// Every broker leads some partitions of a topic that it creates. A key's partition there does not
/// follow from its partition among the 6 of the input.
const CREATED_PARTITIONS: &str = "\"num.partitions\" = 7\n";

#[derive(Clone, Copy, Debug, Default)]
pub struct Options<'a> {
    pub topics: &'a [String],
    /// Topics to create and write to.
    pub feeds: &'a [Feed],
    /// The topics of the flows in `tables`, each with whether it is a final output.
    pub flow_topics: &'a [(String, bool)],
    /// `[[flow]]` and `[[check]]` tables.
    pub tables: &'a str,
    /// Enables automatic topic creation on the brokers.
    pub creates_topics: bool,
    /// Client bugs fail the suite even if they do no harm.
    pub is_strict: bool,
    /// The `--apps` file.
    pub apps: Option<AppsFile<'a>>,
    /// The command of the application `app`; may be empty.
    pub command: &'a [String],
    /// More keys for that application, one on each line.
    pub app_keys: &'a str,
    /// The values of `--faults`.
    pub faults: &'a [String],
    /// The plan's `directory`, unless it is empty.
    pub directory: &'a str,
    pub kafka: Option<&'a str>,
    pub seed: Option<u64>,
    /// An existing cluster. The suite needs three brokers there.
    pub existing: Option<&'a Additions>,
    /// The plan is for `chaos hunt`, and has this in place of the suite's faults.
    pub trial: Option<TrialPlan<'a>>,
}

#[derive(Clone, Copy, Debug)]
pub struct TrialPlan<'a> {
    pub about: &'a str,
    pub namespace: Option<&'a str>,
    /// The `[phases]` table.
    pub phases: &'a str,
    /// `[[rule]]` and `[[step]]` tables.
    pub faults: &'a str,
}

#[derive(Clone, Debug)]
pub struct Feed {
    pub topic: String,
    /// The key of `record` that names a file, and its path. `None`: binary values.
    pub record: Option<(&'static str, String)>,
}

const APPS_FILE_TABLES: [&str; 6] = ["apps", "topic", "producers", "flow", "check", "helper"];

#[derive(Clone, Copy, Debug)]
pub struct AppsFile<'a> {
    pub path: &'a str,
    pub text: &'a str,
}

/// Builds and checks the plan. Its text is in `plan.source`, under the name `path`.
///
/// # Errors
/// If the options or the file are invalid. Problems in the file refer to its own lines.
pub fn build(path: &str, options: Options<'_>) -> Result<Parsed, Problems> {
    let tables = options
        .apps
        .map(|file| only_tables(file.path, file.text, "--apps", &APPS_FILE_TABLES))
        .transpose()?
        .unwrap_or_default();
    let head = head(
        options,
        &declared_topics(&tables.parse().unwrap_or_default()),
    );
    let app = if options.command.is_empty() {
        String::new()
    } else {
        command_app(options.command) + options.app_keys
    };
    let brokers = options
        .existing
        .and_then(|existing| existing.cluster.brokers.first_chunk())
        .map_or([1, 2, 3], |ids| ids.map(|id| id.0));
    let parse = |steps: &str| {
        let text = format!("{head}{tables}{}{steps}{app}", options.tables);
        super::read(
            path,
            &options
                .existing
                .map_or_else(|| text.clone(), |existing| existing.apply(&text)),
        )
        .map_err(|problems| {
            let in_file = options.apps.and_then(|file| {
                relocated(
                    &problems,
                    head.len()..head.len() + tables.len(),
                    file.path,
                    &tables,
                )
            });
            in_file.unwrap_or(problems)
        })
    };
    let mut parsed = parse(options.trial.map_or("", |trial| trial.faults))?;
    if options.trial.is_none() {
        // The steps need the applications, and the topic names after `count` has been expanded.
        let topics: Vec<String> = parsed
            .plan
            .topics
            .iter()
            .map(|topic| topic.name.to_string())
            .collect();
        let mut faults = selected(options.faults);
        if why_without_isolation(options).is_some() {
            faults.retain(|fault| fault.name != ISOLATION);
        }
        let targets = Targets {
            brokers,
            topics: &topics,
            output: probable_output(&parsed.plan),
            apps: &parsed.plan.apps,
        };
        parsed = parse(&steps(&faults, targets))?;
    }
    Ok(parsed)
}

/// Why the suite leaves out `isolation`, although a set selects it. If the user names that fault,
/// it stays, and the plan is rejected.
pub fn why_without_isolation(options: Options<'_>) -> Option<&'static str> {
    let faults = selected(options.faults);
    if options.faults.iter().any(|word| word == ISOLATION)
        || !faults.iter().any(|fault| fault.name == ISOLATION)
    {
        return None;
    }
    if options.existing.is_some() {
        return Some("the links between the nodes of an existing cluster cannot be cut");
    }
    if faults.iter().any(|fault| fault.set == Some(FaultSet::Slow)) {
        return Some("it cannot be combined with slow links");
    }
    None
}

/// The output of a flow, or else a topic that the plan's own producers leave to the applications,
/// or else any topic.
fn probable_output(plan: &Scenario) -> &str {
    let topics = || plan.topics.iter().map(|topic| &topic.name);
    let is_flow_output = |topic: &&TopicName| {
        plan.effects
            .flows
            .iter()
            .any(|flow| flow.to.topic() == Some(*topic))
    };
    let is_fed = |topic: &TopicName| {
        plan.producers
            .iter()
            .any(|producers| producers.topics.contains(topic))
    };
    let output = topics()
        .find(is_flow_output)
        .or_else(|| topics().find(|topic| !is_fed(topic)))
        .or_else(|| topics().next());
    output.map_or(REFERENCE_TOPIC, TopicName::as_str)
}

/// The text of the file of `option`, ready to be embedded. It is checked alone first, so that it
/// cannot add keys to the surrounding plan. It may have only the `allowed` lists of tables, and
/// must have the first.
pub(super) fn only_tables(
    path: &str,
    text: &str,
    option: &str,
    allowed: &[&str],
) -> Result<String, Problems> {
    let text = secret::mask_comments(&text.replace("\r\n", "\n"));
    let syntax = syntax::parse(&text);
    let problems = if syntax.problems.is_empty() {
        misplaced(syntax.tree.get_ref(), &text, option, allowed)
    } else {
        syntax.problems
    };
    if problems.is_empty() {
        Ok(text.clone())
    } else {
        Err(Problems::new(path, &text, problems))
    }
}

fn misplaced(root: &DeTable<'_>, text: &str, option: &str, allowed: &[&str]) -> Vec<Problem> {
    let mut problems = Vec::new();
    let tables = Vec::from_iter(allowed.iter().map(|name| format!("`[[{name}]]`")));
    for (key, value) in root {
        let name: &str = key.get_ref();
        if !allowed.contains(&name) {
            let problem = Problem::error(
                key.span(),
                format!("`{name}` is not allowed in the file of {option}"),
            );
            problems.push(problem.hint(format!(
                "the file may contain only {} tables; everything else belongs in a plan",
                chaos_common::digits::listed(&tables)
            )));
        } else if !has_array_header(text, key.span().start)
            || !matches!(value.get_ref(), DeValue::Array(_))
        {
            problems.push(Problem::error(
                key.span(),
                format!("`{name}` must be written as `[[{name}]]` tables"),
            ));
        }
    }
    if problems.is_empty() && !root.contains_key(allowed[0]) {
        problems.push(
            Problem::error(0..0, format!("the file has no {} table", tables[0]))
                .hint("add at least one"),
        );
    }
    problems.order_by_key(|problem| problem.span.start);
    problems
}

/// The problems within `range` of the plan, as problems of the file embedded there. `None` if there
/// is no error among them.
fn relocated(problems: &Problems, range: Range<usize>, path: &str, text: &str) -> Option<Problems> {
    let moved = |problem: &Problem| Problem {
        span: problem.span.start - range.start..problem.span.end.min(range.end) - range.start,
        ..problem.clone()
    };
    let list: Vec<Problem> = problems
        .iter()
        .filter(|problem| range.contains(&problem.span.start))
        .map(moved)
        .collect();
    list.iter()
        .any(|problem| problem.severity == Severity::Error)
        .then(|| Problems::new(path, text, list))
}

/// Everything before the user's tables. Topics in `declared` are left to those tables.
fn head(options: Options<'_>, declared: &BTreeSet<&str>) -> String {
    let seed = options.seed.unwrap_or(1);
    let kafka = options
        .kafka
        .map(|version| format!("kafka = {}\n", quoted(version)))
        .unwrap_or_default();
    let cluster = cluster_keys(options);
    let checks = if options.is_strict {
        "checks = \"strict\"\n"
    } else {
        ""
    };
    let (identity, phases) = match options.trial {
        Some(TrialPlan {
            about,
            namespace,
            phases,
            ..
        }) => {
            let namespace = namespace
                .map(|prefix| format!("namespace = {}\n", quoted(prefix)))
                .unwrap_or_default();

            (
                format!("name = \"hunt\"\nabout = {}\n{namespace}", quoted(about)),
                phases.to_owned(),
            )
        }
        None => (SUITE_IDENTITY.to_owned(), suite_phases(options.faults)),
    };
    let directory = match options.directory {
        "" => String::new(),
        path => format!("directory = {}\n", quoted(path)),
    };
    let mut text = format!(
        r#"{identity}{directory}seed = {seed}
outage-threshold = "1s"
{checks}
[cluster]
{kafka}{cluster}
{phases}"#
    );
    let brokers = options
        .existing
        .map_or(3, |existing| existing.cluster.brokers.len());
    let reference = options.trial.is_none().then_some(REFERENCE_TOPIC);
    let named = options
        .topics
        .iter()
        .chain(options.feeds.iter().map(|feed| &feed.topic));
    let named = Vec::from_iter(
        named
            .chain(options.flow_topics.iter().map(|(topic, _)| topic))
            .map(String::as_str),
    );
    let needs_default = !options.command.is_empty() && named.is_empty();
    let names = distinct(
        named
            .into_iter()
            .chain(needs_default.then_some(DEFAULT_TOPIC))
            .chain(reference),
    );
    for (position, name) in names.into_iter().enumerate() {
        if !declared.contains(name) {
            // Kafka Streams gives an output the timestamp of its input, which would hide the
            // latency of a flow.
            let is_output = options.flow_topics.contains(&(name.to_owned(), true));
            let config = if is_output {
                r#", "message.timestamp.type" = "LogAppendTime""#
            } else {
                ""
            };
            text += "\n";
            if options.trial.is_none() && options.existing.is_none() {
                text += &assigned_topic_table(name, position, config);
            } else {
                text += &topic_table(name, brokers, config);
            }
        }
    }
    text.extend(
        reference.map(|topic| producers("reference", &[topic], KEYS, "") + "observe = \"wire\"\n"),
    );
    // The plan without phases is not run: `--resume` compares it with the one that a hunt has
    // stored.
    let feed_config = if options.trial.is_some_and(|trial| !trial.phases.is_empty()) {
        TRIAL_FEED_CONFIG
    } else {
        ""
    };
    let backpressure = if options.trial.is_none() {
        "backpressure = \"apps\"\n"
    } else {
        ""
    };
    let binary = distinct(
        options
            .feeds
            .iter()
            .filter(|feed| feed.record.is_none())
            .map(|feed| feed.topic.as_str()),
    );
    if !binary.is_empty() {
        text += &producers("feed", &binary, KEYS, feed_config);
        text += backpressure;
    }
    for (number, (topic, (key, path))) in options
        .feeds
        .iter()
        .filter_map(|feed| Some((&feed.topic, feed.record.as_ref()?)))
        .enumerate()
    {
        let name = if number == 0 && binary.is_empty() {
            "feed".to_owned()
        } else {
            format!("feed{}", number + 1)
        };
        // A dump has keys of its own.
        let keys = if *key == "file" {
            String::new()
        } else {
            format!(", {KEYS}")
        };
        text += &producers(
            &name,
            &[topic],
            &format!("{key} = {}{keys}", quoted(path)),
            feed_config,
        );
        text += backpressure;
    }
    text + "\n"
}

fn cluster_keys(options: Options<'_>) -> String {
    if options.existing.is_some() {
        return String::new();
    }
    let offsets = if options.trial.is_some() {
        TRIAL_OFFSETS_PARTITIONS
    } else {
        SUITE_OFFSETS_PARTITIONS
    };
    let mut keys = format!(
        "nodes = 3\n\n[cluster.config]\n\"offsets.topic.num.partitions\" = {offsets}\n{BROKER_PROPERTIES}"
    );
    // Without a name for its output, a fed command must be able to create one.
    let lacks_output = !options.feeds.is_empty()
        && options.topics.is_empty()
        && options.flow_topics.is_empty()
        && options.apps.is_none();
    if options.creates_topics || (lacks_output && options.trial.is_none()) {
        keys += AUTO_CREATION;
        if options.trial.is_none() {
            keys += CREATED_PARTITIONS;
        }
    }
    keys
}

/// The lines of a generated plan that depend on the options. A release can change the others.
pub fn lines_from_options(plan: &str) -> impl Iterator<Item = &str> {
    plan.lines()
        .filter(|line| !BROKER_PROPERTIES.lines().any(|fixed| fixed == *line))
        // The client settings of that file change no trial, and a plan before 3.0.0 does not name it.
        .filter(|line| !line.starts_with("command-config = "))
}

fn suite_phases(words: &[String]) -> String {
    // Every other fault ends with a wait for the applications.
    let ends_with_addresses = selected(words)
        .iter()
        .any(|fault| fault.name == "addresses");
    let recovery = if ends_with_addresses { "30s" } else { "5s" };
    format!("[phases]\nwarmup = \"8s\"\nsteady = \"10s\"\nrecovery = \"{recovery}\"\n")
}

/// A `[[topic]]` table for the suite's own cluster, whose leaders are shifted by the topic's
/// position.
///
/// Many applications write to the partition with the number that they read from. If both had one
/// leader, `isolation` would stop their input, and no write would reach the isolated broker.
fn assigned_topic_table(name: &str, position: usize, more_config: &str) -> String {
    let mut assignment = Vec::new();
    for partition in 0..6 {
        let leader = position + partition;
        // Each broker leads two partitions, and a different follower takes over each of them.
        let offsets = if partition < 3 { [0, 1, 2] } else { [0, 2, 1] };
        assignment.push(offsets.map(|offset| (leader + offset) % 3 + 1));
    }
    format!(
        "[[topic]]\nname = {}\nassignment = {assignment:?}\nconfig = {{ \"min.insync.replicas\" = \
         2{more_config} }}\n",
        quoted(name)
    )
}

const KEYS: &str = "keys = 1000";

/// One native producer that writes 20 records per second to each topic. Applications are judged by
/// it, so the settings of the user's own producers must not change it.
fn producers(name: &str, topics: &[&str], record: &str, config: &str) -> String {
    let rate = 20 * topics.len();
    let topics = topics
        .iter()
        .copied()
        .map(quoted)
        .collect::<Vec<_>>()
        .join(", ");
    format!(
        r#"
[[producers]]
name = "{name}"
topics = [{topics}]
rate = "{rate}/s"
record = {{ {record} }}
config = {{ acks = "all"{config} }}
command-config = "access"
"#
    )
}

fn distinct<'a>(names: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let mut seen = BTreeSet::new();
    names.filter(|name| seen.insert(*name)).collect()
}

fn quoted(text: &str) -> String {
    toml::Value::String(text.to_owned()).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    const APP: &str = "[[apps]]\nname = \"a\"\ncommand = [\"true\"]\n";

    fn with_file(text: &str) -> Result<Parsed, Problems> {
        build(
            "suite.toml",
            Options {
                apps: Some(AppsFile {
                    path: "apps.toml",
                    text,
                }),
                ..Options::default()
            },
        )
    }

    fn topics(checked: &Parsed) -> Vec<String> {
        checked
            .plan
            .topics
            .iter()
            .map(|topic| topic.name.to_string())
            .collect()
    }

    #[test]
    fn a_command_gets_the_default_topic_unless_it_names_its_own() {
        let command = ["true".to_owned()];
        let named = ["in".to_owned(), "in".to_owned()];
        let options = Options {
            command: &command,
            seed: Some(9),
            kafka: Some("3.9.2"),
            ..Options::default()
        };
        let checked = build("suite.toml", options).unwrap();
        assert_eq!(topics(&checked), ["orders", "chaos-reference"]);
        assert_eq!(
            (checked.plan.seed, checked.plan.cluster.kafka.as_str()),
            (9, "3.9.2")
        );
        let feeds = named.clone().map(|topic| Feed {
            topic,
            record: None,
        });
        let fed = build(
            "suite.toml",
            Options {
                topics: &named,
                feeds: &feeds,
                ..options
            },
        )
        .unwrap();
        assert_eq!(topics(&fed), ["in", "chaos-reference"]);
        assert_eq!(fed.plan.producers.len(), 2);
    }

    #[test]
    fn every_topic_of_a_windows_file_gets_an_election() {
        let text =
            format!("{APP}[[topic]]\nname = \"t\"\ncount = 2\npartitions = 1\nreplication = 3")
                .replace('\n', "\r\n");
        let checked = with_file(&text).unwrap();
        assert_eq!(topics(&checked), ["chaos-reference", "t-0", "t-1"]);
        assert_eq!(checked.plan.source.text.matches("elect-leaders").count(), 3);
    }

    #[test]
    fn faults_are_selected_by_name_or_set_and_those_of_the_application_come_first() {
        let labels = |words: &[&str], app_keys| {
            let command = ["true".to_owned()];
            let faults = Vec::from_iter(words.iter().map(|word| (*word).to_owned()));
            let plan = build(
                "suite.toml",
                Options {
                    command: &command,
                    faults: &faults,
                    app_keys,
                    ..Options::default()
                },
            )
            .unwrap()
            .plan;
            let mut labels: Vec<String> = plan
                .steps
                .iter()
                .filter_map(|step| step.operation.label.clone())
                .collect();
            labels.dedup();
            labels.join(" ")
        };
        let cluster = "restart kill pause election black-hole drop-ack error isolation";
        assert_eq!(labels(&["cluster"], ""), cluster);
        assert_eq!(
            labels(&[], ""),
            format!(
                "app-restart app-kill error-kill reject app-scale group-coord txn-coord {cluster}"
            )
        );
        assert_eq!(labels(&["pause", "app-kill"], ""), "app-kill pause");
        assert_eq!(labels(&["pause", "app"], "kind = 'job'"), "pause");
    }

    /// The plan for a service that copies `orders` to `invoices`.
    fn flow_plan(words: &[&str]) -> Result<Scenario, Problems> {
        let command = ["true".to_owned()];
        let faults = Vec::from_iter(words.iter().map(|word| (*word).to_owned()));
        let options = Options {
            command: &command,
            faults: &faults,
            topics: &["audit".to_owned()],
            feeds: &[Feed {
                topic: "orders".to_owned(),
                record: None,
            }],
            flow_topics: &[("orders".to_owned(), false), ("invoices".to_owned(), true)],
            tables: "[[flow]]\nfrom = 'orders'\nto = 'invoices'\n",
            ..Options::default()
        };
        Ok(build("suite.toml", options)?.plan)
    }

    #[test]
    fn the_feed_takes_no_client_settings_from_the_command_config() {
        use crate::config_files::ClientSettings;
        let settings = ClientSettings::from_text("client", "acks=0\ncompression.type=gzip\n");
        let mut additions = crate::existing::Additions {
            command_config: settings.copy,
            ..Default::default()
        };
        additions.cluster.cluster_id = "cluster".to_owned();
        additions.cluster.brokers = [1, 2, 3].map(chaos_common::ids::BrokerId).to_vec();
        let text = format!(
            "name = 'suite'\n{}{}",
            "[[topic]]\nname = 'orders'\npartitions = 1\nreplication = 3\n",
            producers("feed", &["orders"], KEYS, "")
        );
        let plan = crate::read("suite.toml", &additions.apply(&text));
        let plan = plan.unwrap().plan;
        let config = &plan.producers[0].config;
        assert_eq!((config.len(), config["acks"].as_str()), (1, "all"));
        assert!(plan.file_settings.is_empty());
    }

    fn steps_of(plan: &Scenario, fault: &str) -> Vec<toml::Value> {
        let written: toml::Table = plan.source.text.parse().unwrap();
        written["step"]
            .as_array()
            .unwrap()
            .iter()
            .filter(|step| step.get("label").and_then(toml::Value::as_str) == Some(fault))
            .cloned()
            .collect()
    }

    #[test]
    fn every_fault_waits_for_the_applications() {
        let plan = flow_plan(&[]).unwrap();
        for fault in selected(&[]) {
            let steps = steps_of(&plan, fault.name);
            let waits = steps.iter().rev().map_while(|step| step.get("wait"));
            let recoveries =
                Vec::from_iter(waits.filter(|wait| wait["for"].as_str() == Some("apps-recovered")));
            assert_eq!(recoveries.len(), 1, "{}", fault.name);
            // A later restart would hide a hang, so only the application's own faults end the
            // suite.
            assert_eq!(
                recoveries[0].get("unmet").is_none(),
                fault.set == Some(FaultSet::App),
                "{}",
                fault.name
            );
        }
    }

    #[test]
    fn every_service_is_killed_before_its_requests_are_served_again() {
        let plan = flow_plan(&["error-kill"]).unwrap();
        let actions = Vec::from_iter(plan.steps.iter().map(|step| step.operation.action()));
        assert_eq!(
            actions[..8],
            [
                "wait apps-committed",
                "protocol Produce NOT_ENOUGH_REPLICAS",
                "wait apps-met",
                "wait 7s",
                "protocol delay OffsetCommit by 2s",
                "wait apps-met",
                "restart (kill, down 1s)",
                "protocol none"
            ]
        );
        let steps = steps_of(&plan, "error-kill");
        let conditions = steps[..7]
            .iter()
            .map(|step| step.get("if").and_then(toml::Value::as_str));
        let [writes, reads] = ["writes(app)", "only-reads(app)"].map(Some);
        assert_eq!(
            Vec::from_iter(conditions),
            [writes, writes, writes, reads, reads, None, None]
        );
    }

    #[test]
    fn the_isolated_leader_has_outputs_whose_inputs_are_on_other_brokers() {
        let plan = flow_plan(&["isolation"]).unwrap();
        assert_eq!(
            steps_of(&plan, "isolation")[0]["link"]["from"].as_str(),
            Some("leader-of(invoices)")
        );
        let written: toml::Table = plan.source.text.parse().unwrap();
        let leader = |name: &str, partition: usize| {
            let topic = written["topic"]
                .as_array()
                .unwrap()
                .iter()
                .find(|topic| topic["name"].as_str() == Some(name))
                .unwrap();
            topic["assignment"][partition][0].as_integer()
        };
        for partition in 0..6 {
            assert_ne!(leader("orders", partition), leader("invoices", partition));
        }
    }

    #[test]
    fn a_topic_that_an_application_creates_has_three_replicas() {
        let written: toml::Table = flow_plan(&[]).unwrap().source.text.parse().unwrap();
        assert_eq!(
            written["cluster"]["config"]["default.replication.factor"].as_integer(),
            Some(3)
        );
    }

    #[test]
    fn an_existing_cluster_gets_no_isolation_unless_it_is_named() {
        let additions = Additions::default();
        let on_existing = |faults| Options {
            faults,
            existing: Some(&additions),
            ..Options::default()
        };
        let named = [ISOLATION.to_owned()];
        assert!(
            why_without_isolation(on_existing(&[]))
                .is_some_and(|why| why.contains("existing cluster"))
        );
        assert_eq!(why_without_isolation(on_existing(&named)), None);
        assert_eq!(why_without_isolation(Options::default()), None);
    }

    #[test]
    fn a_set_leaves_isolation_out_beside_slow_links_but_its_name_does_not() {
        let plan = flow_plan(&["cluster", "slow"]).unwrap();
        assert!(
            steps_of(&plan, "isolation").is_empty() && !steps_of(&plan, "slow-link").is_empty()
        );
        let problems = flow_plan(&["isolation", "slow"]).unwrap_err().lines();
        assert!(problems[0].contains("cannot be combined"), "{problems:?}");
    }

    #[test]
    fn problems_refer_to_the_lines_of_the_file() {
        for (text, expected) in [
            (format!("{APP}colour = 1\n"), "apps.toml:4:1: "),
            (
                format!("{APP}[[step]]\n"),
                "apps.toml:4:3: `step` is not allowed",
            ),
            (
                format!("rate = 1\n{APP}"),
                "apps.toml:1:1: `rate` is not allowed",
            ),
            (
                "apps = []\n".to_owned(),
                "apps.toml:1:1: `apps` must be written as",
            ),
            ("[[apps]\n".to_owned(), "apps.toml:1:"),
            (
                String::new(),
                "apps.toml:1:1: the file has no `[[apps]]` table",
            ),
        ] {
            let lines = with_file(&text).unwrap_err().lines();
            assert!(lines[0].starts_with(expected), "{text}: {lines:?}");
        }
    }

    #[test]
    fn a_topic_name_cannot_add_keys() {
        let command = ["true".to_owned()];
        let topics = ["a\"\ncount = 2\n#".to_owned()];
        assert!(
            build(
                "suite.toml",
                Options {
                    command: &command,
                    topics: &topics,
                    ..Options::default()
                }
            )
            .is_err()
        );
    }
}
