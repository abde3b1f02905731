//! The proxy of a user's program: an application, a Compose service, a helper or a check. What it
//! is denied becomes a warning, and evidence for the verdict.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::SetOnce;

use super::sent_outputs::SentOutputs;
use super::workload::{SetupContext, Warnings};
use chaos_cluster::existing::{GroupJournal, missing_acl};
use chaos_cluster::proxy::ProxyConfig;
use chaos_common::clock::Clock;
use chaos_common::ids::TopicName;
use chaos_kafka::proxy::{Denial, NamespaceSpec, ProxyOwner};
use chaos_kafka::wire::error::ErrorCode;
use chaos_kafka::wire::log::RecordEntry;
use chaos_kafka::wire::names::api_name;
use chaos_plan::Scenario;

/// The first existing topic that a program was not allowed to write to.
pub(super) type DeniedWrite = SetOnce<TopicName>;

#[derive(Debug)]
struct Program {
    /// As warnings name it.
    title: String,
    /// As the verdict finds it.
    name: String,
    clock: Clock,
    warnings: Warnings,
    /// `None`: chaos has started the cluster, so only a step revokes an ACL, and nothing has to be
    /// restored.
    journal: Option<GroupJournal>,
    allows_writes: bool,
    denied_write: Arc<DeniedWrite>,
    produced_bytes: Arc<AtomicU64>,
    /// `None` for a program that is not measured.
    outputs: Option<Arc<SentOutputs>>,
}

impl ProxyOwner for Program {
    fn denied(&self, denial: &Denial) {
        let what = match denial {
            Denial::OutsideNamespace(what) if self.journal.is_some() => {
                format!("{what}; omit --bootstrap to allow that on a new cluster")
            }
            Denial::OutsideNamespace(what) => what.clone(),
            Denial::Write(topic) => {
                // It fails for every write but the first.
                let _ = self.denied_write.set(topic.clone());
                format!(
                    "a write to the existing topic {:?}; to allow that, add --allow-writes",
                    topic.as_str()
                )
            }
            Denial::Change(api, topic) => format!(
                "{} on the existing topic {:?}; remove it from `existing-topics` to give the run \
                 a topic of that name",
                api_name(*api),
                topic.as_str()
            ),
        };
        self.warnings.add(format!(
            "the namespace denied a request of {}: {what}",
            self.title
        ));
        self.warnings.add_denial(&self.name, what, self.clock.now());
    }

    fn refused(&self, connection: &str) {
        self.warnings
            .add(format!("the proxy of {} refused {connection}", self.title));
    }

    fn unauthorized(&self, api: i16, code: ErrorCode) {
        if self.journal.is_some() {
            self.warnings.add(format!(
                "a broker returned {} to {} for {}; {}",
                code.name(),
                self.title,
                api_name(api),
                missing_acl(code)
            ));
        }
    }

    fn produced(&self, bytes: usize) {
        self.produced_bytes
            .fetch_add(bytes as u64, Ordering::Relaxed);
    }

    fn got_error(&self, record: &RecordEntry<'_>) {
        if let Some(outputs) = &self.outputs {
            outputs.got_error(record, self.clock.now());
        }
    }

    fn follows_writes(&self) -> bool {
        self.outputs
            .as_ref()
            .is_some_and(|outputs| outputs.follows_writes())
    }

    fn sent_with_acks_1(&self, record: &RecordEntry<'_>) {
        if let Some(outputs) = &self.outputs {
            outputs.sent_with_acks_1(record, self.clock.now());
        }
    }

    fn may_reject(&self, topic: &TopicName, record: &RecordEntry<'_>) -> bool {
        self.outputs
            .as_ref()
            .is_some_and(|outputs| outputs.may_reject(topic, record))
    }

    fn will_remove_group_config(&self, group: &str) -> bool {
        self.journal
            .as_ref()
            .is_none_or(|journal| journal.add(group))
    }

    fn admits_transactional_id(&self, id: &str) -> bool {
        let is_found_later = self
            .journal
            .as_ref()
            .is_none_or(|journal| journal.add_transactional_id(id));
        // An open transaction on the run's own topics blocks no consumer of the user.
        is_found_later || !self.allows_writes
    }
}

/// What the plan's programs can reach. `None`: everything, because the run has the cluster to
/// itself.
pub(super) fn namespace(plan: &Scenario, context: SetupContext<'_>) -> Option<NamespaceSpec> {
    if plan.existing.is_none() && plan.namespace.is_none() {
        return None;
    }
    Some(NamespaceSpec {
        prefix: plan.prefix(),
        existing_topics: plan.existing_topics_of_programs(),
        allows_writes: context.allows_writes,
        is_known_to_clients: false,
    })
}

/// Tells the user what a program can reach on an existing cluster.
pub(super) fn reach(plan: &Scenario, title: &str) -> String {
    let confined = format!(
        "{title} gets the run's own topics, groups and transactional IDs under the names that it \
         uses"
    );
    let topics = Vec::from_iter(
        plan.existing_topics_of_programs()
            .iter()
            .map(|topic| format!("`{topic}`")),
    );
    if topics.is_empty() {
        format!(
            "{confined}. It reaches none of yours; `existing-topics` in [[apps]] lets it read a topic."
        )
    } else {
        format!(
            "{confined}. Of your topics, it can read only {}, and write there only with --allow-writes.",
            chaos_common::digits::listed(&topics)
        )
    }
}

/// For a program that is not measured.
pub(super) fn config(
    plan: &Scenario,
    context: SetupContext<'_>,
    title: String,
    group: &str,
) -> ProxyConfig {
    config_with(plan, context, title, group, Arc::default(), None)
}

pub(super) fn config_of_app(
    plan: &Scenario,
    context: SetupContext<'_>,
    app: &str,
    denied_write: Arc<DeniedWrite>,
    outputs: Arc<SentOutputs>,
) -> ProxyConfig {
    ProxyConfig {
        seed: plan.seed,
        ..config_with(
            plan,
            context,
            format!("`{app}`"),
            app,
            denied_write,
            Some(outputs),
        )
    }
}

/// `group` is the name that link faults refer to.
fn config_with(
    plan: &Scenario,
    context: SetupContext<'_>,
    title: String,
    group: &str,
    denied_write: Arc<DeniedWrite>,
    outputs: Option<Arc<SentOutputs>>,
) -> ProxyConfig {
    let mut config = ProxyConfig::of(context.cluster, group, 0);
    config.namespace = namespace(plan, context);
    // The program gets its own tokens from the endpoint.
    if config.security.uses_token_endpoint() {
        config.security = config.security.without_sasl();
    }
    config.owner = Some(Arc::new(Program {
        title,
        name: group.to_owned(),
        clock: context.clock.clone(),
        warnings: context.warnings.clone(),
        journal: context.cluster.group_journal(),
        allows_writes: context.allows_writes,
        denied_write,
        produced_bytes: Arc::clone(context.produced_bytes),
        outputs,
    }));
    config
}
