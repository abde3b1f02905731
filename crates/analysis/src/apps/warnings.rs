//! Warnings that limit the conclusions about applications.

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::ApiKey;

use super::model::App;
use crate::Analysis;
use chaos_app_tracker::checkers;
use chaos_common::clock::SECOND_US;
use chaos_common::digits::{counted, grouped, seconds};
use chaos_common::ids::GroupProtocol;
use chaos_kafka::wire::error::ErrorCode;

/// An application creates a producer for each request if it has got this many producer IDs, and
/// sent at most so many Produce requests for each.
const MANY_PRODUCERS: u64 = 20;
const REQUESTS_PER_PRODUCER: u64 = 10;

impl Analysis {
    pub(crate) fn app_warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for app @ App { name, counts, .. } in self.apps.iter() {
            warnings.extend(proxy_warnings(app));
            if !app.is_process() {
                continue;
            }
            warnings.extend(self.namespace_warnings(app));
            warnings.extend(self.topic_warnings(app));
            if counts.sent_without_acks > 0 {
                warnings.push(format!(
                    "`{name}` sent {} records with acks=0, so its outages are unknown",
                    grouped(counts.sent_without_acks)
                ));
            }
            warnings.extend(app.replaced_group.iter().map(|(from, to)| {
                format!(
                    "`{name}` used the group ID {from:?} before a restart and {to:?} after it, so \
                     it did not continue from its own commits"
                )
            }));
            warnings.extend(rejections(app));
            warnings.extend(short_lived_producers(app));
            let failed = counts.responses_with(
                ApiKey::SaslAuthenticate,
                ResponseError::SaslAuthenticationFailed,
            );
            // The explanation of a stall has them already.
            if failed > 0 && self.apps.waits[name].stalls.is_empty() {
                warnings.push(format!(
                    "{} of `{name}` failed with SASL_AUTHENTICATION_FAILED",
                    counted(failed as usize, "login")
                ));
            }
            let protocol = app
                .work
                .as_ref()
                .and_then(|work| work.group.as_ref()?.protocol);
            if counts.fetched > 0
                && counts.commits + counts.failed_commits == 0
                && protocol.is_some_and(|protocol| protocol != GroupProtocol::Share)
            {
                warnings.push(format!(
                    "`{name}` never committed, so its progress is what it fetched; prefetching \
                     can hide a stall"
                ));
            }
            warnings.extend(
                self.faults_of(app)
                    .iter()
                    .flat_map(|faults| checkers::warnings(name, &app.processes, faults)),
            );
            warnings.extend(self.process_warnings(app));
            warnings.extend(
                app.audit
                    .not_audited
                    .iter()
                    .map(|why| format!("`{name}` was not audited: {why}")),
            );
        }
        warnings
    }

    fn topic_warnings(&self, app @ App { name, .. }: &App) -> Vec<String> {
        let mut warnings = Vec::new();
        // Otherwise the verdict names the topic. On an existing cluster, a crash must not hide
        // why the user's topic was missing.
        if (!app.topics.is_empty() && !app.lacks_topic())
            || (self.settings.existing().is_some() && app.has_crashed())
        {
            for topic in app.missing_topics() {
                let (topic, hint) = self.missing_topic(topic, "--create-topic");
                warnings.push(format!(
                    "`{name}` asked for the topic {topic:?}, which did not exist; {hint}"
                ));
            }
        }
        let unplanned = app
            .topics
            .iter()
            .filter(|topic| !self.layers.has_observed(topic) && !topic.as_str().starts_with("__"));
        warnings.extend(unplanned.take(3).map(|topic| {
            format!(
                "`{name}` uses the topic {:?}, which is not probed, so its causes are unknown",
                topic.as_str()
            )
        }));
        warnings
    }

    /// How its processes started and ended.
    fn process_warnings(&self, app @ App { name, .. }: &App) -> Vec<String> {
        let mut warnings = Vec::new();
        let first_step = self
            .steps
            .steps()
            .next()
            .map(|step| step.requested_us / SECOND_US);
        let killed = app
            .processes
            .kills
            .iter()
            .find(|kill| kill.is_at_end && kill.grace_us > 0);
        warnings.extend(killed.map(|kill| {
            let grace = seconds(kill.grace_us);
            format!(
                "`{name}/{}` did not exit within {grace} s of its stop signal at the end of \
                     the run, and was sent SIGKILL",
                kill.instance
            )
        }));
        let done = app
            .exits
            .iter()
            .filter(|exit| exit.what.exit.is_done() && !self.settings.may_be_job(name));
        warnings.extend(done.map(|exit| {
            format!(
                "`{name}/{}` exited by itself at {:.1} s, with code 0",
                exit.what.exit.instance,
                exit.at_ms as f64 / 1e3
            )
        }));
        if app
            .first_record_second()
            .zip(first_step)
            .is_some_and(|(second, step)| second > step)
            && app.seconds[0].second < 0
        {
            warnings.push(format!(
                "`{name}` had not read or written a record before the first step; lengthen \
                     the warm-up"
            ));
        }
        warnings
    }
}

/// What the proxy changed or could not record.
fn proxy_warnings(app @ App { name, counts, .. }: &App) -> Vec<String> {
    let mut warnings = Vec::new();
    warnings.extend(
        app.protocol_errors
            .iter()
            .map(|why| format!("the proxy closed a connection of `{name}`: {why}")),
    );
    if let Some(why) = &app.history_cut_off {
        warnings.push(format!(
            "the history of `{name}` is cut off because {why}; the results are complete, \
                     but `chaos report` cannot judge it again"
        ));
    }
    let used = app
        .capped_versions
        .iter()
        .filter(|capped| counts.requests.contains_key(&capped.api));
    warnings.extend(used.map(|api| {
        format!(
            "the proxy offered `{name}` {} up to version {}, not {}",
            api.api, api.offered_version, api.broker_version
        )
    }));
    warnings
}

/// Fatal errors whose records are not counted: they were sent again, belong to a transaction, or
/// are not identified in the history.
fn rejections(app @ App { name, counts, .. }: &App) -> Option<String> {
    // An idempotent producer handles these by itself.
    const OF_SEQUENCES: [ErrorCode; 3] = [
        ErrorCode::DUPLICATE_SEQUENCE_NUMBER,
        ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
        ErrorCode::UNKNOWN_PRODUCER_ID,
    ];
    if app.is_verifiable() {
        return None;
    }
    let errors = counts
        .errors
        .iter()
        .filter(|(error, _)| error.is_from(ApiKey::Produce))
        .filter_map(|(error, requests)| Some((error.code?, *requests)));
    let is_counted = |code: ErrorCode| {
        app.rejected_records
            .iter()
            .any(|record| record.error == code.name())
    };
    let rejected = errors.filter(|(code, _)| {
        !code.is_retriable() && !OF_SEQUENCES.contains(code) && !is_counted(*code)
    });
    let (code, requests) = rejected.max_by_key(|(_, requests)| *requests)?;
    let requests = counted(requests as usize, "Produce request");
    let error = code.name();
    Some(format!(
        "{requests} of `{name}` failed with {error}, which is not retriable; the rejected records \
         are missing unless it sent them again"
    ))
}

/// A new producer has its own connections, unlike one that only resets its ID. Frameworks use new
/// transactional producers by design.
fn short_lived_producers(app @ App { name, counts, .. }: &App) -> Option<String> {
    let requests = |api| counts.requests.get(api).copied().unwrap_or(0);
    let failed: u64 = counts
        .errors
        .iter()
        .filter(|(error, _)| error.is_from(ApiKey::InitProducerId))
        .map(|(_, count)| count)
        .sum();
    let ids = requests("InitProducerId").saturating_sub(failed);
    let ordinary_connections = counts.connections.saturating_sub(counts.lost_connections);
    let is_churn = ids.min(ordinary_connections) >= MANY_PRODUCERS
        && requests("Produce") <= REQUESTS_PER_PRODUCER * ids;
    (is_churn && app.transactional_ids.is_empty()).then(|| {
        format!(
            "`{name}` requested {} producer IDs and opened {} connections for {}; the brokers \
             keep each ID for producer.id.expiration.ms",
            grouped(ids),
            grouped(counts.connections),
            counted(counts.acknowledged as usize, "record")
        )
    })
}
