//! The kinds of step. One module per kind holds its grammar, checks, description, injection, confirmation and undo.
//!
//! `plan` reads an [`Operation`] through the kind's [`Definition`], and `fault` schedules and runs it. The table below lists the kinds.
//! Guards know a kind only by its [`Footprint`].

mod acl;
pub mod add_broker;
pub mod add_partitions;
pub mod config;
pub mod create_topic;
mod delete_records;
pub mod delete_topic;
pub mod elect_leaders;
mod feature;
mod kind;
pub mod limit;
pub mod link;
mod member;
pub mod network;
mod node;
pub mod pause;
mod power_loss;
mod prelude;
pub mod process;
mod produce;
pub mod protocol;
mod quota;
pub mod reassign;
pub mod recreate_topic;
pub mod repeat;
mod replace;
pub mod restart;
pub mod rolling;
mod scale;
pub mod scene;
pub mod sequence;
mod slow_disk;
mod text;
mod throttle;
mod unapplied;
mod upgrade;
pub mod wait;

#[cfg(test)]
mod tests;

pub use create_topic::new_topic;
pub use unapplied::unapplied;
pub use upgrade::Releases;

use prelude::*;

kind::table! {
    process::KILL,
    process::STOP,
    process::START,
    restart::KIND,
    pause::PAUSE,
    pause::UNPAUSE,
    network::DISCONNECT,
    network::CONNECT,
    limit::KIND,
    add_broker::KIND,
    rolling::KIND,
    link::KIND,
    add_partitions::KIND,
    create_topic::KIND,
    delete_topic::KIND,
    recreate_topic::KIND,
    elect_leaders::KIND,
    reassign::KIND,
    config::KIND,
    wait::KIND,
    repeat::KIND,
    delete_records::KIND,
    scale::KIND,
    protocol::KIND,
    upgrade::KIND,
    feature::KIND,
    replace::KIND,
    acl::KIND,
    power_loss::KIND,
    produce::POISON,
    produce::RESEND,
    quota::KIND,
}
