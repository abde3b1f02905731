//! The problems of single instances: crashes, other exits, and members that fell silent.

use std::collections::BTreeSet;

use super::{Key, Kind, Problem, ProblemObservation};
use crate::Findings;
use crate::apps::model::App;
use crate::apps::stops::{InstanceStop, Silent, StopFailure};
use crate::explanation::model::Subject;
use crate::incident::advice::{ClientCause, fix_for};
use chaos_app_tracker::timing::FAILOVER_TIME;
use chaos_common::digits::{counted, listed, moment_ms};
use chaos_recording::apps::{Exit, Failure};
use chaos_recording::evidence::Stage;
use chaos_recording::files::millis;

pub(super) fn find(app: &App, findings: &Findings) -> Vec<Problem> {
    let mut problems = Vec::from_iter(crash(app, findings));
    // The crash stands for all exits of the instances that crashed.
    let crashes = app.exits.iter().filter(|exit| exit.what.is_crash);
    let mut stated = BTreeSet::from_iter(crashes.map(|exit| exit.what.exit.instance));
    for stop in &app.stops {
        let mut problem = match (stop.exit(), stop.silent()) {
            (Some(exit), _) if stated.insert(stop.instance) => exits(app, stop, exit),
            (_, Some(silent)) if silent.is_beside_others => silent_member(app, stop, silent),
            _ => continue,
        };
        explain(&mut problem, app, stop, findings);
        problems.push(problem);
    }
    problems
}

/// `` `billing/0` exited with code 1 at 13.3 s ``.
fn describe_exit(app: &App, exit: &Exit, at_ms: i64) -> String {
    let how = match exit.code {
        Some(code) => format!("exited with code {code}"),
        None => "ended without an exit code".to_owned(),
    };
    let at = moment_ms(at_ms);
    format!("`{}/{}` {how} at {at}", app.name, exit.instance)
}

fn crash(app: &App, findings: &Findings) -> Option<Problem> {
    let name = &app.name;
    let mut crashes = app.exits.iter().filter(|exit| exit.what.is_crash);
    let crash = crashes.next()?;
    let exit = &crash.what.exit;
    let mut effect = describe_exit(app, exit, crash.at_ms);
    if exit.is_restarted {
        let restarts = counted(app.restarts(), "time");
        effect += &format!(", and keeps crashing: it was restarted {restarts}");
    }
    let later_crashes = crashes.count();
    if later_crashes > 0 {
        effect += &format!(", and {} followed", counted(later_crashes, "more exit"));
    }
    let mut problem = Problem {
        key: Key::Crash(name.clone()),
        ..Problem::of_client(Kind::Crash, name, effect)
    };
    // A client's own error often says only that the connection was closed.
    let unsupported = app.unsupported.first();
    if let Some(request) = unsupported.filter(|request| request.at_ms <= crash.at_ms) {
        let text = request.describe(name);
        let subject = Subject::FailedConnections;
        problem.add(ProblemObservation::about(
            subject,
            Some(request.at_ms),
            text,
        ));
    }
    let mut stops = app.stops.iter();
    if let Some(stop) =
        stops.find(|stop| stop.exit() == Some(exit) && millis(stop.at_us) == crash.at_ms)
    {
        explain(&mut problem, app, stop, findings);
    }
    Some(problem)
}

/// All exits of the instance whose first one this is.
fn exits(app: &App, stop: &InstanceStop, exit: &Exit) -> Problem {
    let count = app.exits_of(stop.instance);
    let mut effect = describe_exit(app, exit, millis(stop.at_us));
    if let Some((_, what)) = app.unfinished_exit(stop.instance) {
        effect += &format!(", and {what}");
    } else if exit.is_restarted {
        effect += ", and was restarted";
    }
    if count > 1 {
        effect += &format!(" ({} in all)", counted(count, "exit"));
    }
    let mut problem = Problem {
        key: Key::Exit(app.name.clone(), stop.instance),
        ..Problem::of_client(Kind::Exit, &app.name, effect)
    };
    let has_failed = stop.failure.is_some() || app.given_up.contains(&stop.instance);
    if exit.is_done() && !has_failed {
        problem.observe(None, "if it may end by itself, declare `kind = \"job\"`");
    }
    problem
}

fn silent_member(app: &App, stop: &InstanceStop, silent: Silent) -> Problem {
    let name = &app.name;
    let mut effect = format!(
        "`{name}/{}` stopped reading at {}, and was silent for {}",
        stop.instance,
        moment_ms(millis(stop.at_us)),
        moment_ms(millis(silent.for_us))
    );
    if !silent.is_open {
        effect += ", until a step stopped it";
    }
    let mut stalls = app.stalls().iter();
    if let Some(stall) = stalls.find(|stall| app.lost_members_explain(stall)) {
        effect += &format!("; {}", stall.describe_backlog());
    }
    let mut problem = Problem::of_client(Kind::Outage, name, effect);
    if stop.is_hang() {
        problem.kind = Kind::Hang;
        problem.key = Key::LostMember(name.clone(), stop.instance);
    }
    problem.duration_ms = Some(millis(silent.for_us));
    problem
}

/// Adds the step, the instance's last errors and its silence, and the cause that they prove.
pub(super) fn explain(problem: &mut Problem, app: &App, stop: &InstanceStop, findings: &Findings) {
    let failed_us = stop.failure.as_ref().map(|failure| failure.at_us);
    let at_ms = millis(failed_us.unwrap_or(stop.at_us).max(stop.at_us));
    let began_ms = millis(failed_us.unwrap_or(stop.at_us).min(stop.at_us));
    problem.during_ms.get_or_insert(began_ms..at_ms);
    let mut steps = findings.incidents.iter().filter(|incident| {
        // Without a failure or a stall, nothing shows that a step has reached it.
        let is_own = incident.outage_of(&app.name).is_some()
            || (stop.failure.is_some()
                && incident
                    .named_group
                    .as_ref()
                    .is_none_or(|group| *group == app.name));
        incident.is_step() && is_own && incident.start_ms <= at_ms
    });
    let failover_ms = FAILOVER_TIME.as_millis() as i64;
    if let Some(incident) = steps.next_back()
        && incident
            .end_ms
            .is_none_or(|end_ms| began_ms <= end_ms + failover_ms)
    {
        problem.observe_step(incident);
    }

    if let Some((at_ms, message)) = &stop.logged {
        problem.add(ProblemObservation::logged(*at_ms, "it logged", message));
    }
    if let Some(failure) = &stop.failure {
        problem.add(failure_observation(failure));
    }
    if let (None, Some((apis, idle_us))) = (stop.exit(), &stop.blocked) {
        let text = format!(
            "it was still waiting for a response to {}, and had neither timed out nor connected \
             again for {}",
            listed(apis),
            moment_ms(millis(*idle_us))
        );
        problem.observe(None, text);
    }
    if let Some(silent) = stop.silent().filter(|silent| silent.has_given_up) {
        let (at_ms, what) = match silent.of_member {
            Some(silence) if silence.has_left => (Some(millis(stop.at_us)), "it left its group"),
            Some(_) => (None, "it then sent no request as a consumer"),
            None => (None, "it then made no attempt to write"),
        };
        let text = format!("{what}; its process kept running");
        problem.add(ProblemObservation::about(Subject::Silence, at_ms, text));
    }
    if let Some((second, cause)) = ClientCause::from_stop(stop) {
        let what = if stop.exit().is_some() {
            "exited"
        } else {
            "stopped"
        };
        problem.cause = Some(format!(
            "it {what} after a temporary error; the cluster served such requests again at {second} s"
        ));
        problem.fixes = Vec::from_iter(fix_for(app, &cause));
    }
}

fn failure_observation(last: &StopFailure) -> ProblemObservation {
    let broker = last
        .node
        .map_or("a broker".to_owned(), |node| format!("broker {node}"));
    let (subject, text) = match &last.failure {
        Failure::Response { api, error } => (
            Subject::Error(error.clone()),
            format!("its {api} request got {error}"),
        ),
        Failure::Connection { stage } => (
            Subject::FailedConnections,
            match stage {
                Stage::Lookup => format!("its lookup of the name of {broker} failed"),
                Stage::Connect => format!("its attempt to connect to {broker} failed"),
                Stage::Tls => format!("its TLS handshake with {broker} failed"),
                Stage::Login => format!("its login to {broker} failed"),
                Stage::Established => format!("it lost its connection to {broker}"),
                Stage::Timeout => format!("it gave up waiting for a response from {broker}"),
            },
        ),
    };
    ProblemObservation::about(subject, Some(millis(last.at_us)), text)
}
