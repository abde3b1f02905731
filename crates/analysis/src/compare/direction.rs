//! Whether a difference between variants is a cost or a benefit.

use super::refresh::LONG_RUN_RATE;
use chaos_model::{Direction, MetricId, RequestMeasure, RequestSource};

/// `None` if neither direction is better, or if this version does not know the metric.
pub fn is_cost(metric: &str, change: f64) -> Option<bool> {
    let measured_rate = MetricId::Requests(
        RequestSource::Producers,
        RequestMeasure::PerSecondPer1000Clients,
    );
    let direction = if metric == LONG_RUN_RATE {
        measured_rate
    } else {
        MetricId::find(metric)?
    }
    .info()
    .direction;
    (direction != Direction::AsPlanned).then(|| direction.worse_by(change) > 0.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rise_is_a_cost_a_benefit_or_neither() {
        for (metric, is_rise_a_cost) in [
            ("outage.max", Some(true)),
            ("backlog.drain", Some(true)),
            ("requesters.failed", Some(true)),
            (LONG_RUN_RATE, Some(true)),
            ("records.ok-per-second", Some(false)),
            ("backlog.bytes-per-second", Some(false)),
            ("records.sent", None),
            ("group.transactions.committed", None),
            ("a-metric-of-a-later-version", None),
        ] {
            assert_eq!(
                [is_cost(metric, 1.0), is_cost(metric, -1.0)],
                [is_rise_a_cost, is_rise_a_cost.map(|cost| !cost)],
                "{metric}"
            );
        }
    }
}
