//! A Kubernetes API client for one namespace, used for worker Jobs and for brokers in pods.
//!
//! Objects are plain JSON. The generated types would add megabytes to the binary for the few fields
//! that are read.

pub mod brokers;
mod proxy;
mod request;

use std::ffi::OsString;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::time::Duration;

use futures_util::future::try_join_all;
use hyper::Method;
use kube_client::api::AttachParams;
use kube_client::client::UpgradeConnectionError;
use kube_client::config::{KubeConfigOptions, Kubeconfig, KubeconfigError};
use kube_client::{Api, Client, Config};
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};
use tokio::time::timeout;

use self::request::{BRIEF, PATIENT};
use super::ClusterError;
use super::error::root_cause;
use chaos_common::bounded::{self, Failure, Task};
use chaos_common::retry::{self, Attempt};

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(8);

/// `--kubeconfig`, `--context` and `--namespace`. Unset values are resolved as in `kubectl`.
#[derive(Clone, Debug, Default)]
pub struct KubeTarget {
    pub kubeconfig: Option<PathBuf>,
    pub context: Option<String>,
    pub namespace: Option<String>,
}

/// A rule of a Role: API group, resource and verbs.
pub type RbacRule = (&'static str, &'static str, &'static [&'static str]);

/// A WebSocket is authorised as `get`, and since Kubernetes 1.35 also as `create`.
pub const STREAM_VERBS: &[&str] = &["create", "get"];

pub fn role(name: &str, namespace: Option<&str>, rules: &[RbacRule]) -> Value {
    let rules: Vec<Value> = rules
        .iter()
        .map(|(group, resource, verbs)| {
            json!(
                { "apiGroups": [group], "resources": [resource], "verbs": verbs }
            )
        })
        .collect();
    json!(
        {
            "apiVersion": "rbac.authorization.k8s.io/v1",
            "kind": "Role",
            "metadata": metadata(name, namespace),
            "rules": rules
        }
    )
}

pub fn metadata(name: &str, namespace: Option<&str>) -> Value {
    namespace.map_or_else(
        || json!({ "name": name }),
        |namespace| json!({ "name": name, "namespace": namespace }),
    )
}

/// The value as a string, or an empty string.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The value as a list, or an empty list.
pub fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

pub fn name_of(pod: &Value) -> &str {
    text(&pod["metadata"]["name"])
}

pub fn is_deleted(pod: &Value) -> bool {
    !pod["metadata"]["deletionTimestamp"].is_null()
}

#[derive(Clone, derive_more::Debug)]
#[debug("Kube({namespace})")]
pub struct Kube {
    client: Client,
    /// The API server's URL for messages, including the proxy if there is one.
    server: String,
    /// `None`: the service account of a pod.
    context: Option<String>,
    pub namespace: String,
}

/// Hides the parsers' messages, which can quote a token or a key.
fn unusable_config(error: &KubeconfigError) -> ClusterError {
    let why = match error {
        KubeconfigError::Parse(_) | KubeconfigError::InvalidStructure(_) => {
            "it is not a valid kubeconfig file".to_owned()
        }
        other => other.to_string(),
    };
    ClusterError::misuse(format!(
        "cannot use the kubeconfig: {why}; check --kubeconfig, KUBECONFIG and --context"
    ))
}

/// The files of the kubeconfig. `variable` is the value of `KUBECONFIG`.
fn kubeconfig_paths(target: &KubeTarget, variable: Option<OsString>) -> Vec<PathBuf> {
    match (
        &target.kubeconfig,
        variable.filter(|paths| !paths.is_empty()),
    ) {
        (Some(path), _) => vec![path.clone()],
        (None, Some(paths)) => std::env::split_paths(&paths).collect(),
        (None, None) => Vec::from_iter(std::env::home_dir().map(|home| home.join(".kube/config"))),
    }
}

/// Merges the files. Like `kubectl`, it skips those that do not exist, unless none does.
fn read_kubeconfigs(paths: &[PathBuf]) -> Result<Kubeconfig, KubeconfigError> {
    let mut merged: Option<Kubeconfig> = None;
    let mut missing = KubeconfigError::FindPath;
    for path in paths {
        match Kubeconfig::read_from(path) {
            Ok(file) => merged = Some(merged.unwrap_or_default().merge(file)?),
            Err(KubeconfigError::ReadConfig(error, path))
                if error.kind() == ErrorKind::NotFound =>
            {
                missing = KubeconfigError::ReadConfig(error, path);
            }
            Err(error) => return Err(error),
        }
    }
    merged.ok_or(missing)
}

/// Parses the files within limits first. A pipe can be read only once, so it is left out.
fn try_kubeconfigs(paths: &[PathBuf]) -> Result<(), ClusterError> {
    for path in paths.iter().filter(|path| path.is_file()) {
        if let Some(why) = bounded::try_first(&Task::Kubeconfig(
            path.as_os_str().as_encoded_bytes().to_vec(),
        ))
        .err()
        .and_then(Failure::exceeded)
        {
            return Err(ClusterError::misuse(format!(
                "cannot use the kubeconfig {}: {why}",
                path.display()
            )));
        }
    }
    Ok(())
}

pub fn parse_kubeconfig(path: &std::path::Path) -> Result<(), String> {
    Kubeconfig::read_from(path)
        .map(drop)
        .map_err(|error| unusable_config(&error).to_string())
}

fn describe(error: &kube_client::Error) -> String {
    match error {
        kube_client::Error::Api(status) => status.message.clone(),
        // The output of a credential plugin can hold a token.
        kube_client::Error::Auth(_) => "the kubeconfig's credentials cannot be obtained; check \
                                        them with `kubectl auth whoami`"
            .to_owned(),
        other => root_cause(other),
    }
}

impl Kube {
    /// Connects and checks `rules`. The error lists every missing permission.
    pub async fn connect(target: &KubeTarget, rules: &[RbacRule]) -> Result<Self, ClusterError> {
        let paths = kubeconfig_paths(target, std::env::var_os("KUBECONFIG"));
        try_kubeconfigs(&paths)?;
        let (mut config, context) = Self::config(target, &paths)
            .await
            .map_err(|error| unusable_config(&error))?;
        // A stream may be idle for longer than any request.
        config.connect_timeout = Some(CONNECT_TIMEOUT);
        config.read_timeout = None;
        let proxy = config.proxy_url.as_ref().map_or_else(String::new, |url| {
            format!(" through the proxy {}", proxy::shown(url))
        });
        let server = format!("{}{proxy}", config.cluster_url);
        let namespace = target
            .namespace
            .clone()
            .unwrap_or_else(|| config.default_namespace.clone());
        let client = Client::try_from(config).map_err(|error| {
            ClusterError::misuse(format!("cannot use the kubeconfig: {}", describe(&error)))
        })?;
        let kube = Self {
            client,
            server,
            context,
            namespace,
        };
        let wanted = rules.iter().flat_map(|(group, resource, verbs)| {
            verbs.iter().map(move |verb| (*group, *resource, *verb))
        });
        let missing: Vec<String> =
            try_join_all(wanted.map(|wanted| kube.missing_permission(wanted)))
                .await?
                .into_iter()
                .flatten()
                .collect();
        if missing.is_empty() {
            return Ok(kube);
        }
        let namespace = &kube.namespace;
        let missing = missing.join(", ");
        let hint = "`chaos run --dry-run` prints the Role that is needed";
        Err(ClusterError::unusable(format!(
            "missing RBAC permissions in the namespace `{namespace}`: {missing}\n  {hint}"
        )))
    }

    /// Describes the namespace and cluster, worded to follow "in the".
    fn context(&self) -> String {
        let cluster = self.context.as_ref().map_or_else(
            || "this pod's cluster".to_owned(),
            |name| format!("the Kubernetes context `{name}`"),
        );
        format!(
            "namespace `{}` of {cluster}, at {}",
            self.namespace, self.server
        )
    }

    async fn config(
        KubeTarget {
            kubeconfig,
            context,
            ..
        }: &KubeTarget,
        paths: &[PathBuf],
    ) -> Result<(Config, Option<String>), KubeconfigError> {
        let is_default = kubeconfig.is_none()
            && context.is_none()
            && std::env::var_os("KUBECONFIG").is_none_or(|paths| paths.is_empty());
        let file = match read_kubeconfigs(paths) {
            Err(error @ (KubeconfigError::ReadConfig(..) | KubeconfigError::FindPath))
                if is_default =>
            {
                return Config::incluster()
                    .map(|config| (config, None))
                    .map_err(|_| error);
            }
            read => read?,
        };
        let name = context.clone().or_else(|| file.current_context.clone());
        let has_own_proxy = proxy::is_configured(&file, name.as_deref());
        let mut config = Config::from_custom_kubeconfig(
            file,
            &KubeConfigOptions {
                context: context.clone(),
                ..Default::default()
            },
        )
        .await?;
        if !has_own_proxy && proxy::is_exempt(&config.cluster_url, &proxy::no_proxy()) {
            config.proxy_url = None;
        }
        Ok((config, name))
    }

    async fn missing_permission(
        &self,
        (group, resource, verb): (&str, &str, &str),
    ) -> Result<Option<String>, ClusterError> {
        let (name, subresource) = resource.split_once('/').unwrap_or((resource, ""));
        let attributes = json!(
            {
                "namespace": self.namespace,
                "group": group,
                "resource": name,
                "subresource": subresource,
                "verb": verb
            }
        );
        let review = json!({ "spec": { "resourceAttributes": attributes } });
        let path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews";
        let response = self
            .send(
                Method::POST,
                path,
                Some(&review),
                "check permissions",
                BRIEF,
            )
            .await?;
        Ok((response["status"]["allowed"] != true).then(|| format!("{verb} {resource}")))
    }

    /// A client of a mock server.
    #[cfg(any(test, feature = "fixtures"))]
    #[allow(clippy::unwrap_used, reason = "a test may panic")]
    pub fn at(url: &str) -> Self {
        Self {
            client: Client::try_from(Config::new(url.parse().unwrap())).unwrap(),
            server: url.to_owned(),
            context: None,
            namespace: "load".to_owned(),
        }
    }

    fn path(&self, resource: &str) -> String {
        format!(
            "/{}/namespaces/{}/{resource}",
            if resource == "jobs" {
                "apis/batch/v1"
            } else {
                "api/v1"
            },
            self.namespace
        )
    }

    /// The object must have a name, so that a repeated request cannot create a second one. `None`:
    /// it was created, but that response was lost.
    pub async fn create(
        &self,
        resource: &str,
        object: &Value,
    ) -> Result<Option<Value>, ClusterError> {
        let path = self.path(resource);
        let doing = format!("create {resource}");
        let created = self
            .send(Method::POST, &path, Some(object), &doing, PATIENT)
            .await?;
        Ok(Some(created).filter(Value::is_object))
    }

    /// Finds an object's UID by a dry run of its deletion, because the workers' Role may delete a
    /// Job, but not get it.
    pub async fn uid_of(&self, resource: &str, name: &str) -> Result<String, ClusterError> {
        let path = format!("{}/{name}", self.path(resource));
        let doing = format!("identify {resource}/{name}");
        let options = json!({ "dryRun": ["All"], "propagationPolicy": "Background" });
        let response = self
            .send(Method::DELETE, &path, Some(&options), &doing, PATIENT)
            .await?;
        // The response is a Status, or the object if it has finalizers.
        let uid = response["details"]["uid"]
            .as_str()
            .or(response["metadata"]["uid"].as_str());
        uid.map(str::to_owned)
            .ok_or_else(|| self.failed(&doing, "it no longer exists"))
    }

    async fn get(&self, resource: &str, name: &str) -> Result<Value, ClusterError> {
        let path = format!("{}/{name}", self.path(resource));
        let doing = format!("get {resource}/{name}");
        self.send(Method::GET, &path, None, &doing, PATIENT).await
    }

    /// `selector` is a query parameter with its value.
    pub async fn list(
        &self,
        resource: &str,
        selector: (&str, &str),
    ) -> Result<Vec<Value>, ClusterError> {
        let query = form_urlencoded::Serializer::new(String::new())
            .append_pair(selector.0, selector.1)
            .finish();
        let list = self
            .send(
                Method::GET,
                &format!("{}?{query}", self.path(resource)),
                None,
                &format!("list {resource}"),
                PATIENT,
            )
            .await?;
        Ok(items(&list["items"]).to_vec())
    }

    /// `options` are `DeleteOptions`.
    pub async fn delete(
        &self,
        resource: &str,
        name: &str,
        options: &Value,
    ) -> Result<(), ClusterError> {
        let path = format!("{}/{name}", self.path(resource));
        self.send(
            Method::DELETE,
            &path,
            Some(options),
            &format!("delete {resource}/{name}"),
            PATIENT,
        )
        .await
        .map(drop)
    }

    fn pods(&self) -> Api<k8s_openapi::api::core::v1::Pod> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    /// A connection to a port on the pod's loopback interface.
    pub async fn forward(
        &self,
        pod: &str,
        port: u16,
    ) -> Result<impl AsyncRead + AsyncWrite + Send + Unpin + use<>, ClusterError> {
        // The caller repeats this until the worker listens.
        let opened = timeout(BRIEF.timeout, self.pods().portforward(pod, &[port])).await;
        let doing = format!("connect to the pod {pod}");
        let mut forwarder = self.finished(&doing, BRIEF, opened.ok())?;
        forwarder.take_stream(port).ok_or_else(|| {
            ClusterError::unusable(format!("the pod {pod} has no stream for port {port}"))
        })
    }

    /// The standard output of a shell script, which may be incomplete. It is empty if the container
    /// has no shell.
    async fn shell(
        &self,
        pod: &str,
        container: &str,
        script: &str,
    ) -> Result<String, ClusterError> {
        let pods = &self.pods();
        let parameters = &AttachParams::default().container(container).stderr(false);
        let started = retry::run(BRIEF, || async move {
            let started = pods.exec(pod, ["sh", "-c", script], parameters).await;
            // Only a rejection proves that the script has not run. It may kill a broker.
            let is_transient = matches!(
                &started,
                Err(kube_client::Error::UpgradeConnection(
                    UpgradeConnectionError::ProtocolSwitch(status)
                )) if retry::is_transient_status(*status)
            );
            Attempt::new(started, is_transient)
        })
        .await;
        let doing = format!("run a command in the pod {pod}");
        let mut process = self.finished(&doing, BRIEF, started)?;
        let mut output = Vec::new();
        if let Some(stdout) = process.stdout() {
            let _ = timeout(
                RESPONSE_TIMEOUT,
                stdout.take(1 << 16).read_to_end(&mut output),
            )
            .await;
        }
        Ok(String::from_utf8_lossy(&output).into_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_file_in_kubeconfig_is_skipped_unless_all_are_missing() {
        let folder = tempfile::tempdir().unwrap();
        for name in ["first", "second"] {
            std::fs::write(folder.path().join(name), format!("current-context: {name}")).unwrap();
        }
        let context = |names: &[&str]| {
            let paths = names.iter().map(|name| folder.path().join(name));
            let paths = kubeconfig_paths(&KubeTarget::default(), std::env::join_paths(paths).ok());
            read_kubeconfigs(&paths).map(|file| file.current_context.unwrap())
        };
        assert_eq!(context(&["gone", "first", "second"]).unwrap(), "first");
        assert!(context(&["gone"]).unwrap_err().to_string().contains("gone"));
    }
}
