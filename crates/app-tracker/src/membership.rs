//! The groups that an application uses, their members and who owns each partition, as the events of
//! a consumer group. Pure.
//!
//! Of several groups, the first one that it joins gives the generations and the coordinator's view.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::other_members::OtherMembers;
use super::outbox::Outbox;
use super::timing::SESSION_TIMEOUT;
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, GroupProtocol, TopicName, TopicPartition};
use chaos_common::ordering::{CollectTree, Order, Tree};
use chaos_kafka::admin::GroupView;
use chaos_kafka::proxy::Membership;
use chaos_kafka::proxy::NamespaceSpec;
use chaos_recording::apps::{AppEvent, GroupUse};
use chaos_recording::groups::{CoordinatorView, GroupEvent};

const GROUPS_MAX: usize = 20;
const MEMBERS_MAX: usize = 10_000;

#[derive(Clone, Debug)]
pub struct Group {
    pub id: String,
    /// `None`: the application only commits to it.
    pub protocol: Option<GroupProtocol>,
    /// Its latest generation in the classic protocol, and the first JoinGroup response that had it.
    formed: Option<(i32, Moment)>,
    /// The processes that have used it.
    processes: BTreeSet<usize>,
}

#[derive(Debug)]
struct Member {
    process: usize,
    /// `None`: it has left.
    seen_at: Option<Moment>,
    epoch: i32,
}

#[derive(Debug, Default)]
pub(super) struct Groups {
    /// The main group first.
    pub(super) all: Vec<Group>,
    is_static: bool,
    has_joined_several: bool,
    session_timeout: Option<Duration>,
    assignor: Option<String>,
    pub(super) rebalance_timeout: Duration,
    /// By member ID.
    members: BTreeMap<String, Member>,
    /// The process and the member ID.
    owners: BTreeMap<TopicPartition, (usize, String)>,
    generation: Option<i32>,
    view: Option<CoordinatorView>,
    /// Since when the coordinator has listed each member ID of the main group.
    listed: BTreeMap<String, Moment>,
    polled_at: Option<Moment>,
    others: OtherMembers,
}

impl Groups {
    pub(super) fn uses(&mut self, id: &str, protocol: Option<GroupProtocol>, process: usize) {
        if self.all.len() < GROUPS_MAX && self.all.iter().all(|group| group.id != id) {
            self.all.push(Group {
                id: id.to_owned(),
                protocol,
                formed: None,
                processes: BTreeSet::new(),
            });
        }
        let Some(group) = self.all.iter_mut().find(|group| group.id == id) else {
            return;
        };
        let is_newly_joined = group.protocol.is_none() && protocol.is_some();
        group.protocol = group.protocol.or(protocol);
        if group.processes.insert(process) || is_newly_joined {
            self.all.order_by_key(|group| group.protocol.is_none());
        }
    }

    /// The groups that only processes used which have ended, and which are older than the first
    /// process of this group.
    pub(super) fn predecessors(
        &self,
        id: &str,
        has_ended: impl Fn(usize) -> bool,
    ) -> impl Iterator<Item = &str> {
        let first = self
            .all
            .iter()
            .find(|group| group.id == id)
            .and_then(|group| group.processes.first());
        let is_former = move |group: &&Group| {
            group
                .processes
                .iter()
                .all(|process| Some(process) < first && has_ended(*process))
        };
        self.all
            .iter()
            .filter(is_former)
            .map(|group| group.id.as_str())
    }

    pub(super) fn protocol_of(&self, id: &str) -> Option<GroupProtocol> {
        self.all.iter().find(|group| group.id == id)?.protocol
    }

    pub(super) fn protocol(&self) -> Option<GroupProtocol> {
        self.all.first()?.protocol
    }

    pub(super) fn session_timeout(&self) -> Option<Duration> {
        self.session_timeout
            .or(self.protocol().map(|_| SESSION_TIMEOUT))
    }

    pub(super) fn describe(&self, reads_committed: bool) -> GroupUse {
        GroupUse {
            id: self.all.first().map(|group| group.id.clone()),
            protocol: self.protocol(),
            is_static: self.is_static,
            reads_committed,
            session_timeout_ms: self
                .session_timeout
                .map(|timeout| timeout.as_millis() as u64),
            assignor: self.assignor.clone(),
        }
    }

    pub(super) fn subscribe(&mut self, group: &str, topic: &TopicName) {
        if self.protocol_of(group).is_some() {
            self.others.subscribe(group, topic);
        }
    }

    /// Whether a member outside the application was seen to own the partition.
    pub(super) fn is_of_others(&self, partition: &TopicPartition) -> bool {
        self.others.own(partition)
    }

    /// The coordinator has commits that were not on the wire. On the application's own partitions,
    /// their responses were lost.
    pub(super) fn committed_outside(&mut self, group: &str, partitions: &[TopicPartition]) {
        for name in partitions
            .iter()
            .filter(|name| !self.owners.contains_key(*name))
        {
            self.others.committed(group, name);
        }
    }

    /// In the protocols without JoinGroup, a member has been through a rebalance when its heartbeat
    /// has a new epoch.
    pub(super) fn has_new_epoch(&self, request: &Membership) -> bool {
        request.epoch
            > Some(
                self.members
                    .get(&request.member)
                    .map_or(0, |member| member.epoch),
            )
    }

    /// Returns whether the member has given up a partition.
    pub(super) fn request(
        &mut self,
        at: Moment,
        process: usize,
        request: &Membership,
        outbox: &mut Outbox,
    ) -> bool {
        // The SyncGroup and LeaveGroup requests of other kinds of groups look the same.
        if request.protocol == GroupProtocol::Classic
            && request.session_timeout.is_none()
            && self.protocol_of(&request.group).is_none()
        {
            return false;
        }
        self.uses(&request.group, Some(request.protocol), process);
        for topic in &request.topics {
            self.subscribe(&request.group, topic);
        }
        self.is_static |= request.is_static;
        if self.assignor.is_none() {
            self.assignor.clone_from(&request.assignor);
        }
        self.session_timeout = self.session_timeout.max(request.session_timeout);
        self.rebalance_timeout = self
            .rebalance_timeout
            .max(request.rebalance_timeout.unwrap_or_default());
        self.note_member(
            &request.member,
            process,
            (!request.is_leaving).then_some(at),
        );
        if let Some(epoch) = request.epoch.filter(|epoch| *epoch > 0) {
            if let Some(member) = self.members.get_mut(&request.member) {
                member.epoch = epoch;
            }
            self.generation(at, process, &request.group, epoch, outbox);
        }
        let owned = if request.is_leaving {
            Some(&[][..])
        } else {
            request.owned.as_deref()
        };
        owned.is_some_and(|owned| self.assign(at, process, request, owned, outbox))
    }

    pub(super) fn joined(
        &mut self,
        at: Moment,
        process: usize,
        group: &str,
        (member, generation): (&str, i32),
        outbox: &mut Outbox,
    ) {
        self.note_member(member, process, Some(at));
        if generation > 0 {
            self.generation(at, process, group, generation, outbox);
            if let Some(group) = self.all.iter_mut().find(|known| known.id == group) {
                group.formed = group
                    .formed
                    .filter(|(known, _)| *known == generation)
                    .or(Some((generation, at)));
            }
        }
    }

    /// Whether the group's latest generation already existed at this time.
    pub(super) fn was_formed_before(&self, group: &str, at: Moment) -> bool {
        self.all.iter().any(|known| {
            known.id == group && known.formed.is_some_and(|(_, formed_at)| formed_at < at)
        })
    }

    fn note_member(&mut self, id: &str, process: usize, seen_at: Option<Moment>) {
        if self.members.len() >= MEMBERS_MAX {
            self.members.retain(|_, member| member.seen_at.is_some());
        }
        if !id.is_empty() && self.members.len() < MEMBERS_MAX {
            let epoch = self.members.get(id).map_or(0, |member| member.epoch);
            self.members.insert(
                id.to_owned(),
                Member {
                    process,
                    seen_at,
                    epoch,
                },
            );
        }
    }

    fn generation(
        &mut self,
        at: Moment,
        process: usize,
        group: &str,
        generation: i32,
        outbox: &mut Outbox,
    ) {
        if self.all.first().is_some_and(|main| main.id != group)
            && self.protocol_of(group).is_some()
            && !std::mem::replace(&mut self.has_joined_several, true)
        {
            outbox.event(at, AppEvent::SecondGroup);
        }
        if self.all.first().is_some_and(|main| main.id == group)
            && self.generation < Some(generation)
        {
            self.generation = Some(generation);
            outbox.group(
                at,
                GroupEvent::Joined {
                    process,
                    generation,
                },
            );
        }
    }

    /// The member now owns exactly these partitions. Returns whether it has given up any.
    pub(super) fn assign(
        &mut self,
        at: Moment,
        process: usize,
        membership: &Membership,
        owned: &[TopicPartition],
        outbox: &mut Outbox,
    ) -> bool {
        let member = membership.member.as_str();
        self.others.taken_over(&membership.group, owned);
        let owned: BTreeSet<&TopicPartition> = owned.iter().collect_tree();
        // A member that was expelled returns under another ID, without having given up anything.
        let is_lost = |name, (owner, id): &(usize, String)| {
            *owner == process && (id == member) != owned.contains(name)
        };
        let revoked: Vec<TopicPartition> = self
            .owners
            .iter()
            .filter(|(name, owner)| is_lost(*name, owner))
            .map(|(name, _)| name.clone())
            .collect();
        for name in &revoked {
            self.owners.remove(name);
        }
        let is_new = |name: &&TopicPartition| {
            self.owners
                .get(*name)
                .is_none_or(|(owner, _)| *owner != process)
        };
        let assigned: Vec<TopicPartition> = owned.into_iter().filter(is_new).cloned().collect();
        self.owners.extend(
            assigned
                .iter()
                .map(|name| (name.clone(), (process, member.to_owned()))),
        );
        let has_revoked = !revoked.is_empty();
        if has_revoked {
            outbox.group(
                at,
                GroupEvent::Revoked {
                    process,
                    partitions: revoked,
                },
            );
        }
        if !assigned.is_empty() {
            outbox.group(
                at,
                GroupEvent::Assigned {
                    process,
                    partitions: assigned,
                },
            );
        }
        has_revoked
    }

    /// If the protocol shows no assignment, the instance that fetches a partition owns it. If
    /// several fetch it, the first one does.
    pub(super) fn fetches(
        &mut self,
        at: Moment,
        process: usize,
        name: &TopicPartition,
        is_up: impl Fn(usize) -> bool,
        outbox: &mut Outbox,
    ) {
        let former = self.owners.get(name).map(|(owner, _)| *owner);
        let takes_over = match self.protocol() {
            Some(GroupProtocol::Classic | GroupProtocol::Consumer) => false,
            Some(GroupProtocol::Streams) => former != Some(process),
            Some(GroupProtocol::Share) | None => {
                former.is_none_or(|former| former != process && !is_up(former))
            }
        };
        if takes_over {
            if let Some(former) = former.filter(|former| is_up(*former)) {
                outbox.group(
                    at,
                    GroupEvent::Revoked {
                        process: former,
                        partitions: vec![name.clone()],
                    },
                );
            }
            self.owners.insert(name.clone(), (process, String::new()));
            outbox.group(
                at,
                GroupEvent::Assigned {
                    process,
                    partitions: vec![name.clone()],
                },
            );
        }
    }

    /// `None`: the coordinator does not respond. Streams and share groups are not described, so
    /// their members are those on the wire.
    pub(super) fn observe(
        &mut self,
        (requested_at, at): (Moment, Moment),
        (group, namespace): (Option<&str>, &NamespaceSpec),
        found: Option<(BrokerId, Option<GroupView>)>,
        outbox: &mut Outbox,
    ) {
        let main = self.all.first().map(|main| main.id.as_str());
        if let (Some(group), Some((_, Some(described)))) = (group.or(main), &found) {
            self.others.described(group, described, namespace, |id| {
                self.members.contains_key(id)
            });
        }
        if group.is_some() && group != main {
            return;
        }
        if let Some((_, Some(described))) = &found {
            self.follow_sessions(at, described, outbox);
        }
        let view = found.map(|(node, described)| {
            let GroupView {
                state,
                epoch,
                members,
                ..
            } = described.unwrap_or_else(|| self.view_from_wire(at));
            let known: Vec<usize> = members
                .keys()
                .filter_map(|id| Some(self.members.get(id)?.process))
                .collect();
            CoordinatorView {
                node,
                state,
                epoch,
                processes: BTreeSet::of(known).into_iter().collect(),
            }
        });
        let for_us = at.micros_from(self.polled_at.replace(requested_at).unwrap_or(requested_at));
        if view != self.view {
            self.view.clone_from(&view);
            outbox.group(at, GroupEvent::Coordinator { for_us, view });
        }
    }

    /// A process that replaces its consumer remains in the coordinator's view, so only the member
    /// IDs show the wait for the old one.
    fn follow_sessions(&mut self, at: Moment, view: &GroupView, outbox: &mut Outbox) {
        let before = std::mem::take(&mut self.listed);
        self.listed = view
            .members
            .keys()
            .map(|id| (id.clone(), before.get(id).copied().unwrap_or(at)))
            .collect_tree();
        let removed = before
            .keys()
            .filter(|id| !self.listed.contains_key(*id))
            .filter_map(|id| self.members.get(id));
        for &Member { process, .. } in removed.filter(|member| member.seen_at.is_some()) {
            let is_own = |id: &String| {
                self.members
                    .get(id)
                    .is_some_and(|member| member.process == process)
            };
            let since = self
                .listed
                .iter()
                .filter(|(id, since)| is_own(id) && **since < at)
                .map(|(_, since)| *since)
                .max();
            if let Some((since, timeout)) = since.zip(self.session_timeout()) {
                outbox.group(
                    at,
                    GroupEvent::SessionExpired {
                        process,
                        for_us: at.since(since).min(timeout).as_micros() as i64,
                    },
                );
            }
        }
    }

    fn view_from_wire(&self, now: Moment) -> GroupView {
        let listed = self.members.iter().filter(|(_, member)| {
            member
                .seen_at
                .is_some_and(|at| now.since(at) < SESSION_TIMEOUT)
        });
        let members = listed
            .map(|(id, _)| (id.clone(), String::new()))
            .collect_tree();
        GroupView {
            state: "Stable".to_owned(),
            members,
            ..GroupView::default()
        }
    }
}
