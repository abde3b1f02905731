//! The faults of a hunt that are longer than a request. Most are sequences of `[[step]]`s.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The names are an interface: `hunt.json` holds them in `rules`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
#[serde(rename_all = "snake_case")]
pub(crate) enum StepFault {
    #[display("{_0} is deleted and created again")]
    RecreateTopic(String),
    #[display("the oldest unread records of {_0} are deleted while the process is paused")]
    Retention(String),
    #[display("every connection is reset for 4s, three times")]
    RepeatedOutage,
    #[display("a quota throttles every request by 1s, for 4s")]
    Quota,
    /// Without any latency, a member that leaves its group is back before the others have noticed.
    #[display("another instance joins while FindCoordinator takes 300ms")]
    SlowJoin,
    #[display("every SASL session expires after 4s")]
    SessionExpiry,
}

/// The lifetime of SASL sessions in [`StepFault::SessionExpiry`].
pub(super) const SESSION: Duration = Duration::from_secs(4);

impl StepFault {
    pub(super) fn label(&self) -> &'static str {
        match self {
            Self::RecreateTopic(_) => "recreated topic",
            Self::Retention(_) => "retention",
            Self::RepeatedOutage => "repeated outage",
            Self::Quota => "quota",
            Self::SlowJoin => "slow join",
            Self::SessionExpiry => "session expiry",
        }
    }

    /// The seconds before the steps, of the steps, and after them.
    pub(super) fn seconds(&self) -> [u64; 3] {
        match self {
            // A consumer has seconds to notice the new topic, before that grows past its old position.
            Self::RecreateTopic(_) => [6, 1, 10],
            Self::Retention(_) => [2, 4, 4],
            // The check for leaks compares with the time before the first outage.
            Self::RepeatedOutage => [6, 16, 6],
            Self::Quota => [2, 4, 2],
            // Enough heartbeats to tell a loop of rebalances from a group that settles.
            Self::SlowJoin => [2, 24, 2],
            Self::SessionExpiry => [2, 0, 12],
        }
    }

    pub(super) fn tables(&self) -> String {
        let steps = match self {
            Self::RecreateTopic(topic) => vec![(0, format!("recreate-topic = {{ topic = {} }}", quoted(topic)))],
            Self::Retention(topic) => vec![
                (0, r#"pause = { member = "app/0" }"#.to_owned()),
                (2, format!("delete-records = {{ topic = {} }}", quoted(topic))),
                (4, r#"unpause = { member = "app/0" }"#.to_owned()),
            ],
            Self::RepeatedOutage => {
                let outage = r#"protocol = { fault = "reset", for = "4s" }"#;
                [0, 6, 12].map(|second| (second, outage.to_owned())).into()
            }
            Self::Quota => vec![(0, r#"protocol = { fault = "throttle", delay = "1s", for = "4s" }"#.to_owned())],
            Self::SlowJoin => vec![
                (0, r#"scale = { group = "app", to = 2 }"#.to_owned()),
                (0, r#"protocol = { fault = "delay", api = "FindCoordinator", delay = "300ms" }"#.to_owned()),
                (24, r#"scale = { group = "app", to = 1 }"#.to_owned()),
            ],
            // It is a setting of the application's proxy.
            Self::SessionExpiry => Vec::new(),
        };
        steps.iter().map(|(second, action)| step_table(*second, action)).collect()
    }
}

pub(super) fn quoted(text: &str) -> toml::Value {
    text.into()
}

pub(super) fn step_table(second: u64, action: &str) -> String {
    format!("\n[[step]]\nat = \"{second}s\"\n{action}\n")
}
