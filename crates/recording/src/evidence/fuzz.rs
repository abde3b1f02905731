//! The entry point of the fuzzer of logs, which a test also calls.

use super::{Observations, log};
use chaos_common::masking::Masker;

/// Its letters are in no escape sequence, and not in the mask.
const SECRET: &str = "zjqkwzjqkw";

/// Reads arbitrary bytes as the output of an application, with a secret in place of each zero byte.
/// Returns the number of warnings.
///
/// # Panics
/// If the secret remains in a line or in its message.
#[cfg_attr(
    not(fuzzing),
    expect(unreachable_pub, reason = "only the fuzzer's build exports it")
)]
pub fn fuzz(data: &[u8]) -> u64 {
    let mut masker = Masker::new([SECRET]);
    let mut observations = Observations::default();
    for line in String::from_utf8_lossy(data).replace('\0', SECRET).lines() {
        let masked = masker.mask(line);
        assert!(
            !masked.contains(SECRET) && !log::message(&masked).contains(SECRET),
            "{masked}"
        );
        observations.add_line(&masked);
    }
    let all = observations.take_all();
    assert!(
        all.iter()
            .all(|observation| !log::message(&observation.text).contains(SECRET)),
        "{all:?}"
    );
    all.iter().map(|observation| observation.count).sum()
}

#[test]
fn the_seed_has_warnings_in_each_format() {
    assert_eq!(fuzz(include_bytes!("../../../../fuzz/seeds/log")), 4);
}
