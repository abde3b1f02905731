//! Decides which fault, if any, a request gets.

use rand::RngExt;
use rand_chacha::ChaCha12Rng;

use super::fault::Fault;
use super::model::Call;
use crate::ids::ClientPhase;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Rule {
    pub(crate) fault: Fault,
    /// `None`: every API that the fault applies to.
    pub(crate) api: Option<i16>,
    pub(crate) phase: Option<ClientPhase>,
    /// Requests match only once the rule at this position has fired.
    pub(crate) after: Option<usize>,
    /// The first matching request on which it fires, from 1.
    pub(crate) nth: u64,
    pub(crate) times: u64,
    /// The probability with which it fires on such a request.
    pub(crate) share: f64,
}

impl Rule {
    /// It fires on every request that the fault applies to.
    pub(crate) fn always(fault: Fault) -> Self {
        Self { fault, api: None, phase: None, after: None, nth: 1, times: u64::MAX, share: 1.0 }
    }
}

#[derive(Debug)]
struct Counted {
    rule: Rule,
    matched: u64,
    fired: u64,
}

/// The plan's rules in their order, and after them the rule of the last `protocol` step.
#[derive(Debug, Default)]
pub(crate) struct Rules {
    all: Vec<Counted>,
    planned: usize,
}

impl Rules {
    pub(crate) fn new(planned: &[Rule]) -> Self {
        Self { all: planned.iter().map(|&rule| Counted { rule, matched: 0, fired: 0 }).collect(), planned: planned.len() }
    }

    /// If a step's rule was in force, returns how often it fired.
    pub(crate) fn replace_step_rule(&mut self, rule: Option<Rule>) -> Option<u64> {
        let fired = self.all.get(self.planned).map(|former| former.fired);
        self.all.truncate(self.planned);
        self.all.extend(rule.map(|rule| Counted { rule, matched: 0, fired: 0 }));
        fired
    }

    pub(crate) fn has_step_rule(&self) -> bool {
        self.all.len() > self.planned
    }

    /// The fault of the first rule that is due, and the rule's position if it is one of the plan's. Every rule counts the request.
    pub(super) fn choose(&mut self, call: &Call, phase: impl Fn() -> ClientPhase, rng: &mut ChaCha12Rng) -> Option<(Fault, Option<usize>)> {
        let mut chosen = None;
        for at in 0..self.all.len() {
            let Counted { rule, fired, .. } = self.all[at];
            let is_match = fired < rule.times
                && rule.api.is_none_or(|api| api == call.api)
                && rule.fault.applies_to(call)
                && rule.after.is_none_or(|earlier| self.all[earlier].fired > 0)
                && rule.phase.is_none_or(|wanted| wanted == phase());
            if !is_match {
                continue;
            }
            self.all[at].matched += 1;
            if chosen.is_none() && self.all[at].matched >= rule.nth && rng.random::<f64>() < rule.share {
                chosen = Some(at);
            }
        }
        let at = chosen?;
        self.all[at].fired += 1;
        Some((self.all[at].rule.fault, Some(at).filter(|at| *at < self.planned)))
    }
}
