//! Runs on a cluster that chaos did not start: what the user has allowed there, what a plan needs,
//! and each run's prefix.

use std::collections::BTreeSet;
use std::time::Duration;

use super::conductor::{ClusterSource, run_on};
use super::disk::DiskBudget;
use super::{
    Ended, Permissions, RunError, RunOptions, Stop, capabilities, overlaps, scope, topics,
};
use crate::ui::Screen;
use chaos_cluster::existing::{
    self, ApiUse, ClusterEndpoint, ClusterNeeds, ExistingRuntime, Preflight, StepAccess, Survey,
    Waiting,
};
use chaos_cluster::runtime::{self, Capability};
use chaos_cluster::{ClusterError, RunId, kubernetes};
use chaos_common::clock::Clock;
use chaos_common::ids::{BrokerId, TopicName};
use chaos_common::ordering::CollectTree;
use chaos_engine::workload;
use chaos_member::heartbeat;
use chaos_model::{
    EngineKind, GroupSpec, NodeAction, NodeControl, ProducerSpec, PropertyChange, Target,
};
use chaos_plan::Scenario;
use chaos_plan::existing::{Additions, with_prefix};
use chaos_recording::steps::{Effect, Subject};
use chaos_steps::config::{Risk, risk_of};
use chaos_steps::fault::operation::{Operation, TimedStep, Work, flatten};
use chaos_steps::new_topic;

/// The cluster of `--bootstrap`.
#[derive(Debug)]
pub(crate) struct Existing {
    pub(crate) endpoint: ClusterEndpoint,
    pub(crate) survey: Survey,
    /// The settings added to every plan for this cluster.
    pub(crate) additions: Additions,
    /// Where the plan's `[pods]` are.
    pub(crate) kubernetes: kubernetes::KubeTarget,
    pub(crate) disk_budget: DiskBudget,
    /// The user knows that the brokers do not keep the records on the disks that they report.
    pub(crate) skips_disk_estimate: bool,
    /// Only a command that makes one run may leave its topics on a cluster that does not delete
    /// any.
    pub(crate) has_one_run: bool,
}

/// Runs a plan on the existing cluster, or else on one that it starts.
pub async fn run_at(
    options: &RunOptions<'_>,
    screen: &Screen,
    clock: &Clock,
    stop: &Stop,
) -> Result<Ended, RunError> {
    run_with(runtime::DEFAULT, options, screen, clock, stop).await
}

/// `runtime` starts the cluster, unless the options name one.
pub(super) async fn run_with(
    runtime: &dyn runtime::Runtime,
    options: &RunOptions<'_>,
    screen: &Screen,
    clock: &Clock,
    stop: &Stop,
) -> Result<Ended, RunError> {
    check(options.site.existing, options.permissions, &options.plan)?;
    let Some(existing) = options.site.existing else {
        let source = options
            .shared_cluster
            .clone()
            .map_or(ClusterSource::Runtime(runtime), ClusterSource::Lent);
        return run_on(source, RunId::fresh(clock), options, screen, clock, stop).await;
    };
    run_on_existing(existing, existing.run_id()?, options, screen, clock, stop).await
}

/// The plan has passed [`check`].
pub(super) async fn run_on_existing(
    existing: &Existing,
    id: RunId,
    options: &RunOptions<'_>,
    screen: &Screen,
    clock: &Clock,
    stop: &Stop,
) -> Result<Ended, RunError> {
    let (plan, mut runtime) = existing.runtime(&options.plan, &id)?;
    if options.site.writes_elsewhere(&plan) {
        runtime.needs.writers_stop_time = heartbeat::STOP_TIME;
    }
    let mut warnings = options.warnings.clone();
    let proxied = |(name, _)| {
        format!(
            "`{name}` connects through the proxy, which has the OAuth tokens, as with `observe = \
             \"wire\"`"
        )
    };
    warnings.extend(
        existing
            .needing_tokens(&options.plan)
            .into_iter()
            .map(proxied),
    );
    let addresses = [
        existing.endpoint.bootstrap.clone(),
        existing.survey.listeners(),
    ]
    .concat();
    warnings.extend(existing::unfinished(
        &runtime.journals,
        Some((&existing.survey.cluster_id, &addresses)),
    )?);
    run_on(
        ClusterSource::Runtime(&runtime),
        id,
        &RunOptions {
            plan,
            warnings,
            ..options.clone()
        },
        screen,
        clock,
        stop,
    )
    .await
}

fn uses(plan: &Scenario) -> Vec<ApiUse> {
    let steps = flatten(&plan.steps);
    let kinds = steps.iter().map(|step| step.operation.kind);
    let mut of_steps = Vec::new();
    for api_use in kinds.map(|kind| ApiUse::Step {
        name: kind.name,
        apis: kind.footprint.apis,
    }) {
        if !of_steps.contains(&api_use) {
            of_steps.push(api_use);
        }
    }
    let of_clients = [
        (ApiUse::Topics, !scope::topics(plan).is_empty()),
        (
            ApiUse::Idempotence,
            plan.producers.iter().any(ProducerSpec::is_idempotent),
        ),
        (ApiUse::Transactions, plan.has_transactional_producers()),
        (ApiUse::Groups, !plan.groups.is_empty()),
        (
            ApiUse::ConsumerProtocol,
            plan.groups.iter().any(GroupSpec::uses_consumer_protocol),
        ),
        (ApiUse::Apps, !plan.apps.is_empty()),
    ];
    of_clients
        .into_iter()
        .filter_map(|(purpose, is_used)| is_used.then_some(purpose))
        .chain(of_steps)
        .collect()
}

fn step_access(
    TimedStep {
        line, operation, ..
    }: &TimedStep,
) -> StepAccess {
    let topic = if let Subject::Topic { name, .. } = &operation.subject {
        Some(name.clone())
    } else {
        None
    };
    let deletes_topic = operation.subject.deleted_topic().is_some();
    StepAccess {
        line: *line,
        name: operation.kind.name,
        apis: operation.kind.footprint.apis,
        topic,
        deletes_topic,
    }
}

/// Those of `topics` that the plan lists in `existing-topics`.
fn existing_among<'a>(
    plan: &Scenario,
    topics: impl Iterator<Item = &'a TopicName>,
) -> BTreeSet<TopicName> {
    topics
        .filter(|topic| plan.existing_topics.contains(*topic))
        .cloned()
        .collect_tree()
}

/// Rejects a plan that cannot run where it is meant to, or not with the permissions that were
/// given.
pub(crate) fn check(
    existing: Option<&Existing>,
    permissions: Permissions,
    plan: &Scenario,
) -> Result<(), ClusterError> {
    match existing {
        Some(existing) => existing.permit(permissions, plan),
        None if plan.needs_existing_cluster() => Err(ClusterError::misuse(
            "the plan is for an existing cluster; add --bootstrap HOST:PORT".to_owned(),
        )),
        None => Ok(()),
    }
}

fn check_steps(plan: &Scenario) -> Result<(), ClusterError> {
    capabilities::check(plan, existing::supports)?;
    for step in flatten(&plan.steps) {
        let mut names = step
            .operation
            .broker_properties
            .iter()
            .flat_map(|change| change.set.keys().chain(&change.unset));
        let Some((name, risk)) = names.find_map(|name| Some((name, risk_of(name)?))) else {
            continue;
        };
        let why = match risk {
            Risk::Irreversible => {
                "can damage the records of every topic for good\n  change the property of one of \
                 the run's topics instead: config = { topic = ... }"
            }
            Risk::BlocksRepair => {
                "may keep chaos from restoring it\n  omit --bootstrap to try it on a cluster that \
                 chaos starts, or use a `link` step"
            }
        };
        return Err(ClusterError::misuse(format!(
            "the step on line {} changes `{name}` on a broker, which {why}",
            step.line
        )));
    }
    Ok(())
}

impl Existing {
    pub(crate) fn for_one_run(self) -> Self {
        Self {
            has_one_run: true,
            ..self
        }
    }

    pub(super) fn run_id(&self) -> Result<RunId, ClusterError> {
        existing::with_checksum(&RunId::fresh(&self.endpoint.clock), &self.survey.cluster_id)
    }

    /// The groups of other clients than chaos's own, for which the proxy authenticates, and whether
    /// each has its own `bootstrap`.
    fn needing_tokens(&self, plan: &Scenario) -> Vec<(String, bool)> {
        if !self.endpoint.security.uses_oauth() {
            return Vec::new();
        }
        let producers = plan
            .producers
            .iter()
            .filter(|group| group.engine != EngineKind::Native);
        let producers = producers.map(|group| (group.name.clone(), group.bootstrap.is_some()));
        let groups = plan
            .groups
            .iter()
            .map(|group| (group.name.clone(), group.bootstrap.is_some()));
        producers
            .chain(groups)
            .filter(|(name, _)| !plan.observed.contains(name))
            .collect()
    }

    /// The plan with the run's prefix, and the runtime for it.
    fn runtime(
        &self,
        plan: &Scenario,
        id: &RunId,
    ) -> Result<(Scenario, ExistingRuntime<'_>), ClusterError> {
        let prefix = existing::prefix_of(id.as_str());
        let mut plan = with_prefix(plan, &prefix)
            .map_err(|problems| ClusterError::misuse(problems.to_string()))?;
        let proxied = self.needing_tokens(&plan);
        plan.observed
            .extend(proxied.into_iter().map(|(name, _)| name));
        let topics = Vec::from_iter(scope::topics(&plan));
        if plan.prefix() != prefix
            || topics
                .iter()
                .any(|topic| !topic.as_str().starts_with(&prefix))
        {
            return Err(ClusterError::misuse(
                "the plan's topics cannot be given the run's prefix; remove its [existing] table"
                    .to_owned(),
            ));
        }
        let deletes_topic = flatten(&plan.steps)
            .iter()
            .any(|step| step.operation.subject.deleted_topic().is_some());
        let transactional_groups = plan
            .groups
            .iter()
            .filter(|group| group.transaction.is_some())
            .map(|group| &group.name);
        let read = plan
            .consumers
            .iter()
            .flat_map(|group| &group.topics)
            .chain(plan.groups.iter().flat_map(|group| &group.topics));
        let mut producer_transactional_ids = BTreeSet::new();
        for (group, _) in plan.transactions() {
            for index in 0..group.count {
                producer_transactional_ids.insert(format!("{prefix}{}-{index}", group.name));
            }
        }
        let needs = ClusterNeeds {
            faults: self.faults(&plan),
            overlaps: overlaps::find_overlaps(&plan.steps, &self.survey.broker_ids()),
            property_changes: flatten(&plan.steps)
                .iter()
                .filter_map(|step| self.property_change(&step.operation))
                .collect(),
            topics,
            first_topic: plan.topics.first().map(new_topic),
            is_watch: plan.watch.is_some(),
            keeps_topics: !plan.topics.is_empty() && !deletes_topic,
            groups: plan
                .groups
                .iter()
                .map(|group| format!("{prefix}{}", group.name))
                .collect(),
            transactional_ids: plan
                .transactions()
                .map(|(group, _)| &group.name)
                .chain(transactional_groups)
                .map(|name| format!("{prefix}{name}"))
                .collect(),
            producer_transactional_ids,
            read_topics: existing_among(&plan, read),
            written_topics: existing_among(
                &plan,
                plan.producers.iter().flat_map(|group| &group.topics),
            ),
            has_apps: !plan.apps.is_empty(),
            has_programs: !plan.apps.is_empty() || plan.effects.programs().next().is_some(),
            is_only_run: self.has_one_run,
            has_client_containers: workload::workloads_of(&plan)
                .iter()
                .flatten()
                .any(|workload| workload.needs().contains(&Capability::ClientContainers)),
            writers_stop_time: Duration::ZERO,
            uses: uses(&plan),
            steps: flatten(&plan.steps).into_iter().map(step_access).collect(),
        };
        let node_map = plan.node_map.clone();
        let journals = existing::journal_directory()?;
        Ok((
            plan,
            ExistingRuntime {
                endpoint: &self.endpoint,
                expected: &self.survey,
                node_map,
                kubernetes: &self.kubernetes,
                needs,
                journals,
            },
        ))
    }

    /// The checks at the start of a run. It changes nothing.
    pub(super) async fn preflight(
        &self,
        plan: &Scenario,
        waiting: Option<Waiting<'_>>,
    ) -> Result<Preflight, ClusterError> {
        self.check(plan)?;
        let id = self.run_id()?;
        Ok(self.runtime(plan, &id)?.1.preflight(&id, waiting).await)
    }

    /// What a run finds out while it creates its topics, for a dry run. It changes nothing, and
    /// returns warnings.
    pub(super) async fn check_topics(&self, plan: &Scenario) -> Result<Vec<String>, RunError> {
        let id = self.run_id()?;
        let (plan, _) = self.runtime(plan, &id)?;
        let admin = self.endpoint.admin(self.survey.listeners());
        topics::require_existing(&admin, &plan).await?;
        self.endpoint
            .check_lists(&self.survey, plan.existing_topics.first())
            .await?;
        topics::validate(&admin, &plan, &self.survey, &id).await
    }

    /// Rejects a plan that cannot run on this cluster, regardless of permissions.
    pub(crate) fn check(&self, plan: &Scenario) -> Result<(), ClusterError> {
        let planned = plan
            .existing
            .as_ref()
            .map(|planned| (&planned.cluster_id, &planned.brokers, planned.reads_log));
        if planned
            != Some((
                &self.survey.cluster_id,
                &self.survey.broker_ids(),
                !self.endpoint.controllers.is_empty(),
            ))
        {
            let reason = "the stored plan is not for this cluster; repeat the cluster options \
                          that it was started with, if any";
            return Err(ClusterError::misuse(reason.to_owned()));
        }
        check_steps(plan)?;
        let brokers = [self.endpoint.bootstrap.clone(), self.survey.listeners()].concat();
        chaos_engine::launcher::policy::check(plan, &brokers)
            .map_err(|error| ClusterError::misuse(error.to_string()))?;
        if let Some((name, _)) = self
            .needing_tokens(plan)
            .into_iter()
            .find(|(_, has_own_bootstrap)| *has_own_bootstrap)
        {
            let reason = format!(
                "with OAUTHBEARER, `{name}` connects through the proxy, which has the tokens; \
                 remove its `bootstrap`"
            );
            return Err(ClusterError::misuse(reason));
        }
        existing::check_mapping(
            &self.faults(plan),
            &plan.node_map,
            &self.survey.broker_ids(),
        )
    }

    fn permit(&self, permissions: Permissions, plan: &Scenario) -> Result<(), ClusterError> {
        let faults = self.faults(plan);
        let steps = flatten(&plan.steps);
        let changes_broker = |operation: &Operation| {
            operation.effect() == Effect::AdminChange
                && matches!(operation.work, Work::EachNode(..))
        };
        let disturbing = steps.iter().find(|step| {
            changes_broker(&step.operation) || !self.faults_of(&step.operation).is_empty()
        });
        // Unsupported steps are reported first, because no permission would help.
        check_steps(plan)?;
        if let Some(step) = disturbing
            && !permissions.faults
        {
            let line = step.line;
            let summary = &step.operation.summary;
            let reason = format!(
                "the step on line {line} ({summary}) affects every user of the cluster; to allow \
                 that, add --allow-faults"
            );
            return Err(ClusterError::misuse(reason));
        }
        if let Some(topic) = plan.written_existing_topic()
            && !permissions.writes
        {
            let reason = format!(
                "the run would add records to `{topic}`, and its consumers would read them; to \
                 allow that, add --allow-writes"
            );
            return Err(ClusterError::misuse(reason));
        }
        self.check(plan)?;
        let has_commands = |(node, _): &(BrokerId, _)| {
            matches!(
                plan.node_map.nodes.get(node),
                Some(NodeControl::Commands { .. })
            )
        };
        if faults.iter().any(has_commands) && !permissions.node_commands {
            let reason = "[[node]] runs commands on this machine; review them in their file, then \
                          add --allow-exec";
            return Err(ClusterError::misuse(reason.to_owned()));
        }
        Ok(())
    }

    fn faults(&self, plan: &Scenario) -> BTreeSet<(BrokerId, NodeAction)> {
        flatten(&plan.steps)
            .into_iter()
            .flat_map(|step| self.faults_of(&step.operation))
            .collect_tree()
    }

    /// The node actions that an operation can perform.
    fn faults_of(&self, operation: &Operation) -> Vec<(BrokerId, NodeAction)> {
        let (kinds, targets) = match &operation.work {
            Work::Parts(parts) => {
                return parts(self.survey.broker_ids())
                    .iter()
                    .flat_map(|part| self.faults_of(&part.operation))
                    .collect();
            }
            Work::EachNode(target, _) => (
                std::slice::from_ref(&operation.kind),
                std::slice::from_ref(target),
            ),
            Work::Resolve { targets, .. } => (&operation.parts[..], &targets[..]),
            _ => return Vec::new(),
        };
        let actions = || kinds.iter().filter_map(|kind| kind.footprint.node_action());
        targets
            .iter()
            .flat_map(|target| self.nodes_of(target))
            .flat_map(|node| actions().map(move |action| (node, action)))
            .collect()
    }

    fn property_change(&self, operation: &Operation) -> Option<(Vec<BrokerId>, PropertyChange)> {
        let Work::EachNode(target, _) = &operation.work else {
            return None;
        };
        Some((self.nodes_of(target), operation.broker_properties.clone()?))
    }

    /// A role expands to every node that can have it.
    fn nodes_of(&self, target: &Target) -> Vec<BrokerId> {
        match target {
            Target::Node(node) => vec![*node],
            Target::Controller if !self.survey.voters.is_empty() => self.survey.voters.clone(),
            Target::Rack(rack) => rack.select(&self.survey.broker_ids()),
            _ => self.survey.broker_ids(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_common::ids::HostPort;
    use chaos_kafka::admin::BrokerView;
    use chaos_model::ExistingSpec;

    /// Brokers 0 and 1, and the dedicated controller 7.
    fn cluster() -> Existing {
        let broker = |id| BrokerView {
            id: BrokerId(id),
            listener: HostPort::new("127.0.0.1", 1),
            rack: None,
            is_fenced: false,
        };
        let survey = Survey {
            cluster_id: "id".to_owned(),
            brokers: vec![broker(0), broker(1)],
            voters: vec![BrokerId(7)],
            ..Survey::default()
        };
        let cluster_id = survey.cluster_id.clone();
        let brokers = survey.broker_ids();
        let controllers = survey.voters.clone();
        let additions = Additions {
            cluster: ExistingSpec {
                cluster_id,
                brokers,
                controllers,
                ..Default::default()
            },
            ..Default::default()
        };
        let endpoint = ClusterEndpoint {
            bootstrap: Vec::new(),
            controllers: Vec::new(),
            security: Default::default(),
            clock: Clock::real(),
        };
        Existing {
            endpoint,
            survey,
            additions,
            kubernetes: Default::default(),
            disk_budget: Default::default(),
            skips_disk_estimate: false,
            has_one_run: true,
        }
    }

    #[test]
    fn a_step_needs_support_permission_and_a_way_to_its_nodes() {
        const COMMANDS: &str = "[[node]]\nid = 0\nkill = ['k']\nstart = ['s']\n[[node]]\nid = \
                                7\nkill = ['k']\nstart = ['s']";
        const PODS: &str = "[pods]\nselector = 'app=kafka'";
        const COMPOSE: &str = "[compose]\nproject = 'p'";
        for (step, map, (faults, exec), expected) in [
            (
                "add-partitions = { topic = 't', to = 2 }",
                "",
                (false, false),
                "",
            ),
            (
                "config = { topic = 't', set = { retention.ms = 9 } }",
                "",
                (false, false),
                "",
            ),
            (
                "link = { from = 'clients', to = 0, fault = 'reset' }",
                "",
                (false, false),
                "",
            ),
            (
                "config = { broker = 0, set = { num.io.threads = 9 } }",
                "",
                (false, true),
                "add --allow-faults",
            ),
            (
                "repeat = { times = 2, steps = [{ at = '0s', restart = { broker = 0 } }] }",
                COMPOSE,
                (false, true),
                "add --allow-faults",
            ),
            (
                "config = { broker = 0, set = { log.retention.ms = 9 } }",
                "",
                (true, true),
                "can damage the records of every topic",
            ),
            (
                "config = { broker = 'all', unset = ['log.cleanup.policy'] }",
                "",
                (true, true),
                "can damage the records of every topic",
            ),
            (
                "config = { broker = 0, set = { unclean.leader.election.enable = true } }",
                "",
                (false, false),
                "can damage the records",
            ),
            (
                "config = { broker = 0, set = { max.connections.per.ip = 1 } }",
                "",
                (true, true),
                "may keep chaos from restoring it",
            ),
            (
                "config = { broker = 0, unset = ['max.connections.per.ip.overrides'] }",
                "",
                (true, true),
                "from restoring it",
            ),
            (
                "config = { broker = 0, set = { listener.name.a.max.connection.creation.rate = 0 \
                 } }",
                "",
                (true, true),
                "from restoring it",
            ),
            (
                "config = { broker = 0, set = { ssl.cipher.suites = 'x' } }",
                "",
                (true, true),
                "from restoring it",
            ),
            (
                "config = { broker = 0, set = { log.cleaner.dedupe.buffer.size = 9000000000 } }",
                "",
                (true, true),
                "from restoring it",
            ),
            (
                "config = { broker = 0, set = { leader.replication.throttled.rate = 1 } }",
                "",
                (true, false),
                "",
            ),
            (
                "power-loss = { broker = 0 }",
                COMPOSE,
                (true, true),
                "does not support",
            ),
            (
                "restart = { broker = 0, how = 'power-loss' }",
                COMPOSE,
                (true, true),
                "does not support",
            ),
            ("rolling = {}", COMPOSE, (false, true), "add --allow-faults"),
            ("rolling = {}", COMPOSE, (true, false), ""),
            (
                "rolling = {}",
                COMMANDS,
                (true, true),
                "may kill node 1, but it is not mapped",
            ),
            (
                "kill = { broker = 'leader-of(t/0)' }",
                COMMANDS,
                (true, true),
                "may kill node 1, but it is not mapped",
            ),
            ("restart = { broker = 0 }", COMMANDS, (true, true), ""),
            (
                "restart = { broker = 0 }",
                COMMANDS,
                (true, false),
                "add --allow-exec",
            ),
            (
                "pause = { broker = 0 }",
                COMMANDS,
                (true, true),
                "may pause node 0, but its [[node]] has no such command",
            ),
            (
                "kill = { broker = 'controller' }",
                COMMANDS,
                (true, true),
                "cannot be confirmed",
            ),
            ("rolling = { restart = 'stop' }", PODS, (true, false), ""),
            (
                "kill = { broker = 0 }",
                PODS,
                (false, false),
                "add --allow-faults",
            ),
            (
                "pause = { broker = 0 }",
                PODS,
                (true, true),
                "Kubernetes cannot pause a pod",
            ),
            (
                "disconnect = { broker = 0 }",
                COMPOSE,
                (true, true),
                "does not support",
            ),
            (
                "limit = { broker = 0, cpus = 1 }",
                COMPOSE,
                (true, true),
                "does not support",
            ),
            (
                "upgrade = { kafka = '4.0', nodes = [0] }",
                COMPOSE,
                (true, true),
                "does not support",
            ),
            (
                "replace = { broker = 0 }",
                COMPOSE,
                (true, true),
                "does not support",
            ),
            ("feature = {}", COMPOSE, (true, true), "does not support"),
            ("add-broker = {}", COMPOSE, (true, true), "does not support"),
            (
                "link = { from = 0, to = 1, fault = 'black-hole' }",
                COMPOSE,
                (true, true),
                "does not support",
            ),
        ] {
            let text = format!(
                "name = 'p'\n[[topic]]\nname = 't'\npartitions = 1\nreplication = \
                 1\n[[producers]]\nname = 'g'\ntopics = ['t']\nrate = '1/s'\n[[step]]\nat = \
                 '0s'\n{step}\n{map}"
            );
            let cluster = cluster();
            let permissions = Permissions {
                programs: exec,
                node_commands: exec,
                faults,
                writes: false,
            };
            let plan = chaos_plan::read("p.toml", &cluster.additions.apply(&text))
                .unwrap()
                .plan;
            let error = check(Some(&cluster), permissions, &plan)
                .err()
                .inspect(|error| assert!(error.is_request_fault()))
                .map(|error| error.to_string());
            assert!(
                error
                    .as_ref()
                    .map_or(expected.is_empty(), |error| !expected.is_empty()
                        && error.contains(expected)),
                "{step}: {error:?}"
            );
            assert!(
                check(None, permissions, &plan)
                    .unwrap_err()
                    .to_string()
                    .contains("add --bootstrap")
            );
        }
    }
}
