//! The observations that every kind of client reports in the same form, once a second, and the
//! warnings in logs.
//!
//! A client reports only what it can observe, so a missing signal proves nothing.
//! `analysis::evidence` reads these events.

#[cfg(any(fuzzing, test))]
pub(super) mod fuzz;
pub mod log;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::event::Event;
use super::steps::RunEvent;
use chaos_common::ids::BrokerId;
use chaos_common::masking::Masked;
use chaos_kafka::wire::error::ErrorCode;

/// A request counts as waiting after this time.
pub const WAITING_AFTER: Duration = Duration::from_secs(1);

/// The most observations of one source in one second, and the most of those that are kinds of log
/// lines.
const OBSERVATIONS_MAX: usize = 1_024;
const LOG_KINDS_MAX: usize = 8;

const TEXT_CHARS_MAX: usize = 1_000;

/// What a source showed in one second. Several events can describe the same second, such as those
/// of workers; they add up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    pub source: Source,
    pub second: i64,
    pub observations: Vec<Observation>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Source {
    /// The clients or processes of a producer group, consumer, consumer group or application, by
    /// its name.
    Client(String),
    /// The proxy's view of them.
    Wire(String),
    /// The log of a broker or controller.
    Node(BrokerId),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Observation {
    #[serde(flatten)]
    pub signal: Signal,
    /// The broker at the other end. `None`: a bootstrap address, or the client does not report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<BrokerId>,
    pub count: u64,
    /// The longest of the durations that the signal describes.
    #[serde(default, skip_serializing_if = "super::apps::is_default")]
    pub max_us: u64,
    /// The first message, on one line.
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub text: Masked,
}

/// An `api` is Kafka's API key, or `None` if the client does not report it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "signal", rename_all = "snake_case")]
pub enum Signal {
    /// Responses of any kind, with the longest round trip. That is 0 if the client reports only the
    /// count.
    Responses { api: Option<i16> },
    /// Requests that have had no response for [`WAITING_AFTER`] at the end of the second, with the
    /// longest wait.
    Waiting { api: Option<i16> },
    /// Requests whose connection ended after they had waited for [`WAITING_AFTER`], with the
    /// longest wait.
    Unanswered { api: i16, by_client: bool },
    /// Errors in responses, whether retried or not, with the broker's message. An error that is a
    /// step of the protocol is none.
    Error { api: Option<i16>, code: i16 },
    /// Errors that the proxy put into responses.
    InjectedError { api: i16, code: i16 },
    /// Responses with a throttle time, with the longest.
    Throttled { api: Option<i16> },
    /// Connections that failed, with the client's message.
    Failed { stage: Stage },
    /// Sends that waited for buffer memory or were rejected for lack of it. The node is the broker
    /// whose records hold most of it.
    BufferFull,
    /// Fetch requests that went back to offsets which the client had already received. The text is
    /// the partition and the offset.
    Refetched,
    /// The group's coordinator began to list this member.
    MemberJoined { member: String },
    /// It no longer lists this member.
    MemberLeft { member: String },
    /// Warnings or errors in a log, which are the same apart from their numbers and IDs.
    Logged { kind: String },
}

/// Where a connection failed, the most specific first.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, derive_more::Display,
)]
#[serde(rename_all = "snake_case")]
#[display(rename_all = "snake_case")]
pub enum Stage {
    Lookup,
    Tls,
    Login,
    /// It was refused, or ended before its first response for no more specific reason.
    Connect,
    /// The client ended it, because a request had timed out.
    Timeout,
    /// It had been working, and the other side ended it.
    Established,
}

impl Evidence {
    pub fn into_event(self) -> Event {
        RunEvent::Evidence(Box::new(self)).into_event()
    }
}

/// Adds up the observations of one source until the second ends.
#[derive(Clone, Debug, Default)]
pub struct Observations {
    /// The count, the longest duration and the first message.
    all: BTreeMap<(Signal, Option<BrokerId>), (u64, u64, Masked)>,
}

impl Observations {
    /// Adds `count` occurrences. A negative node is a bootstrap address. `text` is called only
    /// until there is a message.
    pub fn add(
        &mut self,
        signal: Signal,
        node: Option<BrokerId>,
        count: u64,
        longest: Duration,
        text: impl FnOnce() -> String,
    ) {
        let is_protocol_step =
            matches!(signal, Signal::Error { api, code } if ErrorCode(code).is_protocol_step(api));
        let key = (signal, node.filter(|node| node.0 >= 0));
        if count == 0 || is_protocol_step || !self.has_room(&key) {
            return;
        }
        let (sum, max_us, first) = self.all.entry(key).or_default();
        *sum += count;
        *max_us = (*max_us).max(longest.as_micros() as u64);
        if first.is_empty() {
            *first = one_line(&text());
        }
    }

    /// Adds a line of a log, if it is a warning or an error.
    pub fn add_line(&mut self, line: &Masked) {
        if let Some(warning) = log::warning(line) {
            self.add_warning(warning);
        }
    }

    /// Adds what [`log::warning`] has found in a masked line.
    pub fn add_warning(&mut self, warning: String) {
        self.add(
            Signal::Logged {
                kind: log::kind(&warning),
            },
            None,
            1,
            Duration::ZERO,
            || warning,
        );
    }

    pub fn add_all(&mut self, all: impl IntoIterator<Item = Observation>) {
        for Observation {
            signal,
            node,
            count,
            max_us,
            text,
        } in all
        {
            self.add(signal, node, count, Duration::from_micros(max_us), || {
                text.into()
            });
        }
    }

    /// Returns and forgets the observations so far.
    pub fn take_all(&mut self) -> Vec<Observation> {
        let observation = |((signal, node), (count, max_us, text))| Observation {
            signal,
            node,
            count,
            max_us,
            text,
        };
        std::mem::take(&mut self.all)
            .into_iter()
            .map(observation)
            .collect()
    }

    /// The same as an event's content. `None` if there are no observations.
    pub fn take(&mut self, source: Source, second: i64) -> Option<Evidence> {
        let observations = self.take_all();
        (!observations.is_empty()).then_some(Evidence {
            source,
            second,
            observations,
        })
    }

    fn has_room(&self, key: &(Signal, Option<BrokerId>)) -> bool {
        let is_log = |signal: &Signal| matches!(signal, Signal::Logged { .. });
        let has_room_for_log =
            || self.all.keys().filter(|(signal, _)| is_log(signal)).count() < LOG_KINDS_MAX;
        (self.all.len() < OBSERVATIONS_MAX && (!is_log(&key.0) || has_room_for_log()))
            || self.all.contains_key(key)
    }
}

/// Text from outside as it is stored and shown: bounded, and without control characters.
pub fn one_line(text: &str) -> Masked {
    if text.is_empty() {
        return Masked::default();
    }
    let plain = Masked::new(text).replace(char::is_control, " ");
    let mut line = Vec::from_iter(plain.split_whitespace()).join(" ");
    if let Some((end, _)) = line.char_indices().nth(TEXT_CHARS_MAX) {
        line.replace_range(end.., "...");
    }
    Masked::new(&line)
}
