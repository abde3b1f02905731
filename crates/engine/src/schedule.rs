//! The engine-independent schedule of a group: which producers share a client, and when records are
//! due.

use std::ops::Range;
use std::sync::Arc;

use crate::recorder::second::DueCount;
use crate::recorder::{SenderProgress, mark};
use chaos_common::ids::ProducerIndex;
use chaos_load::arrivals::DueTimes;
use chaos_load::seed::{Purpose, producer_seed};
use chaos_model::{Arrivals, Load, ProducerSpec};

/// How many producers use one client; the group's last client may have fewer.
pub(super) fn senders_per_client(group: &ProducerSpec) -> u32 {
    group
        .share
        .map_or(1, |share| share.get().clamp(1, mark::MAX_SENDERS))
}

pub(super) fn clients(group: &ProducerSpec) -> u32 {
    group.count.div_ceil(senders_per_client(group))
}

/// The senders of some of the group's producers, before they have sent anything.
pub(super) fn senders(group: &ProducerSpec, producers: Range<u32>) -> Arc<[Arc<SenderProgress>]> {
    let per_client = senders_per_client(group);
    producers
        .map(|index| {
            Arc::new(SenderProgress::new(
                ProducerIndex(index),
                (index / per_client) as usize,
                index % per_client,
            ))
        })
        .collect()
}

/// This producer's start offset in the group's ramp, in microseconds.
pub(super) fn start_us(group: &ProducerSpec, producer: ProducerIndex) -> u64 {
    let start_us = group.ramp.as_micros() * u128::from(producer.0) / u128::from(group.count.max(1));
    u64::try_from(start_us).unwrap_or(u64::MAX)
}

/// A producer's due times, relative to when the group becomes active; `None`: the load has no
/// schedule.
pub(super) fn due_times(
    group: &ProducerSpec,
    seed: u64,
    producer: ProducerIndex,
) -> Option<DueTimes> {
    let Load::Open {
        rate_per_second,
        arrivals,
    } = group.load
    else {
        return None;
    };
    if group.profile.has_backpressure {
        return None;
    }
    let times = match arrivals {
        Arrivals::Constant => DueTimes::constant(rate_per_second, producer, group.count),
        Arrivals::Poisson => DueTimes::poisson(
            rate_per_second,
            producer_seed(seed, &group.name, producer, Purpose::Arrivals),
        ),
    };
    Some(
        times
            .limited(
                &group.profile.schedule,
                group.profile.records_of(producer.0, group.count),
            )
            .starting_at(start_us(group, producer)),
    )
}

pub(super) fn due_counts(
    group: &ProducerSpec,
    seed: u64,
    senders: &[Arc<SenderProgress>],
) -> Vec<DueCount> {
    senders
        .iter()
        .map(|sender| {
            due_times(group, seed, sender.producer).map_or(DueCount::AsSent, DueCount::Schedule)
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroU32;

    use super::*;
    use crate::java::tests::group;

    #[test]
    fn clients_are_shared_in_order_and_the_last_one_has_fewer_senders() {
        let mut group = group(Load::Max);
        group.count = 5;
        group.share = NonZeroU32::new(2);
        let slots: Vec<(usize, u32)> = senders(&group, 0..5)
            .iter()
            .map(|sender| (sender.client, sender.slot))
            .collect();
        assert_eq!(slots, [(0, 0), (0, 1), (1, 0), (1, 1), (2, 0)]);
        assert_eq!(clients(&group), 3);
        group.share = None;
        assert_eq!((clients(&group), senders_per_client(&group)), (5, 1));
    }

    #[test]
    fn only_an_open_load_has_a_schedule() {
        let senders = senders(&group(Load::Max), 0..2);
        assert!(matches!(
            due_counts(&group(Load::Max), 7, &senders)[..],
            [DueCount::AsSent, DueCount::AsSent]
        ));
        let open = group(Load::Open {
            rate_per_second: 10.0,
            arrivals: Arrivals::Constant,
        });
        assert!(matches!(
            due_counts(&open, 7, &senders)[..],
            [DueCount::Schedule(_), DueCount::Schedule(_)]
        ));
    }
}
