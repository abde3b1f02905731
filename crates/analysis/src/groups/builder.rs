//! Turns the timeline of a consumer group into its results.

use std::collections::BTreeMap;
use std::ops::Range;

use super::model::{ConsumerGroup, History, PartitionPause, Source, TimedFailure};
use super::pauses::PauseExplainer;
use super::timeline::{Ownership, Timeline};
use super::{CauseOrigin, lag, observed, rebalances};
use crate::apps::model::App;
use crate::evidence::client::ClientEvidence;
use crate::evidence::proof::{CandidateReason, Proof, Rank, breakdown};
use crate::explanation::model::CauseSegment;
use crate::outage::USUAL_LATENCY_MAX_US;
use crate::window::{StepWindow, step_windows};
use crate::{ABOVE_BASELINE_US, Analysis};
use chaos_causes::{Cause, Why, reason};
use chaos_common::clock::SECOND_US;
use chaos_common::ids::TopicName;
use chaos_common::ordering::CollectTree;
use chaos_model::{GroupSpec, Window};
use chaos_recording::files::millis;
use chaos_recording::groups::{Anomaly, Pause, ProcessState};
use chaos_recording::layer_events::Layer;
use chaos_recording::step::StepRecord;
use chaos_recording::steps::Effect;

/// With a fast baseline, the record or transaction that a fault delays can be this much older than
/// the fault.
const IN_FLIGHT_US: i64 = 500_000;

impl Analysis {
    /// The groups that have formed, in the plan's order, and then those of applications.
    pub fn consumer_groups(&self) -> &[ConsumerGroup] {
        let of_spec = |spec: &GroupSpec, app: Option<&App>| {
            let timeline = self.groups.timelines.get(&spec.name)?;
            let windows = step_windows(&self.steps);
            let steps = windows
                .iter()
                .filter_map(|window| self.steps.get(window.step));
            let steps = steps.filter(|step| self.concerns(step, spec)).collect();
            let builder = GroupBuilder {
                analysis: self,
                spec,
                is_app: app.is_some(),
                timeline,
                windows: &windows,
                steps,
                baseline_us: self.baseline_us(spec),
                evidence: self.signals.evidence(&spec.name),
            };
            Some(app.into_iter().fold(builder.group(), observed::completed))
        };
        self.group_results.get_or_init(|| {
            let planned = self
                .settings
                .consumer_groups()
                .iter()
                .filter_map(|spec| of_spec(spec, None));
            planned
                .chain(
                    self.apps
                        .iter()
                        .filter_map(|app| of_spec(&observed::spec(app)?, Some(app))),
                )
                .collect()
        })
    }

    /// The p99 end-to-end latency before faults. It is capped, so that a group that is already
    /// behind does not hide its own pauses.
    fn baseline_us(&self, spec: &GroupSpec) -> i64 {
        let baseline = self
            .consumers
            .named(Some(&spec.name))
            .flat_map(|consumer| consumer.times(&Window::Baseline));
        baseline
            .filter_map(|times| times.quantile_us(0.99))
            .max()
            .unwrap_or(0)
            .cast_signed()
            .min(USUAL_LATENCY_MAX_US)
    }

    /// A step on a topic concerns the groups that use it, and a step on other clients the groups
    /// whose input they write.
    fn concerns(&self, step: &StepRecord, spec: &GroupSpec) -> bool {
        if let Some(name) = step
            .subject
            .topic()
            .map(TopicName::as_str)
            .or(step.subject.guarded_topic())
        {
            return spec
                .topics
                .iter()
                .chain(&spec.output)
                .any(|topic| topic.as_str() == name);
        }
        let Some(name) = step
            .subject
            .members()
            .map(|(name, _)| name)
            .or(step.subject.linked_clients().flatten())
        else {
            return true;
        };
        let copied = self
            .settings
            .consumer_group(name)
            .and_then(|other| other.output.as_ref());
        let mut written = self
            .settings
            .group(name)
            .into_iter()
            .flat_map(|producers| &producers.topics)
            .chain(copied);
        name == spec.name || written.any(|topic| spec.topics.contains(topic))
    }

    /// A quantile of a consumer's end-to-end latency.
    pub fn end_to_end_us(&self, name: &str, quantile: f64) -> Option<u64> {
        crate::histograms::merged(
            self.consumers
                .named(Some(name))
                .flat_map(|consumer| consumer.times(&Window::Run)),
        )?
        .quantile_us(quantile)
    }
}

struct GroupBuilder<'a> {
    analysis: &'a Analysis,
    spec: &'a GroupSpec,
    is_app: bool,
    timeline: &'a Timeline,
    windows: &'a [StepWindow],
    /// The steps that concern the group, in order.
    steps: Vec<&'a StepRecord>,
    baseline_us: i64,
    evidence: ClientEvidence,
}

impl GroupBuilder<'_> {
    fn group(&self) -> ConsumerGroup {
        let Self {
            analysis,
            spec,
            timeline,
            ..
        } = *self;
        let not_audited = match &timeline.audit {
            Some(audit) => audit.incomplete.clone(),
            None => Some(
                analysis
                    .audit
                    .skipped()
                    .unwrap_or("the run ended before the audit")
                    .to_owned(),
            ),
        };
        let audit = timeline.audit.as_ref().filter(|_| not_audited.is_none());
        let (initial_generation, history) = self.history(audit.is_some());
        let last = timeline.samples.last().map(|(_, sample)| sample);
        ConsumerGroup {
            name: spec.name.clone(),
            group_id: timeline
                .formed
                .as_ref()
                .map_or(&spec.name, |(_, id)| id)
                .clone(),
            engine: spec.engine.name(),
            commit: spec.commit.name(),
            reads_committed: spec.reads_committed(),
            initial_generation,
            pause_threshold_ms: millis(self.threshold_us()),
            totals: history.totals(&|_| true),
            final_lag: last.and_then(|sample| sample.lag),
            final_committed_lag: last.and_then(|sample| sample.committed_lag),
            unread: audit.map(|audit| audit.unread),
            output_duplicated: audit.and_then(|audit| audit.output_duplicated),
            output_lost: audit.and_then(|audit| audit.output_lost),
            not_audited,
            transactions: analysis.groups.transactions.get(&spec.name).copied(),
            failures: timeline
                .failures
                .iter()
                .map(|(at_us, failure)| TimedFailure {
                    at_ms: millis(*at_us),
                    failure: failure.clone(),
                })
                .collect(),
            partitions: timeline.offsets.clone(),
            is_app: self.is_app,
            growing_lag: if self.is_app {
                None
            } else {
                lag::describe(spec, timeline, &history)
            },
            history,
        }
    }

    fn threshold_us(&self) -> i64 {
        self.analysis
            .settings
            .outage_threshold_us()
            .unwrap_or(self.baseline_us + ABOVE_BASELINE_US)
    }

    /// When the cause of a pause arose. A record can have waited for its usual latency before a
    /// fault delays it further.
    fn onset(&self, during: &Range<i64>) -> CauseOrigin {
        let prompt_us = during.start + IN_FLIGHT_US;
        let possible = during.start - IN_FLIGHT_US..(prompt_us + self.baseline_us).min(during.end);
        let fault = self.steps.iter().find(|step| {
            possible.contains(&step.requested_us) && matches!(step.effect, Effect::Fault(_))
        });
        CauseOrigin::at(fault.map_or(prompt_us, |fault| fault.requested_us.max(prompt_us)))
    }

    fn history(&self, is_audited: bool) -> (Option<i32>, History) {
        let timeline = self.timeline;
        let is_static = self.spec.property("group.instance.id").is_some();
        let threshold_us = self.threshold_us();
        let (initial, rebalances) = rebalances::find_rebalances(timeline, is_static);
        let explainer = PauseExplainer::new(timeline, &rebalances, is_static, self.is_app);
        // Cold brokers delay the first records of the warm-up.
        let long = timeline
            .pauses
            .iter()
            .filter(|(until_us, pause)| pause.for_us > threshold_us && *until_us > 0);
        let pauses: Vec<_> = long
            .filter_map(|(until_us, pause)| self.pause(&explainer, *until_us, pause))
            .collect();
        let ends: BTreeMap<_, _> = pauses
            .iter()
            .map(|(source, pause)| ((&pause.partition, pause.during.end), *source))
            .collect_tree();
        let at = |at_us| self.source(CauseOrigin::at(at_us));
        let blocker = |during: &Range<i64>| {
            self.source(
                self.abandonment(during)
                    .unwrap_or(CauseOrigin::at(during.start + SECOND_US)),
            )
        };
        let anomaly = |found: &Anomaly| {
            let after_pause = ends.get(&(
                &found.partition,
                found.at_us - self.spec.process.as_micros() as i64,
            ));
            (
                after_pause.copied().unwrap_or_else(|| at(found.at_us)),
                found.clone(),
            )
        };
        let mut history = History {
            measured: timeline.measured(),
            is_from_wire: self.is_app,
            lacks_fetches: false,
            anomalies: is_audited.then(|| timeline.anomalies.iter().map(anomaly).collect()),
            samples: timeline
                .samples
                .iter()
                .map(|(at_us, sample)| (at(*at_us), *sample))
                .collect(),
            owners: timeline
                .ownerships
                .iter()
                .map(|(partition, ownerships)| (partition.clone(), self.owners(ownerships)))
                .collect_tree(),
            blocked_us: timeline
                .blocked
                .iter()
                .map(|during| (blocker(during), during.end - during.start))
                .collect(),
            new_partitions_us: timeline
                .added
                .values()
                .map(|(from_us, until_us)| (at(*from_us), until_us.map(|us| (us - from_us).max(0))))
                .collect(),
            caught_up_us: self.caught_up_us(),
            rebalances: rebalances
                .iter()
                .map(|(rebalance, origin)| (self.source(*origin), rebalance.clone()))
                .collect(),
            pauses,
        };
        for offsets in &timeline.offsets {
            history.owners.entry(offsets.partition.clone()).or_default();
        }
        (initial, history)
    }

    fn source(&self, CauseOrigin { at_us, member }: CauseOrigin) -> Source {
        let names = |step: &StepRecord, member: u32| {
            step.subject.members().is_some_and(|(group, named)| {
                group == self.spec.name && named.is_none_or(|named| named == member)
            })
        };
        let earlier = &self.steps[..self
            .steps
            .partition_point(|step| step.requested_us <= at_us)];
        let window = self.windows[..self
            .windows
            .partition_point(|window| window.requested_us <= at_us)]
            .last()
            .map(|window| window.step);
        let mut latest = earlier
            .iter()
            .rev()
            .filter(|step| member.is_none_or(|member| names(step, member)));
        // Polls cannot separate a fault from a repair that follows at once, and the fault is the
        // likelier cause.
        let mut recent = latest
            .clone()
            .take_while(|step| at_us - step.requested_us < SECOND_US);
        let fault = recent.find(|step| !matches!(step.effect, Effect::Repair(_)));
        Source {
            window,
            step: fault.or(latest.next()).map(|step| step.step),
            at_us,
        }
    }

    /// A transaction that outlasts its planned duration was abandoned by the writer that was killed
    /// or paused while it was open.
    fn abandonment(&self, during: &Range<i64>) -> Option<CauseOrigin> {
        let interrupts = |step: &StepRecord| {
            let (writer, _) = step.subject.members().filter(|(name, _)| {
                *name != self.spec.name && matches!(step.effect, Effect::Fault(_))
            })?;
            let due_us = during.start
                + self
                    .analysis
                    .settings
                    .consumer_group(writer)?
                    .transaction?
                    .duration
                    .as_micros() as i64
                + SECOND_US;
            ((during.start..due_us).contains(&step.requested_us) && due_us < during.end)
                .then(|| CauseOrigin::at(step.requested_us))
        };
        self.steps.iter().copied().find_map(interrupts)
    }

    fn pause(
        &self,
        explainer: &PauseExplainer<'_>,
        until_us: i64,
        pause: &Pause,
    ) -> Option<(Source, PartitionPause)> {
        let during = until_us - pause.for_us..until_us;
        let parts = explainer.explain(pause, &during, self.onset(&during));
        // An application's reads have outages of their own, which get its errors.
        let mut observations = if self.is_app {
            Vec::new()
        } else {
            self.evidence.candidates(&during)
        };
        observations.extend(
            parts
                .iter()
                .filter(|(_, (cause, _))| *cause != Cause::Unknown)
                .filter_map(|(part, (cause, _))| {
                    let rank =
                        if matches!(cause, Cause::FetchStalled | Cause::CoordinatorUnavailable) {
                            Rank::Waiting
                        } else {
                            Rank::Blocked
                        };
                    CandidateReason::during(
                        rank,
                        part,
                        reason(*cause, Layer::Delivery, None, Why::OfGroup),
                        &during,
                    )
                }),
        );
        let proofs = Proof::from_candidates(&during, observations);
        let proof = Proof::dominant(&proofs)?;
        let cause = proof.reason.cause;
        let first_us = proofs
            .iter()
            .find(|proof| proof.reason.cause == cause)?
            .from_us;
        let &(_, (_, origin)) = parts.iter().find(|(part, _)| part.contains(&first_us))?;
        let origin = (cause == Cause::OpenTransaction)
            .then(|| self.abandonment(&during))
            .flatten()
            .unwrap_or(origin);
        let breakdown = breakdown(&proofs)
            .into_iter()
            .map(|part| CauseSegment {
                layer: None,
                ..part
            })
            .collect();
        Some((
            self.source(origin),
            PartitionPause {
                partition: pause.partition.clone(),
                during,
                resumed: pause.resumed,
                proof,
                breakdown,
            },
        ))
    }

    fn owners(&self, ownerships: &[Ownership]) -> Vec<(u32, Range<i64>)> {
        let measured = self.timeline.measured();
        let owner = |ownership: &Ownership| {
            let process = &self.timeline.processes[&ownership.process];
            let until_us = ownership
                .revoked_us
                .or(process.entered_us(ProcessState::Exited))
                .unwrap_or(i64::MAX);
            (
                process.member,
                ownership.from_us.max(measured.start)..until_us.min(measured.end),
            )
        };
        ownerships
            .iter()
            .map(owner)
            .filter(|(_, during)| !during.is_empty())
            .collect()
    }

    /// The tolerance is what the group processes between two samples.
    fn caught_up_us(&self) -> Vec<i64> {
        let samples = &self.timeline.samples;
        let steady_us = self.analysis.parts.steady_us();
        let baseline = samples
            .iter()
            .filter(|(at_us, _)| (0..steady_us).contains(at_us));
        let usual = baseline
            .filter_map(|(_, sample)| Some(sample.lag? + sample.processed))
            .max()
            .unwrap_or(0);
        samples
            .iter()
            .filter(|(_, sample)| sample.lag.is_some_and(|lag| lag <= usual))
            .map(|(at_us, _)| *at_us)
            .collect()
    }
}
