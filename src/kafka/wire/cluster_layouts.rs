//! The layouts of responses about the cluster's features and ACLs; see `layouts`.

use crate::kafka::wire::layouts::NAMED_RESULTS;
use crate::kafka::wire::shape::Kind::{Array, Fixed, Struct, Text};
use crate::kafka::wire::shape::{Field, since, within};

pub(super) const UPDATE_FEATURES: &[Field] = &[
    since(0, Fixed(6)), // throttle time ms, error code
    since(0, Text),     // error message
    within(0, 1, Array(&Struct(NAMED_RESULTS))),
];

/// Throttle time ms, and an error code and message for each ACL.
pub(super) const CREATE_ACLS: &[Field] = &[since(0, Fixed(4)), since(0, Array(&Struct(&[since(0, Fixed(2)), since(0, Text)])))];

const DELETED_ACLS: &[Field] = &[
    since(0, Fixed(2)), // error code
    since(0, Text),     // error message
    since(0, Fixed(1)), // resource type
    since(0, Text),     // resource name
    since(1, Fixed(1)), // pattern type
    since(0, Text),     // principal
    since(0, Text),     // host
    since(0, Fixed(2)), // operation, permission type
];

const FILTER_RESULTS: &[Field] = &[
    since(0, Fixed(2)), // error code
    since(0, Text),     // error message
    since(0, Array(&Struct(DELETED_ACLS))),
];

pub(super) const DELETE_ACLS: &[Field] = &[since(0, Fixed(4)), since(0, Array(&Struct(FILTER_RESULTS)))];

const DESCRIBED_ACLS: &[Field] = &[
    since(0, Text),     // principal
    since(0, Text),     // host
    since(0, Fixed(2)), // operation, permission type
];

const DESCRIBED_RESOURCES: &[Field] = &[
    since(0, Fixed(1)), // resource type
    since(0, Text),     // resource name
    since(1, Fixed(1)), // pattern type
    since(0, Array(&Struct(DESCRIBED_ACLS))),
];

pub(super) const DESCRIBE_ACLS: &[Field] = &[
    since(0, Fixed(6)), // throttle time ms, error code
    since(0, Text),     // error message
    since(0, Array(&Struct(DESCRIBED_RESOURCES))),
];
