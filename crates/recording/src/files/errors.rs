//! `errors.csv`: totals of record and batch errors.

use super::{cell, millis};
use crate::error_sums::{ErrorKey, ErrorSum};

pub(super) const COLUMNS: &str = "group,kind,code,count,first_ms,last_ms,text";

pub(super) fn row((key, sum): (&ErrorKey, &ErrorSum)) -> [String; 7] {
    [
        key.group.clone(),
        key.kind.clone(),
        cell(key.code),
        sum.count.to_string(),
        millis(sum.first_us).to_string(),
        millis(sum.last_us).to_string(),
        sum.text.clone(),
    ]
}
