//! Decides which fault, if any, a request gets.

use std::time::Duration;

use kafka_protocol::messages::ApiKey;
use rand::RngExt;
use rand_chacha::ChaCha12Rng;

use super::fault::Fault;
use super::model::{Body, Call};
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, ClientPhase, Precondition};

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Rule {
    pub fault: Fault,
    /// The connection's responses wait this long first.
    pub wait: Duration,
    /// `None`: every API that the fault applies to.
    pub api: Option<i16>,
    pub phase: Option<ClientPhase>,
    pub precondition: Option<Precondition>,
    /// For this long after a firing, the fault hits every request that it applies to. A reset hits
    /// every request to that broker.
    pub duration: Duration,
    /// Requests match only once the rule at this position has fired, and `after_for` has passed.
    pub after: Option<usize>,
    pub after_for: Duration,
    /// The first matching request on which it fires, from 1.
    pub nth: u64,
    pub times: u64,
    /// The probability with which it fires on such a request.
    pub share: f64,
}

impl Rule {
    /// It fires on every request that the fault applies to.
    pub fn always(fault: Fault) -> Self {
        Self {
            fault,
            wait: Duration::ZERO,
            api: None,
            phase: None,
            precondition: None,
            duration: Duration::ZERO,
            after: None,
            after_for: Duration::ZERO,
            nth: 1,
            times: u64::MAX,
            share: 1.0,
        }
    }

    /// The API of the requests that it hits. `None` if there are several.
    pub fn only_api(&self) -> Option<i16> {
        match self.fault {
            Fault::Error { api, .. } | Fault::ErrorAfter { api, .. } | Fault::Delay { api, .. } => {
                Some(api)
            }
            Fault::Reject | Fault::WrongLeaderHint => Some(ApiKey::Produce as i16),
            _ => self.api,
        }
    }

    fn applies_to(&self, call: &Call) -> bool {
        self.api.is_none_or(|api| api == call.api)
            && self.fault.applies_to(call)
            && self
                .precondition
                .is_none_or(|needed| call.preconditions.contains(&needed))
    }
}

#[derive(Debug)]
struct CountedRule {
    rule: Rule,
    matched: u64,
    fired: u64,
    fired_at: Option<Moment>,
    broker: Option<BrokerId>,
    /// The hash of the first record of each batch at which it last fired, until a rule fires at
    /// their retry.
    records: Vec<u64>,
}

impl CountedRule {
    fn new(rule: Rule) -> Self {
        Self {
            rule,
            matched: 0,
            fired: 0,
            fired_at: None,
            broker: None,
            records: Vec::new(),
        }
    }

    fn still_hits(&self, call: &Call, broker: BrokerId) -> bool {
        let is_hit = if matches!(self.rule.fault, Fault::LoseRequest(_)) {
            self.broker == Some(broker)
        } else {
            self.rule.applies_to(call)
        };
        is_hit
            && self
                .fired_at
                .is_some_and(|at| call.sent_at < at + self.rule.duration)
    }
}

/// The hashes of the records of each batch.
fn batches(call: &Call) -> &[Vec<u64>] {
    if let Body::Produce(produce) = &call.body {
        &produce.records
    } else {
        &[]
    }
}

/// The plan's rules in their order, and after them the rule of the last `protocol` step.
#[derive(Debug, Default)]
pub struct Rules {
    all: Vec<CountedRule>,
    planned: usize,
}

impl Rules {
    pub fn new(planned: &[Rule]) -> Self {
        Self {
            all: planned.iter().copied().map(CountedRule::new).collect(),
            planned: planned.len(),
        }
    }

    /// If a step's rule was in force, returns how often it fired.
    pub fn replace_step_rule(&mut self, rule: Option<Rule>) -> Option<u64> {
        let fired = self.all.get(self.planned).map(|former| former.fired);
        self.all.truncate(self.planned);
        self.all.extend(rule.map(CountedRule::new));
        fired
    }

    pub fn step_rule(&self) -> Option<Rule> {
        self.all.get(self.planned).map(|counted| counted.rule)
    }

    /// The rule whose fault hits the request, and the position and the fault of the plan's rule
    /// that fires on it, if one does.
    pub(super) fn choose(
        &mut self,
        call: &Call,
        broker: BrokerId,
        phase: impl Fn() -> ClientPhase,
        rng: &mut ChaCha12Rng,
    ) -> Option<(Rule, Option<(usize, Fault)>)> {
        let lasting = self
            .all
            .iter()
            .find(|armed| armed.still_hits(call, broker))
            .map(|armed| armed.rule);
        let Some(at) = self.fire(call, lasting.is_some(), phase, rng) else {
            return lasting.map(|rule| (rule, None));
        };
        self.all[at].broker = Some(broker);
        let rule = self.all[at].rule;
        Some((
            lasting.unwrap_or(rule),
            (at < self.planned).then_some((at, rule.fault)),
        ))
    }

    /// Fires the first rule that is due. Every rule counts the request, but only an action counts
    /// one that `has_fault` already.
    fn fire(
        &mut self,
        call: &Call,
        has_fault: bool,
        phase: impl Fn() -> ClientPhase,
        rng: &mut ChaCha12Rng,
    ) -> Option<usize> {
        let mut chosen = None;
        for at in 0..self.all.len() {
            let CountedRule { rule, fired, .. } = self.all[at];
            let repeats = |earlier: usize| {
                batches(call)
                    .iter()
                    .flatten()
                    .any(|record| self.all[earlier].records.contains(record))
            };
            let is_in = |wanted| {
                if wanted == ClientPhase::Retry {
                    rule.after.is_some_and(repeats)
                } else {
                    wanted == phase()
                }
            };
            let is_match = fired < rule.times
                && rule.applies_to(call)
                && (!has_fault || rule.fault == Fault::Action)
                && (at >= self.planned || rule.fault.reaches_client(call))
                && rule.after.is_none_or(|earlier| {
                    self.all[earlier]
                        .fired_at
                        .is_some_and(|at| call.sent_at.since(at) >= rule.after_for)
                })
                && rule.phase.is_none_or(is_in);
            if !is_match {
                continue;
            }
            self.all[at].matched += 1;
            if chosen.is_none()
                && self.all[at].matched >= rule.nth
                && rng.random::<f64>() < rule.share
            {
                chosen = Some(at);
            }
        }
        let at = chosen?;
        let rule = self.all[at].rule;
        self.all[at].fired += 1;
        self.all[at].fired_at = Some(call.sent_at);
        self.all[at].records = batches(call)
            .iter()
            .filter_map(|records| records.first().copied())
            .collect();
        if let Some(earlier) = rule.after
            && rule.phase == Some(ClientPhase::Retry)
        {
            self.all[earlier].records.clear();
        }
        Some(at)
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;
    use crate::proxy::Produce;

    fn call(api: i16, ms: u64, body: Body) -> Call {
        let sent_at = Moment(ms * 1_000);
        let preconditions = Vec::new();
        Call {
            api,
            version: 9,
            correlation_id: 0,
            client_id: None,
            bytes: 0,
            sent_at,
            expects_response: true,
            body,
            preconditions,
        }
    }

    fn choose(
        rules: &mut Rules,
        call: &Call,
        broker: i32,
    ) -> Option<(Rule, Option<(usize, Fault)>)> {
        rules.choose(
            call,
            BrokerId(broker),
            || ClientPhase::Recovery,
            &mut ChaCha12Rng::seed_from_u64(1),
        )
    }

    #[test]
    fn a_lasting_reset_hits_every_request_to_one_broker() {
        let reset = Rule::always(Fault::LoseRequest(Duration::ZERO));
        let mut rules = Rules::new(&[Rule {
            times: 1,
            api: Some(12),
            duration: Duration::from_secs(1),
            ..reset
        }]);
        for (api, ms, broker, is_hit) in [
            (3, 0, 2, false),
            (12, 10, 2, true),
            (3, 20, 2, true),
            (12, 30, 1, false),
            (12, 1_010, 2, false),
        ] {
            assert_eq!(
                choose(&mut rules, &call(api, ms, Body::Other), broker).is_some(),
                is_hit,
                "{ms}"
            );
        }
    }

    #[test]
    fn a_retry_is_the_next_request_with_the_records_of_the_earlier_firing() {
        let first = Rule {
            times: 1,
            ..Rule::always(Fault::LoseRequest(Duration::ZERO))
        };
        let mut rules = Rules::new(&[
            first,
            Rule {
                after: Some(0),
                phase: Some(ClientPhase::Retry),
                times: 2,
                ..first
            },
        ]);
        let mut choose = |records: &[u64]| {
            let call = call(
                0,
                0,
                Body::Produce(Produce {
                    records: vec![records.to_vec()],
                    ..Produce::default()
                }),
            );
            choose(&mut rules, &call, 1).and_then(|(_, fired)| Some(fired?.0))
        };
        let requests: [&[u64]; 4] = [&[1, 2], &[3], &[4, 1, 2], &[1, 2]];
        assert_eq!(requests.map(&mut choose), [Some(0), None, Some(1), None]);
    }
}
