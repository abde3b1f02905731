//! The impact of each episode on each consumer group.

use super::advice::{Case, Proven};
use super::attribution::Attribution;
use super::damage::model::DamageCause;
use super::damage::skips;
use super::outage::{ClientKind, ClientOutage};
use crate::Analysis;
use crate::explanation::model::{Parts, Subject, cause_ms, stated_ms};
use crate::explanation::phrases::{clause, span};
use crate::groups::model::{
    ConsumerGroup, GroupTotals, History, PartitionPause, Source, Trigger, kept, length_ms,
};
use chaos_causes::{Cause, Reason};
use chaos_common::clock::SECOND_US;
use chaos_common::digits::{counted, grouped, seconds};
use chaos_common::ordering::Order;
use chaos_model::GroupSpec;
use chaos_recording::steps::InternalTopic;

/// The `layer` of a group's pause in `run.json`.
const GROUP_LAYER: &str = "consumer_group";

/// Longer than the default session timeout of a member.
const SETTLES_US: i64 = 60 * SECOND_US;

/// The affected groups, longest pause first. With `episode` as `None`, the outages that no step
/// explains.
pub(super) fn outages(analysis: &Analysis, episode: Option<usize>) -> Vec<ClientOutage> {
    let Attribution {
        episodes, windows, ..
    } = analysis.attribution();
    let belongs_to = |at: usize, source: Source| {
        let is_recent = episodes[at]
            .end_us
            .is_none_or(|end_us| source.at_us <= end_us + SETTLES_US);
        is_recent
            && episodes[at]
                .windows
                .iter()
                .any(|window| Some(windows[*window].step) == source.step)
    };
    let keep = |source| {
        episode.map_or_else(
            || !(0..episodes.len()).any(|at| belongs_to(at, source)),
            |at| belongs_to(at, source),
        )
    };
    let target = episode
        .and_then(|at| episodes[at].first.subject.members())
        .map(|(group, _)| group);
    let affected = |group: &ConsumerGroup| {
        let outage = outage(analysis, group, &keep);
        (outage.cause != Cause::None || target == Some(&group.name)).then_some(outage)
    };
    let measured = analysis
        .consumer_groups()
        .iter()
        .filter(|group| !group.history.lacks_fetches);
    let mut outages = Vec::from_iter(measured.filter_map(affected));
    outages.order_by_key(|outage| -outage.longest_outage_ms);
    outages
}

fn outage(
    analysis: &Analysis,
    group: &ConsumerGroup,
    keep: &dyn Fn(Source) -> bool,
) -> ClientOutage {
    let history = &group.history;
    let spec = analysis.settings.consumer_group(&group.name);
    let totals = history.totals(keep);
    let pauses = kept(&history.pauses, keep);
    let rebalances = kept(&history.rebalances, keep);
    let longest = pauses
        .iter()
        .copied()
        .max_by_key(|pause| length_ms(&pause.during));
    let skip = skips::by_cause(analysis, group, keep)
        .into_iter()
        .max_by_key(|skip| skip.records)
        .map(|skip| skip.cause);
    let cause = main_cause(longest, skip, &totals, !rebalances.is_empty());
    let periods = || {
        pauses
            .iter()
            .map(|pause| &pause.during)
            .chain(rebalances.iter().map(|rebalance| &rebalance.during))
    };
    let end_us = periods().map(|during| during.end).max();
    let total_partitions = history
        .partitions_at(end_us.unwrap_or(i64::MAX))
        .max(totals.paused_partitions);
    let commits = spec
        .zip(longest)
        .and_then(|(spec, pause)| costly_commits(history, spec, pause));
    let mut proofs = Vec::from_iter(skip.map(Proven::Damage));
    // If commits took most of the pause, its cause gets no advice: more members would wait for the
    // same commits.
    if let Some(pause) = longest
        && commits.is_none()
    {
        proofs.push(Proven::Pause(pause.proof.reason.cause));
    }
    let mut triggers = rebalances.iter().map(|rebalance| rebalance.trigger);
    if triggers.any(|trigger| trigger == Trigger::PollTimeout) {
        proofs.push(Proven::Pause(Cause::MaxPollInterval));
    }
    if totals.reprocessed > Some(0) {
        proofs.push(Proven::Reprocessed);
    }
    let (mut explanation, mut parts) = explanation(analysis, &group.name, longest, &totals);
    if let Some(text) = commits {
        explanation += &parts.remark(Subject::Other, text);
    }
    if let Some(reason) = longest.and_then(|pause| coordinator_block(analysis, group, pause)) {
        add_coordinator_block(&mut explanation, &mut parts, clause(reason, &group.name));
        proofs.push(Proven::OffsetsReplicas);
    }
    let case = Case {
        during_us: longest.map_or(0..0, |pause| pause.during.clone()),
        cause_ms: longest.map_or(0, |pause| {
            cause_ms(&pause.breakdown, pause.proof.reason.cause)
        }),
        has_resumed: longest.is_none_or(|pause| pause.resumed),
        group: Some((&totals, total_partitions)),
        ..Case::new(analysis, &group.name, proofs)
    };
    let breakdown = longest.map_or_else(Vec::new, |pause| pause.breakdown.clone());
    ClientOutage {
        client: group.name.clone(),
        kind: if group.is_app {
            ClientKind::ApplicationGroup
        } else {
            ClientKind::ConsumerGroup
        },
        cause,
        layer: Some(GROUP_LAYER.to_owned()),
        node: breakdown
            .iter()
            .find(|part| part.cause == cause)
            .and_then(|part| part.node),
        group: Some(group.name.clone()),
        partition: longest.map(|pause| pause.partition.to_string()),
        stalled_pairs: totals.paused_partitions,
        total_pairs: total_partitions,
        never_recovered: totals.paused_at_end,
        longest_outage_ms: totals.longest_pause_ms,
        stall_us: periods().map(|during| during.start).min().unwrap_or(0)..end_us.unwrap_or(0),
        breakdown,
        explanation,
        parts,
        advice: case.advice(),
        group_totals: Some(totals),
        ..ClientOutage::default()
    }
}

fn add_coordinator_block(explanation: &mut String, parts: &mut Parts, clause: Option<String>) {
    if let Some(clause) = &clause {
        *explanation += &format!(" During the pause, {clause}.");
    }
    let causes = parts.cause.take().zip(clause);
    parts.cause = causes.map(|(waited, why)| format!("{waited}; {why}"));
}

/// That of the longest pause, or else of the skipped records.
fn main_cause(
    longest: Option<&PartitionPause>,
    skip: Option<DamageCause>,
    totals: &GroupTotals,
    has_rebalanced: bool,
) -> Cause {
    match (longest, skip) {
        (Some(pause), _) => pause.proof.reason.cause,
        (None, Some(DamageCause::CommittedBeforeProcessing)) => Cause::CommittedBeforeProcessing,
        (None, Some(DamageCause::OffsetReset)) => Cause::OffsetReset,
        _ if totals.skipped > Some(0) => Cause::Unknown,
        _ if has_rebalanced => Cause::Rebalance,
        _ => Cause::None,
    }
}

/// Why the partition of `__consumer_offsets` kept the group from having a coordinator.
fn coordinator_block(
    analysis: &Analysis,
    group: &ConsumerGroup,
    pause: &PartitionPause,
) -> Option<Reason> {
    if pause.proof.reason.cause != Cause::CoordinatorUnavailable {
        return None;
    }
    let middle_us = pause.during.start.midpoint(pause.during.end);
    let periods = analysis.layers.coordinator_blocks(
        InternalTopic::Offsets,
        &group.group_id,
        &analysis.settings,
    );
    let mut periods = periods.into_iter();
    let (_, reason) = periods.find(|(during, _)| during.contains(&middle_us))?;
    Some(reason)
}

/// A sentence, if busy members spent more of a pause in commits than on records.
fn costly_commits(history: &History, spec: &GroupSpec, pause: &PartitionPause) -> Option<String> {
    let samples = kept(&history.samples, &|source| {
        pause.during.contains(&source.at_us)
    });
    let commit_us: u64 = samples.iter().filter_map(|sample| sample.commit_us).sum();
    let commits: u64 = samples
        .iter()
        .map(|sample| sample.commits + sample.commit_failures)
        .sum();
    let processed: u64 = samples.iter().map(|sample| sample.processed).sum();
    let mean = span(commit_us.checked_div(commits)?.cast_signed());
    let is_costly = u128::from(commit_us) > spec.process.as_micros() * u128::from(processed)
        && 2 * commit_us.cast_signed() > pause.during.end - pause.during.start;
    (pause.proof.reason.cause == Cause::SlowProcessing && is_costly).then(|| {
        let commits = counted(commits as usize, "commit");
        let records = counted(processed as usize, "record");
        format!(
            "during the pause, its members waited for {commits} of {mean} on average, for \
             {records}"
        )
    })
}

fn explanation(
    analysis: &Analysis,
    group: &str,
    longest: Option<&PartitionPause>,
    totals: &GroupTotals,
) -> (String, Parts) {
    let mut parts = Parts::default();
    let mut text = longest.map_or(
        format!("No partition of `{group}` paused for longer than the threshold."),
        |pause| {
            let length_ms = if pause.proof.reason.is_blank() {
                length_ms(&pause.during)
            } else {
                stated_ms(&pause.breakdown, &[pause.proof.reason.cause])
            };
            let (ending, cause_parts) =
                analysis
                    .signals
                    .evidence(group)
                    .sentence(&pause.proof, group, &pause.during);
            let noun = if analysis.apps.process(group).is_some() {
                "application"
            } else {
                "consumer group"
            };
            parts = Parts {
                effect: format!(
                    "the {noun} `{group}` did not process {} for",
                    pause.partition
                ),
                ..cause_parts
            };
            format!("{} {} s{ending}", parts.effect, seconds(length_ms * 1_000))
        },
    );
    if totals.rebalances > 0 {
        text += &format!(
            " Rebalances: {} (partitions revoked: {}, moved: {}).",
            totals.rebalances, totals.revoked, totals.moved
        );
    }
    for (name, count) in [
        ("Skipped", totals.skipped),
        ("Reprocessed", totals.reprocessed),
    ] {
        if let Some(count @ 1..) = count {
            text += &format!(" {name} records: {}.", grouped(count));
        }
    }
    match totals.catch_up_ms {
        None => text += &parts.remark(Subject::Other, "the group never caught up".to_owned()),
        Some(ms @ 1_000..) => {
            text += &parts.remark(
                Subject::Other,
                format!("catching up took {} s", seconds(ms * 1_000)),
            );
        }
        Some(_) => {}
    }
    (text, parts)
}
