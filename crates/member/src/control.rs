//! What steps can do to a run's consumer group members, applications and proxies.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use rustix::process::Signal;

use chaos_cluster::proxy::KafkaProxy;
use chaos_common::clock::Moment;
use chaos_model::{Feature, Usage};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Act {
    Kill,
    /// SIGTERM, then SIGKILL after this time.
    Stop(Duration),
    Start,
    Pause,
    Unpause,
}

impl Act {
    pub fn signal(self) -> Signal {
        match self {
            Self::Pause => Signal::STOP,
            Self::Unpause | Self::Start => Signal::CONT,
            Self::Kill => Signal::KILL,
            Self::Stop(_) => Signal::TERM,
        }
    }
}

#[derive(Debug)]
pub enum ActError {
    NoOp(String),
    Failed(String),
}

/// Resolves to the evidence that an action took effect.
pub type Confirmation = BoxFuture<'static, Result<String, ActError>>;

pub trait Members: Debug + Send + Sync {
    /// Its `group.id`, or `None` if an application has not used one.
    fn id(&self) -> Option<String>;

    /// A member's `transactional.id`, or `None` if an application has not used one.
    fn transactional_id(&self, member: u32) -> Option<String>;

    /// Whether the proxy has seen the application use this feature.
    fn uses(&self, _: Feature) -> bool {
        false
    }

    /// Succeeds if a successor would find an offset for each partition with records.
    fn has_committed(&self) -> Result<(), String> {
        Ok(())
    }

    /// Succeeds if the protocol fault that is in force has hit the application, or, if that cannot
    /// hit it, if it has worked since then.
    fn has_met_fault(&self, _since: Moment) -> Result<(), String> {
        Ok(())
    }

    /// Tells the application's proxy which topics are the outputs of its flows.
    fn find_flow_topics(self: Arc<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async {})
    }

    fn act(self: Arc<Self>, member: u32, act: Act) -> Result<Confirmation, ActError>;

    /// Records a new size without starting or stopping anything. Returns the old size and the
    /// running members.
    fn resize(&self, size: u32) -> (u32, Vec<u32>);

    /// Succeeds if the group was seen stable after `since` and still is. Otherwise returns the
    /// reason.
    fn stable_since(&self, since: Moment) -> Result<(), String>;
}

/// The run's groups and proxies, by group or application name.
#[derive(Clone, Debug, Default)]
pub struct Control {
    pub groups: BTreeMap<String, Arc<dyn Members>>,
    pub proxies: BTreeMap<String, Arc<KafkaProxy>>,
    /// The prefix of the run's transactional IDs.
    pub prefix: String,
}

impl Control {
    pub fn is_used(&self, usage: &Usage) -> bool {
        usage
            .apps
            .iter()
            .filter_map(|name| self.groups.get(name))
            .any(|app| app.uses(usage.feature))
    }

    pub fn stable_since(&self, since: Moment) -> Result<(), String> {
        for (name, group) in &self.groups {
            group
                .stable_since(since)
                .map_err(|reason| format!("group `{name}`: {reason}"))?;
        }
        Ok(())
    }
}
