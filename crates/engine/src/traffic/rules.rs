//! Converts the plan's `[[rule]]` tables to the proxy's rules.

use std::time::Duration;

use chaos_kafka::proxy::errors::broker_error;
use chaos_kafka::proxy::{Fault, Rule};
use chaos_kafka::wire::names::{api_key, error_named};
use chaos_model::{RuleAction, RuleSpec};

/// The default of the brokers' `connections.max.idle.ms`.
const SILENCE_MAX: Duration = Duration::from_secs(600);

/// The rules of one application, for its proxy. The plan check has accepted their names.
pub(crate) fn proxy_rules(specs: &[RuleSpec]) -> Option<Vec<Rule>> {
    let rule = |RuleSpec {
                    fault: spec, after, ..
                }: &RuleSpec| {
        let api = api_key(&spec.api);
        let code = || spec.error.as_deref().and_then(error_named);
        let fault = match spec.action {
            RuleAction::Error => Fault::Error {
                api: api?,
                code: code()?,
            },
            RuleAction::ErrorAfter => Fault::ErrorAfter {
                api: api?,
                code: code()?,
            },
            RuleAction::Reset => Fault::LoseRequest(Duration::ZERO),
            RuleAction::LoseRequest => Fault::LoseRequest(spec.delay().unwrap_or(SILENCE_MAX)),
            RuleAction::LoseResponse => Fault::LoseResponse(spec.delay().unwrap_or(SILENCE_MAX)),
            RuleAction::Delay => Fault::Delay {
                api: api?,
                delay: spec.delay()?,
            },
            RuleAction::Hold => Fault::Hold(spec.delay()?),
            _ => Fault::Action,
        };
        let after = specs
            .iter()
            .position(|earlier| Some(&earlier.name) == after.as_ref());
        Some(Rule {
            fault,
            wait: spec.error_delay(),
            api,
            phase: spec.phase,
            precondition: spec
                .error
                .as_deref()
                .and_then(|error| broker_error(&spec.api, error)?.precondition),
            duration: spec.duration(),
            after,
            after_for: spec.wait(),
            nth: spec.nth,
            times: spec.times,
            share: 1.0,
        })
    };
    specs.iter().map(rule).collect()
}
