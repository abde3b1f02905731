//! `[[abort-if]]`: conditions on the metrics of a run so far.

use super::Analysis;
use super::expect::{Expected, expected};
use super::live::LiveGroup;
use super::metrics::MetricSource;
use chaos_model::{Expectation, MetricId, Point, plain};

impl Analysis {
    /// Why the run must stop, if one of the conditions holds. A metric that is unknown so far
    /// aborts nothing.
    pub fn abort_reason(&self, conditions: &[Expectation], live: &[LiveGroup]) -> Option<String> {
        let needs_layers = conditions
            .iter()
            .any(|condition| matches!(condition.metric, MetricId::Layer(..)));
        let findings = if needs_layers {
            self.finish()
        } else {
            self.measurements()
        };
        let measured = MetricSource::of(self, &findings);
        conditions.iter().find_map(|condition| {
            let finding = Expected::from_event(&expected(condition))?.check(&measured);
            let value = finding
                .value
                .into_iter()
                .chain(ongoing(condition, live))
                .reduce(f64::max)?;
            let unit = condition.metric.info().unit.suffix();
            condition.comparison.holds(value, condition.value).then(|| {
                format!(
                    "aborted by abort-if {}; it was {}{unit}",
                    finding.text,
                    plain(value)
                )
            })
        })
    }
}

/// An outage is recorded when it ends, which is too late to abort it.
fn ongoing(condition: &Expectation, live: &[LiveGroup]) -> Option<f64> {
    let groups = live.iter().filter(|group| {
        condition
            .group
            .as_ref()
            .is_none_or(|name| name == chaos_recording::apps::owner_of(&group.name))
    });
    let value = match condition.metric {
        MetricId::Outage(Point::Max) => groups.filter_map(|group| group.stalled_max_ms).max(),
        MetricId::OutageStalled => groups
            .filter_map(|group| group.stalled_pairs)
            .reduce(|sum, pairs| sum + pairs),
        _ => None,
    };
    value.map(|value| value as f64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::findings::Verdict;
    use chaos_plan::read;
    use chaos_recording::event::{Event, TimedEvent};
    use chaos_recording::sample::Sample;
    use chaos_recording::steps::{EndCause, RunEvent};

    #[test]
    fn an_outage_in_progress_aborts_the_run_and_fails_it() {
        let text =
            "name = 'p'\nproducers = []\nabort-if = [{ metric = 'outage.max', is = '> 5s' }]";
        let conditions = read("p.toml", text).unwrap().plan.abort_if;
        let mut analysis = Analysis::of_sample(&Sample::new(&[("steady", 1)]));
        let stalled = |ms| {
            let mut group = LiveGroup::default();
            group.stalled_max_ms = Some(ms);
            analysis.abort_reason(&conditions, &[group])
        };
        assert_eq!(stalled(5_000), None);
        let interrupted = stalled(5_001);
        assert!(
            interrupted.as_ref().is_some_and(
                |reason| reason.contains("outage.max > 5") && reason.contains("it was 5")
            ),
            "{interrupted:?}"
        );
        for event in [
            RunEvent::Stopped {
                cause: EndCause::AbortIf,
            }
            .into_event(),
            Event::RunEnded {
                interrupted: Some("x".to_owned()),
                cause: EndCause::AbortIf,
            },
        ] {
            analysis.fold(&TimedEvent {
                time_us: 0,
                worker: 0,
                event,
            });
        }
        assert_eq!(
            (
                analysis.finish().verdict,
                analysis.findings().reason_codes[0].name
            ),
            (Verdict::Fail, "aborted")
        );
    }
}
