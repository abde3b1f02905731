//! Measures the stalled pairs of an incident, and explains the longest outage of each client.

use std::collections::BTreeMap;
use std::ops::Range;

use super::advice::{Case, Proven};
use super::attribution::{BACKLOG_US, OutageShare};
use super::model::Incident;
use super::outage::{ClientKind, ClientOutage};
use super::replicas;
use crate::Analysis;
use crate::coverage::joined;
use crate::evidence::proof::{Proof, breakdown};
use crate::explanation::model::{
    Observation, Parts, State, Subject, WaitState, cause_ms, location, stated_ms,
};
use crate::layers::path::OutageExplainer;
use crate::outage::{OutageInterval, Pair};
use chaos_causes::{Cause, Why};
use chaos_common::digits::{capitalize, seconds};
use chaos_common::ids::{PartitionIndex, StepNumber, TopicName, TopicPartition};
use chaos_recording::apps::{app_of_reader, owner_of};
use chaos_recording::files::millis;
use chaos_recording::steps::InternalTopic;

pub(super) struct OutageMeter<'a> {
    pub(super) analysis: &'a Analysis,
    pub(super) explainer: &'a OutageExplainer<'a>,
}

/// The longest share of an outage, with its reasons.
struct Longest<'a> {
    share: &'a OutageShare,
    interval: &'a OutageInterval,
    /// The recorded group.
    group: &'a str,
    partition: TopicPartition,
    segments: Vec<Proof>,
    /// The segment with the main reason.
    main: Proof,
}

impl OutageMeter<'_> {
    /// Measures the incident for all clients, and for each application or producer group alone.
    pub(super) fn measure(
        &self,
        incident: &mut Incident,
        shares: &[OutageShare],
        during: &Range<i64>,
    ) {
        let intervals = &self.analysis.intervals;
        let mut by_client: BTreeMap<&str, Vec<OutageShare>> = BTreeMap::new();
        for share in shares {
            let client = intervals.client_of(share.interval);
            by_client.entry(client).or_default().push(*share);
        }
        for (client, shares) in by_client {
            let mut outage = ClientOutage {
                kind: self.kind_of(client),
                ..ClientOutage::without_stall()
            };
            let groups = intervals.groups.iter();
            let groups = groups.filter(|(_, group)| owner_of(group) == client);
            let groups = Vec::from_iter(groups.map(|(number, _)| number));
            self.count_pairs(&mut outage, &shares, during, &|pair| {
                groups.contains(&pair.group)
            });
            self.explain_longest(&mut outage, &incident.steps, &shares);
            incident.outages.push(outage);
        }
        self.count_pairs(&mut incident.overall, shares, during, &|_| true);
        self.explain_longest(&mut incident.overall, &incident.steps, shares);
    }

    fn kind_of(&self, client: &str) -> ClientKind {
        let Analysis { apps, settings, .. } = self.analysis;
        let is_input = |topic: &TopicName| apps.iter().any(|app| app.inputs.contains(topic));
        match settings.group(client) {
            _ if apps.process(client).is_some() => ClientKind::Application,
            Some(group) if group.topics.iter().all(is_input) => ClientKind::Feeder,
            _ => ClientKind::Producers,
        }
    }

    fn pair_of(&self, share: &OutageShare) -> Pair {
        self.analysis.intervals.intervals[share.interval].pair
    }

    fn is_open(&self, share: &OutageShare) -> bool {
        let interval = &self.analysis.intervals.intervals[share.interval];
        interval.first_ok_us.is_none()
            && share.until_us == interval.during(self.analysis.end_us()).end
    }

    /// `counts` selects the pairs that the total includes.
    fn count_pairs(
        &self,
        outage: &mut ClientOutage,
        shares: &[OutageShare],
        during: &Range<i64>,
        counts: &dyn Fn(Pair) -> bool,
    ) {
        let intervals = &self.analysis.intervals;
        let pair = |share: &OutageShare| self.pair_of(share);
        let stalled = intervals.affected(shares.iter().map(pair), during.end);
        let unaffected = intervals
            .in_use(during.start, during.end, &self.analysis.attribution().basis)
            .filter(|pair| counts(*pair) && !stalled.contains(pair))
            .count();
        let open = shares.iter().filter(|share| self.is_open(share));
        outage.stalled_pairs = stalled.len() as u64;
        outage.total_pairs = (stalled.len() + unaffected) as u64;
        outage.never_recovered = intervals.affected(open.map(pair), during.end).len() as u64;
    }

    fn explain_longest(&self, outage: &mut ClientOutage, steps: &[u32], shares: &[OutageShare]) {
        let Some(longest) = self.measure_longest(outage, shares) else {
            return;
        };
        let pair = longest.interval.pair;
        let partition = if pair.has_partition() {
            longest.partition.to_string()
        } else {
            longest.partition.topic.to_string()
        };
        let instance = app_of_reader(longest.group)
            .is_none()
            .then_some(pair.producer);
        let statement = format!("{} {partition} waited", self.subject(&longest));
        self.explain(outage, &statement, &longest.main, (longest.group, instance));
        self.observe_partition(outage, &longest, shares);
        if self.analysis.apps.process(&outage.client).is_none() {
            let producers = self.producers(longest.group);
            outage.parts.effect = if outage.stalled_pairs > 1 {
                format!("{producers} waited up to")
            } else {
                format!("writes of {producers} to {partition} waited")
            };
        }
        let blocked = self.blocked_partition(shares, longest.share, &longest.main);
        if let Some(blocked) = &blocked {
            outage.remark(format!("it was waiting for {blocked}"));
        } else if let Some(text) =
            replicas::remark(self.analysis, &longest.main, &longest.partition)
        {
            outage.remark(text);
        }
        outage.group = Some(longest.group.to_owned());
        outage.partition = Some(blocked.as_ref().map_or(partition, ToString::to_string));
        let timer = self.ending_timer(outage, &longest);
        let partition = blocked.or(pair.has_partition().then_some(longest.partition));
        self.conclude(outage, steps, &longest.main, partition, timer);
    }

    /// Sets the client, the times and the breakdown.
    fn measure_longest<'a>(
        &'a self,
        outage: &mut ClientOutage,
        shares: &'a [OutageShare],
    ) -> Option<Longest<'a>> {
        let intervals = &self.analysis.intervals;
        let share = shares.iter().max_by_key(|share| share.for_us())?;
        let interval = &intervals.intervals[share.interval];
        intervals
            .client_of(share.interval)
            .clone_into(&mut outage.client);
        let of_client = shares
            .iter()
            .filter(|other| intervals.client_of(other.interval) == outage.client);
        let periods = of_client.map(|share| share.from_us..share.until_us);
        outage.stall_us = joined(periods.collect(), BACKLOG_US)
            .into_iter()
            .find(|stall| stall.contains(&share.from_us))
            .unwrap_or_default();
        let whole = self.explainer.explain(interval).into_iter();
        let segments =
            Vec::from_iter(whole.filter_map(|part| part.clipped(share.from_us, share.until_us)));
        outage.longest_outage_ms = millis(share.for_us());
        outage.breakdown = breakdown(&segments);
        Some(Longest {
            share,
            interval,
            group: intervals.groups.name(interval.pair.group),
            partition: TopicPartition {
                topic: intervals.topics.name(interval.pair.topic).into(),
                partition: PartitionIndex(interval.pair.partition),
            },
            main: Proof::dominant(&segments)?,
            segments,
        })
    }

    /// What waited, up to the name of the partition.
    fn subject(&self, longest: &Longest<'_>) -> String {
        let group = longest.group;
        let during_ms = millis(longest.main.from_us)..millis(longest.main.until_us);
        let app = self.analysis.apps.process(owner_of(group));
        match (app_of_reader(group), app) {
            (Some(reader), Some(app))
                if app.only_commits_waited(&longest.partition, &during_ms) =>
            {
                format!("commits of the application `{reader}` for")
            }
            (Some(app), _) => format!("reads of the application `{app}` from"),
            (_, Some(_)) => format!("writes of the application `{group}` to"),
            _ => "writes to".to_owned(),
        }
    }

    /// Adds the state of the partition, where no cause has been found in it.
    fn observe_partition(
        &self,
        outage: &mut ClientOutage,
        longest: &Longest<'_>,
        shares: &[OutageShare],
    ) {
        let Longest {
            share,
            partition,
            main,
            ..
        } = longest;
        let layers = &self.analysis.layers;
        // An application that stopped for good has no recovery to compare with the election.
        if self.is_open(share)
            && self.analysis.apps.process(&outage.client).is_some()
            && let Some((leader, at_us)) =
                layers.first_election(partition, &(share.from_us..share.until_us))
        {
            let election = Observation {
                at_ms: Some(millis(at_us)),
                text: format!("broker {leader} became the leader of {partition}"),
                subject: Subject::Other,
            };
            outage.parts.observations.insert(0, election);
        }
        let middle_us = main.from_us.midpoint(main.until_us);
        if main.reason.is_wait_state()
            && let Some(state) = layers.describe_partition(partition, middle_us)
        {
            let subject = if layers.is_healthy(partition, middle_us) {
                Subject::Healthy
            } else {
                Subject::Other
            };
            outage.remark_on(subject, format!("at that time, {state}"));
        }
        if main.reason.is_wait_state() || main.reason.is_blank() {
            let topics = &self.analysis.intervals.topics;
            let waiting = shares.iter().map(|share| self.pair_of(share));
            let waiting = waiting.filter(|other| other.group == longest.interval.pair.group);
            let waiting = Vec::from_iter(waiting.map(|other| topics.name(other.topic)));
            if let Some(text) = self.delay_hint(longest.group, partition.topic.as_str(), &waiting) {
                outage.remark(text);
            }
        }
    }

    /// The client's timer that ended the outage. Adds what kept its refresh from ending it.
    fn ending_timer(&self, outage: &mut ClientOutage, longest: &Longest<'_>) -> Option<Proven> {
        let Longest {
            interval,
            group,
            segments,
            main,
            ..
        } = longest;
        // If the client still waited for the former leader after its refresh, an earlier refresh
        // would only have started that wait sooner. A shorter refresh interval is then not advised.
        let is_stale = main.reason.why == Why::NotRefreshed;
        let waits_on = is_stale
            && segments.iter().any(|segment| {
                segment.from_us >= main.until_us && segment.reason.why == Why::InFlight
            });
        if waits_on {
            outage.remark(
                "after the refresh, it still waited for its requests to the former leader"
                    .to_owned(),
            );
        }
        if is_stale
            && outage.is_open()
            && let Some(node) = self
                .explainer
                .silent_bootstrap(group, &(main.from_us..main.until_us))
        {
            outage.remark(format!(
                "it had used only one bootstrap address, that of broker {node}, which was down"
            ));
        }
        let is_connection_problem = matches!(
            main.reason.cause,
            Cause::StaleBroker
                | Cause::StaleClientMetadata
                | Cause::UnreachableLeader
                | Cause::UnansweredRequest
        );
        if is_stale && !waits_on && self.explainer.learned_by_age(interval) {
            Some(Proven::PeriodicRefresh)
        } else if is_connection_problem && self.explainer.ended_by_timeout(interval) {
            Some(Proven::RequestTimeout)
        } else {
            None
        }
    }

    /// The partition that had no leader, where an application's outage on another one waited for
    /// it.
    fn blocked_partition(
        &self,
        shares: &[OutageShare],
        longest: &OutageShare,
        main: &Proof,
    ) -> Option<TopicPartition> {
        let intervals = &self.analysis.intervals;
        let owner = |share: &OutageShare| intervals.client_of(share.interval);
        let is_blocked = |share: &&OutageShare| {
            owner(share) == owner(longest)
                && self
                    .explainer
                    .is_blocked(&intervals.intervals[share.interval], main)
        };
        let is_application = self.analysis.apps.process(owner(longest)).is_some();
        if !is_application || main.reason.why != Why::NoLeader || is_blocked(&longest) {
            return None;
        }
        let pair = intervals.intervals[shares.iter().find(is_blocked)?.interval].pair;
        Some(TopicPartition {
            topic: intervals.topics.name(pair.topic).into(),
            partition: PartitionIndex(pair.partition),
        })
    }

    /// A producer group with its noun, because a name such as `steady` does not say what it is.
    fn producers(&self, group: &str) -> String {
        let mut groups = self.analysis.run().into_iter().flat_map(|run| &run.groups);
        if groups.any(|known| known.name == group && known.producers == 1) {
            format!("the producer `{group}`")
        } else {
            format!("the `{group}` producers")
        }
    }

    /// An application can leave records in a topic of its own on purpose, until their retry is due.
    /// `waiting` are all topics on which its reads stalled.
    fn delay_hint(&self, group: &str, topic: &str, waiting: &[&str]) -> Option<String> {
        let app = self.analysis.apps.process(app_of_reader(group)?)?;
        let reads_others = app.inputs.difference(&app.outputs).next().is_some();
        if !reads_others || !waiting.iter().all(|topic| app.outputs.contains(*topic)) {
            return None;
        }
        let prefix = self.analysis.settings.plan.as_ref()?.prefix();
        let name = topic.strip_prefix(&prefix).unwrap_or(topic);
        Some(format!(
            "it writes to {name} itself; if it delays those records on purpose, as in a retry \
             topic, add `ignore-topics = [{name:?}]` to its [[apps]]"
        ))
    }

    /// Completes a statement such as `Writes to orders/0 waited`, with the time and the reason, or
    /// else with the longest wait state.
    pub(super) fn explain(
        &self,
        outage: &mut ClientOutage,
        statement: &str,
        main: &Proof,
        (group, instance): (&str, Option<u32>),
    ) {
        let is_blank = main.reason.is_blank();
        let length_ms = if is_blank {
            outage.longest_outage_ms
        } else {
            stated_ms(&outage.breakdown, &[main.reason.cause])
        };
        let (ending, parts) =
            self.explainer
                .evidence(group)
                .sentence(main, group, &outage.stall_us);
        outage.explanation = format!(
            "{} {} s{ending}",
            capitalize(statement),
            seconds(length_ms * 1_000)
        );
        outage.parts = Parts {
            effect: statement.to_owned(),
            ..parts
        };
        outage.wait_states = self
            .analysis
            .wait_states(owner_of(group), &outage.breakdown);
        if !is_blank {
            return;
        }
        let states = outage.wait_states.iter().filter(|wait| {
            wait.instance
                .zip(instance)
                .is_none_or(|(observed, wanted)| observed == wanted)
        });
        let longest = states
            .filter(|wait| wait.state != State::Unobserved)
            // An instance that a step has removed says less than one that should have taken over.
            .max_by_key(|wait| {
                let is_removed = wait.instance.is_some() && wait.state == State::NotRunning;
                (!is_removed, wait.duration_ms)
            });
        if let Some(WaitState {
            state,
            start_ms,
            duration_ms,
            description,
            ..
        }) = longest
        {
            let [from, until] = [*start_ms, start_ms + duration_ms].map(|ms| seconds(ms * 1_000));
            outage.explanation += &format!(
                " From {from} to {until} s, {}.",
                description.trim_end_matches('.')
            );
            outage.parts.observations.push(Observation {
                at_ms: Some(*start_ms),
                text: description.clone(),
                subject: Subject::of_state(*state),
            });
        }
    }

    /// Sets the outage's cause and its advice. `timer` is the client's timer that ended the
    /// outage.
    pub(super) fn conclude(
        &self,
        outage: &mut ClientOutage,
        steps: &[u32],
        proof: &Proof,
        partition: Option<TopicPartition>,
        timer: Option<Proven>,
    ) {
        let reason = proof.reason;
        outage.cause = reason.cause;
        (outage.layer, outage.node) = location(reason);
        let proof = match reason.why {
            Why::OfGroup | Why::Rebalancing => Proven::Pause(reason.cause),
            Why::InternalBelowMinIsr {
                topic: InternalTopic::Offsets,
                ..
            }
            | Why::InternalOffline {
                topic: InternalTopic::Offsets,
                ..
            } => Proven::OffsetsReplicas,
            why => Proven::Outage(why),
        };
        let case = Case {
            partition,
            node: reason.node,
            step: steps.first().copied().map(StepNumber),
            during_us: outage.stall_us.clone(),
            cause_ms: cause_ms(&outage.breakdown, outage.cause),
            has_resumed: !outage.is_open(),
            ..Case::new(
                self.analysis,
                &outage.client,
                timer.into_iter().chain([proof]).collect(),
            )
        };
        outage.advice = case.advice();
    }
}
