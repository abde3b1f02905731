//! Applications as plain values. Field names and codes are an interface: `run.json` holds them in
//! `apps`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::ApiKey;
use serde::{Deserialize, Serialize};

pub use super::hang::AppHang;
use super::lives::ProcessLives;
use super::stops::InstanceStop;
use super::unsupported::UnsupportedRequest;
use crate::count::Count;
use crate::explanation::model::{Advice, LogLines};
use crate::findings::Verdict;
use crate::incident::outage::WholeOutages;
use crate::verdict::class::ReasonCode;
use chaos_app_tracker::bug::Bug;
use chaos_app_tracker::processes::ProcessFacts;
use chaos_app_tracker::timing::COMMIT_INTERVAL;
use chaos_causes::Cause;
use chaos_common::digits::counted;
use chaos_common::ids::{BrokerId, TopicName, TopicPartition};
use chaos_common::ordering::CollectTree;
use chaos_recording::apps::{
    AppAudit, AppKind, AppSecond, Capped, Client, ClientWork, Exchange, Exit, Firing, GroupUse,
    Point, Progress, QUOTED_LINES, Resumed, SkipReason, WireCounts,
};
use chaos_recording::effects::{AppTopics, FlowResult, upstream_of};
use chaos_recording::evidence::log;

/// An application that requests a missing topic in this many seconds needs it.
const TOPIC_REQUESTED_SECONDS: usize = 5;
/// A lag of fewer seconds of input is only records in flight.
const LAG_SECONDS: u64 = 2;

/// An application, or a group as observed on the wire.
#[derive(Clone, Debug, Default, Serialize)]
pub struct App {
    pub name: String,
    pub(crate) kind: AppKind,
    pub(crate) clients: BTreeSet<Client>,
    pub topics: BTreeSet<TopicName>,
    #[serde(flatten)]
    pub counts: WireCounts,
    /// The longest outage after the warm-up of any partition that it writes or reads.
    pub longest_outage_ms: i64,
    /// Failed records. The wire does not show when a client gives up, so this comes only from the
    /// application's output.
    pub failed: Option<u64>,
    /// The records that a broker rejected and that it never sent again, by error. These are lower
    /// bounds.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rejected_records: Vec<RejectedRecords>,
    #[serde(flatten)]
    pub audit: AppAudit,
    /// Those that its members received after the warm-up.
    #[serde(rename = "rebalances")]
    pub assignments: u64,
    /// The count of its consumer group. Runs of 0.1.0 have none.
    #[serde(skip)]
    pub rebalances: Option<u64>,
    pub(crate) longest_rebalance_ms: i64,
    /// All exits except those at the end of the run.
    pub exits: Vec<Timed<AppExit>>,
    pub resumed: Vec<Timed<Resumed>>,
    pub bugs: Vec<Bug>,
    /// The kinds of errors and new warnings that it logged during the load, the most frequent
    /// first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) logged: Vec<LogLines>,
    /// An upper bound for the share of its time in which it waited for a response other than that
    /// to a long poll.
    #[serde(skip)]
    pub(crate) waited_per_second: Option<f64>,
    pub incidents: Vec<AppImpact>,
    /// In a suite: whether each fault has tested it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) faults: BTreeMap<&'static str, Exposure>,
    pub capped_versions: BTreeSet<Capped>,
    /// Why the proxy closed connections.
    pub protocol_errors: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rules: Vec<RuleResult>,
    #[serde(skip)]
    pub trace: RuleTrace,
    /// `None` for a group.
    #[serde(flatten)]
    pub work: Option<AppWork>,
    /// Whether the recording has the events that [`AppWork`] is derived from.
    #[serde(skip)]
    pub tracks_progress: bool,
    /// Whether its events were derived from a history, and so include all kinds.
    #[serde(skip)]
    pub(crate) has_history: bool,
    /// Why its history ends before the run does.
    #[serde(skip)]
    pub(crate) history_cut_off: Option<String>,
    /// When Metadata responses showed it that a topic had grown, and to how many partitions.
    #[serde(skip)]
    pub(crate) partition_counts: Vec<Timed<(TopicName, u32)>>,
    #[serde(skip)]
    pub processes: ProcessFacts,
    #[serde(skip)]
    pub(crate) lives: ProcessLives,
    #[serde(skip)]
    pub(crate) stops: Vec<InstanceStop>,
    /// The clients that write, and those that read. Runs without a history have none.
    #[serde(skip)]
    pub(crate) client_work: BTreeSet<(ClientWork, Client)>,
    /// Offsets that it never fetched.
    #[serde(skip)]
    pub skips: Vec<Timed<Skip>>,
    /// From a write that was not acknowledged to a commit of offsets in spite of it, in
    /// milliseconds.
    #[serde(skip)]
    pub(crate) early_commits: Vec<Range<i64>>,
    #[serde(skip)]
    pub(crate) outages_ms: Vec<Range<i64>>,
    /// The fault `reject` has hit it.
    #[serde(skip)]
    pub(crate) was_rejected: bool,
    #[serde(skip)]
    pub(crate) has_lost_resolver: bool,
    /// The last reason why the proxy could not connect to a broker for it.
    #[serde(skip)]
    pub(crate) tls_failure: Option<Timed<(BrokerId, String)>>,
    /// The first API with records, and its version, that a broker may have served and the proxy
    /// could not decode.
    #[serde(skip)]
    pub(crate) not_decoded: Option<(String, i16)>,
    /// The first request of each API whose version a broker did not support.
    #[serde(skip)]
    pub(crate) unsupported: Vec<UnsupportedRequest>,
    /// The run ended before it was known whether the application hangs.
    #[serde(skip)]
    pub(crate) is_undecided: bool,
    #[serde(skip)]
    pub(crate) is_audited: bool,
    /// Why it is unknown whether it would have recovered by itself.
    #[serde(skip)]
    pub(crate) unseen_recoveries: Vec<String>,
    /// A hunt waits only briefly for a recovery, so it repeats such a trial.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub had_overloaded_machine: bool,
    /// Its group IDs before and after the first restart that changed them.
    #[serde(skip)]
    pub replaced_group: Option<(String, String)>,
    #[serde(skip)]
    pub(crate) has_joined_several_groups: bool,
    /// The first offset that it did not commit while it processed later records.
    #[serde(skip)]
    pub(crate) held_offset: Option<(TopicPartition, i64)>,
    #[serde(skip)]
    pub(crate) transactional_ids: BTreeSet<String>,
    /// Each with the end of its process.
    #[serde(skip)]
    pub(crate) open_transactions: Vec<Timed<OpenTransaction>>,
    /// The number of offsets that an open transaction hid from it at the end, and since when.
    #[serde(skip)]
    pub hidden: BTreeMap<TopicPartition, Timed<u64>>,
    /// When the end of the run sent it SIGTERM.
    #[serde(skip)]
    pub(crate) final_stop_ms: Option<i64>,
    /// The `acks` values in its Produce requests.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) acks: BTreeSet<i16>,
    #[serde(skip)]
    pub inputs: BTreeSet<TopicName>,
    /// The topics that it has written to. Runs without a history have none.
    #[serde(skip)]
    pub(crate) outputs: BTreeSet<TopicName>,
    #[serde(skip)]
    pub progress: Vec<Timed<Progress>>,
    /// The instances that had a process at the end of the load.
    #[serde(skip)]
    pub(crate) running: BTreeSet<u32>,
    /// Those of them whose process was neither paused nor being stopped.
    #[serde(skip)]
    pub(crate) active: BTreeSet<u32>,
    /// The instances that stopped writing after an error, and exited with 0.
    #[serde(skip)]
    pub(crate) given_up: BTreeSet<u32>,
    #[serde(skip)]
    pub(crate) unknown_topics: BTreeSet<TopicName>,
    /// The wire shows a failure shortly before a hang or during it, so its silence is not its own
    /// choice.
    #[serde(skip)]
    pub(crate) hangs_after_failure: bool,
    /// The failures after which an instance exited with 0, as a part of a sentence, with the time
    /// of the exit.
    #[serde(skip)]
    pub(crate) exit_failures: Vec<Timed<(u32, String)>>,
    #[serde(skip)]
    pub seconds: Vec<AppSecond>,
    #[serde(skip)]
    pub offsets: BTreeMap<TopicPartition, Vec<OffsetSample>>,
}

#[derive(Clone, Debug, Serialize)]
pub struct RejectedRecords {
    pub(crate) error: String,
    pub(crate) records: u64,
    pub(crate) message: String,
    #[serde(skip)]
    pub first_ms: i64,
}

#[derive(Clone, Debug)]
pub(crate) struct OpenTransaction {
    pub(crate) instance: u32,
    pub(crate) id: String,
    pub(crate) partitions: Vec<TopicPartition>,
}

#[derive(Clone, Debug)]
pub struct Skip {
    pub(crate) partition: TopicPartition,
    pub(crate) offsets: u64,
    /// The records among them.
    pub(crate) records: Count,
    /// The plan has deleted them, which is no loss.
    pub is_planned: bool,
    /// The offset from which it went on.
    pub(crate) to: i64,
    pub(crate) is_to_end: bool,
    pub(crate) is_reset: bool,
    pub(crate) reason: SkipReason,
}

#[derive(Clone, Debug, Serialize)]
pub struct RuleResult {
    pub name: String,
    pub description: String,
    pub fired: u64,
    /// Why its action on a process or on the cluster failed.
    pub failure: Option<String>,
}

#[derive(Clone, Debug, Default)]
pub struct RuleTrace {
    pub firings: Vec<Timed<Firing>>,
    /// When the application recovered after each firing.
    pub recoveries_ms: Vec<i64>,
    pub points: Vec<Point>,
    pub exchanges: Vec<Timed<Exchange>>,
}

/// Whether an application did its work.
#[derive(Clone, Debug, Serialize)]
pub struct AppWork {
    /// Based on its own checks and expectations, and on the checks that invalidate the whole run.
    pub verdict: Verdict,
    pub(crate) reasons: Vec<String>,
    pub reason_codes: Vec<ReasonCode>,
    /// This and `committed_lag` are measured at the end of the run: see [`Progress`].
    pub unread: Option<u64>,
    pub not_fetched: Option<u64>,
    pub not_committed: Option<u64>,
    pub(crate) committed_lag: Option<u64>,
    /// Acknowledged records of transactions that did not commit, and of those whose commit got no
    /// response. `None` without transactions.
    pub uncommitted: Option<u64>,
    pub commit_unknown: Option<u64>,
    /// How long the run was extended for this application.
    pub grace_ms: i64,
    pub group: Option<GroupUse>,
    pub stalls: Vec<AppHang>,
    pub(crate) commit_failures: Option<CommitFailures>,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct CommitFailures {
    pub(crate) start_ms: i64,
    pub(crate) duration_ms: i64,
    pub(crate) explanation: String,
    pub(crate) advice: Option<Advice>,
}

impl Default for AppWork {
    fn default() -> Self {
        Self {
            verdict: Verdict::Unknown,
            reasons: Vec::new(),
            reason_codes: Vec::new(),
            unread: None,
            not_fetched: None,
            not_committed: None,
            committed_lag: None,
            uncommitted: None,
            commit_unknown: None,
            grace_ms: 0,
            group: None,
            stalls: Vec::new(),
            commit_failures: None,
        }
    }
}

#[derive(Clone, Debug, Serialize)]
pub struct Timed<T> {
    pub at_ms: i64,
    #[serde(flatten)]
    pub what: T,
}

#[derive(Clone, Debug, Serialize)]
pub struct AppExit {
    #[serde(flatten)]
    pub exit: Exit,
    /// Of the exits that were followed by a restart, only the last one of a crash loop is a crash.
    pub is_crash: bool,
}

#[derive(Clone, Copy, Debug)]
pub struct OffsetSample {
    pub at_ms: i64,
    pub position: Option<i64>,
    pub committed: Option<i64>,
}

/// The impact of one incident on one application.
#[derive(Clone, Debug, Serialize)]
pub struct AppImpact {
    pub incident: u32,
    pub longest_outage_ms: i64,
    pub cause: Cause,
    pub stalled_pairs: u64,
    pub(crate) never_recovered: u64,
    /// Reported from this incident's start until the next one's.
    pub failed: Option<u64>,
    /// Whether it was being served shortly before the incident. If not, the absence of an outage
    /// proves nothing.
    pub is_active: bool,
    /// `None` if none of its outages spans several incidents.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) whole_outages: Option<WholeOutages>,
}

impl App {
    pub fn is_process(&self) -> bool {
        self.kind == AppKind::Process
    }

    pub(crate) fn group(&self) -> Option<&GroupUse> {
        self.work.as_ref()?.group.as_ref()
    }

    /// The failure of the proxy's TLS handshakes, if it has continued during a stall.
    pub(crate) fn tls_failure_in(&self, stall: &AppHang) -> Option<&(BrokerId, String)> {
        self.tls_failure
            .as_ref()
            .filter(|failure| failure.at_ms >= stall.start_ms)
            .map(|failure| &failure.what)
    }

    /// Whether its fetch position on a partition advanced in most of this time, and its committed
    /// offset did not.
    pub(crate) fn only_commits_waited(
        &self,
        partition: &TopicPartition,
        during_ms: &Range<i64>,
    ) -> bool {
        let samples = Vec::from_iter(
            self.offsets
                .get(partition)
                .into_iter()
                .flatten()
                .filter(|sample| during_ms.contains(&sample.at_ms)),
        );
        let fetching = samples.windows(2).filter(|pair| {
            pair[1].position > pair[0].position && pair[1].committed == pair[0].committed
        });
        self.counts.commits + self.counts.failed_commits > 0
            && 2_000 * fetching.count() as i64 > during_ms.end - during_ms.start
    }

    /// The offsets that it committed after this time.
    pub(crate) fn committed_after(&self, at_ms: i64) -> u64 {
        let of_partition = |samples: &Vec<OffsetSample>| {
            let before = samples
                .iter()
                .rfind(|sample| sample.at_ms <= at_ms)?
                .committed?;
            u64::try_from(samples.last()?.committed? - before).ok()
        };
        self.offsets.values().filter_map(of_partition).sum()
    }

    /// The audit finds only identical records, and a repeated output can differ, as in a timestamp.
    pub(super) fn leave_duplicates_to_flow(&mut self) {
        if self.audit.duplicated == Some(0)
            && self.audit.identical == Some(0)
            && !self.is_verifiable()
        {
            self.audit.duplicated = None;
        }
    }

    /// The records that it gave up on after an error or a lost connection.
    pub(crate) fn given_up_records(&self) -> u64 {
        let rejected = self
            .rejected_records
            .iter()
            .map(|rejected| rejected.records);
        rejected.sum::<u64>() + self.audit.never_written
    }

    pub(crate) fn describe_never_written(&self) -> Option<String> {
        let records = counted(self.audit.never_written as usize, "record");
        (self.audit.never_written > 0).then(|| {
            format!(
                "`{}` got no response for {records} that the topic does not have, and went on \
                 without a retry",
                self.name
            )
        })
    }

    /// The records that are in the log only because a request without an acknowledgement was
    /// written. It is a lower bound.
    pub(crate) fn stored_unknowingly(&self) -> u64 {
        match (self.audit.written_without_ack, self.audit.identical) {
            // The audit also counts those of aborted transactions.
            (Some(written), Some(copies)) if self.transactional_ids.is_empty() => {
                written.saturating_sub(copies + self.audit.reused_sequence)
            }
            _ => 0,
        }
    }

    /// What it passed over without fetching it, apart from what the plan had deleted. If it reports
    /// what it reads, its audit has the records that the log still had.
    pub(crate) fn harmful_skips(&self) -> impl Iterator<Item = &Skip> + Clone {
        self.skips.iter().map(|skip| &skip.what).filter(|skip| {
            !skip.is_planned && (skip.reason == SkipReason::Deleted || self.audit.skipped.is_none())
        })
    }

    /// It can also skip records that it has fetched.
    pub(crate) fn skipped_on_wire(&self) -> Count {
        self.harmful_skips().map(|skip| skip.records).sum()
    }

    /// The skipped records that a topic still has.
    pub(crate) fn skipped_in_log(&self, topic: &TopicName) -> u64 {
        let skips = self
            .harmful_skips()
            .filter(|skip| skip.partition.topic == *topic && skip.reason != SkipReason::Deleted);
        skips.map(|skip| skip.records.at_least).sum()
    }

    pub fn writes(&self) -> bool {
        self.counts.requests.contains_key("Produce") || self.is_verifiable()
    }

    pub fn reads(&self) -> bool {
        !self.progress.is_empty() || self.counts.requests.contains_key("Fetch")
    }

    /// Topics that it requested and that did not exist then or later.
    pub(crate) fn missing_topics(&self) -> impl Iterator<Item = &TopicName> {
        self.unknown_topics
            .iter()
            .filter(|topic| !self.topics.contains(*topic) && !self.inputs.contains(*topic))
    }

    /// Whether it needs a missing topic: it uses no other, or kept requesting it. A single request
    /// may be a check for an optional topic.
    pub(crate) fn lacks_topic(&self) -> bool {
        let requesting = self.seconds.iter().filter(|second| {
            second
                .counts
                .responses_with(ApiKey::Metadata, ResponseError::UnknownTopicOrPartition)
                > 0
        });
        let is_unused = self.topics.is_empty() && self.inputs.is_empty();
        self.missing_topics().next().is_some()
            && (is_unused || requesting.count() >= TOPIC_REQUESTED_SECONDS)
    }

    pub(crate) fn ends_without_process(&self) -> bool {
        self.is_process() && self.active.is_empty()
    }

    pub(crate) fn has_crashed(&self) -> bool {
        self.exits.iter().any(|exit| exit.what.is_crash)
    }

    pub fn is_in_crash_loop(&self) -> bool {
        self.exits
            .iter()
            .any(|exit| exit.what.is_crash && exit.what.exit.is_restarted)
    }

    /// The second in which it first read or wrote a record.
    pub fn first_record_second(&self) -> Option<i64> {
        self.seconds
            .iter()
            .find(|second| {
                second.counts.acknowledged + second.counts.fetched + second.counts.sent_without_acks
                    > 0
            })
            .map(|second| second.second)
    }

    pub fn restarts(&self) -> usize {
        self.exits
            .iter()
            .filter(|exit| exit.what.exit.is_restarted)
            .count()
    }

    /// Whether the instance that last handled the stalled work has crashed.
    pub(crate) fn crash_explains(&self, stall: &AppHang) -> bool {
        self.exits.iter().any(|exit| {
            exit.what.is_crash
                && stall
                    .instance
                    .is_none_or(|instance| instance == exit.what.exit.instance)
        })
    }

    pub fn stalls(&self) -> &[AppHang] {
        self.work.as_ref().map_or(&[], |work| &work.stalls)
    }

    /// Whether its lag stayed high at the end, and above anything in the first half of the run.
    pub fn is_falling_behind(&self) -> bool {
        let lag = |progress: &Timed<Progress>| {
            Some(progress.what.input?.saturating_sub(progress.what.done))
        };
        let (earlier, later) = self.progress.split_at(self.progress.len() / 2);
        // Lag rises and falls with each commit.
        let min_lag = later
            .iter()
            .rev()
            .take(COMMIT_INTERVAL.as_secs() as usize + 1)
            .filter_map(lag)
            .min()
            .unwrap_or(0);
        let per_second = later.last().and_then(|last| last.what.input).unwrap_or(0)
            / self.progress.len().max(1) as u64;
        self.stalls().is_empty()
            && !self.is_undecided
            && !self.is_in_crash_loop()
            && min_lag > LAG_SECONDS * per_second.max(1)
            && Some(min_lag) > earlier.iter().filter_map(lag).max()
    }

    /// Its records went through requests that the proxy could not decode.
    pub fn is_unmeasured(&self) -> bool {
        self.not_decoded.is_some()
    }

    /// A batch that is sent with `acks=0` can vanish without a trace, so the outages on the wire
    /// are only a lower bound.
    pub fn writes_without_acks(&self) -> bool {
        self.is_process() && self.counts.sent_without_acks > 0
    }

    /// The lost records that it reported as sent, and that no broker acknowledged.
    pub fn lost_without_ack(&self) -> Option<u64> {
        let (lost, found) = self.audit.lost.zip(self.audit.found)?;
        Some(lost.saturating_sub(self.counts.acknowledged.saturating_sub(found)))
    }

    pub fn is_verifiable(&self) -> bool {
        self.counts.reported_acknowledged + self.counts.reported_failed > 0
    }

    /// `librdkafka 2.6.0`, or the client ID of a client that does not name its software.
    pub fn software(&self) -> String {
        let named = self.clients.iter().filter_map(|client| {
            Some(format!(
                "{} {}",
                client.software.as_ref()?,
                client.version.as_ref()?
            ))
        });
        let mut names: BTreeSet<String> = named.collect_tree();
        if names.is_empty() {
            names.extend(
                self.clients
                    .iter()
                    .filter(|client| !client.client_id.is_empty())
                    .take(2)
                    .map(|client| format!("client ID `{}`", client.client_id)),
            );
        }
        Vec::from_iter(names)
            .join(", ")
            .replace(char::is_control, " ")
    }
}

/// The applications that answer for a flow. Of those that its result names, they are the ones that
/// feed its output, if any is seen to.
pub(crate) fn apps_of_flow<'a>(
    result: &'a FlowResult,
    all_apps: impl Iterator<Item = &'a App>,
) -> Vec<String> {
    let mut names = result.apps.clone();
    let Some(to) = &result.to else { return names };
    let topics = Vec::from_iter(all_apps.map(|app| AppTopics {
        name: &app.name,
        inputs: app.inputs.iter().collect_tree(),
        outputs: &app.outputs,
    }));
    let upstream = upstream_of(to, &topics);
    if names.iter().any(|name| upstream.contains(name.as_str())) {
        names.retain(|name| upstream.contains(name.as_str()));
    }
    names
}

impl AppExit {
    /// `exited with code 1: last line`.
    pub(crate) fn describe(&self, app: &str) -> String {
        let Exit {
            instance,
            code,
            last_output,
            logged_error,
            ..
        } = &self.exit;
        let how = code.map_or_else(
            || "ended without an exit code".to_owned(),
            |code| format!("exited with code {code}"),
        );
        let last = last_output[last_output.len().saturating_sub(QUOTED_LINES)..]
            .iter()
            .map(|line| log::message(line))
            .collect::<Vec<_>>()
            .join(" | ");
        let output = match logged_error {
            Some(error) => format!(
                "; the first of its last errors (apps/{app}-{instance}.log): {}",
                log::message(error)
            ),
            None if last.is_empty() => String::new(),
            None => format!("; its last output (apps/{app}-{instance}.log): {last}"),
        };
        format!("`{app}/{instance}` {how}{output}")
    }
}

/// The names are an interface: `run.json` and `scorecard.json` hold them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Exposure {
    DoesNotApply,
    NotTested,
    Tested,
}
