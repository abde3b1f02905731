//! A client process's own measurement, which it prints as one line of JSON.

use chaos_recording::histogram::LatencyHistogram;
use serde::{Deserialize, Serialize};

/// One run of one client.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Measurement {
    pub(crate) subject: String,
    /// The client library's version.
    pub(crate) version: String,
    /// Acknowledged records.
    pub(crate) records: u64,
    pub(crate) failed: u64,
    /// From the first `send` to the last acknowledgement.
    pub(crate) seconds: f64,
    /// User and system time of the whole process, including startup and shutdown. `None` if
    /// unknown.
    pub(crate) cpu_seconds: Option<f64>,
    /// Peak resident memory.
    pub(crate) memory_bytes_max: Option<u64>,
    /// The thread count during the load.
    pub(crate) threads: Option<u64>,
    /// From `send` to the acknowledgement.
    pub(crate) latency_us: Option<Latency>,
}

/// In microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Latency {
    /// The number of samples. `None` if the client does not report it.
    pub(crate) count: Option<u64>,
    pub(crate) p50: u64,
    pub(crate) p99: u64,
    pub(crate) max: u64,
}

impl Latency {
    /// `None` for an empty histogram.
    pub(crate) fn of(histogram: &LatencyHistogram) -> Option<Self> {
        let p50 = histogram.quantile_us(0.5)?;
        let p99 = histogram.quantile_us(0.99)?;
        Some(Self {
            count: Some(histogram.count()),
            p50,
            p99,
            max: histogram.max_us(),
        })
    }
}

impl Measurement {
    pub(crate) fn records_per_second(&self) -> f64 {
        self.records as f64 / self.seconds
    }

    /// Adds this process's CPU time and peak memory. Call it after the load.
    pub(crate) fn with_own_usage(mut self) -> Self {
        self.cpu_seconds = Some(own_cpu_seconds());
        self.memory_bytes_max = own_status("VmHWM:").map(|kib| kib * 1_024);
        self
    }
}

/// User and system time of this process so far.
pub(crate) fn own_cpu_seconds() -> f64 {
    let cpu = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    cpu.tv_sec as f64 + cpu.tv_nsec as f64 / 1e9
}

pub(crate) fn own_threads() -> Option<u64> {
    own_status("Threads:")
}

fn own_status(name: &str) -> Option<u64> {
    status_number(&std::fs::read_to_string("/proc/self/status").ok()?, name)
}

/// The first number of a line of Linux's `/proc/PID/status`.
pub(crate) fn status_number(status: &str, name: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix(name))?;
    line.split_ascii_whitespace().next()?.parse().ok()
}
