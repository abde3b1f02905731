//! Student's t distribution: tail probabilities, quantiles and the minimum detectable difference.

use statrs::distribution::{Continuous, ContinuousCDF, StudentsT};

/// The iteration limit for a quantile. It converges in about ten steps.
const NEWTON_MAX: u32 = 100;

/// The statistical power at which a difference counts as detectable.
const POWER: f64 = 0.95;

/// Probability that |T| is at least |t|; 1 if there are no degrees of freedom.
pub(super) fn two_sided_p(t: f64, degrees: f64) -> f64 {
    // statrs panics on NaN.
    StudentsT::new(0.0, 1.0, degrees).map_or(1.0, |student| {
        if t.is_nan() {
            t
        } else {
            2.0 * student.sf(t.abs())
        }
    })
}

/// The t that |T| exceeds with probability `p`. Infinite if there are no degrees of freedom or `p`
/// is 0.
pub(super) fn two_sided_quantile(p: f64, degrees: f64) -> f64 {
    let (Ok(student), true) = (StudentsT::new(0.0, 1.0, degrees), p > 0.0) else {
        return f64::INFINITY;
    };
    // Not statrs's `inverse_cdf`: it is wrong in far tails near 1 degree of freedom, and loses
    // digits above a thousand. The tail falls and is convex, so Newton's method converges from
    // below.
    let mut t = 0.0;
    while two_sided_p(2.0 * t + 1.0, degrees) > p {
        t = 2.0 * t + 1.0;
    }
    for _ in 0..NEWTON_MAX {
        let step = (student.sf(t) - p / 2.0) / student.pdf(t);
        t += step;
        if step <= 1e-13 * t {
            break;
        }
    }
    t
}

/// The true difference, in standard errors, that a two-sided test at this significance level
/// detects with [`POWER`].
pub(super) fn detectable(significance: f64, degrees: f64) -> f64 {
    two_sided_quantile(significance, degrees) + two_sided_quantile(2.0 * (1.0 - POWER), degrees)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_match_published_tables() {
        let table = [
            (1.0, 0.05, 12.706),
            (1.0, 0.01, 63.657),
            (1.0, 1e-8, 63_661_977.237),
            (2.0, 0.01, 9.925),
            (5.0, 0.01, 4.032),
            (10.0, 0.001, 4.587),
            (18.0, 0.01, 2.878),
            (30.0, 0.05, 2.042),
            (120.0, 0.01, 2.617),
            (1e6, 0.05, 1.960),
            (10.0, 0.9, 0.129),
        ];
        for (degrees, p, t) in table {
            let found = two_sided_quantile(p, degrees);
            assert!(
                (found - t).abs() < 6e-4,
                "df {degrees}, p {p}: {found}, the table has {t}"
            );
            assert!(
                (two_sided_p(found, degrees) / p - 1.0).abs() < 1e-9,
                "df {degrees}, p {p}"
            );
        }
    }

    #[test]
    fn tails_have_their_closed_forms() {
        for t in [0.1, 1.0, 3.0, 50.0, 1e6] {
            let one = 1.0 - 2.0 / std::f64::consts::PI * f64::atan(t);
            let two = 1.0 - t / (2.0 + t * t).sqrt();
            assert!((two_sided_p(t, 1.0) - one).abs() < 1e-12, "df 1, t {t}");
            assert!((two_sided_p(t, 2.0) - two).abs() < 1e-12, "df 2, t {t}");
            assert!((two_sided_p(-t, 2.0) - two).abs() < 1e-12, "df 2, t -{t}");
        }
    }

    #[test]
    fn edge_cases_give_the_limiting_values() {
        assert_eq!(
            [
                two_sided_p(0.0, 5.0),
                two_sided_p(3.0, 0.0),
                two_sided_p(f64::INFINITY, 5.0)
            ],
            [1.0, 1.0, 0.0]
        );
        assert!(
            two_sided_quantile(0.0, 5.0).is_infinite()
                && two_sided_quantile(0.01, 0.0).is_infinite()
        );
    }
}
