//! Imports shared by the modules of all step kinds.

pub(super) use std::collections::{BTreeMap, BTreeSet};
pub(super) use std::{ops::Range, sync::Arc, time::Duration};

pub(super) use futures_util::future::{FutureExt, TryFutureExt, join_all};
pub(super) use kafka_protocol::messages::ApiKey;

pub(super) use super::kind::{Definition, define};
pub(super) use super::plan_state::nodes::NodeChange;
pub(super) use super::plan_state::{PlanState, targets, topics};
pub(super) use super::text;
pub(super) use crate::fault::footprint::{Change, Footprint, TOPIC_IDS};
pub(super) use crate::fault::operation::{Call, Operation, Part, StepKind, TimedStep, Work};
pub(super) use crate::fault::{
    Attempt, Confirmed, Injector, Outcome, PollResult, Poller, Undo, UndoKey,
};
pub(super) use chaos_cluster::runtime::Capability;
pub(super) use chaos_cluster::{Node, NodeState};
pub(super) use chaos_common::ids::*;
pub(super) use chaos_config::grammar::Presence::*;
pub(super) use chaos_config::grammar::problem::Problem;
pub(super) use chaos_config::grammar::raw::{At, Fields};
pub(super) use chaos_config::grammar::words;
pub(super) use chaos_config::grammar::*;
pub(super) use chaos_kafka::admin::{Admin, AdminError, ClusterView, ErrorCode, TopicView};
pub(super) use chaos_model::units::{show_duration, show_size};
pub(super) use chaos_model::*;
pub(super) use chaos_model::{Estimate, StepDuration};
pub(super) use chaos_recording::steps::{Effect, NodeEffect, Subject, TopicChange};
