//! Prepares a run before its load: its workloads and its first event.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use super::{RunError, machine, scope};
use crate::cluster::RunId;
use crate::cluster::runtime::Deployment;
use crate::engine::workload::{self, Workload};
use crate::plan::Scenario;
use crate::record::event::RunStarted;
use crate::record::run::EXISTING_CLUSTER;

/// The plan's workloads, checked. Appends the plan's [`warnings`].
pub(super) fn workloads<'a>(plan: &'a Scenario, warnings: &mut Vec<String>) -> Result<Vec<Box<dyn Workload + 'a>>, RunError> {
    let mut workloads = Vec::new();
    for workload in workload::of(plan) {
        let workload = workload?;
        warnings.extend(workload.check()?);
        workloads.push(workload);
    }
    warnings.extend(scope::watched(plan).1.into_iter().chain(scope::traced(plan).1));
    Ok(workloads)
}

/// The warnings of a run of this plan: properties without effect in an engine, and topics beyond those that are probed.
pub(crate) fn warnings(plan: &Scenario) -> Result<Vec<String>, RunError> {
    let mut messages = Vec::new();
    workloads(plan, &mut messages)?;
    Ok(messages)
}

/// The content of the run's first event.
pub(super) fn event(
    plan: &Scenario,
    workloads: &[Box<dyn Workload + '_>],
    id: &RunId,
    cluster: Option<&dyn Deployment>,
    warnings: &[String],
    steady_at: SystemTime,
) -> RunStarted {
    let mut run = RunStarted {
        run_id: id.to_string(),
        plan: plan.name.clone(),
        plan_text: crate::model::secret::mask_plan(&plan.source.text),
        plan_sha256: plan.source.sha256.clone(),
        plan_path: plan.source.path.clone(),
        seed: plan.seed,
        steady_at: jiff::Timestamp::try_from(steady_at).unwrap_or_default().to_string(),
        versions: versions(plan, cluster),
        machine: machine::machine(),
        phases_us: [plan.phases.warmup, plan.phases.steady, plan.phases.recovery].map(micros),
        groups: Vec::new(),
        requesters: Vec::new(),
        consumers: Vec::new(),
        warnings: warnings.to_vec(),
    };
    workloads.iter().for_each(|workload| workload.describe(&mut run));
    run
}

fn versions(plan: &Scenario, cluster: Option<&dyn Deployment>) -> BTreeMap<String, String> {
    let (key, value) =
        plan.existing.as_ref().map_or_else(|| ("kafka", plan.cluster.kafka.clone()), |of| (EXISTING_CLUSTER, of.cluster_id.clone()));
    let mut versions = BTreeMap::from([("chaos".to_owned(), env!("CARGO_PKG_VERSION").to_owned()), (key.to_owned(), value)]);
    versions.extend(cluster.into_iter().flat_map(Deployment::versions));
    versions.extend(machine::kernel().map(|kernel| ("kernel".to_owned(), kernel)));
    versions
}

fn micros(span: Duration) -> i64 {
    i64::try_from(span.as_micros()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_plan_text_has_no_secrets() {
        let text = "name = 'p'\nproducers = []\ncluster.config = { 'delegation.token.secret.key' = 'made-up' }";
        let plan = crate::plan::read("p.toml", text).unwrap().plan;
        let run = event(&plan, &[], &RunId::new("run-1").unwrap(), None, &[], SystemTime::UNIX_EPOCH);
        assert_eq!(run.plan_text, text.replace("made-up", "*******"));
    }
}
