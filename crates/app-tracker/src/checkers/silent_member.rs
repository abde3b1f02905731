//! A member of a group keeps sending heartbeats, also without partitions. One that has stopped
//! stalls nothing once the others have taken over, so only its own silence shows it.

use std::time::Duration;

use kafka_protocol::messages::ApiKey;

use crate::timing::{REQUEST_TIMEOUT, RESOLUTION, SESSION_TIMEOUT};
use crate::{Ending, Tracker};
use chaos_common::clock::Moment;
use chaos_kafka::wire::names::api_name;
use chaos_recording::apps::LastActivity;

/// A shorter silence can be the backoff before the next attempt.
pub const BACKOFF_MAX: Duration = Duration::from_secs(10);
/// To find its coordinator and join, after its longest timeout.
const REJOIN_TIME: Duration = Duration::from_secs(5);

const MEMBER_APIS: [i16; 6] = [
    ApiKey::JoinGroup as i16,
    ApiKey::SyncGroup as i16,
    ApiKey::Heartbeat as i16,
    ApiKey::ConsumerGroupHeartbeat as i16,
    SHARE_GROUP_HEARTBEAT,
    STREAMS_GROUP_HEARTBEAT,
];
const SHARE_GROUP_HEARTBEAT: i16 = 76;
const STREAMS_GROUP_HEARTBEAT: i16 = 88;

/// The other requests of a consumer that works or tries to. A client can refresh its metadata and
/// send its metrics without one.
const CONSUMER_APIS: [i16; 5] = [
    ApiKey::Fetch as i16,
    ApiKey::ShareFetch as i16,
    ApiKey::OffsetCommit as i16,
    ApiKey::FindCoordinator as i16,
    ApiKey::LeaveGroup as i16,
];

/// The time in which a former member has had no exchange as a consumer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Silence {
    pub for_us: i64,
    /// It began when the member left its group.
    pub has_left: bool,
    session: Duration,
}

/// Whether the process has been a member of a group.
pub fn is_member(activity: &LastActivity) -> bool {
    let mut responses = activity.responses.iter();
    responses.any(|response| is_member_api(&response.api))
}

pub fn is_member_api(name: &str) -> bool {
    is_one_of(name, &MEMBER_APIS)
}

fn is_one_of(name: &str, apis: &[i16]) -> bool {
    apis.iter().any(|api| api_name(*api) == name)
}

impl Silence {
    /// `None` if the process never was a member, or waits for a response. `session` is the timeout
    /// of its group, if the wire shows one.
    pub fn of_member(activity: &LastActivity, session: Option<Duration>) -> Option<Self> {
        let is_of_consumer = |api: &String| is_member_api(api) || is_one_of(api, &CONSUMER_APIS);
        if !is_member(activity) || activity.waiting.iter().any(is_of_consumer) {
            return None;
        }
        let responses = activity.responses.iter();
        let of_consumer = responses.filter(|response| is_of_consumer(&response.api));
        let for_us = of_consumer.map(|response| response.ago_us).min()?;
        let left_ago_us = activity.left_ago_us.unwrap_or(i64::MAX);
        Some(Self {
            for_us,
            has_left: left_ago_us <= for_us + RESOLUTION.as_micros() as i64,
            session: session.unwrap_or(SESSION_TIMEOUT),
        })
    }

    fn length(self) -> Duration {
        Duration::from_micros(self.for_us.unsigned_abs())
    }

    /// Whether it is no member any more, and has had the time to join again.
    pub fn is_stop(self) -> bool {
        self.length() > BACKOFF_MAX && (self.has_left || self.length() > self.session)
    }

    /// The time within which a correct client joins again.
    fn allowance(self) -> Duration {
        let timeout = if self.has_left {
            REQUEST_TIMEOUT
        } else {
            REQUEST_TIMEOUT.max(self.session)
        };
        timeout + REJOIN_TIME
    }

    pub fn is_hang(self) -> bool {
        self.length() >= self.allowance()
    }
}

/// The run goes on until a silent member joins again, or has had its allowance.
pub(super) fn awaited_until(tracker: &Tracker, now: Moment, ending: Ending) -> Option<Moment> {
    if tracker.settings.is_job || tracker.running().count() < 2 {
        return None;
    }
    let session = tracker.groups.session_timeout();
    let activities = tracker
        .running()
        .map(|instance| tracker.last_activity(now, instance));
    let silences = activities.filter_map(|activity| Silence::of_member(&activity, session));
    let undecided = silences.filter(|silence| {
        (silence.has_left || silence.length() > BACKOFF_MAX) && !silence.is_hang()
    });
    let left = undecided.map(|silence| silence.allowance().saturating_sub(silence.length()));
    let until = (now + left.max()?).min(ending.planned + tracker.settings.grace);
    (until > now).then_some(until)
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_common::clock::SECOND_US;
    use chaos_recording::apps::Response;

    const SESSION: Option<Duration> = Some(Duration::from_secs(45));

    /// The APIs of its last responses, with their ages in seconds.
    fn activity(responses: &[(&str, i64)]) -> LastActivity {
        let response = |(api, seconds): &(&str, i64)| Response {
            api: (*api).to_owned(),
            error: None,
            ago_us: seconds * SECOND_US,
        };
        LastActivity {
            responses: responses.iter().map(response).collect(),
            ..LastActivity::default()
        }
    }

    fn stop_and_hang(activity: &LastActivity) -> Option<(bool, bool)> {
        Silence::of_member(activity, SESSION).map(|silence| (silence.is_stop(), silence.is_hang()))
    }

    #[test]
    fn a_member_has_stopped_after_its_session_and_hangs_after_the_time_to_rejoin() {
        for (seconds, expected) in [
            (44, (false, false)),
            (46, (true, false)),
            (50, (true, true)),
        ] {
            // Its client goes on refreshing its metadata.
            let silent = activity(&[("Heartbeat", seconds), ("Metadata", 1)]);
            assert_eq!(stop_and_hang(&silent), Some(expected), "{seconds} s");
        }
    }

    #[test]
    fn a_member_without_partitions_is_not_silent() {
        let spare = activity(&[("Fetch", 300), ("Heartbeat", 2)]);
        assert_eq!(stop_and_hang(&spare), Some((false, false)));
    }

    #[test]
    fn a_member_that_has_left_does_not_get_its_session() {
        let mut left = activity(&[("Heartbeat", 12), ("LeaveGroup", 11)]);
        left.left_ago_us = Some(11 * SECOND_US);
        assert_eq!(stop_and_hang(&left), Some((true, false)));
    }

    #[test]
    fn a_waiting_member_and_a_producer_have_no_silence() {
        let mut joining = activity(&[("Heartbeat", 100)]);
        joining.waiting.push("JoinGroup".to_owned());
        assert_eq!(stop_and_hang(&joining), None);
        assert_eq!(stop_and_hang(&activity(&[("Produce", 100)])), None);
    }
}
