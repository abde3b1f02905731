//! The vocabulary that the modules of all step kinds share.

pub(super) use std::collections::{BTreeMap, BTreeSet};
pub(super) use std::{ops::Range, sync::Arc, time::Duration};

pub(super) use futures_util::future::{FutureExt, TryFutureExt, join_all};

pub(super) use super::kind::{Definition, define};
pub(super) use super::{Call, Capability, Effect, NodeEffect, Operation, Part, StepKind, Timed, Work, text};
pub(super) use crate::cluster::{Node, NodeState};
pub(super) use crate::fault::{Attempt, Confirmed, Hands, Heal, Look, NodeAct, Outcome, Primitive, Undo, Watch, What};
pub(super) use crate::ids::*;
pub(super) use crate::kafka::admin::{Admin, AdminError, ClusterView, ErrorCode, TopicView};
pub(super) use crate::plan::check::{nodes::Change, scene::Scene, targets, topics, words};
pub(super) use crate::plan::grammar::{Need::*, *};
pub(super) use crate::plan::raw::{At, Fields};
pub(super) use crate::plan::timeline::{Estimate, Length};
pub(super) use crate::plan::units::{show_duration, show_size};
pub(super) use crate::plan::{Problem, model::*};
