//! The layouts of responses about the cluster's features; see `layouts`.

use crate::kafka::wire::shape::Kind::{Array, Fixed, Struct, Text};
use crate::kafka::wire::shape::{Field, since, within};

const FEATURE_RESULTS: &[Field] = &[
    since(0, Text),     // feature
    since(0, Fixed(2)), // error code
    since(0, Text),     // error message
];

pub(super) const UPDATE_FEATURES: &[Field] = &[
    since(0, Fixed(6)), // throttle time ms, error code
    since(0, Text),     // error message
    within(0, 1, Array(&Struct(FEATURE_RESULTS))),
];
