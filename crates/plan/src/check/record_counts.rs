//! Gives a group the time that its `records` need, or warns that the plan does not.

use std::time::Duration;

use crate::Scenario;
use chaos_config::grammar::problem::Problem;
use chaos_config::grammar::raw::Fields;
use chaos_model::units::{DURATION_MAX, show_duration};
use chaos_model::{Arrivals, Load, ProducerSpec};

/// The limit of a run that ends with its records, if their time depends on the brokers.
const UNKNOWN_TIME_MAX: Duration = Duration::from_secs(12 * 3_600);

/// Lengthens `recovery` if neither steps nor `phases` say how long the run is. `sections` are the
/// plan's `[[producers]]` tables.
pub(super) fn fit(plan: &mut Scenario, phases: &Fields<'_>, sections: &[Fields<'_>]) {
    let has_length = !plan.steps.is_empty() || phases.has("steady") || phases.has("recovery");
    if plan.watch.is_some() {
        return;
    }
    if !has_length {
        let ends = plan
            .producers
            .iter()
            .filter_map(|group| end_of(plan, group));
        if let Some(end) = ends.max() {
            let needed = end.saturating_sub(plan.phases.warmup + plan.phases.steady);
            plan.phases.recovery = plan.phases.recovery.max(needed);
        }
    }
    let load_end = plan.timeline().end_at.expected;
    for (group, fields) in plan.producers.iter().zip(sections) {
        let end = group.active.until.unwrap_or(load_end).min(load_end);
        if let Some(records) = group.profile.records
            && scheduled_by(group, end).is_some_and(|scheduled| scheduled < records as f64)
        {
            let message = format!(
                "`{}` stops after about {}, before it has sent its `records`",
                group.name,
                show_duration(end)
            );
            let hint = "the verdict would be UNKNOWN; lower `records`, or send for longer";
            let problem = Problem::warning(fields.span_of("records"), message);
            fields.problems.push(problem.hint(hint));
        }
    }
}

/// When a group with `records` has sent them at the latest, from the start of the load.
fn end_of(plan: &Scenario, group: &ProducerSpec) -> Option<Duration> {
    let records = group.profile.records?;
    let end = match group.load {
        Load::Open {
            rate_per_second,
            arrivals,
        } => {
            // The first record can be due a whole interval after a producer's start.
            let mut share = records.div_ceil(group.count.max(1).into()) as f64 + 1.0;
            if arrivals == Arrivals::Poisson {
                // Six standard deviations, and more for the long tail of a small count.
                share += 6.0 * share.sqrt() + 12.0;
            }
            group.active.from + group.ramp + time_for(group, share / rate_per_second)
        }
        // Nothing else would end such a run before the limit.
        Load::Max | Load::Closed { .. } if !plan.ends_with_its_work() => return None,
        Load::Max | Load::Closed { .. } => UNKNOWN_TIME_MAX,
    };
    Some(group.active.until.map_or(end, |until| until.min(end)))
}

/// The whole seconds in which the group's schedule sends as much as its full rate does in `seconds`.
fn time_for(group: &ProducerSpec, seconds: f64) -> Duration {
    let (mut too_short, mut enough) = (0, DURATION_MAX.as_secs());
    while enough - too_short > 1 {
        let middle = too_short.midpoint(enough);
        if group
            .profile
            .seconds_at_full_rate(Duration::from_secs(middle))
            >= seconds
        {
            enough = middle;
        } else {
            too_short = middle;
        }
    }
    Duration::from_secs(enough)
}

/// The most records that can be due by `end`. `None` if that depends on the brokers.
fn scheduled_by(group: &ProducerSpec, end: Duration) -> Option<f64> {
    let Load::Open {
        rate_per_second, ..
    } = group.load
    else {
        return None;
    };
    let sends_for = end.saturating_sub(group.active.from);
    let of_each = rate_per_second * group.profile.seconds_at_full_rate(sends_for);
    Some(of_each.ceil() * f64::from(group.count))
}

#[cfg(test)]
mod tests {
    /// The seconds of load, and whether the plan has a warning.
    fn load(group: &str, more: &str) -> (u64, bool) {
        let text = format!(
            "name = 'p'\ntopic = [{{ name = 't', partitions = 1, replication = 3 }}]\nproducers = \
             [{{ name = 'g', topics = ['t'], {group} }}]\n{more}"
        );
        let parsed = crate::read("p.toml", &text).unwrap();
        let warnings = parsed.warnings.lines().concat();
        (
            parsed.plan.timeline().end_at.expected.as_secs(),
            warnings.contains("before it has sent its `records`"),
        )
    }

    #[test]
    fn default_phases_last_until_the_records_are_sent() {
        // With the interval before the first record, and in whole seconds.
        for (group, seconds) in [
            ("rate = '20/s', records = 1200", 61),
            ("rate = '20/s', records = 1200, count = 2", 45),
            ("rate = '20/s', records = 1200, active.from = '9s'", 70),
            (
                "rate = '20/s', records = 1200, schedule = [{ for = '1s', level = 0.5 }]",
                121,
            ),
            ("rate = 'max', records = 1200", 12 * 3_600),
            ("rate = '20/s'", 45),
        ] {
            assert_eq!(load(group, ""), (seconds, false), "{group}");
        }
    }

    #[test]
    fn a_length_that_the_plan_gives_stays_and_gets_a_warning() {
        let group = "rate = '20/s', records = 1200";
        assert_eq!(load(group, "phases.steady = '24s'"), (59, true));
        assert_eq!(load(group, "phases.steady = '25s'"), (60, false));
        assert_eq!(
            load(&format!("{group}, active.until = '9s'"), ""),
            (45, true)
        );
    }
}
