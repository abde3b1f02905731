//! Counts connections that failed for lack of file descriptors, which is the load generator's fault
//! and not the cluster's. Also reserves the last descriptors, so that results can still be written.
//!
//! The count is process-wide, like the limit. `connector` and `rpc` record failures, and
//! `engine::generator` reports the count.

use std::io;
use std::os::fd::AsRawFd;
use std::sync::atomic::{AtomicU64, Ordering};

use rustix::io::Errno;
use rustix::process::{Resource, getrlimit};

/// Maximum number of descriptors reserved for results, logs and the container engine. At most half
/// the limit is reserved.
const RESERVED_MAX: u64 = 64;

static FAILURES: AtomicU64 = AtomicU64::new(0);

pub(super) fn record(error: &io::Error) {
    if is_exhaustion(error) {
        FAILURES.fetch_add(1, Ordering::Relaxed);
    }
}

/// Fails with EMFILE if the socket uses a reserved descriptor.
pub(super) fn check_reserve(socket: &impl AsRawFd) -> io::Result<()> {
    let is_reserved = is_reserved(socket.as_raw_fd(), getrlimit(Resource::Nofile).current);
    if is_reserved {
        Err(Errno::MFILE.into())
    } else {
        Ok(())
    }
}

/// The system assigns the lowest free descriptor, so its number shows how many files are open.
fn is_reserved(number: i32, limit: Option<u64>) -> bool {
    limit
        .zip(u64::try_from(number).ok())
        .is_some_and(|(limit, number)| number >= limit - RESERVED_MAX.min(limit / 2))
}

/// The number of connections that have failed for lack of file descriptors.
pub fn refused() -> u64 {
    FAILURES.load(Ordering::Relaxed)
}

fn is_exhaustion(error: &io::Error) -> bool {
    matches!(
        Errno::from_io_error(error),
        Some(Errno::MFILE | Errno::NFILE)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_descriptors_are_reserved() {
        let first = |limit: u64| (0..100_000).find(|number| is_reserved(*number, Some(limit)));
        assert_eq!(
            [first(1_024), first(100), first(26)],
            [Some(960), Some(50), Some(13)]
        );
        assert!(!is_reserved(100_000, None));
    }

    #[test]
    fn only_descriptor_exhaustion_is_counted() {
        let before = refused();
        for errno in [Errno::CONNREFUSED, Errno::MFILE, Errno::NFILE] {
            record(&errno.into());
        }
        assert_eq!(refused(), before + 2);
    }
}
