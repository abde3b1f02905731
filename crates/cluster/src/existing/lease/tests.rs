//! Tests of the lease against a fake broker, in virtual time.

use tempfile::TempDir;

use super::*;
use crate::existing::{ClusterEndpoint, Survey, with_checksum};
use crate::{RunId, fixtures};
use chaos_kafka::admin::fake::{FakeBroker, Shared, one_broker};

fn lease(random: &str, cluster_id: &str) -> Lease {
    let run = with_checksum(&RunId::new(random).unwrap(), cluster_id)
        .unwrap()
        .to_string();
    Lease {
        run,
        suffix: "-ann.ci-1.example.org.77".to_owned(),
    }
}

struct Cluster {
    state: Shared,
    _broker: FakeBroker,
    endpoint: ClusterEndpoint,
    survey: Survey,
    journals: TempDir,
}

impl Cluster {
    async fn start(is_deletion_disabled: bool) -> Self {
        let (state, broker) = one_broker().await;
        state.lock().unwrap().is_deletion_disabled = is_deletion_disabled;
        let endpoint = fixtures::endpoint(vec![broker.host_port()]);
        Self {
            survey: endpoint.survey().await.unwrap(),
            state,
            _broker: broker,
            endpoint,
            journals: tempfile::tempdir().unwrap(),
        }
    }

    async fn take(&self, random: &str) -> Result<Claim, String> {
        let run = &lease(random, "fake").run;
        let claimant = Claimant {
            endpoint: &self.endpoint,
            survey: &self.survey,
            journals: self.journals.path(),
            run,
        };
        let claim = claimant.choose(None).await.unwrap();
        claimant
            .take(&claim)
            .await
            .map(|()| claim)
            .map_err(|error| error.to_string())
    }

    async fn view(&self) -> ClusterView {
        self.endpoint
            .admin(self.survey.listeners())
            .metadata(None)
            .await
            .unwrap()
    }
}

/// Later releases must recognise the lease of this one, and this one that of release 1.2.0.
#[test]
fn the_names_of_its_topics_are_fixed() {
    let lease = lease("1a2b3c4d", "one");
    let roles = [
        (Role::Claim, "lease"),
        (Role::Release, "ended"),
        (Role::Ping(0), "ping0"),
        (Role::Pong(12), "pong12"),
    ];
    for (role, word) in roles {
        let name = lease.name(role);
        assert_eq!(
            name.as_str(),
            format!("chaos-1a2b3c4dnwvvsy-{word}-1a2b3c4dnwvvsy-ann.ci-1.example.org.77")
        );
        assert_eq!(Lease::parse(&name), Some((role, lease.clone())));
    }
    assert_eq!(
        lease.to_string(),
        "run 1a2b3c4dnwvvsy (user ann on ci-1.example.org, process 77)"
    );
    assert!(!Lease::includes(
        &"chaos-1a2b3c4dnwvvsy-lease-ann.host.77".into()
    ));
    for candidate in Lease::candidates(&lease.run, Some(&"chaos-1a2b3c4dnwvvsy-orders".into())) {
        assert_eq!(Lease::all_among(&[candidate.topic()]), [candidate]);
    }
}

#[tokio::test(start_paused = true)]
async fn of_several_claims_exactly_one_gets_the_lease() {
    for is_deletion_disabled in [false, true] {
        let cluster = Cluster::start(is_deletion_disabled).await;
        let mirrored = lease("00000000", "other").topic().to_string();
        cluster
            .state
            .lock()
            .unwrap()
            .topics
            .insert(mirrored, vec![vec![1]]);
        let (high, low) = tokio::join!(cluster.take("33333333"), cluster.take("22222222"));
        assert!(high.is_ok() != low.is_ok());
        let holder = low.or(high).unwrap().lease;
        for random in ["11111111", "44444444"] {
            assert!(
                cluster
                    .take(random)
                    .await
                    .unwrap_err()
                    .contains(&holder.to_string())
            );
        }
        let view = cluster.view().await;
        assert_eq!(Lease::all_in(&view), [holder]);
        // Each of the three withdrawn claims stays, with its release.
        assert_eq!(view.topics.len(), if is_deletion_disabled { 8 } else { 2 });
    }
}

#[tokio::test(start_paused = true)]
async fn a_holder_answers_every_ping_until_it_ends() {
    for is_deletion_disabled in [false, true] {
        let cluster = Cluster::start(is_deletion_disabled).await;
        let claim = cluster.take("11111111").await.unwrap();
        let admin = || cluster.endpoint.admin(cluster.survey.listeners());
        let holder = tokio::spawn(answer_pings(admin(), claim.clone()));
        let ping = async || {
            let signals = Signals {
                admin: &admin(),
                lease: &claim.lease,
                config: None,
            };
            signals
                .ping(&cluster.view().await, &cluster.endpoint.clock)
                .await
                .unwrap()
        };
        assert_eq!([ping().await, ping().await], [true, true]);
        holder.abort();
        assert_eq!([ping().await, ping().await], [false, false]);
    }
}
