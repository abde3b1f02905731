//! What kept an application from being served although the cluster was ready: names, credentials,
//! protocol faults, rebalances and processes that were down.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use super::access::{self, TimedAccess};
use super::index::Quota;
use chaos_causes::Cause;
use chaos_causes::{Reason, Why, is_first_fetch, reason};
use chaos_common::clock::SECOND_US;
use chaos_common::ids::BrokerId;
use chaos_recording::apps::{AppEnvelope, AppEvent, ProcessState, app_of_reader, owner_of};
use chaos_recording::layer_events::Layer;

/// An injected fault also explains the time that the client needs for its retry.
const RETRY_TIME: Duration = Duration::from_millis(1_300);

#[derive(Clone, Debug, Default)]
struct AppInterruptions {
    access: Vec<TimedAccess>,
    /// By the error that the faults put into responses, if any.
    injected: BTreeMap<Option<i16>, Vec<Range<i64>>>,
    rebalances: Vec<Range<i64>>,
    went_down_us: Vec<i64>,
    acks: BTreeSet<i16>,
    /// When it connected to the bootstrap address of each broker.
    bootstraps_us: BTreeMap<BrokerId, Vec<i64>>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Interruptions {
    apps: BTreeMap<String, AppInterruptions>,
    pub(super) quota: Quota<1_000_000>,
}

impl Interruptions {
    pub(super) fn fold(&mut self, time_us: i64, AppEnvelope { app, event }: &AppEnvelope) {
        let app = self.apps.entry(app.clone()).or_default();
        match event {
            AppEvent::Acks { acks } => {
                app.acks.insert(*acks);
            }
            &AppEvent::Access {
                instance,
                node,
                what,
            } if self.quota.take() => {
                app.access.push(TimedAccess {
                    at_us: time_us,
                    instance,
                    node,
                    what,
                });
            }
            AppEvent::Injected { for_us, error } if self.quota.take() => {
                let until_us = time_us + for_us + RETRY_TIME.as_micros() as i64;
                let periods = app.injected.entry(*error).or_default();
                match periods.last_mut().filter(|last| last.end >= time_us) {
                    Some(last) => last.end = until_us.max(last.end),
                    // The request that it hit was sent a moment earlier.
                    None => periods.push(time_us - SECOND_US / 4..until_us),
                }
            }
            AppEvent::Bootstrapped { node } if self.quota.take() => {
                app.bootstraps_us.entry(*node).or_default().push(time_us);
            }
            AppEvent::Rebalance { took_us, .. } if self.quota.take() => {
                app.rebalances.push(time_us - took_us..time_us);
            }
            AppEvent::Exit(_)
            | AppEvent::Process {
                state: ProcessState::Paused,
                ..
            } if self.quota.take() => {
                app.went_down_us.push(time_us);
            }
            _ => {}
        }
    }

    /// Whether the wire shows that a group does not wait for followers.
    pub(super) fn needs_only_leader(&self, group: &str) -> bool {
        app_of_reader(group).is_some()
            || self
                .apps
                .get(group)
                .is_some_and(|app| !app.acks.is_empty() && !app.acks.contains(&-1))
    }

    pub(super) fn is_injected(&self, group: &str, code: i16, at_us: i64) -> bool {
        let periods = self
            .apps
            .get(owner_of(group))
            .and_then(|app| app.injected.get(&Some(code)));
        periods.is_some_and(|periods| periods.iter().any(|during| during.contains(&at_us)))
    }

    /// The broker behind the only bootstrap address that an application used in the whole run, and
    /// when it connected there.
    pub(super) fn only_bootstrap(&self, group: &str) -> Option<(BrokerId, &[i64])> {
        let bootstraps_us = &self.apps.get(owner_of(group))?.bootstraps_us;
        let (node, times_us) = bootstraps_us.first_key_value()?;
        (bootstraps_us.len() == 1).then_some((*node, times_us))
    }

    /// The interruptions of an outage, the most specific first. They can overlap.
    pub(super) fn during_outage(
        &self,
        (group, producer): (&str, u32),
        leader: Option<BrokerId>,
        outage: &Range<i64>,
    ) -> Vec<(Range<i64>, Reason)> {
        let Some(app) = self.apps.get(owner_of(group)) else {
            return Vec::new();
        };
        let period = |during: &Range<i64>, cause, why| {
            (during.clone(), reason(cause, Layer::Delivery, None, why))
        };
        let instance = app_of_reader(group).is_none().then_some(producer);
        let mut all = leader
            .map(|leader| access::periods(&app.access, instance, leader, outage))
            .unwrap_or_default();
        // What kept a process from the brokers does not explain the time after its end.
        for (during, _) in &mut all {
            during.end = app
                .went_down_us
                .iter()
                .copied()
                .filter(|down_us| *down_us > during.start)
                .fold(during.end, i64::min);
        }
        // Every fault is also recorded without its error, and that entry sorts first.
        for (error, periods) in app.injected.iter().rev() {
            all.extend(
                periods
                    .iter()
                    .map(|during| period(during, Cause::ProtocolFault, Why::Injected(*error))),
            );
        }
        if app_of_reader(group).is_some() {
            for &Range { start, end } in &app.rebalances {
                let end = if is_first_fetch(end, outage.end) {
                    outage.end
                } else {
                    end
                };
                all.push(period(&(start..end), Cause::Rebalance, Why::Rebalancing));
            }
            let began_with_it = app
                .went_down_us
                .iter()
                .any(|down_us| (down_us - outage.start).abs() < SECOND_US);
            if began_with_it {
                all.push(period(outage, Cause::MemberDown, Why::ProcessDown));
            }
        }
        all.retain(|(during, _)| {
            !during.is_empty() && during.start < outage.end && outage.start < during.end
        });
        all
    }
}
