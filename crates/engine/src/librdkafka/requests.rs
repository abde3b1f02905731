//! Counts a client's Metadata requests by reason, from its log and its statistics.
//!
//! The log has a line for each request that is queued for a broker ("Request metadata for 1
//! topic(s): leader query"), but none for retries. The statistics count all sends per broker, but a
//! broker's counters disappear with it: bootstrap addresses after the first response, and a killed
//! broker once it leaves the metadata. The larger count per broker is therefore used, and the
//! excess over the log has an unknown reason.
//!
//! Statistics can overtake log lines in librdkafka's queue, so the two are compared only when the
//! queue is empty.

use std::collections::{BTreeMap, HashMap};

use crate::recorder::metrics::reason;

/// The counts for one broker, keyed by librdkafka's name for it (`127.0.0.1:9092/1`).
#[derive(Clone, Copy, Debug, Default)]
struct BrokerCounts {
    /// Requests according to the log.
    logged: u64,
    /// Sum of the counters that have disappeared or been reset.
    ended: u64,
    /// The current counter.
    current: u64,
}

#[derive(Debug, Default)]
pub(super) struct Requests {
    brokers: HashMap<String, BrokerCounts>,
    /// Unreported requests by reason. Negative: a reported request was then skipped.
    pending: BTreeMap<usize, i64>,
    /// Logged requests, minus skipped ones, plus those that only the counters show.
    counted: u64,
    /// New counters have not been compared with the log yet.
    is_unreconciled: bool,
}

impl Requests {
    /// Processes a log line. Only request and skip lines matter.
    pub(super) fn line(&mut self, line: &str) {
        if let Some((broker, reason)) = request(line, ": Request metadata for ", ": ") {
            self.change(broker, reason, 1);
        } else if let Some((broker, reason)) = request(line, ": Skipping metadata request: ", "") {
            self.change(broker, reason, -1);
        }
    }

    /// Records the current request counters per broker. [`reconcile`](Self::reconcile) compares
    /// them with the log.
    pub(super) fn counters(&mut self, counters: &BTreeMap<String, u64>) {
        self.is_unreconciled = true;
        for (name, broker) in &mut self.brokers {
            if !counters.contains_key(name) {
                broker.ended += std::mem::take(&mut broker.current);
            }
        }
        for (name, count) in counters {
            let broker = self.brokers.entry(name.clone()).or_default();
            if *count < broker.current {
                broker.ended += broker.current;
            }
            broker.current = *count;
        }
    }

    /// Attributes the excess of the counters over the log to an unknown reason. Call it after all
    /// earlier log lines are processed.
    pub(super) fn reconcile(&mut self) {
        if !std::mem::take(&mut self.is_unreconciled) {
            return;
        }
        let total: u64 = self
            .brokers
            .values()
            .map(|broker| broker.logged.max(broker.ended + broker.current))
            .sum();
        let unexplained = total.saturating_sub(self.counted);
        if unexplained > 0 {
            self.counted += unexplained;
            *self.pending.entry(reason::UNKNOWN).or_default() +=
                i64::try_from(unexplained).unwrap_or(i64::MAX);
        }
    }

    /// The requests since the last call, by reason.
    pub(super) fn take(&mut self) -> Vec<(usize, u64)> {
        let mut taken = Vec::new();
        self.pending.retain(|reason, count| {
            taken.extend(
                u64::try_from(*count)
                    .ok()
                    .filter(|count| *count > 0)
                    .map(|count| (*reason, count)),
            );
            *count < 0
        });
        taken
    }

    fn change(&mut self, broker: &str, reason: usize, by: i64) {
        let broker = self.brokers.entry(broker.to_owned()).or_default();
        broker.logged = broker.logged.saturating_add_signed(by);
        self.counted = self.counted.saturating_add_signed(by);
        *self.pending.entry(reason).or_default() += by;
    }
}

/// Broker and reason of a line such as `[thrd:main]: 127.0.0.1:9092/1: Request metadata for 1
/// topic(s): leader query`. `marker` follows the broker, and the reason follows `colon`.
fn request<'a>(line: &'a str, marker: &str, colon: &str) -> Option<(&'a str, usize)> {
    let (before, after) = line.split_once(marker)?;
    let broker = before
        .rsplit_once("]: ")
        .map_or(before, |(_, broker)| broker);
    let text = if colon.is_empty() {
        after
    } else {
        after.split_once(colon)?.1
    };
    Some((broker, reason_of(text)))
}

/// Maps librdkafka's reason texts. Those of consumers and admin clients do not occur.
fn reason_of(text: &str) -> usize {
    let text = text
        .strip_suffix(": full request already in-transit")
        .unwrap_or(text);
    match text {
        "periodic topic and broker list refresh" | "periodic broker list refresh" => reason::AGE,
        "broker down" => reason::DISCONNECT,
        "connected" => reason::CONNECTED,
        "leader query"
        | "partition leader query"
        | "query partition leaders"
        | "refresh unavailable topics" => reason::LEADER_QUERY,
        _ => reason::UNKNOWN,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counters(pairs: &[(&str, u64)]) -> BTreeMap<String, u64> {
        pairs
            .iter()
            .map(|(name, count)| ((*name).to_owned(), *count))
            .collect()
    }

    fn feed_counters(requests: &mut Requests, pairs: &[(&str, u64)]) {
        requests.counters(&counters(pairs));
        requests.reconcile();
    }

    #[test]
    fn counters_that_overtake_a_line_do_not_count_it_twice() {
        let mut requests = Requests::default();
        requests.counters(&counters(&[("b/1", 1)]));
        assert_eq!(requests.take(), [], "the queue is not empty yet");
        requests.line("[thrd:main]: b/1: Request metadata for 1 topic(s): leader query");
        requests.reconcile();
        assert_eq!(requests.take(), [(reason::LEADER_QUERY, 1)]);
    }

    #[test]
    fn log_lines_have_a_broker_and_a_reason() {
        for (text, expected) in [
            ("connected", reason::CONNECTED),
            ("broker down", reason::DISCONNECT),
            ("periodic topic and broker list refresh", reason::AGE),
            ("partition leader query", reason::LEADER_QUERY),
            ("something new", reason::UNKNOWN),
        ] {
            let mut requests = Requests::default();
            requests.line(&format!(
                "[thrd:main]: 127.0.0.1:20001/1: Request metadata for 1 topic(s): {text}"
            ));
            assert_eq!(requests.take(), [(expected, 1)], "{text}");
            assert!(requests.brokers.contains_key("127.0.0.1:20001/1"));
        }
        let mut requests = Requests::default();
        requests.line("[thrd:main]: 127.0.0.1:20001/1: ===== Received metadata: connected =====");
        assert_eq!(requests.take(), []);
    }

    #[test]
    fn a_skipped_request_is_not_counted() {
        let mut requests = Requests::default();
        requests.line("[thrd:main]: b/1: Request metadata for brokers only: connected");
        requests.line(
            "[thrd:main]: b/1: Skipping metadata request: connected: full request already \
             in-transit",
        );
        assert_eq!(requests.take(), []);
        requests.line("[thrd:main]: b/1: Request metadata for brokers only: connected");
        assert_eq!(requests.take(), [(reason::CONNECTED, 1)]);
        requests.line(
            "[thrd:main]: b/1: Skipping metadata request: connected: full request already \
             in-transit",
        );
        requests.line("[thrd:main]: b/1: Request metadata for brokers only: connected");
        assert_eq!(requests.take(), [], "the one before made up for it");
    }

    #[test]
    fn the_log_covers_counters_that_disappear_with_their_broker() {
        let mut requests = Requests::default();
        requests.line("[thrd:main]: b/bootstrap: Request metadata for brokers only: connected");
        requests.line("[thrd:main]: b/1: Request metadata for 1 topic(s): leader query");
        feed_counters(&mut requests, &[("b/1", 1)]);
        assert_eq!(
            requests.take().iter().map(|(_, count)| count).sum::<u64>(),
            2
        );
    }

    #[test]
    fn a_retried_request_is_counted_although_it_is_not_logged() {
        let mut requests = Requests::default();
        requests.line("[thrd:main]: b/1: Request metadata for 1 topic(s): broker down");
        feed_counters(&mut requests, &[("b/1", 2)]);
        assert_eq!(
            requests.take(),
            [(reason::DISCONNECT, 1), (reason::UNKNOWN, 1)]
        );
        feed_counters(&mut requests, &[]);
        feed_counters(&mut requests, &[("b/1", 1)]);
        assert_eq!(
            requests.take(),
            [(reason::UNKNOWN, 1)],
            "its second life counts on top"
        );
        feed_counters(&mut requests, &[("b/1", 1)]);
        assert_eq!(requests.take(), []);
    }
}
