//! Limits between the clients and the brokers: bandwidth, socket buffers and distance.

use std::ops::Range;

use super::{EXHAUSTED, Evidence, millis, percent};
use crate::load_test::model::{Limit, LimitKind};
use crate::settings::property;
use chaos_common::digits::{bytes, grouped};
use chaos_common::ids::BrokerId;

/// Two byte rates are equal if their ratio is in this range.
const EQUAL: Range<f64> = 0.8..1.25;
/// A link has room if it carried this multiple of the load.
const ROOM: f64 = 1.5;
/// Linux doubles a socket's buffer, and uses a part of that for the window.
const WINDOW_PER_BUFFER: Range<f64> = 0.7..2.0;
/// A shorter idle round trip is mostly the broker's own time.
const DISTANT_US: f64 = 3_000.0;

/// Only bandwidth gives small and large requests the same byte rate. A CPU or a round trip favours
/// the large ones.
fn is_full(sent: f64, [small, large]: [u64; 2]) -> bool {
    EQUAL.contains(&(small as f64 / large as f64)) && EQUAL.contains(&(sent / large as f64))
}

impl Evidence<'_> {
    /// By all links together, in small requests and in large ones.
    fn carried(&self) -> Option<[u64; 2]> {
        let probed = self
            .analysis
            .load_test
            .links
            .values()
            .filter_map(|link| link.bytes_per_second);
        probed.reduce(|sum, [small, large]| [sum[0] + small, sum[1] + large])
    }

    /// Whether the probe rules bandwidth out: the links carried more, or their rate depended on the
    /// size of the requests.
    pub(super) fn is_link_ruled_out(&self) -> bool {
        let Some(carried) = self.carried() else {
            return false;
        };
        let [small, large] = carried.map(|rate| rate as f64);
        let has_room = self
            .analysis
            .sent_bytes_per_second(self.test)
            .is_some_and(|sent| large >= ROOM * sent);
        let is_near = self
            .analysis
            .load_test
            .links
            .values()
            .all(|link| (link.idle_round_trip_us as f64) < DISTANT_US);
        large > 0.0 && (has_room || (is_near && large >= ROOM * small))
    }

    /// Whether padding to this broker reached the same rate in small and large requests, or was not
    /// sent.
    pub(super) fn may_be_link_to(&self, node: BrokerId) -> bool {
        let Some(carried) = self
            .analysis
            .load_test
            .links
            .get(&node)
            .and_then(|link| link.bytes_per_second)
        else {
            return true;
        };
        let [small, large] = carried.map(|rate| rate as f64);
        small >= EQUAL.start * large && self.sent_to(node).is_none_or(|sent| large < ROOM * sent)
    }

    pub(super) fn link(&self) -> Option<Limit> {
        let all = (
            None,
            self.analysis.sent_bytes_per_second(self.test)?,
            self.carried()?,
        );
        let links = self.analysis.load_test.links.iter();
        let single = links.filter_map(|(node, link)| {
            Some((Some(*node), self.sent_to(*node)?, link.bytes_per_second?))
        });
        let (broker, sent, [_, carried]): (Option<BrokerId>, _, _) = std::iter::once(all)
            .chain(single)
            .find(|(_, sent, carried)| is_full(*sent, *carried))?;
        let evidence = format!(
            "the producers sent {}/s, and padding alone reached {}/s",
            bytes(sent as u64),
            bytes(carried)
        );
        let texts = ["Add bandwidth.", "Spare capacity is idle at a lower load."];
        Some(Limit {
            broker,
            ..self.found(
                LimitKind::Link,
                evidence,
                "bandwidth",
                &self.higher_rate("link", "rate"),
                texts,
            )
        })
    }

    /// A connection carries one TCP window per round trip.
    pub(super) fn socket_buffers(&self) -> Option<Limit> {
        const OF_BROKER: &str = "socket.receive.buffer.bytes";
        if !self.is_link_ruled_out() || self.distance().is_some() {
            return None;
        }
        let (node, _) = self.in_flight()?;
        let round_trip_us = self
            .idle_round_trip_us(node)
            .filter(|us| *us >= DISTANT_US)?;
        let of_producer = property("send.buffer.bytes", 131_072);
        let buffers = [
            (
                OF_BROKER,
                self.property(OF_BROKER)
                    .find(|(broker, _)| *broker == node)
                    .and_then(|(_, size)| size.parse().ok()),
            ),
            (
                of_producer.name,
                self.analysis
                    .settings
                    .of_group(&self.group.name, of_producer),
            ),
        ];
        let (size, setting) = buffers
            .into_iter()
            .filter_map(|(name, size)| Some((u64::try_from(size?).ok()?, name)))
            .min()?;
        let window = self.sent_to(node)? / self.clients() * round_trip_us / 1e6;
        let evidence = format!(
            "a connection carried {} per round trip of {}, and {setting} is {}; more connections \
             carried {}/s",
            bytes(window as u64),
            millis(round_trip_us),
            grouped(size),
            bytes(self.carried()?[1])
        );
        WINDOW_PER_BUFFER
            .contains(&(window / size as f64))
            .then(|| Limit::of(LimitKind::SocketBuffers, evidence).probable())
    }

    /// All allowed requests are in flight, and most of their time is the way to the broker and
    /// back.
    pub(super) fn distance(&self) -> Option<Limit> {
        let (node, share) = self.in_flight().filter(|(_, share)| *share >= EXHAUSTED)?;
        let idle_us = self.idle_round_trip_us(node)?;
        let loaded_us = self.produce_round_trip_us()?;
        let requests = self.requests()?;
        let evidence = format!(
            "{} of the allowed requests to broker {node} were in flight; each had {} and took {}, \
             and an idle round trip takes {}",
            percent(share),
            bytes(requests.bytes / requests.requests.max(1)),
            millis(loaded_us),
            millis(idle_us)
        );
        (loaded_us < 2.0 * idle_us).then(|| self.batching(evidence))
    }
}
