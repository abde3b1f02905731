//! The faults of a hunt, and the trials that hold them.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::start_up::CLEAN_PHASES;
use super::steps::{SESSION, StepFault, quoted, step_table};
use chaos_common::digits::joined;
use chaos_common::ids::ClientPhase;
use chaos_kafka::proxy::errors::{Reaction, broker_error};
use chaos_model::units::show_duration;
use chaos_model::{RequestFault, RuleAction};

/// A race that one firing in ten triggers is then missed twice in a thousand runs.
const TIMES_MAX: u64 = 60;

/// Each of these takes seconds.
const ACTIONS_MAX: u64 = 4;

/// How many times as often a stronger fault fires.
const TIMES_FACTOR: u64 = 12;

/// A member that loses these responses can leave a second member ID behind, for which the group
/// waits a whole session.
pub(super) const JOINING: [&str; 3] = ["JoinGroup", "SyncGroup", "ConsumerGroupHeartbeat"];

/// The field names are an interface: `hunt.json` holds them in `rules`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum Injection {
    Request(RequestFault),
    /// The broker with this role is killed, and stays down.
    Broker {
        kill_broker: String,
    },
    /// This topic gets a malformed record.
    Poison {
        poison: String,
    },
    Steps {
        steps: StepFault,
    },
}

/// One injection, or two, of which the second is aimed at the recovery from the first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
#[display("{}", joined(_0, ", and then "))]
pub(crate) struct HuntFault(pub(crate) Vec<Injection>);

impl Injection {
    pub(super) fn request(&self) -> Option<&RequestFault> {
        if let Self::Request(request) = self {
            Some(request)
        } else {
            None
        }
    }

    /// A correct client may stop on it.
    pub(super) fn is_fatal(&self) -> bool {
        let known = self
            .request()
            .and_then(|request| broker_error(&request.api, request.error.as_deref()?));
        known.is_some_and(|known| known.reaction == Reaction::MayStop)
    }

    /// It can use up the retries of a correct client.
    pub(super) fn can_exhaust_retries(&self) -> bool {
        matches!(self, Self::Steps { steps } if steps.can_exhaust_retries())
            || self
                .request()
                .is_some_and(|request| request.for_ms.is_some())
    }

    /// Each firing then waits for the recovery from the one before, so more of them do not use up
    /// the client's retries.
    fn is_repeatable(&self) -> bool {
        self.request()
            .is_some_and(|request| request.phase >= Some(ClientPhase::Transaction))
            && !self.is_fatal()
    }
}

impl HuntFault {
    pub(super) fn of(request: RequestFault) -> Self {
        Self(vec![Injection::Request(request)])
    }

    pub(super) fn requests(&self) -> impl DoubleEndedIterator<Item = &RequestFault> {
        self.0.iter().filter_map(Injection::request)
    }

    pub(super) fn kills_broker(&self) -> bool {
        self.0
            .iter()
            .any(|injection| matches!(injection, Injection::Broker { .. }))
    }

    /// It needs more than the proxy, the application's processes and a record in its input.
    pub(super) fn changes_cluster(&self) -> bool {
        self.0.iter().any(|injection| match injection {
            Injection::Request(request) => request.action == RuleAction::MoveLeaders,
            Injection::Steps { steps } => {
                matches!(steps, StepFault::RecreateTopic(_) | StepFault::Retention(_))
            }
            Injection::Broker { .. } => true,
            Injection::Poison { .. } => false,
        })
    }

    /// It is a `[[step]]`, and not a `[[rule]]`.
    pub(super) fn is_step(&self) -> bool {
        self.0.iter().any(|injection| injection.request().is_none())
    }

    /// A correct client may need its request timeout or its session timeout to recover.
    pub(super) fn needs_timeout(&self) -> bool {
        self.requests().any(|request| match request.action {
            RuleAction::LoseRequest => request.delay_ms.is_none(),
            RuleAction::Reset | RuleAction::LoseResponse => JOINING.contains(&request.api.as_str()),
            _ => false,
        })
    }

    /// Its trials wait for a recovery as long as any run does.
    pub(super) fn needs_full_wait(&self) -> bool {
        self.needs_timeout() || matches!(self.0[..], [Injection::Steps { .. }])
    }

    /// The proxy cannot tell when the application has recovered from it, or that takes long.
    pub(super) fn needs_own_trial(&self) -> bool {
        self.is_step() || self.needs_timeout()
    }

    /// Whether the clean run alone puts it on the list. Pairs are added as the hunt goes on.
    pub(super) fn is_single(&self) -> bool {
        self.0.len() == 1 || self.outage().is_some()
    }

    /// The failure that lasts while its second injection acts.
    pub(super) fn outage(&self) -> Option<&RequestFault> {
        match &self.0[..] {
            [Injection::Request(outage), Injection::Request(action)]
                if action.wait_ms.is_some() =>
            {
                Some(outage)
            }
            _ => None,
        }
    }

    /// Whether both end with the same action at the same API, in the same outage if any. A delay
    /// that prolongs a rebalance is a kind of its own.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        let last = self
            .requests()
            .next_back()
            .zip(other.requests().next_back());
        let kind = |request: &RequestFault| {
            (
                request.action,
                request.action == RuleAction::Delay
                    && request.phase == Some(ClientPhase::Rebalance),
            )
        };
        last.is_some_and(|(first, other)| first.api == other.api && kind(first) == kind(other))
            && self.outage() == other.outage()
            && self.needs_timeout() == other.needs_timeout()
    }

    /// A trial has only one first start.
    pub(super) fn needs_first_start(&self) -> bool {
        self.requests()
            .next()
            .is_some_and(|first| first.phase == Some(ClientPhase::StartUp))
    }

    pub(super) fn with_times(&self, times: u64) -> Self {
        let mut fault = self.clone();
        if fault.0[0].is_repeatable() {
            for injection in &mut fault.0 {
                if let Injection::Request(request) = injection {
                    request.times = times;
                }
            }
        }
        fault
    }

    pub(super) fn times(&self) -> u64 {
        self.requests().next().map_or(1, |first| first.times)
    }

    /// A rank, the lowest for the likeliest cause of lost or duplicated records. `None`: it rarely
    /// is one.
    ///
    /// `were_acknowledged`: brokers had the records, so the end of a process cannot have lost them.
    pub(super) fn risk_to_records(&self, were_acknowledged: bool) -> Option<u8> {
        let rank = |request: &RequestFault| match (request.action, request.api == "Produce") {
            (RuleAction::Kill | RuleAction::Restart, _) if were_acknowledged => None,
            (RuleAction::MoveLeaders, true) if were_acknowledged => Some(0),
            (RuleAction::Kill, _) | (RuleAction::ErrorAfter, true) => Some(0),
            (RuleAction::Restart, _) | (RuleAction::LoseResponse | RuleAction::Hold, true) => {
                Some(1)
            }
            (RuleAction::Error, true) => Some(2),
            (_, true) => Some(3),
            (_, false) => None,
        };
        self.requests().filter_map(rank).min()
    }

    /// More likely to trigger a race, unless it is at its limit.
    pub(super) fn stronger(&self) -> Self {
        let is_slow = self.requests().any(|request| {
            request.action.is_outside_proxy()
                || request.delay_ms > Some(1_000)
                || request.for_ms.is_some()
        });
        self.with_times((self.times() * TIMES_FACTOR).min(if is_slow {
            ACTIONS_MAX
        } else {
            TIMES_MAX
        }))
    }
}

impl fmt::Display for Injection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Request(request) => request.fmt(f),
            Self::Broker { kill_broker } => {
                write!(f, "the broker {kill_broker} is killed and stays down")
            }
            Self::Poison { poison } => write!(f, "a malformed record is written to {poison}"),
            Self::Steps { steps } => steps.fmt(f),
        }
    }
}

/// A fault in a trial, with the position of the catalog entry that it comes from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TrialFault {
    pub(super) entry: usize,
    pub(super) fault: HuntFault,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    Clean,
    Search,
    Suspect(usize),
    /// A repeat without a fault.
    Control,
}

#[derive(Clone, Debug)]
pub struct Trial {
    pub number: u32,
    pub(super) purpose: Purpose,
    pub(super) parts: Vec<TrialFault>,
    /// How long the application may take to recover. `None`: as long as in any run.
    pub grace: Option<Duration>,
    /// How long the run waits for a rule to fire.
    pub(super) within: Duration,
    /// The seconds that a slow start adds to the warm-up.
    pub(super) start_up: u64,
}

pub(super) fn rule_name(part: usize, injection: usize) -> String {
    if injection == 0 {
        format!("fault-{}", part + 1)
    } else {
        format!("fault-{}-then", part + 1)
    }
}

impl Trial {
    /// No other trial may share the cluster with it.
    pub fn kills_broker(&self) -> bool {
        self.parts.iter().any(|part| part.fault.kills_broker())
    }

    pub(super) fn is_long(&self) -> bool {
        self.purpose == Purpose::Search
            && self.parts.iter().any(|part| part.fault.needs_own_trial())
    }

    /// The lifetime of the application's SASL sessions, if it is limited.
    pub fn session(&self) -> Option<Duration> {
        let expiry = Injection::Steps {
            steps: StepFault::SessionExpiry,
        };
        self.parts
            .iter()
            .any(|part| part.fault.0.contains(&expiry))
            .then_some(SESSION)
    }

    pub fn is_clean_run(&self) -> bool {
        self.purpose == Purpose::Clean
    }

    pub fn describe(&self) -> String {
        match (self.purpose, &self.parts[..]) {
            (Purpose::Clean, _) => "clean run".to_owned(),
            (Purpose::Control, _) => "repeat without a fault".to_owned(),
            (_, [only]) => only.fault.to_string(),
            (_, parts) => format!("{} faults", parts.len()),
        }
    }

    /// The `[phases]` table. Rules extend the run by themselves.
    pub fn phases(&self) -> String {
        let steps = self
            .parts
            .iter()
            .flat_map(|part| &part.fault.0)
            .find_map(|injection| {
                if let Injection::Steps { steps } = injection {
                    Some(steps)
                } else {
                    None
                }
            });
        let (warmup, steady, recovery) = match (self.purpose, steps.map(StepFault::timing)) {
            (Purpose::Clean, _) => CLEAN_PHASES,
            (Purpose::Control, _) => (1, 1, 4),
            (_, Some(timing)) => (1, timing.before, timing.after),
            _ if self.kills_broker() => (3, 2, 5),
            // The poison record comes early, so that a slow application gets to it.
            _ if self.parts.iter().any(|part| part.fault.is_step()) => (1, 1, 12),
            _ => (1, 1, 1),
        };
        let warmup = warmup + self.start_up;
        format!(
            "[phases]\nwarmup = \"{warmup}s\"\nsteady = \"{steady}s\"\nrecovery = \
             \"{recovery}s\"\n"
        )
    }

    pub fn tables(&self) -> String {
        let mut text = String::new();
        for (part, TrialFault { fault, .. }) in self.parts.iter().enumerate() {
            for (at, injection) in fault.0.iter().enumerate() {
                text += &match injection {
                    Injection::Request(request) => self.rule_table(part, at, request),
                    Injection::Broker { kill_broker } => {
                        step_table(0, &format!("kill = {{ broker = {} }}", quoted(kill_broker)))
                    }
                    Injection::Poison { poison } => {
                        step_table(0, &format!("poison = {{ topic = {} }}", quoted(poison)))
                    }
                    Injection::Steps { steps } => steps.tables(),
                };
            }
        }
        text
    }

    fn rule_table(&self, part: usize, at: usize, request: &RequestFault) -> String {
        let texts = [
            ("name", Some(rule_name(part, at))),
            (
                "after",
                at.checked_sub(1).map(|first| rule_name(part, first)),
            ),
            (
                "wait",
                request.wait_ms.map(|_| show_duration(request.wait())),
            ),
            ("api", Some(request.api.clone())),
            ("phase", request.phase.map(|phase| phase.name().to_owned())),
            ("action", Some(request.action.name().to_owned())),
            ("error", request.error.clone()),
            ("delay", request.delay().map(show_duration)),
            (
                "for",
                request.for_ms.map(|_| show_duration(request.duration())),
            ),
            (
                "within",
                (self.grace.is_some() || self.purpose == Purpose::Search)
                    .then(|| show_duration(self.within)),
            ),
        ];
        let mut text = "\n[[rule]]\n".to_owned();
        text.extend(
            texts.into_iter().filter_map(|(key, value)| {
                Some(format!("{key} = {}\n", toml::Value::from(value?)))
            }),
        );
        let counts = [("nth", request.nth), ("times", request.times)];
        text.extend(
            counts
                .into_iter()
                .filter(|(_, count)| *count > 1)
                .map(|(key, count)| format!("{key} = {count}\n")),
        );
        text
    }
}
