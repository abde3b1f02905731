//! The actions of rules that the proxy cannot perform: those on a process, and those on the
//! cluster.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use tokio::sync::{Mutex, mpsc};
use tokio::time::{sleep, timeout};

use super::app::App;
use crate::offset_poller::OffsetPoller;
use chaos_app_tracker::{Input, Tracker};
use chaos_cluster::proxy::Trigger;
use chaos_common::ids::{GroupProtocol, TopicName};
use chaos_kafka::admin::{Admin, AdminError, ClusterView, Election, KeyType, Replicas};
use chaos_kafka::proxy::Membership;
use chaos_member::control::{Act, ActError, Members};
use chaos_model::{RuleAction, RuleSpec, STOP_GRACE};
use chaos_recording::apps::ProcessState;

/// An added instance that gets no work is stopped after this time.
const JOIN_TIMEOUT: Duration = Duration::from_secs(20);

/// It is also stopped if its group has not settled after this time.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(25);

const MOVE_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Debug)]
pub(super) struct RuleExecutor {
    pub(super) app: Arc<App>,
    pub(super) rules: Vec<RuleSpec>,
    pub(super) poller: OffsetPoller,
    pub(super) admin: Admin,
    /// The plan's topics. The lock serializes leader moves.
    pub(super) topics: Mutex<Vec<TopicName>>,
    pub(super) prefix: String,
}

impl RuleExecutor {
    pub(super) async fn run(self, mut triggers: mpsc::UnboundedReceiver<Trigger>) {
        let this = Arc::new(self);
        // Without rules, a member that is left behind stays until its session expires.
        if !this.rules.is_empty() {
            tokio::spawn(Arc::clone(&this).remove_abandoned_members());
        }
        while let Some(trigger) = triggers.recv().await {
            let this = Arc::clone(&this);
            tokio::spawn(async move {
                let rule = trigger.rule;
                let outcome = this.perform(trigger).await;
                this.app.wire.apply(Input::Acted(rule, outcome));
            });
        }
    }

    async fn remove_abandoned_members(self: Arc<Self>) {
        let (sender, mut members) = mpsc::unbounded_channel();
        self.app.abandoned_members.get_or_init(|| sender);
        while let Some(member) = members.recv().await {
            self.expire(Some(member)).await;
        }
    }

    async fn perform(
        &self,
        Trigger {
            rule,
            instance,
            request,
        }: Trigger,
    ) -> Result<(), String> {
        let fault = &self.rules[rule].fault;
        let delay = fault.delay().unwrap_or_default();
        match fault.action {
            RuleAction::Kill => {
                self.act(instance, Act::Kill).await?;
                drop(request);
                self.restart(instance, delay).await
            }
            RuleAction::Restart => {
                drop(request);
                self.act(instance, Act::Stop(STOP_GRACE)).await?;
                self.restart(instance, delay).await
            }
            RuleAction::Pause => {
                self.act(instance, Act::Pause).await?;
                drop(request);
                sleep(delay).await;
                self.act(instance, Act::Unpause).await
            }
            RuleAction::AddInstance => {
                drop(request);
                self.add_instance(delay).await
            }
            RuleAction::MoveLeaders => {
                let topics = self.topics.lock().await;
                timeout(MOVE_TIMEOUT, self.move_leaders(&topics))
                    .await
                    .map_err(|_| "the leaders did not move in time")?
            }
            RuleAction::Evict => {
                let member = self
                    .app
                    .wire
                    .tracker()
                    .member(instance)
                    .ok_or("the process is not a member of a consumer group")?;
                self.evict(&member).await
            }
            other => Err(format!("`{}` is an action of the proxy", other.name())),
        }
    }

    async fn act(&self, instance: u32, act: Act) -> Result<(), String> {
        let done = async { Arc::clone(&self.app).act(instance, act)?.await };
        done.await
            .map(drop)
            .map_err(|(ActError::NoOp(reason) | ActError::Failed(reason))| reason)
    }

    async fn restart(&self, instance: u32, downtime: Duration) -> Result<(), String> {
        self.expire_session(instance).await;
        sleep(downtime).await;
        if self.app.wire.tracker().is_closed() {
            return Ok(());
        }
        self.act(instance, Act::Start).await?;
        // The program's start-up time does not count as recovery time.
        self.wait_for(instance, self.app.spec.start_within, Tracker::has_connected)
            .await;
        Ok(())
    }

    /// The verdict judges an instance that exits, or does not get this far in time.
    async fn wait_for(&self, instance: u32, within: Duration, is_done: fn(&Tracker, u32) -> bool) {
        let is_waiting = || {
            let tracker = self.app.wire.tracker();
            tracker.state(instance) != ProcessState::Exited && !is_done(&tracker, instance)
        };
        let done = async {
            while is_waiting() {
                sleep(POLL_INTERVAL).await;
            }
        };
        let _ = timeout(within, done).await;
    }

    async fn expire_session(&self, instance: u32) {
        let member = self.app.wire.tracker().member(instance);
        self.expire(member).await;
    }

    /// Removes the member of a process that has ended without leaving its group. If that fails, its
    /// session expires by itself.
    async fn expire(&self, member: Option<Membership>) {
        if let Some(member) = member.filter(|member| !member.is_static) {
            let _ = self.evict(&member).await;
        }
    }

    async fn add_instance(&self, stable_for: Duration) -> Result<(), String> {
        let instance = self.app.size();
        self.app.resize(instance + 1);
        self.act(instance, Act::Start).await?;
        self.wait_for(instance, self.app.spec.start_within, Tracker::has_connected)
            .await;
        self.wait_for(instance, JOIN_TIMEOUT, Tracker::has_progressed)
            .await;
        self.wait_until_stable(stable_for).await;
        self.app.resize(instance);
        let state = self.app.wire.tracker().state(instance);
        if state == ProcessState::Running {
            self.act(instance, Act::Stop(STOP_GRACE)).await?;
        }
        self.expire_session(instance).await;
        Ok(())
    }

    async fn wait_until_stable(&self, stable_for: Duration) {
        let clock = &self.poller.clock;
        let began = self.poller.clock.now();
        let stable_at = || {
            began
                .max(self.app.wire.tracker().rebalanced_at(clock.now()))
                .min(began + SETTLE_TIMEOUT)
                + stable_for
        };
        while clock.now() < stable_at() {
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn evict(
        &self,
        Membership {
            group,
            member,
            protocol,
            ..
        }: &Membership,
    ) -> Result<(), String> {
        if !group.starts_with(&self.prefix) {
            return Err(format!("the group {group:?} is not the run's"));
        }
        let (_, coordinator) = self
            .poller
            .find_coordinator(KeyType::Group, group)
            .await
            .map_err(|error| error.to_string())?;
        let removed = self
            .admin
            .remove_member(
                coordinator,
                group,
                member,
                *protocol == GroupProtocol::Consumer,
            )
            .await;
        removed.map_err(|error| error.to_string())
    }

    /// Returns when every broker that responds shows the new leaders.
    async fn move_leaders(&self, topics: &[TopicName]) -> Result<(), String> {
        let view = self
            .admin
            .metadata(Some(topics))
            .await
            .map_err(|error| error.to_string())?;
        let moves = rotated(&view);
        if moves.is_empty() {
            return Err(
                "no partition of the plan's topics has a second in-sync replica".to_owned(),
            );
        }
        let elect = async |(topic, replicas): &(TopicName, Vec<Replicas>)| {
            self.admin.reassign(topic, replicas).await?;
            let partitions: Vec<_> = replicas.iter().map(|(partition, _)| *partition).collect();
            self.admin
                .elect_leaders(Election::Preferred, topic, &partitions)
                .await?;
            Ok::<_, AdminError>(())
        };
        try_join_all(moves.iter().map(elect))
            .await
            .map_err(|error| error.to_string())?;
        loop {
            let views = join_all(
                self.poller
                    .brokers
                    .values()
                    .map(|broker| self.poller.admin.metadata_of(broker, Some(topics))),
            )
            .await;
            if views.iter().any(Result::is_ok)
                && views.iter().flatten().all(|view| shows_moves(view, &moves))
            {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// For each partition with an in-sync follower, its replicas with the next such follower first.
fn rotated(view: &ClusterView) -> Vec<(TopicName, Vec<Replicas>)> {
    let mut moves = Vec::new();
    for topic in &view.topics {
        let mut partitions = Vec::new();
        for partition in &topic.partitions {
            let Some(next) = partition
                .replicas
                .iter()
                .position(|node| Some(*node) != partition.leader && partition.isr.contains(node))
            else {
                continue;
            };
            let mut replicas = partition.replicas.clone();
            replicas.rotate_left(next);
            partitions.push((partition.partition, replicas));
        }
        if !partitions.is_empty() {
            moves.push((topic.name.clone(), partitions));
        }
    }
    moves
}

fn shows_moves(view: &ClusterView, moves: &[(TopicName, Vec<Replicas>)]) -> bool {
    moves.iter().all(|(topic, partitions)| {
        let leader = |index| view.topic(topic)?.partition(index)?.leader;
        partitions
            .iter()
            .all(|(index, replicas)| leader(*index) == replicas.first().copied())
    })
}
