//! Whether plans may run commands and images. Plans get shared, so the permission never comes from the plan.
//!
//! It belongs to the process, because the public `Request` cannot gain a field. A program that uses the library never runs applications.

use std::sync::atomic::{AtomicBool, Ordering};

use super::RunError;
use crate::cluster::ClusterError;
use crate::engine::EngineError;
use crate::model::{ClusterSpec, Plan};
use crate::plan::Scenario;

static IS_ALLOWED: AtomicBool = AtomicBool::new(false);

pub(crate) fn allow_exec() {
    IS_ALLOWED.store(true, Ordering::Relaxed);
}

pub(crate) fn check_cluster(spec: &ClusterSpec) -> Result<(), ClusterError> {
    spec.own_image().filter(|_| !IS_ALLOWED.load(Ordering::Relaxed)).map_or(Ok(()), |image| Err(ClusterError::ImageNotAllowed(image)))
}

pub(crate) fn check(plan: &Plan) -> Result<(), RunError> {
    check_cluster(&plan.cluster)?;
    let Some(app) = Scenario::of(plan).apps.into_iter().next().filter(|_| !IS_ALLOWED.load(Ordering::Relaxed)) else { return Ok(()) };
    let reason = "the plan runs a command or an image on this machine; review it with --dry-run, then add --allow-exec".to_owned();
    Err(EngineError::App { app: app.name, reason, is_plan_fault: true }.into())
}
