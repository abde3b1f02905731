//! Input from a hostile broker must not cause a panic, a hang, or memory use out of proportion to
//! the frame.
//!
//! This is a separate binary because it counts the allocations of the whole process.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod driver;
mod frames;
mod log;
mod samples;

use parking_lot::{Mutex, MutexGuard};
use peak_alloc::PeakAlloc;

#[global_allocator]
static ALLOCATIONS: PeakAlloc = PeakAlloc;

/// One measurement at a time.
static MEASURING: Mutex<()> = Mutex::new(());

fn lock_allocator() -> MutexGuard<'static, ()> {
    MEASURING.lock()
}

/// Runs `work` and returns the peak increase in the process's allocated memory.
fn peak_bytes_of(work: impl FnOnce()) -> usize {
    let before = ALLOCATIONS.current_usage();
    ALLOCATIONS.reset_peak_usage();
    work();
    ALLOCATIONS.peak_usage().saturating_sub(before)
}
