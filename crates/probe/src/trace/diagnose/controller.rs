//! Whether there is an active controller that can commit.

use super::Case;
use super::remedies::bring_back;
use crate::trace::diagnosis::{Cause, Finding};
use crate::trace::membership::{
    FETCH_AGE_MS_MAX, FetchState, TracedNode, fetched_ms_ago, has_majority, is_without_controller,
};
use crate::trace::observation::{AddressResponses, FailureKind, ProbeFailure};
use crate::trace::text::{brokers, controllers};
use chaos_common::digits::{capitalize, counted, listed};
use chaos_common::ids::BrokerId;
use chaos_kafka::admin::QuorumView;

/// The number of controllers that must be given to conclude without a broker. A single one is
/// probably a standby.
const CONTROLLERS_MIN: usize = 2;
/// The consequences of having no controller.
const NOTHING_CHANGES: &str = "Running leaders keep serving clients, but leader elections, topic \
                               changes and broker membership changes are blocked";

pub(super) fn findings(case: &Case<'_>) -> Vec<Finding> {
    let Some(quorum) = case.quorum else {
        return no_active_controller(case).into_iter().collect();
    };
    let stale: Vec<BrokerId> = quorum
        .voters
        .iter()
        .map(|voter| voter.id)
        .filter(|id| is_stale(quorum, *id))
        .collect();
    match has_majority(quorum) {
        Some(false) => vec![no_majority(case, quorum, stale)],
        Some(true) if !stale.is_empty() => voter_down(case, quorum, &stale).into_iter().collect(),
        _ => vec![],
    }
}

fn is_stale(quorum: &QuorumView, id: BrokerId) -> bool {
    fetched_ms_ago(quorum, id).is_none_or(|age| age > FETCH_AGE_MS_MAX)
}

/// The number of directly queried controllers that responded that they are not active.
fn inactive_count(case: &Case<'_>) -> usize {
    let is_inactive = |failure: &ProbeFailure| {
        matches!(
            failure.why, FailureKind::Refused(code) if is_without_controller(code)
        )
    };
    case.observation
        .controllers
        .iter()
        .filter(|(_, result)| result.as_ref().is_err_and(is_inactive))
        .count()
}

/// Whether there is no active controller. One broker that reaches none may be isolated, and a
/// standby controller does not know whether another is active. So it takes all responding brokers,
/// or one broker and one controller, or all of several controllers.
pub(super) fn is_none_active(case: &Case<'_>) -> bool {
    let reached = reachability(case);
    let is_uncertain = reached.contains(&None) && inactive_count(case) == 0;
    !is_some_active(case)
        && ((reached.contains(&Some(false)) && !is_uncertain) || are_all_inactive(case))
}

/// Whether several controllers were given, and each responded that it is not active.
fn are_all_inactive(case: &Case<'_>) -> bool {
    let given = case.observation.controllers.len();
    given >= CONTROLLERS_MIN && inactive_count(case) == given
}

pub(super) fn is_some_active(case: &Case<'_>) -> bool {
    case.quorum.is_some() || reachability(case).contains(&Some(true))
}

/// For each responding broker that was sent DescribeQuorum, whether it reaches an active
/// controller.
fn reachability(case: &Case<'_>) -> Vec<Option<bool>> {
    case.members
        .nodes()
        .iter()
        .filter(|node| was_queried(node))
        .map(TracedNode::reaches_controller)
        .collect()
}

/// Whether a broker responds and was sent DescribeQuorum.
fn was_queried(node: &TracedNode<'_>) -> bool {
    let is_skipped = |responses: &AddressResponses| {
        matches!(
            &responses.quorum, Err(failure) if failure.why == FailureKind::NotAsked
        )
    };
    node.responds() && !node.responses.is_some_and(is_skipped)
}

fn no_active_controller(case: &Case<'_>) -> Option<Finding> {
    if !is_none_active(case) {
        return None;
    }
    let ids = case
        .members
        .ids(|node| node.reaches_controller() == Some(false));
    let inactive_count = inactive_count(case);
    let failures = case
        .observation
        .controllers
        .iter()
        .filter_map(|(address, result)| Some((address, result.as_ref().err()?)));
    let silent = failures.filter(|(_, failure)| !matches!(failure.why, FailureKind::Refused(_)));
    let silent: Vec<String> = silent
        .map(|(address, failure)| format!("{address} ({})", failure.summary()))
        .collect();
    let they_are = if inactive_count == 1 {
        "it is"
    } else {
        "they are"
    };
    let among_controllers = (inactive_count > 0).then(|| {
        format!(
            "{} reported that {they_are} not active",
            counted(inactive_count, "controller")
        )
    });
    let silent_ones = (!silent.is_empty()).then(|| format!("{} did not respond", listed(&silent)));
    let through_brokers =
        (!ids.is_empty()).then(|| format!("{} could not reach one", brokers(&ids)));
    let evidence: Vec<String> = [through_brokers, among_controllers, silent_ones]
        .into_iter()
        .flatten()
        .collect();
    let (none, consequence) = if ids.is_empty() {
        (
            "None of the specified controllers is active",
            "Unless another controller is active, cluster metadata cannot change",
        )
    } else {
        ("There is no active controller", NOTHING_CHANGES)
    };
    let next = "Check that a majority of the voters are running and can reach each other. If one \
                has stopped, start it, then check their logs for an election, which takes 2 to 4 \
                seconds. Use --controller to query each controller directly. If a gateway or \
                managed service drops DescribeQuorum requests, the controllers may be healthy.";
    Some(Finding::new(
        Cause::NoActiveController,
        format!("{none}: {}. {consequence}.", evidence.join("; ")),
        next,
    ))
}

fn no_majority(case: &Case<'_>, quorum: &QuorumView, stale: Vec<BrokerId>) -> Finding {
    let all = quorum.voters.len();
    let left = quorum.voters.len() - stale.len();
    let sentence = format!(
        "Controller {} is active in epoch {} but has lost its majority: the quorum is down to \
         {left} of {}, and {} not fetching. {NOTHING_CHANGES}.",
        quorum.leader,
        quorum.leader_epoch.0,
        counted(all, "voter"),
        controllers(&stale) + if stale.len() == 1 { " is" } else { " are" },
    );
    let next = format!(
        "{} Check the network between the controllers too. The active controller will resign \
         within seconds.",
        bring_back(case, &stale, controllers)
    );
    Finding {
        nodes: stale,
        ..Finding::new(Cause::NoMajority, sentence, &next)
    }
}

/// A voter that is also a broker is reported as a broker, unless it still fetches as an observer.
fn voter_down(case: &Case<'_>, quorum: &QuorumView, stale: &[BrokerId]) -> Option<Finding> {
    let is_broker = |id: &BrokerId| {
        case.members.node(*id).is_some_and(|node| {
            node.is_broker() && node.fetch_state(true) == Some(FetchState::Stopped)
        })
    };
    let only_voters: Vec<BrokerId> = stale.iter().copied().filter(|id| !is_broker(id)).collect();
    let spare = (quorum.voters.len() - stale.len()).saturating_sub(quorum.voters.len() / 2 + 1);
    let sentence = format!(
        "{} not fetching from active controller {}; the quorum still has a majority and can lose \
         {spare} more.",
        capitalize(&controllers(&only_voters))
            + if only_voters.len() == 1 {
                " is"
            } else {
                " are"
            },
        quorum.leader,
    );
    let next = format!(
        "{} Use --controller to query each controller directly.",
        bring_back(case, &only_voters, controllers)
    );
    (!only_voters.is_empty()).then(|| Finding {
        nodes: only_voters,
        ..Finding::new(Cause::VoterDown, sentence, &next)
    })
}
