//! What a broker's own metrics say about the time between two of their samples.

use super::{EXHAUSTED, millis, percent};
use chaos_common::digits::listed;
use chaos_recording::load_test::{BrokerMetrics, REQUEST_PARTS};

/// The moment at which a broker reads its counters is known only roughly.
const IDLE_SHARE_MAX: f64 = 1.15;

#[derive(Debug, Default, PartialEq)]
pub(super) struct BrokerUse {
    pub(super) cores: Option<f64>,
    /// These three are shares of the time.
    pub(super) gc: Option<f64>,
    pub(super) handlers: Option<f64>,
    pub(super) network_threads: Option<f64>,
    /// The busiest listener, whose network threads those are. `None`: they are those of all
    /// listeners.
    listener: Option<String>,
    pub(super) busiest_network_thread: Option<f64>,
    /// The parts of a Produce request's time, in milliseconds.
    means_ms: Option<Vec<f64>>,
    /// They also cover earlier requests, so no rule uses them.
    medians_ms: Option<Vec<f64>>,
}

impl BrokerUse {
    pub(super) fn between(
        [(from_us, first), (until_us, last)]: &[(i64, BrokerMetrics); 2],
    ) -> Option<Self> {
        let seconds = Some((until_us - from_us) as f64 / 1e6).filter(|seconds| *seconds > 0.0)?;
        // A counter that has fallen belongs to a restarted broker.
        let gain = |field: &dyn Fn(&BrokerMetrics) -> Option<f64>| {
            Some(field(last)? - field(first)?).filter(|gain| *gain >= 0.0)
        };
        let share = |field: fn(&BrokerMetrics) -> Option<f64>| Some(gain(&field)? / seconds);
        let requests = gain(&|sample| sample.produce_requests).filter(|requests| *requests > 0.0);
        let total = |sample: &BrokerMetrics, part: usize| {
            Some(sample.mean_ms[part]? * sample.produce_requests?)
        };
        let mean = |part| Some((total(last, part)? - total(first, part)?).max(0.0) / requests?);
        let busy = |idle: f64| (idle <= IDLE_SHARE_MAX).then_some((1.0 - idle).max(0.0));
        let of_listener = |(name, totals): (&String, &Vec<f64>)| {
            let before = first
                .network_idle_seconds
                .get(name)
                .filter(|before| before.len() == totals.len())?;
            let of_thread = |(total, before): (&f64, &f64)| {
                if total < before {
                    None
                } else {
                    busy((total - before) / seconds)
                }
            };
            let threads: Vec<f64> = totals
                .iter()
                .zip(before)
                .map(of_thread)
                .collect::<Option<_>>()?;
            Some((
                name.clone(),
                threads.iter().sum::<f64>() / threads.len() as f64,
                threads.into_iter().reduce(f64::max)?,
            ))
        };
        // An unknown listener may be the busiest.
        let listeners: Vec<_> = last
            .network_idle_seconds
            .iter()
            .map(of_listener)
            .collect::<Option<_>>()
            .unwrap_or_default();
        let busiest = listeners
            .iter()
            .max_by(|first, other| first.1.total_cmp(&other.1));
        // A combined node reports the controller's threads, which are exactly idle.
        let of_all_listeners = last
            .network_idle_share
            .filter(|idle| *idle < 1.0)
            .and_then(busy);
        Some(Self {
            cores: share(|sample| sample.cpu_seconds),
            gc: share(|sample| sample.gc_seconds),
            handlers: share(|sample| sample.handler_idle_seconds).and_then(busy),
            network_threads: busiest.map(|(_, mean, _)| *mean).or(of_all_listeners),
            listener: busiest.map(|(name, ..)| name.clone()),
            busiest_network_thread: listeners
                .iter()
                .map(|(.., highest)| *highest)
                .reduce(f64::max),
            means_ms: (0..REQUEST_PARTS.len()).map(mean).collect(),
            medians_ms: last.median_ms.into_iter().collect(),
        })
    }

    pub(super) fn has_exhausted_threads(&self) -> bool {
        self.handlers >= Some(EXHAUSTED) || self.network_threads >= Some(EXHAUSTED)
    }

    /// The share of a Produce request's time in which it waited for the followers.
    pub(super) fn remote_share(&self) -> Option<f64> {
        let parts @ [_, _, remote, _, _] = &self.means_ms.as_ref()?[..] else {
            return None;
        };
        Some(remote / parts.iter().sum::<f64>()).filter(|share| share.is_finite())
    }

    pub(super) fn describe(&self) -> Vec<String> {
        let parts = |times: &Vec<f64>| {
            listed(&Vec::from_iter(REQUEST_PARTS.iter().zip(times).map(
                |((label, _), ms)| format!("{label} {}", millis(1e3 * ms)),
            )))
        };
        let means = self
            .means_ms
            .as_ref()
            .map(|times| format!("its mean Produce times were {}", parts(times)));
        let medians = self.medians_ms.as_ref().map(|times| {
            format!(
                "its median Produce times of recent minutes were {}",
                parts(times)
            )
        });
        let clauses = [
            self.handlers
                .map(|share| format!("its request handlers were {} busy", percent(share))),
            self.network_threads.map(|share| match &self.listener {
                Some(name) => format!(
                    "the network threads of its listener {name} were {} busy",
                    percent(share)
                ),
                None => format!(
                    "the network threads of all its listeners were on average {} busy",
                    percent(share)
                ),
            }),
            self.busiest_network_thread
                .map(|share| format!("its busiest network thread was {} busy", percent(share))),
            self.cores.map(|cores| format!("it used {cores:.2} cores")),
            means.or(medians),
        ];
        clauses.into_iter().flatten().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after_ten_seconds(client_idle_seconds: [f64; 2]) -> BrokerUse {
        let sample = |client: [f64; 2], other: f64| BrokerMetrics {
            network_idle_seconds: [
                ("CLIENT".to_owned(), client.to_vec()),
                ("OTHER".to_owned(), vec![other]),
            ]
            .into(),
            ..BrokerMetrics::default()
        };
        BrokerUse::between(&[
            (0, sample([0.0; 2], 0.0)),
            (10_000_000, sample(client_idle_seconds, 10.0)),
        ])
        .unwrap()
    }

    #[test]
    fn the_busiest_listener_is_known_only_if_all_are() {
        let text = after_ten_seconds([1.0, 5.0])
            .describe()
            .concat()
            .replace(" %", "%");
        assert!(
            text.contains("listener CLIENT were 70% busy")
                && text.contains("busiest network thread was 90% busy"),
            "{text}"
        );
        assert_eq!(after_ten_seconds([1.0, 50.0]), BrokerUse::default());
    }
}
