//! Keeps a load from filling a broker's disk: an estimate before it starts, and a watch while it
//! runs.

mod demand;
mod missing;
mod space;
#[cfg(test)]
mod tests;
mod unknown;
mod watch;

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;

use self::demand::{ClusterLayout, Demand, Estimate, LOG_PROPERTIES};
pub(crate) use self::space::DiskBudget;
use self::space::{STOP_TIME, Space};
use super::{Existing, RunError, Site};
use crate::ui::Screen;
use crate::ui::colour::Tone;
use chaos_cluster::{Cluster, ClusterError, runtime};
use chaos_common::clock::Clock;
use chaos_common::digits::{bytes, grouped};
use chaos_common::ids::{BrokerId, HostPort};
use chaos_common::ordering::CollectTree;
use chaos_kafka::admin::{Admin, ConfigResource, TopicView};
use chaos_load::content::Contents;
use chaos_member::heartbeat;
use chaos_plan::Scenario;

/// Each segment keeps a file open and two memory maps, and a broker that runs out of either exits.
const SEGMENTS_MAX: u64 = 10_000;

/// Beyond the brokers' delay, for the deletion of an earlier run's files.
const DELETION_TIMEOUT: Duration = Duration::from_secs(30);
const DELETION_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A request stays open for this long, so that polls do not fill a paused broker's accept queue.
const POLL_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(crate) struct DiskUse {
    estimate: Estimate,
    /// Those that the run may write to. Empty before a new cluster has started.
    brokers: Vec<BrokerDisk>,
    /// Of the disk that the brokers of a new cluster will share.
    engine_space: Option<Space>,
    /// Of all brokers of a running cluster.
    free_bytes: Option<u64>,
    delete_delay: Duration,
    /// The missing brokers that the load can reach, and how.
    unchecked: Option<String>,
    /// On an existing cluster without `--no-disk-estimate`, only a bounded load may write to a
    /// broker whose space is unknown.
    needs_bound: bool,
}

#[derive(Debug)]
struct BrokerDisk {
    id: BrokerId,
    listener: HostPort,
    demand: Demand,
    /// The error says why it is unknown.
    space: Result<Space, String>,
    /// The number of brokers that may share its volume, including itself.
    sharers: usize,
}

impl DiskUse {
    /// The brokers that a run starts use the container engine's disk, unless they have one of a
    /// fixed size.
    pub(super) async fn of(plan: &Scenario, contents: &Contents, site: Site<'_>) -> Self {
        if let Some(Existing {
            endpoint,
            survey,
            disk_budget,
            skips_disk_estimate,
            ..
        }) = site.existing
        {
            let admin = endpoint.admin(survey.listeners());
            let brokers = Vec::from_iter(
                survey
                    .brokers
                    .iter()
                    .map(|broker| (broker.id, broker.listener.clone())),
            );
            let layout = layout(&admin, &brokers, plan).await;
            let mut estimate = estimate(plan, contents, &layout, site);
            if *skips_disk_estimate {
                estimate.forget_amounts();
            }
            let unchecked =
                missing::reached(plan, &layout, &survey.missing).map(|(brokers, how)| {
                    survey
                        .refused_without(
                            &brokers,
                            &format!("the load could fill a disk that cannot be checked: {how}"),
                        )
                        .to_string()
                });
            return Self {
                unchecked,
                needs_bound: !skips_disk_estimate,
                ..Self::on(&admin, brokers, &layout, estimate, disk_budget).await
            };
        }
        let volume = if plan.cluster.disk.is_some() {
            None
        } else {
            runtime::DEFAULT.volume().await
        };
        let layout = ClusterLayout {
            brokers: plan.cluster.layout.brokers(),
            config: plan.cluster.config.clone(),
            ..ClusterLayout::default()
        };
        let engine_space = volume.map(|(total, free)| Space {
            total,
            free,
            first_free: free,
        });
        Self {
            estimate: Estimate::of(plan, contents, &layout),
            engine_space,
            ..Self::default()
        }
    }

    async fn on(
        admin: &Admin,
        brokers: Vec<(BrokerId, HostPort)>,
        layout: &ClusterLayout,
        estimate: Estimate,
        budget: &DiskBudget,
    ) -> Self {
        let responses = join_all(Vec::from_iter(
            brokers
                .iter()
                .map(|(_, listener)| admin.log_dirs_of(listener, false)),
        ))
        .await;
        let spaces = brokers
            .into_iter()
            .zip(responses)
            .map(|((id, listener), response)| {
                let space = match response {
                    Ok(directories) => budget
                        .space(id, &directories)
                        .ok_or_else(|| "Kafka reports it from version 3.3".to_owned()),
                    Err(error) if error.is_authorization() => {
                        Err("the user lacks the Describe ACL on the cluster".to_owned())
                    }
                    Err(error) => Err(error.to_string()),
                };
                (id, listener, space)
            });
        let delete_delay = Duration::from_millis(layout.log_properties(&BTreeMap::new())[1] as u64);
        Self {
            delete_delay,
            ..Self::new(estimate, &Vec::from_iter(spaces))
        }
    }

    fn new(estimate: Estimate, spaces: &[(BrokerId, HostPort, Result<Space, String>)]) -> Self {
        let total = |space: &Result<Space, String>| space.as_ref().ok().map(|space| space.total);
        let disk = |(id, listener, space): &(BrokerId, HostPort, Result<Space, String>)| {
            let mut demand = estimate.brokers.get(id).copied().unwrap_or_default();
            // Volumes of one size on one host may be the same volume.
            let sharers = spaces
                .iter()
                .filter(|(_, other, of_other)| {
                    other.host == listener.host && total(of_other) == total(space)
                })
                .count();
            demand.bytes_max *= sharers as f64;
            demand.bytes_per_second_max *= sharers as f64;
            BrokerDisk {
                id: *id,
                listener: listener.clone(),
                demand,
                space: space.clone(),
                sharers,
            }
        };
        let brokers = spaces
            .iter()
            .map(disk)
            .filter(|broker| broker.demand.bytes_max > 0.0 || estimate.has_other_writers)
            .collect();
        let free_bytes = spaces
            .iter()
            .map(|(.., space)| Some(space.as_ref().ok()?.free))
            .sum();
        Self {
            estimate,
            brokers,
            free_bytes,
            ..Self::default()
        }
    }

    fn reported(&self) -> impl Iterator<Item = (&BrokerDisk, Space)> {
        self.brokers
            .iter()
            .filter_map(|broker| Some((broker, *broker.space.as_ref().ok()?)))
    }

    /// The values of all replicas, without what may be deleted or compressed.
    pub(crate) fn needed_bytes(&self) -> u64 {
        self.estimate.value_bytes as u64
    }

    /// The sum over each broker's fullest volume.
    pub(crate) fn free_bytes(&self) -> Option<u64> {
        self.free_bytes
            .or(self.engine_space.map(|space| space.free))
    }

    /// By how much the load could be multiplied and still fit.
    pub(crate) fn headroom(&self) -> Option<f64> {
        let of_brokers = self
            .reported()
            .map(|(broker, space)| space.available() as f64 / broker.demand.expected_bytes);
        of_brokers
            .chain(
                self.engine_space
                    .map(|space| space.available() as f64 / self.estimate.value_bytes),
            )
            .reduce(f64::min)
    }

    /// The number of records that fit, even if every broker gets all of them. `None` if the space
    /// of one is unknown.
    pub(super) fn records_that_fit(&self) -> Option<f64> {
        if self.brokers.iter().any(|broker| broker.space.is_err()) {
            return None;
        }
        let of_engine = self
            .engine_space
            .map(|space| (space, self.estimate.brokers.len()));
        let volumes = self
            .reported()
            .map(|(broker, space)| (space, broker.sharers))
            .chain(of_engine);
        volumes
            .map(|(space, sharers)| {
                space.available() as f64 / sharers as f64 / self.estimate.record_bytes_max
            })
            .reduce(f64::min)
    }

    /// Whether the records that fall due in this time could be sent at once, in addition to the
    /// whole load.
    pub(super) fn has_room_for(&self, overdue: Duration) -> bool {
        self.reported()
            .all(|(broker, space)| space.has_room_for(broker.demand, overdue))
    }

    /// Why the load must not start on an existing cluster.
    pub(super) fn rejection(&self) -> Option<ClusterError> {
        if let Some(refusal) = &self.unchecked {
            return Some(ClusterError::unusable(refusal.clone()));
        }
        if let Some(refusal) = self.refusal_of_unbounded_load() {
            return Some(refusal);
        }
        let excess = self
            .brokers
            .iter()
            .find_map(|broker| too_many_segments(broker.id, broker.demand.segments as u64));
        let rolling = excess.map(|excess| format!("the load would create {excess}"));
        let filling = |(broker, space): (&BrokerDisk, Space)| {
            let is_estimate = broker.demand.expected_bytes as u64 > space.available();
            let hint = if is_estimate {
                "\n  if the brokers move records to object storage, add --no-disk-estimate"
            } else {
                ""
            };
            Some(format!(
                "the load could fill the disk of broker {}: {}{hint}",
                broker.id,
                space.shortage(broker.demand)?
            ))
        };
        self.reported()
            .find_map(filling)
            .or(rolling)
            .map(ClusterError::unusable)
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        // The brokers may never accept this load, and the watch stops it if they do.
        if let Some(space) = self
            .engine_space
            .filter(|space| space.available() < self.needed_bytes())
        {
            let needed = bytes(self.needed_bytes());
            warnings.push(format!(
                "the load would fill the brokers' disks: it writes at least {needed} with its \
                 replicas, {}",
                space.describe()
            ));
        }
        warnings.extend(self.warning_of_unknown_space());
        warnings
    }

    /// Whether the load can start, or reach its end, only once the command's earlier runs have
    /// given their space back.
    fn awaits_deletion(&self) -> bool {
        let only_after_deletion = |fits: fn(Space, Demand) -> bool| {
            self.reported()
                .any(|(broker, space)| !fits(space, broker.demand))
                && self.reported().all(|(broker, space)| {
                    fits(
                        Space {
                            free: space.first_free,
                            ..space
                        },
                        broker.demand,
                    )
                })
        };
        // The watch stops a load when it would reach the reserve within `STOP_TIME`.
        only_after_deletion(|space, demand| space.shortage(demand).is_none())
            || only_after_deletion(|space, demand| space.has_room_for(demand, STOP_TIME))
    }
}

/// What a run of this plan would put on the brokers' disks.
pub(crate) async fn disk_use(plan: &Scenario, site: Site<'_>) -> Result<DiskUse, RunError> {
    Ok(DiskUse::of(plan, &super::contents::load(plan)?, site).await)
}

fn estimate(
    plan: &Scenario,
    contents: &Contents,
    layout: &ClusterLayout,
    site: Site<'_>,
) -> Estimate {
    let mut estimate = Estimate::of(plan, contents, layout);
    if site.writes_elsewhere(plan) {
        for demand in estimate.brokers.values_mut() {
            demand.unsupervised = heartbeat::STOP_TIME;
        }
    }
    estimate
}

fn too_many_segments(broker: BrokerId, segments: u64) -> Option<String> {
    const HINT: &str = "raise the topic's `segment.ms`, `segment.bytes` or `segment.index.bytes`";
    (segments > SEGMENTS_MAX).then(|| {
        format!(
            "about {} log segments on broker {broker}, and the limit is {}; {HINT}",
            grouped(segments),
            grouped(SEGMENTS_MAX)
        )
    })
}

/// What the estimate needs. A property that a broker does not report has Kafka's default.
async fn layout(admin: &Admin, brokers: &[(BrokerId, HostPort)], plan: &Scenario) -> ClusterLayout {
    let mut layout = ClusterLayout {
        brokers: brokers.iter().map(|(id, _)| *id).collect(),
        ..ClusterLayout::default()
    };
    let Some((id, listener)) = brokers.first() else {
        return layout;
    };
    let reported = admin
        .configs_of(
            listener,
            &ConfigResource::Broker(*id),
            Some(&LOG_PROPERTIES.map(|(_, name, _)| name)),
        )
        .await;
    layout.config = reported
        .into_iter()
        .flatten()
        .filter_map(|(name, property)| Some((name, property.value?)))
        .collect_tree();
    for name in &plan.existing_topics {
        let view = admin
            .metadata_of(listener, Some(std::slice::from_ref(name)))
            .await
            .ok();
        let replicas = |topic: &TopicView| {
            Vec::from_iter(
                topic
                    .partitions
                    .iter()
                    .map(|partition| partition.replicas.clone()),
            )
        };
        // If they are unknown, every broker may get every record.
        let known = view
            .as_ref()
            .and_then(|view| view.topic(name))
            .map(replicas)
            .filter(|rows| !rows.is_empty());
        layout.existing.insert(
            name.clone(),
            known.unwrap_or_else(|| vec![layout.brokers.clone()]),
        );
    }
    layout
}

/// Checks that the load fits on an existing cluster.
pub(super) async fn admit(
    plan: &Scenario,
    contents: &Contents,
    site: Site<'_>,
    screen: &Screen,
    clock: &Clock,
) -> Result<DiskUse, ClusterError> {
    let began = clock.now();
    let mut is_announced = false;
    loop {
        let disk = DiskUse::of(plan, contents, site).await;
        let timeout = disk.delete_delay + DELETION_TIMEOUT;
        if !disk.awaits_deletion() || plan.topics.is_empty() || clock.now().since(began) > timeout {
            return disk.rejection().map_or(Ok(disk), Err);
        }
        if !std::mem::replace(&mut is_announced, true) {
            screen.note(
                Tone::Warning,
                &format!(
                    "runs wait up to {} s for the brokers to delete the files of earlier ones",
                    timeout.as_secs()
                ),
            );
        }
        tokio::time::sleep(DELETION_POLL_INTERVAL).await;
    }
}

/// Returns why the load must stop. `None`: there is nothing to watch. `admitted` counts only on an
/// existing cluster.
pub(super) async fn watch(
    plan: &Scenario,
    contents: &Contents,
    cluster: &dyn Cluster,
    (site, admitted): (Site<'_>, &DiskUse),
    clock: &Clock,
) -> Option<String> {
    // Such a plan fills its brokers on purpose.
    if plan.cluster.disk.is_some() && site.existing.is_none() {
        return None;
    }
    let admin = Admin::new(
        Vec::new(),
        cluster.access().clients.named("chaos-admin"),
        clock.clone(),
    )
    .with_call_timeout(POLL_TIMEOUT);
    if let Some(existing) = site.existing {
        return admitted.watch(&admin, &existing.disk_budget, clock).await;
    }
    let brokers = Vec::from_iter(
        super::topics::listeners(cluster.nodes())
            .into_iter()
            .map(|(id, listener)| (id, listener.clone())),
    );
    let budget = DiskBudget::default();
    let layout = layout(&admin, &brokers, plan).await;
    DiskUse::on(
        &admin,
        brokers,
        &layout,
        estimate(plan, contents, &layout, site),
        &budget,
    )
    .await
    .watch(&admin, &budget, clock)
    .await
}
