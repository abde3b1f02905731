//! Lets senders wake the driver. All rings before its next pass are coalesced into one.
//!
//! Uses the primitives of `super::parts`, so that `loom_tests` can run the same code under loom.

use std::task::Waker;

use super::parts::{AtomicBool, AtomicWaker, Ordering};

/// Invariant: everything done before a ring is seen by a pass that begins after it.
#[derive(Debug)]
pub(super) struct Doorbell {
    driver: AtomicWaker,
    is_rung: AtomicBool,
}

impl Doorbell {
    pub(super) fn new() -> Self {
        Self {
            driver: AtomicWaker::new(),
            is_rung: AtomicBool::new(false),
        }
    }

    /// Wakes the driver. Only the first ring since its last pass calls the waker.
    pub(super) fn ring(&self) {
        if !self.is_rung.swap(true, Ordering::AcqRel) {
            self.driver.wake();
        }
    }

    /// Registers the driver's waker at the start of a pass, before it reads any state. A later ring
    /// causes another pass.
    pub(super) fn listen(&self, waker: &Waker) {
        self.driver.register(waker);
        self.is_rung.store(false, Ordering::Release);
    }

    /// Whether it has been rung since the last `listen`.
    pub(super) fn is_rung(&self) -> bool {
        self.is_rung.load(Ordering::Acquire)
    }
}
