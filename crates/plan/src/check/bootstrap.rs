//! `bootstrap` of producer and consumer groups.

use std::net::IpAddr;

use chaos_config::grammar::problem::Problem;
use chaos_config::grammar::raw::{At, Fields};
use chaos_config::grammar::words;
use chaos_model::BootstrapServer;
use chaos_steps::plan_state::PlanState;

/// Reads the list. Its addresses must be on loopback, unless it names no broker and
/// `allows_remote`.
pub(super) fn read(
    fields: &Fields<'_>,
    allows_remote: bool,
    plan_state: &PlanState<'_>,
) -> Option<Vec<BootstrapServer>> {
    let texts = fields.texts("bootstrap")?;
    if texts.is_empty() {
        fields.reject(
            "bootstrap",
            "`bootstrap` must not be empty",
            "omit it to use the cluster's bootstrap servers",
        );
    }
    let allows_remote = allows_remote
        && texts
            .iter()
            .all(|text| BootstrapServer::broker_in(text.value).is_none());
    Some(
        texts
            .into_iter()
            .filter_map(|text| entry(text, allows_remote, plan_state))
            .collect(),
    )
}

fn entry(
    text: At<&str>,
    allows_remote: bool,
    plan_state: &PlanState<'_>,
) -> Option<BootstrapServer> {
    if let Some(broker) = BootstrapServer::broker_in(text.value) {
        return plan_state
            .broker(&At {
                value: broker.into(),
                span: text.span,
            })
            .map(BootstrapServer::Broker);
    }
    let (message, hint) = match words::host_port(text.value) {
        Some(address) if allows_remote || is_loopback(&address.host) => {
            return Some(BootstrapServer::Address(address));
        }
        Some(_) => (
            "is not a loopback address",
            "for a dead address, use a closed local port such as \"127.0.0.1:9\"",
        ),
        None => (
            "is not a valid address",
            "write host:port, as in \"127.0.0.1:9092\" or \"[::1]:9092\", or a broker, as in \
             \"broker(1)\"",
        ),
    };
    plan_state
        .report(Problem::error(text.span, format!("\"{}\" {message}", text.value)).hint(hint));
    None
}

fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost")
        || host
            .parse()
            .is_ok_and(|address: IpAddr| address.is_loopback())
}
