//! Records the lookups and the failed handshakes that keep a client from a broker, and when it is
//! served again. Pure.

use std::collections::BTreeMap;

use kafka_protocol::messages::ApiKey;

use super::Tracker;
use super::connection::Connection;
use super::timing::{REQUEST_TIMEOUT, RESOLUTION};
use chaos_common::clock::Moment;
use chaos_common::ids::{AccessEvent, BrokerId};
use chaos_recording::apps::AppEvent;

#[derive(Debug, Default)]
pub(super) struct Access {
    /// By broker: the last event, its instance and its time.
    last: BTreeMap<BrokerId, (AccessEvent, Option<u32>, Moment)>,
    /// The last recorded connection to each bootstrap address.
    bootstrapped_at: BTreeMap<BrokerId, Moment>,
    /// Until then, a correct client may still try an address without a broker.
    pub(super) may_be_stale_until: Moment,
}

impl Tracker {
    pub(super) fn report_name(&mut self, at: Moment, node: BrokerId, what: AccessEvent) {
        self.signals.name(at, node, what);
        self.report_access(at, None, node, what);
    }

    /// `instance` is `None` if it is unknown. A repetition is recorded only once per
    /// [`RESOLUTION`].
    pub(super) fn report_access(
        &mut self,
        at: Moment,
        instance: Option<u32>,
        node: BrokerId,
        what: AccessEvent,
    ) {
        if matches!(what, AccessEvent::Moved | AccessEvent::DeadAddressFirst) {
            // A JVM keeps an address for about one request timeout, and the last attempt to connect
            // to it can take another.
            self.access.may_be_stale_until = at + 2 * REQUEST_TIMEOUT;
        }
        if self.access.last.get(&node).is_none_or(|last| {
            (last.0, last.1) != (what, instance) || at.since(last.2) >= RESOLUTION
        }) {
            self.access.last.insert(node, (what, instance, at));
            self.outbox.event(
                at,
                AppEvent::Access {
                    instance,
                    node,
                    what,
                },
            );
        }
    }

    pub(super) fn report_bootstrap(&mut self, at: Moment, node: BrokerId) {
        if self
            .access
            .bootstrapped_at
            .get(&node)
            .is_none_or(|last| at.since(*last) >= RESOLUTION)
        {
            self.access.bootstrapped_at.insert(node, at);
            self.outbox.event(at, AppEvent::Bootstrapped { node });
        }
    }

    pub(super) fn follow_access(&mut self, at: Moment, connection: &mut Connection, api: i16) {
        let is_handshake = matches!(
            ApiKey::try_from(api),
            Ok(ApiKey::ApiVersions | ApiKey::SaslHandshake | ApiKey::SaslAuthenticate)
        );
        if !is_handshake
            && !std::mem::replace(&mut connection.is_served, true)
            && !self.access.last.is_empty()
        {
            self.report_access(
                at,
                connection.instance,
                connection.node,
                AccessEvent::Served,
            );
        }
    }
}
