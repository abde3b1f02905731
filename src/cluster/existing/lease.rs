//! The lease that lets one run at a time change a cluster's brokers. It is on the cluster itself, so that it holds across machines.
//!
//! A run claims it with an empty topic, whose name has the run's prefix and its holder. The run holds the lease once a broker lists its
//! claim and no other. Brokers apply topic creations in one order, so the later of two claims always sees the earlier one.
//!
//! Nothing is shared between runs, so the lease needs no further ACL, and is deleted like the run's other topics.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use super::journal::Journal;
use super::ownership::{has_checksum, prefix_of, run_of};
use super::survey::{ALL_TOPICS_TIMEOUT, ClusterEndpoint, Survey};
use crate::cluster::ClusterError;
use crate::cluster::owner::{Liveness, Owner};
use crate::ids::TopicName;
use crate::kafka::admin::{Admin, AdminError, ClusterView, NewTopic, Placement};

/// A broker can list a topic for this long after its deletion.
const DELETION_TIME: Duration = Duration::from_secs(2);

/// For a broker to list the run's own claim, and for a simultaneous one to be withdrawn.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Of the user's and the host's name. The name of a topic has at most 249.
const NAME_CHARS_MAX: usize = 64;

#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
#[display("run {run} (user {user} on {host}, process {pid})")]
pub(crate) struct Lease {
    run: String,
    user: String,
    host: String,
    pid: u32,
}

/// The run ID keeps the name distinct from the plan's topics.
fn name_start(run: &str) -> String {
    format!("{}lease-{run}-", prefix_of(run))
}

impl Lease {
    pub(super) fn of_this_process(run: &str) -> Self {
        let Owner { pid, place, .. } = Owner::current();
        let user = std::env::var("USER").unwrap_or_else(|_| rustix::process::getuid().as_raw().to_string());
        let legal = |name: &str, is_kept: fn(&char) -> bool| {
            name.chars().take(NAME_CHARS_MAX).map(|one| Some(one).filter(is_kept).unwrap_or('-')).collect()
        };
        let host = legal(&place.host, |one| one.is_ascii_alphanumeric() || *one == '.');
        Self { run: run.to_owned(), user: legal(&user, char::is_ascii_alphanumeric), host, pid }
    }

    pub(super) fn of_topic(name: &TopicName) -> Option<Self> {
        let run = run_of(name.as_str())?;
        let (user, rest) = name.as_str().strip_prefix(&name_start(run))?.split_once('.')?;
        let (host, pid) = rest.rsplit_once('.')?;
        Some(Self { run: run.to_owned(), user: user.to_owned(), host: host.to_owned(), pid: pid.parse().ok()? })
    }

    pub(super) fn topic(&self) -> TopicName {
        format!("{}{}.{}.{}", name_start(&self.run), self.user, self.host, self.pid).as_str().into()
    }

    /// A mirrored copy of another cluster's lease is none.
    pub(super) fn all_in(view: &ClusterView) -> Vec<Self> {
        let claims = view.topics.iter().filter_map(|topic| Self::of_topic(&topic.name));
        claims.filter(|claim| has_checksum(&claim.run, view.cluster_id.as_deref().unwrap_or_default())).collect()
    }

    /// What to do about it, as the hint of an error.
    pub(super) fn hint(&self) -> String {
        format!(
            "{self} holds the lease on changing the brokers; wait until it has ended\n  if it was killed, run `chaos clean --bootstrap` as \
             that user on that host; elsewhere, check the brokers yourself and add --run {}",
            self.run
        )
    }
}

/// One run's access to the lease.
#[derive(Clone, Copy, Debug)]
pub(super) struct Claimant<'a> {
    pub(super) endpoint: &'a ClusterEndpoint,
    pub(super) survey: &'a Survey,
    pub(super) journals: &'a Path,
    pub(super) own: &'a Lease,
}

fn failed(doing: &'static str) -> impl Fn(AdminError) -> ClusterError {
    move |error| ClusterError::unusable(format!("cannot {doing} the topic that is the lease on changing the brokers: {error}"))
}

impl Claimant<'_> {
    fn admin(self) -> Admin {
        self.endpoint.admin(self.survey.listeners()).with_call_timeout(ALL_TOPICS_TIMEOUT).with_patience(CLAIM_TIMEOUT)
    }

    fn new_topic(self) -> NewTopic {
        // Topic policies often require a replication factor of three.
        let replicas = Vec::from_iter(self.survey.broker_ids().into_iter().take(3));
        let placement = match self.survey.has_absent_brokers() {
            true => Placement::Assigned(vec![replicas]),
            false => Placement::Counted { partitions: 1, replication_factor: replicas.len() as u16 },
        };
        NewTopic { name: self.own.topic(), placement, config: BTreeMap::new() }
    }

    /// The other runs' claims. One that was killed on this machine, and has left nothing to undo, no longer counts.
    fn rivals(self, mut claims: Vec<Lease>) -> Result<Vec<Lease>, ClusterError> {
        claims.retain(|claim| claim.run != self.own.run);
        if !claims.is_empty() {
            let journals = Journal::all(self.journals)?;
            let is_harmless = |journal: &&Journal| journal.liveness() == Liveness::Dead && !journal.has_changed_brokers();
            claims.retain(|claim| journals.iter().filter(is_harmless).all(|journal| journal.run != claim.run));
        }
        Ok(claims)
    }

    fn refusal(holder: &Lease) -> ClusterError {
        ClusterError::unusable(format!("only one command at a time may change a cluster's brokers\n  {}", holder.hint()))
    }

    /// Fails if another run holds the lease. It changes nothing.
    pub(super) async fn check_free(self) -> Result<(), ClusterError> {
        let (mut claims, deadline) = (self.survey.leases.clone(), self.endpoint.clock.now() + DELETION_TIME);
        while let Some(holder) = self.rivals(claims)?.first() {
            if self.endpoint.clock.now() >= deadline {
                return Err(Self::refusal(holder));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
            claims = Lease::all_in(&self.admin().metadata(None).await.map_err(failed("look for"))?);
        }
        Ok(())
    }

    /// For a dry run: whether the controller would create the topic.
    pub(super) async fn validate(self) -> Result<(), ClusterError> {
        self.admin().validate_topic(&self.new_topic()).await.map_err(failed("create"))
    }

    /// Of simultaneous claims, the one with the lowest run ID stays, and the others are withdrawn.
    pub(super) async fn take(self) -> Result<(), ClusterError> {
        let admin = self.admin();
        admin.create_topics(&[self.new_topic()]).await.map_err(failed("create"))?;
        let deadline = self.endpoint.clock.now() + CLAIM_TIMEOUT;
        let decided = async {
            loop {
                let claims = Lease::all_in(&admin.metadata(None).await.map_err(failed("look for"))?);
                let (is_listed, is_late) = (claims.contains(self.own), self.endpoint.clock.now() >= deadline);
                match self.rivals(claims)?.iter().min_by_key(|rival| &rival.run) {
                    None if is_listed => return Ok(()),
                    None if is_late => return Err(ClusterError::unusable(format!("no broker lists the new topic {}", self.own.topic()))),
                    Some(rival) if is_late || rival.run < self.own.run => return Err(Self::refusal(rival)),
                    _ => tokio::time::sleep(POLL_INTERVAL).await,
                }
            }
        };
        let outcome = decided.await;
        if outcome.is_err() {
            // If this fails, the teardown tries again and reports that.
            let _ = admin.delete_topic(&self.own.topic()).await;
        }
        outcome
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::existing::with_checksum;
    use crate::cluster::{RunId, fixtures};
    use crate::kafka::admin::fake::one_broker;

    fn lease(random: &str, cluster_id: &str) -> Lease {
        let run = with_checksum(&RunId::new(random).unwrap(), cluster_id).unwrap().to_string();
        Lease { run, user: "ann".to_owned(), host: "ci-1.example.org".to_owned(), pid: 77 }
    }

    /// Later releases must recognise the lease of this one.
    #[test]
    fn the_name_of_its_topic_has_the_holder() {
        let lease = lease("1a2b3c4d", "one");
        assert_eq!(lease.topic().as_str(), "chaos-1a2b3c4dnwvvsy-lease-1a2b3c4dnwvvsy-ann.ci-1.example.org.77");
        assert_eq!(Lease::of_topic(&lease.topic()).unwrap().to_string(), "run 1a2b3c4dnwvvsy (user ann on ci-1.example.org, process 77)");
        assert_eq!(Lease::of_topic(&"chaos-1a2b3c4dnwvvsy-lease-ann.host.77".into()), None);
        let own = Lease::of_this_process(&lease.run);
        assert_eq!(Lease::of_topic(&own.topic()), Some(own));
    }

    /// Runs in virtual time.
    #[tokio::test(start_paused = true)]
    async fn of_several_claims_exactly_one_gets_the_lease() {
        let ((state, broker), journals) = (one_broker().await, tempfile::tempdir().unwrap());
        let endpoint = fixtures::endpoint(vec![broker.host_port()]);
        let mirrored = lease("00000000", "other").topic().to_string();
        state.lock().unwrap().topics.insert(mirrored.clone(), vec![vec![1]]);
        let survey = endpoint.survey().await.unwrap();
        let claimant = |own| Claimant { endpoint: &endpoint, survey: &survey, journals: journals.path(), own };
        let [earlier, low, high, later] = ["11111111", "22222222", "33333333", "44444444"].map(|random| lease(random, "fake"));
        let (of_high, of_low) = tokio::join!(claimant(&high).take(), claimant(&low).take());
        assert!(of_high.is_ok() != of_low.is_ok());
        let holder = if of_low.is_ok() { &low } else { &high };
        for own in [&earlier, &later] {
            assert!(claimant(own).take().await.unwrap_err().to_string().contains(&holder.to_string()));
        }
        assert_eq!(Vec::from_iter(state.lock().unwrap().topics.keys().cloned()), [mirrored, holder.topic().to_string()]);
    }
}
