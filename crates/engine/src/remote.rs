//! The producers and requesters of a worker. Unlike the coordinator's workloads, they know the
//! cluster only by its addresses.

use super::producers::Producers;
use super::share::Share;
use super::workload::Workload;
use super::{EngineContext, EngineError, GroupHandle, producers, requesters};
use chaos_cluster::{Access, Node};
use chaos_common::ids::{BrokerId, HostPort};
use chaos_model::RequesterGroup;
use chaos_plan::Scenario;

#[derive(Debug)]
pub(crate) struct Clients<'a> {
    producers: Vec<Producers<'a>>,
    requesters: Vec<RequesterGroup>,
}

impl<'a> Clients<'a> {
    /// Checks that this build can run them.
    pub(crate) fn of(
        plan: &'a Scenario,
        share: &Share,
        nodes: &[Node],
        access: &Access,
    ) -> Result<Self, EngineError> {
        let is_divided = |group: &str| share.divided(group).is_some();
        let producers = producers::groups(plan, is_divided)
            .into_iter()
            .collect::<Result<Vec<_>, _>>()?;
        for group in &producers {
            group.connect(nodes, access)?;
        }
        Ok(Self {
            producers,
            requesters: plan
                .requesters
                .iter()
                .filter(|group| is_divided(&group.name))
                .cloned()
                .collect(),
        })
    }

    pub(crate) async fn start(
        &self,
        brokers: &[(BrokerId, HostPort)],
        context: &EngineContext,
    ) -> Result<Vec<Box<dyn GroupHandle>>, EngineError> {
        let mut handles = Vec::new();
        for group in &self.producers {
            handles.push(group.start(brokers, context).await?);
        }
        if !self.requesters.is_empty() {
            handles.push(requesters::start(&self.requesters, brokers, context)?);
        }
        Ok(handles)
    }
}
