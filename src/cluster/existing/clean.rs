//! `chaos clean --bootstrap`: restores an existing cluster after runs that were killed.

use std::path::Path;

use super::journal::Journal;
use super::restore::{Leftovers, Restorer, repair_nodes};
use super::survey::Endpoint;
use crate::cluster::ClusterError;
use crate::cluster::owner::Liveness;

/// Which runs are cleaned, and how.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scope {
    /// Also the runs that may still be going on elsewhere.
    pub(crate) all: bool,
    pub(crate) dry_run: bool,
}

impl Scope {
    /// Why a run is left alone, if it is.
    fn skips(self, liveness: Liveness) -> Option<&'static str> {
        match liveness {
            Liveness::Alive => Some("its process is running; skipped"),
            Liveness::Unknown if !self.all => Some("it may be running on another machine; skipped (use --all to remove it)"),
            Liveness::Dead | Liveness::Unknown => None,
        }
    }
}

/// A line for each killed run that has not been cleaned. `cluster_id` selects one cluster.
pub(crate) fn unfinished(journals: &Path, cluster_id: Option<&str>) -> Result<Vec<String>, ClusterError> {
    let is_wanted = |journal: &&Journal| journal.liveness() == Liveness::Dead && cluster_id.is_none_or(|id| id == journal.cluster_id);
    let line = |Journal { run, addresses, .. }: &Journal| {
        let server = addresses.first().map_or("HOST:PORT", String::as_str);
        format!("run {run} did not restore its cluster; restore it with: chaos clean --bootstrap {server}")
    };
    Ok(Journal::all(journals)?.iter().filter(is_wanted).map(line).collect())
}

/// Reports each action before it starts.
pub(crate) async fn clean(endpoint: &Endpoint, journals: &Path, scope: Scope, report: &mut dyn FnMut(String)) -> Result<(), ClusterError> {
    let reached = endpoint.first_response().await.map(|(_, view)| view);
    let is_of_cluster = |journal: &Journal| match &reached {
        Ok(view) => view.cluster_id.as_ref() == Some(&journal.cluster_id),
        // A fault may have taken the bootstrap servers down.
        Err(_) => endpoint.bootstrap.iter().any(|server| journal.addresses.contains(&server.to_string())),
    };
    let mut journals: Vec<Journal> = Journal::all(journals)?.into_iter().filter(is_of_cluster).collect();
    let verb = |doing: &'static str, would: &'static str| if scope.dry_run { would } else { doing };
    let (mut outcome, mut has_repaired) = (Ok(()), false);
    for journal in journals.iter_mut().filter(|journal| !journal.faults.is_empty() && scope.skips(journal.liveness()).is_none()) {
        for fault in &journal.faults {
            report(format!("{}: {} the {} of node {}", journal.run, verb("undoing", "would undo"), fault.action.name(), fault.node));
        }
        if !scope.dry_run {
            (outcome, has_repaired) = (outcome.and(repair_nodes(journal).await), true);
        }
    }
    let listeners = match reached {
        Err(error) if !has_repaired || outcome.is_err() => return outcome.and(Err(error)),
        reached => reached.into_iter().flat_map(|view| view.brokers).map(|broker| broker.listener).collect::<Vec<_>>(),
    };
    let restorer = Restorer::new(endpoint, &listeners);
    let cluster_id = restorer.view().await?.cluster_id;
    journals.retain(|journal| Some(&journal.cluster_id) == cluster_id.as_ref());
    let mut runs = restorer.leftovers().await?;
    journals.iter().for_each(|journal| _ = runs.entry(journal.run.clone()).or_default());
    if runs.is_empty() {
        report("nothing to clean".to_owned());
    }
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
