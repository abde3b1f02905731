//! Workers as the pods of an Indexed Job. Kubernetes places them, and removes the Job after its
//! pods have exited.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use futures_util::future::{BoxFuture, try_join_all};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::manifests::{self, JobSettings, PORT, RULES, START_TIMEOUT};
use super::pod_status::{PodStatus, status_of, worker_of};
use super::protocol::{Connection, OpenError};
use super::{Connected, Platform, last_line};
use chaos_cluster::kubernetes::{Kube, name_of, text};
use chaos_cluster::runtime::Operation;
use chaos_cluster::{ClusterError, RunId};
use chaos_common::clock::Clock;
use chaos_common::ordering::CollectTree;
use chaos_kafka::net::security::ClientFiles;
use chaos_plan::Scenario;

/// The kubelet repeats a failed pull after 10, 20 and 40 s.
const PULL_TIMEOUT: Duration = Duration::from_secs(90);

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A running pod accepts a connection within this time.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(20);

/// The kubelet reports the exit of a container within a few seconds.
const EXIT_STATUS_TIMEOUT: Duration = Duration::from_secs(3);
const REMOVE_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(super) struct Job {
    settings: JobSettings,
    count: u32,
    run: String,
    manifest: Value,
    clock: Clock,
    /// Set before anything is created.
    kube: OnceLock<Kube>,
}

impl Job {
    pub(super) fn new(
        settings: JobSettings,
        count: u32,
        plan: &Scenario,
        run: &RunId,
        clock: &Clock,
    ) -> Self {
        let manifest = settings.job(count, plan, run.as_str());
        Self {
            settings,
            count,
            run: run.to_string(),
            manifest,
            clock: clock.clone(),
            kube: OnceLock::new(),
        }
    }

    async fn pods(&self, kube: &Kube) -> Result<Vec<Value>, ClusterError> {
        kube.list("pods", ("labelSelector", &manifests::selector(&self.run)))
            .await
    }

    async fn create(&self, credentials: &ClientFiles) -> Result<&Kube, ClusterError> {
        let kube = Kube::connect(&self.settings.target, &RULES).await?;
        let kube = self.kube.get_or_init(|| kube);
        self.create_objects(kube, &json!(credentials)).await?;
        Ok(kube)
    }

    async fn create_objects(&self, kube: &Kube, credentials: &Value) -> Result<(), ClusterError> {
        let job_uid = match kube.create("jobs", &self.manifest).await? {
            Some(job) => text(&job["metadata"]["uid"]).to_owned(),
            None => kube.uid_of("jobs", &manifests::name(&self.run)).await?,
        };
        let credentials = BASE64_STANDARD.encode(credentials.to_string());
        let secret = self.settings.secret(&self.run, &job_uid, &credentials);
        kube.create("secrets", &secret).await?;
        Ok(())
    }

    async fn connect_all(&self, kube: &Kube, connected: Connected<'_>) -> Result<(), ClusterError> {
        let began = self.clock.now();
        let mut waiting = (1..=self.count).collect_tree::<BTreeSet<u32>>();
        let mut pull_failed_after = BTreeMap::new();
        loop {
            let pods = self.pods(kube).await?;
            let elapsed = self.clock.now().since(began);
            let mut running = Vec::new();
            for (worker, pod) in pods.iter().filter_map(|pod| Some((worker_of(pod)?, pod))) {
                let failed = |why: String| {
                    ClusterError::unusable(format!("the worker pod {} {why}", name_of(pod)))
                };
                match status_of(pod) {
                    PodStatus::Running if waiting.remove(&worker) => {
                        running.push((worker, name_of(pod)));
                    }
                    PodStatus::Failed(why) if waiting.contains(&worker) => return Err(failed(why)),
                    PodStatus::PullFailed(why)
                        if elapsed
                            >= *pull_failed_after.entry(worker).or_insert(elapsed)
                                + PULL_TIMEOUT =>
                    {
                        return Err(failed(why));
                    }
                    PodStatus::Unschedulable(why) if elapsed >= self.settings.schedule_within => {
                        let hint = "check --worker-cpu, --worker-memory, --node-selector and \
                                    --toleration, or raise --schedule-within for an autoscaler";
                        return Err(failed(format!("cannot be scheduled: {why}\n  {hint}")));
                    }
                    _ => {}
                }
            }
            try_join_all(running.into_iter().map(async |(worker, pod)| {
                self.connect(kube, worker, pod)
                    .await
                    .map(|open| connected(worker, open))
            }))
            .await?;
            let Some(first) = waiting.first() else {
                return Ok(());
            };
            // The Job controller reports each failed attempt, and then tries again.
            if pods.len() < self.count as usize && elapsed >= self.settings.schedule_within {
                self.check_events(kube).await?;
            }
            if elapsed >= self.settings.schedule_within + START_TIMEOUT {
                let hint = format!("see `kubectl get events -n {}`", kube.namespace);
                return Err(ClusterError::unusable(format!(
                    "worker {first} has not started after {} s; {hint}",
                    elapsed.as_secs()
                )));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// A quota or an admission policy can reject the pods of a valid Job.
    async fn check_events(&self, kube: &Kube) -> Result<(), ClusterError> {
        let selector = format!(
            "involvedObject.name={},reason=FailedCreate",
            manifests::name(&self.run)
        );
        let Some(event) = kube
            .list("events", ("fieldSelector", &selector))
            .await?
            .pop()
        else {
            return Ok(());
        };
        Err(ClusterError::unusable(format!(
            "the worker Job cannot create its pods: {}",
            last_line(text(&event["message"]))
        )))
    }

    /// The process may not be listening yet.
    async fn connect(
        &self,
        kube: &Kube,
        worker: u32,
        pod: &str,
    ) -> Result<Connection, ClusterError> {
        let deadline = self.clock.now() + ACCEPT_TIMEOUT;
        let why = loop {
            let error = match kube.forward(pod, PORT).await {
                Ok(stream) => {
                    match Connection::open(format!("pod {pod}"), Box::new(stream)).await {
                        Ok(connection) => return Ok(connection),
                        Err(error @ OpenError::OtherVersion(_)) => break error.to_string(),
                        Err(error) => error.to_string(),
                    }
                }
                Err(error) => error.to_string(),
            };
            if let Some(why) = self.failure(kube, worker).await {
                break why;
            }
            if self.clock.now() >= deadline {
                break error;
            }
            sleep(POLL_INTERVAL / 2).await;
        };
        Err(ClusterError::unusable(format!(
            "cannot use the worker pod {pod}: {why}"
        )))
    }

    async fn failure(&self, kube: &Kube, worker: u32) -> Option<String> {
        match self
            .pods(kube)
            .await
            .ok()?
            .iter()
            .find(|pod| worker_of(pod) == Some(worker))
            .map(status_of)
        {
            Some(PodStatus::Failed(why)) => Some(format!("the pod {why}")),
            None => Some("the pod was deleted".to_owned()),
            Some(_) => None,
        }
    }
}

impl Platform for Job {
    fn start<'a>(
        &'a self,
        credentials: &'a ClientFiles,
        connected: Connected<'a>,
    ) -> Operation<'a, ()> {
        Box::pin(async move {
            self.connect_all(self.create(credentials).await?, connected)
                .await
        })
    }

    fn delivers_credentials(&self) -> bool {
        true
    }

    fn explain(&self, worker: u32) -> BoxFuture<'_, Option<String>> {
        let polls = async move {
            loop {
                if let Some(why) = self.failure(self.kube.get()?, worker).await {
                    return Some(why);
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        Box::pin(async {
            tokio::time::timeout(EXIT_STATUS_TIMEOUT, polls)
                .await
                .ok()?
        })
    }

    fn remove(&self) -> Operation<'_, ()> {
        Box::pin(async {
            let (Some(kube), name) = (self.kube.get(), manifests::name(&self.run)) else {
                return Ok(());
            };
            let deadline = self.clock.now() + REMOVE_TIMEOUT;
            let removal = async {
                kube.delete("jobs", &name, &json!({ "propagationPolicy": "Background" }))
                    .await?;
                while !self.pods(kube).await?.is_empty() {
                    if self.clock.now() >= deadline {
                        return Err(ClusterError::unusable(format!(
                            "worker pods remain after {} s",
                            REMOVE_TIMEOUT.as_secs()
                        )));
                    }
                    sleep(POLL_INTERVAL).await;
                }
                Ok(())
            };
            let hint = format!(
                "check with: kubectl get jobs,pods -n {} -l {}",
                kube.namespace,
                manifests::selector(&self.run)
            );
            removal
                .await
                .map_err(|error| ClusterError::unusable(format!("{error}\n  {hint}")))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_common::retry::mock::{MockServer, Reply};

    const NO_PODS: Reply = Reply::Http(200, r#"{"items":[]}"#);

    fn job(schedule_within: Duration) -> Job {
        Job {
            settings: JobSettings {
                schedule_within,
                ..JobSettings::default()
            },
            count: 1,
            run: "r1".to_owned(),
            manifest: json!({}),
            clock: Clock::manual(),
            kube: OnceLock::new(),
        }
    }

    #[tokio::test]
    async fn a_job_whose_response_was_lost_still_owns_its_secret() {
        let server = MockServer::start(&[
            Reply::Close,
            Reply::Http(409, r#"{"reason":"AlreadyExists"}"#),
            Reply::Http(200, r#"{"kind":"Status","details":{"uid":"u1"}}"#),
            Reply::Http(201, "{}"),
        ])
        .await;
        let kube = Kube::at(&server.url);
        job(Duration::ZERO)
            .create_objects(&kube, &json!({}))
            .await
            .unwrap();
        let requests = server.requests();
        assert!(requests[2].contains(r#""dryRun":["All"]"#), "{requests:?}");
        assert!(
            requests[3].contains("/secrets ") && requests[3].contains(r#""uid":"u1""#),
            "{requests:?}"
        );
    }

    #[tokio::test]
    async fn a_failed_create_counts_only_once_the_pods_are_overdue() {
        let event = Reply::Http(200, r#"{"items":[{"message":"exceeded quota"}]}"#);
        let server = MockServer::start(&[NO_PODS, event]).await;
        let kube = Kube::at(&server.url);
        let error = job(Duration::ZERO)
            .connect_all(&kube, &|_, _| {})
            .await
            .unwrap_err();
        assert!(
            error
                .to_string()
                .ends_with("cannot create its pods: exceeded quota"),
            "{error}"
        );

        // The rejection ends the wait, and names the request that followed the first.
        let server = MockServer::start(&[NO_PODS, Reply::Http(403, "")]).await;
        let kube = Kube::at(&server.url);
        let error = job(Duration::from_secs(10))
            .connect_all(&kube, &|_, _| {})
            .await
            .unwrap_err();
        assert!(error.to_string().starts_with("cannot list pods"), "{error}");
    }
}
