//! Any bytes as the requests and responses of one proxied connection, with or without a protocol
//! fault.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    let _ = chaos_kafka::proxy::fuzz(data);
});
