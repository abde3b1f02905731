//! After a load, measures the idle round trips, and what the links carry without Kafka's work.

use std::time::Duration;

use futures_util::future::join_all;

use super::Observer;
use chaos_cluster::load_listeners;
use chaos_common::clock::Moment;
use chaos_common::ids::HostPort;
use chaos_kafka::admin::Caller;
use chaos_recording::load_test::{LinkProbe, LoadEvent};

/// To each broker. One connection would measure a TCP window.
const CONNECTIONS: usize = 16;
/// Small, because a broker may copy the padding into one buffer.
const REQUEST_BYTES: [usize; 2] = [16 << 10, 64 << 10];
/// For what the load has left in the buffers, and for the credit that a link has gained since.
const WARMUP: Duration = Duration::from_secs(2);
const DURATION: Duration = Duration::from_secs(1);
/// The probe sends at most this multiple of what the load sent in the same time.
const LOAD_MULTIPLE: f64 = 3.0;
const IDLE_REQUESTS: usize = 15;

impl Observer<'_> {
    /// Sends padding only if the load's bytes per second are given.
    pub(in crate::run) async fn probe_links(&self, load: Option<f64>) {
        let brokers = load_listeners(self.cluster.nodes());
        let connections = |(_, listener): &(_, HostPort)| {
            Vec::from_iter((0..CONNECTIONS).map(|_| self.caller(listener.clone())))
        };
        let mut callers = Vec::from_iter(brokers.iter().map(connections));
        let carried = self.carried(&mut callers, load).await;
        let idle = join_all(Vec::from_iter(
            callers
                .iter_mut()
                .map(|callers| self.idle_round_trip_us(&mut callers[0])),
        ))
        .await;
        for (at, ((node, _), idle_us)) in brokers.iter().zip(idle).enumerate() {
            let Some(idle_round_trip_us) = idle_us else {
                continue;
            };
            let bytes_per_second = carried
                .as_ref()
                .map(|[small, large]| [small[at], large[at]]);
            self.emit(LoadEvent::LinkProbed {
                node: *node,
                link: LinkProbe {
                    idle_round_trip_us,
                    bytes_per_second,
                },
            });
        }
    }

    /// Each broker's bytes per second, for each size of request.
    async fn carried(
        &self,
        callers: &mut [Vec<Caller>],
        load: Option<f64>,
    ) -> Option<[Vec<u64>; 2]> {
        let [small, large] = REQUEST_BYTES;
        let load = load?;
        self.pad_all(callers, small, WARMUP, load).await?;
        Some([
            self.pad_all(callers, small, DURATION, load).await?,
            self.pad_all(callers, large, DURATION, load).await?,
        ])
    }

    async fn pad_all(
        &self,
        callers: &mut [Vec<Caller>],
        size: usize,
        time: Duration,
        load: f64,
    ) -> Option<Vec<u64>> {
        let requests = (LOAD_MULTIPLE * load * time.as_secs_f64()
            / (callers.len() * CONNECTIONS * size) as f64)
            .ceil() as u64;
        let began = self.clock.now();
        let sending = Vec::from_iter(
            callers
                .iter_mut()
                .flatten()
                .map(|caller| self.pad(caller, size, requests, began + time)),
        );
        let sent: Vec<(u64, Moment)> =
            join_all(sending).await.into_iter().collect::<Option<_>>()?;
        let of_broker = |sent: &[(u64, Moment)]| {
            let took = sent.iter().map(|(_, ended)| ended.since(began)).max()?;
            Some(
                (sent.iter().map(|(bytes, _)| *bytes as f64).sum::<f64>() / took.as_secs_f64())
                    as u64,
            )
        };
        sent.chunks(CONNECTIONS).map(of_broker).collect()
    }

    /// Returns the bytes, and the time of the last response.
    async fn pad(
        &self,
        caller: &mut Caller,
        size: usize,
        requests: u64,
        until: Moment,
    ) -> Option<(u64, Moment)> {
        let mut sent = 0;
        while sent < requests && self.clock.now() < until {
            caller.send_padding(size).await.ok()?;
            sent += 1;
        }
        Some((sent * size as u64, self.clock.now()))
    }

    /// The shortest, because a broker may still be busy with what the load has left. After a pause,
    /// each request could wait for the next period of a CPU quota.
    async fn idle_round_trip_us(&self, caller: &mut Caller) -> Option<u64> {
        let mut shortest = u64::MAX;
        for _ in 0..IDLE_REQUESTS {
            shortest = shortest.min(self.round_trip_us(caller).await?);
        }
        Some(shortest)
    }
}
