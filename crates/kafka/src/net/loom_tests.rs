//! Checks the driver's doorbell under thread interleavings with loom.

use std::future::poll_fn;
use std::task::Poll;

use loom::future::block_on;
use loom::sync::{Arc, Mutex};
use loom::thread;

/// The doorbell's source, compiled again against loom's primitives.
#[allow(clippy::duplicate_mod, reason = "the same code on purpose")]
#[path = "doorbell.rs"]
mod doorbell;

mod parts {
    use std::task::Waker;

    pub(super) use loom::sync::atomic::{AtomicBool, Ordering};

    /// Loom's `AtomicWaker`, adapted to the signature of the real one.
    #[derive(Debug)]
    pub(super) struct AtomicWaker(loom::future::AtomicWaker);

    impl AtomicWaker {
        pub(super) fn new() -> Self {
            Self(loom::future::AtomicWaker::new())
        }

        pub(super) fn register(&self, waker: &Waker) {
            self.0.register_by_ref(waker);
        }

        pub(super) fn wake(&self) {
            self.0.wake();
        }
    }
}

/// Runs passes like `Driver::poll` until it has seen `wanted` records.
async fn drive(bell: &doorbell::Doorbell, core: &Mutex<u32>, wanted: u32) {
    poll_fn(|context| {
        loop {
            bell.listen(context.waker());
            if *core.lock().unwrap() == wanted {
                return Poll::Ready(());
            }
            if !bell.is_rung() {
                return Poll::Pending;
            }
        }
    })
    .await;
}

#[test]
fn the_driver_misses_no_record() {
    // Three threads have too many interleavings to try them all. Loom recommends a small preemption
    // bound, which finds most bugs.
    let mut model = loom::model::Builder::new();
    model.preemption_bound = Some(2);
    model.check(|| {
        let bell = Arc::new(doorbell::Doorbell::new());
        let core = Arc::new(Mutex::new(0));
        let senders = [(); 2].map(|()| {
            let bell = bell.clone();
            let core = core.clone();
            thread::spawn(move || {
                *core.lock().unwrap() += 1;
                bell.ring();
            })
        });
        block_on(drive(&bell, &core, 2));
        for sender in senders {
            sender.join().unwrap();
        }
    });
}
