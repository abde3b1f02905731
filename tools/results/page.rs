//! Shared by the result pages: claims that are checked against every run, number formats, and the
//! description of the machine.

pub(crate) mod max_age;
pub(crate) mod roll;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::path::Path;

use anyhow::bail;

use crate::gather::Run;
use crate::stats::Spread;

/// The file with the versions and the machine.
pub(crate) const ABOUT: &str = "about.txt";
const PAGE: &str = "README.md";

/// A page with its charts.
pub(crate) struct Page {
    files: Vec<(&'static str, String)>,
    claims: Vec<Claim>,
}

impl Page {
    /// # Errors
    /// A file cannot be written, or a claim does not hold.
    pub(crate) fn write(&self, out: &Path) -> anyhow::Result<()> {
        for (name, text) in &self.files {
            crate::table::write_text(&out.join(name), text)?;
        }
        check_claims(&self.claims)
    }
}

/// A claim about every run, and how many cases support it.
#[derive(Clone, Debug)]
pub(crate) struct Claim {
    pub(crate) text: String,
    pub(crate) holds: usize,
    pub(crate) of: usize,
    pub(crate) worst: String,
}

impl Claim {
    fn is_upheld(&self) -> bool {
        self.of > 0 && self.holds == self.of
    }
}

pub(crate) fn claims_table(claims: &[Claim]) -> String {
    let mut text = "| claim | holds in | worst case |\n|---|---|---|\n".to_owned();
    for claim in claims {
        // Writing to a string cannot fail.
        let _ = writeln!(
            text,
            "| {} | {} of {} | {} |",
            claim.text, claim.holds, claim.of, claim.worst
        );
    }
    text
}

/// Fails if a claim does not hold, so that a contradiction on the page cannot go unnoticed.
///
/// # Errors
/// A claim has a counterexample, or no cases at all.
pub(crate) fn check_claims(claims: &[Claim]) -> anyhow::Result<()> {
    let broken: Vec<String> = claims
        .iter()
        .filter(|claim| !claim.is_upheld())
        .map(|claim| {
            format!(
                "{} ({} of {}; {})",
                claim.text, claim.holds, claim.of, claim.worst
            )
        })
        .collect();
    if !broken.is_empty() {
        bail!(
            "the results contradict the report's claims: {}",
            broken.join("; ")
        );
    }
    Ok(())
}

/// Versions and machine of all runs, which must be the same.
///
/// # Errors
/// They differ between the runs.
pub(crate) fn about<'r>(runs: impl Iterator<Item = &'r Run>) -> anyhow::Result<String> {
    let versions_of = |run: &Run| {
        let version = |name: &str| {
            run.started
                .versions
                .get(name)
                .map_or("unknown", String::as_str)
                .to_owned()
        };
        let machine = |name: &str| {
            run.started
                .machine
                .get(name)
                .map_or("unknown", String::as_str)
                .to_owned()
        };
        format!(
            "chaos {}, Kafka {}, Linux {}; {} cores ({}).\n",
            version("chaos"),
            version("kafka"),
            version("kernel"),
            machine("cores"),
            machine("cpu")
        )
    };
    let all: BTreeSet<String> = runs.map(versions_of).collect();
    match all.len() {
        1 => Ok(all.into_iter().collect()),
        _ => bail!("the runs used different versions or machines: {all:?}"),
    }
}

/// `2 s`, `300 s`.
pub(crate) fn age(age_ms: u64) -> String {
    if age_ms.is_multiple_of(1000) {
        format!("{} s", age_ms / 1000)
    } else {
        format!("{age_ms} ms")
    }
}

/// Formats milliseconds as seconds: `0.35 s`, `9.8 s`, `30.4 s`.
pub(crate) fn seconds(ms: f64) -> String {
    let seconds = ms / 1000.0;
    if seconds.abs() < 1.0 {
        format!("{seconds:.2} s")
    } else {
        format!("{seconds:.1} s")
    }
}

/// The median and the range of milliseconds, as seconds.
fn range(values_ms: impl Iterator<Item = i64>) -> String {
    match Spread::of(values_ms.map(|ms| ms as f64))
        .map(|spread| [spread.median, spread.min, spread.max].map(seconds))
    {
        Some([median, min, max]) if min == max => median,
        Some([median, min, max]) => format!("{median} ({min} to {max})"),
        None => "unknown".to_owned(),
    }
}

fn by<Row, Key: Ord>(rows: &[Row], key: impl Fn(&Row) -> Key) -> BTreeMap<Key, Vec<&Row>> {
    let mut by: BTreeMap<Key, Vec<&Row>> = BTreeMap::new();
    for row in rows {
        by.entry(key(row)).or_default().push(row);
    }
    by
}

/// Formats a rate, with two decimals below 10.
pub(crate) fn rate(per_second: f64) -> String {
    if per_second < 10.0 {
        format!("{per_second:.2}")
    } else {
        format!("{per_second:.0}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn claim(holds: usize, of: usize) -> Claim {
        Claim {
            text: "it holds".to_owned(),
            holds,
            of,
            worst: "9 s".to_owned(),
        }
    }

    #[test]
    fn a_claim_fails_with_a_counterexample_or_without_cases() {
        assert!(check_claims(&[claim(5, 5)]).is_ok());
        let broken = check_claims(&[claim(5, 5), claim(4, 5), claim(0, 0)])
            .unwrap_err()
            .to_string();
        assert_eq!(
            broken,
            "the results contradict the report's claims: it holds (4 of 5; 9 s); it holds (0 of \
             0; 9 s)"
        );
        assert!(claims_table(&[claim(4, 5)]).ends_with("| it holds | 4 of 5 | 9 s |\n"));
    }

    #[test]
    fn the_published_pages_match_their_data() {
        let [of_age, of_roll] = ["max-age", "rolling-restart"].map(crate::generated::published);
        for (page, folder) in [
            (roll::build_page(&of_roll).unwrap(), &of_roll),
            (max_age::build_page(&of_age).unwrap(), &of_age),
        ] {
            for (name, text) in &page.files {
                crate::generated::assert_current(&folder.join(name), text);
            }
            check_claims(&page.claims).unwrap();
        }
    }

    #[test]
    fn values_are_formatted_with_significant_digits() {
        assert_eq!([age(2000), age(1500)], ["2 s", "1500 ms"]);
        assert_eq!(
            [seconds(-95.0), seconds(351.0), seconds(9_760.0)],
            ["-0.10 s", "0.35 s", "9.8 s"]
        );
        assert_eq!([rate(3.336), rate(503.2)], ["3.34", "503"]);
    }
}
