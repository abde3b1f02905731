//! The words for each reason of a stall, and for the durations and APIs that sentences mention.

use chaos_causes::{Observed, Reason, Why};
use chaos_common::digits::{counted, seconds};
use chaos_common::ids::AccessEvent::{self, *};
use chaos_common::ids::BrokerId;
use chaos_kafka::wire::error::ErrorCode;
use chaos_kafka::wire::names::api_name;
use chaos_recording::evidence::Stage;

/// A duration with its unit.
pub(crate) fn span(us: i64) -> String {
    if us.abs() < 1_000_000 {
        format!("{} ms", (us + 500).div_euclid(1_000))
    } else {
        format!("{} s", seconds(us))
    }
}

/// `Produce `, or nothing.
pub(crate) fn api_prefix(api: Option<i16>) -> String {
    api.map_or_else(String::new, |api| format!("{} ", api_name(api)))
}

/// The reason as a clause. `None` if it is blank.
pub(crate) fn clause(reason: Reason, group: &str) -> Option<String> {
    let group = chaos_recording::apps::owner_of(group);
    let broker = reason
        .node
        .map_or_else(|| "a replica".to_owned(), |node| format!("broker {node}"));
    Some(match reason.why {
        Why::Fenced => format!(
            "{broker} stayed in the ISR until its session expired and the controller fenced it"
        ),
        Why::NotFenced => format!("{broker} was down, but the controller had not fenced it"),
        Why::NoMajority => {
            "the controllers had no quorum, so no leader or ISR could change".to_owned()
        }
        Why::NoController => {
            "no controller was active, so no leader or ISR could change".to_owned()
        }
        Why::ControllerElection => {
            "no leader or ISR could change until a new controller was elected".to_owned()
        }
        Why::NoZooKeeper => {
            "ZooKeeper was unavailable, so no leader or ISR could change".to_owned()
        }
        Why::Electing => "the new controller had removed the failed leader but not yet elected \
                          another"
            .to_owned(),
        Why::NoLeader => format!("{broker} had gone down and no other in-sync replica could lead"),
        Why::Gone => "the partition had been deleted".to_owned(),
        Why::BelowMinIsr => {
            "fewer replicas were in sync than min.insync.replicas requires".to_owned()
        }
        Why::NotReplicated => {
            format!("the leader had appended records that {broker} had not replicated")
        }
        Why::RemovedFromIsr => format!("{broker} had fallen behind but was still in the ISR"),
        Why::LogDirectory => format!("a log directory of {broker} had failed"),
        Why::Unresponsive => format!("{broker} was running but took over a second to respond"),
        Why::Uncommitted => "the change was not yet committed to the metadata log".to_owned(),
        Why::StaleLeader => format!("{broker} had stale metadata and still acted as the leader"),
        Why::NotApplied => format!("{broker} had not applied the controller's change"),
        Why::NotRefreshed => format!("`{group}` had not refreshed its metadata"),
        Why::OneBootstrapAddress => {
            format!(
                "`{group}` used only one bootstrap address, that of {broker}, and resumed once \
                 that broker was back"
            )
        }
        Why::RefreshedOnTimeout => {
            format!("`{group}` kept using the former leader until a request timed out")
        }
        Why::Unanswered => {
            format!("`{group}` waited for metadata from {broker}, which did not respond")
        }
        Why::InFlight => {
            format!("earlier batches were still in flight to the former leader, {broker}")
        }
        Why::NotServing => format!("the new leader, {broker}, did not serve the partition yet"),
        Why::NotRouted => format!("`{group}` had not begun to send to the new leader, {broker}"),
        Why::Rejected(code) => format!("{broker} returned {}", ErrorCode(code)),
        Why::OutOfSequence => format!(
            "{broker} returned {}",
            ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER
        ),
        Why::TimedOut => {
            format!("`{group}` got no response from {broker} until its own request timeout expired")
        }
        Why::NotAppended => {
            format!("samples of the log on the leader, {broker}, showed no new record")
        }
        Why::ConnectionsFailed => {
            format!("connections of `{group}` to the leader, {broker}, failed or ended")
        }
        Why::SlowCommits => {
            "the leader committed records over a second after it had appended them".to_owned()
        }
        Why::Injected(Some(code)) => format!(
            "the proxy injected {} into the responses to `{group}`",
            ErrorCode(code).name()
        ),
        Why::Injected(None) => {
            format!("the proxy injected a protocol fault, and `{group}` had to wait or retry")
        }
        Why::Rebalancing => {
            format!("`{group}` had to rejoin its consumer group, and had no new assignment yet")
        }
        Why::ProcessDown => {
            format!("the instance of `{group}` that read it was down, and no other had taken over")
        }
        Why::Loop(api) => format!("`{group}` sent {} requests in a loop", api_name(api)),
        Why::NoResponse(api) | Why::LateResponse(api) => {
            format!(
                "`{group}` waited for the response to its {} request to {broker}",
                api_name(api)
            )
        }
        Why::Repeats(api, code) => format!(
            "the {} requests of `{group}` kept failing with {}",
            api_name(api),
            ErrorCode(code).name()
        ),
        Why::Misrouted => {
            format!("`{group}` kept sending to {broker} after it had been given another leader")
        }
        Why::InTransaction => format!("`{group}` did not end its transaction"),
        Why::NoCoordinator => format!("`{group}` had lost its transaction coordinator, {broker}"),
        Why::FormerCoordinator => format!(
            "`{group}` did not find its new transaction coordinator after it had lost {broker}"
        ),
        Why::WriterDown => format!("the process of `{group}` was down, paused or starting"),
        Why::UnsupportedVersion {
            api,
            version,
            lowest,
            highest,
        } => format!(
            "{broker} closed the connection at each {} request of version {version}; it supports \
             versions {lowest} to {highest}",
            api_name(api)
        ),
        Why::Reauthenticating => {
            format!(
                "`{group}` sent no Produce or Fetch request after it had begun to authenticate \
                 again with {broker}"
            )
        }
        Why::Access(obstacle) => access_clause(obstacle, &broker, group),
        Why::OldAddress => {
            format!("{broker} had a new address, and `{group}` did not connect to it")
        }
        Why::OldCoordinatorAddress => format!(
            "its coordinator, {broker}, had a new address, and `{group}` sent no heartbeat there"
        ),
        Why::InternalBelowMinIsr {
            topic,
            partition,
            isr,
            min_isr,
        } => {
            format!(
                "the coordinator's partition {}/{partition} had an ISR of {isr}, below its \
                 minimum of {min_isr}",
                topic.name()
            )
        }
        Why::InternalOffline {
            topic,
            partition,
            replicas,
        } => {
            format!(
                "the coordinator's partition {}/{partition} has {}, and none was in sync",
                topic.name(),
                counted(replicas, "replica")
            )
        }
        Why::ConnectionsClosed => format!(
            "{broker} was running, but the new connections of `{group}` were closed at once"
        ),
        Why::OfGroup => reason
            .cause
            .of_group()
            .map_or_else(|| reason.cause.label(), str::to_owned),
        Why::Observed(what) => observed_clause(what, reason.node, group),
        Why::Idle | Why::Unobserved | Why::Failing => return None,
    })
}

fn observed_clause(what: Observed, node: Option<BrokerId>, group: &str) -> String {
    let broker = node.map_or_else(|| "a broker".to_owned(), |node| format!("broker {node}"));
    match what {
        Observed::Throttled(api) => format!(
            "{broker} throttled the {}requests of `{group}`, which had exceeded a quota",
            api_prefix(api)
        ),
        Observed::Error(code) if node.is_some() => {
            format!("{broker} returned {} to `{group}`", ErrorCode(code).name())
        }
        Observed::Error(code) => format!("`{group}` got the error {}", ErrorCode(code).name()),
        Observed::Failed(Stage::Lookup) => {
            format!("`{group}` could not resolve the name of {broker}")
        }
        Observed::Failed(Stage::Tls) => format!("the TLS handshake with {broker} failed"),
        Observed::Failed(Stage::Login) => format!("the SASL login to {broker} failed"),
        Observed::Failed(_) => format!("a connection to {broker} failed"),
        Observed::BufferFull => {
            format!("the buffer of `{group}` was full, mostly of records for {broker}")
        }
    }
}

/// The rest of a sentence, after "because".
fn access_clause(obstacle: AccessEvent, broker: &str, group: &str) -> String {
    match obstacle {
        Moved => format!(
            "the name of {broker} had a new address, and `{group}` did not look it up again"
        ),
        SentToOldAddress => format!(
            "`{group}` waited for a response from the old address of {broker}, which was silent"
        ),
        LookedUp | OldConnectionClosed | Served => {
            format!("`{group}` had looked up the new address of {broker}, but did not use it")
        }
        DeadAddressFirst => format!(
            "the name of {broker} had a dead address first, and `{group}` did not use the second"
        ),
        LookupFailed => format!("the last lookup of {broker} by `{group}` had failed"),
        WrongPassword => format!("`{group}` presented a password that was no longer valid"),
        ExpiredToken => format!("`{group}` presented a token that had expired"),
        LoginFailed => format!(
            "the last login of `{group}` to {broker} had failed with SASL_AUTHENTICATION_FAILED"
        ),
        UntrustedCertificate => {
            format!("`{group}` closed its connections when it got a certificate from a new CA")
        }
    }
}
