//! Takes the lease.
//!
//! A run creates its claim, and holds the lease once a broker lists that claim and no other.
//! Brokers apply topic creations in one order, so the later of two claims always sees the earlier
//! one.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use super::{Lease, Signals};
use crate::ClusterError;
use crate::existing::journal::Journal;
use crate::existing::ownership::PREFIX_START;
use crate::existing::survey::{ALL_TOPICS_TIMEOUT, ClusterEndpoint, Survey};
use crate::owner::Liveness;
use chaos_kafka::admin::{Admin, AdminError, ErrorCode, NewTopic, Placement, rejects_placement};

/// A broker can list a topic for this long after its deletion.
const DELETION_TIME: Duration = Duration::from_secs(2);

/// For a broker to list the run's own claim, and for a simultaneous one to be withdrawn.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A run's lease, and a topic for it that the controller has agreed to create.
#[derive(Clone, Debug)]
pub(crate) struct Claim {
    pub(crate) lease: Lease,
    pub(crate) topic: NewTopic,
}

/// One run's access to the lease.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Claimant<'a> {
    pub(crate) endpoint: &'a ClusterEndpoint,
    pub(crate) survey: &'a Survey,
    pub(crate) journals: &'a Path,
    pub(crate) run: &'a str,
}

fn failed(doing: &str, error: &AdminError) -> ClusterError {
    let hint = match error.code() {
        Some(code) if code.is_authorization() => {
            format!(
                "\n  the lease needs Create, Describe and Delete on the topics with the prefix \
                 `{PREFIX_START}`"
            )
        }
        Some(code) if rejects_placement(code) => "\n  the lease can copy the plan's first \
                                                  [[topic]]; begin the plan with one that the \
                                                  cluster accepts"
            .to_owned(),
        _ => String::new(),
    };
    ClusterError::unusable(format!(
        "cannot {doing} the topic that is the lease on changing the brokers: {error}{hint}"
    ))
}

fn refusal(holder: &Lease) -> ClusterError {
    ClusterError::unusable(format!(
        "only one command at a time may change a cluster's brokers\n  {}",
        holder.hint()
    ))
}

impl Claimant<'_> {
    fn admin(self) -> Admin {
        self.endpoint
            .admin(self.survey.listeners())
            .with_call_timeout(ALL_TOPICS_TIMEOUT)
            .with_retry_timeout(CLAIM_TIMEOUT)
    }

    /// Placements and properties for the claim. A topic policy that accepts the `planned` topic
    /// accepts at least its exact copy.
    fn shapes(self, planned: Option<&NewTopic>) -> Vec<(Placement, BTreeMap<String, String>)> {
        let brokers = self.survey.broker_ids();
        let one_partition = |factor: u16| {
            if self.survey.has_absent_brokers() {
                Placement::Preferred(vec![brokers.iter().copied().take(factor.into()).collect()])
            } else {
                Placement::Counted {
                    partitions: 1,
                    replication_factor: factor,
                }
            }
        };
        // Topic policies often require a replication factor of three.
        let mut shapes = vec![(one_partition(brokers.len().min(3) as u16), BTreeMap::new())];
        match planned {
            Some(NewTopic {
                placement, config, ..
            }) => {
                shapes.push((one_partition(placement.counts().1), config.clone()));
                shapes.push((placement.clone(), config.clone()));
            }
            None => shapes.extend(
                (1..=brokers.len().min(5))
                    .rev()
                    .map(|factor| (one_partition(factor as u16), BTreeMap::new())),
            ),
        }
        shapes.dedup();
        shapes
    }

    /// The first claim that the controller would create. `planned` is one of the plan's topics. It
    /// changes nothing.
    pub(crate) async fn choose(self, planned: Option<&NewTopic>) -> Result<Claim, ClusterError> {
        let admin = self.admin();
        let mut rejection = None;
        for lease in Lease::candidates(self.run, planned.map(|topic| &topic.name)) {
            for (placement, config) in self.shapes(planned) {
                let topic = NewTopic {
                    name: lease.topic(),
                    placement,
                    config,
                };
                let Err(error) = admin.validate_topic(&topic).await else {
                    return Ok(Claim { lease, topic });
                };
                if !error.code().is_some_and(|code| {
                    rejects_placement(code) || code == ErrorCode::INVALID_TOPIC_EXCEPTION
                }) {
                    return Err(failed("create", &error));
                }
                // The last candidate is the most like the plan's topic, so its error says what to
                // change in the plan.
                rejection = Some(error);
            }
        }
        Err(failed(
            "create",
            &rejection.expect("there is always a candidate"),
        ))
    }

    /// The other runs' claims. One that was killed on this machine, and has left nothing to undo,
    /// no longer counts.
    fn rivals(self, mut claims: Vec<Lease>) -> Result<Vec<Lease>, ClusterError> {
        claims.retain(|claim| claim.run != self.run);
        if !claims.is_empty() {
            let journals = Journal::all(self.journals)?;
            let is_harmless = |journal: &&Journal| {
                journal.liveness() == Liveness::Dead && !journal.has_changed_brokers()
            };
            claims.retain(|claim| {
                journals
                    .iter()
                    .filter(is_harmless)
                    .all(|journal| journal.run != claim.run)
            });
        }
        Ok(claims)
    }

    async fn claims(admin: &Admin) -> Result<Vec<Lease>, ClusterError> {
        let view = admin
            .metadata(None)
            .await
            .map_err(|error| failed("look for", &error))?;
        Ok(Lease::all_in(&view))
    }

    /// Fails if another run holds the lease. It changes nothing.
    pub(crate) async fn check_free(self) -> Result<(), ClusterError> {
        let mut claims = self.survey.leases.clone();
        let deadline = self.endpoint.clock.now() + DELETION_TIME;
        while let Some(holder) = self.rivals(claims)?.first() {
            if self.endpoint.clock.now() >= deadline {
                return Err(refusal(holder));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
            claims = Self::claims(&self.admin()).await?;
        }
        Ok(())
    }

    /// Of simultaneous claims, the one with the lowest run ID stays, and the others are withdrawn.
    pub(crate) async fn take(self, claim: &Claim) -> Result<(), ClusterError> {
        let admin = self.admin();
        admin
            .create_topics(std::slice::from_ref(&claim.topic))
            .await
            .map_err(|error| failed("create", &error))?;
        let outcome = self.until_decided(&admin, &claim.lease).await;
        if outcome.is_err() {
            // If this fails, the teardown tries again and reports that.
            let _ = Signals::of_claim(&admin, claim).withdraw().await;
        }
        outcome
    }

    async fn until_decided(self, admin: &Admin, our_lease: &Lease) -> Result<(), ClusterError> {
        let deadline = self.endpoint.clock.now() + CLAIM_TIMEOUT;
        loop {
            let claims = Self::claims(admin).await?;
            let is_listed = claims.contains(our_lease);
            let is_late = self.endpoint.clock.now() >= deadline;
            match self.rivals(claims)?.iter().min_by_key(|rival| &rival.run) {
                None if is_listed => return Ok(()),
                None if is_late => {
                    return Err(ClusterError::unusable(format!(
                        "no broker lists the new topic {}",
                        our_lease.topic()
                    )));
                }
                Some(rival) if is_late || rival.run < our_lease.run => return Err(refusal(rival)),
                _ => tokio::time::sleep(POLL_INTERVAL).await,
            }
        }
    }
}
