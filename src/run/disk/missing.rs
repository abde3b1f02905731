//! Finds out whether a load can reach a broker whose disk cannot be checked, because it is missing.
//! Pure.
//!
//! Such a broker fetches all that it has missed when it returns, even if the run has ended by then.

use super::demand::ClusterLayout;
use chaos_common::ids::BrokerId;
use chaos_common::ordering::CollectTree;
use chaos_plan::Scenario;
use chaos_steps::fault::footprint::Change;
use chaos_steps::fault::operation::flatten;

/// The missing brokers that the load can reach, and how. The plan's own topics are created on the
/// other brokers.
pub(super) fn reached(
    plan: &Scenario,
    layout: &ClusterLayout,
    missing: &[BrokerId],
) -> Option<(Vec<BrokerId>, String)> {
    let mut written = plan
        .producers
        .iter()
        .flat_map(|group| &group.topics)
        .chain(plan.groups.iter().flat_map(|group| &group.output));
    let of_existing = written.clone().find_map(|topic| {
        let replicas = layout.existing.get(topic)?.iter().flatten().copied();
        let brokers: std::collections::BTreeSet<_> = replicas
            .filter(|replica| !layout.brokers.contains(replica))
            .collect_tree();
        (!brokers.is_empty()).then(|| {
            (
                Vec::from_iter(brokers),
                format!("`{topic}` has replicas there"),
            )
        })
    });
    if of_existing.is_some() || missing.is_empty() {
        return of_existing;
    }
    let how = if let Some(step) = flatten(&plan.steps)
        .iter()
        .find(|step| step.operation.kind.footprint.change == Change::NewReplicas)
    {
        format!("the step on line {} can create replicas there", step.line)
    } else if let Some(program) = plan
        .apps
        .iter()
        .map(|app| app.name.as_str())
        .chain(plan.effects.programs().map(|(name, _)| name))
        .next()
    {
        format!("`{program}` can create topics there")
    } else {
        let topic = written.find(|name| {
            !plan.existing_topics.contains(*name)
                && plan.topics.iter().all(|topic| topic.name != **name)
        })?;
        format!("the brokers can create `{topic}` there")
    };
    Some((missing.to_vec(), how))
}
