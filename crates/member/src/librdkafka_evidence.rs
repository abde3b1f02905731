//! Derives evidence from the statistics, log lines and errors of one librdkafka client. Pure.
//!
//! Used by members and by the librdkafka producer engine. librdkafka reports by broker, but not by
//! API.

use std::collections::BTreeMap;
use std::time::Duration;

use rdkafka::config::RDKafkaLogLevel;
use rdkafka::error::KafkaError;
use serde::Deserialize;

use chaos_common::ids::BrokerId;
use chaos_common::masking::Masked;
use chaos_recording::evidence::{Observation, Observations, Signal, Stage, WAITING_AFTER};

/// The parts of a broker's statistics that chaos reads.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct BrokerStatistics<'a> {
    pub(crate) nodeid: Option<i32>,
    pub(crate) nodename: &'a str,
    pub(crate) state: &'a str,
    /// Connection attempts so far, including failed lookups.
    pub(crate) connects: i64,
    pub(crate) waitresp_cnt: u64,
    /// In microseconds.
    pub(crate) rtt: Window,
    /// In milliseconds. Only throttled responses count.
    pub throttle: Window,
    /// Requests sent, by API name. Absent for logical brokers.
    #[serde(borrow)]
    pub req: BTreeMap<&'a str, u64>,
}

/// The values since the previous statistics.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Window {
    pub(crate) cnt: u64,
    pub max: u64,
}

#[derive(Debug, Default)]
struct Connection {
    node: Option<BrokerId>,
    connects: i64,
    /// Since when this many requests have been in flight without any response.
    silent: Option<(i64, u64)>,
    /// The last failure in the log, until the connection is up again.
    failure: Option<(Stage, String)>,
    /// Whether the log has had a failure since the previous statistics.
    has_logged: bool,
}

#[derive(Debug, Default)]
pub struct ClientEvidence {
    /// By librdkafka's name of the broker.
    connections: BTreeMap<String, Connection>,
    observed: Observations,
}

impl ClientEvidence {
    pub fn take(&mut self) -> Vec<Observation> {
        self.observed.take_all()
    }

    /// `now_us` is the time of the statistics, on librdkafka's clock.
    pub fn statistics(&mut self, now_us: i64, brokers: &BTreeMap<&str, BrokerStatistics<'_>>) {
        self.connections
            .retain(|name, _| brokers.contains_key(name.as_str()));
        for (name, broker) in brokers {
            // The connection to a coordinator has no ID of its own.
            let same_address = brokers
                .values()
                .filter(|other| other.nodename == broker.nodename);
            let node = [broker]
                .into_iter()
                .chain(same_address)
                .find_map(|candidate| candidate.nodeid.filter(|id| *id >= 0))
                .map(BrokerId);
            let known = self.connections.entry((*name).to_owned()).or_default();
            let observed = &mut self.observed;
            known.node = node;
            observed.add(
                Signal::Responses { api: None },
                node,
                broker.rtt.cnt,
                Duration::from_micros(broker.rtt.max),
                String::new,
            );
            let throttle = Duration::from_millis(broker.throttle.max);
            observed.add(
                Signal::Throttled { api: None },
                node,
                broker.throttle.cnt,
                throttle,
                String::new,
            );
            let attempts = u64::try_from(
                broker.connects - std::mem::replace(&mut known.connects, broker.connects),
            )
            .unwrap_or(0);
            let earlier = known
                .silent
                .filter(|_| broker.rtt.cnt == 0 && attempts == 0);
            let (since_us, count) = earlier.unwrap_or((now_us, broker.waitresp_cnt));
            let waited = Duration::from_micros(now_us.abs_diff(since_us));
            let count = count.min(broker.waitresp_cnt);
            known.silent = (count > 0).then_some((since_us, count));
            if waited >= WAITING_AFTER {
                observed.add(
                    Signal::Waiting { api: None },
                    node,
                    count,
                    waited,
                    String::new,
                );
            }
            // For 30 s, librdkafka does not log a failure that is identical to the last one.
            let has_logged = std::mem::take(&mut known.has_logged);
            match (&known.failure, broker.state) {
                (_, "UP") => known.failure = None,
                (Some((stage, text)), "INIT" | "DOWN" | "TRY_CONNECT") if !has_logged => {
                    observed.add(
                        Signal::Failed { stage: *stage },
                        node,
                        attempts,
                        Duration::ZERO,
                        || text.clone(),
                    );
                }
                _ => {}
            }
        }
    }

    pub fn log(&mut self, level: RDKafkaLogLevel, facility: &str, line: &str) {
        let line = line
            .strip_prefix("[thrd:")
            .and_then(|rest| rest.split_once("]: "))
            .map_or(line, |(_, message)| message);
        if let Some((name, message)) = line.split_once(": ")
            && facility == "FAIL"
        {
            let stage = stage_of(message);
            let known = self.connections.entry(name.to_owned()).or_default();
            let node = name
                .rsplit_once('/')
                .and_then(|(_, id)| id.parse().ok())
                .map(BrokerId)
                .or(known.node);
            self.observed
                .add(Signal::Failed { stage }, node, 1, Duration::ZERO, || {
                    message.to_owned()
                });
            let is_attempt = !matches!(stage, Stage::Established | Stage::Timeout);
            known.failure = is_attempt.then(|| (stage, message.to_owned()));
            known.has_logged = true;
        } else if level as i32 <= RDKafkaLogLevel::Warning as i32 {
            self.observed
                .add_line(&Masked::new(&format!("WARN {facility} {line}")));
        }
    }

    pub fn error(&mut self, error: &KafkaError, reason: &str) {
        if let Some(signal) = broker_error(None, error) {
            self.observed
                .add(signal, None, 1, Duration::ZERO, || reason.to_owned());
        }
    }
}

/// `None` for the client's own errors, which have codes below -1.
pub(crate) fn broker_error(api: Option<i16>, error: &KafkaError) -> Option<Signal> {
    let code = i16::try_from(error.rdkafka_error_code()? as i32).ok()?;
    (code == -1 || code > 0).then_some(Signal::Error { api, code })
}

/// The message ends with the state of the connection, as in `(after 2ms in state CONNECT)`.
fn stage_of(message: &str) -> Stage {
    let state = message
        .rsplit_once(" in state ")
        .and_then(|(_, rest)| rest.split([')', ',']).next())
        .unwrap_or_default();
    let has = |words: &str| message.contains(words);
    match state {
        _ if has("Failed to resolve") => Stage::Lookup,
        _ if has("request(s) timed out") => Stage::Timeout,
        // A broker that stops closes its connections in any state.
        "UP" => Stage::Established,
        _ if has("Disconnected") || has("Connection setup timed out") => Stage::Connect,
        "SSL_HANDSHAKE" => Stage::Tls,
        // In TLS 1.3, a broker rejects the client's certificate after the handshake.
        _ if has(" alert ") => Stage::Tls,
        "AUTH_LEGACY" | "AUTH_HANDSHAKE" | "AUTH_REQ" | "REAUTH"
            if !has("Broker transport failure") =>
        {
            Stage::Login
        }
        _ => Stage::Connect,
    }
}

#[cfg(test)]
mod tests {
    use rdkafka::types::RDKafkaErrorCode;

    use super::*;

    const REFUSED: &str =
        "Connect to ipv4#127.0.0.1:9092 failed: Connection refused (after 0ms in state CONNECT)";

    fn brief(evidence: &mut ClientEvidence) -> Vec<(Signal, Option<i32>, u64, u64)> {
        evidence
            .take()
            .into_iter()
            .map(|observation| {
                (
                    observation.signal,
                    observation.node.map(|node| node.0),
                    observation.count,
                    observation.max_us,
                )
            })
            .collect()
    }

    fn feed(
        evidence: &mut ClientEvidence,
        second: i64,
        fields: &str,
    ) -> Vec<(Signal, Option<i32>, u64, u64)> {
        let text = format!(r#"{{ "b:9092/2": {{ "nodeid":2, "nodename":"b:9092", {fields} }} }}"#);
        evidence.statistics(second * 1_000_000, &serde_json::from_str(&text).unwrap());
        brief(evidence)
    }

    #[test]
    fn a_failure_in_the_log_has_its_stage() {
        let rows = [
            (REFUSED, Stage::Connect),
            (
                "Failed to resolve 'b:9092': Name or service not known (after 1ms in state \
                 CONNECT)",
                Stage::Lookup,
            ),
            (
                "SSL handshake failed: error:0A000086:SSL routines::certificate verify failed \
                 (after 4ms in state SSL_HANDSHAKE)",
                Stage::Tls,
            ),
            (
                "SASL authentication error: Authentication failed: Invalid username or password \
                 (after 301ms in state AUTH_REQ, 3 identical error(s) suppressed)",
                Stage::Login,
            ),
            (
                "Disconnected: connection closed by peer: receive 0 after POLLIN (after 1ms in \
                 state APIVERSION_QUERY)",
                Stage::Connect,
            ),
            (
                "Disconnected: connection reset by peer (after 5021ms in state UP)",
                Stage::Established,
            ),
            (
                "1 request(s) timed out: disconnect (average rtt 2.151ms) (after 9000ms in state \
                 UP)",
                Stage::Timeout,
            ),
            (
                "Connection setup timed out in state SSL_HANDSHAKE (after 30000ms in state \
                 SSL_HANDSHAKE)",
                Stage::Connect,
            ),
        ];
        for (message, stage) in rows {
            let mut evidence = ClientEvidence::default();
            evidence.log(
                RDKafkaLogLevel::Error,
                "FAIL",
                &format!("[thrd:ssl://b:9092/2]: ssl://b:9092/2: {message}"),
            );
            let expected = Observation {
                signal: Signal::Failed { stage },
                node: Some(BrokerId(2)),
                count: 1,
                max_us: 0,
                text: message.into(),
            };
            assert_eq!(evidence.take(), [expected]);
        }
    }

    #[test]
    fn statistics_show_responses_throttling_and_silence() {
        let mut evidence = ClientEvidence::default();
        let busy = r#""state":"UP", "connects":1, "waitresp_cnt":2, "rtt":{"cnt":7,"max":900}, "throttle":{"cnt":3,"max":250}"#;
        let expected = [
            (Signal::Responses { api: None }, Some(2), 7, 900),
            (Signal::Throttled { api: None }, Some(2), 3, 250_000),
        ];
        assert_eq!(feed(&mut evidence, 1, busy), expected);
        let silent = r#""state":"UP", "connects":1, "waitresp_cnt":5"#;
        assert_eq!(
            feed(&mut evidence, 2, silent),
            [(Signal::Waiting { api: None }, Some(2), 2, 1_000_000)]
        );
        assert_eq!(
            feed(&mut evidence, 3, silent),
            [(Signal::Waiting { api: None }, Some(2), 2, 2_000_000)]
        );
        assert_eq!(
            feed(
                &mut evidence,
                4,
                r#""state":"UP", "connects":2, "waitresp_cnt":5"#
            ),
            [],
            "these are on a new connection"
        );
    }

    #[test]
    fn failures_that_the_log_suppresses_are_counted_from_the_attempts() {
        let mut evidence = ClientEvidence::default();
        let failed = Signal::Failed {
            stage: Stage::Connect,
        };
        evidence.log(
            RDKafkaLogLevel::Error,
            "FAIL",
            &format!("[thrd:b:9092/2]: b:9092/2: {REFUSED}"),
        );
        assert_eq!(
            feed(&mut evidence, 1, r#""state":"DOWN", "connects":1"#),
            [(failed.clone(), Some(2), 1, 0)]
        );
        assert_eq!(
            feed(&mut evidence, 2, r#""state":"TRY_CONNECT", "connects":4"#),
            [(failed, Some(2), 3, 0)]
        );
        assert_eq!(feed(&mut evidence, 3, r#""state":"UP", "connects":5"#), []);
        assert_eq!(
            feed(&mut evidence, 4, r#""state":"DOWN", "connects":6"#),
            []
        );
    }

    #[test]
    fn only_warnings_and_the_errors_of_brokers_count() {
        let mut evidence = ClientEvidence::default();
        evidence.log(
            RDKafkaLogLevel::Notice,
            "PARTCNT",
            "[thrd:main]: Topic orders partition count changed from 3 to 6",
        );
        evidence.error(
            &KafkaError::Global(RDKafkaErrorCode::AllBrokersDown),
            "1/1 brokers are down",
        );
        assert_eq!(evidence.take(), []);
        evidence.log(
            RDKafkaLogLevel::Warning,
            "MAXPOLL",
            "[thrd:main]: Application maximum poll interval (6000ms) exceeded",
        );
        evidence.error(
            &KafkaError::Global(RDKafkaErrorCode::TopicAuthorizationFailed),
            "orders",
        );
        let logged = Signal::Logged {
            kind: "WARN MAXPOLL Application maximum poll interval exceeded".to_owned(),
        };
        assert_eq!(
            brief(&mut evidence),
            [
                (
                    Signal::Error {
                        api: None,
                        code: 29
                    },
                    None,
                    1,
                    0
                ),
                (logged, None, 1, 0)
            ]
        );
    }
}
