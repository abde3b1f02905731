//! Verdict checks that apply only to applications.

use super::checks::reason_if;
use super::{Evidence, step_name};
use crate::apps::model::{App, AppExit, OpenTransaction, Timed};
use crate::findings::Verdict;
use crate::problems::model::{Key, Problem};
use chaos_common::digits::seconds;
use chaos_recording::effects::CommandKind;
use chaos_recording::event::StepOutcome;
use chaos_recording::steps::EndCause;

pub(super) fn never_connected(app @ App { name, counts, .. }: &App) -> Vec<String> {
    let text = match app.protocol_errors.first() {
        Some(why) => format!("`{name}` connected, but the proxy closed the connection: {why}"),
        None if counts.connections > 0 => format!(
            "`{name}` connected, but no request of it got a response; {}",
            lead(app)
        ),
        None => format!(
            "`{name}` never connected; make it read KAFKA_BOOTSTRAP_SERVERS, or pass \
             {{bootstrap}} in its arguments, and see apps/{name}-0.log"
        ),
    };
    reason_if(counts.responses == 0, text)
}

/// Where to look for the reason that it did no work.
fn lead(
    App {
        name, unsupported, ..
    }: &App,
) -> String {
    unsupported.last().map_or_else(
        || format!("see apps/{name}-0.log"),
        |request| request.describe(name),
    )
}

pub(super) fn unknown_topic(run: &Evidence<'_>, app @ App { name, .. }: &App) -> Vec<String> {
    let Some(topic) = app.missing_topics().next() else {
        return Vec::new();
    };
    let (topic, hint) = run
        .analysis
        .missing_topic(topic, "--create-topic or [[topic]]");
    reason_if(
        app.lacks_topic(),
        format!("`{name}` asked for the topic {topic:?}, which does not exist; {hint}"),
    )
}

/// Runs recorded by 0.1.0 have no record counts for share consumers.
pub(super) fn idle(app @ App { name, counts, .. }: &App) -> Vec<String> {
    let uncommitted = app
        .work
        .as_ref()
        .and_then(|work| work.uncommitted)
        .unwrap_or(0);
    let moved =
        counts.acknowledged.saturating_sub(uncommitted) + counts.sent_without_acks + counts.fetched;
    let is_unmeasured =
        app.is_unmeasured() || (!app.tracks_progress && counts.requests.contains_key("ShareFetch"));
    let is_explained = counts.responses == 0
        || app.lacks_topic()
        || app.has_crashed()
        || !app.stalls().is_empty()
        || app.obsolete_requests().next().is_some();
    let lacks_input = app.reads() && !app.writes() && app.unsupported.is_empty();
    let hint = if lacks_input {
        "give it input with a producer or --feed".to_owned()
    } else {
        lead(app)
    };
    reason_if(
        moved == 0 && !is_unmeasured && !is_explained,
        format!("`{name}` never read or wrote a record, so it was not tested; {hint}"),
    )
}

pub(super) fn input_unknown(app @ App { name, progress, .. }: &App) -> Vec<String> {
    let Some(last) = progress.last() else {
        return Vec::new();
    };
    if progress.iter().all(|sample| sample.what.input.is_none()) {
        return vec![format!(
            "the progress of `{name}` is unknown, because chaos could not list the offsets of its \
             topics; allow it to describe them"
        )];
    }
    let is_unknown = last.what.unread.is_none()
        && app.last_reader_exit().is_some()
        && app.unread_after_exit().is_none();
    reason_if(
        is_unknown,
        format!(
            "`{name}` exited, and whether it left input unread is unknown, because a leader did \
             not respond"
        ),
    )
}

pub(super) fn resolver_lost(app @ App { name, .. }: &App) -> Vec<String> {
    let text = format!(
        "`{name}` lost the name server of its DNS faults, as when the machine replaces \
         /etc/resolv.conf; run it again, or use an `image`"
    );
    reason_if(app.has_lost_resolver, text)
}

/// The proxy makes the TLS connections, so their failure says nothing about the application.
pub(super) fn tls_failed(app @ App { name, .. }: &App) -> Vec<String> {
    let failure = app
        .stalls()
        .iter()
        .find_map(|stall| app.tls_failure_in(stall));
    Vec::from_iter(
        failure.map(|(node, why)| format!("`{name}` could not be served: broker {node} {why}")),
    )
}

pub(super) fn not_decoded(
    App {
        name, not_decoded, ..
    }: &App,
) -> Vec<String> {
    let Some((api, version)) = not_decoded else {
        return Vec::new();
    };
    vec![format!(
        "`{name}` sent {api} requests of version {version}, which chaos cannot decode, so its \
         counts and outages are unknown; set its client's protocol version to Kafka 0.11 or later"
    )]
}

/// The reason for a crash names the request itself.
pub(super) fn unsupported_version(run: &Evidence<'_>, app @ App { name, .. }: &App) -> Vec<String> {
    if app.has_crashed() || run.expects_hangs(name) {
        return Vec::new();
    }
    let advice = "upgrade its client, or set its protocol version to Kafka 2.1 or later";
    app.obsolete_requests()
        .map(|request| {
            format!(
                "{}, and closed the connection; {advice}",
                request.describe(name)
            )
        })
        .collect()
}

pub(super) fn undecided(app @ App { name, .. }: &App) -> Vec<String> {
    let text = format!(
        "the run ended while `{name}` still had time to recover, so it is unknown whether it \
         hangs; run it again"
    );
    let mut stops = app.stops.iter();
    let may_return = stops.any(|stop| stop.is_lost_member() && !stop.is_hang());
    if app.stalls().is_empty() {
        [
            reason_if(app.is_undecided || may_return, text),
            app.unseen_recoveries.clone(),
        ]
        .concat()
    } else {
        Vec::new()
    }
}

pub(super) fn left_transaction_open(
    run: &Evidence<'_>,
    app @ App { name, .. }: &App,
) -> Vec<String> {
    let describe = |Timed {
                        at_ms,
                        what:
                            OpenTransaction {
                                instance,
                                id,
                                partitions,
                            },
                    }: &Timed<OpenTransaction>| {
        let blocked = |reader: &App| {
            partitions
                .iter()
                .find(|partition| reader.hidden.contains_key(partition))
        };
        let (reader, partition) = run
            .apps
            .iter()
            .find_map(|reader| Some((&reader.name, blocked(reader)?)))?;
        Some(format!(
            "`{name}/{instance}` ended at {} s with the transaction {id:?} open, which still kept \
             `{reader}` from reading {partition} at the end",
            seconds(at_ms * 1_000)
        ))
    };
    if run.expects_hangs(name) {
        Vec::new()
    } else {
        app.open_transactions.iter().filter_map(describe).collect()
    }
}

pub(super) fn behind_transaction(_: &Evidence<'_>, app @ App { name, .. }: &App) -> Vec<String> {
    let Some((partition, first)) = app.hidden.iter().min_by_key(|(_, hidden)| hidden.at_ms) else {
        return Vec::new();
    };
    let since = seconds(first.at_ms * 1_000);
    reason_if(
        app.stalls().is_empty(),
        format!(
            "the recovery of `{name}` was not seen: an open transaction had blocked {partition} \
             since {since} s"
        ),
    )
}

/// Why the applications were not exposed to the whole plan.
pub(super) fn not_exposed(run: &Evidence<'_>) -> Option<String> {
    let ending = &run.analysis.ending;
    match ending.early() {
        Some((EndCause::AppStart, _)) => {
            Some("the run ended during the warm-up, because an application had crashed".to_owned())
        }
        Some(_) => Some("the run ended early".to_owned()),
        None if ending.time_us().is_none() => Some("the recording ends early".to_owned()),
        None => {
            let mut helpers = run
                .commands
                .iter()
                .filter(|command| command.result.kind == CommandKind::Helper);
            if let Some(helper) = helpers.find(|helper| helper.verdict != Verdict::Pass) {
                return Some(helper.summary.clone());
            }
            let step = run
                .analysis
                .steps
                .steps()
                .find(|step| step.outcome != Some(StepOutcome::Done) && !run.allows(step))?;
            Some(format!("{} did not complete", step_name(run, step)))
        }
    }
}

fn at(exit: &Timed<AppExit>, app: &App) -> String {
    format!(
        "at {:.1} s, {}",
        exit.at_ms as f64 / 1e3,
        exit.what.describe(&app.name)
    )
}

pub(super) fn crashed(run: &Evidence<'_>, problem: &Problem) -> Vec<String> {
    let Key::Crash(name) = &problem.key else {
        return Vec::new();
    };
    let Some(app) = run.app(name) else {
        return Vec::new();
    };
    let crashes = app.exits.iter().filter(|exit| exit.what.is_crash);
    let unsupported = crashes
        .clone()
        .next_back()
        .and_then(|last| unsupported_before(last.at_ms, app));
    let in_loop = format!(
        "`{}` keeps crashing, and was restarted {} times; ",
        app.name,
        app.restarts()
    );
    crashes
        .map(|crash| {
            format!(
                "{}{}",
                if crash.what.exit.is_restarted {
                    &in_loop
                } else {
                    ""
                },
                at(crash, app)
            )
        })
        .chain(unsupported)
        .collect()
}

/// A client's own error often says only that the connection was closed.
fn unsupported_before(crash_ms: i64, app @ App { name, .. }: &App) -> Option<String> {
    app.unsupported
        .first()
        .filter(|first| first.at_ms <= crash_ms)
        .map(|first| format!("before that, {}", first.describe(name)))
}

/// A process exited by itself with code 0, and left work undone.
pub(super) fn exited(run: &Evidence<'_>, problem: &Problem) -> Vec<String> {
    let Key::Exit(name, instance) = &problem.key else {
        return Vec::new();
    };
    let Some(app) = run.app(name).filter(|_| !run.expects_hangs(name)) else {
        return Vec::new();
    };
    let Some((exit, what)) = app.unfinished_exit(*instance) else {
        return Vec::new();
    };
    // Declaring it a job would hide that it gave up.
    let remark = match app.failure_before(exit) {
        Some(failure) => format!(" ({failure})"),
        None if app.given_up.contains(instance) => String::new(),
        None => " (if it may, declare `kind = \"job\"`)".to_owned(),
    };
    vec![format!("`{name}` {what}{remark}: {}", at(exit, app))]
}

/// A member stopped for good, while others went on.
pub(super) fn lost_member(run: &Evidence<'_>, problem: &Problem) -> Vec<String> {
    let is_hang = matches!(&problem.key, Key::LostMember(name, _) if !run.expects_hangs(name));
    reason_if(is_hang, &problem.effect)
}

pub(super) fn rule_failed(app: &App) -> Vec<String> {
    app.rules
        .iter()
        .filter_map(|rule| {
            Some(format!(
                "the action of rule `{}` failed: {}",
                rule.name,
                rule.failure.as_ref()?
            ))
        })
        .collect()
}

pub(super) fn rule_not_fired(app: &App) -> Vec<String> {
    let idle = app.rules.iter().filter(|rule| rule.fired == 0);
    idle.map(|rule| {
        format!(
            "rule `{}` never fired, so it proves nothing ({})",
            rule.name, rule.description
        )
    })
    .collect()
}
