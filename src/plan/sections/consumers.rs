//! `[[consumers]]`.

use crate::grammar::Presence::Required;
use crate::grammar::{Kind, NAME, TOPIC_NAME, Table, key};

pub(super) static CONSUMERS: Table = Table {
    name: "[[consumers]]",
    id: "consumers",
    about: "A consumer that reads all partitions of its topics during the run and measures end-to-end latency \
            from each record's scheduled send time.",
    keys: &[
        key("name", NAME, Required, "name = \"reader\"", "Consumer name, also used as its client ID."),
        key("topics", Kind::List(&TOPIC_NAME), Required, "topics = [\"orders\"]", "Topics to read."),
    ],
    choices: &[],
};
