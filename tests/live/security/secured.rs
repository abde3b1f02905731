//! A secured one-node cluster, with helpers for runs and `chaos trace` on it.

use std::path::PathBuf;
use std::sync::Arc;

use chaos_cluster::{AccessParts, Cluster, DockerCluster};
use chaos_common::clock::Clock;
use chaos_common::ids::HostPort;
use kafka_chaos::run::{Permissions, RunOptions, Site, Stop, run_at};
use kafka_chaos::ui::{Screen, Style};
use serde_json::Value;

use crate::plans;
use crate::program::chaos;
use crate::results::Results;
use crate::support::{run_id, up_options};

pub(crate) struct SecuredCluster {
    pub(crate) cluster: Arc<DockerCluster>,
    folder: tempfile::TempDir,
    security: String,
    config: String,
}

/// A plan for one node with these security settings.
pub(crate) fn plan_text(security: &str, config: &str, recovery: &str) -> String {
    plans::light(&format!(
        r#"
name = "secured"
[cluster]
nodes = 1
config = {{ {config} }}
[cluster.security]
{security}
[[topic]]
name = "orders"
partitions = 2
replication = 1
[[producers]]
name = "steady"
count = 2
topics = ["orders"]
rate = "20/s"
config = {{ "metadata.max.age.ms" = 1000 }}
[audit]
within = "5s"
[phases]
warmup = "2s"
steady = "2s"
recovery = "{recovery}"
[[step]]
at = "0s"
add-partitions = {{ topic = "orders", to = 4 }}
"#
    ))
}

impl SecuredCluster {
    pub(crate) async fn up(test: &str, security: &str, config: &str) -> Self {
        let security = security.to_owned();
        let config = config.to_owned();
        let checked =
            chaos_plan::read("secured.toml", &plan_text(&security, &config, "1s")).unwrap();
        let cluster = DockerCluster::create(&checked.plan.cluster, &run_id(test), &up_options())
            .await
            .unwrap();
        Self {
            cluster: Arc::new(cluster),
            folder: tempfile::tempdir().unwrap(),
            security,
            config,
        }
    }

    /// Where the run with this recovery time writes its results.
    pub(crate) fn out(&self, recovery: &str) -> PathBuf {
        self.folder.path().join(format!("run-{recovery}"))
    }

    /// Runs the plan on this cluster, with a recovery phase of this length.
    pub(crate) async fn run(&self, recovery: &str, stop: &Stop) -> Results {
        let clock = Clock::real();
        let checked = chaos_plan::read(
            "secured.toml",
            &plan_text(&self.security, &self.config, recovery),
        )
        .unwrap();
        let out = self.out(recovery);
        let mut options = RunOptions::new(
            &checked,
            Site::default(),
            Permissions::default(),
            Some(out.clone()),
        );
        options.shared_cluster = Some(Arc::clone(&self.cluster) as _);
        let screen = Screen::new(Style::Lines, false, clock.clone());
        let ended = run_at(&options, &screen, &clock, stop).await.unwrap();
        drop(ended);
        Results::of(&out, None, String::new(), String::new())
    }

    pub(crate) fn broker(&self) -> HostPort {
        self.cluster.bootstrap().remove(0)
    }

    pub(crate) fn parts(&self) -> AccessParts {
        self.cluster.access().parts.unwrap()
    }

    /// Valid client properties, as Kafka's tools take with `--command-config`.
    pub(crate) fn client_properties(&self) -> String {
        let AccessParts {
            authority,
            certificate,
            credentials,
        } = self.parts();
        let mut lines = vec![format!(
            "security.protocol={}",
            self.cluster.access().clients.protocol()
        )];
        if let Some(authority) = authority {
            lines.extend([
                "ssl.truststore.type=PEM".to_owned(),
                format!(
                    "ssl.truststore.location={}",
                    self.write("ca.pem", &authority)
                ),
            ]);
        }
        if let Some(certificate) = certificate {
            let both = format!("{}{}", certificate.key.expose(), certificate.chain);
            lines.extend([
                "ssl.keystore.type=PEM".to_owned(),
                format!("ssl.keystore.location={}", self.write("client.pem", &both)),
            ]);
        }
        if let Some(credentials) = credentials {
            let user = &credentials.user;
            let password = credentials.password.expose();
            lines.push(format!("sasl.mechanism={}", credentials.mechanism.name()));
            lines.push(format!(
                "sasl.jaas.config=any.LoginModule required username=\"{user}\" \
                 password=\"{password}\";"
            ));
        }
        lines.join("\n") + "\n"
    }

    fn write(&self, name: &str, text: &str) -> String {
        let path: PathBuf = self.folder.path().join(name);
        std::fs::write(&path, text).unwrap();
        path.display().to_string()
    }

    /// The exit code and JSON output of `chaos trace` with these properties.
    pub(crate) fn trace(
        &self,
        properties: Option<&str>,
        with_controllers: bool,
    ) -> (Option<i32>, Value) {
        let broker = self.broker().to_string();
        let controllers: Vec<String> = self
            .cluster
            .nodes()
            .iter()
            .filter_map(|node| Some(node.controller_listener?.to_string()))
            .collect();
        let controllers = controllers.join(",");
        let mut arguments = vec!["trace", "--json", "--bootstrap", &broker];
        if with_controllers {
            arguments.extend(["--controller", &controllers]);
        }
        let path = properties.map(|text| self.write("client.properties", text));
        if let Some(path) = &path {
            arguments.extend(["--command-config", path]);
        }
        let output = chaos(&arguments).output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        let diagnosis = serde_json::from_str(&text).unwrap_or_else(|error| {
            panic!("{error}: {text}{}", String::from_utf8_lossy(&output.stderr))
        });
        (output.status.code(), diagnosis)
    }
}
