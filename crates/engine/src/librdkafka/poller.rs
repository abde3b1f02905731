//! A few threads that poll many librdkafka clients for outcomes and statistics.
//!
//! Each round polls every client, then sleeps for a millisecond unless a client has more events.
//! Polls never wait, because the crate's `poll` spins through the last millisecond of its timeout.
//! Clients are also created and destroyed here, because both block on librdkafka's threads.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use std::{io, thread};

use parking_lot::Mutex;

use crate::librdkafka::client::SharedClient;
use chaos_common::clock::Clock;

const THREADS_MAX: usize = 4;

const PAUSE: Duration = Duration::from_millis(1);

/// Maximum events per client and round. An event holds many outcomes, but only one log line.
const EVENTS_PER_ROUND: usize = 64;

/// A group's polling threads. They exit once this and all clients are dropped.
#[derive(Debug)]
pub(super) struct Pollers {
    /// Never empty.
    threads: Vec<Arc<Inbox>>,
    next: AtomicUsize,
}

/// A thread's queue of new clients.
#[derive(Debug, Default)]
struct Inbox {
    arrived: Mutex<Vec<Arc<SharedClient>>>,
    is_closed: AtomicBool,
}

impl Pollers {
    /// Starts the threads for this number of clients.
    pub(super) fn start(group: &str, clients: usize, clock: &Clock) -> io::Result<Self> {
        let cores = thread::available_parallelism().map_or(1, std::num::NonZero::get);
        let mut pollers = Self {
            threads: Vec::new(),
            next: AtomicUsize::new(0),
        };
        for number in 0..clients.clamp(1, cores.min(THREADS_MAX)) {
            let inbox = Arc::<Inbox>::default();
            pollers.threads.push(Arc::clone(&inbox));
            let clock = clock.clone();
            thread::Builder::new()
                .name(format!("poll-{number}-{group}"))
                .spawn(move || run(&inbox, &clock))?;
        }
        Ok(pollers)
    }

    /// Assigns a client to a thread, round-robin.
    pub(super) fn assign(&self, client: Arc<SharedClient>) {
        let inbox = &self.threads[self.next.fetch_add(1, Ordering::Relaxed) % self.threads.len()];
        inbox.arrived.lock().push(client);
    }
}

impl Drop for Pollers {
    fn drop(&mut self) {
        for inbox in &self.threads {
            inbox.is_closed.store(true, Ordering::Release);
        }
    }
}

fn run(inbox: &Inbox, clock: &Clock) {
    let mut clients: Vec<Arc<SharedClient>> = Vec::new();
    let mut polled_at = clock.now();
    let mut longest = Duration::ZERO;
    loop {
        let is_closed = inbox.is_closed.load(Ordering::Acquire);
        clients.append(&mut inbox.arrived.lock());
        // Drop clients that only this thread still holds, so that they are destroyed here.
        clients.retain(|client| Arc::strong_count(client) > 1);
        if clients.is_empty() && is_closed {
            tracing::debug!(
                target: "librdkafka",
                longest_us = longest.as_micros(),
                "longest interval between client polls"
            );
            return;
        }
        // Create one client per round, so that the outcomes of the others are not delayed for long.
        let uncreated = clients.iter().find(|client| !client.is_created());
        if let Some(client) = uncreated {
            client.create();
        }
        let now = clock.now();
        if !clients.is_empty() {
            longest = longest.max(now.since(polled_at));
        }
        polled_at = now;
        // Not `any`, which would stop at the first client.
        let has_more = clients
            .iter()
            .filter(|client| client.poll(EVENTS_PER_ROUND))
            .count()
            > 0;
        if !has_more && uncreated.is_none() {
            thread::sleep(PAUSE);
        }
    }
}
