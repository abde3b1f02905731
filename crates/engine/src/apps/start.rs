//! Holds the load back until the applications would read its first record.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::app::App;
use chaos_common::clock::Clock;
use chaos_common::ids::TopicName;
use chaos_common::ordering::CollectTree;
use chaos_model::HelperRole;
use chaos_plan::Scenario;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Waits up to the longest `start-within`. Returns a warning if a reader was not ready by then.
pub(super) async fn await_positions(
    plan: &Scenario,
    apps: &[Arc<App>],
    clock: &Clock,
) -> Option<String> {
    let within = apps.iter().map(|app| app.spec.start_within).max()?;
    let feed = Feed::of_plan(plan);
    if plan.may_inject_at_start() || feed.topics.is_empty() {
        return None;
    }
    let deadline = clock.now() + within;
    loop {
        let running = Vec::from_iter(apps.iter().filter(|app| app.is_running()));
        let unready = running
            .iter()
            .find_map(|app| feed.topic_without_positions(app).map(|topic| (app, topic)));
        if unready.is_none() && !feed.expects_more_readers(&running) {
            return None;
        }
        if clock.now() >= deadline {
            return unready.map(|(app, topic)| format!(
                "the load began although `{}` had no position on some partitions of {topic}; raise `start-within`",
                app.spec.name
            ));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

struct Feed<'a> {
    /// The topics that exist at the start, and that the plan's producers write to.
    topics: BTreeSet<&'a TopicName>,
    /// Those of them that the plan says are for an application.
    for_apps: BTreeSet<&'a TopicName>,
    /// An application may do nothing until a helper drives it, which happens during the load.
    has_driver: bool,
}

impl<'a> Feed<'a> {
    fn of_plan(plan: &'a Scenario) -> Self {
        let exists = |topic: &&TopicName| plan.topics.iter().any(|spec| spec.name == **topic);
        let topics: BTreeSet<_> = plan
            .producers
            .iter()
            .flat_map(|group| &group.topics)
            .filter(exists)
            .collect_tree();
        let paced = plan
            .producers
            .iter()
            .filter(|group| group.profile.has_backpressure);
        let of_flows = plan
            .effects
            .flows
            .iter()
            .filter_map(|flow| flow.from.topic());
        let for_apps = paced.flat_map(|group| &group.topics).chain(of_flows);
        let mut helpers = plan.effects.helpers.iter();
        Self {
            for_apps: for_apps
                .filter(|topic| topics.contains(topic))
                .collect_tree(),
            topics,
            has_driver: helpers.any(|helper| matches!(helper.role, HelperRole::Driver(_))),
        }
    }

    fn topic_without_positions(&self, app: &App) -> Option<&'a TopicName> {
        let tracker = app.wire.tracker();
        let mut topics = self.topics.iter().copied();
        topics.find(|topic| tracker.reads_topic(topic) && !tracker.has_positions(topic))
    }

    /// Whether an application may still subscribe, as one does that connects long before.
    fn expects_more_readers(&self, apps: &[&Arc<App>]) -> bool {
        let is_read =
            |topic: &TopicName| apps.iter().any(|app| app.wire.tracker().reads_topic(topic));
        let is_starting = |app: &&Arc<App>| {
            let tracker = app.wire.tracker();
            tracker.has_ever_connected() && !tracker.reads_or_writes()
        };
        let is_any_connected = apps
            .iter()
            .any(|app| app.wire.tracker().has_ever_connected());
        (is_any_connected && !self.for_apps.iter().all(|topic| is_read(topic)))
            || (!self.has_driver && apps.iter().any(is_starting))
    }
}
