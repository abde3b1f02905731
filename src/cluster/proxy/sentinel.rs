//! Detects that a broker refuses connections before any client tries it, so that the proxy's listeners can refuse too.
//!
//! Accepting a connection and then closing it is not equivalent: franz-go takes that for a TLS mistake and fails its records.

use std::io::ErrorKind;
use std::rc::Rc;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::sync::{Notify, watch};
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};

use super::RETRY_BACKOFF;
use crate::ids::HostPort;

/// A refused connection fails within one round trip, so a slower broker is unresponsive rather than refusing.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// Keeps one idle connection to a broker, and reconnects whenever it ends.
#[derive(Debug, Default)]
pub(super) struct Sentinel {
    is_refusing: watch::Sender<bool>,
    recheck: Notify,
}

impl Sentinel {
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
        let _ = self.is_refusing.subscribe().wait_for(|is_refusing| *is_refusing == wanted).await;
    }

    async fn monitor(self: Rc<Self>, broker: HostPort) {
        loop {
            let connected = timeout(CONNECT_TIMEOUT, TcpStream::connect((&*broker.host, broker.port))).await;
            self.is_refusing.send_replace(matches!(&connected, Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused));
            if let Ok(Ok(idle)) = connected {
                let mut byte = [0];
                tokio::select! { _ = idle.peek(&mut byte) => {}, () = self.recheck.notified() => {} }
            }
            sleep(RETRY_BACKOFF).await;
        }
    }
}
