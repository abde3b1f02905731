//! Requesters: clients that send only Metadata requests, on a schedule, to create request storms.
//!
//! ```text
//! start -> one thread for all groups, so that decoding large responses does not delay the producers
//!            |-> requester (one task each): due time -> connection -> request -> response
//!            \-> reporter (one per group): emits the metrics as an event once a second
//! ```
//!
//! Like Kafka's clients, a requester has one request in flight at a time. Requests that become due
//! meanwhile are sent afterwards; none is skipped. It uses one broker until a failure, then backs
//! off and moves to the next. Requester N starts with broker N in the list. Producers' own Metadata
//! requests (`kafka::core`) are counted separately.

mod metrics;
mod requester;
mod second;
#[cfg(test)]
mod tests;

use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::watch;

use metrics::RequesterMetrics;
use requester::Requester;

use crate::dedicated::Work;
use crate::workload::{Starting, Workload, Workloads};
use crate::{EngineContext, EngineError, GroupHandle};
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, HostPort, ProducerIndex};
use chaos_kafka::admin::MetadataQuery;
use chaos_load::arrivals::DueTimes;
use chaos_model::{RequesterGroup, TopicList};
use chaos_plan::Scenario;
use chaos_recording::event::{RequesterInfo, RunStarted};

#[derive(Debug)]
struct GroupState {
    spec: RequesterGroup,
    brokers: Vec<(BrokerId, HostPort)>,
    request: MetadataQuery,
    context: EngineContext,
    /// First moment at which a request may be due.
    active_from: Moment,
    /// No request is due at or after it.
    end: watch::Receiver<Moment>,
    metrics: Mutex<RequesterMetrics>,
}

impl GroupState {
    fn indexes(&self) -> Range<u32> {
        self.context.share.of(&self.spec.name, self.spec.count)
    }

    fn due_times(&self, index: u32) -> DueTimes {
        DueTimes::constant(
            self.spec.rate_per_second,
            ProducerIndex(index),
            self.spec.count,
        )
    }
}

/// All requester groups form one workload, because they share a thread.
pub(super) fn workloads(plan: &Scenario) -> Workloads<'_> {
    if plan.requesters.is_empty() {
        Vec::new()
    } else {
        vec![Ok(Box::new(plan.requesters.as_slice()))]
    }
}

impl Workload for &[RequesterGroup] {
    fn describe(&self, run: &mut RunStarted) {
        run.requesters.extend(self.iter().map(info));
    }

    fn start<'a>(
        &'a self,
        brokers: &'a [(BrokerId, HostPort)],
        context: &'a EngineContext,
    ) -> Starting<'a> {
        Box::pin(async { start(self, brokers, context) })
    }
}

fn info(group: &RequesterGroup) -> RequesterInfo {
    let list = match &group.list {
        TopicList::All => "all".to_owned(),
        TopicList::Nothing => "none".to_owned(),
        TopicList::Named(topics) if topics.len() == 1 => "1 topic".to_owned(),
        TopicList::Named(topics) => format!("{} topics", topics.len()),
    };
    RequesterInfo {
        name: group.name.clone(),
        requesters: group.count,
        list,
    }
}

/// Starts all groups. `brokers` are the listeners that clients use.
///
/// # Errors
/// A thread could not be started.
pub fn start(
    groups: &[RequesterGroup],
    brokers: &[(BrokerId, HostPort)],
    context: &EngineContext,
) -> Result<Box<dyn GroupHandle>, EngineError> {
    work(groups, brokers, context).start(
        "chaos-requesters",
        groups.first().map_or("", |group| &group.name),
        context,
    )
}

pub(super) fn work(
    groups: &[RequesterGroup],
    brokers: &[(BrokerId, HostPort)],
    context: &EngineContext,
) -> Work {
    let mut work = Work::new();
    for group in groups {
        let topics = match &group.list {
            TopicList::All => None,
            TopicList::Nothing => Some(&[][..]),
            TopicList::Named(topics) => Some(&topics[..]),
        };
        let group = Arc::new(GroupState {
            spec: group.clone(),
            brokers: brokers.to_vec(),
            request: MetadataQuery::new(topics),
            context: context.clone(),
            active_from: context.load_start + group.active.from,
            end: work.end.subscribe(),
            metrics: Mutex::default(),
        });
        if group.indexes().is_empty() {
            continue;
        }
        work.clients.extend(
            group
                .indexes()
                .map(|index| Box::pin(Requester::new(Arc::clone(&group), index).run()) as _),
        );
        work.reporters.push(second::reporter(group));
    }
    work
}
