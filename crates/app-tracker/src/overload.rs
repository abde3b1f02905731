//! Whether the machine was too busy to tell an application that is slow from one that has stopped.

use chaos_recording::apps::Exchange;

/// If chaos itself got no CPU time for this long, the application may have got none either.
const STANDSTILL_US: u64 = 2_000_000;
/// A broker with enough CPU time responds to a simple request within this time.
const SIMPLE_RESPONSE_US: i64 = 200_000;
/// Fewer simple requests can be slow because of the faults.
const SIMPLE_REQUESTS_MIN: usize = 8;

/// A broker serves these from memory.
const SIMPLE_APIS: [&str; 6] = [
    "ApiVersions",
    "Metadata",
    "FindCoordinator",
    "OffsetFetch",
    "ListOffsets",
    "Heartbeat",
];

/// Slow brokers can explain a hang, but no client bug.
pub fn is_overloaded<'a>(
    standstill_us: u64,
    only_hangs: bool,
    exchanges: impl Iterator<Item = &'a Exchange>,
) -> bool {
    let simple = exchanges
        .filter(|exchange| exchange.has_response && SIMPLE_APIS.contains(&exchange.api.as_str()));
    let (slow, fast): (Vec<_>, Vec<_>) =
        simple.partition(|exchange| exchange.took_us > SIMPLE_RESPONSE_US);
    standstill_us > STANDSTILL_US
        || (only_hangs && slow.len() + fast.len() >= SIMPLE_REQUESTS_MIN && slow.len() > fast.len())
}

#[test]
fn brokers_are_starved_if_most_simple_requests_are_slow() {
    let is_starved = |api: &str, slow: usize, fast: usize| {
        let node = chaos_common::ids::BrokerId(1);
        let exchange = |took_us| Exchange {
            instance: 0,
            node,
            api: api.to_owned(),
            took_us,
            has_response: true,
            error: None,
            earlier_us: 0,
        };
        is_overloaded(
            0,
            true,
            [vec![exchange(700_000); slow], vec![exchange(3_000); fast]]
                .concat()
                .iter(),
        )
    };
    assert!(is_starved("OffsetFetch", 6, 3));
    assert!(
        !is_starved("OffsetFetch", 3, 6)
            && !is_starved("OffsetFetch", 3, 0)
            && !is_starved("Fetch", 9, 0)
    );
}
