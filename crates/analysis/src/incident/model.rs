//! Incidents as plain values. Times are in milliseconds since the start of `steady`.

mod stored;

use super::outage::{ClientKind, ClientOutage};
use crate::explanation::model::Change;
use chaos_causes::Cause;
use chaos_common::ordering::Order;

/// A fault or admin change, its repair and everything it caused; or a stall that no step explains.
#[derive(Clone, Debug, Default)]
pub struct Incident {
    /// From 1.
    pub number: u32,
    pub name: String,
    /// The fault or change, then its repair.
    pub steps: Vec<u32>,
    /// Such as `the kill of broker 1`, or what a watch has detected.
    pub(crate) step: Option<String>,
    /// The group that the step acts on, which `name` therefore mentions.
    pub(crate) named_group: Option<String>,
    pub start_ms: i64,
    /// `None`: in force until the end of the run.
    pub end_ms: Option<i64>,
    /// The pairs of all producers and applications together, with the longest of their outages. If
    /// none of them stalled, that of the consumer group with the longest pause.
    pub overall: ClientOutage,
    /// Producers and applications by name, and then consumer groups, the longest pause first.
    pub(crate) outages: Vec<ClientOutage>,
    pub(crate) unstalled: Vec<UnstalledClient>,
}

/// A client that had errors or late records, but no measured outage.
#[derive(Clone, Debug)]
pub(crate) struct UnstalledClient {
    pub(crate) name: String,
    pub(crate) cause: Cause,
    pub(crate) node: Option<i32>,
    pub(crate) changes: Vec<Change>,
}

/// An incident with one of its outages, as a report lists it.
#[derive(Clone, Debug)]
pub struct IncidentRow<'a> {
    pub incident: &'a Incident,
    /// That of the incident, after the client's if it has several rows.
    pub name: String,
    pub outage: &'a ClientOutage,
}

impl Incident {
    /// Those of producers and applications.
    pub(crate) fn pair_outages(&self) -> impl Iterator<Item = &ClientOutage> + Clone {
        self.outages.iter().filter(|outage| !outage.is_of_group())
    }

    /// That of a producer group or an application.
    pub(crate) fn outage_of(&self, client: &str) -> Option<&ClientOutage> {
        self.pair_outages().find(|outage| outage.client == client)
    }

    pub(crate) fn group_outages(&self) -> impl Iterator<Item = &ClientOutage> {
        self.outages.iter().filter(|outage| outage.is_of_group())
    }

    /// Whether it is a step, and not only what a step left behind.
    pub fn is_step(&self) -> bool {
        !self.steps.is_empty() && !self.overall.is_partial
    }

    pub fn overall_row(&self) -> IncidentRow<'_> {
        self.row(&self.overall)
    }

    fn row<'a>(&'a self, outage: &'a ClientOutage) -> IncidentRow<'a> {
        IncidentRow {
            incident: self,
            name: self.name.clone(),
            outage,
        }
    }

    fn row_with_client<'a>(&'a self, outage: &'a ClientOutage) -> IncidentRow<'a> {
        IncidentRow {
            name: format!("{}: {}", outage.client, self.name),
            ..self.row(outage)
        }
    }

    /// The worst affected application and the worst affected producers, and then each affected
    /// group. Producers that only feed an application have a row if they waited longer than it.
    pub fn rows(&self) -> Vec<IncidentRow<'_>> {
        let severity = |outage: &&ClientOutage| (outage.is_open(), outage.longest_outage_ms);
        let mut rows = Vec::new();
        let apps = self.outages.iter().filter(|outage| outage.is_of_app());
        if let Some(app) = apps.max_by_key(severity) {
            rows.push(self.row(app));
            let producers = self.outages.iter().filter(|outage| match outage.kind {
                ClientKind::Producers => true,
                ClientKind::Feeder => severity(outage) > severity(&app),
                _ => false,
            });
            if let Some(worst) = producers.max_by_key(severity) {
                rows.push(self.row_with_client(worst));
            }
        } else if !self.overall.is_of_group() {
            rows.push(self.overall_row());
        }
        for outage in &self.outages {
            if outage.kind != ClientKind::ConsumerGroup {
                continue;
            }
            rows.push(if self.named_group.as_ref() == Some(&outage.client) {
                self.row(outage)
            } else {
                self.row_with_client(outage)
            });
        }
        rows
    }
}

impl IncidentRow<'_> {
    /// Lost records outweigh any delay.
    pub fn has_skips(&self) -> bool {
        self.incident.group_outages().any(|group| {
            self.outage.group.as_ref() == Some(&group.client) && group.skipped() > Some(0)
        })
    }
}

/// The rows in which clients were affected, the worst first.
pub fn by_severity(mut rows: Vec<IncidentRow<'_>>) -> Vec<IncidentRow<'_>> {
    rows.retain(|row| row.outage.cause != Cause::None);
    rows.order_by_key(|row| {
        (
            !row.has_skips(),
            !row.outage.is_open(),
            -row.outage.longest_outage_ms,
        )
    });
    rows
}
