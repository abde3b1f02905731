//! `wait`, and the conditions that it shares with `rolling ... then`.

use super::prelude::*;
use crate::fault::inject::Injector;
use chaos_common::clock::Moment;
use chaos_kafka::admin::QuorumView;
use chaos_model::units;

pub(super) const CONDITION: Kind = Kind::Text {
    what: "a condition or a duration in quotes",
    pattern: CONDITION_PATTERN,
};
pub(super) const WITHIN: Key = key(
    "within",
    Kind::Duration,
    Default("60s"),
    "within = \"60s\"",
    "The step fails if the condition is not met within this time.",
);
static KEYS: Table = arguments(
    "`wait`",
    "wait",
    "Waits for a condition or a fixed time.",
    &[
        key(
            "for",
            CONDITION,
            Required,
            "for = \"isr-full\"",
            "isr-full, caught-up, clients-recovered, apps-recovered, apps-committed, apps-met, \
             groups-stable, leader-of(TOPIC/PARTITION), or a duration.",
        ),
        key(
            "is",
            NODE_ID,
            Optional,
            "is = 2",
            "Required leader for `leader-of`. Default: any broker.",
        ),
        WITHIN,
        key(
            "unmet",
            Kind::Choice {
                words: &["fail", "continue"],
            },
            Default("fail"),
            "unmet = \"continue\"",
            "What the run does if a condition on applications is not met in time.",
        ),
    ],
    &[],
);

pub(super) static KIND: Definition = define(
    &KEYS,
    Effect::Wait,
    Footprint::OWN,
    read,
    "wait = { for = \"isr-full\" }",
);

const CLIENTS_RECOVERED: &str = "clients-recovered";
const APPS_RECOVERED: &str = "apps-recovered";
const APPS_COMMITTED: &str = "apps-committed";
const APPS_MET: &str = "apps-met";
const GROUPS_STABLE: &str = "groups-stable";
const CONDITIONS: [&str; 8] = [
    "isr-full",
    "caught-up",
    CLIENTS_RECOVERED,
    APPS_RECOVERED,
    APPS_COMMITTED,
    APPS_MET,
    GROUPS_STABLE,
    "leader-of(TOPIC/PARTITION)",
];

/// The estimated duration of a wait whose cause is unknown.
const EXPECTED: Duration = Duration::from_secs(5);

/// The poll interval. It is longer than for confirming a step, because a wait may last a minute and
/// each poll fetches all metadata from every broker.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The next step may have to hit an application while it still has the same work.
const APP_POLL_INTERVAL: Duration = Duration::from_millis(20);

fn read(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    let mut within = arguments.duration("within");
    let leader = arguments.integer("is").map(|id| {
        plan_state.broker(&At {
            value: id,
            span: arguments.span_of("is"),
        })
    });
    let mut until = condition("for", arguments, plan_state)?;
    let reject = |key, message| {
        arguments
            .has(key)
            .then(|| plan_state.error(arguments.key_span(key), message, "remove this key"))
    };
    if let Condition::LeaderOf { is, .. } = &mut until {
        *is = if let Some(leader) = leader {
            Some(leader?)
        } else {
            None
        };
    } else {
        reject("is", "`is` applies only to leader-of(TOPIC/PARTITION)");
    }
    if let Some(time) = until.time() {
        reject(
            "within",
            "`within` applies only to a condition, not to a duration",
        );
        within = Some(time);
    }
    let within = within?;
    if until.apps_mut().is_none() {
        reject(
            "unmet",
            "`unmet` applies only to apps-recovered, apps-committed and apps-met",
        );
    } else if arguments.choice("unmet") == Some("continue") {
        return Some(for_apps_or_continue(until, within));
    }
    Some(operation(&until, within))
}

/// A condition or a duration under `key`.
pub(super) fn condition(
    key: &str,
    fields: &Fields<'_>,
    plan_state: &PlanState<'_>,
) -> Option<Condition> {
    let text = fields.text(key)?;
    let require = |is_present: bool, what: &str, hint: &str| {
        if !is_present {
            plan_state.error(
                text.span.clone(),
                format!("`{}` requires {what}, but the plan has none", text.value),
                hint,
            );
        }
    };
    match text.value {
        "isr-full" => return Some(Condition::IsrFull),
        "caught-up" => {
            plan_state.require_kraft(
                text.span,
                "`caught-up`",
                "there is no metadata log; wait for \"isr-full\"",
            );
            return Some(Condition::CaughtUp);
        }
        GROUPS_STABLE => {
            require(
                !plan_state.members.groups.is_empty(),
                "a consumer group",
                "add `[[consumer-groups]]`, or wait for \"clients-recovered\"",
            );
            return Some(Condition::GroupsStable);
        }
        APPS_RECOVERED | APPS_COMMITTED | APPS_MET => {
            require(
                !plan_state.members.apps.is_empty(),
                "an application",
                "add `[[apps]]`, or wait for \"clients-recovered\"",
            );
            let apps = plan_state.members.apps.iter().cloned().collect();
            return Some(match text.value {
                APPS_RECOVERED => Condition::AppsRecovered(apps),
                APPS_COMMITTED => Condition::AppsCommitted(apps),
                _ => Condition::AppsMet(apps),
            });
        }
        CLIENTS_RECOVERED => {
            require(
                plan_state.has_producers,
                "producers",
                "add `[[producers]]`, or wait for \"isr-full\"",
            );
            return Some(Condition::ClientsRecovered);
        }
        _ => {}
    }
    if let Some(("leader-of", topic, partition)) = words::call(text.value) {
        let partition = targets::existing_partition(topic, partition, &text, plan_state)?;
        return Some(Condition::LeaderOf {
            partition,
            is: None,
        });
    }
    if let Ok(time) = units::duration(text.value) {
        return Some(Condition::Elapsed(time));
    }
    let problem = Problem::error(
        text.span,
        format!(
            "`{key}` = \"{}\" is not a condition or a duration",
            text.value
        ),
    );
    plan_state.report(problem.did_you_mean(text.value, CONDITIONS));
    None
}

pub fn operation(until: &Condition, within: Duration) -> Operation {
    let (word, details) = if let Some(time) = until.time() {
        ("", text::duration(time))
    } else {
        ("for ", until.to_string())
    };
    let call = Call::new(perform, (until.clone(), within));
    Operation::new(
        KIND.kind(),
        format!("{word}{}", describe(until, within)),
        Work::Call(call),
    )
    .details(details)
    .takes(StepDuration::both(estimate(until, EXPECTED, within)))
}

/// A wait for a condition on applications, with `unmet = "continue"`.
pub(super) fn for_apps_or_continue(until: Condition, within: Duration) -> Operation {
    let wait = operation(&until, within);
    Operation {
        work: Work::Call(Call::new(wait_for_apps_or_continue, (until, within))),
        ..wait
    }
}

pub(super) fn describe(until: &Condition, within: Duration) -> String {
    if until.time().is_some() {
        until.to_string()
    } else {
        format!("{until} within {}", show_duration(within))
    }
}

pub(super) fn estimate(until: &Condition, expected: Duration, within: Duration) -> Estimate {
    if let Some(time) = until.time() {
        Estimate::exactly(time)
    } else {
        Estimate::between(expected, within)
    }
}

/// A wait is acknowledged and confirmed at the same moment: when its condition holds.
async fn perform(step: Attempt, (until, within): (Condition, Duration)) -> Confirmed {
    step.request();
    // A broker joins the ISRs only after its start, which has a time limit of its own.
    if matches!(until, Condition::IsrFull) {
        step.await_starting_nodes().await;
    }
    let held = wait_for(&step, &until, within).await;
    let (at, detail) = held.map_err(|why| {
        Outcome::Failed(format!(
            "the condition was not met within {within:?}: {why}"
        ))
    })?;
    step.acknowledge(at).await;
    Ok((at, detail))
}

/// An application that hangs delays one such wait, not every later one.
async fn wait_for_apps_or_continue(
    step: Attempt,
    (mut until, within): (Condition, Duration),
) -> Confirmed {
    step.request();
    let Injector {
        clock,
        ledger,
        hung_apps,
        ..
    } = &step.injector;
    let is_stalled = |app: &String| ledger.service.of(app).stalled_pairs > 0;
    let mut apps = Vec::new();
    if let Some(awaited) = until.apps_mut() {
        hung_apps.remove_from(awaited, is_stalled);
        apps.clone_from(awaited);
    }
    let is_of_recovery = matches!(until, Condition::AppsRecovered(_));
    let (at, detail) = match wait_for(&step, &until, within).await {
        Ok(met) if hung_apps.is_empty() || !is_of_recovery => met,
        Ok((at, _)) => (at, "no further application is stalled".to_owned()),
        Err(why) => {
            if is_of_recovery {
                hung_apps.add(apps.into_iter().filter(is_stalled));
            }
            (
                clock.now(),
                format!("continuing after {}, although {why}", show_duration(within)),
            )
        }
    };
    step.acknowledge(at).await;
    Ok((at, detail))
}

/// Waits until a condition holds, and returns the time and the evidence. On timeout, the error
/// describes the unmet part.
async fn wait_for(
    Attempt {
        poller, injector, ..
    }: &Attempt,
    condition: &Condition,
    within: Duration,
) -> Result<(Moment, String), String> {
    let since = injector.clock.now();
    match condition {
        Condition::IsrFull => {
            poller
                .until(POLL_INTERVAL, within, || {
                    poller.poll_metadata(None, isr_full)
                })
                .await
        }
        Condition::LeaderOf { partition, is } => {
            let topics = [partition.topic.clone()];
            poller
                .until(POLL_INTERVAL, within, || {
                    poller.poll_metadata(Some(&topics), |_, view| leads(partition, *is, view))
                })
                .await
        }
        Condition::CaughtUp => poller.caught_up(within).await,
        Condition::Elapsed(span) => {
            tokio::time::sleep_until(injector.clock.instant_of(since + *span)).await;
            Ok((injector.clock.now(), String::new()))
        }
        Condition::AppsCommitted(apps) | Condition::AppsMet(apps) => {
            let check = || {
                for (name, app) in injector
                    .members
                    .groups
                    .iter()
                    .filter(|(name, _)| apps.contains(name))
                {
                    let held = match condition {
                        Condition::AppsCommitted(_) => app.has_committed(),
                        _ => app.has_met_fault(since),
                    };
                    held.map_err(|why| format!("`{name}` {why}"))?;
                }
                Ok(format!("{condition} holds"))
            };
            poller
                .until(APP_POLL_INTERVAL, within, || async { check().into() })
                .await
        }
        Condition::ClientsRecovered | Condition::AppsRecovered(_) | Condition::GroupsStable => {
            let check = || {
                injector.members.stable_since(since)?;
                match condition {
                    Condition::GroupsStable => Ok("all groups are stable".to_owned()),
                    Condition::AppsRecovered(apps) => {
                        injector.ledger.service.unstalled_since(since, apps)
                    }
                    _ => injector.ledger.service.served_since(since),
                }
            };
            poller
                .until(POLL_INTERVAL, within, || async { check().into() })
                .await
        }
    }
}

impl Poller {
    /// Waits until every running node has fetched the metadata log up to the high watermark of the
    /// first poll. The goal is fixed because the log grows continuously, and the nodes would never
    /// all reach a moving one.
    async fn caught_up(&self, within: Duration) -> Result<(Moment, String), String> {
        let deadline = self.clock.now() + within;
        let (polled_at, (_, quorum)) = self
            .until(POLL_INTERVAL, within, || {
                self.poll_quorum().map(PollResult::from)
            })
            .await?;
        let goal = quorum.high_watermark;
        let check = || async {
            let fetched = self
                .poll_quorum()
                .await
                .and_then(|(running, quorum)| check_fetched(goal, &running, &quorum));
            fetched
                .map(|()| {
                    format!("all running nodes have fetched the metadata log up to offset {goal}")
                })
                .into()
        };
        self.until(POLL_INTERVAL, deadline.since(polled_at), check)
            .await
    }

    /// Ids of all running nodes, and the quorum.
    async fn poll_quorum(&self) -> Result<(Vec<BrokerId>, QuorumView), String> {
        let running = crate::fault::running(&*self.cluster)
            .await
            .map_err(|error| error.to_string())?;
        let brokers: Vec<_> = running
            .iter()
            .filter_map(|node| Some((node.id, node.client_listener.as_ref()?)))
            .collect();
        let quorum = self
            .any_quorum(&brokers)
            .await
            .ok_or("no running broker can reach the active controller")?;
        Ok((running.iter().map(|node| node.id).collect(), quorum))
    }
}

/// Checks that a broker lists every running broker, and that every replica is running and in the
/// ISR. The ISR alone is not enough, because a killed broker stays in it until its session expires.
fn isr_full(running: &[BrokerId], view: &ClusterView) -> Result<(), String> {
    if let Some(missing) = running.iter().find(|id| !view.lists(**id)) {
        return Err(format!("does not list broker {missing}"));
    }
    for topic in &view.topics {
        if let Some(error) = topic.error {
            return Err(format!("topic {}: {error}", topic.name));
        }
        for partition in &topic.partitions {
            let named = format_args!("{}/{}", topic.name, partition.partition).to_string();
            if partition.leader.is_none() {
                return Err(format!("{named} has no leader"));
            }
            if !partition.is_full() {
                return Err(format!(
                    "{named} has ISR [{}] of [{}]",
                    text::nodes(&partition.isr),
                    text::nodes(&partition.replicas)
                ));
            }
            if let Some(down) = partition
                .replicas
                .iter()
                .find(|replica| !running.contains(replica))
            {
                return Err(format!(
                    "{named} has a replica on broker {down}, which is not running"
                ));
            }
        }
    }
    Ok(())
}

fn leads(
    partition: &TopicPartition,
    is: Option<BrokerId>,
    view: &ClusterView,
) -> Result<(), String> {
    let shown = view
        .partition(partition)
        .ok_or_else(|| format!("does not show {partition}"))?;
    match (shown.leader, is) {
        (None, _) => Err(format!("shows no leader for {partition}")),
        (Some(leader), Some(wanted)) if leader != wanted => {
            Err(format!("shows broker {leader} as leader of {partition}"))
        }
        (Some(_), _) => Ok(()),
    }
}

fn check_fetched(goal: i64, running: &[BrokerId], quorum: &QuorumView) -> Result<(), String> {
    for id in running {
        let replica = quorum.replicas().find(|replica| replica.id == *id);
        match replica.and_then(|replica| replica.log_end_offset) {
            Some(offset) if offset >= goal => {}
            Some(offset) => {
                return Err(format!(
                    "node {id} has fetched the metadata log up to offset {offset} of {goal}"
                ));
            }
            None => {
                return Err(format!(
                    "the active controller reports no offset for node {id}"
                ));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::inject::tests::ids;
    use chaos_kafka::admin::{BrokerView, PartitionView, ReplicaView, TopicView};

    fn view(listed: &[i32], isr: &[i32], is_internal: bool) -> ClusterView {
        let broker = |id| BrokerView {
            id,
            listener: HostPort::new("127.0.0.1", 1),
            rack: None,
            is_fenced: false,
        };
        let partition = PartitionView::sample(0, None, &[1, 2], isr);
        ClusterView {
            brokers: ids(listed).into_iter().map(broker).collect(),
            topics: vec![TopicView {
                name: "orders".into(),
                id: None,
                is_internal,
                error: None,
                partitions: vec![partition],
            }],
            ..ClusterView::default()
        }
    }

    #[test]
    fn isr_full_needs_every_replica_running_and_in_sync() {
        let rows = [
            (&[1, 2][..], view(&[1, 2], &[2, 1], false), ""),
            (
                &[1, 2],
                view(&[1, 2], &[1], false),
                "orders/0 has ISR [1] of [1, 2]",
            ),
            // Offset commits and transactions depend on internal topics.
            (
                &[1, 2],
                view(&[1, 2], &[1], true),
                "orders/0 has ISR [1] of [1, 2]",
            ),
            (&[1, 2], view(&[1, 2], &[], false), "orders/0 has no leader"),
            (
                &[1, 2],
                view(&[1], &[1, 2], false),
                "does not list broker 2",
            ),
            // Just after a kill, the controller has not noticed and the ISR still looks full.
            (
                &[1],
                view(&[1, 2], &[1, 2], false),
                "orders/0 has a replica on broker 2, which is not running",
            ),
        ];
        for (running, view, why) in rows {
            assert_eq!(
                isr_full(&ids(running), &view).err().unwrap_or_default(),
                why
            );
        }
    }

    #[test]
    fn leader_of_accepts_any_leader_or_the_named_one() {
        let rows = [
            (orders(0), None, view(&[], &[2], false), ""),
            (orders(0), Some(BrokerId(2)), view(&[], &[2], false), ""),
            (
                orders(0),
                Some(BrokerId(1)),
                view(&[], &[2], false),
                "shows broker 2 as leader of orders/0",
            ),
            (
                orders(0),
                None,
                view(&[], &[], false),
                "shows no leader for orders/0",
            ),
            (
                orders(1),
                None,
                view(&[], &[2], false),
                "does not show orders/1",
            ),
        ];
        for (partition, is, view, why) in rows {
            assert_eq!(leads(&partition, is, &view).err().unwrap_or_default(), why);
        }
    }

    #[test]
    fn caught_up_checks_only_running_nodes() {
        let replica = |id, offset| ReplicaView {
            id: BrokerId(id),
            log_end_offset: offset,
            last_fetch_ms: None,
            last_caught_up_ms: None,
        };
        let quorum = QuorumView {
            leader: BrokerId(1),
            leader_epoch: LeaderEpoch(1),
            high_watermark: 60,
            voters: vec![replica(1, Some(60)), replica(2, Some(10))],
            observers: vec![replica(4, Some(50)), replica(5, None)],
        };
        assert_eq!(check_fetched(50, &ids(&[1, 4]), &quorum), Ok(()));
        assert_eq!(
            check_fetched(50, &ids(&[1, 2]), &quorum),
            Err("node 2 has fetched the metadata log up to offset 10 of 50".to_owned())
        );
        assert_eq!(
            check_fetched(50, &ids(&[5]), &quorum),
            Err("the active controller reports no offset for node 5".to_owned())
        );
        assert_eq!(
            check_fetched(50, &ids(&[6]), &quorum),
            Err("the active controller reports no offset for node 6".to_owned())
        );
    }
}
