//! The layouts of the group coordinator's responses; see `layouts`.

use crate::wire::validate::FieldKind::{Array, Bytes, Code, Fixed, Name, Struct, Text, TopicId};
use crate::wire::validate::{Field, since, within};

const COORDINATORS: &[Field] = &[
    since(4, Name),     // key
    since(4, Fixed(4)), // node id
    since(4, Text),     // host
    since(4, Fixed(6)), // port, error code
    since(4, Text),     // error message
];

pub(super) const FIND_COORDINATOR: &[Field] = &[
    since(1, Fixed(4)),     // throttle time ms
    within(0, 3, Fixed(2)), // error code
    within(1, 3, Text),     // error message
    within(0, 3, Fixed(4)), // node id
    within(0, 3, Text),     // host
    within(0, 3, Fixed(4)), // port
    since(4, Array(&Struct(COORDINATORS))),
];

const CLASSIC_MEMBERS: &[Field] = &[
    since(0, Text),  // member id
    since(4, Text),  // group instance id
    since(0, Text),  // client id
    since(0, Text),  // client host
    since(0, Bytes), // metadata
    since(0, Bytes), // assignment
];

const CLASSIC_GROUPS: &[Field] = &[
    since(0, Fixed(2)), // error code
    since(6, Text),     // error message
    since(0, Name),     // group id
    since(0, Text),     // state
    since(0, Text),     // protocol type
    since(0, Text),     // protocol data
    since(0, Array(&Struct(CLASSIC_MEMBERS))),
    since(3, Fixed(4)), // authorized operations
];

pub(super) const DESCRIBE_GROUPS: &[Field] =
    &[since(1, Fixed(4)), since(0, Array(&Struct(CLASSIC_GROUPS)))];

/// Topic id, topic name and partitions, for each topic.
const ASSIGNMENT: &[Field] = &[since(
    0,
    Array(&Struct(&[
        since(0, Fixed(16)),
        since(0, Name),
        since(0, Array(&Fixed(4))),
    ])),
)];

const CONSUMER_MEMBERS: &[Field] = &[
    since(0, Text),               // member id
    since(0, Text),               // instance id
    since(0, Text),               // rack id
    since(0, Fixed(4)),           // member epoch
    since(0, Text),               // client id
    since(0, Text),               // client host
    since(0, Array(&Name)),       // subscribed topic names
    since(0, Text),               // subscribed topic regex
    since(0, Struct(ASSIGNMENT)), // current
    since(0, Struct(ASSIGNMENT)), // target
    since(1, Fixed(1)),           // member type
];

const CONSUMER_GROUPS: &[Field] = &[
    since(0, Fixed(2)), // error code
    since(0, Text),     // error message
    since(0, Name),     // group id
    since(0, Text),     // state
    since(0, Fixed(8)), // group epoch, assignment epoch
    since(0, Text),     // assignor name
    since(0, Array(&Struct(CONSUMER_MEMBERS))),
    since(0, Fixed(4)), // authorized operations
];

pub(super) const CONSUMER_GROUP_DESCRIBE: &[Field] = &[
    since(0, Fixed(4)),
    since(0, Array(&Struct(CONSUMER_GROUPS))),
];

const FETCHED_PARTITIONS: &[Field] = &[
    since(0, Fixed(12)), // index, committed offset
    since(5, Fixed(4)),  // committed leader epoch
    since(0, Text),      // metadata
    since(0, Code),
];

const FETCHED_TOPICS: &[Field] = &[
    within(0, 9, Name),
    since(10, TopicId),
    since(0, Array(&Struct(FETCHED_PARTITIONS))),
];

const FETCHED_GROUPS: &[Field] = &[
    since(8, Name),
    since(8, Array(&Struct(FETCHED_TOPICS))),
    since(8, Fixed(2)),
];

pub(super) const OFFSET_FETCH: &[Field] = &[
    since(3, Fixed(4)), // throttle time ms
    within(0, 7, Array(&Struct(FETCHED_TOPICS))),
    within(2, 7, Fixed(2)), // error code
    since(8, Array(&Struct(FETCHED_GROUPS))),
];

const COMMITTED_TOPICS: &[Field] = &[
    within(0, 9, Name), // name
    since(10, TopicId),
    since(0, Array(&Struct(&[since(0, Fixed(4)), since(0, Code)]))), // partitions: index, error code
];

pub(super) const OFFSET_COMMIT: &[Field] = &[
    since(3, Fixed(4)),
    since(0, Array(&Struct(COMMITTED_TOPICS))),
];

const LISTED_GROUPS: &[Field] = &[
    since(0, Name), // group id
    since(0, Text), // protocol type
    since(4, Text), // state
    since(5, Text), // type
];

pub(super) const LIST_GROUPS: &[Field] = &[
    since(1, Fixed(4)),
    since(0, Fixed(2)),
    since(0, Array(&Struct(LISTED_GROUPS))),
];

/// Throttle time, then the ID and error code of each group.
pub(super) const DELETE_GROUPS: &[Field] = &[
    since(0, Fixed(4)),
    since(0, Array(&Struct(&[since(0, Name), since(0, Fixed(2))]))),
];
