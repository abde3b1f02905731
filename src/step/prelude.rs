//! Imports shared by the modules of all step kinds.

pub(super) use std::collections::{BTreeMap, BTreeSet};
pub(super) use std::{ops::Range, sync::Arc, time::Duration};

pub(super) use futures_util::future::{FutureExt, TryFutureExt, join_all};
pub(super) use kafka_protocol::messages::ApiKey;

pub(super) use super::kind::{Definition, define};
pub(super) use super::plan_state::nodes::NodeChange;
pub(super) use super::plan_state::{PlanState, targets, topics};
pub(super) use super::text;
pub(super) use crate::cluster::runtime::Capability;
pub(super) use crate::cluster::{Node, NodeState};
pub(super) use crate::fault::footprint::{Change, Footprint, TOPIC_IDS};
pub(super) use crate::fault::operation::{Call, Operation, Part, StepKind, TimedStep, Work};
pub(super) use crate::fault::{
    Attempt, Confirmed, Injector, Outcome, PollResult, Poller, Undo, UndoKey,
};
pub(super) use crate::grammar::Presence::*;
pub(super) use crate::grammar::problem::Problem;
pub(super) use crate::grammar::raw::{At, Fields};
pub(super) use crate::grammar::words;
pub(super) use crate::grammar::*;
pub(super) use crate::ids::*;
pub(super) use crate::kafka::admin::{Admin, AdminError, ClusterView, ErrorCode, TopicView};
pub(super) use crate::model::units::{show_duration, show_size};
pub(super) use crate::model::*;
pub(super) use crate::model::{Estimate, StepDuration};
pub(super) use crate::record::steps::{Effect, NodeEffect, Subject, TopicChange};
