//! Derives a plan that runs every client at once from a plan with one client. Pure.
//!
//! Each producer group is cloned per client, on the same topics, so that all clients see the same
//! fault at the same moment.

use std::time::Duration;

use anyhow::{Context as _, bail};
use chaos_model::{Load, ProducerSpec};
use chaos_plan::Scenario;
use chaos_recording::steps::{Subject, TopicChange};

use chaos_plan::units::{self, Rate};
use toml::{Table, Value};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Client {
    /// Its name in tables and in the names of its groups.
    pub(crate) name: &'static str,
    /// Its `engine` value in a plan.
    pub(crate) engine: &'static str,
}

pub(crate) const NATIVE: &str = "native";
/// The client that it is compared with.
pub(crate) const REFERENCE: &str = "java";
/// A second instance of the reference, to measure its own variation.
pub(crate) const CONTROL: &str = "java-b";

/// All clients, in the order of tables.
pub(crate) const CLIENTS: [Client; 4] = [
    Client {
        name: NATIVE,
        engine: "native",
    },
    Client {
        name: "librdkafka",
        engine: "librdkafka",
    },
    Client {
        name: REFERENCE,
        engine: "java",
    },
    Client {
        name: CONTROL,
        engine: "java",
    },
];

/// Records per second and producer. The brokers log every request, which overloads two cores at the
/// rates of the shipped plans.
const RATE_MAX: f64 = 5.0;

/// Metrics that only the native producer reports. Expecting them of other clients would make every
/// verdict UNKNOWN.
const NATIVE_ONLY: [&str; 3] = [
    "metadata-requests.by-age.per-producer",
    "partitions.cached.min",
    "partitions.cached.max",
];

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct VariantGroup {
    /// Its name in the variant.
    pub(crate) name: String,
    pub(crate) client: &'static str,
    /// The original group that it is a clone of.
    pub(crate) of: String,
    pub(crate) count: usize,
}

/// A derived plan.
#[derive(Clone, Debug)]
pub(crate) struct Variant {
    pub(crate) plan: String,
    /// The derived plan.
    pub(crate) text: String,
    pub(crate) groups: Vec<VariantGroup>,
    /// The groups that a client cannot run, each with the reason.
    pub(crate) left_out: Vec<String>,
    /// Whether records have due times, so that the generator's lateness is measurable.
    pub(crate) has_due_times: bool,
    pub(crate) takes_nodes_down: bool,
    /// The topic of the first `add-partitions` step, and its original partition count.
    pub(crate) growth: Option<(String, u32)>,
    /// The expected duration from the start of the warm-up to the end of the recovery.
    pub(crate) load: Duration,
}

/// Returns why a client cannot run a group, or `None` if it can.
pub(crate) type RejectionCheck<'a> = &'a dyn Fn(&ProducerSpec) -> Option<String>;

/// Derives the variant of a plan for these clients.
///
/// # Errors
/// The plan is invalid, or no client can run one of its groups.
pub(crate) fn derive(
    text: &str,
    clients: &[Client],
    rejection: RejectionCheck<'_>,
) -> anyhow::Result<Variant> {
    let mut plan: Table = text.parse().context("the plan is not valid TOML")?;
    let name = plan
        .get("name")
        .and_then(Value::as_str)
        .context("the plan has no name")?
        .to_owned();
    let originals = tables(&plan, "producers");
    let mut groups = Vec::new();
    let mut clones = Vec::new();
    let mut left_out = Vec::new();
    for original in &originals {
        let original_name = original
            .get("name")
            .and_then(Value::as_str)
            .context("a group has no name")?;
        let count = original
            .get("count")
            .and_then(Value::as_integer)
            .map_or(Ok(1), usize::try_from)?;
        // Rounds up so that every client has a producer. The total exceeds the plan's by less than
        // one producer per client.
        let each = count.div_ceil(clients.len());
        for client in clients {
            let clone = clone_of(original, *client, original_name, each)?;
            if let Some(why) = rejection_reason(&plan, &clone, rejection)? {
                left_out.push(format!(
                    "{} cannot run `{original_name}`: {why}",
                    client.name
                ));
                continue;
            }
            groups.push(VariantGroup {
                name: group_name(*client, original_name),
                client: client.name,
                of: original_name.to_owned(),
                count: each,
            });
            clones.push(Value::Table(clone));
        }
        if !groups.iter().any(|group| group.of == original_name) {
            bail!(
                "no client can run the group `{original_name}`: {}",
                left_out.join("; ")
            );
        }
    }
    plan.insert("producers".to_owned(), Value::Array(clones));
    let expectations = expectations(&plan, &groups);
    plan.insert("expect".to_owned(), Value::Array(expectations));
    let text = toml::to_string(&plan)?;
    let checked = chaos_plan::read("the derived plan", &text)?.plan;
    let takes_nodes_down = tables(&plan, "step").iter().any(takes_a_node_down);
    let has_due_times = checked
        .producers
        .iter()
        .any(|group| matches!(group.load, Load::Open { .. }));
    let growth = growth(&checked);
    let load = checked.timeline().end_at.expected;
    Ok(Variant {
        plan: name,
        text,
        groups,
        left_out,
        has_due_times,
        takes_nodes_down,
        growth,
        load,
    })
}

fn growth(plan: &Scenario) -> Option<(String, u32)> {
    plan.steps.iter().find_map(|step| {
        let Subject::Topic {
            name: topic,
            change: TopicChange::Grow { .. },
        } = &step.operation.subject
        else {
            return None;
        };
        let before = plan.topics.iter().find(|spec| spec.name == *topic)?;
        Some((topic.to_string(), before.partitions))
    })
}

fn takes_a_node_down(step: &Table) -> bool {
    match step.get("repeat").and_then(Value::as_table) {
        Some(repeat) => tables(repeat, "steps").iter().any(takes_a_node_down),
        None => ![
            "add-partitions",
            "create-topic",
            "delete-topic",
            "delete-records",
            "wait",
        ]
        .iter()
        .any(|key| step.contains_key(*key)),
    }
}

fn tables(plan: &Table, key: &str) -> Vec<Table> {
    let entries = plan
        .get(key)
        .and_then(Value::as_array)
        .map_or(&[][..], Vec::as_slice);
    entries
        .iter()
        .filter_map(|entry| entry.as_table().cloned())
        .collect()
}

fn group_name(client: Client, group: &str) -> String {
    format!("{}-{group}", client.name)
}

fn clone_of(original: &Table, client: Client, group: &str, count: usize) -> anyhow::Result<Table> {
    let mut clone = original.clone();
    clone.insert("name".to_owned(), group_name(client, group).into());
    clone.insert("engine".to_owned(), client.engine.into());
    clone.insert("count".to_owned(), i64::try_from(count)?.into());
    let rate = original
        .get("rate")
        .and_then(Value::as_str)
        .map(units::rate);
    if matches!(rate, Some(Ok(Rate::PerSecond(rate))) if rate > RATE_MAX) {
        clone.insert("rate".to_owned(), format!("{RATE_MAX}/s").into());
    }
    Ok(clone)
}

/// Why a client rejects a group. It is checked in a plan without other groups.
fn rejection_reason(
    plan: &Table,
    clone: &Table,
    rejection: RejectionCheck<'_>,
) -> anyhow::Result<Option<String>> {
    let mut alone = plan.clone();
    alone.insert(
        "producers".to_owned(),
        Value::Array(vec![Value::Table(clone.clone())]),
    );
    alone.remove("expect");
    match chaos_plan::read("the derived plan", &toml::to_string(&alone)?) {
        Ok(checked) => Ok(checked.plan.producers.first().and_then(rejection)),
        Err(problems) => Ok(Some(problems.lines().join("; "))),
    }
}

/// Copies each group's expectations to those of its clones that report the metric. Expectations
/// without a group are kept.
fn expectations(plan: &Table, groups: &[VariantGroup]) -> Vec<Value> {
    let mut all = Vec::new();
    for expectation in tables(plan, "expect") {
        let native_only = expectation
            .get("metric")
            .and_then(Value::as_str)
            .is_some_and(|metric| NATIVE_ONLY.contains(&metric));
        let Some(name) = expectation.get("group").and_then(Value::as_str) else {
            all.push(Value::Table(expectation));
            continue;
        };
        for group in groups
            .iter()
            .filter(|group| group.of == name && (!native_only || group.client == NATIVE))
        {
            let mut clone = expectation.clone();
            clone.insert("group".to_owned(), group.name.clone().into());
            all.push(Value::Table(clone));
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn shipped() -> Vec<String> {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("plans");
        let files = std::fs::read_dir(folder)
            .unwrap()
            .map(|entry| entry.unwrap().path());
        let plans = files.filter(|file| {
            file.extension()
                .is_some_and(|extension| extension == "toml")
        });
        plans
            .map(|file| std::fs::read_to_string(file).unwrap())
            .collect()
    }

    #[test]
    fn variants_of_all_shipped_plans_pass_the_check_and_keep_the_rest_of_the_plan() {
        let plans = shipped();
        assert!(plans.len() >= 7);
        for text in plans {
            let variant = derive(&text, &CLIENTS, &|_| None).unwrap();
            let original = chaos_plan::read("original", &text).unwrap().plan;
            let derived = chaos_plan::read("derived", &variant.text).unwrap().plan;
            let reason = match original.name.as_str() {
                "exactly-once" => Some("the native engine has no transactions"),
                "dns-move" => Some("librdkafka cannot run"),
                _ => None,
            };
            let (left_out, clients) = if reason.is_some() {
                (original.producers.len(), CLIENTS.len() - 1)
            } else {
                (0, CLIENTS.len())
            };
            assert_eq!(
                variant.left_out.len(),
                left_out,
                "{}: {:?}",
                variant.plan,
                variant.left_out
            );
            assert!(
                variant
                    .left_out
                    .iter()
                    .all(|why| reason.is_some_and(|reason| why.contains(reason))),
                "{:?}",
                variant.left_out
            );
            assert_eq!(derived.producers.len(), original.producers.len() * clients);
            assert_eq!(
                (&derived.cluster, &derived.topics, derived.phases),
                (&original.cluster, &original.topics, original.phases)
            );
            assert_eq!(
                tables(&variant.text.parse().unwrap(), "step"),
                tables(&text.parse().unwrap(), "step")
            );
            assert_eq!(derived.steps.len(), original.steps.len());
            for (clone, described) in derived.producers.iter().zip(&variant.groups) {
                let source = original
                    .producers
                    .iter()
                    .find(|group| group.name == described.of)
                    .unwrap();
                assert_eq!(clone.name, format!("{}-{}", described.client, described.of));
                let load = match source.load {
                    Load::Open {
                        rate_per_second,
                        arrivals,
                    } => Load::Open {
                        rate_per_second: rate_per_second.min(5.0),
                        arrivals,
                    },
                    other => other,
                };
                assert_eq!(
                    (clone.load, clone.record, clone.active, &clone.config),
                    (load, source.record, source.active, &source.config)
                );
                assert_eq!(clone.count as usize, described.count);
            }
            let producers =
                |plan: &Scenario| plan.producers.iter().map(|group| group.count).sum::<u32>();
            let before = producers(&original);
            let now = producers(&derived);
            let groups = original.producers.len() as u32;
            assert!(
                left_out > 0 || before <= now && now < before + CLIENTS.len() as u32 * groups,
                "{}: {before} producers became {now}",
                variant.plan
            );
        }
    }

    const PLAN: &str = r#"
name = "small"
[[topic]]
name = "orders"
partitions = 1
replication = 1
[[producers]]
name = "steady"
count = 10
topics = ["orders"]
rate = "20/s"
[[expect]]
metric = "records.failed"
group = "steady"
is = "== 0"
[[expect]]
metric = "partitions.cached.min"
group = "steady"
is = "== 1"
"#;

    #[test]
    fn expectations_are_copied_to_clones_that_report_the_metric() {
        let variant = derive(PLAN, &CLIENTS, &|_| None).unwrap();
        let plan = chaos_plan::read("derived", &variant.text).unwrap().plan;
        let groups = |metric: &str| {
            let matching = plan
                .expectations
                .iter()
                .map(ToString::to_string)
                .filter(|text| text.starts_with(metric));
            matching.collect::<Vec<_>>()
        };
        assert_eq!(groups("records.failed").len(), CLIENTS.len());
        assert_eq!(groups("partitions.cached.min").len(), 1);
        assert_eq!(
            variant
                .groups
                .iter()
                .map(|group| group.count)
                .collect::<Vec<_>>(),
            [3, 3, 3, 3]
        );
    }

    #[test]
    fn a_client_that_rejects_a_group_is_left_out_with_its_reason() {
        let rejection = |group: &ProducerSpec| {
            (group.engine.name() == "librdkafka").then(|| "no such key".to_owned())
        };
        let variant = derive(PLAN, &CLIENTS, &rejection).unwrap();
        assert_eq!(
            variant.left_out,
            ["librdkafka cannot run `steady`: no such key"]
        );
        assert_eq!(variant.groups.len(), 3);
        assert!(!variant.text.contains("librdkafka"));
        assert!(derive(PLAN, &CLIENTS, &|_| Some("no".to_owned())).is_err());
    }

    #[test]
    fn growth_starts_from_the_planned_partition_count() {
        let growth = |text: &str| derive(text, &CLIENTS, &|_| None).unwrap().growth;
        assert_eq!(growth(PLAN), None);
        assert_eq!(
            growth(&format!(
                "{PLAN}[[step]]\nat = '0s'\nadd-partitions = {{ topic = 'orders', to = 6 }}\n"
            )),
            Some(("orders".to_owned(), 1))
        );
    }

    #[test]
    fn only_node_steps_take_nodes_down() {
        let with = |step: &str| {
            let text = format!("{PLAN}[[step]]\nat = '0s'\n{step}\n");
            derive(&text, &CLIENTS, &|_| None).unwrap().takes_nodes_down
        };
        assert!(!with("add-partitions = { topic = 'orders', to = 6 }"));
        assert!(with("kill = { broker = 2 }"));
        assert!(with("rolling = { then = 'clients-recovered' }"));
        assert!(!with("wait = { for = 'clients-recovered' }"));
        assert!(with(
            "repeat = { times = 2, steps = [{ at = '0s', restart = { broker = 1, down = '4s' } }] \
             }"
        ));
    }
}
