//! Checks that a group's `ramp` finishes before the baseline begins and before the run ends.

use std::time::Duration;

use crate::Scenario;
use chaos_config::grammar::problem::{Collector, Problem};
use chaos_config::grammar::raw::Fields;
use chaos_model::ProducerSpec;
use chaos_model::units::show_duration;

/// Warns about ramps that last too long. `sections` are the plan's `[[producers]]` tables.
pub(super) fn check(plan: &Scenario, sections: &[Fields<'_>], problems: &Collector) {
    let steady_at = plan.phases.warmup;
    let end_at = plan.timeline().end_at.expected;
    for (group, fields) in plan.producers.iter().zip(sections) {
        let last_at = start_of_last(group);
        let warning = |message: String| Problem::warning(fields.span_of("ramp"), message);
        if group.ramp.is_zero() || group.active.until.is_some_and(|until| last_at >= until) {
            // The invalid case has already been reported as an error.
        } else if last_at >= end_at {
            let message = format!(
                "the run ends after about {}, before the last producer of `{}` starts",
                show_duration(end_at),
                group.name
            );
            problems.push(warning(message).hint("shorten `ramp` or extend the phases"));
        } else if group.active.from < steady_at && last_at > steady_at {
            let message = format!(
                "some producers of `{}` start after warm-up, so the baseline does not cover the \
                 whole group",
                group.name
            );
            problems.push(warning(message).hint("make `warmup` longer than `ramp`"));
        }
    }
}

/// When the last producer starts, measured from the start of the load.
fn start_of_last(group: &ProducerSpec) -> Duration {
    group.active.from
        + group
            .ramp
            .mul_f64(f64::from(group.count.saturating_sub(1)) / f64::from(group.count.max(1)))
}
