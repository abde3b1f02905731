//! Which process runs which clients. Pure.
//!
//! A client keeps its index in its group wherever it runs. Its seed, client ID and records
//! therefore do not depend on the worker count.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::schedule;
use chaos_model::EngineKind;
use chaos_plan::Scenario;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ClientKind {
    Producers,
    Requesters,
    Members,
}

/// One process's part of each group that is divided among workers. The default divides nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Share(BTreeMap<String, (ClientKind, Range<u32>)>);

impl Share {
    /// The indexes that this process runs, of a group with `count` of them.
    pub(crate) fn of(&self, group: &str, count: u32) -> Range<u32> {
        self.divided(group).unwrap_or(0..count)
    }

    /// The same, or `None` if the whole group runs in the coordinator.
    pub(crate) fn divided(&self, group: &str) -> Option<Range<u32>> {
        self.0.get(group).map(|(_, range)| range.clone())
    }

    /// The groups of a kind that this process has a part of.
    pub(crate) fn groups(&self, kind: ClientKind) -> impl Iterator<Item = (&str, Range<u32>)> {
        let parts = self
            .0
            .iter()
            .filter(move |(_, (part_kind, range))| *part_kind == kind && !range.is_empty());
        parts.map(|(name, (_, range))| (name.as_str(), range.clone()))
    }

    /// Its producers, requesters and members.
    pub fn counts(&self) -> [u32; 3] {
        [
            ClientKind::Producers,
            ClientKind::Requesters,
            ClientKind::Members,
        ]
        .map(|kind| {
            self.groups(kind)
                .map(|(_, range)| range.end - range.start)
                .sum()
        })
    }
}

#[derive(Clone, Debug, Default)]
pub struct Division {
    /// Has none of the divided groups.
    pub(crate) coordinator: Share,
    pub workers: Vec<Share>,
    /// The groups that stay in the coordinator, because they need its containers or its proxy.
    pub undivided: Vec<String>,
}

impl Division {
    /// [`Share::counts`] of each worker.
    pub fn counts(&self) -> Vec<[u32; 3]> {
        self.workers.iter().map(Share::counts).collect()
    }

    /// Each worker gets a contiguous range of each group. Remainders are assigned round-robin, so
    /// that small groups spread too.
    pub fn of(plan: &Scenario, workers: u32) -> Result<Self, String> {
        let Scenario {
            groups,
            apps,
            observed,
            ..
        } = plan;
        let producers = plan.producers.iter().map(|group| {
            (
                &group.name,
                ClientKind::Producers,
                group.engine,
                group.count,
                schedule::senders_per_client(group),
            )
        });
        let requesters = plan.requesters.iter().map(|group| {
            (
                &group.name,
                ClientKind::Requesters,
                EngineKind::Native,
                group.count,
                1,
            )
        });
        let members = groups.iter().map(|group| {
            (
                &group.name,
                ClientKind::Members,
                group.engine,
                group.count,
                1,
            )
        });
        let mut division = Self {
            workers: vec![Share::default(); workers as usize],
            ..Self::default()
        };
        let mut assigned = 0;
        for (name, kind, engine, count, per_client) in producers.chain(requesters).chain(members) {
            // Only the coordinator knows how far the applications are.
            let has_backpressure = plan
                .producers
                .iter()
                .any(|group| group.name == *name && group.profile.has_backpressure);
            if engine == EngineKind::Java || observed.contains(name) || has_backpressure {
                division.undivided.push(name.clone());
                continue;
            }
            let clients = count.div_ceil(per_client);
            let mut next = 0;
            for (share, worker) in division.workers.iter_mut().zip(0..) {
                let turn = (worker + workers - assigned % workers) % workers;
                let end = count.min(
                    next + per_client * (clients / workers + u32::from(turn < clients % workers)),
                );
                share.0.insert(name.clone(), (kind, next..end));
                next = end;
            }
            division.coordinator.0.insert(name.clone(), (kind, 0..0));
            assigned += clients;
        }
        division.undivided.extend(
            apps.iter()
                .map(|app| app.name.clone())
                .chain(plan.consumers.iter().map(|reader| reader.name.clone())),
        );
        match assigned {
            0 => Err(
                "--workers needs native or librdkafka clients that are not behind the proxy, and \
                 the plan has none"
                    .to_owned(),
            ),
            _ if assigned < workers => Err(format!(
                "--workers {workers} exceeds the number of clients that workers can run; use at \
                 most {assigned}"
            )),
            _ => Ok(division),
        }
    }
}
