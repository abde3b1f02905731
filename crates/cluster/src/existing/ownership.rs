//! The prefix of a run's topics and groups, and the proof that a run has made it. Pure.
//!
//! A run's ID ends with a checksum of its start and of the cluster ID. No name that a person
//! chooses has one, and neither has a copy of the run's topics on another cluster. Releases up to
//! 0.2.0 had no checksum, so only a journal proves that their names belong to a run.

use sha2::{Digest, Sha256};

use crate::{ClusterError, RunId};

/// The start of every run's prefix, so that one prefixed ACL covers all runs.
pub(super) const PREFIX_START: &str = "chaos-";

/// The length of the IDs that [`RunId::fresh`] generates.
const RANDOM_LENGTH: usize = 8;
const CHECKSUM_LENGTH: usize = 6;

/// No date, hexadecimal number or word consists of these.
const CHECKSUM_LETTERS: &[u8; 16] = b"ghjkmnpqrstvwxyz";

pub fn prefix_of(run: &str) -> String {
    format!("{PREFIX_START}{run}-")
}

fn checksum(random: &str, cluster_id: &str) -> String {
    let digest = Sha256::digest(format!("{random} {cluster_id}"));
    digest[..CHECKSUM_LENGTH]
        .iter()
        .map(|byte| char::from(CHECKSUM_LETTERS[usize::from(byte % 16)]))
        .collect()
}

/// The ID of a run on this cluster.
pub fn with_checksum(random: &RunId, cluster_id: &str) -> Result<RunId, ClusterError> {
    RunId::new(&format!(
        "{random}{}",
        checksum(random.as_str(), cluster_id)
    ))
}

pub(super) fn has_checksum(run: &str, cluster_id: &str) -> bool {
    run.split_at_checked(RANDOM_LENGTH)
        .is_some_and(|(random, rest)| rest == checksum(random, cluster_id))
}

/// The part of a name that has the place and form of a run's ID. That alone proves nothing.
pub(super) fn run_of(name: &str) -> Option<&str> {
    let (run, _) = name.strip_prefix(PREFIX_START)?.split_once('-')?;
    let (random, checksum) = run.split_at_checked(RANDOM_LENGTH)?;
    let is_random = random
        .bytes()
        .all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    let is_checksum = checksum.len() == CHECKSUM_LENGTH
        && checksum
            .bytes()
            .all(|byte| CHECKSUM_LETTERS.contains(&byte));
    (is_random && (is_checksum || checksum.is_empty())).then_some(run)
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_common::clock::Clock;

    #[test]
    fn only_names_with_a_whole_prefix_can_belong_to_a_run() {
        let run = with_checksum(&RunId::fresh(&Clock::real()), "one").unwrap();
        assert_eq!(
            run_of(&format!("{}orders", prefix_of(run.as_str()))),
            Some(run.as_str())
        );
        assert_eq!(
            [run.as_str(), "20261229"].map(|run| has_checksum(run, "one")),
            [true, false]
        );
        for name in [
            "chaos-orders",
            "chaos-1a2b3c4d",
            "chaos-1a2b3c4-t",
            "chaos-1A2B3C4D-t",
            "chaos-20261229120000-t",
            "x-chaos-1a2b3c4d-t",
        ] {
            assert_eq!(run_of(name), None, "{name}");
        }
    }

    /// Later releases must recognise the leftovers of this one. `printf '1a2b3c4d one' | sha256sum`
    /// gives the letters.
    #[test]
    fn the_checksum_is_fixed_and_depends_on_the_cluster() {
        assert_eq!(
            ["one", "two"].map(|cluster| has_checksum("1a2b3c4dnwvvsy", cluster)),
            [true, false]
        );
    }
}
