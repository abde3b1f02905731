//! The faults that are injected into `chaos`.

use std::time::Duration;

use super::child::Child;

/// How long a freeze lasts.
const FREEZE_DURATION: Duration = Duration::from_secs(3);
/// How long CPU starvation lasts.
const STARVE_DURATION: Duration = Duration::from_secs(4);
/// During starvation, the process runs for this long in each cycle.
const RUNNING_SLICE: Duration = Duration::from_millis(5);
/// It is stopped for the rest of the cycle, which leaves it 5 % of the time.
const STOPPED_SLICE: Duration = Duration::from_millis(95);
/// The delay between the two signals of `InterruptTwice`.
const SIGNAL_GAP: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    Kill,
    Terminate,
    Interrupt,
    InterruptTwice,
    Freeze,
    Starve,
    CloseOutput,
    CloseErrors,
}

impl Fault {
    pub(crate) const ALL: [Self; 8] = [
        Self::Kill,
        Self::Terminate,
        Self::Interrupt,
        Self::InterruptTwice,
        Self::Freeze,
        Self::Starve,
        Self::CloseOutput,
        Self::CloseErrors,
    ];

    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Kill => "SIGKILL",
            Self::Terminate => "SIGTERM",
            Self::Interrupt => "SIGINT",
            Self::InterruptTwice => "SIGINT twice",
            Self::Freeze => "SIGSTOP, 3 s, SIGCONT",
            Self::Starve => "4 s with 5 % of the CPU",
            Self::CloseOutput => "standard output closed",
            Self::CloseErrors => "standard error closed",
        }
    }

    /// Whether the fault terminates `chaos` or asks it to exit.
    pub(crate) fn ends(self) -> bool {
        matches!(
            self,
            Self::Kill | Self::Terminate | Self::Interrupt | Self::InterruptTwice
        )
    }

    /// Injects the fault.
    ///
    /// # Errors
    /// A signal could not be sent to a child that is still running.
    pub(crate) fn inject(self, child: &mut Child) -> anyhow::Result<()> {
        match self {
            Self::Kill => child.signal("KILL"),
            Self::Terminate => child.signal("TERM"),
            Self::Interrupt => child.signal("INT"),
            Self::InterruptTwice => {
                child.signal("INT")?;
                std::thread::sleep(SIGNAL_GAP);
                child.signal("INT")
            }
            Self::Freeze => {
                child.signal("STOP")?;
                std::thread::sleep(FREEZE_DURATION);
                child.signal("CONT")
            }
            Self::Starve => starve(child),
            Self::CloseOutput => {
                child.close_output();
                Ok(())
            }
            Self::CloseErrors => {
                child.close_errors();
                Ok(())
            }
        }
    }
}

/// Alternates SIGSTOP and SIGCONT, like a CPU limiter without cgroups, so that other processes are
/// not slowed.
fn starve(child: &mut Child) -> anyhow::Result<()> {
    for _ in 0..STARVE_DURATION.as_millis() / (RUNNING_SLICE + STOPPED_SLICE).as_millis() {
        child.signal("STOP")?;
        std::thread::sleep(STOPPED_SLICE);
        child.signal("CONT")?;
        std::thread::sleep(RUNNING_SLICE);
        if child.has_ended()? {
            break;
        }
    }
    Ok(())
}
