//! Measures the probes' own overhead, per second.

use std::time::Duration;

use crate::kafka::admin::TrafficCounts;
use crate::record::layer_events::ProbeSecond;

/// The CPU time of the calling thread. `None` if the system does not report it.
pub(super) fn thread_cpu() -> Option<Duration> {
    rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime).try_into().ok()
}

pub(super) fn second(second: i64, traffic: TrafficCounts, cpu: Option<Duration>, fast: Duration, unsettled: Option<String>) -> ProbeSecond {
    ProbeSecond {
        second,
        requests: traffic.requests,
        request_bytes: traffic.request_bytes,
        response_bytes: traffic.response_bytes,
        cpu_us: cpu.map(|cpu| u64::try_from(cpu.as_micros()).unwrap_or(u64::MAX)),
        fast_ms: u64::try_from(fast.as_millis()).unwrap_or(u64::MAX),
        unsettled,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_increases_the_thread_cpu_time() {
        let before = thread_cpu().unwrap();
        let sum: u64 = (0..2_000_000_u64).map(|value| value.rotate_left(7) ^ std::hint::black_box(value)).sum();
        std::hint::black_box(sum);
        assert!(thread_cpu().unwrap() > before);
    }
}
