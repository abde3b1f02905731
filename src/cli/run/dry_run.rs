//! `chaos run --dry-run`: shows what a run would do and need, without starting or writing anything.
//!
//! Formats the timeline and estimates from `plan` as text or JSON.

use std::io::Write;
use std::time::Duration;

use serde_json::{Value, json};

use super::dry_fleet::Preview;
use crate::run::{DryRun, Sample, Samples};
use chaos_cluster::ports_needed;
use chaos_common::digits::{bytes, grouped};
use chaos_model::describe::join;
use chaos_model::{EngineKind, Estimate, NetworkMode, units};
use chaos_plan::forecast::{Forecast, GroupForecast, RequesterForecast};
use chaos_plan::{Scenario, show, show_effects, show_groups};
use chaos_report::text::format::wrapped;
use chaos_report::text::style::Style;
use chaos_report::text::table::{Table, WIDTH, push_section};
use chaos_steps::fault::operation::{TimedStep, Work};

/// A caveat for estimates that come from the plan alone.
const STEADY_STATE_NOTE: &str = "Metadata requests are steady-state estimates: one per topic and \
                                 client, plus periodic refreshes. Steps and missing topics cause \
                                 additional requests.";

pub(super) fn print(
    plan: &Scenario,
    found: &DryRun,
    fleet: &Preview,
    json: bool,
    out: &mut dyn Write,
    colour: bool,
) -> std::io::Result<()> {
    let DryRun {
        samples,
        notes,
        warnings,
        disk,
        ..
    } = found;
    if json {
        let mut value = fleet.added_to(value(plan, warnings));
        if !samples.is_empty() {
            value["samples"] = json!(samples);
        }
        value["notes"] = json!(notes);
        value["disk"] =
            json!({ "needed_bytes_min": disk.needed_bytes(), "free_bytes": disk.free_bytes() });
        return writeln!(out, "{value:#}");
    }
    write!(
        out,
        "{}{}",
        text(plan, warnings, Style { colour }),
        fleet.text(Style { colour })
    )?;
    let mut lines = Vec::new();
    for (title, section) in [("Records", &sample_lines(samples)), ("Notes", notes)] {
        push_section(
            &mut lines,
            title,
            section.iter().map(|line| format!("  {line}")).collect(),
            Style { colour },
        );
    }
    for line in &lines {
        writeln!(out, "{line}")?;
    }
    Ok(())
}

pub(in crate::cli) fn sample_lines(all: &[Samples]) -> Vec<String> {
    let mut lines = Vec::new();
    for Samples {
        group,
        records,
        format,
        remark,
        samples,
    } in all
    {
        let of_file = records
            .map(|records| format!(", of {} in the file", grouped(records)))
            .unwrap_or_default();
        let format = format
            .map(|format| format!(" (format = \"{format}\")"))
            .unwrap_or_default();
        lines.push(format!("The first records of `{group}`{of_file}{format}:"));
        for Sample {
            key,
            headers,
            value,
        } in samples
        {
            let headers = headers
                .iter()
                .map(|(name, value)| format!("{name}: {}  ", value.as_deref().unwrap_or("null")));
            let before =
                String::from_iter(key.iter().map(|key| format!("key {key}  ")).chain(headers));
            lines.push(format!("  {before}{}", value.as_deref().unwrap_or("null")));
        }
        lines.extend(remark.map(|remark| format!("About that file: {remark}.")));
    }
    lines
}

fn text(plan: &Scenario, warnings: &[String], style: Style) -> String {
    let forecast = Forecast::new(plan);
    let mut lines = vec![style.heading(&format!(
        "{}: dry run; nothing is started or written",
        plan.name
    ))];
    if plan.needs_existing_cluster() {
        let cluster = plan.existing.as_ref().map(|existing| {
            format!(
                " {} with brokers {}",
                existing.cluster_id,
                join(&existing.brokers)
            )
        });
        lines.push(format!(
            "{}, seed {}, on an existing cluster{}",
            plan.source.path,
            plan.seed,
            cluster.unwrap_or_default()
        ));
    } else {
        let nodes = plan.cluster.layout.describe(plan.cluster.uses_zookeeper);
        lines.push(format!(
            "{}, seed {}, {}: {nodes}",
            plan.source.path,
            plan.seed,
            plan.cluster.release()
        ));
        lines.extend(wrapped(&requirements(plan, &forecast), WIDTH));
    }
    push_section(
        &mut lines,
        "Nodes",
        show_groups::node_text(&plan.node_map)
            .iter()
            .map(|line| format!("  {line}"))
            .collect(),
        style,
    );
    push_section(
        &mut lines,
        "Timeline from the start of the load",
        timeline_table(plan).lines(style),
        style,
    );
    push_section(&mut lines, "Load", load(&forecast).lines(style), style);
    let groups = plan
        .groups
        .iter()
        .flat_map(show_groups::text)
        .map(|line| format!("  {line}"))
        .collect();
    push_section(&mut lines, "Consumer groups", groups, style);
    let apps = plan
        .apps
        .iter()
        .flat_map(show_groups::app_text)
        .map(|line| format!("  {line}"))
        .collect();
    push_section(&mut lines, "Applications", apps, style);
    push_section(
        &mut lines,
        "Rules",
        plan.rules
            .iter()
            .map(|rule| format!("  {}", show_groups::rule_text(rule)))
            .collect(),
        style,
    );
    let effects = show_effects::text(&plan.effects)
        .iter()
        .map(|line| format!("  {line}"))
        .collect();
    push_section(&mut lines, "Flows, checks and helpers", effects, style);
    push_section(
        &mut lines,
        "Requesters",
        requesters(&forecast).lines(style),
        style,
    );
    let expected = plan
        .expectations
        .iter()
        .map(|expectation| format!("  {expectation}"))
        .collect();
    push_section(&mut lines, "Expectations", expected, style);
    push_section(
        &mut lines,
        "Aborts if",
        plan.abort_if
            .iter()
            .map(|condition| format!("  {condition}"))
            .collect(),
        style,
    );
    lines.push(String::new());
    lines.extend(wrapped(STEADY_STATE_NOTE, WIDTH));
    for warning in warnings {
        lines.extend(wrapped(&format!("warning: {warning}"), WIDTH));
    }
    lines.join("\n") + "\n"
}

fn requirements(plan: &Scenario, forecast: &Forecast) -> String {
    let ports = ports_needed(&plan.cluster);
    let network = match plan.cluster.network {
        NetworkMode::Bridge => "a dedicated network",
        NetworkMode::Host => "the host network",
    };
    let mut text = format!(
        "Requires {} Kafka nodes with up to {} MiB of memory in total, {network} and {ports} \
         ports on 127.0.0.1; {} clients open up to {} connections.",
        forecast.nodes,
        forecast.memory_bytes >> 20,
        grouped(forecast.clients()),
        grouped(forecast.connections_max()),
    );
    let engines = plan
        .producers
        .iter()
        .map(|group| (&group.name, group.engine))
        .chain(plan.groups.iter().map(|group| (&group.name, group.engine)));
    let java_groups: Vec<&str> = engines
        .filter(|(_, engine)| *engine == EngineKind::Java)
        .map(|(name, _)| name.as_str())
        .collect();
    if !java_groups.is_empty() {
        text.push_str(&format!(
            " The clients of {} run in separate JVMs, which need additional memory.",
            java_groups.join(", ")
        ));
    }
    text
}

fn timeline_table(plan: &Scenario) -> Table {
    let timeline = plan.timeline();
    let mut table = Table::new(&["expected", "<range", "<event"]);
    let row = |at: Estimate, what: String| [show::time_text(at), range(at), what];
    table.row(row(
        Estimate::default(),
        format!("warm-up for {}", units::show_duration(plan.phases.warmup)),
    ));
    let steady = format!(
        "steady state for {} (baseline)",
        units::show_duration(plan.phases.steady)
    );
    table.row(row(Estimate::exactly(timeline.steady_at), steady));
    for ((at, step), number) in timeline.steps.iter().zip(1..) {
        table.row(row(
            *at,
            format!(
                "{} (step {number}, line {})",
                step.operation.summary, step.line
            ),
        ));
        rounds(&mut table, step, 1);
    }
    table.row(row(
        timeline.recovery_at,
        format!(
            "recovery for {}",
            units::show_duration(plan.phases.recovery)
        ),
    ));
    table.row(row(timeline.end_at, "end of the load".to_owned()));
    table
}

/// Steps inside `repeat`, with their times within a round.
fn rounds(table: &mut Table, step: &TimedStep, depth: usize) {
    let Work::Repeat(_, steps) = &step.operation.work else {
        return;
    };
    for inner in steps {
        let what = format!(
            "{:width$}{} (line {})",
            "",
            inner.operation.summary,
            inner.line,
            width = 2 * depth
        );
        table.row([
            format!("+{}", units::show_duration(inner.at)),
            "in each round".to_owned(),
            what,
        ]);
        rounds(table, inner, depth + 1);
    }
}

/// The range of an estimate; empty for an exact time.
fn range(at: Estimate) -> String {
    if at.least == at.most {
        String::new()
    } else {
        format!("{} to {}", whole_seconds(at.least), whole_seconds(at.most))
    }
}

fn whole_seconds(time: Duration) -> String {
    units::show_duration(Duration::from_secs(time.as_secs()))
}

fn load(forecast: &Forecast) -> Table {
    let mut table = Table::new(&[
        "<group",
        "producers",
        "clients",
        "records/s",
        "bytes/s",
        "records",
        "connections",
        "Metadata requests",
        "<duration",
    ]);
    for group in &forecast.groups {
        let per_second = |amount: Option<f64>, show: fn(u64) -> String| {
            amount.map_or("?".to_owned(), |amount| show(amount.round() as u64))
        };
        table.row([
            group.name.clone(),
            grouped(group.producers.into()),
            grouped(group.clients.into()),
            per_second(group.records_per_second, grouped),
            per_second(group.bytes_per_second, bytes),
            per_second(group.records, grouped),
            format!("<= {}", grouped(group.connections_max)),
            group
                .metadata_requests
                .map_or("?".to_owned(), |count| format!("~{}", grouped(count))),
            format!("~{}", whole_seconds(group.sends_for)),
        ]);
    }
    table
}

fn requesters(forecast: &Forecast) -> Table {
    let mut table = Table::new(&["<group", "requesters", "requests/s", "requests"]);
    for group in &forecast.requesters {
        let rounded = |amount: f64| grouped(amount.round() as u64);
        let of_run = format!("~{}", rounded(group.metadata_requests));
        table.row([
            group.name.clone(),
            grouped(group.requesters.into()),
            rounded(group.requests_per_second),
            of_run,
        ]);
    }
    table
}

/// The output of `chaos plan show --json`, plus the estimates.
fn value(plan: &Scenario, warnings: &[String]) -> Value {
    let forecast = Forecast::new(plan);
    let mut value = show::to_json(plan);
    value["warnings"] = warnings.into();
    value["needs"] = json!({
        "nodes": forecast.nodes,
        "memory_bytes": forecast.memory_bytes,
        "ports": ports_needed(&plan.cluster),
        "clients": forecast.clients(),
        "connections_max": forecast.connections_max(),
    });
    value["load"] = forecast.groups.iter().map(group_value).collect();
    value["requests"] = forecast.requesters.iter().map(requester_value).collect();
    value
}

fn group_value(group: &GroupForecast) -> Value {
    json!({
        "group": group.name,
        "producers": group.producers,
        "clients": group.clients,
        "records_per_second": group.records_per_second,
        "bytes_per_second": group.bytes_per_second,
        "records": group.records,
        "connections_max": group.connections_max,
        "metadata_requests": group.metadata_requests,
        "sends_for_ms": chaos_common::clock::millis(group.sends_for),
    })
}

fn requester_value(group: &RequesterForecast) -> Value {
    json!({
        "group": group.name,
        "requesters": group.requesters,
        "requests_per_second": group.requests_per_second,
        "metadata_requests": group.metadata_requests,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLAN: &str = r#"name = "dry"

[[topic]]
name = "orders"
partitions = 3
replication = 3

[[producers]]
name = "steady"
count = 50
topics = ["orders"]
rate = "20/s"
config = { "metadata.max.age.ms" = 10000 }

[[producers]]
name = "fast"
topics = ["orders"]
rate = "max"

[[requesters]]
name = "storm"
count = 2
rate = "5/s"
list = "all"

[[step]]
at = "0s"
rolling = { down = "4s", then = "isr-full" }

[[step]]
at = "1s"
repeat = { times = 2, steps = [{ at = "3s", pause = { broker = 2 } }, { at = "4s", unpause = { broker = 2 } }] }

[[expect]]
metric = "records.failed"
is = "== 0"
"#;

    fn plan() -> Scenario {
        chaos_plan::read("plans/dry.toml", PLAN)
            .unwrap_or_else(|problems| panic!("{problems}"))
            .plan
    }

    #[test]
    fn the_page_has_times_with_ranges_load_and_needs() {
        let text = text(&plan(), &["a remark".to_owned()], Style { colour: false });
        insta::assert_snapshot!(text);
    }

    #[test]
    fn json_has_the_same_values_and_null_for_unknown_ones() {
        let value = value(&plan(), &["a remark".to_owned()]);
        assert_eq!(
            value["needs"],
            json!(
                {
                    "nodes": 3,
                    "memory_bytes": 3_u64 * (768 << 20),
                    "ports": 6,
                    "clients": 53,
                    "connections_max": 206
                }
            )
        );
        assert_eq!(
            (
                &value["load"][0]["records_per_second"],
                &value["load"][1]["records_per_second"]
            ),
            (&json!(1000.0), &Value::Null)
        );
        assert_eq!(
            (
                &value["steps"][0]["at_ms"]["expected"],
                &value["warnings"][0]
            ),
            (&json!(15_000), &json!("a remark"))
        );
    }
}
