//! The kinds of step. One module per kind holds its grammar, checks, description, injection, confirmation and undo.
//!
//! `plan` reads an [`Operation`] through the kind's [`Definition`], `fault` schedules and runs it, and analysis reads its [`StepKind`] and
//! [`Effect`]. The table below is the only list of kinds.

mod acl;
mod add_broker;
mod add_partitions;
mod config;
mod create_topic;
mod delete_records;
mod delete_topic;
mod detected;
mod elect_leaders;
mod feature;
mod kind;
mod limit;
pub(crate) mod link;
mod member;
mod network;
mod node;
mod operation;
mod pause;
mod prelude;
mod process;
mod protocol;
mod public;
mod reassign;
mod recreate_topic;
mod repeat;
mod replace;
mod restart;
mod rolling;
mod scale;
pub(crate) mod scene;
pub(crate) mod sequence;
#[cfg(test)]
mod tests;
mod text;
mod upgrade;
mod wait;

pub(crate) use crate::cluster::runtime::Capability;
pub(crate) use create_topic::new_topic;
pub(crate) use detected::Detected;
pub(crate) use kind::{Effect, NodeEffect};
pub(crate) use operation::{Call, Operation, Part, Timed, Work, flatten, joining};
pub(crate) use public::from_public;
pub(crate) use upgrade::Releases;

use prelude::*;

kind::table! {
    // These are also variants of the public `What`, which is closed.
    public {
        Kill = process::KILL,
        Stop = process::STOP,
        Start = process::START,
        Restart = restart::KIND,
        Pause = pause::PAUSE,
        Unpause = pause::UNPAUSE,
        Disconnect = network::DISCONNECT,
        Connect = network::CONNECT,
        Limit = limit::KIND,
        AddBroker = add_broker::KIND,
        Rolling = rolling::KIND,
        Link = link::KIND,
        AddPartitions = add_partitions::KIND,
        CreateTopic = create_topic::KIND,
        DeleteTopic = delete_topic::KIND,
        RecreateTopic = recreate_topic::KIND,
        ElectLeaders = elect_leaders::KIND,
        Reassign = reassign::KIND,
        Config = config::KIND,
        Wait = wait::KIND,
        Repeat = repeat::KIND,
    }
    DeleteRecords = delete_records::KIND,
    Scale = scale::KIND,
    Protocol = protocol::KIND,
    Upgrade = upgrade::KIND,
    Feature = feature::KIND,
    Replace = replace::KIND,
    Acl = acl::KIND,
}
