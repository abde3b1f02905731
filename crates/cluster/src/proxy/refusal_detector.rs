//! Detects that a broker refuses connections before any client tries it, so that the proxy's
//! listeners can refuse too.
//!
//! Accepting a connection and then closing it is not equivalent: franz-go takes that for a TLS
//! mistake and fails its records.

use std::io::ErrorKind;
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};

use super::RETRY_BACKOFF;
use chaos_common::ids::HostPort;
use chaos_kafka::net::tcp;

/// A refused connection fails within one round trip, so a slower broker is unresponsive rather than
/// refusing.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// Docker's published port accepts each connection to a dead broker and closes it. This many in a
/// row, each within [`CLOSE_TIMEOUT`], count as a refusal.
const CLOSES_MIN: u64 = 3;
const CLOSE_TIMEOUT: Duration = Duration::from_millis(50);

/// Keeps one idle connection to a broker, and reconnects whenever it ends.
#[derive(Debug, Default)]
pub(super) struct RefusalDetector {
    is_refusing: watch::Sender<bool>,
    recheck: Notify,
}

impl RefusalDetector {
    pub(super) fn spawn(broker: HostPort) -> Rc<Self> {
        let this = Rc::new(Self::default());
        spawn_local(Rc::clone(&this).monitor(broker));
        this
    }

    /// Reconnects. The idle connection misses a broker that died while it was cut off.
    pub(super) fn recheck(&self) {
        self.recheck.notify_one();
    }

    pub(super) async fn until_refusing(&self, wanted: bool) {
        // `self` holds the sender, so the channel stays open.
        let _ = self
            .is_refusing
            .subscribe()
            .wait_for(|is_refusing| *is_refusing == wanted)
            .await;
    }

    async fn monitor(self: Rc<Self>, broker: HostPort) {
        let mut closes = 0;
        let mut byte = [0];
        loop {
            let connected = timeout(CONNECT_TIMEOUT, tcp::connect(&broker.host, broker.port)).await;
            let is_refused = matches!(
                &connected, Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused
            );
            let is_closed = match &connected {
                Ok(Ok(idle)) => matches!(
                    timeout(CLOSE_TIMEOUT, idle.peek(&mut byte)).await,
                    Ok(Ok(0) | Err(_))
                ),
                _ => false,
            };
            closes = if is_closed { closes + 1 } else { 0 };
            if is_closed && closes < CLOSES_MIN {
                continue;
            }
            self.is_refusing.send_replace(is_refused || is_closed);
            if let Ok(Ok(idle)) = connected {
                tokio::select! {
                    _ = idle.peek(&mut byte) => {}, () = self.recheck.notified() => {}
                }
            }
            sleep(RETRY_BACKOFF).await;
        }
    }
}
