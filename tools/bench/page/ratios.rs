//! The table at the top of the page: the main ratios, each taken within a round of one benchmark.

use crate::page::{ranged, three_digits};
use crate::stats::Spread;

/// The result of chaos over that of the best other client.
#[derive(Clone, Debug)]
pub(super) struct Ratio {
    pub(super) what: String,
    pub(super) is_cpu_time: bool,
    pub(super) measured: Option<Spread>,
    pub(super) caveat: &'static str,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Tie,
    Ahead,
    Behind,
}

impl Outcome {
    pub(super) fn text(self) -> &'static str {
        match self {
            Self::Tie => "a tie",
            Self::Ahead => "ahead",
            Self::Behind => "behind",
        }
    }
}

/// With this many rounds, one of two equal clients wins all of them in 3 % of the comparisons.
const ROUNDS_MIN: usize = 6;

/// A client is ahead only if it won every round.
pub(super) fn outcome(ratio: Spread, is_cpu_time: bool) -> Outcome {
    if ratio.count < ROUNDS_MIN || (ratio.min..=ratio.max).contains(&1.0) {
        Outcome::Tie
    } else if (ratio.median < 1.0) == is_cpu_time {
        Outcome::Ahead
    } else {
        Outcome::Behind
    }
}

/// Names every load on which `chaos` is behind.
fn headline(ratios: &[&Ratio]) -> String {
    let with = |wanted| {
        ratios.iter().filter(move |ratio| {
            ratio
                .measured
                .is_some_and(|measured| outcome(measured, ratio.is_cpu_time) == wanted)
        })
    };
    let behind = Vec::from_iter(with(Outcome::Behind).map(|ratio| ratio.what.as_str()));
    let behind = if behind.is_empty() {
        String::new()
    } else {
        format!("\nIt is behind in: {}.", behind.join("; "))
    };
    let ahead = with(Outcome::Ahead).count();
    let all = ratios.len();
    let unknown = ratios
        .iter()
        .filter(|ratio| {
            ratio
                .measured
                .is_none_or(|measured| measured.count < ROUNDS_MIN)
        })
        .count();
    let unknown = if unknown == 0 {
        String::new()
    } else {
        format!("\nToo few rounds were measured for {unknown} of them.")
    };
    format!(
        "**The load generator of `chaos` is ahead of librdkafka, franz-go and Java in {ahead} of \
         these {all} comparisons.{behind}{unknown}**\n\n"
    )
}

pub(super) fn table<'a>(ratios: impl Iterator<Item = &'a Ratio>) -> String {
    let ratios = Vec::from_iter(ratios);
    let mut text = headline(&ratios);
    text += "On one core, a sink replaces the brokers, so those ratios show what a client costs, \
             and not what a cluster can take.\nEach ratio is `chaos` over the best other client \
             in the same round. It is a tie unless one side won all of at least six rounds.\n\n| \
             load | measure | ratio | result | caveat |\n|---|---|--:|---|---|\n";
    for Ratio {
        what,
        is_cpu_time,
        measured,
        caveat,
    } in ratios
    {
        let measure = if *is_cpu_time {
            "CPU per record; lower is better"
        } else {
            "records/s; higher is better"
        };
        let outcome = measured.map_or("not measured", |ratio| outcome(ratio, *is_cpu_time).text());
        text += &format!(
            "| {what} | {measure} | {} | {outcome} | {caveat} |\n",
            ranged(*measured, three_digits)
        );
    }
    text + "\n"
}

#[test]
fn one_lost_round_makes_a_tie_and_so_do_five_rounds() {
    let outcome_of = |ratios: &[f64], is_cpu_time| {
        outcome(Spread::of(ratios.iter().copied()).unwrap(), is_cpu_time).text()
    };
    assert_eq!(
        [outcome_of(&[1.1; 6], false), outcome_of(&[1.1; 6], true)],
        ["ahead", "behind"]
    );
    assert_eq!(
        [
            outcome_of(&[0.9, 2.0, 2.0, 2.0, 2.0, 2.0], false),
            outcome_of(&[2.0; 5], false)
        ],
        ["a tie"; 2]
    );
}

#[test]
fn the_headline_counts_wins_losses_and_unmeasured_rows_apart() {
    let row = |(what, ratios): (&str, &[f64])| Ratio {
        what: what.to_owned(),
        is_cpu_time: false,
        measured: Spread::of(ratios.iter().copied()),
        caveat: "",
    };
    let rows: [(&str, &[f64]); 5] = [
        ("small", &[1.1; 6]),
        ("large", &[1.0; 6]),
        ("snappy", &[0.7; 6]),
        ("lz4", &[2.0; 5]),
        ("zstd", &[]),
    ];
    let text = headline(&rows.map(row).each_ref());
    assert!(
        text.contains(
            "in 1 of these 5 comparisons.\nIt is behind in: snappy.\nToo few rounds were measured \
             for 2 of them."
        ),
        "{text}"
    );
}
