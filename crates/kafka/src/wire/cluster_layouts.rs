//! The layouts of responses about the cluster's features, ACLs, quotas and log directories; see
//! `layouts`.

use crate::wire::layouts::NAMED_RESULTS;
use crate::wire::validate::FieldKind::{Array, Fixed, Struct, Text};
use crate::wire::validate::{Field, since, within};

pub(super) const UPDATE_FEATURES: &[Field] = &[
    since(0, Fixed(6)), // throttle time ms, error code
    since(0, Text),     // error message
    within(0, 1, Array(&Struct(NAMED_RESULTS))),
];

/// Throttle time ms, and an error code and message for each ACL.
pub(super) const CREATE_ACLS: &[Field] = &[
    since(0, Fixed(4)),
    since(0, Array(&Struct(&[since(0, Fixed(2)), since(0, Text)]))),
];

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

pub(super) const DELETE_ACLS: &[Field] =
    &[since(0, Fixed(4)), since(0, Array(&Struct(FILTER_RESULTS)))];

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

/// A name, and for each partition its index, size, lag and whether it is a future replica.
const STORED_TOPICS: &[Field] = &[
    since(0, Text),
    since(0, Array(&Struct(&[since(0, Fixed(21))]))),
];

const LOG_DIRS: &[Field] = &[
    since(0, Fixed(2)), // error code
    since(0, Text),     // path
    since(0, Array(&Struct(STORED_TOPICS))),
    since(4, Fixed(16)), // total bytes, usable bytes
    since(5, Fixed(1)),  // is cordoned
];

pub(super) const DESCRIBE_LOG_DIRS: &[Field] = &[
    since(0, Fixed(4)), // throttle time ms
    since(3, Fixed(2)), // error code
    since(0, Array(&Struct(LOG_DIRS))),
];

/// The type and name of each part of an entity.
const QUOTA_ENTITY: Field = since(0, Array(&Struct(&[since(0, Text), since(0, Text)])));

/// Throttle time ms, and an error code, a message and the entity for each change.
pub(super) const ALTER_CLIENT_QUOTAS: &[Field] = &[
    since(0, Fixed(4)),
    since(
        0,
        Array(&Struct(&[since(0, Fixed(2)), since(0, Text), QUOTA_ENTITY])),
    ),
];

/// The key and value of each quota.
const QUOTA_VALUES: Field = since(0, Array(&Struct(&[since(0, Text), since(0, Fixed(8))])));

pub(super) const DESCRIBE_CLIENT_QUOTAS: &[Field] = &[
    since(0, Fixed(6)), // throttle time ms, error code
    since(0, Text),     // error message
    since(0, Array(&Struct(&[QUOTA_ENTITY, QUOTA_VALUES]))),
];
