//! An incident as `run.json` holds it. The field names are an interface.

use std::cmp::Reverse;

use serde::{Serialize, Serializer};

use super::{Incident, UnstalledClient};
use crate::explanation::model::{Advice, CauseSegment, Change, WaitState};
use crate::groups::model::GroupTotals;
use crate::incident::outage::{ClientKind, ClientOutage, Overlap};
use chaos_causes::Cause;
use chaos_common::ordering::Order;

#[derive(Serialize)]
struct StoredIncident<'a> {
    incident: u32,
    name: &'a str,
    steps: &'a [u32],
    start_ms: i64,
    end_ms: Option<i64>,
    cause: Cause,
    layer: Option<&'a str>,
    node: Option<i32>,
    group: Option<&'a str>,
    partition: Option<&'a str>,
    stalled_pairs: u64,
    total_pairs: u64,
    never_recovered: u64,
    longest_outage_ms: i64,
    is_partial: bool,
    overlap: Option<&'a Overlap>,
    breakdown: &'a [CauseSegment],
    explanation: &'a str,
    advice: &'a [Advice],
    changes: &'a [Change],
    clients: Vec<StoredClient<'a>>,
    consumer_groups: Vec<StoredGroup<'a>>,
}

#[derive(Serialize)]
struct StoredClient<'a> {
    name: &'a str,
    cause: Cause,
    node: Option<i32>,
    longest_outage_ms: Option<i64>,
    overlap: Option<&'a Overlap>,
    explanation: Option<&'a str>,
    changes: &'a [Change],
    wait_states: &'a [WaitState],
}

#[derive(Serialize)]
struct StoredGroup<'a> {
    name: &'a str,
    cause: Cause,
    partition: Option<&'a str>,
    total_partitions: u64,
    #[serde(flatten)]
    totals: &'a GroupTotals,
    breakdown: &'a [CauseSegment],
    explanation: &'a str,
    advice: &'a [Advice],
}

impl Serialize for Incident {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let overall = &self.overall;
        let stored = StoredIncident {
            incident: self.number,
            name: &self.name,
            steps: &self.steps,
            start_ms: self.start_ms,
            end_ms: self.end_ms,
            cause: overall.cause,
            layer: overall.layer.as_deref(),
            node: overall.node,
            group: overall.group.as_deref(),
            partition: overall.partition.as_deref(),
            stalled_pairs: overall.stalled_pairs,
            total_pairs: overall.total_pairs,
            never_recovered: overall.never_recovered,
            longest_outage_ms: overall.longest_outage_ms,
            is_partial: overall.is_partial,
            overlap: overall.overlap.as_ref(),
            breakdown: &overall.breakdown,
            explanation: &overall.explanation,
            advice: &overall.advice,
            changes: &overall.changes,
            clients: clients(self),
            consumer_groups: self.outages.iter().filter_map(group).collect(),
        };
        stored.serialize(serializer)
    }
}

/// The longest outage first, and then the clients without one.
fn clients(incident: &Incident) -> Vec<StoredClient<'_>> {
    let outages = incident.outages.iter().filter(|outage| match outage.kind {
        ClientKind::ApplicationGroup => false,
        ClientKind::ConsumerGroup => !outage.stall_us.is_empty(),
        _ => true,
    });
    let mut clients = Vec::from_iter(outages.map(stalled));
    clients.order_by_key(|client| Reverse(client.longest_outage_ms));
    clients.extend(incident.unstalled.iter().map(unstalled));
    clients
}

fn stalled(outage: &ClientOutage) -> StoredClient<'_> {
    StoredClient {
        name: &outage.client,
        cause: outage.cause,
        node: outage.node,
        longest_outage_ms: Some(outage.longest_outage_ms),
        overlap: outage.overlap.as_ref(),
        explanation: Some(&outage.explanation),
        changes: &outage.changes,
        wait_states: &outage.wait_states,
    }
}

fn unstalled(client: &UnstalledClient) -> StoredClient<'_> {
    StoredClient {
        name: &client.name,
        cause: client.cause,
        node: client.node,
        longest_outage_ms: None,
        overlap: None,
        explanation: None,
        changes: &client.changes,
        wait_states: &[],
    }
}

fn group(outage: &ClientOutage) -> Option<StoredGroup<'_>> {
    Some(StoredGroup {
        name: &outage.client,
        cause: outage.cause,
        partition: outage.partition.as_deref(),
        total_partitions: outage.total_pairs,
        totals: outage.group_totals.as_ref()?,
        breakdown: &outage.breakdown,
        explanation: &outage.explanation,
        advice: &outage.advice,
    })
}
