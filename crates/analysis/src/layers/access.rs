//! The periods in which a name or a credential kept a client from a partition's leader.

use std::ops::Range;

use chaos_causes::Cause;
use chaos_causes::{Reason, Why, reason};
use chaos_common::ids::AccessEvent::{self, *};
use chaos_common::ids::BrokerId;
use chaos_recording::layer_events::Layer;

#[derive(Clone, Copy, Debug)]
pub(super) struct TimedAccess {
    pub(super) at_us: i64,
    pub(super) instance: Option<u32>,
    pub(super) node: BrokerId,
    pub(super) what: AccessEvent,
}

/// Each obstacle lasts until the next one, or until the client is served. `instance` is `None` if
/// any instance could end the outage.
pub(super) fn periods(
    events: &[TimedAccess],
    instance: Option<u32>,
    leader: BrokerId,
    outage: &Range<i64>,
) -> Vec<(Range<i64>, Reason)> {
    let mut periods: Vec<(Range<i64>, Reason)> = Vec::new();
    let mut obstacle: Option<(BrokerId, AccessEvent)> = None;
    let mut has_looked_up = false;
    let is_from_instance = |event: &&TimedAccess| {
        event
            .instance
            .zip(instance)
            .is_none_or(|(reporter, wanted)| reporter == wanted)
    };
    for &TimedAccess {
        at_us, node, what, ..
    } in events
        .iter()
        .take_while(|event| event.at_us < outage.end)
        .filter(is_from_instance)
    {
        let (at_node, current) = obstacle.unzip();
        if node == leader && matches!(what, Moved | LookedUp) {
            has_looked_up = what == LookedUp;
        }
        let next = match what {
            // A client can need any broker for its metadata.
            LookupFailed | WrongPassword | ExpiredToken | LoginFailed | UntrustedCertificate
                if node == leader || (at_us >= outage.start && obstacle.is_none()) =>
            {
                Some(what)
            }
            Served if node == leader || at_node == Some(node) => None,
            LookedUp if obstacle == Some((node, LookupFailed)) => None,
            _ if node != leader => continue,
            Moved | SentToOldAddress | DeadAddressFirst => Some(what),
            OldConnectionClosed if current == Some(SentToOldAddress) => {
                Some(if has_looked_up { LookedUp } else { Moved })
            }
            LookedUp if current == Some(Moved) => Some(LookedUp),
            LookedUp if current == Some(DeadAddressFirst) => None,
            _ => continue,
        };
        let next = next.map(|what| (node, what));
        if next != obstacle {
            if let Some((during, _)) = periods.last_mut() {
                during.end = during.end.min(at_us);
            }
            if let Some((node, what)) = next {
                periods.push((
                    at_us..i64::MAX,
                    reason(cause_of(what), Layer::Route, Some(node), Why::Access(what)),
                ));
            }
            obstacle = next;
        }
    }
    periods
}

fn cause_of(obstacle: AccessEvent) -> Cause {
    match obstacle {
        Moved | SentToOldAddress | OldConnectionClosed | LookedUp | DeadAddressFirst | Served => {
            Cause::StaleAddress
        }
        LookupFailed => Cause::DnsFailed,
        WrongPassword | ExpiredToken | LoginFailed => Cause::SaslFailed,
        UntrustedCertificate => Cause::TlsFailed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The obstacles of instance 0 in an outage from 10 to 100, while broker 1 leads.
    fn obstacles(events: &[(i64, Option<u32>, i32, AccessEvent)]) -> Vec<(Range<i64>, Why)> {
        let events = events
            .iter()
            .map(|&(at_us, instance, node, what)| TimedAccess {
                at_us,
                instance,
                node: BrokerId(node),
                what,
            });
        let periods = periods(&Vec::from_iter(events), Some(0), BrokerId(1), &(10..100));
        periods
            .into_iter()
            .map(|(during, reason)| (during, reason.why))
            .collect()
    }

    #[test]
    fn a_silent_address_costs_a_request_timeout_and_then_the_rest_of_the_cache() {
        let events = [
            (10, None, 1, Moved),
            (11, Some(0), 1, SentToOldAddress),
            (40, Some(0), 1, OldConnectionClosed),
            (50, Some(1), 1, Served),
            (70, None, 1, LookedUp),
            (71, Some(0), 1, Served),
        ];
        let expected = [
            (10..11, Moved),
            (11..40, SentToOldAddress),
            (40..70, Moved),
            (70..71, LookedUp),
        ];
        assert_eq!(
            obstacles(&events),
            expected.map(|(during, what)| (during, Why::Access(what)))
        );
    }

    #[test]
    fn another_broker_explains_an_outage_only_by_a_failure_during_it() {
        assert_eq!(
            obstacles(&[
                (5, None, 2, LookupFailed),
                (20, None, 2, Moved),
                (30, None, 1, LookedUp)
            ]),
            []
        );
        assert_eq!(
            obstacles(&[(20, Some(0), 2, LoginFailed), (30, Some(0), 1, Served)]),
            [(20..30, Why::Access(LoginFailed))]
        );
    }
}
