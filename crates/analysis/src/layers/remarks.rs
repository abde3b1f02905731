//! Further notes on a step: how long brokers disagreed, leader flaps, and unclean elections.

use std::collections::BTreeMap;

use super::Layers;
use super::index::PartitionKey;
use super::log::{ChangeKind, PartitionChange};
use super::step::LayerStep;
use super::text::{describe_leader, leader, leader_and_epoch};
use crate::explanation::phrases::span;
use chaos_common::digits::joined;
use chaos_common::ids::{BrokerId, LeaderEpoch};
use chaos_common::ordering::Order;

/// A shorter disagreement is normal propagation delay.
const DISAGREEMENT_MIN_US: i64 = 100_000;

/// A leader that returns within this time has flapped.
const FLAP_US: i64 = 50_000;

pub(crate) fn for_step(layers: &Layers, step: &LayerStep<'_>) -> Vec<String> {
    [disagreement, flaps, unclean]
        .iter()
        .filter_map(|remark| remark(layers, step))
        .collect()
}

/// When a broker reported a change. `None` if it had not by the end.
type BrokerReport = (Option<i64>, BrokerId);

/// When each broker reported the change. Brokers that were down or had just started are omitted.
fn reported_at(
    layers: &Layers,
    step: &LayerStep<'_>,
    change: &PartitionChange,
) -> Vec<BrokerReport> {
    let written_us = change.written.earliest_us();
    let watched = layers
        .caches
        .brokers(written_us)
        .filter(|broker| layers.caches.is_probed(*broker, change.partition));
    let shown = watched.map(|broker| {
        (
            layers
                .first_reported(broker, change)
                .map(|bounds| bounds.time_us),
            broker,
        )
    });
    let counts = |(time_us, broker): &BrokerReport| {
        layers.nodes.is_settled(*broker, written_us)
            && !layers
                .nodes
                .was_down(*broker, written_us, time_us.unwrap_or(step.end_us))
    };
    let mut shown: Vec<_> = shown.filter(counts).collect();
    shown.order_by_key(|(time_us, _)| time_us.unwrap_or(i64::MAX));
    shown
}

/// Only the leader matters to a client, so brokers that differ in the ISR alone do not disagree.
fn disagreement(layers: &Layers, step: &LayerStep<'_>) -> Option<String> {
    let mut longest: Option<(i64, &PartitionChange, [BrokerReport; 2])> = None;
    let mut count = 0;
    for change in step.changes.values().filter(|change| change.moves_leader()) {
        let shown = reported_at(layers, step, change);
        let (Some(first), Some(last)) = (shown.first().copied(), shown.last().copied()) else {
            continue;
        };
        let Some(first_us) = first.0 else { continue };
        let length_us = last.0.unwrap_or(step.end_us) - first_us;
        if length_us < DISAGREEMENT_MIN_US {
            continue;
        }
        count += 1;
        if longest
            .as_ref()
            .is_none_or(|(longest_us, ..)| length_us > *longest_us)
        {
            longest = Some((length_us, change, [first, last]));
        }
    }
    let (length_us, change, [(first_us, first), (last_us, last)]) = longest?;
    let partition = layers.index.partition_name(change.partition);
    let end = if last_us.is_some() {
        ""
    } else {
        ", until the end"
    };
    let meanwhile =
        first_us.and_then(|first_us| layers.caches.at(last, change.partition, first_us));
    let returned = meanwhile.map_or_else(
        || "no such partition".to_owned(),
        |shown| describe_leader(shown.leader, shown.epoch),
    );
    let others = if count > 1 {
        format!(" (the longest of {count} partitions)")
    } else {
        String::new()
    };
    Some(format!(
        "Brokers disagreed on the leader of {partition} for {}{end}{others}: after broker {first} \
         had the change, broker {last} still returned {returned}.",
        span(length_us)
    ))
}

/// Each partition's leaders in log order, starting with the one before the step.
fn leaders(
    layers: &Layers,
    step: &LayerStep<'_>,
) -> BTreeMap<PartitionKey, Vec<(i64, Option<BrokerId>, LeaderEpoch)>> {
    let mut leaders: BTreeMap<PartitionKey, Vec<_>> = BTreeMap::new();
    let within = |change: &&PartitionChange| {
        (step.began_us..step.until_us).contains(&change.written.earliest_us())
    };
    for change in layers
        .log
        .changes()
        .iter()
        .filter(within)
        .filter(|change| change.kind == ChangeKind::NewEpoch)
    {
        let history = leaders.entry(change.partition).or_default();
        if history.is_empty()
            && let Some(before) = change.before
        {
            history.push((i64::MIN, before.leader, before.epoch));
        }
        history.push((
            change.written.earliest_us(),
            change.after.leader,
            change.after.epoch,
        ));
    }
    leaders
}

/// Leadership that returns to the same broker, either after a period without a leader or very
/// quickly.
fn flaps(layers: &Layers, step: &LayerStep<'_>) -> Option<String> {
    let mut flaps = Vec::new();
    for (partition, leaders) in leaders(layers, step) {
        for &[
            (_, before, _),
            (left_us, between, _),
            (returned_us, after, _),
        ] in leaders.windows(3).filter_map(<[_]>::first_chunk)
        {
            let is_quick = returned_us - left_us <= FLAP_US;
            if before.is_some()
                && before == after
                && between != before
                && (between.is_none() || is_quick)
            {
                let took = span(returned_us - left_us);
                let partition = layers.index.partition_name(partition);
                flaps.push(format!(
                    "{partition}: leader {} -> {} -> {} within {took}",
                    leader(before),
                    leader(between),
                    leader(after)
                ));
                break;
            }
        }
    }
    let first = flaps.first()?;
    Some(if flaps.len() == 1 {
        format!("Leadership moved away and back on {first}.")
    } else {
        format!(
            "Leadership moved away and back on {} partitions, such as {first}.",
            flaps.len()
        )
    })
}

/// Unclean elections, whose leaders may lack committed records.
fn unclean(layers: &Layers, step: &LayerStep<'_>) -> Option<String> {
    let is_unclean = |change: &&&PartitionChange| {
        change.after.is_unclean && !change.before.is_some_and(|before| before.is_unclean)
    };
    let unclean: Vec<&&PartitionChange> = step.changes.values().filter(is_unclean).collect();
    let first = unclean.first()?;
    let isr = |set| format!("[{}]", joined(layers.index.nodes(set), " "));
    let before = first
        .before
        .map_or_else(|| "?".to_owned(), |before| isr(before.isr));
    let partition = layers.index.partition_name(first.partition);
    let others = if unclean.len() > 1 {
        format!(" ({} partitions)", unclean.len())
    } else {
        String::new()
    };
    Some(format!(
        "Unclean election: {partition} now has {}, ISR {before} -> {}{others}.",
        leader_and_epoch(first.after),
        isr(first.after.isr)
    ))
}
