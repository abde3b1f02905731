//! Ends a run early, on a signal or a panic anywhere in the process.
//!
//! The first request starts an orderly shutdown. A second one hurries it: the remaining waits are
//! cut short.

use std::io::{self, IsTerminal};
use std::panic::PanicHookInfo;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use procfs_core::FromRead;
use procfs_core::process::Status;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::ui::Screen;
use crate::ui::printer::{self, Kind};
use chaos_recording::steps::EndCause;

const CTRL_Z_NOTICE: &str = "Ctrl-Z is ignored, because it would leave this run's faults in \
                             force. The run goes on; Ctrl-C undoes them and ends it, after `fg` \
                             if the shell is back";

/// Why a run ends early.
#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
pub enum StopCause {
    /// A signal, by name.
    #[display("interrupted by {_0}")]
    Signal(&'static str),
    /// A task panicked. Holds the message and its location.
    #[display("internal error: {_0}")]
    Panic(String),
    /// The results cannot be written, or they meet an `[[abort-if]]`. Holds the reason.
    Results(String),
}

impl StopCause {
    /// The signal's name, if it was one.
    pub(crate) fn signal(&self) -> Option<&'static str> {
        match self {
            Self::Signal(name) => Some(name),
            Self::Panic(_) | Self::Results(_) => None,
        }
    }
}

/// A shared handle for requesting and awaiting a stop.
#[derive(Clone, Debug, Default)]
pub struct Stop(Arc<StopState>);

#[derive(Debug, Default)]
struct StopState {
    /// Set once, by the first request.
    cause: OnceLock<(StopCause, EndCause)>,
    /// Set once the panic hook is in place.
    has_panic_hook: OnceLock<()>,
    stop: CancellationToken,
    hurry: CancellationToken,
    /// If set, receives the next signal, which then does not stop the run.
    waiter: Mutex<Option<oneshot::Sender<&'static str>>>,
}

impl Stop {
    /// Requests a stop. The first cause is kept; any further request hurries the shutdown.
    pub fn request(&self, cause: StopCause) {
        let end = if cause.signal().is_some() {
            EndCause::Signal
        } else {
            EndCause::Error
        };
        if !self.stop(cause, end) {
            self.0.hurry.cancel();
        }
    }

    /// Requests a stop for a guard, and returns whether it is the first. It never hurries, because
    /// several guards can react to one event.
    pub(super) fn abort(&self, cause: EndCause, reason: String) -> bool {
        self.stop(StopCause::Results(reason), cause)
    }

    fn stop(&self, cause: StopCause, end: EndCause) -> bool {
        tracing::info!(%cause, "stopping the run");
        let is_first = self.0.cause.set((cause, end)).is_ok();
        self.0.stop.cancel();
        is_first
    }

    /// The cause of the stop; `None` if none was requested.
    pub(crate) fn cause(&self) -> Option<&StopCause> {
        self.0.cause.get().map(|(cause, _)| cause)
    }

    /// The cause in its recorded form, with its description.
    pub(super) fn end_cause(&self) -> Option<(EndCause, String)> {
        self.0
            .cause
            .get()
            .map(|(cause, end)| (*end, cause.to_string()))
    }

    /// Resolves once a stop is requested.
    pub(crate) async fn requested(&self) {
        self.0.stop.cancelled().await;
    }

    /// Resolves once a stop is requested a second time.
    pub(crate) async fn hurried(&self) {
        self.0.hurry.cancelled().await;
    }

    /// Whether a stop was requested more than once.
    #[cfg(test)]
    pub(crate) fn is_hurried(&self) -> bool {
        self.0.hurry.is_cancelled()
    }

    /// Resolves with the next signal, which then does not stop the run. Dropping the future
    /// restores the normal handling.
    pub(super) async fn next_signal(&self) -> Option<&'static str> {
        let (waiter, signalled) = oneshot::channel();
        *self.0.waiter.lock() = Some(waiter);
        signalled.await.ok()
    }

    fn signal(&self, name: &'static str) {
        let waiter = self.0.waiter.lock().take();
        if waiter.is_none_or(|waiter| waiter.send(name).is_err()) {
            self.request(StopCause::Signal(name));
        }
    }

    /// Turns SIGINT, SIGTERM and SIGHUP into stop requests for the rest of the process. SIGHUP
    /// stays ignored under `nohup`.
    ///
    /// # Errors
    /// When the handlers cannot be installed.
    pub(crate) fn listen_to_signals(&self) -> io::Result<()> {
        let kinds = [
            (SignalKind::interrupt(), "SIGINT"),
            (SignalKind::terminate(), "SIGTERM"),
            (SignalKind::hangup(), "SIGHUP"),
        ];
        for (kind, name) in kinds
            .into_iter()
            .filter(|(kind, _)| *kind != SignalKind::hangup() || !is_ignored(*kind))
        {
            let mut signals = signal(kind)?;
            let stop = self.clone();
            tokio::spawn(async move {
                while signals.recv().await.is_some() {
                    stop.signal(name);
                }
            });
        }
        Ok(())
    }

    /// Turns every panic in the process into a stop request, so that a run never continues without
    /// one of its tasks. The previous hook is still called. Idempotent.
    pub(crate) fn catch_panics(&self) {
        if self.0.has_panic_hook.set(()).is_err() {
            return;
        }
        let stop = self.clone();
        let before = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            stop.panicked(info);
            before(info);
        }));
    }

    /// A handle that installs no panic hook. The hook is process-wide, so the owner of several runs
    /// installs it.
    pub(super) fn without_panic_hook() -> Self {
        Self(Arc::new(StopState {
            has_panic_hook: ().into(),
            ..StopState::default()
        }))
    }

    fn panicked(&self, info: &PanicHookInfo<'_>) {
        let payload = info.payload();
        let message = payload
            .downcast_ref::<&str>()
            .copied()
            .or_else(|| payload.downcast_ref::<String>().map(String::as_str));
        let message = message.unwrap_or("panic without a message");
        let location_text = info
            .location()
            .map(|location| format!(" ({}:{})", location.file(), location.line()))
            .unwrap_or_default();
        // A panic never hurries, so that it cannot cut an orderly shutdown short.
        if self
            .0
            .cause
            .set((
                StopCause::Panic(format!("{message}{location_text}")),
                EndCause::Error,
            ))
            .is_ok()
        {
            self.0.stop.cancel();
        }
    }
}

fn is_ignored(kind: SignalKind) -> bool {
    Status::from_file("/proc/self/status")
        .is_ok_and(|status| status.sigign & (1 << (kind.as_raw_value() - 1)) != 0)
}

/// A suspended process could neither undo its faults nor watch the cluster. Ctrl-Z is ignored for
/// the rest of the process, and the screen says so until the result is dropped.
pub(super) fn ignore_ctrl_z(screen: &Screen) -> Option<AbortOnDropHandle<()>> {
    let signals = signal(SignalKind::from_raw(rustix::process::Signal::TSTP.as_raw()));
    let mut signals = signals
        .inspect_err(|error| {
            screen.error(&format!("Ctrl-Z would leave the faults in force: {error}"));
        })
        .ok()?;
    let screen = screen.clone();
    Some(AbortOnDropHandle::new(tokio::spawn(async move {
        while signals.recv().await.is_some() {
            screen.error(CTRL_Z_NOTICE);
            // In a pipeline, Ctrl-Z has suspended the reader of standard error, and the shell calls
            // the whole job stopped.
            if !io::stderr().is_terminal()
                && let Some(terminal) = printer::terminal()
            {
                terminal.print(
                    Kind::Message,
                    format!("\nchaos: {CTRL_Z_NOTICE}\n").as_bytes(),
                );
            }
        }
    })))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_first_cause_is_kept_and_the_second_hurries() {
        let stop = Stop::default();
        assert_eq!(stop.cause(), None);
        stop.request(StopCause::Signal("SIGINT"));
        stop.requested().await;
        assert!(!stop.is_hurried());
        stop.request(StopCause::Signal("SIGTERM"));
        stop.hurried().await;
        assert_eq!(stop.cause(), Some(&StopCause::Signal("SIGINT")));
    }

    #[tokio::test]
    async fn a_signal_that_is_waited_for_does_not_stop_the_run_but_the_next_does() {
        let stop = Stop::default();
        assert_eq!(
            tokio::join!(biased; stop.next_signal(), async { stop.signal("SIGINT") }).0,
            Some("SIGINT")
        );
        assert_eq!(stop.cause(), None);
        assert_eq!(
            futures_util::FutureExt::now_or_never(stop.next_signal()),
            None
        );
        stop.signal("SIGINT");
        assert_eq!(stop.cause(), Some(&StopCause::Signal("SIGINT")));
    }

    #[test]
    fn a_panic_anywhere_is_a_request_to_stop() {
        let before = std::panic::take_hook();
        std::panic::set_hook(Box::new(|_| {}));
        let stop = Stop::default();
        stop.catch_panics();
        std::thread::spawn(|| panic!("the task is gone"))
            .join()
            .unwrap_err();
        std::panic::set_hook(before);
        let Some(StopCause::Panic(text)) = stop.cause() else {
            panic!("{:?}", stop.cause())
        };
        assert!(
            text.starts_with("the task is gone (src/run/stop.rs:"),
            "{text}"
        );
    }
}
