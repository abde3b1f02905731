//! The histograms of one event, decoded once for all folds because decoding dominates the cost of a
//! per-second event, and their sums.

use std::borrow::Cow;

use chaos_recording::event::{Event, GeneratorSecond, GroupSecond};
use chaos_recording::histogram::{HistogramError, LatencyHistogram};

/// A histogram is `None` if the event does not have it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Histograms {
    pub(crate) response_ok: Option<LatencyHistogram>,
    pub(crate) response_bad: Option<LatencyHistogram>,
    pub(crate) service_ok: Option<LatencyHistogram>,
    pub(crate) lateness: Option<LatencyHistogram>,
    /// One of them could not be decoded, because the file is damaged or from another program.
    pub(crate) is_unreadable: bool,
}

impl Histograms {
    pub(crate) fn of(event: &Event) -> Self {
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
        all.response_ok = read("response_ok");
        all.response_bad = read("response_bad");
        all.service_ok = read("service_ok");
        all
    }

    fn of_generator(second: &GeneratorSecond) -> Self {
        let Some(text) = &second.lateness else {
            return Self::default();
        };
        match LatencyHistogram::decode(
            text,
            (second.lateness_max_us > 0).then_some(second.lateness_max_us),
        ) {
            Ok(lateness) => Self {
                lateness: Some(lateness),
                ..Self::default()
            },
            Err(_) => Self {
                is_unreadable: true,
                ..Self::default()
            },
        }
    }
}

/// Merges an optional histogram into a sum that is created on first use.
pub(crate) fn merge(
    sum: &mut Option<LatencyHistogram>,
    more: Option<LatencyHistogram>,
) -> Result<(), HistogramError> {
    match (sum.as_mut(), more) {
        (_, None) => Ok(()),
        (None, Some(more)) => {
            *sum = Some(more);
            Ok(())
        }
        (Some(sum), Some(more)) => sum.merge(&more),
    }
}

/// Like `merge`, for a borrowed histogram.
pub(crate) fn add(
    sum: &mut Option<LatencyHistogram>,
    more: &LatencyHistogram,
) -> Result<(), HistogramError> {
    match sum {
        Some(sum) => sum.merge(more),
        None => {
            *sum = Some(more.clone());
            Ok(())
        }
    }
}

/// Several histograms as one; `None` without any.
pub(crate) fn merged<'a>(
    histograms: impl IntoIterator<Item = &'a LatencyHistogram>,
) -> Option<Cow<'a, LatencyHistogram>> {
    let mut sum: Option<Cow<'a, LatencyHistogram>> = None;
    for histogram in histograms {
        match &mut sum {
            None => sum = Some(Cow::Borrowed(histogram)),
            // This cannot fail: a histogram with another bound would not have been decoded.
            Some(sum) => sum.to_mut().merge(histogram).ok()?,
        }
    }
    sum
}
