//! The plan of a round: a scenario under one kind of traffic.

use toml::Table;

use super::scenario::{list, name};

/// Producer groups: one busy group, two groups, and one record per pair every four seconds.
pub(super) const TRAFFIC: [&[&str]; 3] = [
    &["name = 'first', count = 4, rate = '10/s', record = { keys = 100 }"],
    &[
        "name = 'first', count = 3, rate = '10/s', record = { keys = 100 }",
        "name = 'second', count = 2, rate = '5/s', record = { keys = 100 }",
    ],
    &["name = 'first', count = 12, rate = '30/min', record = { keys = 100 }"],
];

pub(super) fn plan(scenario: &Table, leader: i32, traffic: &[&str]) -> String {
    let text = |key: &str, default: &str| {
        scenario
            .get(key)
            .map_or(default, |value| value.as_str().unwrap())
            .to_owned()
    };
    let groups = if scenario.contains_key("groups") {
        list(scenario, "groups")
    } else {
        traffic.to_vec()
    };
    let groups: Vec<_> = groups
        .iter()
        .map(|group| {
            format!(
                "{{ {group}, topics = ['orders'], config = {{ {} }} }}",
                text("producer", "")
            )
        })
        .collect();
    let mut plan = format!(
        "name = '{}'
outage-threshold = '2s'
topic = [{{ name = 'orders', assignment = [{}], config = {{ {} }} }}]
producers = [{}]
audit = {{ within = '3s' }}
phases = {{ warmup = '3s', steady = '2s', recovery = '{}' }}

[cluster]
{}
config = {{ {} }}
",
        name(scenario),
        format_args!(
            "[{0}], [{0}]",
            text("replicas", &format!("{leader}, {}", 3 - leader))
        ),
        text("topic", ""),
        groups.join(", "),
        text("recovery", "3s"),
        text("cluster", "brokers = 2\ncontrollers = 1"),
        text("config", ""),
    );
    for steps in scenario
        .get("steps")
        .into_iter()
        .flat_map(toml::Value::as_table)
    {
        plan.extend(steps.keys().flat_map(|at| {
            list(steps, at)
                .into_iter()
                .map(move |step| format!("[[step]]\nat = '{at}'\n{step}\n"))
        }));
    }
    plan
}
