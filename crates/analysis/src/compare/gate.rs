//! The regression gate: whether results are worse than a stored baseline. Pure.

use std::collections::BTreeMap;
use std::fmt;

use super::SIGNIFICANCE;
use super::sample::{Sample, float, mean};
use super::student::two_sided_quantile;
use super::values::value;
use crate::findings::Verdict;
use crate::problems::Key;
use chaos_model::{MetricId, Unit, units};

/// The noise of a metric is estimated from the baseline, which needs this many values of it.
pub const BASELINE_RUNS_MIN: usize = 3;

/// The baseline can have these, but they may not grow.
const LOSSES: [&str; 5] = [
    "flow.missing",
    "records.lost",
    "records.failed",
    "group.skipped",
    "group.output.lost",
];

/// `--tolerance METRIC=AMOUNT`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Tolerance {
    pub metric: MetricId,
    amount: Amount,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Amount {
    /// A fraction of the baseline's mean.
    Share(f64),
    /// In the metric's unit.
    Fixed(f64),
}

impl Tolerance {
    pub fn parse(text: &str) -> Result<Self, String> {
        let (name, amount) = text
            .split_once('=')
            .ok_or("write METRIC=AMOUNT, such as outage.max=20% or latency.p99=50ms")?;
        let name = name.trim();
        let amount = amount.trim();
        let metric = MetricId::find(name).ok_or_else(|| {
            format!("`{name}` is not a metric; `chaos plan reference` lists them")
        })?;
        let number = |text: &str| {
            text.trim()
                .parse::<f64>()
                .ok()
                .filter(|number| number.is_finite() && *number >= 0.0)
        };
        let is_time = metric.info().unit == Unit::Ms;
        let parsed = match amount.strip_suffix('%') {
            Some(percent) => number(percent).map(|percent| Amount::Share(percent / 100.0)),
            None if is_time => units::duration(amount)
                .ok()
                .map(|time| Amount::Fixed(time.as_secs_f64() * 1e3)),
            None => number(amount).map(Amount::Fixed),
        };
        let fixed = if is_time {
            "a duration such as 500ms"
        } else {
            "a number such as 10"
        };
        parsed
            .map(|amount| Self { metric, amount })
            .ok_or_else(|| format!("the tolerance of `{name}` is a share such as 20%, or {fixed}"))
    }

    fn allowed(self, baseline: f64) -> f64 {
        match self.amount {
            Amount::Share(share) => share * baseline.abs(),
            Amount::Fixed(amount) => amount,
        }
    }
}

#[derive(Clone, Debug, Default)]
pub struct GateSubject {
    pub name: String,
    /// Losses, hangs, crashes and client bugs of any run, each with a description.
    pub problems: Vec<(GateKey, String)>,
    /// Reasons why the absence of problems proves nothing.
    pub caveats: Vec<String>,
    /// Each usable run's value, by metric and scope (such as a group or a fault).
    pub values: BTreeMap<(&'static str, String), Vec<f64>>,
}

impl GateSubject {
    /// Keeps the description of the first run that had the problem.
    pub fn add_problem(&mut self, key: GateKey, description: String) {
        if !self.has_problem(&key) {
            self.problems.push((key, description));
        }
    }

    fn has_problem(&self, key: &GateKey) -> bool {
        self.problems.iter().any(|(known, _)| known == key)
    }
}

/// Identifies a problem between the baseline and the current runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GateKey {
    Problem(Key),
    /// A loss has exceeded the limit that the plan sets on it.
    Limit(Key),
    /// The other variants are those of a suite. `fault` is `None` before the first fault.
    Hang {
        fault: Option<usize>,
    },
    Crash {
        fault: Option<usize>,
    },
    Loss,
    Bug(String),
    /// Any other reason for a failure, by its code.
    Reason(String),
}

#[derive(Debug, Default)]
pub struct Gate {
    regressions: Vec<String>,
    unknown: Vec<String>,
    notes: Vec<String>,
}

impl Gate {
    pub fn of(baseline: &[GateSubject], current: &[GateSubject], tolerances: &[Tolerance]) -> Self {
        let mut gate = Self::default();
        let missing = baseline
            .iter()
            .filter(|before| current.iter().all(|now| now.name != before.name));
        gate.unknown.extend(
            missing
                .map(|before| format!("{}: it is in the baseline, but was not run", before.name)),
        );
        let nothing = GateSubject::default();
        for now in current {
            let before = baseline
                .iter()
                .find(|before| before.name == now.name)
                .unwrap_or(&nothing);
            for (key, problem) in &now.problems {
                let (list, word) = if before.has_problem(key) {
                    (&mut gate.notes, "known")
                } else {
                    (&mut gate.regressions, "new")
                };
                list.push(format!("{} ({word}): {problem}", now.name));
            }
            gate.unknown.extend(
                now.caveats
                    .iter()
                    .map(|caveat| format!("{}: {caveat}", now.name)),
            );
            for ((metric, scope), values) in &now.values {
                let applicable: Vec<Tolerance> = tolerances
                    .iter()
                    .copied()
                    .filter(|tolerance| tolerance.metric.name() == *metric)
                    .collect();
                let stored = before
                    .values
                    .get(&(*metric, scope.clone()))
                    .map_or(&[][..], Vec::as_slice);
                let name = format!("{}: {metric} {scope}", now.name);
                if applicable.is_empty() {
                    gate.judge_known_loss(name.trim_end(), metric, stored, values);
                } else {
                    gate.judge(name.trim_end(), stored, values, &applicable);
                }
            }
        }
        let all_values = || current.iter().flat_map(|now| &now.values);
        let is_measured = |name: &str| {
            all_values().any(|((metric, _), values)| *metric == name && !values.is_empty())
        };
        let unmeasured = tolerances
            .iter()
            .map(|tolerance| tolerance.metric.name())
            .filter(|name| !is_measured(name));
        gate.unknown
            .extend(unmeasured.map(|name| format!("no run has measured {name}")));
        gate
    }

    /// Without a tolerance, a loss that the baseline has may grow only within the noise.
    fn judge_known_loss(&mut self, name: &str, metric: &str, stored: &[f64], values: &[f64]) {
        let Some(metric) = MetricId::find(metric).filter(|_| LOSSES.contains(&metric)) else {
            return;
        };
        let Some((before, now)) = mean(stored)
            .zip(mean(values))
            .filter(|(before, now)| *before > 0.0 && now > before)
        else {
            return;
        };
        if stored.len() >= BASELINE_RUNS_MIN {
            return self.judge(
                name,
                stored,
                values,
                &[Tolerance {
                    metric,
                    amount: Amount::Fixed(0.0),
                }],
            );
        }
        let [from, to] = [before, now].map(|number| value(Unit::Count, number));
        self.unknown.push(format!(
            "{name} went from {from} to {to}; to tell that from noise, the baseline needs \
             {BASELINE_RUNS_MIN} runs"
        ));
    }

    /// Of several tolerances for one metric, the largest counts.
    fn judge(&mut self, name: &str, stored: &[f64], values: &[f64], tolerances: &[Tolerance]) {
        let Some(Tolerance { metric, .. }) = tolerances
            .first()
            .filter(|_| !stored.is_empty() || !values.is_empty())
        else {
            return;
        };
        let unit = metric.info().unit;
        let Some(before) = Sample::of(stored, unit).filter(|_| stored.len() >= BASELINE_RUNS_MIN)
        else {
            let needed = format!(
                "{name} is known in {} runs of the baseline, and needs {BASELINE_RUNS_MIN}",
                stored.len()
            );
            return self.unknown.push(needed);
        };
        let Some(now) = mean(values) else {
            return self.unknown.push(format!("{name} was not measured"));
        };
        let worse_by = metric.info().direction.worse_by(now - before.mean);
        let allowed = tolerances
            .iter()
            .map(|tolerance| tolerance.allowed(before.mean))
            .fold(0.0, f64::max);
        // A one-sided t-test. A regression may also add variance, which must not excuse it, so only
        // the baseline's counts.
        let error = (before.variance * (1.0 / before.count + 1.0 / float(values.len()))).sqrt();
        let noise = two_sided_quantile(2.0 * SIGNIFICANCE, before.count - 1.0) * error;
        if worse_by > allowed {
            let [from, to, allowed_text, noise_text] =
                [before.mean, now, allowed, noise].map(|number| value(unit, number));
            let change = format!(
                "{name} went from {from} to {to} (tolerance {allowed_text}, noise {noise_text})"
            );
            if worse_by > noise {
                self.regressions.push(change);
            } else {
                self.notes.push(format!(
                    "{change}; more baseline runs would lower the noise"
                ));
            }
        }
    }

    pub fn verdict(&self) -> Verdict {
        match (&self.regressions[..], &self.unknown[..]) {
            ([], []) => Verdict::Pass,
            ([], _) => Verdict::Unknown,
            _ => Verdict::Fail,
        }
    }

    /// The findings with their labels, most severe first.
    pub fn lines(&self) -> impl Iterator<Item = (&'static str, &String)> {
        let lists = [
            ("worse", &self.regressions),
            ("unknown", &self.unknown),
            ("note", &self.notes),
        ];
        lists
            .into_iter()
            .flat_map(|(label, list)| list.iter().map(move |line| (label, line)))
    }
}

impl fmt::Display for Gate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "Against the baseline: {}", self.verdict().word())?;
        for (label, line) in self.lines() {
            writeln!(f, "  {label:<7}  {}", line.replace(char::is_control, " "))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha12Rng;

    use super::*;

    fn subject(metric: &'static str, values: &[f64]) -> GateSubject {
        GateSubject {
            name: "app".to_owned(),
            values: [((metric, String::new()), values.to_vec())].into(),
            ..GateSubject::default()
        }
    }

    fn gate(tolerances: &[&str], before: &[f64], now: &[f64]) -> Gate {
        let tolerances: Vec<Tolerance> = tolerances
            .iter()
            .map(|text| Tolerance::parse(text).unwrap())
            .collect();
        let metric = tolerances[0].metric.name();
        Gate::of(
            &[subject(metric, before)],
            &[subject(metric, now)],
            &tolerances,
        )
    }

    #[test]
    fn a_metric_is_worse_only_beyond_the_tolerance_and_the_noise() {
        let steady = [990.0, 1_000.0, 1_010.0];
        let noisy = [500.0, 1_000.0, 1_500.0];
        let verdict = |tolerances: &[&str], before: &[f64], now: &[f64]| {
            gate(tolerances, before, now).verdict()
        };
        assert_eq!(
            verdict(&["outage.max=20%"], &steady, &[1_250.0]),
            Verdict::Fail
        );
        assert_eq!(
            verdict(&["outage.max=20%"], &steady, &[1_150.0]),
            Verdict::Pass
        );
        assert_eq!(
            verdict(&["outage.max=20%"], &steady, &[100.0]),
            Verdict::Pass
        );
        assert_eq!(
            verdict(&["outage.max=20%"], &noisy, &[1_250.0]),
            Verdict::Pass
        );
        assert_eq!(
            verdict(&["outage.max=20%"], &steady, &[1_000.0, 9_000.0]),
            Verdict::Fail
        );
        assert_eq!(
            verdict(&["outage.max=20%", "outage.max=2s"], &[0.0; 3], &[1_900.0]),
            Verdict::Pass
        );
        assert_eq!(
            verdict(&["outage.max=20%", "outage.max=2s"], &[0.0; 3], &[2_100.0]),
            Verdict::Fail
        );
        assert_eq!(
            verdict(&["records.ok-per-second=100"], &steady, &[850.0]),
            Verdict::Fail
        );
        assert_eq!(
            verdict(&["records.ok-per-second=100"], &steady, &[2_000.0]),
            Verdict::Pass
        );
        // Student's t is 6.965 with two degrees of freedom, and the standard error is 10 * sqrt(4 /
        // 3).
        assert_eq!(
            gate(&["outage.max=20%"], &steady, &[1_250.0]).to_string(),
            "Against the baseline: FAIL\n  worse    app: outage.max went from 1.00 s to 1.25 s \
             (tolerance 200 ms, noise 80.4 ms)\n"
        );
    }

    #[test]
    fn missing_data_does_not_pass_the_gate() {
        for (before, now) in [
            (&[1.0, 1.0][..], &[1.0][..]),
            (&[1.0; 3], &[]),
            (&[], &[1.0]),
            (&[], &[]),
        ] {
            assert_eq!(
                gate(&["outage.max=20%"], before, now).verdict(),
                Verdict::Unknown,
                "{before:?} {now:?}"
            );
        }
        let healthy = || subject("outage.max", &[]);
        assert_eq!(Gate::of(&[healthy()], &[], &[]).verdict(), Verdict::Unknown);
        assert_eq!(
            Gate::of(
                &[healthy()],
                &[GateSubject {
                    caveats: vec!["why".to_owned()],
                    ..healthy()
                }],
                &[]
            )
            .verdict(),
            Verdict::Unknown
        );
    }

    #[test]
    fn only_a_problem_that_the_baseline_lacks_is_a_regression() {
        let with = |keys: &[&str]| {
            [GateSubject {
                problems: keys
                    .iter()
                    .map(|key| (GateKey::Reason((*key).to_owned()), (*key).to_owned()))
                    .collect(),
                ..GateSubject::default()
            }]
        };
        assert_eq!(
            Gate::of(&with(&["loss", "hang"]), &with(&["loss"]), &[]).verdict(),
            Verdict::Pass
        );
        assert_eq!(
            Gate::of(&with(&["loss"]), &with(&["loss", "hang"]), &[]).verdict(),
            Verdict::Fail
        );
        assert_eq!(
            Gate::of(&[], &with(&["loss"]), &[]).verdict(),
            Verdict::Fail
        );
    }

    #[test]
    fn a_known_loss_may_not_grow() {
        for metric in LOSSES {
            let verdict = |before: &[f64], now: &[f64]| {
                Gate::of(&[subject(metric, before)], &[subject(metric, now)], &[]).verdict()
            };
            // The noise of 5, 6 and 7 against one run is 6.965 * sqrt(4 / 3), which is 8.
            assert_eq!(verdict(&[5.0, 6.0, 7.0], &[76.0]), Verdict::Fail);
            assert_eq!(verdict(&[5.0, 6.0, 7.0], &[13.0]), Verdict::Pass);
            assert_eq!(verdict(&[6.0], &[76.0]), Verdict::Unknown);
            assert_eq!(verdict(&[6.0], &[6.0]), Verdict::Pass);
        }
        assert_eq!(
            gate(&["records.lost=100"], &[5.0, 6.0, 7.0], &[76.0]).verdict(),
            Verdict::Pass
        );
        assert_eq!(
            Gate::of(
                &[subject("outage.max", &[6.0; 3])],
                &[subject("outage.max", &[76.0])],
                &[]
            )
            .verdict(),
            Verdict::Pass
        );
    }

    #[test]
    fn noise_alone_fails_about_one_gate_in_a_hundred_even_without_a_tolerance() {
        let mut random = ChaCha12Rng::seed_from_u64(1);
        let mut runs = || {
            Vec::from_iter(
                (0..3).map(|_| (0..12).map(|_| 100.0 * random.random::<f64>()).sum::<f64>()),
            )
        };
        let failures = (0..2_000)
            .filter(|_| gate(&["outage.max=0%"], &runs(), &runs()).verdict() == Verdict::Fail)
            .count();
        assert!((5..=40).contains(&failures), "{failures}");
    }

    #[test]
    fn a_tolerance_names_a_metric_and_an_amount_in_its_unit() {
        for (text, expected) in [
            ("20%", "write METRIC=AMOUNT"),
            ("outage=1s", "`outage` is not a metric"),
            ("outage.max=5", "or a duration such as 500ms"),
            ("records.failed=1s", "or a number such as 10"),
            ("records.failed=-5%", "a share such as 20%"),
            ("records.failed=NaN", "a share such as 20%"),
        ] {
            assert!(
                Tolerance::parse(text).unwrap_err().contains(expected),
                "{text}"
            );
        }
    }
}
