//! Explains the records that a producer gave up on during a failover.

use super::{Key, Kind, Problem};
use crate::account::Account;
use crate::incident::advice::{Case, ClientCause, Proven, fix_for, is_failover};
use crate::{Analysis, Findings};
use chaos_common::digits::moment_ms;

pub(super) fn explain(problems: &mut [Problem], analysis: &Analysis, findings: &Findings) {
    for problem in problems {
        let [client] = &problem.clients[..] else {
            continue;
        };
        let mut apps = findings.apps.iter();
        let Some(app) = apps.find(|app| app.is_process() && app.name == *client) else {
            if problem.kind == Kind::Failed {
                explain_expiry(problem, analysis, findings);
            }
            continue;
        };
        let incidents = &findings.incidents;
        let cause = match (problem.kind, &problem.key) {
            (Kind::Failed | Kind::Shortfall, _) => {
                let mut accounts = findings.accounts.iter();
                let account = accounts.find(|account| account.client == app.name);
                let logged = account.and_then(Account::logged_failures);
                // Its log also has the records that were written after all.
                let shortfall = logged
                    .or(problem.estimated_records)
                    .map_or(0, |records| records + app.stored_unknowingly());
                ClientCause::from_dropped_records(app, incidents, shortfall)
            }
            (Kind::Lost, Key::Flow(..)) => {
                ClientCause::from_missing_outputs(app, incidents, problem.proven_records())
            }
            _ => None,
        };
        let Some(cause) = cause else {
            continue;
        };
        if problem.cause.is_none() {
            let mut text = "it gave up on records that it could have sent again".to_owned();
            if app.longest_outage_ms > 0 {
                text += &format!(", in an outage of {}", moment_ms(app.longest_outage_ms));
            }
            problem.cause = Some(text);
        }
        problem.fixes.extend(fix_for(app, &cause));
    }
}

/// The records of a built-in producer expired during an outage that ended later.
fn explain_expiry(problem: &mut Problem, analysis: &Analysis, findings: &Findings) {
    let client = &problem.clients[0];
    let outages = findings
        .incidents
        .iter()
        .filter_map(|incident| incident.outage_of(client));
    let Some(longest) = outages.max_by_key(|outage| (outage.is_open(), outage.longest_outage_ms))
    else {
        return;
    };
    let has_expired = analysis.errors.sums().any(|(key, sum)| {
        key.group == *client
            && key.is_failure()
            && key.kind == "TimeoutException"
            && sum.first_us <= longest.stall_us.end
            && longest.stall_us.start <= sum.last_us
    });
    if has_expired && is_failover(longest) {
        let case = Case {
            cause_ms: longest.longest_outage_ms,
            ..Case::new(analysis, client, vec![Proven::Expired])
        };
        let advice = case.advice();
        problem.fixes.extend(advice);
    }
}
