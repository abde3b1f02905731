//! Checks that some broker is reachable, and that all addresses belong to one cluster.

use std::collections::BTreeMap;

use super::Case;
use crate::trace::diagnosis::{Cause, Finding};
use crate::trace::observation::{AddressResponses, FailureKind, ProbeFailure};
use chaos_common::digits::listed;
use chaos_common::ids::HostPort;

const NAMED_MAX: usize = 6;

pub(super) fn findings(case: &Case<'_>) -> Vec<Finding> {
    match case.observation.views().next() {
        None => vec![no_broker_responds(case)],
        Some(_) => two_clusters(case)
            .into_iter()
            .chain(unresponsive_bootstrap(case))
            .collect(),
    }
}

fn no_broker_responds(case: &Case<'_>) -> Finding {
    let addresses = &case.observation.responses;
    let is_controller = addresses.iter().any(|responses| {
        matches!(
            &responses.view, Err(failure) if failure.why == FailureKind::Unsupported
        )
    });
    let handshake = addresses
        .iter()
        .filter_map(|responses| responses.view.as_ref().err())
        .find(|failure| failure.why == FailureKind::Insecure);
    let next = if is_controller {
        "A Kafka endpoint that does not support Metadata requests is a controller listener. Pass \
         it to --controller, and pass a broker address to --bootstrap."
    } else if handshake.is_some() {
        "Compare the file given to --command-config with the listener's protocol, certificates, \
         SASL mechanism and credentials."
    } else {
        "Check the host name, port and firewall for each address, and that the broker is running. \
         If the listener requires TLS or SASL, use --command-config; otherwise the connection is \
         closed or times out. On a slow network, raise --timeout."
    };
    let count = addresses.len();
    let who = if count == 1 {
        "The address does not respond".to_owned()
    } else {
        format!("None of the {count} addresses responds")
    };
    let detail = handshake
        .map(|failure| format!(" {}.", failure.detail.trim_end_matches('.')))
        .unwrap_or_default();
    Finding::new(
        Cause::NoResponse,
        format!("{who} as a broker: {}.{detail}", reasons(addresses)),
        next,
    )
}

fn two_clusters(case: &Case<'_>) -> Option<Finding> {
    let mut clusters: BTreeMap<&str, Vec<&HostPort>> = BTreeMap::new();
    for (address, view) in case.observation.views() {
        if let Some(id) = &view.cluster_id {
            clusters.entry(id).or_default().push(address);
        }
    }
    let descriptions: Vec<String> = clusters
        .iter()
        .map(|(id, addresses)| format!("{} to {id}", listed(addresses)))
        .collect();
    (clusters.len() > 1).then(|| {
        Finding::new(
            Cause::TwoClusters,
            format!(
                "The addresses belong to {} different clusters: {}.",
                clusters.len(),
                listed(&descriptions)
            ),
            "A client uses whichever cluster responds first. Remove the wrong addresses from \
             bootstrap.servers, or fix their DNS records.",
        )
    })
}

/// Reports bootstrap addresses that do not respond and that no broker advertises.
fn unresponsive_bootstrap(case: &Case<'_>) -> Option<Finding> {
    let is_only_given = |address| {
        case.observation.bootstrap.contains(address) && case.members.is_unadvertised(address)
    };
    let silent = case
        .observation
        .responses
        .iter()
        .filter(|responses| responses.view.is_err() && is_only_given(&responses.address));
    let silent: Vec<AddressResponses> = silent.cloned().collect();
    (!silent.is_empty()).then(|| {
        let (noun, verb) = if silent.len() == 1 {
            ("A bootstrap address", "does")
        } else {
            ("Bootstrap addresses", "do")
        };
        Finding::new(
            Cause::BootstrapSilent,
            format!(
                "{noun} {verb} not respond as a broker: {}.",
                reasons(&silent)
            ),
            "A client with only this address cannot bootstrap. Correct its bootstrap.servers, or \
             check the broker at that address.",
        )
    })
}

/// Formats addresses as `host:1 (connection failed), host:2 (timed out)`.
fn reasons(addresses: &[AddressResponses]) -> String {
    let reason = |responses: &AddressResponses| {
        format!(
            "{} ({})",
            responses.address,
            responses
                .view
                .as_ref()
                .map_or_else(ProbeFailure::summary, |_| "responds".to_owned())
        )
    };
    let mut reasons: Vec<String> = addresses.iter().take(NAMED_MAX).map(reason).collect();
    if addresses.len() > NAMED_MAX {
        reasons.push(format!("{} more", addresses.len() - NAMED_MAX));
    }
    listed(&reasons)
}
