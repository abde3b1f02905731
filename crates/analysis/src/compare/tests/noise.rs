//! Simulates runs from a seed. Each metric has the variance and distribution that the shipped plans
//! show.

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha12Rng;

use crate::compare::runs::{MetricName, RunMetric, RunMetrics, VariantRuns};
use chaos_model::Unit;

#[derive(Clone, Copy, Debug)]
pub(super) enum Noise {
    /// Mean and standard deviation.
    Normal(f64, f64),
    /// Two values and the probability of the second, each with slight noise. An outage ends when
    /// the killed node's session expires (9 s), or later if it was the active controller (13 s).
    TwoModes(f64, f64, f64),
    /// A number of independent events with this mean.
    Poisson(f64),
    /// The median and the standard deviation of the logarithm. It has a heavy tail.
    LogNormal(f64, f64),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct SimulatedMetric {
    pub(super) metric: &'static str,
    pub(super) unit: Unit,
    pub(super) is_main: bool,
    pub(super) noise: Noise,
    /// Added to the values of every variant but the first.
    pub(super) effect: f64,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Order {
    /// Shuffled rounds, each with one run of every variant.
    Rounds,
    /// All runs of the first variant, then all of the second.
    Sequential,
}

#[derive(Debug)]
pub(super) struct Random(ChaCha12Rng);

impl Random {
    pub(super) fn new(seed: u64) -> Self {
        Self(ChaCha12Rng::seed_from_u64(seed))
    }

    /// Between 0 and 1, never 0.
    pub(super) fn uniform(&mut self) -> f64 {
        (f64::from(self.0.next_u32()) + 0.5) / f64::from(u32::MAX)
    }

    pub(super) fn normal(&mut self) -> f64 {
        (-2.0 * self.uniform().ln()).sqrt() * (std::f64::consts::TAU * self.uniform()).cos()
    }

    pub(super) fn value(&mut self, noise: Noise) -> f64 {
        match noise {
            Noise::Normal(mean, deviation) => mean + deviation * self.normal(),
            Noise::TwoModes(first, other, share) => {
                let mode = if self.uniform() < share { other } else { first };
                (mode + 40.0 * self.normal()).round()
            }
            Noise::Poisson(mean) => {
                let mut left = self.uniform();
                let mut count = 0.0;
                while left > (-mean).exp() {
                    left *= self.uniform();
                    count += 1.0;
                }
                count
            }
            Noise::LogNormal(median, deviation) => median * (deviation * self.normal()).exp(),
        }
    }
}

/// Two variants with `runs` runs each. `rho` is the lag-1 correlation of normally distributed
/// metrics; their variance is unchanged.
pub(super) fn variants(
    metrics: &[SimulatedMetric],
    runs: usize,
    order: Order,
    rho: f64,
    seed: u64,
) -> Vec<VariantRuns> {
    let mut random = Random::new(seed);
    let mut sequence: Vec<usize> = match order {
        Order::Rounds => (0..runs)
            .flat_map(|_| {
                if random.uniform() < 0.5 {
                    [0, 1]
                } else {
                    [1, 0]
                }
            })
            .collect(),
        Order::Sequential => vec![0; runs],
    };
    sequence.resize(2 * runs, 1);
    let mut drifts: Vec<f64> = metrics.iter().map(|_| random.normal()).collect();
    let mut variants = [Vec::new(), Vec::new()];
    for (at, variant) in sequence.into_iter().enumerate() {
        let mut values = Vec::new();
        for (simulated, drift) in metrics.iter().zip(&mut drifts) {
            *drift = rho * *drift + (1.0 - rho * rho).sqrt() * random.normal();
            let value = match simulated.noise {
                Noise::Normal(mean, deviation) if rho > 0.0 => mean + deviation * *drift,
                noise => random.value(noise),
            };
            let effect = if variant == 0 { 0.0 } else { simulated.effect };
            values.push(RunMetric {
                is_main: simulated.is_main,
                ..RunMetric::sample(simulated.metric, simulated.unit, Some(value + effect))
            });
        }
        variants[variant].push(RunMetrics::sample(u32::try_from(at).unwrap() + 1, values));
    }
    let [first, second] = variants;
    vec![variant("age 5s", first), variant("age 600s", second)]
}

pub(super) fn variant(name: &str, runs: Vec<RunMetrics>) -> VariantRuns {
    let settings = vec![("metadata.max.age.ms".to_owned(), name.to_owned())];
    VariantRuns {
        name: name.to_owned(),
        settings,
        is_control: false,
        runs,
    }
}

pub(in crate::compare) fn name(metric: &str) -> MetricName {
    MetricName {
        metric: metric.to_owned(),
        group: None,
        window: "run".to_owned(),
    }
}
