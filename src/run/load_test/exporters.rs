//! Finds a broker's metrics in the text of a Prometheus exporter. Pure.
//!
//! An exporter's rules decide the names. They are compared without case and underscores, and with
//! the `name` label in its place.

use std::collections::BTreeMap;

use chaos_recording::evidence::one_line;
use chaos_recording::load_test::{BrokerMetrics, REQUEST_PARTS};

/// Some rules export a rate of at most 2 under the name that others use for the idle nanoseconds.
const IDLE_NS_MIN: f64 = 1e3;

/// The attribute `io-wait-time-ns-total`; the same without its suffix, as Strimzi's Metrics
/// Reporter has it; and its former name.
const NETWORK_IDLE_NS: [&str; 3] = ["iowaittimenstotal", "iowaittimens", "iowaittimetotal"];

fn normalized(name: &str) -> String {
    name.replace('_', "").to_ascii_lowercase()
}

/// The name, the labels and the value of a line.
fn parse(line: &str) -> Option<(&str, &str, f64)> {
    let (name, rest) = line.split_at(line.find(['{', ' '])?);
    let (labels, value) = rest.rsplit_once('}').unwrap_or(("", rest));
    Some((
        name,
        labels,
        value
            .split_whitespace()
            .next()?
            .parse()
            .ok()
            .filter(|value: &f64| value.is_finite())?,
    ))
}

fn label_in<'a>(labels: &'a str, wanted: &str) -> Option<&'a str> {
    let mut pairs = labels
        .split(['{', ','])
        .filter_map(|pair| pair.split_once('='));
    pairs
        .find(|(key, _)| key.trim().eq_ignore_ascii_case(wanted))
        .map(|(_, text)| text.trim_matches('"'))
}

/// The idle seconds of each listener's threads.
fn network_idle_seconds(text: &str) -> BTreeMap<String, Vec<f64>> {
    let of_thread = |line| {
        let (name, labels, ns) = parse(line)?;
        let thread = label_in(labels, "networkProcessor")
            .or_else(|| label_in(labels, "network_processor"))?;
        let is_idle_time = NETWORK_IDLE_NS
            .contains(&normalized(name).strip_prefix("kafkaserversocketservermetrics")?);
        is_idle_time.then_some((label_in(labels, "listener")?, thread, ns / 1e9))
    };
    let mut threads = BTreeMap::new();
    threads.extend(
        text.lines()
            .filter_map(of_thread)
            .map(|(listener, thread, seconds)| ((listener, thread), seconds)),
    );
    let mut listeners: BTreeMap<String, Vec<f64>> = BTreeMap::new();
    for ((listener, _), seconds) in threads {
        listeners
            .entry(one_line(listener).into())
            .or_default()
            .push(seconds);
    }
    listeners
}

/// The normalized name and the value of a line. It skips the metrics of requests other than
/// Produce.
fn sample(line: &str) -> Option<(String, f64)> {
    let (name, labels, value) = parse(line)?;
    let label = |wanted| label_in(labels, wanted);
    // The cycles of ZGC and Shenandoah run beside the application.
    if label("request").is_some_and(|request| request != "Produce")
        || label("gc").is_some_and(|gc| gc.ends_with("Cycles"))
        || label("topic").is_some()
    {
        return None;
    }
    let name = match (name.rsplit_once('_'), label("name"), label("quantile")) {
        (Some((group, attribute)), Some(metric), None) => format!("{group}{metric}{attribute}"),
        (_, metric, Some(quantile)) => (quantile.parse() == Ok(0.5))
            .then(|| format!("{name}{}50thPercentile", metric.unwrap_or_default()))?,
        _ => name.to_owned(),
    };
    Some((normalized(&name), value))
}

/// `None` if the text has no metric of a broker.
pub(super) fn read(text: &str) -> Option<BrokerMetrics> {
    let mut values = BTreeMap::new();
    for (name, value) in text.lines().filter_map(sample) {
        *values.entry(name).or_insert(0.0) += value;
    }
    let get = |name: &str, endings: &[&str]| {
        endings
            .iter()
            .find_map(|ending| values.get(&normalized(&format!("{name}{ending}"))).copied())
    };
    // Where a rate has one of these names too, the count is the larger value.
    let count = |name: &str| {
        ["count", "count_total", "total", ""]
            .into_iter()
            .filter_map(|ending| get(name, &[ending]))
            .reduce(f64::max)
    };
    let of_requests = |metric: &str, attribute: &str| {
        get(
            &format!("kafka_network_RequestMetrics_{metric}"),
            &[attribute],
        )
    };
    let produce_requests = count("kafka_network_RequestMetrics_LocalTimeMs");
    let mean = |metric| {
        of_requests(metric, "mean")
            .or_else(|| Some(of_requests(metric, "sum")? / produce_requests?.max(1.0)))
    };
    let idle_ns = |pool: &str| {
        count(&format!(
            "kafka_server_KafkaRequestHandlerPool_{pool}RequestHandlerAvgIdlePercent"
        ))
        .filter(|ns| *ns >= IDLE_NS_MIN)
    };
    // On a node that is also a KRaft controller, the metric without a prefix includes the
    // controller's handlers, and the mean of the network threads is the controller's.
    let is_combined = get(
        "kafka_controller_KafkaController_LastAppliedRecordOffset",
        &["", "value"],
    )
    .is_some();
    let of_kafka = BrokerMetrics {
        handler_idle_seconds: idle_ns("Broker")
            .or(idle_ns("").filter(|_| !is_combined))
            .map(|ns| ns / 1e9),
        network_idle_share: if is_combined {
            None
        } else {
            get(
                "kafka_network_SocketServer_NetworkProcessorAvgIdlePercent",
                &["", "value"],
            )
        },
        network_idle_seconds: network_idle_seconds(text),
        produce_requests,
        mean_ms: REQUEST_PARTS.map(|(_, metric)| mean(metric)),
        median_ms: REQUEST_PARTS.map(|(_, metric)| of_requests(metric, "50thPercentile")),
        ..BrokerMetrics::default()
    };
    let cpu_seconds =
        count("process_cpu_seconds")
            .or(get("java_lang_OperatingSystem_ProcessCpuTime", &[""]).map(|ns| ns / 1e9));
    (of_kafka != BrokerMetrics::default()).then(|| BrokerMetrics {
        cpu_seconds,
        gc_seconds: get("jvm_gc_collection_seconds", &["sum"]),
        ..of_kafka
    })
}

/// Each metric that a rule needs and the sample lacks, and what is unknown without it.
pub(super) fn missing(
    sample: &BrokerMetrics,
) -> impl Iterator<Item = (&'static str, &'static str)> {
    let lacks_means = sample.produce_requests.is_none() || sample.mean_ms.contains(&None);
    let all = [
        (
            sample.handler_idle_seconds.is_none(),
            "the count of the broker's own RequestHandlerAvgIdlePercent",
            "the load of the request handlers",
        ),
        (
            sample.network_idle_seconds.is_empty(),
            "io-wait-time-ns-total of socket-server-metrics",
            "the load of each listener",
        ),
        (
            lacks_means,
            "the count with the means or sums of RequestMetrics for Produce",
            "the time spent waiting for followers",
        ),
        (
            sample.cpu_seconds.is_none(),
            "process_cpu_seconds_total",
            "the CPU usage",
        ),
        (
            sample.gc_seconds.is_none(),
            "jvm_gc_collection_seconds_sum",
            "the time in garbage collection",
        ),
    ];
    all.into_iter()
        .filter(|(is_missing, ..)| *is_missing)
        .map(|(_, metric, unknown)| (metric, unknown))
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
            assert_eq!(
                [
                    found.median_ms[1],
                    found.handler_idle_seconds,
                    found.network_idle_share
                ],
                [7.0, 2.5, 0.25].map(Some)
            );
        }
        assert_eq!(read("process_cpu_seconds_total 3\n<html>"), None);
    }

    #[test]
    fn confluents_rules_export_counts_without_a_suffix_and_a_rate_as_a_total() {
        let found = read(
            r#"kafka_server_kafkarequesthandlerpool_requesthandleravgidlepercent 2.5E9
kafka_server_kafkarequesthandlerpool_requesthandleravgidlepercent_total 0.02
kafka_network_requestmetrics_localtimems{request="Produce",} 40.0
kafka_network_requestmetrics_localtimems{request="Produce",quantile="0.50",} 7.0
kafka_server_socketservermetrics_io_wait_time_ns_total{listener="CLIENT",network_processor="1",} 4.0E9
kafka_server_socketservermetrics_io_waittime_total{listener="CLIENT",network_processor="1",} 4.0E9
kafka_server_socketservermetrics_io_wait_time_ns_avg{listener="CLIENT",network_processor="1",} 9.0
kafka_server_socketservermetrics_io_wait_time_ns_total{listener="CLIENT",network_processor="0",} 3.0E9
process_cpu_seconds_total 3
jvm_gc_collection_seconds_sum{gc="G1 Young Generation",} 1"#,
        )
        .unwrap();
        assert_eq!(
            [
                found.handler_idle_seconds,
                found.produce_requests,
                found.median_ms[1]
            ],
            [2.5, 40.0, 7.0].map(Some)
        );
        assert_eq!(found.network_idle_seconds["CLIENT"], [3.0, 4.0]);
        assert_eq!(
            Vec::from_iter(missing(&found).map(|(_, unknown)| unknown)),
            ["the time spent waiting for followers"]
        );
        assert_eq!(
            read("kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent 0.97"),
            None
        );
    }

    #[test]
    fn strimzis_metrics_reporter_exports_sums() {
        let found = read(
            r#"kafka_server_kafkarequesthandlerpool_requesthandleravgidlepercent_total 2.5E9
kafka_network_requestmetrics_localtimems_count{request="Produce"} 40
kafka_network_requestmetrics_localtimems_sum{request="Produce"} 80.0
kafka_network_requestmetrics_remotetimems{request="Produce",quantile="0.5"} 7.0
kafka_network_requestmetrics_remotetimems_sum{request="Produce"} 400.0
kafka_network_requestmetrics_remotetimems_sum{request="Fetch"} 9000.0
kafka_server_socket_server_metrics_io_wait_time_ns{listener="PLAIN-9092",networkProcessor="3"} 3.0E9"#,
        )
        .unwrap();
        assert_eq!(
            [
                found.handler_idle_seconds,
                found.mean_ms[1],
                found.mean_ms[2]
            ],
            [2.5, 2.0, 10.0].map(Some)
        );
        assert_eq!(found.network_idle_seconds["PLAIN-9092"], [3.0]);
    }
}
