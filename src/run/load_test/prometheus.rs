//! Reads the brokers' own Prometheus metrics.
//!
//! An exporter's rules decide the names. They are compared without case and underscores, and with the `name` label in its place.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use http_body_util::Full;
use hyper::{Request, Uri, header};

use crate::clock::Clock;
use crate::ids::{BrokerId, HostPort};
use crate::kafka::net::security::http::{exchange_up_to, system_tls};
use crate::record::channel::EventSink;
use crate::record::load_test::{BrokerMetrics, LoadEvent, REQUEST_PARTS};

const TIMEOUT: Duration = Duration::from_secs(30);
/// The pause between two requests. Each costs the broker CPU time.
const INTERVAL: Duration = Duration::from_secs(3);
const RESPONSE_MIB_MAX: usize = 64;

#[derive(Clone, Debug, Default)]
pub(crate) struct MetricsEndpoints(BTreeMap<BrokerId, Uri>);

impl MetricsEndpoints {
    /// Each argument is `ID=URL`, or a URL for all brokers. An error does not repeat it, because a URL can hold a secret.
    pub(crate) fn of(arguments: &[String], brokers: &[(BrokerId, HostPort)]) -> Result<Self, String> {
        let mut urls = BTreeMap::new();
        for argument in arguments {
            let single = argument.split_once('=').and_then(|(id, url)| Some((BrokerId(id.parse().ok()?), url)));
            if let Some((id, _)) = single.filter(|(id, _)| brokers.iter().all(|(other, _)| other != id)) {
                return Err(format!("the cluster has no broker {id}"));
            }
            for (id, listener) in brokers.iter().filter(|(id, _)| single.is_none_or(|(wanted, _)| wanted == *id)) {
                let host = if listener.host.contains(':') { format!("[{}]", listener.host) } else { listener.host.to_string() };
                let url = single.map_or(&**argument, |(_, url)| url).replace("{host}", &host).replace("{id}", &id.to_string());
                let url = url.parse::<Uri>().ok().filter(|url| matches!(url.scheme_str(), Some("http" | "https")));
                let url = url.ok_or("write a URL such as 'http://{host}:9404/metrics', or ID=URL for one broker")?;
                if url.authority().is_some_and(|authority| authority.as_str().contains('@')) {
                    return Err("a URL with credentials is not supported; use an endpoint without authentication".to_owned());
                }
                if let Some((other, _)) = urls.iter().find(|(other, of_other)| *other != id && **of_other == url) {
                    return Err(format!(
                        "brokers {other} and {id} would have the same URL; use {{host}} or {{id}} in it, or ID=URL for each"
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

    /// Reads each endpoint once.
    pub(crate) async fn check(&self) -> Result<(), String> {
        let check = async |(node, url): (&BrokerId, &Uri)| {
            let address = url.authority().map_or("", |authority| authority.as_str());
            scrape(url).await.map_err(|why| format!("the metrics endpoint of broker {node} at {address} {why}"))
        };
        try_join_all(self.0.iter().map(check)).await.map(drop)
    }

    pub(super) async fn watch(&self, clock: &Clock, events: &EventSink) {
        clock.sleep_until(Some(events.origin())).await;
        join_all(Vec::from_iter(self.0.iter().map(|(node, url)| watch_one(*node, url, clock, events)))).await;
    }
}

async fn watch_one(node: BrokerId, url: &Uri, clock: &Clock, events: &EventSink) {
    loop {
        let began = clock.now();
        // The benchmark warns of a broker with too few samples.
        if let Ok(sample) = scrape(url).await {
            events.emit(began + clock.now().since(began) / 2, LoadEvent::Metrics { node, sample: Box::new(sample) }.into_event());
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

async fn scrape(url: &Uri) -> Result<BrokerMetrics, String> {
    let request = Request::get(url.path_and_query().map_or("/", |path| path.as_str()));
    let request = request.header(header::HOST, url.authority().map_or("", |authority| authority.as_str())).body(Full::default());
    let tls = system_tls(url)?;
    let response = tokio::time::timeout(TIMEOUT, exchange_up_to(RESPONSE_MIB_MAX, url, tls.as_ref(), request)).await;
    let (status, body) = response.map_err(|_| format!("did not respond within {} s", TIMEOUT.as_secs()))??;
    if !status.is_success() {
        return Err(format!("responded with {status}"));
    }
    let sample = tokio::task::spawn_blocking(move || read(&String::from_utf8_lossy(&body))).await.map_err(|error| error.to_string())?;
    sample.ok_or_else(|| "exports none of Kafka's request or thread metrics; check the exporter's rules".to_owned())
}

fn normalized(name: &str) -> String {
    name.replace('_', "").to_ascii_lowercase()
}

/// The normalized name and the value of a line. It skips the metrics of requests other than Produce.
fn sample(line: &str) -> Option<(String, f64)> {
    let (name, rest) = line.split_at(line.find(['{', ' '])?);
    let (labels, value) = rest.rsplit_once('}').unwrap_or(("", rest));
    let label = |wanted: &str| {
        labels
            .split(['{', ','])
            .filter_map(|pair| pair.split_once('='))
            .find(|(key, _)| key.trim() == wanted)
            .map(|(_, text)| text.trim_matches('"'))
    };
    // The cycles of ZGC and Shenandoah run beside the application.
    if label("request").is_some_and(|request| request != "Produce")
        || label("gc").is_some_and(|gc| gc.ends_with("Cycles"))
        || label("topic").is_some()
    {
        return None;
    }
    let name = match (name.rsplit_once('_'), label("name"), label("quantile")) {
        (Some((group, attribute)), Some(metric), None) => format!("{group}{metric}{attribute}"),
        (_, metric, Some(quantile)) => {
            (quantile.parse() == Ok(0.5)).then(|| format!("{name}{}50thPercentile", metric.unwrap_or_default()))?
        }
        _ => name.to_owned(),
    };
    Some((normalized(&name), value.split_whitespace().next()?.parse().ok().filter(|value: &f64| value.is_finite())?))
}

/// `None` if the text has no metric of a broker.
fn read(text: &str) -> Option<BrokerMetrics> {
    let mut values = BTreeMap::new();
    text.lines().filter_map(sample).for_each(|(name, value)| *values.entry(name).or_insert(0.0) += value);
    let get = |name: &str, endings: &[&str]| endings.iter().find_map(|ending| values.get(&normalized(&format!("{name}{ending}"))).copied());
    let count = |name: &str| get(name, &["count", "count_total", "total"]);
    let parts = |attribute| REQUEST_PARTS.map(|(_, metric)| get(&format!("kafka_network_RequestMetrics_{metric}"), &[attribute]));
    let idle_ns = |pool: &str| count(&format!("kafka_server_KafkaRequestHandlerPool_{pool}RequestHandlerAvgIdlePercent"));
    // On a node that is also a KRaft controller, the metric without a prefix includes the controller's handlers.
    let is_combined = get("kafka_controller_KafkaController_LastAppliedRecordOffset", &["", "value"]).is_some();
    let of_kafka = BrokerMetrics {
        handler_idle_seconds: idle_ns("Broker").or(idle_ns("").filter(|_| !is_combined)).map(|ns| ns / 1e9),
        network_idle_share: get("kafka_network_SocketServer_NetworkProcessorAvgIdlePercent", &["", "value"]),
        produce_requests: count("kafka_network_RequestMetrics_LocalTimeMs"),
        mean_ms: parts("mean"),
        median_ms: parts("50thPercentile"),
        ..BrokerMetrics::default()
    };
    let cpu_seconds = count("process_cpu_seconds").or(get("java_lang_OperatingSystem_ProcessCpuTime", &[""]).map(|ns| ns / 1e9));
    (of_kafka != BrokerMetrics::default()).then(|| BrokerMetrics {
        cpu_seconds,
        gc_seconds: get("jvm_gc_collection_seconds", &["sum"]),
        ..of_kafka
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_of_the_usual_exporter_rules_give_the_same_values() {
        for text in [
            r#"kafka_network_RequestMetrics_50thPercentile{name="LocalTimeMs",request="Produce",} 7.0
kafka_network_RequestMetrics_50thPercentile{name="LocalTimeMs",request="Fetch",} 9.0
kafka_server_KafkaRequestHandlerPool_Count{name="RequestHandlerAvgIdlePercent",} 2.5E9
kafka_network_SocketServer_Value{name="NetworkProcessorAvgIdlePercent",} 0.25"#,
            r#"# TYPE kafka_network_requestmetrics_localtimems gauge
kafka_network_requestmetrics_localtimems{quantile="0.50",request="Produce"} 7.0 1700000000
kafka_network_requestmetrics_localtimems{quantile="0.99",request="Produce"} 70.0
kafka_server_kafkarequesthandlerpool_requesthandleravgidlepercent_count_total 9e9
kafka_server_kafkarequesthandlerpool_brokerrequesthandleravgidlepercent_count_total 2500000000
kafka_network_socketserver_networkprocessoravgidle_percent 0.25"#,
        ] {
            let found = read(text).unwrap();
            assert_eq!([found.median_ms[1], found.handler_idle_seconds, found.network_idle_share], [7.0, 2.5, 0.25].map(Some));
        }
        assert_eq!(read("process_cpu_seconds_total 3\n<html>"), None);
    }

    #[test]
    fn each_broker_needs_its_own_url_and_no_error_shows_a_secret() {
        let brokers = [1, 2].map(|id| (BrokerId(id), HostPort::new(&format!("b{id}"), 9092)));
        let of =
            |argument: &str| MetricsEndpoints::of(&[argument.to_owned()], &brokers).map(|all| crate::digits::joined(all.0.values(), " "));
        assert_eq!(of("http://{host}:940{id}/metrics").unwrap(), "http://b1:9401/metrics http://b2:9402/metrics");
        assert_eq!(of("2=https://x/m?a=b").unwrap(), "https://x/m?a=b");
        for argument in ["http://x/?hunter2", "3=http://x/?hunter2", "hunter2:9404", "http://u:hunter2@{host}/"] {
            assert!(!of(argument).unwrap_err().contains("hunter2"));
        }
    }
}
