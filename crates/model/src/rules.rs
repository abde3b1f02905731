//! `[[rule]]`: a fault at a particular request of an application.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::units::show_duration;
use chaos_common::clock::as_micros;
use chaos_common::ids::ClientPhase;

/// From SIGTERM to SIGKILL, when a rule stops a process.
pub const STOP_GRACE: Duration = Duration::from_secs(10);

/// The `api` of a rule that matches every request.
pub const ANY_API: &str = "any";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RuleAction {
    Error,
    ErrorAfter,
    Reset,
    LoseRequest,
    LoseResponse,
    Delay,
    Hold,
    Kill,
    Restart,
    Pause,
    AddInstance,
    MoveLeaders,
    Evict,
}

impl RuleAction {
    pub const NAMES: [&str; 13] = [
        "error",
        "error-after",
        "reset",
        "lose-request",
        "lose-response",
        "delay",
        "hold",
        "kill",
        "restart",
        "pause",
        "add-instance",
        "move-leaders",
        "evict",
    ];

    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }

    pub fn named(name: &str) -> Option<Self> {
        Self::deserialize(serde::de::value::StrDeserializer::<serde::de::value::Error>::new(name))
            .ok()
    }

    /// It acts on a process or on the cluster, and not on the connection.
    pub fn is_outside_proxy(self) -> bool {
        self >= Self::Kill
    }
}

/// Which request gets which fault. The field names are an interface: `hunt.json` holds them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestFault {
    pub api: String,
    pub phase: Option<ClientPhase>,
    pub nth: u64,
    pub times: u64,
    pub action: RuleAction,
    pub error: Option<String>,
    pub delay_ms: Option<u64>,
    /// How long an error lasts, or how long a broker keeps resetting its connections.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub for_ms: Option<u64>,
    /// From the firing of the earlier rule until requests match.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait_ms: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RuleSpec {
    pub name: String,
    pub app: String,
    /// An earlier rule of the same application.
    pub after: Option<String>,
    /// How long the run waits for it to fire.
    #[serde(with = "as_micros")]
    pub within: Duration,
    pub fault: RequestFault,
}

impl RequestFault {
    pub fn delay(&self) -> Option<Duration> {
        self.delay_ms.map(Duration::from_millis)
    }

    pub fn duration(&self) -> Duration {
        Duration::from_millis(self.for_ms.unwrap_or(0))
    }

    pub fn wait(&self) -> Duration {
        Duration::from_millis(self.wait_ms.unwrap_or(0))
    }

    /// The time before an injected error.
    pub fn error_delay(&self) -> Duration {
        self.delay()
            .filter(|_| self.error.is_some())
            .unwrap_or_default()
    }

    /// The fault without its request: `ILLEGAL_GENERATION`, `delay 2s`.
    pub fn label(&self) -> String {
        match (&self.error, self.action, self.delay_ms) {
            (Some(error), RuleAction::ErrorAfter, _) => format!("{error} after forwarding"),
            (Some(error), ..) => error.clone(),
            (None, action, _) if self.wait_ms.is_some() => {
                format!("{} in an outage", action.name())
            }
            (None, action, None | Some(0)) => action.name().to_owned(),
            (None, action, Some(ms)) => format!(
                "{} {}",
                action.name(),
                show_duration(Duration::from_millis(ms))
            ),
        }
    }
}

/// `one OffsetCommit gets ILLEGAL_GENERATION`.
impl fmt::Display for RequestFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            api,
            phase,
            nth,
            times,
            action,
            error,
            ..
        } = self;
        let api = if api == ANY_API { "request" } else { api };
        let mut request = if *nth == 1 {
            format!("one {api}")
        } else {
            format!("{api} number {nth}")
        };
        request += match phase {
            Some(ClientPhase::StartUp) => " at start-up",
            Some(ClientPhase::Shutdown) => " at shutdown",
            Some(ClientPhase::Rebalance) => " in a rebalance",
            Some(ClientPhase::Retry) => " with the same records",
            Some(ClientPhase::Recovery) => " in the recovery",
            Some(ClientPhase::Transaction) => " in a transaction",
            Some(ClientPhase::Steady) | None => "",
        };
        let error = error.as_deref().unwrap_or_default();
        let delay = show_duration(self.delay().unwrap_or_default());
        match action {
            RuleAction::Error => write!(f, "{request} gets {error}"),
            RuleAction::ErrorAfter => write!(f, "{request} takes effect and gets {error}"),
            RuleAction::Reset if self.for_ms.is_some() => {
                write!(f, "the broker that gets {request} resets its connections")
            }
            RuleAction::Reset => write!(f, "the connection is reset at {request}"),
            RuleAction::LoseRequest if self.delay_ms > Some(0) => write!(
                f,
                "{request} is lost, and its connection is reset {delay} later"
            ),
            RuleAction::LoseRequest => write!(f, "{request} is lost"),
            RuleAction::LoseResponse => write!(f, "the response to {request} is lost"),
            RuleAction::Delay => write!(f, "the response to {request} is {delay} late"),
            RuleAction::Hold => write!(
                f,
                "{request} reaches the broker {delay} after its connection is reset"
            ),
            RuleAction::Kill => write!(f, "the process is killed at {request}"),
            RuleAction::Restart => write!(f, "the process is restarted at {request}"),
            RuleAction::Pause => write!(f, "the process is paused for {delay} at {request}"),
            RuleAction::AddInstance => write!(f, "another instance joins at {request}"),
            RuleAction::MoveLeaders => write!(f, "the leaders move at {request}"),
            RuleAction::Evict => write!(f, "the member is evicted at {request}"),
        }?;
        if !self.error_delay().is_zero() {
            write!(f, " after {delay}")?;
        }
        if self.for_ms.is_some() {
            write!(f, ", which lasts {}", show_duration(self.duration()))?;
        }
        if self.wait_ms.is_some() {
            write!(f, ", {} later", show_duration(self.wait()))?;
        }
        if *times > 1 {
            write!(f, ", up to {times} times")
        } else {
            Ok(())
        }
    }
}
