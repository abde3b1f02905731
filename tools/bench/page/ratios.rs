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

/// A client is ahead only if it won every round.
pub(super) fn outcome(ratio: Spread, is_cpu_time: bool) -> &'static str {
    if ratio.count < 3 {
        "too few rounds"
    } else if (ratio.min..=ratio.max).contains(&1.0) {
        "a tie"
    } else if (ratio.median < 1.0) == is_cpu_time {
        "ahead"
    } else {
        "behind"
    }
}

pub(super) fn table<'a>(ratios: impl Iterator<Item = &'a Ratio>) -> String {
    let mut text = String::from(
        "`chaos` relative to the best of librdkafka, franz-go and Java in the same round. It is a tie unless one side won every round.\n\n\
         | load | measure | ratio | result | caveat |\n|---|---|--:|---|---|\n",
    );
    for Ratio { what, is_cpu_time, measured, caveat } in ratios {
        let measure = if *is_cpu_time { "CPU per record; lower is better" } else { "records/s; higher is better" };
        let outcome = measured.map_or("not measured", |ratio| outcome(ratio, *is_cpu_time));
        text += &format!("| {what} | {measure} | {} | {outcome} | {caveat} |\n", ranged(*measured, three_digits));
    }
    text + "\n"
}

#[test]
fn one_lost_round_makes_a_tie() {
    let of = |ratios: &[f64], is_cpu_time| outcome(Spread::of(ratios.iter().copied()).unwrap(), is_cpu_time);
    assert_eq!([of(&[0.9, 1.5, 2.0], false), of(&[1.1, 1.5, 2.0], false), of(&[1.1, 1.5, 2.0], true)], ["a tie", "ahead", "behind"]);
    assert_eq!(of(&[2.0], false), "too few rounds");
}
