//! Advice for an outage that a name or a credential has caused.

use super::advice::{self, AdviceContext, Trial};
use super::app_advice;
use crate::analyze::apps::model::App;
use crate::analyze::incident::parts::Advice;
use crate::analyze::settings::{Property, property};
use crate::ids::{AccessEvent, DNS_CACHE_SECONDS, DNS_CACHE_TTL};
use crate::judge::cause::Cause;
use crate::model::units::duration;

pub(super) const CACHE_TTL: Property = property(DNS_CACHE_TTL, DNS_CACHE_SECONDS.cast_signed());
pub(super) const SETUP_TIMEOUT: Property = property("socket.connection.setup.timeout.ms", 10_000);
const NEGATIVE_TTL: &str = "networkaddress.cache.negative.ttl";
const ALL_ADDRESSES: &str = "client.dns.lookup";
const OVERLAP_MARGIN_SECONDS: u64 = 5;

/// An overlap that covers the outage of a planned rotation. None helps a client that never gets the new credentials.
fn longer_overlap(context: &AdviceContext<'_>) -> Option<String> {
    let (at, arguments) = context.planned("protocol")?;
    let text = |key| arguments.get(key).and_then(toml::Value::as_str);
    let overlap = text("overlap").unwrap_or("0s");
    let seconds = duration(overlap).ok()?.as_secs() + context.incident.cause_ms().unsigned_abs() / 1_000 + OVERLAP_MARGIN_SECONDS;
    let can_help = matches!(text("fault")?, "new-password" | "new-ca") && context.incident.never_recovered == 0;
    can_help.then(|| advice::change(&format!("step.{at}.protocol.overlap"), overlap, format!("{seconds}s")))
}

/// `app` is `None` for a producer group.
pub(super) fn of(context: &AdviceContext<'_>, app: Option<&App>, obstacle: AccessEvent) -> Vec<Advice> {
    let untried = |setting| Trial { setting, value: None, changes: Vec::new() };
    let procedure = |setting, change, trade_off| {
        vec![Trial { changes: Vec::from_iter(longer_overlap(context)), ..untried(setting) }.advice(context.settings, change, trade_off)]
    };
    // A library without such a setting gets no advice.
    let setting = |trial: Trial, change, trade_off| match app {
        Some(app) => app_advice::may_have(app, trial.setting)
            .then(|| app_advice::translated(app, untried(trial.setting).advice(context.settings, change, trade_off))),
        None => Some(trial.advice(context.settings, change, trade_off)),
    };
    match obstacle {
        AccessEvent::SentToOldAddress => match app {
            Some(app) => Vec::from_iter(app_advice::timer(app, Cause::UnreachableLeader, context.why, 0)),
            None => vec![advice::lower_request_timeout(context)],
        },
        AccessEvent::Moved => {
            let change = if context.incident.never_recovered > 0 {
                "Check that it is only seconds. If it is, the client keeps addresses by itself: upgrade it."
            } else {
                "Lower it so that the client looks a name up again sooner."
            };
            Vec::from_iter(setting(context.on_group(CACHE_TTL, |_| 1), change, "More connections wait for DNS, and fail when it does."))
        }
        AccessEvent::LookupFailed if context.incident.never_recovered == 0 => {
            let change = "Lower it so that a JVM repeats a failed lookup sooner.";
            Vec::from_iter(setting(untried(NEGATIVE_TTL), change, "A name server that is failing gets more queries."))
        }
        AccessEvent::DeadAddressFirst => {
            let change = "Keep it at use_all_dns_ips, the default since Kafka 2.6.";
            let all = app.and_then(|_| setting(untried(ALL_ADDRESSES), change, "Every address of a name must lead to the same cluster."));
            let change = "If the dead address is silent, lower it so that the client tries the next one sooner.";
            let timeout = setting(context.on_group(SETUP_TIMEOUT, |_| 2_000), change, "A slow handshake then fails.");
            all.into_iter().chain(timeout).collect()
        }
        AccessEvent::WrongPassword => procedure(
            "password rotation",
            "Keep the old password valid until every client has read the new one or has been restarted.",
            "A leaked password stays usable for that time.",
        ),
        AccessEvent::UntrustedCertificate => procedure(
            "CA rotation",
            "Add the new CA to every truststore and restart the clients, before any broker uses it.",
            "Both CAs are trusted for that time.",
        ),
        AccessEvent::ExpiredToken => procedure(
            "token refresh",
            "Get a new token before the current one expires, also while the client is idle.",
            "The identity provider gets more requests.",
        ),
        _ => Vec::new(),
    }
}
