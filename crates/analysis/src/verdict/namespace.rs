//! Whether the namespace is what stopped a program. Its failure then says nothing about it, and
//! one reason for UNKNOWN takes the place of those that blame it.

use super::checks::{APP_CRASHED, APP_EXITED, CHECK_FAILED, FLOW_BROKEN, NAMESPACE_DENIED};
use super::{CheckSubject, Class, Evidence, Reason};
use crate::apps::model::App;
use crate::problems::model::Key;
use chaos_recording::effects::{CommandKind, FindingKind};
use chaos_recording::files::millis;
use chaos_recording::steps::DeniedRequests;

/// A client finishes the requests that are in flight, and its work is counted in whole seconds.
const SETTLING_MS: i64 = 2_000;

/// The reasons of one subject, without the failures that a denial explains.
pub(super) fn excuse(
    reasons: Vec<Reason>,
    subject: CheckSubject<'_>,
    run: &Evidence<'_>,
) -> Vec<Reason> {
    let mut kept = Vec::new();
    for reason in reasons {
        let Some((text, clients)) = explanation(&reason, subject, run) else {
            kept.push(reason);
            continue;
        };
        kept.push(Reason {
            code: NAMESPACE_DENIED,
            text,
            clients,
            problem: None,
            ..reason.clone()
        });
        // It blames nobody, and its hint may be the right one.
        if reason.code.class == Class::NotTested {
            kept.push(reason);
        }
    }
    kept
}

/// One denial can explain several failures. It is listed once, and belongs to all their cases.
pub(super) fn without_repetitions(reasons: Vec<Reason>) -> Vec<Reason> {
    let mut distinct: Vec<Reason> = Vec::new();
    for reason in reasons {
        let is_same = |known: &&mut Reason| {
            known.code == NAMESPACE_DENIED && known.code == reason.code && known.text == reason.text
        };
        match distinct.iter_mut().find(is_same) {
            Some(known) => known.cases.extend(reason.cases),
            None => distinct.push(reason),
        }
    }
    distinct
}

/// The text of the reason that replaces this one, and the clients that it concerns.
fn explanation(
    reason: &Reason,
    subject: CheckSubject<'_>,
    run: &Evidence<'_>,
) -> Option<(String, Vec<String>)> {
    if !can_follow_a_denial(reason, subject, run) {
        return None;
    }
    let describe = |name: &str, denied: &DeniedRequests| {
        format!(
            "`{name}` failed after the namespace of chaos had denied its request: {}",
            denied.what
        )
    };
    // A helper or a check is not measured, so any denial can be why it failed.
    if let CheckSubject::Command(command) = subject {
        let name = &command.result.name;
        let is_helper = command.result.kind == CommandKind::Helper;
        let mut denials = run.analysis.denials.iter();
        if let Some(denied) = denials
            .rfind(|denied| denied.program == *name || (is_helper && denied.program.is_empty()))
        {
            return Some((describe(name, denied), reason.clients.clone()));
        }
    }
    for app in reason.clients.iter().filter_map(|name| run.process(name)) {
        let mut denials = run.analysis.denials.iter();
        if let Some(denied) =
            denials.rfind(|denied| denied.program == app.name && has_stopped(denied, app, run))
        {
            return Some((describe(&app.name, denied), vec![app.name.clone()]));
        }
    }
    None
}

/// A denial leaves work undone. It does not lose, repeat or reorder what a broker has accepted.
fn can_follow_a_denial(reason: &Reason, subject: CheckSubject<'_>, run: &Evidence<'_>) -> bool {
    match reason.code.class {
        Class::Hang | Class::NotTested | Class::NotWritten => true,
        Class::NotMet => matches!(subject, CheckSubject::Command(_)),
        Class::Damage if reason.code == FLOW_BROKEN => reason.problem.is_some_and(|position| {
            matches!(
                run.problems[position].key,
                Key::Flow(_, FindingKind::Missing)
            )
        }),
        _ => [APP_CRASHED, APP_EXITED, CHECK_FAILED].contains(&reason.code),
    }
}

/// Frameworks try requests that they can do without, such as DescribeAcls. An application that
/// goes on reading or writing after a denial has not been stopped by it.
fn has_stopped(denied: &DeniedRequests, app: &App, run: &Evidence<'_>) -> bool {
    let first_ms = millis(denied.first_us);
    let last_ms = millis(denied.last_us);
    let mut crashes = app.exits.iter().filter(|exit| exit.what.is_crash);
    if crashes.any(|crash| crash.at_ms < first_ms) {
        return false;
    }
    let working = app.seconds.iter().filter(|second| {
        let counts = &second.counts;
        counts.acknowledged + counts.sent_without_acks + counts.fetched > 0
    });
    let Some(worked_ms) = working.map(|second| second.second * 1_000).max() else {
        return true;
    };
    let has_hung_before = app
        .stalls()
        .iter()
        .any(|stall| stall.start_ms + SETTLING_MS < first_ms);
    if has_hung_before || app.final_stop_ms.is_some_and(|stop_ms| stop_ms < first_ms) {
        return false;
    }

    // A denial that recurs counts as of its last time. But an application that worked beside it
    // until a fault may have failed because of that fault.
    let steps = run.analysis.steps.steps();
    let mut faults_ms = steps
        .map(|step| millis(step.requested_us))
        .chain(app.trace.firings.iter().map(|firing| firing.at_ms));
    let denied_ms = if faults_ms.any(|at_ms| (first_ms..=last_ms).contains(&at_ms)) {
        first_ms
    } else {
        last_ms
    };
    worked_ms <= denied_ms + SETTLING_MS
}

#[cfg(test)]
mod tests {
    use crate::Analysis;
    use crate::findings::Verdict;
    use chaos_common::masking::Masked;
    use chaos_recording::apps::{APP_ENGINE, AppEvent, AppKind, AppSecond, Exit, WireCounts};
    use chaos_recording::effects::{CommandKind, CommandResult};
    use chaos_recording::sample::Sample;
    use chaos_recording::steps::{DeniedRequests, RunEvent};

    /// An application that connects, and then writes a record in each of these seconds.
    fn app(working: std::ops::Range<i64>) -> Sample {
        let started = AppEvent::Started {
            kind: AppKind::Process,
            tracks_progress: true,
            has_history: true,
        };
        let mut run = Sample::new(&[("app", 1)])
            .started(|run| APP_ENGINE.clone_into(&mut run.groups[0].engine))
            .at(-10_000, started.of("app"));
        for second in std::iter::once(-10).chain(working.clone()) {
            let counts = WireCounts {
                connections: 1,
                responses: 1,
                acknowledged: u64::from(working.contains(&second)),
                ..WireCounts::default()
            };
            let event = AppEvent::Second(Box::new(AppSecond {
                second,
                counts,
                ..AppSecond::default()
            }));
            run = run.at((second + 1) * 1_000, event.of("app"));
        }
        run
    }

    fn crashed(run: Sample, at_ms: i64) -> Sample {
        let exit = Exit {
            instance: 0,
            code: Some(1),
            is_planned: false,
            is_restarted: false,
            last_output: Vec::new(),
            logged_error: None,
        };
        run.at(at_ms, AppEvent::Exit(exit).of("app"))
    }

    fn result(run: Sample, program: &str, [first, last]: [i64; 2]) -> (Verdict, Vec<&'static str>) {
        let denied = RunEvent::Denied(DeniedRequests {
            program: program.to_owned(),
            what: Masked::new("CreateAcls"),
            first_us: first * 1_000_000,
            last_us: last * 1_000_000,
        });
        let analysis = Analysis::of_sample(&run.at(29_000, denied.into_event()).end(30_000));
        let findings = analysis.findings();
        let codes = findings.reason_codes.iter().map(|code| code.name);
        // The samples have no audit and no leaders.
        let relevant = [
            "namespace_denied",
            "app_crashed",
            "check_failed",
            "helper_failed",
        ];
        (
            findings.verdict,
            codes.filter(|code| relevant.contains(code)).collect(),
        )
    }

    #[test]
    fn a_crash_is_unknown_only_if_the_application_did_not_get_past_the_denial() {
        // Its work, whose denial it is, the first and last second of that, and the second of a step.
        for (working, program, denied, step, is_excused) in [
            (0..0, "app", [5, 5], None, true),
            (0..20, "app", [19, 19], None, true),
            (0..10, "app", [19, 19], None, true),
            (0..20, "app", [5, 19], None, true),
            (0..20, "app", [5, 5], None, false),
            (0..20, "app", [5, 19], Some(15), false),
            (0..20, "app", [25, 25], None, false),
            (0..0, "other", [5, 5], None, false),
        ] {
            let row = format!("{working:?} {program} {denied:?} {step:?}");
            let mut run = app(working);
            if let Some(second) = step {
                run = run.step(1, "pause", "1", second * 1_000);
            }
            let expected = if is_excused {
                (Verdict::Unknown, vec!["namespace_denied"])
            } else {
                (Verdict::Fail, vec!["app_crashed"])
            };
            assert_eq!(
                result(crashed(run, 20_500), program, denied),
                expected,
                "{row}"
            );
        }
    }

    #[test]
    fn a_denial_without_a_failure_is_no_reason() {
        assert_eq!(result(app(0..20), "app", [19, 19]).1, [""; 0]);
    }

    #[test]
    fn a_check_or_a_helper_that_fails_after_its_own_denial_is_unknown() {
        for (kind, program, exit_code, expected) in [
            (CommandKind::Check, "script", 1, &["namespace_denied"][..]),
            (CommandKind::Helper, "script", 1, &["namespace_denied"]),
            (CommandKind::Helper, "", 1, &["namespace_denied"]),
            (CommandKind::Check, "script", 0, &[]),
            (CommandKind::Check, "", 1, &["check_failed"]),
            (CommandKind::Helper, "other", 1, &["helper_failed"]),
        ] {
            let command = RunEvent::Command(CommandResult {
                exit_code: Some(exit_code),
                unknown: None,
                ..CommandResult::unknown(kind, "script", String::new())
            });
            let run = app(0..20).at(25_000, command.into_event());
            assert_eq!(
                result(run, program, [5, 5]).1,
                expected,
                "{kind:?} {program}"
            );
        }
    }
}
