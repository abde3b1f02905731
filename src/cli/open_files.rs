//! Raises the process's open file limit as far as allowed, because each client has connections to
//! several brokers.

use rustix::io::fcntl_dupfd_cloexec;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// A table of this many descriptors takes 512 KiB in the kernel.
const TABLE_MAX: u64 = 65_536;

/// Raises the soft limit to the hard limit. A failure is ignored: `chaos doctor` shows the limit,
/// and a run counts the failed connections.
pub(super) fn raise() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    if current != maximum {
        let _ = setrlimit(
            Resource::Nofile,
            Rlimit {
                current: maximum,
                maximum,
            },
        );
    }
    grow_table();
}

/// Linux doubles the descriptor table on demand. Once a process has threads, each doubling blocks
/// all new connections for about 10 ms, typically during a fault. Using a high descriptor
/// beforehand grows the table permanently. If that fails, it grows on demand.
fn grow_table() {
    let size = getrlimit(Resource::Nofile)
        .current
        .map_or(TABLE_MAX, |limit| limit.min(TABLE_MAX));
    let _ = fcntl_dupfd_cloexec(std::io::stderr(), size.saturating_sub(1) as i32);
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn the_descriptor_table_has_its_full_size_from_the_start() {
        grow_table();
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        let size: u64 = status
            .lines()
            .find_map(|line| line.strip_prefix("FDSize:"))
            .unwrap()
            .trim()
            .parse()
            .unwrap();
        assert!(
            size >= getrlimit(Resource::Nofile).current.unwrap().min(TABLE_MAX),
            "{size}"
        );
    }
}
