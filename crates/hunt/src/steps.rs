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
    #[display("every broker's name gets a new address")]
    DnsMove,
    #[display("the connections close and lookups fail for 4s")]
    DnsFailure,
    #[display("the connections close and each name has a dead address first for 4s")]
    DnsDeadFirst,
    #[display("the connections close and every login fails for 4s")]
    AuthFailure,
    #[display("the connections close and the certificate is renewed")]
    NewCertificate,
    /// With the API.
    #[display("every {_0} response is 1s late, for 6s")]
    SlowBroker(String),
}

/// The lifetime of SASL sessions in [`StepFault::SessionExpiry`].
pub(super) const SESSION: Duration = Duration::from_secs(4);

/// The seconds of a trial around a fault's steps.
#[derive(Clone, Copy, Debug)]
pub(super) struct Timing {
    pub(super) before: u64,
    pub(super) during: u64,
    pub(super) after: u64,
}

impl StepFault {
    pub(super) fn label(&self) -> &'static str {
        match self {
            Self::RecreateTopic(_) => "recreated topic",
            Self::Retention(_) => "retention",
            Self::RepeatedOutage => "repeated outage",
            Self::Quota => "quota",
            Self::SlowJoin => "slow join",
            Self::SessionExpiry => "session expiry",
            Self::DnsMove => "new address",
            Self::DnsFailure => "DNS failure",
            Self::DnsDeadFirst => "dead address first",
            Self::AuthFailure => "login failure",
            Self::NewCertificate => "new certificate",
            Self::SlowBroker(_) => "slow broker",
        }
    }

    /// It can use up the retries of a correct client.
    pub(super) fn can_exhaust_retries(&self) -> bool {
        matches!(
            self,
            Self::RepeatedOutage
                | Self::DnsMove
                | Self::DnsFailure
                | Self::DnsDeadFirst
                | Self::AuthFailure
        )
    }

    pub(super) fn timing(&self) -> Timing {
        let [before, during, after] = match self {
            // A consumer has seconds to notice the new topic, before that grows past its old
            // position.
            Self::RecreateTopic(_) => [6, 1, 10],
            Self::Retention(_) => [2, 4, 4],
            // The check for leaks compares with the time before the first outage.
            Self::RepeatedOutage => [6, 16, 6],
            Self::Quota | Self::DnsFailure | Self::DnsDeadFirst | Self::AuthFailure => [2, 4, 2],
            Self::DnsMove | Self::NewCertificate => [2, 0, 3],
            Self::SlowBroker(_) => [2, 6, 2],
            // Enough heartbeats to tell a loop of rebalances from a group that settles.
            Self::SlowJoin => [2, 24, 2],
            Self::SessionExpiry => [2, 0, 12],
        };
        Timing {
            before,
            during,
            after,
        }
    }

    pub(super) fn tables(&self) -> String {
        let protocol = |fault: &str, keys: &str| {
            vec![(0, format!(r#"protocol = {{ fault = "{fault}"{keys} }}"#))]
        };
        let steps = match self {
            Self::RecreateTopic(topic) => vec![(
                0,
                format!("recreate-topic = {{ topic = {} }}", quoted(topic)),
            )],
            Self::Retention(topic) => vec![
                (0, r#"pause = { member = "app/0" }"#.to_owned()),
                (
                    2,
                    format!("delete-records = {{ topic = {} }}", quoted(topic)),
                ),
                (4, r#"unpause = { member = "app/0" }"#.to_owned()),
            ],
            Self::RepeatedOutage => {
                let outage = r#"protocol = { fault = "reset", for = "4s" }"#;
                [0, 6, 12].map(|second| (second, outage.to_owned())).into()
            }
            Self::Quota => protocol("throttle", r#", delay = "1s", for = "4s""#),
            Self::DnsMove => protocol("dns-move", ""),
            Self::DnsFailure => protocol("dns-failure", r#", for = "4s""#),
            Self::DnsDeadFirst => protocol("dns-dead-first", r#", for = "4s""#),
            Self::AuthFailure => protocol("auth-failure", r#", for = "4s""#),
            Self::NewCertificate => protocol("new-certificate", ""),
            Self::SlowBroker(api) => protocol(
                "delay",
                &format!(r#", api = "{api}", delay = "1s", for = "6s""#),
            ),
            Self::SlowJoin => vec![
                (0, r#"scale = { group = "app", to = 2 }"#.to_owned()),
                (
                    0,
                    r#"protocol = { fault = "delay", api = "FindCoordinator", delay = "300ms" }"#
                        .to_owned(),
                ),
                (24, r#"scale = { group = "app", to = 1 }"#.to_owned()),
            ],
            // It is a setting of the application's proxy.
            Self::SessionExpiry => Vec::new(),
        };
        steps
            .iter()
            .map(|(second, action)| step_table(*second, action))
            .collect()
    }
}

pub(super) fn quoted(text: &str) -> toml::Value {
    text.into()
}

pub(super) fn step_table(second: u64, action: &str) -> String {
    format!("\n[[step]]\nat = \"{second}s\"\n{action}\n")
}
