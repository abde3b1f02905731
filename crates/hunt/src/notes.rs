//! The notes of a hunt: slow recoveries, and stops that can be by design. Faults with one cause
//! share a note.

use super::fault::Injection;
use super::outcome::Classification;
use super::search::Search;
use super::suspect::{Suspect, SuspectStage};
use chaos_common::digits::counted;

/// Recoveries whose times differ by less than this factor have waited for the same timeout.
const SAME_TIMEOUT: f64 = 1.3;

enum Cause<'a> {
    /// In seconds.
    Timeout(u64),
    /// The title of the symptom, and why it is no finding.
    Stop(&'a str, &'a str),
}

impl Cause<'_> {
    fn is_same(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Timeout(first), Self::Timeout(other)) => {
                (*first.max(other) as f64) <= *first.min(other) as f64 * SAME_TIMEOUT
            }
            (Self::Stop(title, why), Self::Stop(other, why_too)) => {
                (title, why) == (other, why_too)
            }
            _ => false,
        }
    }
}

fn note(suspect: &Suspect) -> Option<(Cause<'_>, String)> {
    match suspect.stage {
        SuspectStage::Slow(seconds) => {
            let trials = suspect.recoveries.max(1);
            let text = format!(
                "needs about {seconds} s to recover after {}; it recovered in {trials} of \
                 {trials} full waits",
                suspect.faults()
            );
            Some((Cause::Timeout(seconds), text))
        }
        SuspectStage::Excused => {
            let has_retried =
                !suspect.injections().any(Injection::is_fatal) && !suspect.only_scales();
            let why = if suspect.symptom.classification == Classification::InstanceIdRefused {
                "because Kafka refuses a static member with UNRELEASED_INSTANCE_ID until its \
                 former session has expired"
            } else if suspect.symptom.classification == Classification::RejectedByProxy {
                "but the proxy had rejected one of its requests, so its behaviour with a broker is \
                 unknown"
            } else if has_retried {
                "so it may have used its retries"
            } else {
                "which can be by design"
            };
            Some((
                Cause::Stop(&suspect.symptom.title, why),
                format!("{}, {why}", suspect.describe()),
            ))
        }
        _ => None,
    }
}

impl Search {
    /// Each continues the sentence "The application".
    pub(super) fn notes(&self) -> Vec<String> {
        let slow = self.entries.iter().filter_map(|entry| {
            let seconds = entry.waited?.as_secs();
            Some((
                Cause::Timeout(seconds),
                format!("needs about {seconds} s to recover after {}", entry.fault),
            ))
        });
        let mut merged: Vec<(Cause<'_>, String, usize)> = Vec::new();
        let remaining = self
            .suspects
            .iter()
            .filter(|suspect| self.finding_of(suspect).is_none());
        for (cause, text) in remaining.filter_map(note).chain(slow) {
            match merged.iter_mut().find(|(known, ..)| known.is_same(&cause)) {
                Some((.., others)) => *others += 1,
                None => merged.push((cause, text, 0)),
            }
        }
        let text = |(_, text, others)| {
            if others == 0 {
                text
            } else {
                format!("{text}; the same after {}", counted(others, "other fault"))
            }
        };
        merged.into_iter().map(text).collect()
    }
}
