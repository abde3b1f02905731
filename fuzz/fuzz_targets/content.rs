//! Any bytes as a template or a file of records, with or without an Avro schema.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    let _ = chaos_load::fuzz_content(data);
});
