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
pub(super) const LIBRDKAFKA_TTL: &str = "broker.address.ttl";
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

/// Adds how the lifetime of a DNS cache is set. Kafka's clients ignore the JVM's properties, and so does the JVM with `-D`.
fn with_usage(advice: Advice) -> Advice {
    let usage = match advice.setting.split(' ').next() {
        Some(DNS_CACHE_TTL) => "In a JVM, set it in java.security, or use -Dsun.net.inetaddr.ttl=SECONDS.",
        Some(NEGATIVE_TTL) => "Set it in java.security, where it is 10 s by default.",
        Some(LIBRDKAFKA_TTL) => "It is in milliseconds, and 1000 by default.",
        _ => return advice,
    };
    Advice { change: format!("{} {usage}", advice.change), ..advice }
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
            let advice = setting(context.on_group(CACHE_TTL, |_| 1), change, "More connections wait for DNS, and fail when it does.");
            Vec::from_iter(advice.map(with_usage))
        }
        AccessEvent::LookupFailed if context.incident.never_recovered == 0 => {
            let change = "Lower it so that a JVM repeats a failed lookup sooner.";
            Vec::from_iter(setting(untried(NEGATIVE_TTL), change, "A name server that is failing gets more queries.").map(with_usage))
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
            "Create a second user with the same ACLs, and delete the first once every client has switched. SCRAM keeps one password per user.",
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_on_a_dns_cache_says_how_it_is_set() {
        for (setting, expected) in [
            ("networkaddress.cache.ttl", "java.security, or use -Dsun.net.inetaddr.ttl"),
            ("networkaddress.cache.ttl or its equivalent", "In a JVM"),
            ("networkaddress.cache.negative.ttl", "java.security"),
            ("broker.address.ttl", "milliseconds"),
        ] {
            let advice =
                Advice { setting: setting.to_owned(), value: None, change: String::new(), trade_off: String::new(), command: None };
            assert!(with_usage(advice).change.contains(expected), "{setting}");
        }
    }
}
