//! Incidents: the impact of each fault or admin change on the clients, its cause, and what to
//! change.
//!
//! ```text
//! steps   -> episodes             \
//! outages -> layers::path segments > attribution -> shares -> incidents -> advice, changes
//! ```
//!
//! The per-step metrics (`outage`) and the waterfalls (`layers`) are derived from the same
//! attribution.

pub(super) mod advice;
pub(super) mod attribution;
mod changes;
pub(crate) mod damage;
mod episodes;
mod groups;
pub(crate) mod latest;
pub mod model;
mod replicas;
mod slowdown;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use self::advice::{Case, Proven};
use self::attribution::{Attribution, BACKLOG_US, OutageShare};
use self::changes::Changes;
use self::model::{GroupImpact, Incident, Overlap};
use crate::Analysis;
use crate::coverage::joined;
use crate::evidence::proof::{Proof, breakdown};
use crate::explanation::model::{Change, Parts, State, WaitState, cause_ms, location, stated_ms};
use crate::layers::path::OutageExplainer;
use crate::layers::results::LayerFinding;
use crate::layers::stuck::StuckBatch;
use crate::outage::Pair;
use crate::summary::capitalize;
use chaos_causes::Cause;
use chaos_causes::{Origin, Why};
use chaos_common::digits::seconds;
use chaos_common::ids::{PartitionIndex, StepNumber, TopicName, TopicPartition};
use chaos_common::ordering::{CollectTree, Order};
use chaos_recording::apps::{StallKind, app_of_reader, owner_of};
use chaos_recording::files::millis;
use chaos_recording::layer_events::Layer;
use chaos_recording::steps::{Effect, InternalTopic};

/// A batch that was retried this close to the end of the run was stuck until then.
const LAST_RETRY_US: i64 = 2_000_000;

struct IncidentBuilder<'a> {
    analysis: &'a Analysis,
    attribution: &'a Attribution,
    explainer: &'a OutageExplainer<'a>,
    layers: &'a [LayerFinding],
}

/// All incidents in order of time, and the lasting problems outside them.
pub(super) fn incidents(
    analysis: &Analysis,
    explainer: &OutageExplainer<'_>,
    layers: &[LayerFinding],
) -> (Vec<Incident>, Vec<Change>) {
    let attribution = analysis.attribution();
    let builder = IncidentBuilder {
        analysis,
        attribution,
        explainer,
        layers,
    };
    let mut by_episode: BTreeMap<Option<usize>, Vec<OutageShare>> = BTreeMap::new();
    for share in &attribution.shares {
        by_episode.entry(share.episode).or_default().push(*share);
    }
    let mut all: Vec<(Incident, Vec<OutageShare>)> = Vec::new();
    for (at, episode) in attribution.episodes.iter().enumerate() {
        let shares = by_episode.remove(&Some(at)).unwrap_or_default();
        let impacts = groups::impacts(analysis, Some(at));
        if !shares.is_empty()
            || impacts.iter().any(|impact| !impact.is_of_app)
            || !matches!(episode.first.effect, Effect::Repair(_))
        {
            let incident = Incident {
                named_group: episode.first.subject.group().map(str::to_owned),
                ..builder.episode_incident(at, &shares)
            };
            all.push((with_groups(incident, impacts), shares));
        }
    }
    all.extend(
        unexplained(by_episode.remove(&None).unwrap_or_default())
            .into_iter()
            .map(|shares| (builder.without_step(&shares), shares)),
    );
    all.extend(
        builder
            .stuck()
            .into_iter()
            .map(|incident| (incident, Vec::new())),
    );
    // Records that were skipped without a step, a pause or a rebalance are damage, and have no time
    // that an incident could show.
    for impact in groups::impacts(analysis, None)
        .into_iter()
        .filter(|impact| !impact.is_of_app && impact.during != (0..0))
    {
        all.push((
            with_groups(
                stepless(impact.during.start, impact.during.end),
                vec![impact],
            ),
            Vec::new(),
        ));
    }
    all.extend(
        builder
            .hangs()
            .into_iter()
            .map(|incident| (incident, Vec::new())),
    );
    all.order_by_key(|(incident, _)| incident.start_ms);
    let mut incidents = numbered(analysis, all);
    let changes = Changes::new(analysis);
    let starts_us = Vec::from_iter(
        incidents
            .iter()
            .filter(|incident| !incident.steps.is_empty())
            .map(|incident| incident.start_ms * 1_000),
    );
    for incident in &mut incidents {
        let next_us = starts_us
            .iter()
            .copied()
            .find(|start_us| *start_us > incident.start_ms * 1_000);
        changes.add_to(incident, next_us.unwrap_or(i64::MAX));
    }
    let outside = changes.outside(&incidents);
    (incidents, outside)
}

/// Groups the stalls that no step explains by time. Stalls of cold brokers in the warm-up are left
/// out, unless they last.
fn unexplained(mut shares: Vec<OutageShare>) -> Vec<Vec<OutageShare>> {
    shares.retain(|share| share.from_us >= 0 || share.until_us > BACKLOG_US);
    shares.order_by_key(|share| share.from_us);
    let mut groups = Vec::<Vec<OutageShare>>::new();
    let mut until_us = i64::MIN;
    for share in shares {
        match groups.last_mut() {
            Some(group) if share.from_us <= until_us + BACKLOG_US => group.push(share),
            _ => groups.push(vec![share]),
        }
        until_us = until_us.max(share.until_us);
    }
    groups
}

/// Numbers the incidents and marks those that share an outage.
fn numbered(analysis: &Analysis, all: Vec<(Incident, Vec<OutageShare>)>) -> Vec<Incident> {
    let mut outages: BTreeMap<usize, (Vec<u32>, i64)> = BTreeMap::new();
    for (number, share) in (1..)
        .zip(&all)
        .flat_map(|(number, (_, shares))| shares.iter().map(move |share| (number, share)))
    {
        let (incidents, outage_us) = outages.entry(share.interval).or_default();
        if incidents.last() != Some(&number) {
            incidents.push(number);
        }
        *outage_us += share.for_us();
    }
    let longest = |shared: Vec<(&Vec<u32>, i64)>| {
        let (incidents, us) = shared.into_iter().max_by_key(|(_, us)| *us)?;
        Some(Overlap {
            incidents: incidents.clone(),
            outage_ms: millis(us),
        })
    };
    // A client's outage can also have begun in the warm-up, which has no incidents.
    let shared_outage = |share: &OutageShare, name: &str| {
        let interval = &analysis.intervals.intervals[share.interval];
        let (incidents, us) = &outages[&share.interval];
        let whole_us = interval.during(analysis.end_us()).end - interval.first_due_us;
        let is_same_client = owner_of(analysis.intervals.groups.name(interval.pair.group)) == name;
        (is_same_client && (incidents.len() > 1 || whole_us > *us)).then_some((incidents, whole_us))
    };
    let marked = |(number, (mut incident, shares)): (u32, (Incident, Vec<OutageShare>))| {
        for (name, client_incident) in &mut incident.by_client {
            client_incident.overlap = longest(
                shares
                    .iter()
                    .filter_map(|share| shared_outage(share, name))
                    .collect(),
            );
            client_incident.whole_outages =
                analysis
                    .attribution()
                    .whole_outages(&analysis.intervals, &shares, name);
        }
        let shared = shares
            .iter()
            .map(|share| &outages[&share.interval])
            .filter(|(incidents, _)| incidents.len() > 1);
        Incident {
            incident: number,
            overlap: longest(shared.map(|(incidents, us)| (incidents, *us)).collect()),
            ..incident
        }
    };
    (1..).zip(all).map(marked).collect()
}

fn with_groups(incident: Incident, consumer_groups: Vec<GroupImpact>) -> Incident {
    let incident = Incident {
        consumer_groups,
        ..incident
    };
    let worst = incident
        .consumer_groups
        .iter()
        .find(|impact| !impact.is_of_app)
        .filter(|impact| {
            incident.cause == Cause::None
                || incident.stalled_pairs == 0 && impact.totals.paused_partitions > 0
        });
    worst
        .map(|impact| incident.seen_by(impact))
        .unwrap_or(incident)
}

fn stepless(from_us: i64, until_us: i64) -> Incident {
    without_impact(
        format!("no step (at {} s)", seconds(from_us)),
        from_us,
        Some(until_us),
    )
}

fn without_impact(name: String, start_us: i64, end_us: Option<i64>) -> Incident {
    Incident {
        name,
        start_ms: millis(start_us),
        end_ms: end_us.map(millis),
        explanation: "No producer stalled for longer than the outage threshold.".to_owned(),
        ..Incident::default()
    }
}

impl IncidentBuilder<'_> {
    /// An episode's incident, before any impact is measured.
    fn unmeasured_incident(&self, at: usize) -> Incident {
        let episode = &self.attribution.episodes[at];
        let name = episode.name(&self.analysis.layers, self.analysis.run());
        Incident {
            steps: episode
                .windows
                .iter()
                .map(|at| self.attribution.windows[*at].step.0)
                .collect(),
            step: Some(episode.phrase(&self.analysis.layers, self.analysis.run())),
            ..without_impact(name, episode.start_us(), episode.end_us)
        }
    }

    fn episode_incident(&self, at: usize, shares: &[OutageShare]) -> Incident {
        let episode = &self.attribution.episodes[at];
        let mut incident = self.unmeasured_incident(at);
        let until_us = episode
            .windows
            .iter()
            .map(|at| self.attribution.windows[*at].until_us)
            .max()
            .unwrap_or(i64::MAX);
        self.measure(&mut incident, shares, episode.start_us(), until_us);
        // The bottleneck of a step is mentioned only if no outage describes its impact.
        let finding = if shares.is_empty() {
            self.layers
                .iter()
                .find(|finding| finding.step == episode.first.step.0)
        } else {
            None
        };
        match finding.and_then(|finding| finding.bottleneck.as_ref()) {
            // Nothing stalls, but the producers do not use the new partitions.
            Some(bottleneck) if bottleneck.layer == Layer::ClientCache => {
                incident.group.clone_from(&bottleneck.group);
                incident.partition.clone_from(&bottleneck.partition);
                incident.explanation = format!("No write stalled, but {}.", bottleneck.in_words);
                incident.parts.effect.clone_from(&bottleneck.in_words);
                if let Some(proof) = bottleneck.stale_cache_proof() {
                    self.conclude(&mut incident, &proof, None, Some(Proven::PeriodicRefresh));
                }
            }
            Some(bottleneck) => incident.remark(bottleneck.in_words.clone()),
            None => {}
        }
        self.with_slowdown(incident, Some(at), &(episode.start_us()..until_us))
    }

    fn without_step(&self, shares: &[OutageShare]) -> Incident {
        let (from_us, until_us) = shares
            .iter()
            .fold((i64::MAX, i64::MIN), |(from, until), share| {
                (share.from_us.min(from), share.until_us.max(until))
            });
        let mut incident = stepless(from_us, until_us);
        self.measure(&mut incident, shares, from_us, until_us);
        self.with_slowdown(incident, None, &(from_us - BACKLOG_US..until_us))
    }

    fn with_slowdown(
        &self,
        mut incident: Incident,
        episode: Option<usize>,
        during: &Range<i64>,
    ) -> Incident {
        for client_incident in incident.by_client.values_mut() {
            slowdown::explain(self.analysis, client_incident, episode, during);
        }
        slowdown::explain(self.analysis, &mut incident, episode, during);
        incident
    }

    /// Measures the incident for all clients, and for each application or producer group alone.
    fn measure(
        &self,
        incident: &mut Incident,
        shares: &[OutageShare],
        from_us: i64,
        until_us: i64,
    ) {
        let Analysis {
            intervals,
            apps,
            settings,
            ..
        } = self.analysis;
        let mut by_client: BTreeMap<&str, Vec<OutageShare>> = BTreeMap::new();
        for share in shares {
            by_client
                .entry(owner_of(
                    intervals
                        .groups
                        .name(intervals.intervals[share.interval].pair.group),
                ))
                .or_default()
                .push(*share);
        }
        let unmeasured = incident.clone();
        for (name, shares) in by_client {
            let is_input = |topic: &TopicName| apps.iter().any(|app| app.inputs.contains(topic));
            let is_feeder = settings
                .group(name)
                .is_some_and(|group| group.topics.iter().all(is_input));
            let mut client_incident = Incident {
                is_of_app: apps.process(name).is_some(),
                is_feeder,
                ..unmeasured.clone()
            };
            let groups = Vec::from_iter(
                intervals
                    .groups
                    .iter()
                    .filter(|(_, group)| owner_of(group) == name)
                    .map(|(number, _)| number),
            );
            self.measure_pairs(&mut client_incident, &shares, from_us..until_us, &|pair| {
                groups.contains(&pair.group)
            });
            incident.by_client.insert(name.to_owned(), client_incident);
        }
        self.measure_pairs(incident, shares, from_us..until_us, &|_| true);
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
        let owner = |share: &OutageShare| {
            owner_of(
                intervals
                    .groups
                    .name(intervals.intervals[share.interval].pair.group),
            )
        };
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

    /// Counts the pairs and explains the longest share.
    fn measure_pairs(
        &self,
        incident: &mut Incident,
        shares: &[OutageShare],
        during: Range<i64>,
        counts: &dyn Fn(Pair) -> bool,
    ) {
        let intervals = &self.analysis.intervals;
        let pair = |share: &OutageShare| intervals.intervals[share.interval].pair;
        let is_open = |share: &&OutageShare| {
            let interval = &intervals.intervals[share.interval];
            interval.first_ok_us.is_none()
                && share.until_us == interval.during(self.analysis.end_us()).end
        };
        let stalled = intervals.affected(shares.iter().map(pair), during.end);
        let unaffected = intervals
            .in_use(during.start, during.end, &self.attribution.basis)
            .filter(|pair| counts(*pair) && !stalled.contains(pair))
            .count();
        incident.stalled_pairs = stalled.len() as u64;
        incident.total_pairs = (stalled.len() + unaffected) as u64;
        incident.never_recovered = intervals
            .affected(shares.iter().filter(is_open).map(pair), during.end)
            .len() as u64;

        let Some(longest) = shares.iter().max_by_key(|share| share.for_us()) else {
            return;
        };
        let interval = &intervals.intervals[longest.interval];
        let group = intervals.groups.name(pair(longest).group);
        let client_shares = shares
            .iter()
            .filter(|share| owner_of(intervals.groups.name(pair(share).group)) == owner_of(group));
        let stalls = joined(
            client_shares
                .map(|share| share.from_us..share.until_us)
                .collect(),
            BACKLOG_US,
        );
        incident.stall_us = stalls
            .into_iter()
            .find(|stall| stall.contains(&longest.from_us))
            .unwrap_or_default();
        let topic = intervals.topics.name(interval.pair.topic);
        let partition = if interval.pair.has_partition() {
            format!("{topic}/{}", interval.pair.partition)
        } else {
            topic.to_owned()
        };
        let whole = self.explainer.explain(interval);
        let segments: Vec<_> = whole
            .into_iter()
            .filter_map(|segment| segment.clipped(longest.from_us, longest.until_us))
            .collect();
        incident.longest_outage_ms = millis(longest.for_us());
        incident.breakdown = breakdown(&segments);
        let Some(main) = &Proof::dominant(&segments) else {
            return;
        };
        let name = TopicPartition {
            topic: topic.into(),
            partition: PartitionIndex(interval.pair.partition),
        };
        let during_ms = millis(main.from_us)..millis(main.until_us);
        let subject = match (
            app_of_reader(group),
            self.analysis.apps.process(owner_of(group)),
        ) {
            (Some(reader), Some(app)) if app.only_commits_waited(&name, &during_ms) => {
                format!("commits of the application `{reader}` for")
            }
            (Some(app), _) => format!("reads of the application `{app}` from"),
            (_, Some(_)) => format!("writes of the application `{group}` to"),
            _ => "writes to".to_owned(),
        };
        let instance = app_of_reader(group)
            .is_none()
            .then_some(interval.pair.producer);
        self.explain(
            incident,
            &format!("{subject} {partition} waited"),
            main,
            (group, instance),
        );
        // An application that stopped for good has no recovery to compare with the election.
        if is_open(&longest)
            && self.analysis.apps.process(owner_of(group)).is_some()
            && let Some((leader, at_us)) = self
                .analysis
                .layers
                .first_election(&name, &(longest.from_us..longest.until_us))
        {
            let text = format!("broker {leader} became the leader of {name}");
            let election = (Some(millis(at_us)), text);
            incident.parts.observations.insert(0, election);
        }
        if main.reason.is_wait_state() {
            let state = self
                .analysis
                .layers
                .describe_partition(&name, main.from_us.midpoint(main.until_us));
            if let Some(state) = state {
                incident.remark(format!("at that time, {state}"));
            }
        }
        if main.reason.is_wait_state() || main.reason.is_blank() {
            let waiting = shares
                .iter()
                .map(pair)
                .filter(|other| other.group == interval.pair.group);
            let topics = Vec::from_iter(waiting.map(|other| intervals.topics.name(other.topic)));
            if let Some(text) = self.delay_hint(group, topic, &topics) {
                incident.remark(text);
            }
        }
        if self.analysis.apps.process(owner_of(group)).is_none() {
            let producers = self.producers(group);
            incident.parts.effect = if incident.stalled_pairs > 1 {
                format!("{producers} waited up to")
            } else {
                format!("writes of {producers} to {partition} waited")
            };
        }
        let blocked = self.blocked_partition(shares, longest, main);
        if let Some(blocked) = &blocked {
            incident.remark(format!("it was waiting for {blocked}"));
        } else if let Some(text) = replicas::remark(self.analysis, main, &name) {
            incident.remark(text);
        }
        incident.group = Some(group.to_owned());
        incident.partition = Some(blocked.as_ref().map_or(partition, ToString::to_string));
        // If the client still waited for the former leader after its refresh, an earlier refresh
        // would only have started that wait sooner. A shorter refresh interval is then not advised.
        let is_stale = main.reason.why == Why::NotRefreshed;
        let waits_on = is_stale
            && segments.iter().any(|segment| {
                segment.from_us >= main.until_us && segment.reason.why == Why::InFlight
            });
        if waits_on {
            incident.remark(
                "after the refresh, it still waited for its requests to the former leader"
                    .to_owned(),
            );
        }
        if is_stale
            && incident.is_open()
            && let Some(node) = self
                .explainer
                .silent_bootstrap(group, &(main.from_us..main.until_us))
        {
            incident.remark(format!(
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
        let timer = if is_stale && !waits_on && self.explainer.learned_by_age(interval) {
            Some(Proven::PeriodicRefresh)
        } else if is_connection_problem && self.explainer.ended_by_timeout(interval) {
            Some(Proven::RequestTimeout)
        } else {
            None
        };
        self.conclude(
            incident,
            main,
            blocked.or(interval.pair.has_partition().then_some(name)),
            timer,
        );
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
    fn explain(
        &self,
        incident: &mut Incident,
        statement: &str,
        main: &Proof,
        (group, instance): (&str, Option<u32>),
    ) {
        let is_blank = main.reason.is_blank();
        let length_ms = if is_blank {
            incident.longest_outage_ms
        } else {
            stated_ms(&incident.breakdown, &[main.reason.cause])
        };
        let (ending, parts) =
            self.explainer
                .evidence(group)
                .sentence(main, group, &incident.stall_us);
        incident.explanation = format!(
            "{} {} s{ending}",
            capitalize(statement),
            seconds(length_ms * 1_000)
        );
        incident.parts = Parts {
            effect: statement.to_owned(),
            ..parts
        };
        incident.wait_states = self
            .analysis
            .wait_states(owner_of(group), &incident.breakdown);
        if !is_blank {
            return;
        }
        let states = incident.wait_states.iter().filter(|wait| {
            wait.instance
                .zip(instance)
                .is_none_or(|(observed, wanted)| observed == wanted)
        });
        let longest = states
            .filter(|wait| wait.state != State::Unobserved)
            .max_by_key(|wait| wait.duration_ms);
        if let Some(WaitState {
            start_ms,
            duration_ms,
            description,
            ..
        }) = longest
        {
            let [from, until] = [*start_ms, start_ms + duration_ms].map(|ms| seconds(ms * 1_000));
            incident.explanation += &format!(
                " From {from} to {until} s, {}.",
                description.trim_end_matches('.')
            );
            incident
                .parts
                .observations
                .push((Some(*start_ms), description.clone()));
        }
    }

    /// Sets the incident's cause and its advice. `timer` is the client's timer that ended the
    /// outage.
    fn conclude(
        &self,
        incident: &mut Incident,
        proof: &Proof,
        partition: Option<TopicPartition>,
        timer: Option<Proven>,
    ) {
        let reason = proof.reason;
        incident.cause = reason.cause;
        (incident.layer, incident.node) = location(reason);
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
            step: incident.steps.first().copied().map(StepNumber),
            during_us: incident.stall_us.clone(),
            cause_ms: cause_ms(&incident.breakdown, incident.cause),
            has_resumed: !incident.is_open(),
            ..Case::new(
                self.analysis,
                owner_of(incident.group.as_deref().unwrap_or_default()),
                timer.into_iter().chain([proof]).collect(),
            )
        };
        incident.advice = case.advice();
    }

    /// An incident for each hang that no outage shows, such as one before the first write.
    fn hangs(&self) -> Vec<Incident> {
        let intervals = &self.analysis.intervals;
        let mut incidents: Vec<Incident> = Vec::new();
        for (app, during, symptom) in &self.analysis.signals.hangs {
            let is_shown = |share: &OutageShare| {
                let is_same_app = owner_of(
                    intervals
                        .groups
                        .name(intervals.intervals[share.interval].pair.group),
                ) == app;
                is_same_app && share.until_us > during.start.midpoint(during.end)
            };
            if self.attribution.shares.iter().any(is_shown)
                || incidents
                    .iter()
                    .any(|incident| incident.group.as_ref() == Some(app))
            {
                continue;
            }
            let segments = self.explainer.explain_by_observations(app, during);
            let mut incident = Incident {
                group: Some(app.clone()),
                is_of_app: true,
                is_hang: true,
                stall_us: during.clone(),
                longest_outage_ms: millis(during.end - during.start),
                breakdown: breakdown(&segments),
                ..without_impact(
                    format!("hang of {app} (at {} s)", seconds(during.start)),
                    during.start,
                    None,
                )
            };
            let Some(main) = Proof::dominant(&segments) else {
                continue;
            };
            let subject = match symptom {
                StallKind::NotResumed => format!("`{app}`"),
                StallKind::Unacknowledged => format!("a request of `{app}`"),
                _ if symptom.is_of_reads() => format!("reads of the application `{app}`"),
                _ => format!("writes of the application `{app}`"),
            };
            self.explain(
                &mut incident,
                &format!("{subject} made no progress for"),
                &main,
                (app, None),
            );
            self.conclude(&mut incident, &main, None, None);
            incident.by_client.insert(app.clone(), incident.clone());
            incidents.push(incident);
        }
        incidents
    }

    /// One incident for the stuck batches that each episode left behind.
    fn stuck(&self) -> Vec<Incident> {
        let mut by_episode: BTreeMap<Option<usize>, Vec<StuckBatch>> = BTreeMap::new();
        for batch in self.explainer.stuck_batches() {
            by_episode
                .entry(
                    self.attribution
                        .unsettled(Origin::at(None, *batch.retries.during.start())),
                )
                .or_default()
                .push(batch);
        }
        by_episode
            .into_iter()
            .filter_map(|(episode, batches)| self.stuck_incident(episode, &batches))
            .collect()
    }

    fn stuck_incident(&self, episode: Option<usize>, batches: &[StuckBatch]) -> Option<Incident> {
        let StuckBatch {
            group,
            producer,
            partition,
            retries,
        } = batches
            .iter()
            .max_by_key(|batch| batch.retries.during.end() - batch.retries.during.start())?;
        let (from_us, until_us) = retries.during.clone().into_inner();
        let pairs: BTreeSet<_> = batches
            .iter()
            .map(|batch| (&batch.group, batch.producer, &batch.partition))
            .collect_tree();
        let in_use = self
            .analysis
            .intervals
            .in_use(from_us, until_us, &self.attribution.basis)
            .count();
        let proof = retries.proof()?;
        let end = if self.analysis.end_us() - until_us <= LAST_RETRY_US {
            ", the end of the run,"
        } else {
            ""
        };
        let Incident { steps, step, .. } = episode
            .map(|at| self.unmeasured_incident(at))
            .unwrap_or_default();
        let mut incident = Incident {
            group: Some(group.clone()),
            partition: Some(partition.clone()),
            stalled_pairs: pairs.len() as u64,
            total_pairs: in_use.max(pairs.len()) as u64,
            longest_outage_ms: millis(until_us - from_us),
            is_partial: true,
            stall_us: from_us..until_us,
            breakdown: breakdown(&[proof]),
            explanation: format!(
                "Producer {producer} of `{group}` retried one batch for {partition} from {} s \
                 until {} s{end}{} after it had accepted a later batch.",
                seconds(from_us),
                seconds(until_us),
                proof.ending(group)
            ),
            parts: Parts {
                effect: format!(
                    "a batch of `{group}` for {partition} was retried for {} s while later ones \
                     passed",
                    seconds(until_us - from_us)
                ),
                ..proof.parts(group)
            },
            steps,
            step,
            ..without_impact("stuck record".to_owned(), from_us, Some(until_us))
        };
        self.conclude(&mut incident, &proof, None, None);
        Some(incident)
    }
}

#[cfg(test)]
mod tests;
