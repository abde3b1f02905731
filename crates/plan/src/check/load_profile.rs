//! The keys of `[[producers]]` that vary its records and its rate.

use std::num::NonZeroU32;

use super::content;
use chaos_config::grammar::problem::Problem;
use chaos_config::grammar::raw::Fields;
use chaos_model::{Arrivals, EngineKind, Load, LoadProfile, ProducerSpec, RatePeriod};

/// Each due time walks through the periods.
const PERIODS_MAX: usize = 100;

/// `record` is the group's table of that name.
pub(super) fn read(
    group: &ProducerSpec,
    fields: &Fields<'_>,
    record: Option<&Fields<'_>>,
) -> LoadProfile {
    let record_profile = record
        .map(|record| record_profile(group, record))
        .unwrap_or_default();
    LoadProfile {
        schedule: schedule(group, fields),
        records: fields.integer("records"),
        has_backpressure: has_backpressure(group, fields),
        ..record_profile
    }
}

fn has_backpressure(group: &ProducerSpec, fields: &Fields<'_>) -> bool {
    if fields.choice("backpressure") != Some("apps") {
        return false;
    }
    let is_constant = matches!(
        group.load,
        Load::Open {
            arrivals: Arrivals::Constant,
            ..
        }
    ) && !fields.has("schedule");
    if !is_constant || group.count > 1 || group.engine == EngineKind::Java {
        fields.reject("backpressure", "`backpressure` requires one producer with a constant `rate`, on an engine other than Java".to_owned(), "remove this key, or give the applications a group of their own");
    }
    true
}

pub(super) fn per_topic(fields: &Fields<'_>) -> Option<NonZeroU32> {
    NonZeroU32::new(fields.integer("per-topic")?.try_into().ok()?)
}

fn record_profile(group: &ProducerSpec, record: &Fields<'_>) -> LoadProfile {
    let reject = |key: &str, message: String, hint: &str| {
        record
            .problems
            .push(Problem::error(record.key_span(key), message).hint(hint));
    };
    if content::is_given(record) {
        for key in ["max-size", "compression-ratio", "hot-key-ratio"]
            .into_iter()
            .filter(|key| record.has(key))
        {
            reject(
                key,
                format!("`{key}` applies only to binary values"),
                "remove it, or use `size` instead of the template or file",
            );
        }
    } else if record.has("hot-key-ratio") && !record.has("keys") {
        reject(
            "hot-key-ratio",
            "`hot-key-ratio` requires `keys`".to_owned(),
            "for example `keys = 1000`",
        );
    }
    let max_size_bytes = record
        .size("max-size")
        .and_then(|size| usize::try_from(size).ok());
    if max_size_bytes.is_some_and(|max| max < group.record.size_bytes) {
        reject(
            "max-size",
            "`max-size` is below `size`".to_owned(),
            "`size` is the smallest value, and is 100 B by default",
        );
    }
    LoadProfile {
        max_size_bytes: max_size_bytes.filter(|max| *max > group.record.size_bytes),
        compression_ratio: record.ratio("compression-ratio"),
        hot_key_ratio: record.ratio("hot-key-ratio"),
        ..LoadProfile::default()
    }
}

fn schedule(group: &ProducerSpec, fields: &Fields<'_>) -> Vec<RatePeriod> {
    let reject = |span, message: &str, hint: &str| {
        fields
            .problems
            .push(Problem::error(span, message.to_owned()).hint(hint));
    };
    let period = |period: &Fields<'_>| {
        let duration = period.duration("for");
        let from = period.ratio("level");
        let to = period.ratio("to");
        if duration?.as_millis() == 0 {
            reject(
                period.span_of("for"),
                "`for` must be at least 1ms",
                "lengthen the period, or remove it",
            );
        }
        Some(RatePeriod {
            duration: duration?,
            from: from?,
            to: to.or(from)?,
        })
    };
    let tables = fields.tables("schedule");
    let periods: Vec<RatePeriod> = tables.iter().filter_map(period).collect();
    let span = fields.key_span("schedule");
    if fields.is_list("schedule") && periods.len() == tables.len() {
        if !matches!(group.load, Load::Open { .. }) {
            reject(
                span,
                "`schedule` requires a numeric `rate`",
                "set `rate` to the peak, such as \"1000/s\"",
            );
        } else if periods.len() > PERIODS_MAX {
            reject(
                span,
                &format!("a `schedule` has at most {PERIODS_MAX} periods"),
                "the periods repeat, so list only one cycle",
            );
        } else if periods.iter().all(|period| period.from + period.to == 0.0) {
            reject(
                span,
                "this `schedule` sends nothing",
                "give a period a `level` above 0",
            );
        }
    }
    periods
}
