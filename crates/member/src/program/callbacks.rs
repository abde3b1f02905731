//! librdkafka's callbacks, as events. All run on the polling thread.

use std::collections::BTreeMap;
use std::io::Write;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{CommitMode, Consumer as _, ConsumerContext, Rebalance};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use rdkafka::{ClientContext, Statistics, TopicPartitionList};

use super::Consumer;
use super::copier::Copier;
use super::host::Host;
use super::ranges::{Offsets, partition, positions};
use crate::librdkafka_evidence::{BrokerStatistics, ClientEvidence, Window};
use crate::protocol::{MemberEvent, Position, Settings};
use chaos_common::ids::{PartitionIndex, TopicPartition};
use chaos_model::Commit;

pub(super) struct Callbacks {
    host: Host,
    on_assign: Duration,
    commit: Commit,
    copier: Option<Mutex<Copier>>,
    state: Mutex<State>,
}

#[derive(Default)]
pub(super) struct State {
    /// Partitions revoked since the poll loop last took this list.
    pub(super) revoked: Vec<TopicPartition>,
    /// Where a transactional member rewinds to if a partition has no committed offset.
    pub(super) first_polled: Offsets,
    /// The fetch offsets of partitions that have delivered nothing, and so have no position.
    idle: Offsets,
    /// The latest offsets that wait for an asynchronous commit.
    pub(super) uncommitted: Option<TopicPartitionList>,
    from_followers: Option<u64>,
    evidence: ClientEvidence,
    /// The smallest difference between the arrival of statistics and their timestamp. They queue
    /// while the member does not poll.
    statistics_offset_us: Option<i64>,
}

impl Callbacks {
    pub(super) fn new(host: &Host, settings: &Settings, copier: Option<Copier>) -> Self {
        let state = Mutex::default();
        Self {
            host: host.clone(),
            on_assign: settings.on_assign,
            commit: settings.commit,
            copier: copier.map(Mutex::new),
            state,
        }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(super) fn report_positions(&self, list: &TopicPartitionList) {
        let mut state = self.state();
        let idle = std::mem::take(&mut state.idle)
            .into_iter()
            .map(|(partition, offset)| Position { partition, offset });
        self.host.report(MemberEvent::Positions {
            offsets: idle.chain(positions(list)).collect(),
            from_followers: state.from_followers,
        });
    }

    fn observe(&self, add: impl FnOnce(&mut ClientEvidence)) {
        let evidence = &mut self.state().evidence;
        add(evidence);
        Host::observed(self.host.clock.now().0.cast_signed(), evidence.take());
    }

    /// Does nothing for a group without `output`.
    pub(super) fn with_copier<T: Default>(
        &self,
        call: impl FnOnce(&mut Copier) -> KafkaResult<T>,
    ) -> KafkaResult<T> {
        self.copier
            .as_ref()
            .map_or(Ok(T::default()), |copier| call(&mut copier.lock()))
    }
}

/// The generation in the log line of a successful JoinGroup response.
fn generation(line: &str) -> Option<i32> {
    let (number, _) = line
        .split_once("JoinGroup response: GenerationId ")?
        .1
        .split_once(',')?;
    number.parse().ok().filter(|generation| *generation > 0)
}

fn brokers(statistics: &Statistics) -> BTreeMap<&str, BrokerStatistics<'_>> {
    let window = |window: Option<&rdkafka::statistics::Window>| {
        window.map_or_else(Window::default, |window| Window {
            cnt: window.cnt.unsigned_abs(),
            max: window.max.unsigned_abs(),
        })
    };
    let mut brokers = BTreeMap::new();
    for (name, broker) in &statistics.brokers {
        let read = BrokerStatistics {
            nodeid: Some(broker.nodeid),
            nodename: &broker.nodename,
            state: &broker.state,
            connects: broker.connects.unwrap_or(0),
            waitresp_cnt: broker.waitresp_cnt.unsigned_abs(),
            rtt: window(broker.rtt.as_ref()),
            throttle: window(broker.throttle.as_ref()),
            req: BTreeMap::new(),
        };
        brokers.insert(name.as_str(), read);
    }
    brokers
}

impl ClientContext for Callbacks {
    fn error(&self, error: KafkaError, reason: &str) {
        self.observe(|evidence| evidence.error(&error, reason));
    }

    fn log(&self, level: RDKafkaLogLevel, facility: &str, line: &str) {
        if level as i32 <= RDKafkaLogLevel::Info as i32 {
            self.observe(|evidence| evidence.log(level, facility, line));
        }
        if let Some(generation) = generation(line) {
            self.host.report(MemberEvent::GroupJoined { generation });
        } else if facility == "MAXPOLL" {
            self.host.report(MemberEvent::PollTimeout);
        } else if level as i32 <= RDKafkaLogLevel::Warning as i32 {
            // If chaos is gone, the next event ends the member.
            let _ = writeln!(std::io::stderr(), "{facility} {line}");
        }
    }

    fn stats(&self, statistics: Statistics) {
        let mut state = self.state();
        let mut from_followers = 0;
        for (name, topic) in &statistics.topics {
            for entry in topic
                .partitions
                .values()
                .filter(|entry| entry.fetch_state == "active")
            {
                from_followers += u64::from(entry.broker >= 0 && entry.broker != entry.leader);
                if entry.rxmsgs == 0 && entry.next_offset >= 0 {
                    state.idle.insert(
                        TopicPartition {
                            topic: name.as_str().into(),
                            partition: PartitionIndex(entry.partition),
                        },
                        entry.next_offset,
                    );
                }
            }
        }
        state.from_followers = Some(from_followers);
        let offset_us = (self.host.clock.now().0.cast_signed() - statistics.ts)
            .min(state.statistics_offset_us.unwrap_or(i64::MAX));
        state.statistics_offset_us = Some(offset_us);
        state
            .evidence
            .statistics(statistics.ts, &brokers(&statistics));
        Host::observed(statistics.ts + offset_us, state.evidence.take());
    }
}

impl ConsumerContext for Callbacks {
    fn pre_rebalance(&self, consumer: &Consumer, rebalance: &Rebalance<'_>) {
        let named =
            |list: &TopicPartitionList| list.elements().iter().map(partition).collect::<Vec<_>>();
        match rebalance {
            Rebalance::Assign(list) => {
                let loading = list.count() > 0 && !self.on_assign.is_zero();
                self.host.report(MemberEvent::PartitionsAssigned {
                    partitions: named(list),
                    loading,
                });
                if loading {
                    self.host.sleep(self.on_assign);
                    self.host.report(MemberEvent::StateLoaded);
                }
            }
            Rebalance::Revoke(list) => {
                if let Some(copier) = &self.copier {
                    copier.lock().end(consumer, !consumer.assignment_lost());
                }
                let uncommitted = self.state().uncommitted.take();
                if let Some(offsets) = uncommitted {
                    self.host
                        .committed(&consumer.commit(&offsets, CommitMode::Sync), &offsets);
                }
                for partition in &named(list) {
                    self.state().first_polled.remove(partition);
                }
                self.state().revoked.extend(named(list));
                self.host.report(MemberEvent::PartitionsRevoked {
                    partitions: named(list),
                });
            }
            Rebalance::Error(error) => self.host.report(MemberEvent::ClientError {
                error: super::host::name_of(error),
            }),
        }
    }

    fn commit_callback(&self, result: KafkaResult<()>, offsets: &TopicPartitionList) {
        let had_nothing = matches!(
            result,
            Err(KafkaError::ConsumerCommit(RDKafkaErrorCode::NoOffset))
        );
        if self.commit == Commit::Auto && !had_nothing {
            self.host.committed(&result, offsets);
        }
    }
}
