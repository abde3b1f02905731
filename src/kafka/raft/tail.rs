//! The tail's task, which carries requests and responses between `machine` and the controllers. Every request has a timeout.
//!
//! It uses only the configured controller addresses, because the advertised ones are often unreachable from here.

#[cfg(test)]
pub(crate) mod fake;
#[cfg(test)]
mod tests;

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use kafka_protocol::messages::{FetchRequest, FetchSnapshotRequest};
use kafka_protocol::protocol::Request;
use tokio::task::JoinHandle;

use super::event::TailObserver;
use super::fetch::{
    FetchAnswer, FetchAsk, SnapshotAnswer, SnapshotAsk, WAIT, fetch_answer, fetch_request, snapshot_answer, snapshot_request,
};
use super::ledger::Skipped;
use super::machine::{Ask, Machine};
use super::search::{Heard, Search, Times};
use crate::clock::{Clock, Moment};
use crate::ids::HostPort;
use crate::kafka::admin::Admin;
use crate::kafka::net::rpc::Rpc;
use crate::kafka::net::security::Identity;
use crate::kafka::net::traffic::Traffic;

/// The timeout of a request, including connecting but excluding the time that the controller may hold it.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);
/// Older versions of Fetch cannot report log divergence.
const FETCH_VERSION_MIN: i16 = 12;

/// The settings of a metadata log tail.
#[derive(Clone, Debug)]
pub struct TailConfig {
    /// The addresses of the controller listeners.
    pub controllers: Vec<HostPort>,
    /// The client ID and security settings.
    pub client: Identity,
    /// Whether to report every record from the start of the log, instead of one image of the existing records.
    pub tells_history: bool,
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
    pub fn start(config: TailConfig, clock: Clock, traffic: Traffic, observer: Arc<dyn TailObserver>) -> Self {
        let skipped = Arc::default();
        let follower = Follower::new(config, clock, traffic, observer, Arc::clone(&skipped));
        Self { task: tokio::spawn(follower.run()), skipped }
    }

    /// The records skipped since the log was last read from its start or from a snapshot.
    #[must_use]
    pub fn skipped(&self) -> Skipped {
        self.skipped.lock().unwrap_or_else(PoisonError::into_inner).clone()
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

/// The state of the tail's task.
struct Follower {
    config: Arc<TailConfig>,
    machine: Machine,
    asker: Asker,
    clock: Clock,
    observer: Arc<dyn TailObserver>,
    skipped: Arc<Mutex<Skipped>>,
    admin: Arc<Admin>,
    /// A check for a newer leader that runs alongside the fetches.
    around: Option<Search>,
}

impl Follower {
    fn new(config: TailConfig, clock: Clock, traffic: Traffic, observer: Arc<dyn TailObserver>, skipped: Arc<Mutex<Skipped>>) -> Self {
        // Requests go only to explicit addresses, so there is no bootstrap list.
        let admin =
            Admin::new(Vec::new(), config.client.clone(), clock.clone()).with_call_timeout(ANSWER_WITHIN).with_traffic(traffic.clone());
        let machine = Machine::new(config.controllers.len(), config.tells_history, clock.now());
        let config = Arc::new(config);
        let asker = Asker { config: Arc::clone(&config), clock: clock.clone(), traffic, connection: None };
        Self { config, machine, asker, clock, observer, skipped, admin: Arc::new(admin), around: None }
    }

    async fn run(mut self) {
        if self.config.controllers.is_empty() {
            return self.machine.lost(self.clock.now(), "no controller address is known", &*self.observer);
        }
        loop {
            match self.machine.next(self.clock.now()) {
                Ask::Pause(until) => tokio::time::sleep_until(self.clock.instant_of(until)).await,
                Ask::Look => self.look().await,
                Ask::Fetch(address, ask) => self.fetch(address, &ask).await,
                Ask::Snapshot(address, ask) => match self.asker.fetch_snapshot(address, &ask).await {
                    Ok(answer) => self.machine.snapshot_fetched(self.clock.now(), &answer, &*self.observer),
                    Err(why) => self.give_up(&why),
                },
            }
        }
    }

    /// Queries all controllers until one claims leadership.
    async fn look(&mut self) {
        self.around = None;
        let mut search = Search::start(&self.config.controllers, Times::Again, &self.admin, &self.clock);
        while let Ask::Look = self.machine.next(self.clock.now()) {
            let Some(heard) = search.next().await else { return };
            hear(&mut self.machine, heard, &self.config, self.clock.now(), &*self.observer);
        }
    }

    async fn fetch(&mut self, address: usize, ask: &FetchAsk) {
        if self.machine.looks_around(self.clock.now()) {
            self.around = Some(Search::start(&self.config.controllers, Times::Once, &self.admin, &self.clock));
        }
        match self.fetch_or_switch(address, ask).await {
            Some(Ok(answer)) => self.machine.fetched(self.clock.now(), answer, &*self.observer),
            Some(Err(why)) => self.give_up(&why),
            None => {}
        }
        self.skipped.lock().unwrap_or_else(PoisonError::into_inner).clone_from(self.machine.skipped());
    }

    /// Returns the response, or `None` if the request was abandoned for a newer leader.
    async fn fetch_or_switch(&mut self, address: usize, ask: &FetchAsk) -> Option<Result<FetchAnswer, String>> {
        let Self { machine, config, asker, clock, observer, around, .. } = self;
        let fetching = asker.fetch(address, ask);
        tokio::pin!(fetching);
        loop {
            tokio::select! {
                answer = &mut fetching => return Some(answer),
                Some(heard) = next_of(around) => {
                    hear(machine, heard, config, clock.now(), &**observer);
                    if !machine.still_fetches(address, ask.leader_epoch) {
                        return None;
                    }
                }
            }
        }
    }

    fn give_up(&mut self, why: &str) {
        self.asker.connection = None;
        self.machine.lost(self.clock.now(), why, &*self.observer);
    }
}

/// The next response of a running search, if there is one.
async fn next_of(search: &mut Option<Search>) -> Option<Heard> {
    search.as_mut()?.next().await
}

fn hear(machine: &mut Machine, (place, answer): Heard, config: &TailConfig, now: Moment, observer: &dyn TailObserver) {
    match answer {
        Ok(quorum) => machine.told(now, place, quorum.leader, quorum.leader_epoch, observer),
        Err(error) => machine.heard(now, place, format!("{}: {error}", config.controllers[place]), observer),
    }
}

/// Sends requests to the active controller over one connection.
struct Asker {
    config: Arc<TailConfig>,
    clock: Clock,
    traffic: Traffic,
    /// The address index and its connection.
    connection: Option<(usize, Rpc)>,
}

impl Asker {
    async fn fetch(&mut self, address: usize, ask: &FetchAsk) -> Result<FetchAnswer, String> {
        let rpc = self.connected(address).await?;
        let version = version_of::<FetchRequest>(rpc, FETCH_VERSION_MIN)?;
        let answer =
            rpc.call_version(&fetch_request(ask, version), version, WAIT + ANSWER_WITHIN).await.map_err(|error| error.to_string())?;
        fetch_answer(answer).ok_or_else(|| "the Fetch response does not contain the metadata partition".to_owned())
    }

    async fn fetch_snapshot(&mut self, address: usize, ask: &SnapshotAsk) -> Result<SnapshotAnswer, String> {
        let rpc = self.connected(address).await?;
        let version = version_of::<FetchSnapshotRequest>(rpc, 0)?;
        let answer = rpc.call_version(&snapshot_request(ask), version, WAIT + ANSWER_WITHIN).await.map_err(|error| error.to_string())?;
        snapshot_answer(answer).ok_or_else(|| "the FetchSnapshot response does not contain the metadata partition".to_owned())
    }

    /// Returns the connection to a controller, connecting if necessary.
    async fn connected(&mut self, address: usize) -> Result<&mut Rpc, String> {
        let kept = self.connection.take().and_then(|(to, mut rpc)| (to == address && rpc.is_usable()).then_some((to, rpc)));
        let connection = match kept {
            Some(kept) => kept,
            None => {
                let to = &self.config.controllers[address];
                let connecting = Rpc::connect(to, &self.config.client, ANSWER_WITHIN, &self.clock, &self.traffic);
                (address, connecting.await.map_err(|error| error.to_string())?)
            }
        };
        Ok(&mut self.connection.insert(connection).1)
    }
}

/// The highest common version, if it is at least `minimum`.
fn version_of<R: Request>(rpc: &Rpc, least: i16) -> Result<i16, String> {
    let version = rpc.versions().highest_common::<R>().filter(|version| *version >= least);
    version.ok_or_else(|| {
        format!("the controller and this client have no common version of API key {} (version {least} or later is required)", R::KEY)
    })
}
