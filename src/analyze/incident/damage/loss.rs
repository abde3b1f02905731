//! Finds the cause of lost records from their position in the log, the elections and the steps that removed data.

use super::model::{DamageCause, Harm};
use super::{DamageBuilder, DamageFinding};
use crate::analyze::Analysis;
use crate::analyze::apps::model::App;
use crate::analyze::audit::{Election, LossAtPosition};
use crate::analyze::incident::advice::planned;
use crate::ids::{BrokerId, TopicPartition};
use crate::ordering::Order;
use crate::record::audit::LostPlace;
use crate::record::course::{Effect, NodeEffect};
use crate::record::files::millis;
use crate::record::step::DeclaredStep;

#[derive(Debug)]
pub(super) struct Loss<'a> {
    group: &'a str,
    partition: Option<TopicPartition>,
    /// `None` for an application, whose audit has no positions.
    place: Option<LostPlace>,
    /// The elections that could have removed them, in order.
    elections: Vec<Election>,
    /// The former leaders of the partition, if its metadata log was read.
    leaders: Vec<BrokerId>,
    /// When the last record before them was due, and the first after them.
    due_us: (Option<i64>, Option<i64>),
    /// `None`: all in-sync replicas, or unknown.
    acks: Option<i16>,
    /// When their topic was deleted.
    deleted_us: Option<i64>,
}

impl<'a> Loss<'a> {
    pub(super) fn of_producers(
        analysis: &Analysis,
        &LossAtPosition { group, ref partition, place, due_us, .. }: &LossAtPosition<'a>,
    ) -> Self {
        let all = analysis.audit.elections_of(partition);
        // A leader that wrote nothing leaves no epoch in the log, so the position can name a later election.
        let is_between = |election: &&Election| match place {
            LostPlace::LeaderChange { epoch_before, epoch, .. } => Some(election.epoch) > epoch_before && election.epoch <= epoch,
            LostPlace::AtEnd { epoch, .. } | LostPlace::SinceEpoch { epoch } => election.epoch > epoch,
            LostPlace::Nowhere => true,
            LostPlace::WithinEpoch { .. } | LostPlace::BeforeStart { .. } | LostPlace::NoPartition => false,
        };
        let acks = analysis.settings.group(group).and_then(|spec| spec.config.get("acks")?.trim().parse().ok());
        Self {
            group,
            partition: Some(partition.clone()),
            place: Some(place),
            elections: all.iter().filter(is_between).filter(|election| election.epoch.0 > 0).copied().collect(),
            leaders: all.iter().map(|election| election.leader).collect(),
            due_us,
            acks: acks.filter(|acks| *acks >= 0),
            deleted_us: analysis.audit.deleted_at(&partition.topic),
        }
    }

    pub(super) fn of_app(analysis: &Analysis, app: &'a App) -> Self {
        let mut elections = Vec::from_iter(app.topics.iter().flat_map(|topic| analysis.audit.elections_in(topic)));
        elections.order_by_key(|(_, election)| election.at_us);
        let leaders = elections.iter().map(|(_, election)| election.leader).collect();
        elections.retain(|(_, election)| election.epoch.0 > 0);
        Self {
            group: &app.name,
            partition: elections.iter().find(|(_, election)| election.is_unclean).map(|(partition, _)| (*partition).clone()),
            place: None,
            elections: elections.into_iter().map(|(_, election)| election).collect(),
            leaders,
            due_us: (None, None),
            acks: app.acks.iter().copied().find(|acks| *acks >= 0),
            deleted_us: app.topics.iter().find_map(|topic| analysis.audit.deleted_at(topic)),
        }
    }
}

impl DamageBuilder<'_> {
    /// The steps that took a former leader down after the records were written and before the last of those elections.
    fn faults_of_leaders(&self, loss: &Loss<'_>) -> Vec<DeclaredStep> {
        let until_us = loss.elections.last().map_or(i64::MAX, |election| election.at_us);
        let is_between = |step: &DeclaredStep| Some(step.requested_us) > loss.due_us.0 && step.requested_us <= until_us;
        let is_of_leader = |step: &DeclaredStep| loss.leaders.is_empty() || step.nodes.iter().any(|node| loss.leaders.contains(node));
        let is_fault = |step: &DeclaredStep| step.effect == Effect::Fault(NodeEffect::Exited) && step.subject.members().is_none();
        self.analysis.steps.declared().filter(|step| is_fault(step) && is_between(step) && is_of_leader(step)).cloned().collect()
    }

    /// A `replace` step has an empty disk unless the plan says otherwise.
    fn replaces_disk(&self, fault: &DeclaredStep) -> bool {
        let Analysis { settings, steps, .. } = self.analysis;
        let keeps_disk = |(_, arguments): (usize, &toml::Value)| arguments.get("disk").and_then(toml::Value::as_str) == Some("same");
        fault.parent.and_then(|parent| steps.get(parent)).is_some_and(|parent| parent.action == "replace")
            && !planned(settings, steps, fault.step, "replace").is_some_and(keeps_disk)
    }

    fn allows_unclean_elections(&self, loss: &Loss<'_>) -> bool {
        loss.partition.as_ref().is_some_and(|partition| self.analysis.settings.allows_unclean_elections(partition.topic.as_str()))
    }

    pub(super) fn explain_loss(&self, loss: &Loss<'_>, records: u64) -> DamageFinding {
        let (cause, at_us, why) = self.cause_of(loss);
        DamageFinding {
            kind: Harm::Lost,
            cause,
            records,
            group: Some(loss.group.to_owned()),
            partition: loss.partition.clone(),
            incidents: at_us.and_then(|at_us| self.incident_at(millis(at_us))).map(|incident| incident.incident).into_iter().collect(),
            why,
        }
    }

    /// The cause, the time of the responsible step or election, and an explanation. The most specific evidence is checked first.
    fn cause_of(&self, loss: &Loss<'_>) -> (DamageCause, Option<i64>, String) {
        let is_gone = matches!(loss.place, None | Some(LostPlace::Nowhere | LostPlace::NoPartition));
        if is_gone && (loss.deleted_us.is_some() || loss.place == Some(LostPlace::NoPartition)) {
            return (DamageCause::TopicDeleted, loss.deleted_us, "their topic was deleted".to_owned());
        }
        if let Some(LostPlace::BeforeStart { log_start_offset }) = loss.place {
            let why = format!("retention or DeleteRecords removed the offsets below {log_start_offset}");
            return (DamageCause::Retention, None, why);
        }
        let faults = self.faults_of_leaders(loss);
        let broker = |step: &DeclaredStep| step.nodes.first().map_or_else(|| "a broker".to_owned(), |node| format!("broker {node}"));
        // If another broker took over at once, its election lost the records, not the former leader's disk.
        let has_returned = |step: &&DeclaredStep| {
            let next = loss.elections.iter().find(|election| election.at_us > step.requested_us);
            loss.place.is_none() || next.is_none_or(|election| step.nodes.contains(&election.leader))
        };
        if let Some(step) = faults.iter().filter(has_returned).rfind(|step| step.action == "power-loss") {
            let why = format!("{} lost power before it had flushed them, and became the leader again without them", broker(step));
            return (DamageCause::PowerLoss, Some(step.requested_us), why);
        }
        if let Some(step) = faults.iter().filter(has_returned).rfind(|step| self.replaces_disk(step)) {
            let why = format!("{} returned with an empty disk, and no other replica could lead", broker(step));
            return (DamageCause::DiskReplaced, Some(step.requested_us), why);
        }
        let of_partition = loss.partition.as_ref().map_or_else(String::new, |partition| format!(" of {partition}"));
        if let Some(Election { leader, at_us, .. }) = loss.elections.iter().find(|election| election.is_unclean) {
            let why = format!("broker {leader} became the leader{of_partition} in an unclean election, without being in sync");
            return (DamageCause::UncleanElection, Some(*at_us), why);
        }
        let first = loss.elections.first();
        let has_changed = first.is_some() || matches!(loss.place, Some(LostPlace::LeaderChange { .. }));
        let at_us = first.map(|election| election.at_us).or(faults.last().map(|step| step.requested_us)).or(loss.due_us.1);
        match loss.acks {
            Some(0) => (DamageCause::NoAcks, at_us, "with acks=0 the producer does not learn that a write has failed".to_owned()),
            Some(acks) if has_changed => {
                let leader = first.map_or_else(|| "another broker".to_owned(), |election| format!("broker {}", election.leader));
                let why = format!("with acks={acks} only the leader had them when {leader} became the leader{of_partition}");
                (DamageCause::AcksBeforeReplication, at_us, why)
            }
            // Without the metadata log, no election is known to be unclean.
            None if has_changed && loss.leaders.is_empty() && self.allows_unclean_elections(loss) => {
                (DamageCause::UncleanElection, at_us, format!("the leader{of_partition} changed, and its topic allows unclean elections"))
            }
            _ => (DamageCause::Unknown, at_us, String::new()),
        }
    }
}
