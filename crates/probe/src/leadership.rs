//! Queries a broker for the partitions that it reports leading, and for their end offsets. `run`
//! calls it once a second, for `brokers.csv`.
//!
//! A value that does not arrive in time is absent, never zero.

use std::time::Duration;

use futures_util::future::join_all;

use super::CLIENT_ID;
use chaos_common::clock::Clock;
use chaos_common::ids::{BrokerId, HostPort, TopicName, TopicPartition};
use chaos_kafka::admin::{Admin, ClusterView, End, PartitionView, Security, Traffic};
use chaos_recording::broker_second::{BrokerSecond, LedPartitions, LogEnd};
use chaos_recording::load_test::FOLLOWER_DELAY;
use chaos_recording::steps::FollowerSample;

/// A topic whose partitions' leaders are watched.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchedTopic {
    /// The topic's name.
    pub name: TopicName,
    /// The number of partitions, from 0, whose offsets are queried.
    pub probed: u32,
}

/// Queries brokers for the partitions that they lead.
#[derive(Debug)]
pub struct BrokerProbe {
    admin: Admin,
    topics: Vec<WatchedTopic>,
    names: Vec<TopicName>,
}

impl BrokerProbe {
    /// Creates a probe of these topics, which need not exist. `timeout` is the timeout of each
    /// request, and `traffic` counts the requests.
    pub fn new(
        topics: Vec<WatchedTopic>,
        timeout: Duration,
        security: &Security,
        clock: Clock,
        traffic: Traffic,
    ) -> Self {
        // Brokers are always addressed directly, so there is no bootstrap list.
        let admin = Admin::new(Vec::new(), security.named(CLIENT_ID), clock)
            .with_call_timeout(timeout)
            .with_traffic(traffic);
        let names = topics.iter().map(|topic| topic.name.clone()).collect();
        Self {
            admin,
            topics,
            names,
        }
    }

    /// The partitions that a broker reports leading. `None` if it does not respond.
    ///
    /// Requests metadata, high watermarks and log end offsets in that order, so that a log never
    /// appears to end before its high watermark.
    pub async fn led_by(&self, broker: BrokerId, listener: &HostPort) -> Option<LedPartitions> {
        let view = self
            .admin
            .metadata_of(listener, Some(&self.names))
            .await
            .ok()?;
        let mut led = self.led_in(&view, broker);
        let requested: Vec<_> = led
            .probed
            .iter()
            .map(|end| (partition_of(end), end.leader_epoch))
            .collect();
        let high_watermarks = self
            .admin
            .ends_of(listener, End::HighWatermark, &requested)
            .await
            .unwrap_or_default();
        let log_ends = self
            .admin
            .ends_of(listener, End::LogEnd, &requested)
            .await
            .unwrap_or_default();
        for (end, (partition, _)) in led.probed.iter_mut().zip(&requested) {
            end.high_watermark = high_watermarks.get(partition).copied();
            end.log_end_offset = log_ends.get(partition).copied();
        }
        Some(led)
    }

    /// Which of these brokers still lack the uncommitted records of a leader's sample after
    /// [`FOLLOWER_DELAY`]. It sends no request if there are none.
    pub async fn followers(
        &self,
        sample: &[BrokerSecond],
        brokers: &[(BrokerId, &HostPort)],
    ) -> Vec<FollowerSample> {
        let led = sample.iter().flat_map(|sample| {
            sample
                .led
                .iter()
                .flat_map(|led| &led.probed)
                .map(|end| (sample.node, end))
        });
        let waiting = Vec::from_iter(led.filter(|(_, end)| {
            end.high_watermark.is_some() && end.log_end_offset > end.high_watermark
        }));
        if !waiting.is_empty() {
            tokio::time::sleep(FOLLOWER_DELAY).await;
        }
        let requests = brokers.iter().map(|(broker, listener)| {
            let followed = waiting
                .iter()
                .filter(|(leader, end)| leader != broker && end.replicas > Some(1));
            let requested =
                Vec::from_iter(followed.map(|(_, end)| (partition_of(end), end.leader_epoch)));
            async move {
                (
                    *broker,
                    self.admin
                        .ends_of(listener, End::LogEnd, &requested)
                        .await
                        .unwrap_or_default(),
                )
            }
        });
        let ends = join_all(requests).await;
        let mut samples = Vec::new();
        for (leader, end) in waiting {
            let partition = partition_of(end);
            let behind = ends.iter().filter(|(_, broker_ends)| {
                broker_ends
                    .get(&partition)
                    .is_some_and(|offset| Some(*offset) < end.log_end_offset)
            });
            let behind = Vec::from_iter(behind.map(|(broker, _)| *broker));
            if !behind.is_empty() {
                samples.push(FollowerSample {
                    partition,
                    leader,
                    behind,
                });
            }
        }
        samples
    }

    /// The partitions that a broker leads in `view`, without offsets.
    fn led_in(&self, view: &ClusterView, broker: BrokerId) -> LedPartitions {
        let mut led = LedPartitions::default();
        for watched in &self.topics {
            let partitions = view
                .topic(&watched.name)
                .map_or(&[][..], |topic| &topic.partitions);
            for partition in partitions
                .iter()
                .filter(|partition| partition.leader == Some(broker))
            {
                led.leaders += 1;
                led.under_replicated += u64::from(partition.isr.len() < partition.replicas.len());
                if u32::try_from(partition.partition.0).is_ok_and(|index| index < watched.probed) {
                    led.probed.push(unknown_end(&watched.name, partition));
                }
            }
        }
        led
    }
}

fn unknown_end(topic: &TopicName, partition: &PartitionView) -> LogEnd {
    LogEnd {
        topic: topic.clone(),
        partition: partition.partition,
        leader_epoch: partition.leader_epoch,
        replicas: u32::try_from(partition.replicas.len()).ok(),
        high_watermark: None,
        log_end_offset: None,
    }
}

fn partition_of(end: &LogEnd) -> TopicPartition {
    TopicPartition {
        topic: end.topic.clone(),
        partition: end.partition,
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::ApiKey;

    use super::*;
    use chaos_kafka::admin::fake::one_broker;

    /// Takes each topic's name and number of probed partitions.
    fn probe(topics: &[(&str, u32)], timeout_ms: u64) -> BrokerProbe {
        let topics = topics
            .iter()
            .map(|&(name, probed)| WatchedTopic {
                name: name.into(),
                probed,
            })
            .collect();
        BrokerProbe::new(
            topics,
            Duration::from_millis(timeout_ms),
            &Security::plaintext(),
            Clock::real(),
            Traffic::default(),
        )
    }

    #[tokio::test(start_paused = true)]
    async fn a_broker_reports_its_led_partitions_and_their_end_offsets() {
        let (state, broker) = one_broker().await;
        {
            let mut state = state.lock().unwrap();
            state
                .topics
                .insert("orders".into(), vec![vec![1, 2], vec![2, 1], vec![1, 3]]);
            state.topics.insert("more".into(), vec![vec![1], vec![1]]);
            state.out_of_sync.insert(2);
            state.ends.insert(("orders".into(), 0), (40, 45));
            state.ends.insert(("more".into(), 0), (7, 7));
        }
        let probe = probe(&[("orders", 3), ("absent", 4), ("more", 1)], 500);
        let led = probe
            .led_by(BrokerId(1), &broker.host_port())
            .await
            .unwrap();
        assert_eq!((led.leaders, led.under_replicated), (4, 1));
        let ends: Vec<_> = led
            .probed
            .iter()
            .map(|end| {
                (
                    partition_of(end).to_string(),
                    end.replicas,
                    end.high_watermark,
                    end.log_end_offset,
                )
            })
            .collect();
        // The broker has no offsets for orders/2, and more/1 is not probed.
        let expected = [
            ("orders/0", 2, Some(40), Some(45)),
            ("orders/2", 2, None, None),
            ("more/0", 1, Some(7), Some(7)),
        ];
        assert_eq!(
            ends,
            expected.map(|(partition, replicas, hw, end)| (
                partition.to_owned(),
                Some(replicas),
                hw,
                end
            ))
        );
        assert!(
            state
                .lock()
                .unwrap()
                .requests
                .iter()
                .all(|(client_id, ..)| client_id == CLIENT_ID)
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_broker_that_leads_nothing_gets_no_list_offsets_request() {
        let (state, broker) = one_broker().await;
        state
            .lock()
            .unwrap()
            .topics
            .insert("orders".into(), vec![vec![2]]);
        let probe = probe(&[("orders", 1)], 500);
        assert_eq!(
            probe.led_by(BrokerId(1), &broker.host_port()).await,
            Some(LedPartitions::default())
        );
        assert!(
            state
                .lock()
                .unwrap()
                .requests
                .iter()
                .all(|(_, api, _)| *api != ApiKey::ListOffsets)
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_follower_that_is_just_fetching_is_not_behind() {
        let (state, broker) = one_broker().await;
        state
            .lock()
            .unwrap()
            .topics
            .insert("orders".into(), vec![vec![1, 2]]);
        let set_end = |end| {
            state
                .lock()
                .unwrap()
                .ends
                .insert(("orders".into(), 0), (40, end))
        };
        let probe = probe(&[("orders", 1)], 500);
        let listener = broker.host_port();
        set_end(45);
        let sample = [BrokerSecond {
            second: 0,
            node: BrokerId(1),
            state: None,
            usage: None,
            led: probe.led_by(BrokerId(1), &listener).await,
        }];
        // From here on, the same fake is the follower.
        let follower = [(BrokerId(2), &listener)];
        for (fetched_until, samples) in [(45, 0), (42, 1)] {
            set_end(40);
            let fetch = async {
                tokio::time::sleep(FOLLOWER_DELAY / 2).await;
                set_end(fetched_until)
            };
            assert_eq!(
                tokio::join!(probe.followers(&sample, &follower), fetch)
                    .0
                    .len(),
                samples
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_unresponsive_broker_gives_no_result() {
        let (_, broker) = one_broker().await;
        broker.freeze(true);
        let probe = probe(&[("orders", 1)], 30);
        assert_eq!(probe.led_by(BrokerId(1), &broker.host_port()).await, None);
    }
}
