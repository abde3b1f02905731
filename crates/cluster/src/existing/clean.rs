//! `chaos clean --bootstrap`: restores an existing cluster after runs that were killed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use futures_util::future::join_all;

use super::RETRY_TIMEOUT;
use super::journal::Journal;
use super::lease::{Lease, PING_TIMEOUT, Signals};
use super::ownership::{has_checksum, run_of};
use super::repair::repair_nodes;
use super::restore::{Leftovers, Remains, Restorer, remove_containers};
use super::survey::ClusterEndpoint;
use super::transactions::cannot_list;
use crate::ClusterError;
use crate::owner::Liveness;
use chaos_common::digits::counted;
use chaos_common::ids::HostPort;
use chaos_common::ordering::Tree;
use chaos_kafka::admin::{ClusterView, rejects_placement};

#[derive(Clone, Copy, Debug, Default)]
pub struct CleanScope<'a> {
    /// Also clean runs that may still be active elsewhere, or whose topics are gone.
    pub all: bool,
    /// Clean only this run. The user vouches for it, so it needs neither `all` nor any proof.
    pub run: Option<&'a str>,
    pub dry_run: bool,
}

impl CleanScope<'_> {
    fn selects(self, run: &str) -> bool {
        self.run.is_none_or(|selected| selected == run)
    }

    fn accepts_doubt(self) -> bool {
        self.all || self.run.is_some()
    }

    fn skips(self, liveness: Liveness) -> Option<&'static str> {
        match liveness {
            Liveness::Alive => Some("its process is running; skipped"),
            Liveness::Unknown if !self.accepts_doubt() => {
                Some("it may be running on another machine; skipped (use --all to remove it)")
            }
            Liveness::Dead | Liveness::Unknown => None,
        }
    }

    fn verb(self, doing: &'static str, would: &'static str) -> &'static str {
        if self.dry_run { would } else { doing }
    }
}

/// A line for each killed run that has not been cleaned. `cluster` selects one cluster, by its ID
/// and addresses.
pub fn unfinished(
    journals: &Path,
    cluster: Option<(&str, &[HostPort])>,
) -> Result<Vec<String>, ClusterError> {
    let is_wanted = |journal: &&Journal| {
        journal.liveness() == Liveness::Dead
            && cluster.is_none_or(|(id, addresses)| {
                id == journal.cluster_id && journal.has_any(addresses)
            })
    };
    let line = |Journal { run, addresses, .. }: &Journal| {
        let server = addresses.first().map_or("HOST:PORT", String::as_str);
        format!(
            "run {run} did not restore its cluster; restore it with: chaos clean --bootstrap \
             {server}"
        )
    };
    Ok(Journal::all(journals)?
        .iter()
        .filter(is_wanted)
        .map(line)
        .collect())
}

/// Clusters can share an ID, and one address can lead to different clusters over time. Only the
/// run's own topics rule out both.
fn is_of_cluster(
    journal: &Journal,
    view: &ClusterView,
    addresses: &[HostPort],
    scope: CleanScope<'_>,
) -> Result<bool, &'static str> {
    if view.cluster_id.as_ref() != Some(&journal.cluster_id) {
        return Ok(false);
    }
    match (
        view.topics
            .iter()
            .any(|topic| run_of(topic.name.as_str()) == Some(&journal.run)),
        journal.has_any(addresses),
    ) {
        (true, _) => Ok(true),
        (false, true) if journal.has_topics && !scope.accepts_doubt() => Err(
            "its topics are not here, so this may be another cluster with the same ID and \
                 address; skipped (use --all if it is not)",
        ),
        (false, has_address) => Ok(has_address),
    }
}

type Report<'a> = &'a mut dyn FnMut(String);

/// Reports each action before it starts.
pub async fn clean(
    endpoint: &ClusterEndpoint,
    journals: &Path,
    scope: CleanScope<'_>,
    report: Report<'_>,
) -> Result<(), ClusterError> {
    let mut journals = Vec::from_iter(
        Journal::all(journals)?
            .into_iter()
            .filter(|journal| scope.selects(&journal.run)),
    );
    for (journal, pid) in journals
        .iter()
        .filter_map(|journal| Some((journal, journal.suspended_process()?)))
    {
        let faults = String::from_iter(journal.faults.iter().map(|fault| {
            format!(
                ", and the {} of node {} is in force",
                fault.action.name(),
                fault.node
            )
        }));
        report(format!(
            "{}: its process is suspended{faults}; continue it with: kill -CONT {pid}",
            journal.run
        ));
    }
    let endpoint = &connect(endpoint, &mut journals, scope, report).await?;
    let view = Restorer::new(endpoint).view().await?;
    let addresses = Vec::from_iter(
        endpoint
            .bootstrap
            .iter()
            .chain(view.brokers.iter().map(|broker| &broker.listener))
            .cloned(),
    );
    let mut doubted = running_holders(endpoint, &view, &journals, scope, report).await?;
    journals.retain(|journal| !doubted.contains(&journal.run));
    journals.retain(|journal| {
        is_of_cluster(journal, &view, &addresses, scope).unwrap_or_else(|why| {
            report(format!("{}: {why}", journal.run));
            doubted.push(journal.run.clone());
            false
        })
    });
    let mut outcome = Ok(());
    for journal in journals
        .iter_mut()
        .filter(|journal| scope.skips(journal.liveness()).is_none())
    {
        outcome = outcome.and(undo_faults(endpoint, journal, scope, report).await);
    }
    for journal in journals
        .iter_mut()
        .filter(|journal| scope.skips(journal.liveness()).is_none())
    {
        outcome = outcome.and(end_clients(journal, scope, report).await);
    }
    let is_selected = |run: &String| scope.selects(run) && !doubted.contains(run);
    let runs = leftovers(endpoint, &journals, is_selected, report).await?;
    if runs.is_empty() && doubted.is_empty() {
        report("nothing to clean".to_owned());
    }
    for (run, leftovers) in runs {
        let journal = journals.iter_mut().find(|journal| journal.run == run);
        if journal.is_none()
            && scope.run.is_none()
            && !has_checksum(&run, view.cluster_id.as_deref().unwrap_or_default())
        {
            report(format!(
                "{run}: nothing proves that a run created these; skipped (if one of chaos 0.2.0 \
                 or older did, use --run {run})"
            ));
            report_names(&leftovers, report);
        } else if let Some(why) = scope.skips(
            journal
                .as_ref()
                .map_or(Liveness::Unknown, |journal| journal.liveness()),
        ) {
            report(format!("{run}: {why}"));
            report_names(&leftovers, report);
        } else {
            outcome =
                outcome.and(remove(endpoint, (&run, journal), &leftovers, scope, report).await);
        }
    }
    outcome.map_err(|error| {
        with_remains(
            error,
            journals
                .iter()
                .filter(|journal| scope.skips(journal.liveness()).is_none()),
        )
    })
}

/// Ends what could still write, join a group or begin a transaction.
async fn end_clients(
    journal: &mut Journal,
    scope: CleanScope<'_>,
    report: Report<'_>,
) -> Result<(), ClusterError> {
    let run = journal.run.clone();
    let stop_time = journal.writers_stop_time;
    if !stop_time.is_zero() {
        let verb = scope.verb("waiting", "would wait");
        let seconds = stop_time.as_secs();
        report(format!(
            "{run}: {verb} {seconds} s for its workers and other writers to exit"
        ));
        if !scope.dry_run {
            tokio::time::sleep(stop_time).await;
        }
    }
    if journal.has_containers {
        let verb = scope.verb("removing", "would remove");
        report(format!("{run}: {verb} its containers"));
    }
    if scope.dry_run {
        Ok(())
    } else {
        remove_containers(None, journal).await
    }
}

/// The runs that have a journal or leftovers on the cluster. Reports what cannot be listed.
async fn leftovers(
    endpoint: &ClusterEndpoint,
    journals: &[Journal],
    is_selected: impl Fn(&String) -> bool,
    report: Report<'_>,
) -> Result<BTreeMap<String, Leftovers>, ClusterError> {
    let restorer = Restorer::new(endpoint);
    let (mut runs, unlisted) = restorer.leftovers().await?;
    for problem in unlisted {
        report(problem);
    }
    let mut open = restorer.open_transactions().await?;
    let mut recording_runs = BTreeSet::new();
    for journal in journals {
        runs.entry(journal.run.clone()).or_default();
        if let Some(ids) = &journal.transactional_ids {
            open.ids.extend(ids.iter().cloned());
            recording_runs.insert(&journal.run);
        }
    }
    for id in &open.ids {
        if let Some(run) = run_of(id) {
            let leftovers = runs.entry(run.to_owned()).or_default();
            leftovers.transactions.push(id.clone());
        }
    }
    runs.retain(|run, _| is_selected(run));
    let needs_listing = runs.keys().any(|run| !recording_runs.contains(run));
    for (broker, error) in open.errors {
        if needs_listing || !cannot_list(&error) {
            report(format!(
                "the transactions of broker {broker} are unknown: {error}"
            ));
        }
    }
    Ok(runs)
}

/// The runs that hold a lease and answer a ping, among those that would be cleaned although their
/// process cannot be checked from here.
async fn running_holders(
    endpoint: &ClusterEndpoint,
    view: &ClusterView,
    journals: &[Journal],
    scope: CleanScope<'_>,
    report: Report<'_>,
) -> Result<Vec<String>, ClusterError> {
    let admin = endpoint
        .admin(endpoint.bootstrap.clone())
        .with_retry_timeout(RETRY_TIMEOUT);
    let leases = Lease::all_in(view);
    let mut asked = Vec::new();
    for lease in leases
        .iter()
        .filter(|lease| scope.accepts_doubt() && scope.selects(lease.run()))
    {
        let journal = journals.iter().find(|journal| journal.run == lease.run());
        if journal.is_none_or(|journal| journal.liveness() == Liveness::Unknown) {
            let verb = scope.verb("waiting", "would first wait");
            let seconds = PING_TIMEOUT.as_secs();
            report(format!(
                "{}: {verb} up to {seconds} s for a sign that its process is running",
                lease.run()
            ));
            asked.push(Signals {
                admin: &admin,
                lease,
                config: journal.and_then(|journal| journal.lease_config.as_ref()),
            });
        }
    }
    if scope.dry_run {
        return Ok(Vec::new());
    }
    let answers = join_all(
        asked
            .iter()
            .map(|signals| signals.ping(view, &endpoint.clock)),
    )
    .await;
    let mut running = Vec::new();
    for (Signals { lease, .. }, answer) in asked.iter().zip(answers) {
        let run = lease.run();
        match answer {
            Ok(false) => {}
            Ok(true) => {
                report(format!("{run}: its process is running; skipped"));
                report(format!("  lease of {lease}"));
                running.push(run.to_owned());
            }
            // Otherwise a user who may only delete, or a stricter topic policy, would leave the
            // cluster locked.
            Err(error)
                if error
                    .code()
                    .is_some_and(|code| code.is_authorization() || rejects_placement(code)) =>
            {
                let cannot_ask = format!(
                    "{run}: cannot create the topic that asks whether its process is running: \
                     {error}"
                );
                if scope.run.is_some() {
                    report(format!("{cannot_ask}; relying on --run"));
                } else {
                    report(format!(
                        "{cannot_ask}; skipped (if it has ended, use --run {run})"
                    ));
                    running.push(run.to_owned());
                }
            }
            Err(error) => {
                return Err(ClusterError::unusable(format!(
                    "cannot ask whether {lease} is running: {error}"
                )));
            }
        }
    }
    Ok(running)
}

fn with_remains<'a>(
    error: ClusterError,
    journals: impl Iterator<Item = &'a Journal>,
) -> ClusterError {
    let remains = String::from_iter(journals.map(Journal::by_hand));
    if remains.is_empty() {
        error
    } else {
        ClusterError::unusable(format!(
            "{error}\n  try again when that is resolved,{remains}"
        ))
    }
}

/// The endpoint with every broker. A fault may have taken the bootstrap servers down.
async fn connect(
    endpoint: &ClusterEndpoint,
    journals: &mut [Journal],
    scope: CleanScope<'_>,
    report: Report<'_>,
) -> Result<ClusterEndpoint, ClusterError> {
    let error = match with_all_brokers(endpoint).await {
        Ok(connected) => return connected,
        Err(error) => error,
    };
    let is_own = |journal: &&mut Journal| {
        journal.has_any(&endpoint.bootstrap) && scope.skips(journal.liveness()).is_none()
    };
    let mut cluster_journals = Vec::from_iter(journals.iter_mut().filter(is_own));
    // Starting the journal's own nodes cannot harm another cluster.
    if !scope.dry_run {
        for journal in &mut cluster_journals {
            let endpoint = endpoint.with_brokers(&Vec::from_iter(journal.servers()));
            undo_faults(&endpoint, journal, scope, report)
                .await
                .map_err(|error| with_remains(error, [&**journal].into_iter()))?;
        }
    }
    if !cluster_journals.is_empty()
        && let Ok(connected) = with_all_brokers(
            &endpoint.with_brokers(&Vec::from_iter(
                cluster_journals
                    .iter()
                    .flat_map(|journal| journal.servers()),
            )),
        )
        .await
    {
        return connected;
    }
    Err(with_remains(
        error,
        cluster_journals.iter().map(|journal| &**journal),
    ))
}

/// The outer error means that no bootstrap server responds, and the inner one that they are not one
/// cluster.
async fn with_all_brokers(
    endpoint: &ClusterEndpoint,
) -> Result<Result<ClusterEndpoint, ClusterError>, ClusterError> {
    let (server, view) = endpoint.first_response().await?;
    let checked = endpoint
        .check_one_cluster(
            server,
            view.cluster_id.as_deref().unwrap_or_default(),
            &view.brokers,
        )
        .await;
    Ok(checked.map(|()| {
        endpoint.with_brokers(&Vec::from_iter(
            view.brokers.into_iter().map(|broker| broker.listener),
        ))
    }))
}

fn report_names(leftovers: &Leftovers, report: Report<'_>) {
    let Leftovers {
        topics,
        groups,
        transactions,
    } = leftovers;
    for lease in Lease::all_among(topics) {
        report(format!("  lease of {lease}"));
    }
    for topic in BTreeSet::of(topics.iter().filter(|topic| !Lease::includes(topic))) {
        report(format!("  topic {topic}"));
    }
    for (group, _) in groups {
        report(format!("  group {}", group.escape_debug()));
    }
    for id in transactions {
        report(format!("  transaction {}", id.escape_debug()));
    }
}

/// Restores a run's properties, aborts its transactions, and deletes its topics and groups.
async fn remove(
    endpoint: &ClusterEndpoint,
    (run, journal): (&str, Option<&mut Journal>),
    leftovers: &Leftovers,
    scope: CleanScope<'_>,
    report: Report<'_>,
) -> Result<(), ClusterError> {
    let mut last_broker = None;
    for ((broker, name), value) in journal
        .iter()
        .flat_map(|journal| journal.original_properties())
    {
        if last_broker.replace(broker) != Some(broker) {
            report(format!(
                "{run}: {} the properties of broker {broker}",
                scope.verb("restoring", "would restore")
            ));
        }
        report(format!(
            "  property {name}: {}",
            value.map_or_else(|| "unset".to_owned(), |value| format!("set to {value}"))
        ));
    }
    let topics = leftovers
        .topics
        .iter()
        .filter(|topic| !Lease::includes(topic))
        .count();
    let groups = leftovers.groups.len();
    let aborts = match leftovers.transactions.len() {
        0 => String::new(),
        count => format!(
            "{} {}, and ",
            scope.verb("aborting", "would abort"),
            counted(count, "transaction")
        ),
    };
    report(format!(
        "{run}: {aborts}{} {topics} topics and {groups} groups",
        scope.verb("deleting", "would delete")
    ));
    report_names(leftovers, report);
    for group in journal
        .iter()
        .flat_map(|journal| &journal.configured_groups)
    {
        report(format!(
            "  configuration of the group {}",
            group.escape_debug()
        ));
    }
    if scope.dry_run {
        return Ok(());
    }
    let report_wait = |wait| report(format!("{run}: waiting {wait}"));
    let restorer = Restorer::new(endpoint);
    let remains = match journal {
        Some(journal) => restorer.finish(journal, report_wait).await?,
        None => {
            let aborted = restorer.abort_transactions(run, None).await;
            aborted.and(restorer.delete(run, None, report_wait).await)?
        }
    };
    if remains == Remains::Topics {
        report(format!(
            "{run}: its topics stay, because the cluster does not delete topics; it holds no \
             lease now"
        ));
    }
    Ok(())
}

async fn undo_faults(
    endpoint: &ClusterEndpoint,
    journal: &mut Journal,
    scope: CleanScope<'_>,
    report: Report<'_>,
) -> Result<(), ClusterError> {
    for fault in &journal.faults {
        report(format!(
            "{}: {} the {} of node {}",
            journal.run,
            scope.verb("undoing", "would undo"),
            fault.action.name(),
            fault.node
        ));
    }
    if scope.dry_run {
        Ok(())
    } else {
        repair_nodes(endpoint, journal, BTreeMap::new()).await
    }
}

#[cfg(test)]
mod tests;
