//! Any bytes as the output of an application: its secrets are masked, and its warnings are read.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    let _ = chaos_recording::fuzz_log(data);
});
