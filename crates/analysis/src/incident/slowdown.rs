//! Adds to an incident what replication cost the producers, even if no write stalled: a copy of
//! replicas, or a slow replica in the ISR.

use std::collections::BTreeSet;
use std::ops::Range;

use super::outage::ClientOutage;
use crate::Analysis;
use crate::explanation::model::Subject;
use crate::explanation::phrases::span;
use crate::load::{has_risen, quantiles};
use crate::parts::RunPart;
use crate::replication::{Copying, SlowReplica};
use chaos_causes::Cause;
use chaos_common::clock::SECOND_US;
use chaos_common::digits::{bytes, counted, joined, listed};
use chaos_common::ids::{BrokerId, StepNumber};
use chaos_common::ordering::Tree;
use chaos_recording::histogram::LatencyHistogram;
use chaos_recording::layer_events::Layer;

/// A follower needs this long for an empty replica, with one backoff.
const COPY_MIN_US: i64 = 2_000_000;

/// A broker that has just started is slow anyway, so a catch-up counts only from this many bytes
/// per second.
const CATCH_UP_RATE_MIN: u64 = 1_000_000;

struct Latency<'a> {
    group: &'a str,
    p99_us: i64,
    baseline_us: i64,
}

impl<'a> Latency<'a> {
    /// The latency of the group whose p99 has risen most.
    fn worst(
        analysis: &Analysis,
        histograms: impl Iterator<Item = (&'a str, Option<&'a LatencyHistogram>)>,
    ) -> Option<Self> {
        let latency = |(group, histogram)| {
            let p99_us = quantiles(histogram)?.reliable_p99_us()?.cast_signed();
            Some(Self {
                group,
                p99_us,
                baseline_us: analysis.loads.get(group)?.baseline_p99_us()?,
            })
        };
        histograms
            .filter_map(latency)
            .max_by_key(|latency| (latency.has_risen(), latency.p99_us - latency.baseline_us))
    }

    fn has_risen(&self) -> bool {
        has_risen(self.p99_us, self.baseline_us)
    }

    fn describe(&self) -> String {
        format!(
            "the p99 latency of `{}` was {}, against {} in the baseline",
            self.group,
            span(self.p99_us),
            span(self.baseline_us)
        )
    }
}

/// When an incident happened.
pub(super) struct Period {
    pub(super) episode: Option<usize>,
    pub(super) first_step: Option<u32>,
    /// Until the next incident.
    pub(super) during_us: Range<i64>,
    pub(super) end_ms: Option<i64>,
}

pub(super) fn explain(analysis: &Analysis, outage: &mut ClientOutage, period: &Period) {
    let during = &period.during_us;
    let end_us = analysis.end_us();
    let length_us = |copy: &Copying| copy.during.end.min(end_us) - copy.during.start;
    let copies = analysis
        .replication
        .copies
        .iter()
        .filter(|copy| during.contains(&copy.during.start) && length_us(copy) >= COPY_MIN_US);
    let copies =
        copies.filter(|copy| copy.is_reassignment || copy.rate() >= Some(CATCH_UP_RATE_MIN));
    if let Some(copy) = copies
        .filter(|copy| !overlaps_other_outage(analysis, copy, period.episode))
        .max_by_key(|copy| length_us(copy))
    {
        with_copy(analysis, outage, copy, length_us(copy));
    } else if outage.parts.cause.is_none()
        || matches!(outage.cause, Cause::SlowBroker | Cause::FollowerLag)
    {
        let in_force = during.start
            ..period
                .end_ms
                .map_or(end_us, |ms| ms * 1_000)
                .min(during.end);
        with_slow_replica(analysis, outage, period.first_step, &in_force);
    }
}

/// The latency during a copy says nothing about it if writes were waiting for another incident, or
/// had stalled before.
fn overlaps_other_outage(analysis: &Analysis, copy: &Copying, episode: Option<usize>) -> bool {
    let Range { start, end } = copy.during;
    let mut overlapping = analysis
        .attribution()
        .shares
        .iter()
        .filter(|share| share.from_us < end && start < share.until_us + SECOND_US);
    overlapping.any(|share| share.episode != episode || share.from_us < start - COPY_MIN_US)
}

/// Without a stall, the incident gets the code of what was observed. A stall keeps the cause of its
/// proof.
fn name(outage: &mut ClientOutage, cause: Cause, brokers: &[BrokerId], latency: &Latency<'_>) {
    if outage.cause == Cause::None {
        outage.cause = cause;
        outage.layer = Some(Layer::Delivery.name().to_owned());
        latency.group.clone_into(&mut outage.client);
        outage.group = Some(latency.group.to_owned());
        outage.node = if let [only] = brokers {
            Some(only.0)
        } else {
            None
        };
        "No write stalled.".clone_into(&mut outage.explanation);
        outage.parts.effect = latency.describe();
    }
}

fn with_copy(analysis: &Analysis, outage: &mut ClientOutage, copy: &Copying, length_us: i64) {
    let Some(latency) = Latency::worst(
        analysis,
        copy.latencies
            .iter()
            .map(|(group, histogram)| (group.as_str(), histogram.as_ref())),
    ) else {
        return;
    };
    let brokers = Vec::from_iter(BTreeSet::of(
        copy.replicas.iter().map(|(_, broker)| *broker),
    ));
    let (cause, noun) = if copy.is_reassignment {
        (Cause::Reassignment, "new replica")
    } else {
        (Cause::ReplicaCatchUp, "lagging replica")
    };
    if latency.has_risen() {
        name(outage, cause, &brokers, &latency);
    } else if !copy.is_reassignment {
        return;
    }
    let rate = copy
        .rate()
        .map(|rate| format!(", receiving {}/s", bytes(rate)))
        .unwrap_or_default();
    let throttle = copy
        .throttle
        .map(|rate| format!(" with a throttle of {}/s", bytes(rate)))
        .unwrap_or_default();
    let replicas = counted(copy.replicas.len(), noun);
    outage.remark(format!(
        "broker {} copied {replicas} for {}{throttle}{rate}",
        listed(&brokers),
        span(length_us)
    ));
    outage.remark(format!("meanwhile, {}", latency.describe()));
}

fn with_slow_replica(
    analysis: &Analysis,
    outage: &mut ClientOutage,
    first_step: Option<u32>,
    during: &Range<i64>,
) {
    let part = first_step.map(|step| RunPart::Step(StepNumber(step)));
    let histograms = analysis.loads.iter().filter_map(|(group, load)| {
        let (_, load) = load.parts().find(|(run_part, _)| Some(*run_part) == part)?;
        Some((
            group,
            load.response_ok.as_ref().or(load.service_ok.as_ref()),
        ))
    });
    let latency = Latency::worst(analysis, histograms).filter(Latency::has_risen);
    let slow = analysis.replication.slow_replicas(during);
    // If more than two brokers are slow, the whole cluster is busy and no single broker is named.
    if !(1..=2).contains(&slow.len()) || (latency.is_none() && outage.stalled_pairs == 0) {
        return;
    }
    if let Some(latency) = &latency {
        name(
            outage,
            Cause::SlowBroker,
            &Vec::from_iter(slow.iter().map(|replica| replica.broker)),
            latency,
        );
    }
    let role = |SlowReplica {
                    broker,
                    as_follower,
                    as_leader,
                }: &SlowReplica| {
        if as_follower >= as_leader {
            format!(
                "follower {broker} was behind its leader in {}",
                counted(*as_follower, "sample")
            )
        } else {
            format!(
                "all followers of leader {broker} were behind in {}",
                counted(*as_leader, "sample")
            )
        }
    };
    outage.remark_on(
        Subject::Replication,
        format!(
            "during the incident, {}",
            joined(slow.iter().map(role), ", and ")
        ),
    );
    if let Some(latency) = latency
        && first_step.is_some()
    {
        outage.remark(format!(
            "in the window of its first step, {}",
            latency.describe()
        ));
    }
}
