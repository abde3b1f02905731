//! The JSON values that all clients send and read: orders of about 1 KB, which snappy and lz4
//! compress to a third.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::json;

pub(super) const FILE: &str = "orders.jsonl";

/// Several times what a batch holds, so that no codec finds a repeated value.
const COUNT: usize = 20_000;
const WORDS: [&str; 12] = [
    "black", "green", "steel", "cotton", "wooden", "travel", "garden", "winter", "lamp", "chair",
    "bottle", "jacket",
];

pub(super) fn values() -> impl Iterator<Item = String> {
    let mut random = ChaCha8Rng::seed_from_u64(1);
    std::iter::repeat_with(move || order(&mut random)).take(COUNT)
}

fn order(random: &mut ChaCha8Rng) -> String {
    let [order_id, session_id, trace_id, token] =
        [(); 4].map(|()| format!("{:032x}", random.random::<u128>()));
    let mut below = |limit: usize| random.random_range(0..limit);
    let items = [(); 5].map(|()| {
        let name = [(); 3].map(|()| WORDS[below(WORDS.len())]).join(" ");
        json!({
            "sku": format!("SKU-{:06}", below(1_000_000)),
            "name": name,
            "quantity": 1 + below(9),
            "unit_price_cents": below(50_000),
            "tax_category": "standard",
        })
    });
    let order = json!({
        "order_id": order_id,
        "session_id": session_id,
        "event_type": "order.created",
        "trace_id": trace_id,
        "created_at": 1_800_000_000_000 + below(86_400_000),
        "customer": {
            "id": below(10_000_000),
            "email": format!("user{}@example.com", below(10_000_000)),
            "marketing_consent": true
        },
        "shipping": {
            "street": format!("{} Station Road", below(999)),
            "postal_code": below(100_000),
            "method": "standard"
        },
        "items": items,
        "payment": { "method": "card", "currency": "EUR", "token": token },
    });
    order.to_string()
}

#[test]
fn an_order_has_1_kb_and_compresses_to_a_third() {
    let plain = String::from_iter(values().take(100));
    let compressed = snap::raw::Encoder::new()
        .compress_vec(plain.as_bytes())
        .unwrap();
    assert!((95_000..105_000).contains(&plain.len()), "{}", plain.len());
    assert!(
        (30..37).contains(&(100 * compressed.len() / plain.len())),
        "{}",
        compressed.len()
    );
}
