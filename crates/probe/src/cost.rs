//! Measures the probes' own overhead, per second.

use std::time::Duration;

/// The CPU time of the calling thread. `None` if the system does not report it.
pub(super) fn thread_cpu() -> Option<Duration> {
    rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime)
        .try_into()
        .ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_increases_the_thread_cpu_time() {
        let before = thread_cpu().unwrap();
        let sum: u64 = (0..2_000_000_u64)
            .map(|value| value.rotate_left(7) ^ std::hint::black_box(value))
            .sum();
        std::hint::black_box(sum);
        assert!(thread_cpu().unwrap() > before);
    }
}
