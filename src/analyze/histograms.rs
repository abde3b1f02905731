//! The histograms of one event, decoded once for all folds because decoding dominates the cost of a per-second event.

use crate::record::event::{Event, GeneratorSecond, GroupSecond};
use crate::record::histogram::LatencyHistogram;

/// A histogram is `None` if the event does not have it.
#[derive(Clone, Debug, Default)]
pub struct Histograms {
    pub response_ok: Option<LatencyHistogram>,
    pub response_bad: Option<LatencyHistogram>,
    pub service_ok: Option<LatencyHistogram>,
    pub lateness: Option<LatencyHistogram>,
    /// One of them could not be decoded, because the file is damaged or from another program.
    pub is_unreadable: bool,
}

impl Histograms {
    pub fn of(event: &Event) -> Self {
        match event {
            Event::Second(second) => Self::of_group(second),
            Event::Generator(second) => Self::of_generator(second),
            _ => Self::default(),
        }
    }

    fn of_group(second: &GroupSecond) -> Self {
        let mut all = Self::default();
        let mut read = |name| {
            second.histogram(name).unwrap_or_else(|_| {
                all.is_unreadable = true;
                None
            })
        };
        (all.response_ok, all.response_bad, all.service_ok) = (read("response_ok"), read("response_bad"), read("service_ok"));
        all
    }

    fn of_generator(second: &GeneratorSecond) -> Self {
        let Some(text) = &second.lateness else { return Self::default() };
        match LatencyHistogram::decode(text, (second.lateness_max_us > 0).then_some(second.lateness_max_us)) {
            Ok(lateness) => Self { lateness: Some(lateness), ..Self::default() },
            Err(_) => Self { is_unreadable: true, ..Self::default() },
        }
    }
}
