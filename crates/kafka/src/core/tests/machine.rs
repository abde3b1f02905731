//! The metadata machine alone, driven by requests and responses.

use std::sync::Arc;
use std::time::Duration;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use super::lab::{START, cluster_metadata, config, partition, topic, topic_metadata};
use crate::core::metadata::{Accepted, MetadataMachine, UpdateRequest};
use crate::event::UpdateReason;
use crate::wire::producer_messages::{DecodedMetadata, DecodedTopic};
use chaos_common::clock::Moment;
use chaos_common::ids::HostPort;

pub(super) struct MetadataLab {
    pub(super) machine: MetadataMachine,
    pub(super) now: Moment,
    random: ChaCha8Rng,
}

impl MetadataLab {
    pub(super) fn new(properties: &[(&str, &str)]) -> Self {
        let bootstrap = vec![HostPort::new("127.0.0.1", 9001)];
        Self {
            machine: MetadataMachine::new(&config(properties), bootstrap),
            now: START,
            random: ChaCha8Rng::seed_from_u64(8),
        }
    }

    /// A machine that has had its first response and knows `orders` with two partitions.
    pub(super) fn warmed_up(properties: &[(&str, &str)]) -> Self {
        let mut lab = Self::new(properties);
        lab.machine.add_topic(&topic("orders"), lab.now);
        lab.exchange(vec![orders(7, 2, 5)]);
        lab
    }

    pub(super) fn accept(
        &mut self,
        request: &UpdateRequest,
        response: DecodedMetadata,
    ) -> Accepted {
        self.machine
            .accept(request, response, self.now, true, &mut self.random)
    }

    /// Takes the next request and responds with these topics.
    pub(super) fn exchange(&mut self, topics: Vec<DecodedTopic>) -> UpdateRequest {
        let request = self.machine.next_request(self.now);
        self.accept(&request, cluster_metadata(2, topics));
        request
    }

    pub(super) fn full_update(&mut self, topics: Vec<DecodedTopic>) {
        self.machine.request_update(UpdateReason::Disconnect);
        self.exchange(topics);
    }

    /// The shortest and longest wait, over enough draws to reach both bounds.
    pub(super) fn waits(&mut self) -> (Duration, Duration) {
        let draws =
            (0..20_000).map(|_| self.machine.time_to_next_update(self.now, &mut self.random));
        draws.fold(
            (Duration::MAX, Duration::ZERO),
            |(shortest, longest), wait| (shortest.min(wait), longest.max(wait)),
        )
    }

    /// `waits` in whole milliseconds.
    pub(super) fn waits_ms(&mut self) -> (u128, u128) {
        let (shortest, longest) = self.waits();
        (shortest.as_millis(), longest.as_millis())
    }
}

/// The topic `orders` with this number of partitions, all led by broker 1.
pub(super) fn orders(id: u128, partitions: i32, epoch: i32) -> DecodedTopic {
    topic_metadata(
        "orders",
        id,
        (0..partitions)
            .map(|index| partition(index, 1, epoch))
            .collect(),
    )
}

#[test]
fn clients_share_a_view_only_while_their_metadata_is_equal() {
    let mut labs = [(); 2].map(|()| MetadataLab::new(&[]));
    labs[1].machine.views = labs[0].machine.views.clone();
    let learn = |lab: &mut MetadataLab, epoch| {
        lab.machine.add_topic(&topic("orders"), lab.now);
        lab.exchange(vec![orders(7, 2, epoch)]);
    };
    let views = |labs: &[MetadataLab; 2]| {
        labs.each_ref()
            .map(|lab| Arc::clone(lab.machine.snapshot().topic(&topic("orders")).unwrap()))
    };
    for lab in &mut labs {
        learn(lab, 5);
    }
    let [first, second] = views(&labs);
    assert!(Arc::ptr_eq(&first, &second));

    learn(&mut labs[0], 6);
    assert_eq!(
        views(&labs).map(|view| view.partitions[0].epoch.unwrap().0),
        [6, 5]
    );
    learn(&mut labs[1], 6);
    let [third, fourth] = views(&labs);
    assert!(Arc::ptr_eq(&third, &fourth));
    drop(second);
    assert_eq!(
        Arc::strong_count(&first),
        1,
        "the pool keeps no outdated view alive"
    );
}
