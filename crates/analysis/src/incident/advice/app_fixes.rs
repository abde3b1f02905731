//! The fix for an application's own settings, in the words of its library.

use super::libraries::Library;
use super::mechanisms::ClientCause;
use crate::apps::model::App;
use crate::explanation::model::{Advice, Mechanism};
use chaos_recording::apps::ClientWork;

/// What holds for a mechanism in every library.
struct Words {
    /// What to do in a library that is not identified.
    change: String,
    trade_off: &'static str,
}

fn words(cause: &ClientCause) -> Words {
    let seconds = cause.advised_ms() / 1_000;
    let (change, trade_off) = match cause.mechanism() {
        Mechanism::Retries => (
            format!("Make the producer retry for at least {seconds} s."),
            "During an outage, records then wait in memory. Only idempotence keeps a retry from \
             duplicating them.",
        ),
        Mechanism::Acks => (
            "Make the producer wait for all in-sync replicas.".to_owned(),
            "Writes then wait for the slowest in-sync replica. Two copies are certain only with \
             min.insync.replicas=2.",
        ),
        Mechanism::Idempotence => (
            "Turn it on, except in KafkaJS, where that can lose records.".to_owned(),
            "The leader then accepts each batch once, and in order. It needs retries, and at most \
             five requests in flight.",
        ),
        Mechanism::MetadataRefresh => (
            format!("Lower it to {seconds} s."),
            "Every member sends one Metadata request per period.",
        ),
        Mechanism::OffsetReset => (
            "Start at the earliest offset.".to_owned(),
            "A partition without a committed offset is then read from its start.",
        ),
        Mechanism::SessionTimeout => (
            format!("Lower it to {seconds} s."),
            "A pause or network delay longer than the timeout causes a rebalance.",
        ),
        Mechanism::RequestTimeout => (
            format!("Lower it to {seconds} s."),
            "Slow requests are retried, which duplicates records without idempotence.",
        ),
        Mechanism::BootstrapServers => (
            "List at least three brokers.".to_owned(),
            "At least one of them must stay valid.",
        ),
        Mechanism::CommitOrder => (
            "Commit only after every output has been acknowledged.".to_owned(),
            "A crash then repeats records instead of losing them.",
        ),
        Mechanism::ErrorHandling => (
            "Catch that error, and poll or send again, or start a new client.".to_owned(),
            "If your library gave up by itself, try its current version.",
        ),
    };
    Words { change, trade_off }
}

/// The general term for the setting.
fn idea(mechanism: Mechanism) -> &'static str {
    match mechanism {
        Mechanism::Retries => "retries",
        Mechanism::Acks => "acknowledgements",
        Mechanism::Idempotence => "idempotence",
        Mechanism::MetadataRefresh => "metadata refresh interval",
        Mechanism::OffsetReset => "offset reset",
        Mechanism::SessionTimeout => "session timeout",
        Mechanism::RequestTimeout => "request timeout",
        Mechanism::BootstrapServers => "bootstrap servers",
        Mechanism::CommitOrder => "commits",
        Mechanism::ErrorHandling => "error handling",
    }
}

/// The kind of client whose settings stop the mechanism. `None`: it can be any.
fn work(mechanism: Mechanism) -> Option<ClientWork> {
    match mechanism {
        Mechanism::Retries
        | Mechanism::Acks
        | Mechanism::Idempotence
        | Mechanism::RequestTimeout => Some(ClientWork::Writes),
        Mechanism::MetadataRefresh | Mechanism::OffsetReset | Mechanism::SessionTimeout => {
            Some(ClientWork::Reads)
        }
        Mechanism::BootstrapServers | Mechanism::CommitOrder | Mechanism::ErrorHandling => None,
    }
}

/// `None` if its library has nothing that helps.
pub(crate) fn fix_for(app: &App, cause: &ClientCause) -> Option<Advice> {
    let mechanism = cause.mechanism();
    let words = words(cause);
    let mut advice = Advice {
        mechanism: Some(mechanism),
        setting: idea(mechanism).to_owned(),
        value: cause.present(),
        change: words.change,
        trade_off: words.trade_off.to_owned(),
        ..Advice::default()
    };
    let restarts_without_offsets = mechanism == Mechanism::OffsetReset && app.counts.commits == 0;
    if restarts_without_offsets {
        advice.trade_off += " It has committed none, so give it a group and let it commit. If it \
                             seeks to the end itself, remove that.";
    }

    let library = Library::of_app(app, work(mechanism));
    let Some((library, library_fix)) = library.and_then(|library| library.fix_in(app, mechanism))
    else {
        return Some(advice);
    };
    if library_fix.no_fix.is_some() {
        return None;
    }
    let lacks_group = mechanism == Mechanism::OffsetReset
        && app.group().is_none_or(|group| group.protocol.is_none());
    if !library_fix.fits(app) || (lacks_group && !library_fix.applies_without_group) {
        return Some(advice);
    }
    Some(Advice {
        library: Some(library.name.clone()),
        setting: library_fix.setting().unwrap_or(idea(mechanism)).to_owned(),
        place: Some(library_fix.place.clone()),
        lines: library_fix.lines(cause.advised_ms()),
        removed: library_fix.removed(),
        change: library_fix.words_for(app),
        ..advice
    })
}
