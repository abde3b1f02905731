//! Narrows the time bounds of observations, using the order in which layers depend on each other.
//!
//! An observation is an interval: the state was old at `not_before_us` and new at `time_us`. The
//! stages of one change form a graph, and no stage can precede its dependencies:
//!
//! 1. If a stage was observed before one of its dependencies, the dependency was observed late, and
//!    its end is pulled in to the stage's end.
//! 2. No stage begins before the earliest start of its dependencies.
//! 3. If polls still contradict each other (a stale response that was long in flight), the earlier
//!    end wins and the start moves back to it.
//!
//! Every stage then ends at or after the start and the end of each of its dependencies.

/// The interval in which an observed change happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimeBounds {
    /// The last poll that saw the old state, if any.
    pub(crate) not_before_us: Option<i64>,
    /// The first poll that saw the new state.
    pub(crate) time_us: i64,
}

impl TimeBounds {
    pub(crate) fn exact(time_us: i64) -> Self {
        Self {
            not_before_us: Some(time_us),
            time_us,
        }
    }

    /// The earliest possible time, or `time_us` if there is no lower bound.
    pub(crate) fn earliest_us(self) -> i64 {
        self.not_before_us.map_or(self.time_us, |not_before_us| {
            not_before_us.min(self.time_us)
        })
    }
}

/// A stage's observation and the indices of its dependencies, which must precede it.
#[derive(Clone, Debug, Default)]
pub(crate) struct StageObservation {
    pub(crate) bounds: Option<TimeBounds>,
    pub(crate) after: Vec<usize>,
}

/// A stage's time bounds after tightening.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TightBounds {
    pub(crate) not_before_us: Option<i64>,
    /// `None` if it was not observed.
    pub(crate) time_us: Option<i64>,
    /// An upper bound from its own observation or that of a dependent stage. Unobserved stages can
    /// have one too.
    pub(crate) no_later_us: Option<i64>,
    /// It was observed later than a stage that depends on it.
    pub(crate) is_pulled_in: bool,
}

/// Tightens all intervals by the rules in the module documentation.
pub(crate) fn tighten(stages: &[StageObservation]) -> Vec<TightBounds> {
    let mut ends: Vec<Option<i64>> = stages
        .iter()
        .map(|stage| stage.bounds.map(|bounds| bounds.time_us))
        .collect();
    for (at, stage) in stages.iter().enumerate().rev() {
        let Some(end) = ends[at] else { continue };
        for before in stage.after.iter().filter(|before| **before < at) {
            ends[*before] = Some(ends[*before].map_or(end, |known| known.min(end)));
        }
    }
    let mut begins: Vec<Option<i64>> = Vec::with_capacity(stages.len());
    for (at, stage) in stages.iter().enumerate() {
        let observed_begin = stage.bounds.and_then(|bounds| bounds.not_before_us);
        let latest = stage
            .after
            .iter()
            .filter_map(|before| *begins.get(*before)?)
            .chain(observed_begin)
            .max();
        begins.push(latest.map(|begin| ends[at].map_or(begin, |end| begin.min(end))));
    }
    let tightened = |(at, stage): (usize, &StageObservation)| TightBounds {
        not_before_us: begins[at],
        time_us: stage.bounds.and(ends[at]),
        no_later_us: ends[at],
        is_pulled_in: stage
            .bounds
            .is_some_and(|bounds| ends[at].is_some_and(|end| end < bounds.time_us)),
    };
    stages.iter().enumerate().map(tightened).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn stage(bounds: Option<(i64, i64)>, after: &[usize]) -> StageObservation {
        let bounds = bounds.map(|(not_before, time_us)| TimeBounds {
            not_before_us: (not_before >= 0).then_some(not_before),
            time_us,
        });
        StageObservation {
            bounds,
            after: after.to_vec(),
        }
    }

    /// An interval and whether it was pulled in. -1 means unknown.
    type Row = (i64, i64, bool);

    fn tightened(stages: &[StageObservation]) -> Vec<Row> {
        tighten(stages)
            .iter()
            .map(|p| {
                (
                    p.not_before_us.unwrap_or(-1),
                    p.time_us.unwrap_or(-1),
                    p.is_pulled_in,
                )
            })
            .collect()
    }

    #[test]
    fn intervals_are_tightened_along_the_graph() {
        let table: [(&str, Vec<StageObservation>, &[Row]); 6] = [
            (
                "in order: beginnings move up to those before",
                vec![stage(Some((10, 20)), &[]), stage(Some((5, 30)), &[0])],
                &[(10, 20, false), (10, 30, false)],
            ),
            (
                "a predecessor that was seen later was seen late",
                vec![stage(Some((10, 50)), &[]), stage(Some((5, 30)), &[0])],
                &[(10, 30, true), (10, 30, false)],
            ),
            (
                "contradictory polls: the earlier end counts",
                vec![stage(Some((40, 50)), &[]), stage(Some((5, 30)), &[0])],
                &[(30, 30, true), (30, 30, false)],
            ),
            (
                "the rule holds through an unobserved stage",
                vec![
                    stage(Some((10, 50)), &[]),
                    stage(None, &[0]),
                    stage(Some((-1, 30)), &[1]),
                ],
                &[(10, 30, true), (10, -1, false), (10, 30, false)],
            ),
            (
                "branches: fetched by a majority before it is committed",
                vec![
                    stage(Some((10, 11)), &[]),
                    stage(Some((15, 25)), &[0]),
                    stage(Some((12, 18)), &[0]),
                    stage(Some((20, 30)), &[1, 2]),
                ],
                &[
                    (10, 11, false),
                    (15, 25, false),
                    (12, 18, false),
                    (20, 30, false),
                ],
            ),
            (
                "nothing was seen",
                vec![stage(None, &[]), stage(None, &[0])],
                &[(-1, -1, false), (-1, -1, false)],
            ),
        ];
        for (name, stages, expected) in table {
            assert_eq!(tightened(&stages), expected, "{name}");
        }
    }

    #[test]
    fn an_unobserved_stage_has_a_bound_but_no_time() {
        let stages = [stage(None, &[]), stage(Some((7, 9)), &[0])];
        assert_eq!(
            tighten(&stages)[0],
            TightBounds {
                not_before_us: None,
                time_us: None,
                no_later_us: Some(9),
                is_pulled_in: false
            }
        );
    }

    fn any_stage(at: usize) -> impl Strategy<Value = StageObservation> {
        let bounds = prop::option::of((prop::option::of(0_i64..100), 0_i64..100));
        (bounds, prop::collection::vec(0..at.max(1), 0..3)).prop_map(move |(bounds, after)| {
            StageObservation {
                bounds: bounds.map(|(not_before_us, time_us)| TimeBounds {
                    not_before_us,
                    time_us,
                }),
                after: if at == 0 { Vec::new() } else { after },
            }
        })
    }

    fn any_stages() -> impl Strategy<Value = Vec<StageObservation>> {
        (1_usize..9).prop_flat_map(|count| (0..count).map(any_stage).collect::<Vec<_>>())
    }

    proptest! {
        /// For any observations, no stage ends before one of its dependencies begins or ends, and
        /// no interval is empty.
        #[test]
        fn no_stage_comes_before_what_it_depends_on(stages in any_stages()) {
            let tightened = tighten(&stages);
            for (stage, tight) in stages.iter().zip(&tightened) {
                prop_assert_eq!(tight.time_us.is_some(), stage.bounds.is_some());
                prop_assert!(
                    tight.time_us
                        .zip(stage.bounds)
                        .is_none_or(|(time, bounds)| time <= bounds.time_us)
                );
                prop_assert!(
                    tight.not_before_us
                        .zip(tight.time_us)
                        .is_none_or(|(begin, end)| begin <= end)
                );
                for before in &stage.after {
                    let before = &tightened[*before];
                    prop_assert!(
                        before
                            .time_us
                            .zip(tight.time_us)
                            .is_none_or(|(before, end)| before <= end)
                    );
                    prop_assert!(
                        before
                            .not_before_us
                            .zip(tight.time_us)
                            .is_none_or(|(begin, end)| begin <= end)
                    );
                }
            }
        }
    }
}
