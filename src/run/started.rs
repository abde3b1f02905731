//! Prepares a run before its load: its workloads and its first event.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use super::{RunError, machine, scope};
use chaos_analysis::expected;
use chaos_cluster::RunId;
use chaos_cluster::runtime::Deployment;
use chaos_common::masking::MASK;
use chaos_config::properties::unsupported;
use chaos_engine::low_opt_level;
use chaos_engine::workload::{self, Workload};
use chaos_plan::Scenario;
use chaos_recording::event::{Event, RunStarted};
use chaos_recording::load_test::LoadEvent;
use chaos_recording::run::{EXISTING_CLUSTER, OPT_LEVEL};
use chaos_recording::steps::{Criteria, RunEvent};

/// The plan's workloads, checked. Appends the plan's [`warnings`].
pub(super) fn workloads<'a>(
    plan: &'a Scenario,
    warnings: &mut Vec<String>,
) -> Result<Vec<Box<dyn Workload + 'a>>, RunError> {
    if let Some(refusal) = unsupported::refusal(&plan.producers, &plan.consumers) {
        return Err(RunError::Unsupported(refusal));
    }
    check_variables(plan)?;
    let mut workloads = Vec::new();
    for workload in workload::workloads_of(plan) {
        let workload = workload?;
        warnings.extend(workload.check()?);
        workloads.push(workload);
    }
    warnings.extend(
        scope::watched(plan)
            .1
            .into_iter()
            .chain(scope::traced(plan).1),
    );
    Ok(workloads)
}

/// Rejects a copy of a stored plan, whose programs would get asterisks as their settings.
fn check_variables(plan: &Scenario) -> Result<(), RunError> {
    let apps = plan
        .apps
        .iter()
        .map(|app| (app.name.as_str(), &app.program));
    for (name, program) in apps.chain(plan.effects.programs()) {
        if let Some((variable, _)) = program.env.iter().find(|(_, value)| *value == MASK) {
            return Err(RunError::Masked {
                program: name.to_owned(),
                variable: variable.clone(),
            });
        }
    }
    Ok(())
}

/// The warnings of a run of this plan: properties without effect in an engine, and topics beyond
/// those that are probed.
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
        plan_text: chaos_model::secret::mask_plan(&plan.source.text),
        plan_sha256: plan.source.sha256.clone(),
        plan_path: plan.source.path.clone(),
        seed: plan.seed,
        steady_at: jiff::Timestamp::try_from(steady_at)
            .unwrap_or_default()
            .to_string(),
        versions: versions(plan, cluster),
        machine: machine::machine(),
        phases_us: [plan.phases.warmup, plan.phases.steady, plan.phases.recovery].map(micros),
        groups: Vec::new(),
        requesters: Vec::new(),
        consumers: Vec::new(),
        warnings: warnings.to_vec(),
        unapplied: Vec::new(),
        file_value_bytes: BTreeMap::new(),
    };
    for workload in workloads {
        workload.describe(&mut run);
    }
    run
}

/// The events that follow the first one: what the run is judged by.
pub(super) fn criteria(plan: &Scenario) -> impl Iterator<Item = Event> {
    let jobs = plan
        .apps
        .iter()
        .filter(|app| app.is_job)
        .map(|app| app.name.clone())
        .collect();
    let criteria = Criteria {
        is_strict: plan.is_strict,
        jobs,
        is_built_in_code: false,
    };
    let load_test = plan.is_load_test().then(|| LoadEvent::Started.into_event());
    std::iter::once(RunEvent::Criteria(criteria).into_event())
        .chain(plan.expectations.iter().map(expected))
        .chain(load_test)
}

fn versions(plan: &Scenario, cluster: Option<&dyn Deployment>) -> BTreeMap<String, String> {
    let (key, value) = plan.existing.as_ref().map_or_else(
        || ("kafka", plan.cluster.kafka.clone()),
        |existing| (EXISTING_CLUSTER, existing.cluster_id.clone()),
    );
    let mut versions = BTreeMap::from([
        ("chaos".to_owned(), env!("CARGO_PKG_VERSION").to_owned()),
        (key.to_owned(), value),
    ]);
    versions.extend(cluster.into_iter().flat_map(Deployment::versions));
    versions.extend(low_opt_level().map(|level| (OPT_LEVEL.to_owned(), level.to_owned())));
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
        let text = "name = 'p'\nproducers = []\ncluster.config = { 'delegation.token.secret.key' \
                    = 'made-up' }";
        let plan = chaos_plan::read("p.toml", text).unwrap().plan;
        let run = event(
            &plan,
            &[],
            &RunId::new("run-1").unwrap(),
            None,
            &[],
            SystemTime::UNIX_EPOCH,
        );
        assert_eq!(run.plan_text, text.replace("made-up", "*******"));
    }

    /// Otherwise the run would be UNKNOWN.
    #[test]
    fn the_stored_plan_text_can_be_read_with_its_secrets_masked() {
        let text = r#"
            name = "p"
            topic = [{ name = "in", partitions = 1, replication = 1 }, { name = "out", partitions = 1, replication = 1 }]
            apps = [{ name = "a", command = ["a", "--password", "made-up"], env = { API_KEY = "made-up", DB = "x://u:made-up@h" } }]
            flow = [{ from = "in", to = "out" }]
            [[producers]]
            name = "feed"
            topics = ["in"]
            rate = "1/s"
            record = { template = '{"token":"made-up","id":"{id}"}', key = "secret={counter}", headers = { token = "made-up" } }
        "#;
        let plan = chaos_plan::read("p.toml", text).unwrap().plan;
        let run = event(
            &plan,
            &[],
            &RunId::new("run-1").unwrap(),
            None,
            &[],
            SystemTime::UNIX_EPOCH,
        );
        assert!(!run.plan_text.contains("made-up"));
        chaos_plan::read("p.toml", &run.plan_text).unwrap();
    }
}
