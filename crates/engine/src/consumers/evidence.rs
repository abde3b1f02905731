//! A consumer's evidence: its requests with their round trips, errors and failed connections.

use std::collections::BTreeMap;
use std::time::Duration;

use kafka_protocol::messages::ApiKey;
use parking_lot::Mutex;

use crate::evidence::{failed, responded};
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::BrokerId;
use chaos_kafka::admin::{AdminError, Caller, ClusterView, ErrorCode};
use chaos_kafka::net::failed::rpc_stage;
use chaos_recording::evidence::{
    Evidence, Observation, Observations, Signal, Source, WAITING_AFTER,
};

#[derive(Debug, Default)]
pub(crate) struct SharedEvidence(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    observed: Observations,
    /// By a serial number.
    in_flight: BTreeMap<u64, (BrokerId, ApiKey, Moment)>,
    requests: u64,
}

/// Reports the requests to one broker.
#[derive(Clone, Copy)]
pub(super) struct BrokerEvidence<'a> {
    evidence: &'a SharedEvidence,
    clock: &'a Clock,
    node: BrokerId,
}

/// Dropping it ends the request's wait.
pub(super) struct InFlight<'a> {
    broker: BrokerEvidence<'a>,
    number: u64,
    api: ApiKey,
    sent_at: Moment,
}

impl SharedEvidence {
    pub(super) fn of<'a>(&'a self, node: BrokerId, clock: &'a Clock) -> BrokerEvidence<'a> {
        BrokerEvidence {
            evidence: self,
            clock,
            node,
        }
    }

    pub(crate) fn add_all(&self, all: impl IntoIterator<Item = Observation>) {
        self.0.lock().observed.add_all(all);
    }

    pub(super) fn take(&self, name: &str, second: i64, now: Moment) -> Option<Evidence> {
        let State {
            observed,
            in_flight,
            ..
        } = &mut *self.0.lock();
        for (node, api, sent_at) in in_flight
            .values()
            .filter(|(.., sent_at)| now.since(*sent_at) >= WAITING_AFTER)
        {
            observed.add(
                Signal::Waiting {
                    api: Some(*api as i16),
                },
                Some(*node),
                1,
                now.since(*sent_at),
                String::new,
            );
        }
        observed.take(Source::Client(name.to_owned()), second)
    }
}

impl<'a> BrokerEvidence<'a> {
    /// Connects if necessary. The caller then sends one request.
    pub(super) async fn begin(
        self,
        api: ApiKey,
        caller: &mut Caller,
    ) -> Result<InFlight<'a>, AdminError> {
        caller
            .connect()
            .await
            .inspect_err(|error| self.connection_failed(error, false))?;
        let mut state = self.evidence.0.lock();
        let sent_at = self.clock.now();
        state.requests += 1;
        let number = state.requests;
        state.in_flight.insert(number, (self.node, api, sent_at));
        Ok(InFlight {
            broker: self,
            number,
            api,
            sent_at,
        })
    }

    pub(super) fn error(self, api: ApiKey, code: ErrorCode) {
        self.add(
            Signal::Error {
                api: Some(api as i16),
                code: code.0,
            },
            1,
            Duration::ZERO,
            String::new,
        );
    }

    pub(super) fn errors_in(self, view: &ClusterView) {
        let of_partitions = view
            .topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .filter_map(|partition| partition.error);
        for code in view
            .topics
            .iter()
            .filter_map(|topic| topic.error)
            .chain(of_partitions)
        {
            self.error(ApiKey::Metadata, code);
        }
    }

    pub(super) fn throttled(self, api: ApiKey, time: Duration) {
        self.add(
            Signal::Throttled {
                api: Some(api as i16),
            },
            u64::from(!time.is_zero()),
            time,
            String::new,
        );
    }

    fn connection_failed(self, error: &AdminError, was_connected: bool) {
        if let AdminError::Rpc(error) = error
            && let Some(at) = rpc_stage(error, was_connected)
        {
            self.add(failed(at), 1, Duration::ZERO, || error.to_string());
        }
    }

    fn add(self, signal: Signal, count: u64, longest: Duration, text: impl FnOnce() -> String) {
        self.evidence
            .0
            .lock()
            .observed
            .add(signal, Some(self.node), count, longest, text);
    }
}

impl InFlight<'_> {
    pub(super) fn end<T>(self, result: Result<T, AdminError>) -> Result<T, AdminError> {
        let broker = self.broker;
        match &result {
            Err(error @ AdminError::Rpc(_)) => broker.connection_failed(error, true),
            other => {
                responded(
                    &mut broker.evidence.0.lock().observed,
                    self.api,
                    broker.node,
                    broker.clock.now().since(self.sent_at),
                );
                if let Some(code) = other.as_ref().err().and_then(AdminError::code) {
                    broker.error(self.api, code);
                }
            }
        }
        result
    }
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.broker.evidence.0.lock().in_flight.remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU32, Ordering};

    use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
    use kafka_protocol::messages::metadata_response::{
        MetadataResponseBroker, MetadataResponsePartition,
    };
    use kafka_protocol::messages::{FetchResponse, MetadataResponse, TopicName};

    use super::*;
    use crate::consumers::{ConsumerState, Offsets, work};
    use crate::evidence::sum_of;
    use crate::{GroupHandle, fixtures};
    use chaos_common::ids::HostPort;
    use chaos_fake_broker::{Call, Listener, Reply, messages};
    use chaos_model::ConsumerSpec;
    use chaos_recording::channel;
    use chaos_recording::evidence::Stage;

    /// The first Fetch is throttled, the second has an error, and the others get no response.
    fn reply(call: &Call, fetches: &AtomicU32) -> Reply {
        match call.api {
            ApiKey::ApiVersions => call.negotiate(&messages::api_versions(&[
                (ApiKey::Metadata, 9, 9),
                (ApiKey::Fetch, 12, 12),
            ])),
            ApiKey::Metadata => {
                let partition = MetadataResponsePartition::default().with_leader_id(1.into());
                let topic = messages::topic("orders").with_partitions(vec![partition]);
                let broker = MetadataResponseBroker::default()
                    .with_node_id(1.into())
                    .with_host("127.0.0.1".into())
                    .with_port(1);
                call.reply(
                    &MetadataResponse::default()
                        .with_brokers(vec![broker])
                        .with_topics(vec![topic]),
                )
            }
            _ => match fetches.fetch_add(1, Ordering::Relaxed) {
                0 => call.reply(&FetchResponse::default().with_throttle_time_ms(700)),
                1 => {
                    let partitions = vec![PartitionData::default().with_error_code(29)];
                    let topic = FetchableTopicResponse::default()
                        .with_topic(TopicName("orders".into()))
                        .with_partitions(partitions);
                    call.reply(&FetchResponse::default().with_responses(vec![topic]))
                }
                _ => Reply::silence(),
            },
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_native_consumer_reports_each_signal_by_broker() {
        chaos_common::clock::loopback::pace_time();
        let fetches = Arc::new(AtomicU32::new(0));
        let handler = move |call: Call| reply(&call, &fetches);
        let broker = Listener::start(0, move || handler.clone()).await;
        // A bound socket that does not listen refuses connections.
        let closed = tokio::net::TcpSocket::new_v4().unwrap();
        closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let brokers: [(BrokerId, HostPort); 2] = [
            (BrokerId(1), broker.address.into()),
            (BrokerId(2), closed.local_addr().unwrap().into()),
        ];
        let clock = Clock::real();
        let (sink, mut source) = channel::channel(clock.now(), 0, 256);
        let context = fixtures::context(&clock, clock.now(), sink);
        let spec = ConsumerSpec::new("c".to_owned(), vec!["orders".into()]);
        let state = ConsumerState::new(&spec, Offsets::new(), &brokers, &context);
        let (handle, running) = work(vec![Arc::new(state)]).split(context);
        tokio::spawn(running);
        tokio::time::sleep(Duration::from_secs(14)).await;
        Box::new(handle).finish(Duration::ZERO).await;
        let all = sum_of(std::iter::from_fn(|| source.try_next()), "c");
        let find = |signal: Signal, node| {
            let found = all.iter().find(|observation| {
                observation.signal == signal && observation.node == Some(BrokerId(node))
            });
            found.unwrap_or_else(|| panic!("no {signal:?} in {all:?}"))
        };
        let api = Some(ApiKey::Fetch as i16);
        assert_eq!(find(Signal::Responses { api }, 1).count, 2);
        assert_eq!(
            (
                find(Signal::Throttled { api }, 1).count,
                find(Signal::Throttled { api }, 1).max_us
            ),
            (1, 700_000)
        );
        assert_eq!(find(Signal::Error { api, code: 29 }, 1).count, 1);
        assert!(
            (9_000_000..=10_000_000).contains(&find(Signal::Waiting { api }, 1).max_us),
            "{all:?}"
        );
        assert!(
            find(
                Signal::Failed {
                    stage: Stage::Timeout
                },
                1
            )
            .text
            .ends_with("did not respond to Fetch within 10s")
        );
        assert!(
            find(
                Signal::Failed {
                    stage: Stage::Connect
                },
                2
            )
            .text
            .contains("refused")
        );
        assert!(
            find(
                Signal::Responses {
                    api: Some(ApiKey::Metadata as i16)
                },
                1
            )
            .count
                > 1
        );
    }
}
