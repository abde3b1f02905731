//! Resolves the container engine's address as the `docker` command does, and checks that clusters
//! can run there.

use std::io::ErrorKind;
use std::net::UdpSocket;
use std::path::{Path, PathBuf};

use serde_json::Value;
use sha2::{Digest, Sha256};

use super::ClusterError;
use chaos_common::digits::hex;

const DEFAULT_ADDRESS: &str = "unix:///var/run/docker.sock";

/// The engine's address in `DOCKER_HOST`'s form: that variable, or else the endpoint of the current
/// Docker context.
pub(super) fn current(variable: impl Fn(&str) -> Option<String>) -> Result<String, ClusterError> {
    let variable = |name| variable(name).filter(|value| !value.is_empty());
    if let Some(host) = variable("DOCKER_HOST") {
        return Ok(host);
    }
    let folder = variable("DOCKER_CONFIG")
        .map(PathBuf::from)
        .or_else(|| Some(Path::new(&variable("HOME")?).join(".docker")));
    let Some(folder) = folder else {
        return Ok(DEFAULT_ADDRESS.to_owned());
    };
    let context = match variable("DOCKER_CONTEXT") {
        Some(name) => Some(name),
        None => json_string_at(&folder.join("config.json"), "/currentContext")?,
    };
    let Some(context) = context.filter(|name| !name.is_empty() && name != "default") else {
        return Ok(DEFAULT_ADDRESS.to_owned());
    };
    let path = folder
        .join("contexts/meta")
        .join(hex(&Sha256::digest(&context)))
        .join("meta.json");
    json_string_at(&path, "/Endpoints/docker/Host")?.ok_or_else(|| ClusterError::Context {
        path,
        reason: format!("the context `{context}` does not exist or has no endpoint"),
    })
}

/// A string in one of Docker's JSON files. Like `docker`, this ignores a file that is missing,
/// empty or another user's, as after `sudo`.
fn json_string_at(path: &Path, pointer: &str) -> Result<Option<String>, ClusterError> {
    let invalid = |reason: String| ClusterError::Context {
        path: path.to_owned(),
        reason,
    };
    let bytes = match std::fs::read(path) {
        Err(error)
            if matches!(
                error.kind(),
                ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::PermissionDenied
            ) =>
        {
            return Ok(None);
        }
        read => read.map_err(|error| invalid(error.to_string()))?,
    };
    if bytes.trim_ascii().is_empty() {
        return Ok(None);
    }
    let json: Value = serde_json::from_slice(&bytes).map_err(|error| invalid(error.to_string()))?;
    Ok(json
        .pointer(pointer)
        .and_then(Value::as_str)
        .map(str::to_owned))
}

/// Rejects transports that the client does not support, before it tries to connect.
pub(super) fn check_transport(address: &str, verifies_tls: bool) -> Result<(), ClusterError> {
    let reason = match address.split_once("://") {
        Some(("ssh", _)) => "SSH is not supported",
        Some(("https", _)) => "TLS is not supported",
        Some(("tcp", _)) if verifies_tls => "TLS is not supported, and DOCKER_TLS_VERIFY is set",
        _ => return Ok(()),
    };
    Err(ClusterError::RemoteEngine {
        address: address.to_owned(),
        reason,
    })
}

/// Rejects an engine on another machine: nodes publish their ports on the engine's loopback
/// interface.
pub(super) async fn check_local(address: &str) -> Result<(), ClusterError> {
    let Some(("tcp" | "http", rest)) = address.split_once("://") else {
        return Ok(());
    };
    let authority = rest.split('/').next().unwrap_or(rest);
    let host = authority
        .rsplit_once(':')
        .filter(|(_, port)| port.parse::<u16>().is_ok())
        .map_or(authority, |(host, _)| host);
    // Only this machine's own addresses can be bound. Nothing is sent.
    let resolved = tokio::net::lookup_host((host.trim_matches(['[', ']']), 0)).await;
    if resolved.is_ok_and(|mut addresses| addresses.any(|address| UdpSocket::bind(address).is_ok()))
    {
        return Ok(());
    }
    Err(ClusterError::RemoteEngine {
        address: address.to_owned(),
        reason: "it is on another machine, where the brokers are unreachable",
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The directory in which `docker context create` stores the context `rootless`.
    const ROOTLESS: &str =
        "contexts/meta/12b961af5feb3e9d39f93b2cefb9a1a944f18d02cca0cac2f04f5a982240605f";

    fn home(config: &str) -> tempfile::TempDir {
        let home = tempfile::tempdir().unwrap();
        let context = home.path().join(".docker").join(ROOTLESS);
        std::fs::create_dir_all(&context).unwrap();
        std::fs::write(
            context.join("meta.json"),
            r#"{"Name":"rootless","Endpoints":{"docker":{"Host":"unix:///run/own.sock"}}}"#,
        )
        .unwrap();
        std::fs::write(home.path().join(".docker/config.json"), config).unwrap();
        home
    }

    fn address(config: &str, variables: &[(&str, &str)]) -> Result<String, String> {
        let home = home(config);
        let variables = [variables, &[("HOME", home.path().to_str().unwrap())]].concat();
        current(|name| {
            variables
                .iter()
                .find(|(key, _)| *key == name)
                .map(|(_, value)| (*value).to_owned())
        })
        .map_err(|e| e.to_string())
    }

    #[test]
    fn the_host_variable_wins_over_the_context() {
        let selected = r#"{"currentContext":"rootless"}"#;
        for (config, variables, expected) in [
            ("{}", &[][..], DEFAULT_ADDRESS),
            ("", &[], DEFAULT_ADDRESS),
            (selected, &[], "unix:///run/own.sock"),
            (selected, &[("DOCKER_HOST", "")], "unix:///run/own.sock"),
            (
                selected,
                &[
                    ("DOCKER_HOST", "unix:///x.sock"),
                    ("DOCKER_CONTEXT", "rootless"),
                ],
                "unix:///x.sock",
            ),
            (selected, &[("DOCKER_CONTEXT", "default")], DEFAULT_ADDRESS),
            (
                selected,
                &[("DOCKER_CONFIG", "/no/such/folder")],
                DEFAULT_ADDRESS,
            ),
            (
                "{}",
                &[("DOCKER_CONTEXT", "rootless")],
                "unix:///run/own.sock",
            ),
        ] {
            assert_eq!(
                address(config, variables).as_deref(),
                Ok(expected),
                "{config} {variables:?}"
            );
        }
    }

    #[test]
    fn an_unreadable_context_is_an_error_that_hides_registry_credentials() {
        assert!(
            address("{}", &[("DOCKER_CONTEXT", "gone")])
                .unwrap_err()
                .contains("the context `gone` does not exist")
        );
        let error = address(r#"{"auths":{"r":{"auth":"hunter2"}},"#, &[]).unwrap_err();
        assert!(
            error.contains("config.json") && error.contains("line 1") && !error.contains("hunter2"),
            "{error}"
        );
    }

    #[test]
    fn ssh_and_tls_are_rejected_by_name() {
        for (address, verifies_tls, expected) in [
            ("ssh://me@host", false, Some("SSH")),
            ("tcp://host:2376", true, Some("DOCKER_TLS_VERIFY")),
            ("tcp://host:2375", false, None),
            (DEFAULT_ADDRESS, true, None),
        ] {
            let error = check_transport(address, verifies_tls)
                .err()
                .map(|error| error.to_string());
            assert_eq!(
                error
                    .as_ref()
                    .map(|error| expected.is_some_and(|word| error.contains(word))),
                expected.map(|_| true),
                "{error:?}"
            );
        }
    }

    #[tokio::test]
    async fn only_an_engine_on_this_machine_can_run_clusters() {
        for (address, is_local) in [
            (DEFAULT_ADDRESS, true),
            ("tcp://127.0.0.1:2375", true),
            ("http://127.0.0.1/", true),
            ("tcp://203.0.113.7:2375", false),
        ] {
            assert_eq!(check_local(address).await.is_ok(), is_local, "{address}");
        }
    }
}
