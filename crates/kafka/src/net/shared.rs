//! State shared between a producer's senders and its driver: the core behind a briefly held lock,
//! the metadata snapshot, and wake-up signals.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

use crate::core::client::ProducerCore;
use crate::core::output::{Action, Output};
use crate::event::{ClientObserver, Failure};
use crate::net::doorbell::Doorbell;
use chaos_common::clock::{Clock, Moment};
use chaos_metadata::SnapshotCell;

#[derive(Debug)]
pub(crate) struct ProducerShared {
    core: Mutex<ProducerCore>,
    pub(crate) cell: SnapshotCell,
    pub(crate) clock: Clock,
    pub(crate) observer: Arc<dyn ClientObserver>,
    pub(crate) memory_granted: Notify,
    pub(crate) auth_failures: watch::Sender<Option<Failure>>,
    /// Cancelled when the client starts to close, which ends every blocked `send`.
    pub(crate) closing: CancellationToken,
    pub(crate) finished: CancellationToken,
    /// The deadline for closing, or 0 if the client is not closing.
    close_deadline: AtomicU64,
    /// The time that the driver has spent in its passes since this was last taken.
    pub(crate) busy_us: AtomicU64,
    pub(super) bell: Doorbell,
}

impl ProducerShared {
    pub(crate) fn new(core: ProducerCore, clock: Clock, observer: Arc<dyn ClientObserver>) -> Self {
        Self {
            cell: SnapshotCell::new((**core.snapshot()).clone()),
            core: Mutex::new(core),
            clock,
            observer,
            memory_granted: Notify::new(),
            auth_failures: watch::Sender::new(None),
            closing: CancellationToken::new(),
            finished: CancellationToken::new(),
            close_deadline: AtomicU64::new(0),
            busy_us: AtomicU64::new(0),
            bell: Doorbell::new(),
        }
    }

    pub(crate) fn core(&self) -> MutexGuard<'_, ProducerCore> {
        self.core.lock()
    }

    pub(crate) fn wake(&self) {
        self.bell.ring();
    }

    /// Dispatches the core's output. The core must be unlocked. Snapshots go first, so that
    /// observers see the metadata that an event refers to.
    pub(crate) fn dispatch(&self, output: Output, perform: impl FnOnce(Vec<Action>)) {
        for publication in output.publications {
            if publication.wake {
                self.cell.publish(publication.snapshot);
            } else {
                self.cell.publish_silently(publication.snapshot);
            }
        }
        perform(output.actions);
        if let Some(failure) = output.refusal {
            self.auth_failures.send_replace(Some(failure));
        }
        if output.memory_granted {
            self.memory_granted.notify_waiters();
        }
        for (at, event) in &output.events {
            self.observer.event(*at, event);
        }
        for delivery in &output.deliveries {
            self.observer.delivered(delivery.at, &delivery.as_seen());
        }
    }

    pub(crate) fn begin_close(&self, timeout: Duration) {
        self.close_deadline
            .store((self.clock.now() + timeout).0, Ordering::Release);
        self.core().begin_close();
        self.closing.cancel();
        self.wake();
    }

    /// Whether `begin_close` was called. A single atomic load, whereas checking `closing` takes a
    /// lock.
    #[inline]
    pub(crate) fn is_closing(&self) -> bool {
        self.close_deadline.load(Ordering::Acquire) > 0
    }

    pub(crate) fn close_deadline(&self) -> Option<Moment> {
        Some(Moment(self.close_deadline.load(Ordering::Acquire))).filter(|deadline| deadline.0 > 0)
    }
}
