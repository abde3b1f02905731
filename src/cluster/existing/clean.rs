//! `chaos clean --bootstrap`: restores an existing cluster after runs that were killed.

use std::path::Path;

use super::journal::Journal;
use super::repair::repair_nodes;
use super::restore::{Leftovers, Restorer};
use super::run_of;
use super::survey::ClusterEndpoint;
use crate::cluster::ClusterError;
use crate::cluster::owner::Liveness;
use crate::ids::HostPort;
use crate::kafka::admin::ClusterView;

#[derive(Clone, Copy, Debug)]
pub(crate) struct CleanScope {
    /// Also clean runs that may still be active elsewhere, or whose topics are gone.
    pub(crate) all: bool,
    pub(crate) dry_run: bool,
}

impl CleanScope {
    fn skips(self, liveness: Liveness) -> Option<&'static str> {
        match liveness {
            Liveness::Alive => Some("its process is running; skipped"),
            Liveness::Unknown if !self.all => Some("it may be running on another machine; skipped (use --all to remove it)"),
            Liveness::Dead | Liveness::Unknown => None,
        }
    }
}

/// A line for each killed run that has not been cleaned. `cluster` selects one cluster, by its ID and addresses.
pub(crate) fn unfinished(journals: &Path, cluster: Option<(&str, &[HostPort])>) -> Result<Vec<String>, ClusterError> {
    let is_wanted = |journal: &&Journal| {
        journal.liveness() == Liveness::Dead && cluster.is_none_or(|(id, addresses)| id == journal.cluster_id && journal.has_any(addresses))
    };
    let line = |Journal { run, addresses, .. }: &Journal| {
        let server = addresses.first().map_or("HOST:PORT", String::as_str);
        format!("run {run} did not restore its cluster; restore it with: chaos clean --bootstrap {server}")
    };
    Ok(Journal::all(journals)?.iter().filter(is_wanted).map(line).collect())
}

/// Clusters can share an ID, and one address can lead to different clusters over time. Only the run's own topics rule out both.
fn is_of_cluster(journal: &Journal, view: &ClusterView, addresses: &[HostPort], scope: CleanScope) -> Result<bool, &'static str> {
    if view.cluster_id.as_ref() != Some(&journal.cluster_id) {
        return Ok(false);
    }
    match (view.topics.iter().any(|topic| run_of(topic.name.as_str()) == Some(&journal.run)), journal.has_any(addresses)) {
        (true, _) => Ok(true),
        (false, true) if journal.has_topics && !scope.all => {
            Err("its topics are not here, so this may be another cluster with the same ID and address; skipped (use --all if it is not)")
        }
        (false, has_address) => Ok(has_address),
    }
}

/// Reports each action before it starts.
pub(crate) async fn clean(
    endpoint: &ClusterEndpoint,
    journals: &Path,
    scope: CleanScope,
    report: &mut dyn FnMut(String),
) -> Result<(), ClusterError> {
    let mut journals = Journal::all(journals)?;
    let listeners = match endpoint.first_response().await {
        Ok((_, view)) => view.brokers.into_iter().map(|broker| broker.listener).collect(),
        // A fault may have taken the bootstrap servers down. Starting the journal's own nodes cannot harm another cluster.
        Err(error) => {
            let is_down = |journal: &&mut Journal| journal.has_any(&endpoint.bootstrap) && !journal.faults.is_empty();
            let down = Vec::from_iter(journals.iter_mut().filter(is_down).filter(|journal| scope.skips(journal.liveness()).is_none()));
            let can_continue = !down.is_empty() && !scope.dry_run;
            for journal in down {
                undo_faults(endpoint, journal, scope, report).await?;
            }
            if !can_continue {
                return Err(error);
            }
            Vec::new()
        }
    };
    let endpoint = &endpoint.with_brokers(&listeners);
    let restorer = Restorer::new(endpoint);
    let view = restorer.view().await?;
    let addresses = Vec::from_iter(endpoint.bootstrap.iter().chain(view.brokers.iter().map(|broker| &broker.listener)).cloned());
    let mut has_skipped = false;
    journals.retain(|journal| {
        is_of_cluster(journal, &view, &addresses, scope).unwrap_or_else(|why| {
            report(format!("{}: {why}", journal.run));
            has_skipped = true;
            false
        })
    });
    let mut outcome = Ok(());
    for journal in journals.iter_mut().filter(|journal| scope.skips(journal.liveness()).is_none()) {
        outcome = outcome.and(undo_faults(endpoint, journal, scope, report).await);
    }
    let mut runs = restorer.leftovers().await?;
    journals.iter().for_each(|journal| _ = runs.entry(journal.run.clone()).or_default());
    if runs.is_empty() && !has_skipped {
        report("nothing to clean".to_owned());
    }
    let verb = |doing: &'static str, would: &'static str| if scope.dry_run { would } else { doing };
    for (run, Leftovers { topics, groups }) in runs {
        let journal = journals.iter_mut().find(|journal| journal.run == run);
        if let Some(why) = scope.skips(journal.as_ref().map_or(Liveness::Unknown, |journal| journal.liveness())) {
            report(format!("{run}: {why}"));
            continue;
        }
        for config in journal.iter().flat_map(|journal| &journal.configs) {
            report(format!("{run}: {} the properties of broker {}", verb("restoring", "would restore"), config.broker));
        }
        report(format!("{run}: {} {} topics and {} groups", verb("deleting", "would delete"), topics.len(), groups.len()));
        outcome = outcome.and(match journal {
            _ if scope.dry_run => Ok(()),
            Some(journal) => restorer.finish(journal).await,
            None => restorer.delete(&run, true).await,
        });
    }
    outcome
}

async fn undo_faults(
    endpoint: &ClusterEndpoint,
    journal: &mut Journal,
    scope: CleanScope,
    report: &mut dyn FnMut(String),
) -> Result<(), ClusterError> {
    let verb = if scope.dry_run { "would undo" } else { "undoing" };
    for fault in &journal.faults {
        report(format!("{}: {verb} the {} of node {}", journal.run, fault.action.name(), fault.node));
    }
    if scope.dry_run { Ok(()) } else { repair_nodes(endpoint, journal).await }
}

#[cfg(test)]
mod tests;
