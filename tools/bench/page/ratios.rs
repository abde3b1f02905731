//! The table at the top of the page: the main ratios, each taken within one benchmark.

use crate::page::three_digits;

#[derive(Clone, Debug)]
pub(super) struct Ratio {
    pub(super) what: String,
    pub(super) measured: Option<f64>,
}

pub(super) fn table<'a>(ratios: impl Iterator<Item = &'a Ratio>) -> String {
    let row = |ratio: &Ratio| vec![ratio.what.clone(), ratio.measured.map_or_else(|| "not measured".to_owned(), three_digits)];
    format!("## Ratios\n\n{}", super::table(&["", "ratio"], &Vec::from_iter(ratios.map(row))))
}
