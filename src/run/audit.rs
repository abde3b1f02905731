//! Reads the topics back after the load and emits the results as events. The checks are in
//! `chaos_audit`.
//!
//! The conductor calls this once faults are healed and clients are closed.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::scope;
use crate::ui::Screen;
use chaos_audit::{Index, Ledger, events, reader};
use chaos_cluster::runtime::Deployment;
use chaos_common::clock::Clock;
use chaos_common::digits::grouped;
use chaos_common::ordering::CollectTree;
use chaos_load::payload;
use chaos_plan::Scenario;
use chaos_recording::bulk;
use chaos_recording::channel::EventSink;
use chaos_steps::fault::operation::flatten;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// Reads all topics and emits the results. If it is cancelled while reading, it emits nothing.
pub(super) async fn audit(
    plan: &Scenario,
    cluster: &dyn Deployment,
    ledger: &Ledger,
    clock: &Clock,
    screen: &Screen,
    sink: &EventSink,
) {
    ledger.claims().deleted = flatten(&plan.steps)
        .iter()
        .filter_map(|step| step.operation.subject.deleted_topic().cloned())
        .collect_tree();
    let index = Arc::new(ledger.take());
    let brokers = match plan.existing.as_ref().zip(cluster.current_servers()) {
        Some((existing, servers)) => reader::Brokers::Advertised {
            cluster_id: existing.cluster_id.clone(),
            servers,
        },
        None => reader::Brokers::Known(
            cluster
                .nodes()
                .iter()
                .filter_map(|node| Some((node.id, node.client_listener.clone()?)))
                .collect_tree(),
        ),
    };
    let job = reader::Job {
        clock: clock.clone(),
        security: cluster.access().clients,
        brokers,
        topics: scope::topics(plan),
        within: plan.audit.within,
    };
    let progress = Arc::new(reader::Progress::default());
    let began = clock.now();
    let reading = {
        let reading = reader::read(&job, &index, &progress);
        tokio::pin!(reading);
        let mut tick = tokio::time::interval(PROGRESS_INTERVAL);
        loop {
            tokio::select! {
                reading = &mut reading => break reading,
                _ = tick.tick() => screen.stage(&stage(&index, &progress)),
            }
        }
    };
    let lacks_header = |group: &str| {
        plan.content_of(group)
            .is_some_and(|content| !content.has_id_header)
    };
    let unidentified = plan
        .producers
        .iter()
        .filter(|group| group.record.size_bytes < payload::IDENTITY || lacks_header(&group.name));
    let context = events::AuditContext {
        took: clock.now().since(began),
        refused: ledger.refused(),
        unidentified: unidentified.map(|group| group.name.clone()).collect(),
    };
    bulk::emit_all(sink, clock.now(), events::events(reading, &index, context)).await;
}

fn stage(index: &Index, progress: &reader::Progress) -> String {
    let sent: u64 = index.producers().map(|producer| producer.sent).sum();
    let records = progress.records.load(Ordering::Relaxed);
    let read = progress.partitions_read.load(Ordering::Relaxed);
    let all = progress.partitions.load(Ordering::Relaxed);
    // The index counts only the plan's producers, not applications.
    let expected = if sent > 0 && sent >= records {
        format!(" of about {}", grouped(sent))
    } else {
        String::new()
    };
    let partitions = if all > 0 {
        format!(", {read} of {all} partitions")
    } else {
        String::new()
    };
    format!(
        "auditing topics: {}{expected} records{partitions}",
        grouped(records)
    )
}
