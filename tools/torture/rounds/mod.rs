//! Runs the rounds on real brokers. Each injects one fault into one `chaos` process, and all are
//! generated from a seed.
//!
//! Used by the `torture` program and by `tests/live/full`.

mod checks;
mod child;
mod fault;
mod folder;
mod foreign;
mod round;
mod schedule;
mod tail;

use std::path::Path;

use anyhow::Context as _;
use chaos_cluster::daemon::Daemon;
use chaos_cluster::image;

pub(crate) use self::round::Outcome;

use self::foreign::UnrelatedResources;
use self::round::Environment;

#[derive(Debug)]
pub(crate) struct Setting<'a> {
    /// The `chaos` executable.
    pub(crate) chaos: &'a Path,
    pub(crate) kafka: &'a str,
    pub(crate) rounds: u32,
    pub(crate) seed: u64,
    /// The directory for the rounds' results.
    pub(crate) work: &'a Path,
}

/// Runs all rounds, and calls `report` after each.
///
/// # Errors
/// A round could not be run. Misbehaviour of `chaos` is not an error, but a problem in the round's
/// outcome.
pub(crate) fn carry_out(
    setting: &Setting<'_>,
    report: &mut dyn FnMut(&Outcome),
) -> anyhow::Result<Vec<Outcome>> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let image =
        runtime.block_on(async { image::find(&Daemon::connect().await?, setting.kafka).await })?;
    let foreign =
        UnrelatedResources::create(&image.with_context(|| {
            format!("no image of Kafka {}: make setup KAFKA={0}", setting.kafka)
        })?)?;
    let site = Environment {
        chaos: setting.chaos,
        kafka: setting.kafka,
        work: setting.work,
        runtime: &runtime,
        foreign: &foreign,
    };
    let mut outcomes = Vec::new();
    for trial in schedule::trials(setting.seed, setting.rounds) {
        let outcome = round::run_round(&trial, &site)?;
        report(&outcome);
        outcomes.push(outcome);
    }
    Ok(outcomes)
}
