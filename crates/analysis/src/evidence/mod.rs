//! The observations of each client and node, second by second.
//!
//! ```text
//! Evidence events           \             / compare     -> what changed during an incident
//!                            > Signals ->  - wait_states -> what a client was doing in each second of a stall
//! other events (`derived`)  /             \ client      -> candidate reasons, from which `proof` chooses
//! ```

pub(crate) mod client;
pub(super) mod compare;
mod derived;
pub(super) mod describe;
pub(crate) mod proof;
#[cfg(test)]
mod tests;
mod wait_states;

use std::collections::BTreeMap;
use std::ops::Range;

use kafka_protocol::messages::ApiKey;

use crate::explanation::model::{Change, LogLines};
use crate::window::OPEN_SECONDS;
use chaos_common::clock::SECOND_US;
use chaos_common::digits::counted;
use chaos_common::ids::BrokerId;
use chaos_common::ordering::Order;
use chaos_kafka::wire::error::ErrorCode;
use chaos_recording::apps::StallKind;
use chaos_recording::broker_second::Usage;
use chaos_recording::event::TimedEvent;
use chaos_recording::evidence::{Evidence, Observation, Signal, Source, Stage, log};
use chaos_recording::steps::RunEvent;

/// An incident is compared with this many healthy seconds at most.
pub(super) const HEALTHY_SECONDS_MAX: usize = 60;

/// This many seconds on each side of a disturbance are never evicted, so that it can be compared
/// with the healthy time before it.
const KEPT_AROUND: i64 = HEALTHY_SECONDS_MAX as i64 + 10;

/// This many samples take about 50 MB.
const SAMPLES_MAX: usize = 2_000_000;
const SERIES_MAX: usize = 5_000;
const MOMENTS_MAX: usize = 10_000;

/// A change names this many members.
const MEMBER_IDS_MAX: usize = 4;

/// After a break of this many seconds, a series keeps its new message.
const BREAK_SECONDS: i64 = 3;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum What {
    /// Also the requests that still wait, with a count of 0.
    Responses(Option<i16>),
    Unanswered {
        api: i16,
        by_client: bool,
    },
    Error(i16, Option<i16>),
    Throttled(Option<i16>),
    Failed(Stage),
    BufferFull,
    Refetched,
    MemberJoined,
    MemberLeft,
    Logged(String),
    /// Records that failed without a broker's error, by the Java client's exception class.
    RecordsFailed(String),
    /// The records that a consumer read, with their longest end-to-end latency.
    Delivered,
    Rebalanced,
    Exited,
    /// A node's CPU time per second.
    Cpu,
    /// A follower lacked some of its leader's records.
    Behind,
}

impl What {
    fn is_like(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Responses(_), Self::Responses(_)) | (Self::Throttled(_), Self::Throttled(_)) => {
                true
            }
            (Self::Error(code, _), Self::Error(other, _)) => code == other,
            _ => self == other,
        }
    }

    /// Whether each text is a member ID.
    fn is_membership(&self) -> bool {
        matches!(self, Self::MemberJoined | Self::MemberLeft)
    }

    /// Whether it is a problem for a client by itself.
    fn is_problem(&self) -> bool {
        matches!(
            self,
            Self::Error(..)
                | Self::Throttled(_)
                | Self::Failed(_)
                | Self::BufferFull
                | Self::Refetched
        )
    }
}

/// The source of an observation. If several sources report the same kind, only the one that is
/// declared last is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Reporter {
    /// The outcomes of records. Its counts are records, not responses.
    Records,
    OtherEvents,
    Client,
    Wire,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    what: What,
    node: Option<BrokerId>,
    reporter: Reporter,
    /// An error that came from the proxy, and not from the node.
    is_injected: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Sample {
    second: i64,
    count: u64,
    max_us: u64,
}

#[derive(Clone, Debug, Default)]
struct Series {
    /// In order, at most one for each second.
    samples: Vec<Sample>,
    texts: BTreeMap<i64, Vec<String>>,
}

impl Series {
    fn within(&self, seconds: &Range<i64>) -> &[Sample] {
        let from = |second: i64| {
            self.samples
                .partition_point(|sample| sample.second < second)
        };
        &self.samples[from(seconds.start)..from(seconds.end.max(seconds.start))]
    }

    fn at(&self, second: i64) -> Option<&Sample> {
        self.within(&(second..second + 1)).first()
    }

    /// The first message of the samples around this second.
    fn text_at(&self, second: i64) -> &str {
        let earlier = self.texts.range(..=second).next_back();
        earlier
            .or_else(|| self.texts.first_key_value())
            .map_or("", |(_, texts)| &texts[0])
    }
}

type Observed = BTreeMap<Key, Series>;

#[derive(Clone, Debug, Default)]
pub(crate) struct Signals {
    clients: BTreeMap<String, Observed>,
    /// Each key has the node that was observed.
    nodes: Observed,
    /// Changes of the cluster's configuration.
    moments: Vec<Change>,
    /// Each application with a time in which it hung, and how.
    pub(super) hangs: Vec<(String, Range<i64>, StallKind)>,
    usage: BTreeMap<BrokerId, Usage>,
    /// The seconds around disturbances, in order. Other seconds before `evicted_before` have lost
    /// their samples.
    disturbed: Vec<Range<i64>>,
    evicted_before: Option<i64>,
    /// The second in which the limit of samples was reached.
    full_since: Option<i64>,
    samples: usize,
    /// When the clients began to stop. Later observations are effects of the shutdown.
    closing_us: Option<i64>,
}

impl Signals {
    pub(super) fn fold(&mut self, timed: &TimedEvent) {
        match RunEvent::of(&timed.event) {
            Some(RunEvent::Evidence(evidence)) => self.report(evidence),
            _ => self.derive(timed),
        }
        let before = timed.time_us.div_euclid(SECOND_US) - OPEN_SECONDS as i64;
        if before >= self.evicted_before.unwrap_or(0) + OPEN_SECONDS as i64 {
            self.evict_before(before);
        }
    }

    fn report(
        &mut self,
        Evidence {
            source,
            second,
            observations,
        }: &Evidence,
    ) {
        for Observation {
            signal,
            node,
            count,
            max_us,
            text,
        } in observations
        {
            let (client, node, reporter) = match source {
                Source::Client(name) => (Some(name.as_str()), *node, Reporter::Client),
                Source::Wire(name) => (Some(name.as_str()), *node, Reporter::Wire),
                Source::Node(node) => (None, Some(*node), Reporter::Client),
            };
            let text: &str = text;
            let (what, count, text) = match signal {
                Signal::Responses { api } => (What::Responses(*api), *count, text),
                Signal::Waiting { api } => (What::Responses(*api), 0, text),
                Signal::Unanswered { api, by_client } => (
                    What::Unanswered {
                        api: *api,
                        by_client: *by_client,
                    },
                    *count,
                    text,
                ),
                Signal::Error { api, code } => (What::Error(*code, *api), *count, text),
                Signal::InjectedError { api, code } => {
                    (What::Error(*code, Some(*api)), *count, text)
                }
                Signal::Throttled { api } => (What::Throttled(*api), *count, text),
                Signal::Failed { stage } => (What::Failed(*stage), *count, text),
                Signal::BufferFull => (What::BufferFull, *count, text),
                Signal::Refetched => (What::Refetched, *count, text),
                Signal::MemberJoined { member } => (What::MemberJoined, *count, member.as_str()),
                Signal::MemberLeft { member } => (What::MemberLeft, *count, member.as_str()),
                Signal::Logged { kind } => (What::Logged(kind.clone()), *count, text),
            };
            let is_injected = matches!(signal, Signal::InjectedError { .. });
            self.add(
                client,
                Key {
                    what,
                    node,
                    reporter,
                    is_injected,
                },
                Sample {
                    second: *second,
                    count,
                    max_us: *max_us,
                },
                text,
            );
        }
    }

    /// `client` is `None` for an observation of a node.
    fn add(&mut self, client: Option<&str>, mut key: Key, new: Sample, text: &str) {
        if self.samples >= SAMPLES_MAX {
            self.full_since.get_or_insert(new.second);
        }
        if self.full_since.is_some() {
            return;
        }
        if key.what.is_problem() || matches!(key.what, What::Logged(_)) {
            self.keep_around(new.second);
        }
        key.node = key.node.filter(|node| node.0 >= 0);
        let observed = match client {
            Some(name) if self.clients.contains_key(name) => self.clients.get_mut(name),
            Some(name) => Some(self.clients.entry(name.to_owned()).or_default()),
            None => Some(&mut self.nodes),
        };
        let has_room =
            |observed: &&mut Observed| observed.len() < SERIES_MAX || observed.contains_key(&key);
        let Some(observed) = observed.filter(has_room) else {
            return;
        };
        let is_membership = key.what.is_membership();
        let series = observed.entry(key).or_default();
        let is_after_break = series
            .within(&(new.second - BREAK_SECONDS..new.second + 1))
            .is_empty();
        if !text.is_empty() && (is_after_break || is_membership || series.texts.is_empty()) {
            let texts = series.texts.entry(new.second).or_default();
            if texts.len() < MEMBER_IDS_MAX {
                texts.push(chaos_recording::evidence::one_line(text).into());
            }
        }
        match series
            .samples
            .binary_search_by_key(&new.second, |sample| sample.second)
        {
            Ok(at) => {
                let sample = &mut series.samples[at];
                sample.count = sample.count.saturating_add(new.count);
                sample.max_us = sample.max_us.max(new.max_us);
            }
            Err(at) => {
                series.samples.insert(at, new);
                self.samples += 1;
            }
        }
    }

    fn keep_around(&mut self, second: i64) {
        let around = second - KEPT_AROUND..second + KEPT_AROUND;
        match self
            .disturbed
            .last_mut()
            .filter(|last| last.end >= around.start)
        {
            Some(last) => last.end = last.end.max(around.end),
            None => self.disturbed.push(around),
        }
    }

    /// Drops old samples that are not near a disturbance, so that a quiet run of any length needs
    /// the same memory.
    fn evict_before(&mut self, before: i64) {
        self.evicted_before = Some(before);
        let disturbed = &self.disturbed;
        let is_kept = |second: i64| second >= before || is_within(disturbed, second);
        self.samples = 0;
        for observed in self.clients.values_mut().chain([&mut self.nodes]) {
            observed.retain(|_, series| {
                series.samples.retain(|sample| is_kept(sample.second));
                let last_text = series.texts.last_key_value().map(|(second, _)| *second);
                series
                    .texts
                    .retain(|second, _| is_kept(*second) || Some(*second) == last_text);
                self.samples += series.samples.len();
                !series.samples.is_empty()
            });
        }
    }

    /// Whether all samples of a second were kept. Only then does a missing sample mean that nothing
    /// was observed.
    fn is_complete(&self, second: i64) -> bool {
        let is_kept = self.evicted_before.is_none_or(|before| second >= before)
            || is_within(&self.disturbed, second);
        is_kept && self.full_since.is_none_or(|since| second < since)
    }

    pub(super) fn clients(&self) -> impl Iterator<Item = &str> {
        self.clients.keys().map(String::as_str)
    }

    /// A client's series, each from its best reporter.
    fn best_series(&self, client: &str) -> Vec<(&Key, &Series)> {
        let Some(observed) = self.clients.get(client) else {
            return Vec::new();
        };
        let is_best = |key: &Key| {
            matches!(key.what, What::Logged(_))
                || !observed
                    .keys()
                    .any(|rival| rival.reporter > key.reporter && rival.what.is_like(&key.what))
        };
        observed.iter().filter(|(key, _)| is_best(key)).collect()
    }

    pub(super) fn is_throttled(&self, client: &str, during_us: &Range<i64>) -> bool {
        self.best_series(client).iter().any(|(key, series)| {
            matches!(key.what, What::Throttled(_))
                && !series.within(&seconds_of(during_us)).is_empty()
        })
    }

    /// Describes the most frequent error response or connection failure of any client, whether or
    /// not records failed.
    pub(super) fn most_frequent_error(&self, during_us: &Range<i64>) -> Option<String> {
        let describe = |client: &str, key: &Key, series: &Series| {
            let count = series
                .within(&seconds_of(during_us))
                .iter()
                .map(|sample| sample.count as usize)
                .reduce(usize::saturating_add)?;
            match key.what {
                What::Error(code, api) if !ErrorCode(code).is_routine(api) => Some((
                    count,
                    format!(
                        "`{client}` got {}",
                        counted(count, &format!("{} error", ErrorCode(code).name()))
                    ),
                )),
                What::Failed(_) => Some((
                    count,
                    format!(
                        "{} of `{client}` failed or ended",
                        counted(count, "connection")
                    ),
                )),
                _ => None,
            }
        };
        let client_errors = |client| {
            self.best_series(client)
                .into_iter()
                .filter_map(move |(key, series)| describe(client, key, series))
        };
        self.clients()
            .flat_map(client_errors)
            .max()
            .map(|(_, text)| text)
    }

    /// The kinds of errors that a client logged during the load, and of warnings that the warm-up
    /// did not have; the most frequent first.
    pub(super) fn new_log_lines(&self, client: &str) -> Vec<LogLines> {
        let load = 0..self
            .closing_us
            .map_or(i64::MAX, |closing_us| closing_us.div_euclid(SECOND_US));
        let lines = |(key, series): (&Key, &Series)| {
            let What::Logged(kind) = &key.what else {
                return None;
            };
            let samples = series.within(&load);
            let first = samples.first()?.second;
            let last = samples.last()?.second;
            let is_error = log::is_error(series.text_at(first));
            // Without a level, a line of the warm-up can be a mere status report, such as
            // `failed=0`.
            let has_error_level = is_error && log::level(series.text_at(first)).is_some();
            (has_error_level || series.samples[0].second >= 0).then(|| LogLines {
                count: samples.iter().map(|sample| sample.count).sum(),
                start_ms: first * 1_000,
                end_ms: (last + 1) * 1_000,
                message: log::message(series.text_at(first)),
                is_error,
                kinds: vec![kind.clone()],
            })
        };
        let mut kinds = Vec::from_iter(self.best_series(client).into_iter().filter_map(lines));
        // Lines of different kinds can have one message.
        kinds.order_by_key(|lines| (lines.message.clone(), lines.start_ms));
        kinds.dedup_by(|next, first| {
            let is_same = (&next.message, next.is_error) == (&first.message, first.is_error);
            if is_same {
                first.count += next.count;
                first.kinds.append(&mut next.kinds);
                first.end_ms = first.end_ms.max(next.end_ms);
            }
            is_same
        });
        kinds.order_by_key(|lines| (std::cmp::Reverse(lines.count), lines.start_ms));
        kinds
    }

    /// The first second after this one in which any client had a response of one of these APIs, and
    /// no error in one.
    pub(crate) fn first_served(&self, is_api: impl Fn(i16) -> bool, after: i64) -> Option<i64> {
        let mut seconds = Vec::new();
        for observed in self.clients.values() {
            for (key, series) in observed {
                let What::Responses(Some(api)) = key.what else {
                    continue;
                };
                if !is_api(api) {
                    continue;
                }
                let has_failed = |second: i64| {
                    observed.iter().any(|(other, errors)| {
                        matches!(other.what, What::Error(_, of_api) if of_api == Some(api))
                            && errors.at(second).is_some()
                    })
                };
                let mut later = series.within(&(after + 1..i64::MAX)).iter();
                let served = later.find(|sample| sample.count > 0 && !has_failed(sample.second));
                seconds.extend(served.map(|sample| sample.second));
            }
        }
        seconds.into_iter().min()
    }

    /// The first second after this one in which a coordinator reported a change of this client's
    /// group.
    pub(crate) fn first_group_change(&self, client: &str, after: i64) -> Option<i64> {
        let observed = self.clients.get(client)?.iter();
        let changes = observed.filter(|(key, _)| key.what.is_membership());
        let firsts =
            changes.filter_map(|(_, series)| series.within(&(after + 1..i64::MAX)).first());
        firsts.map(|sample| sample.second).min()
    }

    /// Whether a client asked for a producer ID, or got an error that only an idempotent producer
    /// can get.
    pub(super) fn shows_producer_id(&self, client: &str) -> bool {
        self.best_series(client)
            .iter()
            .any(|(key, _)| match key.what {
                What::Responses(api) => api == Some(ApiKey::InitProducerId as i16),
                What::Error(code, _) => ["SEQUENCE_NUMBER", "PRODUCER_ID", "PRODUCER_EPOCH"]
                    .iter()
                    .any(|end| ErrorCode(code).name().ends_with(end)),
                _ => false,
            })
    }

    /// The median CPU usage of a node, or of each one, in cores.
    pub(super) fn cores_used(
        &self,
        node: Option<BrokerId>,
        during_us: &Range<i64>,
    ) -> Vec<(BrokerId, f64)> {
        let seconds = seconds_of(during_us);
        let cpu_series = self.nodes.iter().filter(|(key, _)| {
            key.what == What::Cpu && node.is_none_or(|node| key.node == Some(node))
        });
        let median = |(key, series): (&Key, &Series)| {
            let mut values =
                Vec::from_iter(series.within(&seconds).iter().map(|sample| sample.max_us));
            values.sort_unstable();
            Some((
                key.node?,
                *values.get(values.len() / 2)? as f64 / SECOND_US as f64,
            ))
        };
        cpu_series.filter_map(median).collect()
    }
}

/// The code of a record's error, if a broker can have returned it. librdkafka's own codes are below
/// -1, and the Java client gives a local exception, such as a failed TLS handshake, the code of its
/// superclass.
pub(super) fn broker_code(kind: &str, code: Option<i16>) -> Option<i16> {
    code.filter(|code| {
        *code >= -1
            && *code != 0
            && (!kind.ends_with("Exception") || ErrorCode(*code).exception_class() == kind)
    })
}

fn is_within(sorted: &[Range<i64>], second: i64) -> bool {
    sorted
        .get(sorted.partition_point(|range| range.end <= second))
        .is_some_and(|range| range.start <= second)
}

/// The seconds that overlap an interval.
fn seconds_of(during_us: &Range<i64>) -> Range<i64> {
    during_us.start.div_euclid(SECOND_US)..(during_us.end - 1).div_euclid(SECOND_US) + 1
}
