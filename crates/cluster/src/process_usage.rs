//! CPU time, memory and threads of a process on this machine: a broker or the load generator.

use procfs_core::FromRead;
use procfs_core::process::{Stat, StatM};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProcessUsage {
    /// CPU time of all threads, including finished ones, at a resolution of 10 ms.
    pub cpu_us: u64,
    /// Resident memory.
    pub rss_bytes: u64,
    pub threads: u64,
}

impl ProcessUsage {
    /// Reads a process directory such as `/proc/self`; `None` if it does not exist.
    pub fn read(folder: &str) -> Option<Self> {
        let stat = Stat::from_file(format!("{folder}/stat")).ok()?;
        Some(Self {
            cpu_us: (stat.utime + stat.stime) * 1_000_000 / rustix::param::clock_ticks_per_second(),
            rss_bytes: StatM::from_file(format!("{folder}/statm")).ok()?.resident
                * rustix::param::page_size() as u64,
            threads: stat.num_threads.unsigned_abs(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_name_with_parentheses_is_parsed() {
        let folder = tempfile::tempdir().unwrap();
        let stat =
            "42 (a) b (c) S 1 2 3 4 5 6 7 8 9 10 250 50 0 0 20 0 7".to_owned() + &" 0".repeat(32);
        std::fs::write(folder.path().join("stat"), stat).unwrap();
        std::fs::write(folder.path().join("statm"), "9 5 1 1 0 1 0").unwrap();
        let expected = ProcessUsage {
            cpu_us: 3_000_000,
            rss_bytes: 5 * rustix::param::page_size() as u64,
            threads: 7,
        };
        assert_eq!(
            ProcessUsage::read(folder.path().to_str().unwrap()),
            Some(expected)
        );
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn this_process_has_memory_and_threads() {
        let usage = ProcessUsage::read("/proc/self").unwrap();
        assert!(usage.rss_bytes > 100_000 && usage.threads >= 1);
    }
}
