//! Reads the brokers' own Prometheus metrics.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use hyper::Uri;

use super::exporters::{missing, read};
use chaos_common::clock::Clock;
use chaos_common::digits::named;
use chaos_common::ids::{BrokerId, HostPort};
use chaos_kafka::net::security::http;
use chaos_recording::channel::EventSink;
use chaos_recording::load_test::{BrokerMetrics, LoadEvent};

const TIMEOUT: Duration = Duration::from_secs(30);
/// The pause between two requests. Each costs the broker CPU time.
const INTERVAL: Duration = Duration::from_secs(3);
const RESPONSE_MIB_MAX: usize = 64;

#[derive(Clone, Debug, Default)]
pub(crate) struct MetricsEndpoints(BTreeMap<BrokerId, Uri>);

impl MetricsEndpoints {
    /// Each argument is `ID=URL`, or a URL for all brokers. An error does not repeat it, because a
    /// URL can hold a secret.
    pub(crate) fn of(
        arguments: &[String],
        brokers: &[(BrokerId, HostPort)],
    ) -> Result<Self, String> {
        let mut urls = BTreeMap::new();
        for argument in arguments {
            let single = argument
                .split_once('=')
                .and_then(|(id, url)| Some((BrokerId(id.parse().ok()?), url)));
            if let Some((id, _)) =
                single.filter(|(id, _)| brokers.iter().all(|(other, _)| other != id))
            {
                return Err(format!("the cluster has no broker {id}"));
            }
            for (id, listener) in brokers
                .iter()
                .filter(|(id, _)| single.is_none_or(|(wanted, _)| wanted == *id))
            {
                let host = if listener.host.contains(':') {
                    format!("[{}]", listener.host)
                } else {
                    listener.host.to_string()
                };
                let url = single
                    .map_or(&**argument, |(_, url)| url)
                    .replace("{host}", &host)
                    .replace("{id}", &id.to_string());
                let url = url
                    .parse::<Uri>()
                    .ok()
                    .filter(|url| matches!(url.scheme_str(), Some("http" | "https")));
                let url = url.ok_or(
                    "write a URL such as 'http://{host}:9404/metrics', or ID=URL for one broker",
                )?;
                if url
                    .authority()
                    .is_some_and(|authority| authority.as_str().contains('@'))
                {
                    return Err("a URL with credentials is not supported; use an endpoint \
                                without authentication"
                        .to_owned());
                }
                if let Some((other, _)) = urls
                    .iter()
                    .find(|(other, of_other)| *other != id && **of_other == url)
                {
                    return Err(format!(
                        "brokers {other} and {id} would have the same URL; use {{host}} or {{id}} \
                         in it, or ID=URL for each"
                    ));
                }
                urls.insert(*id, url);
            }
        }
        Ok(Self(urls))
    }

    pub(crate) fn brokers(&self) -> impl Iterator<Item = BrokerId> {
        self.0.keys().copied()
    }

    /// Reads each endpoint once. Returns warnings of missing metrics.
    pub(crate) async fn check(&self) -> Result<Vec<String>, String> {
        let check = async |(node, url): (&BrokerId, &Uri)| {
            let address = url.authority().map_or("", |authority| authority.as_str());
            scrape(url)
                .await
                .map_err(|why| format!("the metrics endpoint of broker {node} at {address} {why}"))
        };
        let mut brokers_without: BTreeMap<_, Vec<BrokerId>> = BTreeMap::new();
        for (sample, node) in try_join_all(self.0.iter().map(check))
            .await?
            .iter()
            .zip(self.brokers())
        {
            for metric in missing(sample) {
                brokers_without.entry(metric).or_default().push(node);
            }
        }
        let warning = |((metric, unknown), brokers): ((&str, &str), Vec<BrokerId>)| {
            format!(
                "the metrics of {} lack {metric}, so {unknown} is unknown; check the exporter's \
                 rules",
                named("broker", &brokers)
            )
        };
        Ok(brokers_without.into_iter().map(warning).collect())
    }

    pub(super) async fn watch(&self, clock: &Clock, events: &EventSink) {
        clock.sleep_until(Some(events.origin())).await;
        join_all(Vec::from_iter(
            self.0
                .iter()
                .map(|(node, url)| watch_one(*node, url, clock, events)),
        ))
        .await;
    }
}

async fn watch_one(node: BrokerId, url: &Uri, clock: &Clock, events: &EventSink) {
    loop {
        let began = clock.now();
        // The benchmark warns of a broker with too few samples.
        if let Ok(sample) = scrape(url).await {
            events.emit(
                began + clock.now().since(began) / 2,
                LoadEvent::Metrics {
                    node,
                    sample: Box::new(sample),
                }
                .into_event(),
            );
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

async fn scrape(url: &Uri) -> Result<BrokerMetrics, String> {
    let request = http::client(http::system_tls(url)?, TIMEOUT)?.get(url.to_string());
    let response = tokio::time::timeout(TIMEOUT, http::exchange(request, RESPONSE_MIB_MAX)).await;
    let (status, body) =
        response.map_err(|_| format!("did not respond within {} s", TIMEOUT.as_secs()))??;
    if !status.is_success() {
        return Err(format!("responded with {status}"));
    }
    let sample = tokio::task::spawn_blocking(move || read(&String::from_utf8_lossy(&body)))
        .await
        .map_err(|error| error.to_string())?;
    sample.ok_or_else(|| {
        "exports none of Kafka's request or thread metrics; check the exporter's rules".to_owned()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_broker_needs_its_own_url_and_no_error_shows_a_secret() {
        let brokers = [1, 2].map(|id| (BrokerId(id), HostPort::new(&format!("b{id}"), 9092)));
        let endpoints = |argument: &str| {
            MetricsEndpoints::of(&[argument.to_owned()], &brokers)
                .map(|all| chaos_common::digits::joined(all.0.values(), " "))
        };
        assert_eq!(
            endpoints("http://{host}:940{id}/metrics").unwrap(),
            "http://b1:9401/metrics http://b2:9402/metrics"
        );
        assert_eq!(endpoints("2=https://x/m?a=b").unwrap(), "https://x/m?a=b");
        for argument in [
            "http://x/?hunter2",
            "3=http://x/?hunter2",
            "hunter2:9404",
            "http://u:hunter2@{host}/",
        ] {
            assert!(!endpoints(argument).unwrap_err().contains("hunter2"));
        }
    }
}
