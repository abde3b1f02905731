//! Scales the load of a plan's producers, for `chaos capacity`. Pure.

use super::Scenario;
use chaos_model::Load;
use chaos_model::units::RATE_MAX;

pub(super) const PRODUCERS_MAX: u64 = 100_000;

/// The groups whose rate or count is scaled. They keep their proportions.
#[derive(Debug)]
pub struct Scaling {
    scales_rate: bool,
    /// Name, producer count and rate per producer of each group.
    groups: Vec<(String, u32, f64)>,
}

impl Scaling {
    /// Selects the named producer groups, or all of them if `names` is empty.
    pub fn of(plan: &Scenario, scales_rate: bool, names: &[String]) -> Result<Self, String> {
        let all: Vec<&str> = plan
            .producers
            .iter()
            .map(|group| group.name.as_str())
            .collect();
        if all.is_empty() {
            return Err("the plan has no [[producers]] whose load could be raised".to_owned());
        }
        if let Some(name) = names.iter().find(|name| !all.contains(&name.as_str())) {
            return Err(format!(
                "the plan has no producer group `{name}`; it has {}",
                all.join(", ")
            ));
        }
        let mut groups = Vec::new();
        for group in plan
            .producers
            .iter()
            .filter(|group| names.is_empty() || names.contains(&group.name))
        {
            let rate = match group.load {
                Load::Open {
                    rate_per_second, ..
                } => rate_per_second,
                _ if scales_rate => {
                    return Err(format!(
                        "`{}` has no fixed rate; give it one, or use --group or --raise clients",
                        group.name
                    ));
                }
                _ => 0.0,
            };
            groups.push((group.name.clone(), group.count, rate));
        }
        Ok(Self {
            scales_rate,
            groups,
        })
    }

    /// The plan's own load: records per second, or producers.
    pub fn planned(&self) -> f64 {
        self.groups
            .iter()
            .map(|(_, count, rate)| f64::from(*count) * if self.scales_rate { *rate } else { 1.0 })
            .sum()
    }

    /// The highest load that a plan can express.
    pub fn highest(&self) -> u64 {
        let factor = |(_, count, rate): &(_, u32, f64)| {
            if self.scales_rate {
                RATE_MAX / rate
            } else {
                PRODUCERS_MAX as f64 / f64::from(*count)
            }
        };
        (self.planned() * self.groups.iter().map(factor).fold(f64::MAX, f64::min) + 1e-6) as u64
    }

    /// The `--set` arguments for a load. Every group keeps at least one producer.
    pub fn assignments(&self, load: u64) -> Vec<String> {
        let factor = load as f64 / self.planned();
        let mut exact = 0.0_f64;
        let assignment = |(name, count, rate): &(String, u32, f64)| {
            let before = exact.round();
            exact += f64::from(*count) * factor;
            if self.scales_rate {
                format!(
                    "producers.\"{name}\".rate={}/s",
                    ((rate * factor * 1e6).round() / 1e6).clamp(1e-6, RATE_MAX)
                )
            } else {
                format!(
                    "producers.\"{name}\".count={}",
                    (exact.round() - before).clamp(1.0, PRODUCERS_MAX as f64)
                )
            }
        };
        self.groups.iter().map(assignment).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{read, vary};

    const PLAN: &str = "name = 'p'\ntopic = [{ name = 't', partitions = 1, replication = 1 \
                        }]\n[[producers]]\nname = 'a.b'\ntopics = ['t']\ncount = 3\nrate = \
                        '10/s'\n[[producers]]\nname = 'c'\ntopics = ['t']\ncount = 4\nrate = \
                        '30/min'\n";

    #[test]
    fn a_scaled_plan_has_the_requested_load_up_to_the_highest() {
        let scaling = |text: &str, scales_rate| {
            Scaling::of(&read("p.toml", text).unwrap().plan, scales_rate, &[]).unwrap()
        };
        for (scales_rate, planned, highest) in [(true, 32.0, 3_200_000), (false, 7.0, 175_000)] {
            let base = scaling(PLAN, scales_rate);
            assert_eq!((base.planned(), base.highest()), (planned, highest));
            for load in [5, 100, 1_001, highest] {
                let scaled = scaling(
                    &vary::set(PLAN, &base.assignments(load)).unwrap().0,
                    scales_rate,
                );
                assert!(
                    (scaled.planned() - load as f64).abs() < 1e-3,
                    "{load}: {scaled:?}"
                );
            }
        }
    }

    #[test]
    fn unknown_groups_and_groups_without_a_rate_are_rejected() {
        let plan = read("p.toml", &PLAN.replace("30/min", "max")).unwrap().plan;
        assert!(
            Scaling::of(&plan, true, &[])
                .unwrap_err()
                .contains("`c` has no fixed rate")
        );
        assert!(
            Scaling::of(&plan, true, &["x".to_owned()])
                .unwrap_err()
                .contains("it has a.b, c")
        );
        assert_eq!(
            Scaling::of(&plan, true, &["a.b".to_owned()])
                .unwrap()
                .assignments(60),
            ["producers.\"a.b\".rate=20/s"]
        );
    }
}
