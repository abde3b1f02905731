//! Throttled clients, and the kind of their quota.

use super::{Evidence, OFTEN};
use crate::load_test::model::{Limit, LimitKind};
use chaos_common::digits::{bytes, grouped};

const REQUEST_TIME: &str = "request_percentage";
/// A client cannot have reached a byte rate of which all clients together used less than this
/// share.
const REACHED: f64 = 0.5;

impl Evidence<'_> {
    /// Consumers that are throttled read less than producers write, whether or not those are
    /// throttled too.
    pub(super) fn quota(&self) -> Option<Limit> {
        let observed = self.observed();
        let all = self.test.seconds.ceil();
        let is_read = self.test.read_per_second >= self.test.written_per_second;
        let mut sides = [
            (
                "consumers",
                "fetch",
                "consumer_byte_rate",
                &observed.fetch_throttle,
                self.test.read_per_second,
            ),
            (
                "producers",
                "produce",
                "producer_byte_rate",
                &observed.produce_throttle,
                self.test.written_per_second,
            ),
        ];
        sides.rotate_left(is_read.into());
        let (clients, key, byte_rate, throttle, records) = sides
            .into_iter()
            .find(|(.., throttle, _)| throttle.seconds.len() as f64 >= OFTEN * all.max(1.0))?;
        let used = || {
            Some(
                self.analysis.sent_bytes_per_second(self.test)? * records?
                    / self.test.written_per_second?,
            )
        };
        let quotas = self.analysis.load_test.configuration.quotas.iter();
        let is_possible = |(name, value): &&(String, f64)| {
            name == REQUEST_TIME
                || (name == byte_rate && used().is_none_or(|used| used >= REACHED * value))
        };
        let possible = Vec::from_iter(quotas.filter(is_possible));
        let has = |wanted: &str| possible.iter().any(|(name, _)| name == wanted);
        let (setting, change) = match (has(byte_rate), has(REQUEST_TIME)) {
            (true, false) => (byte_rate, "Raise the quota."),
            (false, true) => (REQUEST_TIME, "Raise the quota."),
            _ => (
                byte_rate,
                "Raise the quota, or request_percentage; which of them applies is unknown.",
            ),
        };
        let throttled = throttle.seconds.len();
        let longest = grouped(throttle.max_ms);
        let mut evidence = format!(
            "brokers throttled the {clients} in {throttled} of {all} s, for up to {longest} ms"
        );
        if let [(name, value)] = possible[..] {
            let value = if name == REQUEST_TIME {
                value.to_string()
            } else {
                format!("{}/s", bytes(*value as u64))
            };
            evidence += &format!("; {name} is {value} on each broker");
        }
        let texts = [change, "These clients then take more from the others."];
        Some(self.found(
            LimitKind::Quota,
            evidence,
            setting,
            &self.higher_rate("quota", key),
            texts,
        ))
    }
}
