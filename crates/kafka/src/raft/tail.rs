//! The tail's task, which carries requests and responses between `machine` and the controllers.
//! Every request has a timeout.
//!
//! It uses only the configured controller addresses, because the advertised ones are often
//! unreachable from here.

#[cfg(any(test, feature = "fixtures"))]
pub mod fake;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::messages::{FetchRequest, FetchSnapshotRequest};
use kafka_protocol::protocol::Request;
use parking_lot::Mutex;
use tokio::task::JoinHandle;

use super::event::TailObserver;
use super::fetch::{
    FetchParams, FetchResult, SnapshotChunk, SnapshotParams, WAIT, fetch_request, fetch_result,
    snapshot_chunk, snapshot_request,
};
use super::local_log::Skipped;
use super::machine::{TailAction, TailMachine};
use super::search::{LeaderSearch, QuorumResult, Repeat};
use crate::admin::Admin;
use crate::net::rpc::Rpc;
use crate::net::security::Identity;
use crate::net::traffic::Traffic;
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::HostPort;

/// The timeout of a request, including connecting but excluding the time that the controller may
/// hold it.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// Older versions of Fetch cannot report log divergence.
const FETCH_VERSION_MIN: i16 = 12;

/// The settings of a metadata log tail.
#[derive(Clone, Debug)]
pub struct TailConfig {
    /// The addresses of the controller listeners.
    pub controllers: Vec<HostPort>,
    /// The client ID and security settings.
    pub client: Identity,
    /// Whether to report every record from the start of the log, instead of one image of the
    /// existing records.
    pub reports_history: bool,
}

/// A running tail. Dropping it stops it.
#[derive(Debug)]
pub struct Tail {
    task: JoinHandle<()>,
    skipped: Arc<Mutex<Skipped>>,
}

impl Tail {
    /// Starts following the log. Its requests are counted in `traffic`.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    #[must_use]
    pub fn start(
        config: TailConfig,
        clock: Clock,
        traffic: Traffic,
        observer: Arc<dyn TailObserver>,
    ) -> Self {
        let skipped = Arc::default();
        let tail_task = TailTask::new(config, clock, traffic, observer, Arc::clone(&skipped));
        Self {
            task: tokio::spawn(tail_task.run()),
            skipped,
        }
    }

    /// The records skipped since the log was last read from its start or from a snapshot.
    #[must_use]
    pub fn skipped(&self) -> Skipped {
        self.skipped.lock().clone()
    }

    /// Stops the tail. No events are reported after this returns.
    pub async fn stop(mut self) {
        self.task.abort();
        let _ = (&mut self.task).await;
    }
}

impl Drop for Tail {
    fn drop(&mut self) {
        self.task.abort();
    }
}

struct TailTask {
    config: Arc<TailConfig>,
    machine: TailMachine,
    fetcher: Fetcher,
    clock: Clock,
    observer: Arc<dyn TailObserver>,
    skipped: Arc<Mutex<Skipped>>,
    admin: Arc<Admin>,
    /// A check for a newer leader that runs alongside the fetches.
    leader_check: Option<LeaderSearch>,
}

impl TailTask {
    fn new(
        config: TailConfig,
        clock: Clock,
        traffic: Traffic,
        observer: Arc<dyn TailObserver>,
        skipped: Arc<Mutex<Skipped>>,
    ) -> Self {
        // Requests go only to explicit addresses, so there is no bootstrap list.
        let admin = Admin::new(Vec::new(), config.client.clone(), clock.clone())
            .with_call_timeout(REQUEST_TIMEOUT)
            .with_traffic(traffic.clone());
        let machine = TailMachine::new(
            config.controllers.len(),
            config.reports_history,
            clock.now(),
        );
        let config = Arc::new(config);
        let fetcher = Fetcher {
            config: Arc::clone(&config),
            clock: clock.clone(),
            traffic,
            connection: None,
        };
        Self {
            config,
            machine,
            fetcher,
            clock,
            observer,
            skipped,
            admin: Arc::new(admin),
            leader_check: None,
        }
    }

    async fn run(mut self) {
        if self.config.controllers.is_empty() {
            return self.machine.on_leader_lost(
                self.clock.now(),
                "no controller address is known",
                &*self.observer,
            );
        }
        loop {
            match self.machine.next(self.clock.now()) {
                TailAction::Pause(until) => {
                    tokio::time::sleep_until(self.clock.instant_of(until)).await;
                }
                TailAction::FindLeader => self.find_leader().await,
                TailAction::Fetch(address, params) => self.fetch(address, &params).await,
                TailAction::Snapshot(address, params) => {
                    match self.fetcher.fetch_snapshot(address, &params).await {
                        Ok(response) => self.machine.on_snapshot_chunk(
                            self.clock.now(),
                            &response,
                            &*self.observer,
                        ),
                        Err(why) => self.drop_leader(&why),
                    }
                }
            }
        }
    }

    async fn find_leader(&mut self) {
        self.leader_check = None;
        let mut search = LeaderSearch::start(
            &self.config.controllers,
            Repeat::UntilDropped,
            &self.admin,
            &self.clock,
        );
        while let TailAction::FindLeader = self.machine.next(self.clock.now()) {
            let Some(result) = search.next().await else {
                return;
            };
            on_quorum_result(
                &mut self.machine,
                result,
                &self.config,
                self.clock.now(),
                &*self.observer,
            );
        }
    }

    async fn fetch(&mut self, address: usize, params: &FetchParams) {
        if self.machine.take_leader_check(self.clock.now()) {
            self.leader_check = Some(LeaderSearch::start(
                &self.config.controllers,
                Repeat::Once,
                &self.admin,
                &self.clock,
            ));
        }
        match self.fetch_or_switch(address, params).await {
            Some(Ok(response)) => {
                self.machine
                    .on_fetch(self.clock.now(), response, &*self.observer);
            }
            Some(Err(why)) => self.drop_leader(&why),
            None => {}
        }
        self.skipped.lock().clone_from(self.machine.skipped());
    }

    /// Returns the response, or `None` if the request was abandoned for a newer leader.
    async fn fetch_or_switch(
        &mut self,
        address: usize,
        params: &FetchParams,
    ) -> Option<Result<FetchResult, String>> {
        let Self {
            machine,
            config,
            fetcher,
            clock,
            observer,
            leader_check,
            ..
        } = self;
        let fetching = fetcher.fetch(address, params);
        tokio::pin!(fetching);
        loop {
            tokio::select! {
                response = &mut fetching => return Some(response),
                Some(result) = next_of(leader_check) => {
                    on_quorum_result(machine, result, config, clock.now(), &**observer);
                    if !machine.still_fetches(address, params.leader_epoch) {
                        return None;
                    }
                }
            }
        }
    }

    fn drop_leader(&mut self, why: &str) {
        self.fetcher.connection = None;
        self.machine
            .on_leader_lost(self.clock.now(), why, &*self.observer);
    }
}

async fn next_of(search: &mut Option<LeaderSearch>) -> Option<QuorumResult> {
    search.as_mut()?.next().await
}

fn on_quorum_result(
    machine: &mut TailMachine,
    (index, response): QuorumResult,
    config: &TailConfig,
    now: Moment,
    observer: &dyn TailObserver,
) {
    match response {
        Ok(quorum) => {
            machine.on_leader_claim(now, index, quorum.leader, quorum.leader_epoch, observer);
        }
        Err(error) => machine.on_not_leader(
            now,
            index,
            format!("{}: {error}", config.controllers[index]),
            observer,
        ),
    }
}

/// Sends requests to the active controller over one connection.
struct Fetcher {
    config: Arc<TailConfig>,
    clock: Clock,
    traffic: Traffic,
    /// The address index and its connection.
    connection: Option<(usize, Rpc)>,
}

impl Fetcher {
    async fn fetch(&mut self, address: usize, params: &FetchParams) -> Result<FetchResult, String> {
        let rpc = self.connected(address).await?;
        let version = version_of::<FetchRequest>(rpc, FETCH_VERSION_MIN)?;
        let response = rpc
            .call_version(
                &fetch_request(params, version),
                version,
                WAIT + REQUEST_TIMEOUT,
            )
            .await
            .map_err(|error| error.to_string())?;
        fetch_result(response)
            .ok_or_else(|| "the Fetch response does not contain the metadata partition".to_owned())
    }

    async fn fetch_snapshot(
        &mut self,
        address: usize,
        params: &SnapshotParams,
    ) -> Result<SnapshotChunk, String> {
        let rpc = self.connected(address).await?;
        let version = version_of::<FetchSnapshotRequest>(rpc, 0)?;
        let response = rpc
            .call_version(&snapshot_request(params), version, WAIT + REQUEST_TIMEOUT)
            .await
            .map_err(|error| error.to_string())?;
        snapshot_chunk(response).ok_or_else(|| {
            "the FetchSnapshot response does not contain the metadata partition".to_owned()
        })
    }

    /// Returns the connection to a controller, connecting if necessary.
    async fn connected(&mut self, address: usize) -> Result<&mut Rpc, String> {
        let kept = self
            .connection
            .take()
            .and_then(|(to, mut rpc)| (to == address && rpc.is_usable()).then_some((to, rpc)));
        let connection = match kept {
            Some(kept) => kept,
            None => {
                let to = &self.config.controllers[address];
                let connecting = Rpc::connect(
                    to,
                    &self.config.client,
                    REQUEST_TIMEOUT,
                    &self.clock,
                    &self.traffic,
                );
                (
                    address,
                    connecting.await.map_err(|error| error.to_string())?,
                )
            }
        };
        Ok(&mut self.connection.insert(connection).1)
    }
}

/// The highest common version, if it is at least `minimum`.
fn version_of<R: Request>(rpc: &Rpc, minimum: i16) -> Result<i16, String> {
    let version = rpc
        .versions()
        .highest_common::<R>()
        .filter(|version| *version >= minimum);
    version.ok_or_else(|| {
        format!(
            "the controller and this client have no common version of API key {} (version \
             {minimum} or later is required)",
            R::KEY
        )
    })
}
