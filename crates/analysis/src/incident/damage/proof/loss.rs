//! Finds the cause of lost records from their position in the log, the elections and the restarts
//! of their leaders.

use std::collections::BTreeSet;

use super::{DamageCause, DamageProof, Kind};
use crate::Analysis;
use crate::apps::model::App;
use crate::audit::{Election, LossAtPosition, Restart};
use crate::incident::damage::finding::{DamageBuilder, DamageFinding};
use crate::retention;
use chaos_common::ids::{BrokerId, TopicName, TopicPartition};
use chaos_common::ordering::Order;
use chaos_recording::audit::LostPlace;
use chaos_recording::files::millis;

#[derive(Debug)]
pub(in crate::incident::damage) struct Loss<'a> {
    group: &'a str,
    partition: Option<TopicPartition>,
    /// `None` for an application, whose audit has no positions.
    place: Option<LostPlace>,
    /// The elections that could have removed them, in order.
    elections: Vec<Election>,
    /// When the last record before them was due, and the first after them.
    due_us: (Option<i64>, Option<i64>),
    /// `None`: all in-sync replicas, or unknown.
    acks: Option<i16>,
    /// Their topic. For an application, one of its topics that was deleted.
    topic: Option<TopicName>,
    /// When their topic was deleted.
    deleted_us: Option<i64>,
}

impl<'a> Loss<'a> {
    pub(in crate::incident::damage) fn from_position(
        analysis: &Analysis,
        &LossAtPosition {
            group,
            ref partition,
            place,
            due_us,
            ..
        }: &LossAtPosition<'a>,
    ) -> Self {
        let all = analysis.audit.elections_of(partition);
        // A leader that wrote nothing leaves no epoch in the log, so the position can name a later
        // election.
        let is_between = |election: &&Election| match place {
            LostPlace::LeaderChange {
                epoch_before,
                epoch,
                ..
            } => Some(election.epoch) > epoch_before && election.epoch <= epoch,
            LostPlace::AtEnd { epoch, .. } | LostPlace::SinceEpoch { epoch } => {
                election.epoch > epoch
            }
            LostPlace::Nowhere => true,
            LostPlace::WithinEpoch { .. }
            | LostPlace::BeforeStart { .. }
            | LostPlace::NoPartition => false,
        };
        let acks = analysis
            .settings
            .group(group)
            .and_then(|spec| spec.config.get("acks")?.trim().parse().ok());
        Self {
            group,
            partition: Some(partition.clone()),
            place: Some(place),
            elections: all
                .iter()
                .filter(is_between)
                .filter(|election| election.epoch.0 > 0)
                .copied()
                .collect(),
            due_us,
            acks: acks.filter(|acks| *acks >= 0),
            topic: Some(partition.topic.clone()),
            deleted_us: analysis.audit.deleted_at(&partition.topic),
        }
    }

    pub(in crate::incident::damage) fn from_app(analysis: &Analysis, app: &'a App) -> Self {
        let mut elections = Vec::from_iter(
            app.topics
                .iter()
                .flat_map(|topic| analysis.audit.elections_in(topic)),
        );
        elections.order_by_key(|(_, election)| election.at_us);
        elections.retain(|(_, election)| election.epoch.0 > 0);
        let deleted = app
            .topics
            .iter()
            .find_map(|topic| Some((topic, analysis.audit.deleted_at(topic)?)));
        Self {
            group: &app.name,
            partition: elections
                .iter()
                .find(|(_, election)| election.is_unclean)
                .map(|(partition, _)| (*partition).clone()),
            place: None,
            elections: elections
                .into_iter()
                .map(|(_, election)| election)
                .collect(),
            due_us: (None, None),
            acks: app.acks.iter().copied().find(|acks| *acks >= 0),
            topic: deleted.map(|(topic, _)| topic.clone()),
            deleted_us: deleted.map(|(_, at_us)| at_us),
        }
    }
}

impl DamageBuilder<'_> {
    pub(in crate::incident::damage) fn explain_loss(
        &self,
        loss: &Loss<'_>,
        records: u64,
    ) -> DamageFinding {
        let (cause, at_us, why) = self.cause_of(loss);
        DamageFinding {
            partition: loss.partition.clone(),
            incidents: at_us
                .and_then(|at_us| self.incident_at(millis(at_us)))
                .map(|incident| incident.number)
                .into_iter()
                .collect(),
            is_planned: self.is_planned_deletion(cause, loss),
            had_one_replica: loss.acks == Some(1)
                && !matches!(cause, DamageCause::Retention | DamageCause::TopicDeleted),
            ..DamageFinding::new(
                Kind::Lost,
                DamageProof::new(cause, why),
                records,
                Some(loss.group),
            )
        }
    }

    /// Whether the plan itself removed the records. Otherwise another user of the cluster did, and
    /// they count as lost.
    fn is_planned_deletion(&self, cause: DamageCause, loss: &Loss<'_>) -> bool {
        let analysis = self.analysis;
        let Some(topic) = &loss.topic else {
            return false;
        };
        match cause {
            DamageCause::Retention => {
                let warm_up = analysis
                    .settings
                    .plan
                    .as_ref()
                    .map_or(0, |plan| plan.phases.warmup.as_millis() as i64);
                let partition = loss.partition.as_ref();
                let log = retention::Log {
                    topic: topic.as_str(),
                    oldest_ms: warm_up + millis(analysis.last_us),
                    bytes: partition.and_then(|partition| analysis.audit.log_bytes(partition)),
                };
                retention::can_remove_records(&analysis.settings, log)
            }
            DamageCause::TopicDeleted => analysis.deleted_topics().contains_key(topic),
            _ => false,
        }
    }

    /// The number of incidents with an election that could have removed the records. A position in
    /// the log leaves no such doubt.
    fn candidate_incidents(&self, loss: &Loss<'_>) -> usize {
        if loss.place.is_some() {
            return 1;
        }
        let incidents = loss
            .elections
            .iter()
            .filter_map(|election| self.incident_at(millis(election.at_us)));
        BTreeSet::from_iter(incidents.map(|incident| incident.number)).len()
    }

    /// The restart of a broker that then led the partition. If another broker took over at once,
    /// its election lost the records, not the former leader's disk.
    fn restart_before_leading(&self, loss: &Loss<'_>) -> Option<&Restart> {
        let has_led_again = |restart: &&Restart| {
            let mut later = loss
                .elections
                .iter()
                .filter(|election| election.at_us > restart.at_us);
            let led = if loss.place.is_some() {
                later.next()
            } else {
                later.find(|election| election.leader == restart.node)
            };
            Some(restart.at_us) > loss.due_us.0
                && led.is_some_and(|election| election.leader == restart.node)
        };
        self.analysis
            .audit
            .restarts()
            .iter()
            .filter(has_led_again)
            .max_by_key(|restart| restart.lost_whole_disk)
    }

    /// The cause, the time of its event, and what was observed. The most specific evidence is
    /// checked first.
    fn cause_of(&self, loss: &Loss<'_>) -> (DamageCause, Option<i64>, String) {
        let is_gone = matches!(
            loss.place,
            None | Some(LostPlace::Nowhere | LostPlace::NoPartition)
        );
        if is_gone && (loss.deleted_us.is_some() || loss.place == Some(LostPlace::NoPartition)) {
            return (
                DamageCause::TopicDeleted,
                loss.deleted_us,
                "their topic was deleted".to_owned(),
            );
        }
        if let Some(LostPlace::BeforeStart { log_start_offset }) = loss.place {
            let why =
                format!("retention or DeleteRecords removed the offsets below {log_start_offset}");
            return (DamageCause::Retention, None, why);
        }
        let partition_suffix = loss
            .partition
            .as_ref()
            .map_or_else(String::new, |partition| format!(" of {partition}"));
        let restart = self.restart_before_leading(loss);
        let unclean = loss.elections.iter().find(|election| election.is_unclean);
        let first = loss.elections.first();
        let incidents = self.candidate_incidents(loss);
        if let Some(&Restart {
            node,
            at_us,
            lost_whole_disk: Some(lost_whole_disk),
        }) = restart
        {
            let (cause, why) = disk_loss(node, lost_whole_disk);
            return (cause, Some(at_us), why);
        }
        match (restart, unclean, first) {
            (_, Some(Election { leader, at_us, .. }), _) => {
                let why = format!(
                    "broker {leader} became the leader{partition_suffix} in an unclean election, \
                     without being in sync"
                );
                (DamageCause::UncleanElection, Some(*at_us), why)
            }
            _ if loss.acks == Some(0) => {
                let why =
                    "with acks=0 the producer does not learn that a write has failed".to_owned();
                let at_us = first.map(|election| election.at_us).or(loss.due_us.1);
                (
                    DamageCause::NoAcks,
                    if incidents <= 1 { at_us } else { None },
                    why,
                )
            }
            // It does not matter which of several elections or restarts removed them.
            _ if loss.acks.is_some() && (incidents > 1 || restart.is_some() || first.is_none()) => (
                DamageCause::AcksBeforeReplication,
                restart
                    .map(|restart| restart.at_us)
                    .or(loss.due_us.1)
                    .filter(|_| incidents <= 1),
                "with acks=1, a leader acknowledged them before any other replica had to have them"
                    .to_owned(),
            ),
            _ if incidents > 1 => (
                DamageCause::Unknown,
                None,
                format!("its partitions got new leaders during {incidents} incidents"),
            ),
            (Some(&Restart { node, at_us, .. }), ..) => (
                DamageCause::Unknown,
                Some(at_us),
                format!(
                    "broker {node} had restarted, and then became the leader{partition_suffix}"
                ),
            ),
            // Without their position in the log, only the `acks` of its requests link them to the
            // election.
            (.., Some(Election { leader, at_us, .. }))
                if loss.place.is_some() || loss.acks.is_some() =>
            {
                let why = format!(
                    "they were acknowledged before broker {leader} had replicated them, and it \
                     became the leader{partition_suffix}"
                );
                (DamageCause::AcksBeforeReplication, Some(*at_us), why)
            }
            _ => (DamageCause::Unknown, loss.due_us.1, String::new()),
        }
    }
}

fn disk_loss(node: BrokerId, lost_whole_disk: bool) -> (DamageCause, String) {
    if lost_whole_disk {
        let why = format!("broker {node} became the leader again with an empty disk");
        return (DamageCause::DiskReplaced, why);
    }
    let why = format!(
        "broker {node} lost power before it had flushed them, and became the leader again without \
         them"
    );
    (DamageCause::PowerLoss, why)
}
