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
mod measure;
pub mod model;
pub mod outage;
mod replicas;
mod slowdown;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use self::advice::Proven;
pub use self::advice::Repetition;
use self::attribution::{Attribution, BACKLOG_US, OutageShare};
use self::changes::Changes;
use self::measure::OutageMeter;
use self::model::Incident;
use self::outage::{ClientKind, ClientOutage, Overlap};
use crate::Analysis;
use crate::evidence::proof::{Proof, breakdown};
use crate::explanation::model::{Change, Parts};
use crate::layers::path::OutageExplainer;
use crate::layers::results::LayerFinding;
use crate::layers::stuck::StuckBatch;
use chaos_causes::{Cause, Origin};
use chaos_common::digits::seconds;
use chaos_common::ordering::{CollectTree, Order};
use chaos_recording::apps::StallKind;
use chaos_recording::files::millis;
use chaos_recording::layer_events::Layer;
use chaos_recording::steps::Effect;

/// A batch that was retried this close to the end of the run was stuck until then.
const LAST_RETRY_US: i64 = 2_000_000;

struct IncidentBuilder<'a> {
    analysis: &'a Analysis,
    attribution: &'a Attribution,
    meter: OutageMeter<'a>,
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
        meter: OutageMeter {
            analysis,
            explainer,
        },
        layers,
    };
    let mut by_episode: BTreeMap<Option<usize>, Vec<OutageShare>> = BTreeMap::new();
    for share in &attribution.shares {
        by_episode.entry(share.episode).or_default().push(*share);
    }
    let mut all: Vec<(Incident, Vec<OutageShare>)> = Vec::new();
    for (at, episode) in attribution.episodes.iter().enumerate() {
        let shares = by_episode.remove(&Some(at)).unwrap_or_default();
        let groups = groups::outages(analysis, Some(at));
        if !shares.is_empty()
            || groups.iter().any(is_of_built_in_group)
            || !matches!(episode.first.effect, Effect::Repair(_))
        {
            let incident = Incident {
                named_group: episode.first.subject.group().map(str::to_owned),
                ..builder.episode_incident(at, &shares)
            };
            all.push((with_groups(incident, groups), shares));
        }
    }
    for shares in unexplained(by_episode.remove(&None).unwrap_or_default()) {
        all.push((builder.without_step(&shares), shares));
    }
    let mut without_shares = builder.stuck();
    // Records that were skipped without a step, a pause or a rebalance are damage, and have no time
    // that an incident could show.
    for group in groups::outages(analysis, None) {
        if is_of_built_in_group(&group) && group.stall_us != (0..0) {
            let incident = stepless(group.stall_us.start, group.stall_us.end);
            without_shares.push(with_groups(incident, vec![group]));
        }
    }
    without_shares.extend(builder.hangs());
    all.extend(
        without_shares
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

fn is_of_built_in_group(outage: &ClientOutage) -> bool {
    outage.kind == ClientKind::ConsumerGroup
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
        let is_same_client = analysis.intervals.client_of(share.interval) == name;
        (is_same_client && (incidents.len() > 1 || whole_us > *us)).then_some((incidents, whole_us))
    };
    let mut incidents = Vec::new();
    for (number, (mut incident, shares)) in (1..).zip(all) {
        let of_pairs = incident.outages.iter_mut();
        for outage in of_pairs.filter(|outage| !outage.is_of_group()) {
            let shared = shares
                .iter()
                .filter_map(|share| shared_outage(share, &outage.client));
            outage.overlap = longest(shared.collect());
            outage.whole_outages =
                analysis
                    .attribution()
                    .whole_outages(&analysis.intervals, &shares, &outage.client);
        }
        let shared = shares
            .iter()
            .map(|share| &outages[&share.interval])
            .filter(|(incidents, _)| incidents.len() > 1);
        incident.overall.overlap =
            longest(shared.map(|(incidents, us)| (incidents, *us)).collect());
        incident.number = number;
        incidents.push(incident);
    }
    incidents
}

/// `groups` have the longest pause first.
fn with_groups(mut incident: Incident, groups: Vec<ClientOutage>) -> Incident {
    let overall = &mut incident.overall;
    if let Some(worst) = groups.iter().find(|group| is_of_built_in_group(group))
        && (overall.cause == Cause::None || (overall.stalled_pairs == 0 && worst.stalled_pairs > 0))
    {
        *overall = worst.clone();
    }
    incident.outages.extend(groups);
    incident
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
        overall: ClientOutage::without_stall(),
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
        self.meter
            .measure(&mut incident, shares, &(episode.start_us()..until_us));
        // The bottleneck of a step is mentioned only if no outage describes its impact.
        let finding = if shares.is_empty() {
            self.layers
                .iter()
                .find(|finding| finding.step == episode.first.step.0)
        } else {
            None
        };
        let overall = &mut incident.overall;
        match finding.and_then(|finding| finding.bottleneck.as_ref()) {
            // Nothing stalls, but the producers do not use the new partitions.
            Some(bottleneck) if bottleneck.layer == Layer::ClientCache => {
                overall.client = bottleneck.group.clone().unwrap_or_default();
                overall.group.clone_from(&bottleneck.group);
                overall.partition.clone_from(&bottleneck.partition);
                overall.explanation = format!("No write stalled, but {}.", bottleneck.in_words);
                overall.parts.effect.clone_from(&bottleneck.in_words);
                if let Some(proof) = bottleneck.stale_cache_proof() {
                    let timer = Some(Proven::PeriodicRefresh);
                    self.meter
                        .conclude(overall, &incident.steps, &proof, None, timer);
                }
            }
            Some(bottleneck) => overall.remark(bottleneck.in_words.clone()),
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
        self.meter
            .measure(&mut incident, shares, &(from_us..until_us));
        self.with_slowdown(incident, None, &(from_us - BACKLOG_US..until_us))
    }

    fn with_slowdown(
        &self,
        mut incident: Incident,
        episode: Option<usize>,
        during: &Range<i64>,
    ) -> Incident {
        let period = slowdown::Period {
            episode,
            first_step: incident.steps.first().copied(),
            during_us: during.clone(),
            end_ms: incident.end_ms,
        };
        for outage in incident.outages.iter_mut().chain([&mut incident.overall]) {
            slowdown::explain(self.analysis, outage, &period);
        }
        incident
    }

    /// An incident for each hang that no outage shows, such as one before the first write.
    fn hangs(&self) -> Vec<Incident> {
        let mut incidents: Vec<Incident> = Vec::new();
        for (app, during, symptom) in &self.analysis.signals.hangs {
            let is_shown = |share: &OutageShare| {
                self.analysis.intervals.client_of(share.interval) == app
                    && share.until_us > during.start.midpoint(during.end)
            };
            let has_incident = |incident: &Incident| incident.overall.client == *app;
            if self.attribution.shares.iter().any(is_shown) || incidents.iter().any(has_incident) {
                continue;
            }
            let segments = self.meter.explainer.explain_by_observations(app, during);
            let Some(main) = Proof::dominant(&segments) else {
                continue;
            };
            let mut outage = ClientOutage {
                client: app.clone(),
                kind: ClientKind::Application,
                group: Some(app.clone()),
                is_hang: true,
                stall_us: during.clone(),
                longest_outage_ms: millis(during.end - during.start),
                breakdown: breakdown(&segments),
                ..ClientOutage::default()
            };
            let subject = match symptom {
                StallKind::NotResumed => format!("`{app}`"),
                StallKind::Unacknowledged => format!("a request of `{app}`"),
                _ if symptom.is_of_reads() => format!("reads of the application `{app}`"),
                _ => format!("writes of the application `{app}`"),
            };
            let statement = format!("{subject} made no progress for");
            self.meter
                .explain(&mut outage, &statement, &main, (app, None));
            self.meter.conclude(&mut outage, &[], &main, None, None);
            let name = format!("hang of {app} (at {} s)", seconds(during.start));
            incidents.push(Incident {
                overall: outage.clone(),
                outages: vec![outage],
                ..without_impact(name, during.start, None)
            });
        }
        incidents
    }

    /// One incident for the stuck batches that each episode left behind.
    fn stuck(&self) -> Vec<Incident> {
        let mut by_episode: BTreeMap<Option<usize>, Vec<StuckBatch>> = BTreeMap::new();
        for batch in self.meter.explainer.stuck_batches() {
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
        let mut overall = ClientOutage {
            client: group.clone(),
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
            ..ClientOutage::default()
        };
        self.meter
            .conclude(&mut overall, &steps, &proof, None, None);
        Some(Incident {
            steps,
            step,
            overall,
            ..without_impact("stuck record".to_owned(), from_us, Some(until_us))
        })
    }
}

#[cfg(test)]
mod tests;
