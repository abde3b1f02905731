//! An application's last failure and what followed it on the wire, and the instances that only ever
//! failed.

use super::model::App;
use chaos_app_tracker::checkers::silent_member::BACKOFF_MAX;
use chaos_app_tracker::loops::by_instance;
use chaos_common::digits::seconds;
use chaos_recording::apps::{ApiError, AppSecond, Failure, LastFailure};
use chaos_recording::evidence::Stage;

/// `its last failure was a login to broker 1 at 9.1 s`, for an observation that ended at `now_us`.
pub(super) fn describe(
    LastFailure {
        failure,
        node,
        ago_us,
        ..
    }: &LastFailure,
    now_us: i64,
) -> String {
    let what = match failure {
        Failure::Response { api, error } => {
            format!("{error} in the {api} response of broker {node}")
        }
        Failure::Connection { stage } => match stage {
            Stage::Lookup => format!("a lookup of the name of broker {node}"),
            Stage::Connect => format!("an attempt to connect to broker {node}"),
            Stage::Tls => format!("a TLS handshake with broker {node}"),
            Stage::Login => format!("a login to broker {node}"),
            Stage::Established => format!("the loss of a connection to broker {node}"),
            Stage::Timeout => format!("a request to broker {node} that it gave up"),
        },
    };
    format!(
        "its last failure was {what} at {} s",
        seconds(now_us - ago_us)
    )
}

/// `None` unless the wire shows that it stopped trying.
pub(super) fn gave_up(last: &LastFailure, now_us: i64) -> Option<String> {
    let silent_us = last
        .silent_us
        .filter(|us| *us > BACKOFF_MAX.as_micros() as i64)?;
    let failure = describe(last, now_us);
    let since = seconds(now_us - silent_us);
    let length = seconds(silent_us);
    Some(format!(
        "{failure}; after {since} s, no request or connection attempt followed for {length} s"
    ))
}

impl App {
    /// Each instance that never read or wrote a record while others did, with its most frequent
    /// error. One without errors is only idle.
    pub(crate) fn never_served(&self) -> Vec<(u32, &ApiError)> {
        let instances = by_instance(&self.seconds);
        let is_unserved = |seconds: &[&AppSecond]| {
            seconds
                .iter()
                .all(|second| second.counts.served + second.counts.sent_without_acks == 0)
        };
        let has_served =
            self.is_process() && !instances.values().all(|seconds| is_unserved(seconds));
        let unserved = instances
            .into_iter()
            .filter(|(_, seconds)| has_served && is_unserved(seconds));
        unserved
            .filter_map(|(instance, seconds)| {
                let errors = seconds.into_iter().flat_map(|second| &second.counts.errors);
                let errors =
                    errors.filter(|(error, _)| !error.is_routine() && !error.is_retriable());
                Some((instance, errors.max_by_key(|(_, count)| **count)?.0))
            })
            .collect()
    }
}
