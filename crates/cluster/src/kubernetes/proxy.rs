//! Whether the API server is reached through a proxy. The client library reads `HTTPS_PROXY` but,
//! unlike `kubectl`, not `NO_PROXY`.

use std::net::IpAddr;

use hyper::Uri;
use hyper_util::client::proxy::matcher::Matcher;
use kube_client::config::Kubeconfig;

pub(super) fn no_proxy() -> String {
    ["NO_PROXY", "no_proxy"]
        .into_iter()
        .filter_map(|name| std::env::var(name).ok())
        .find(|list| !list.is_empty())
        .unwrap_or_default()
}

/// Whether the context's cluster has a `proxy-url`, which overrides the environment.
pub(super) fn is_configured(file: &Kubeconfig, context: Option<&str>) -> bool {
    let context = file
        .contexts
        .iter()
        .find(|named| Some(named.name.as_str()) == context)
        .and_then(|named| named.context.as_ref());
    let cluster = file
        .clusters
        .iter()
        .find(|named| context.is_some_and(|context| context.cluster == named.name));
    cluster
        .and_then(|named| named.cluster.as_ref()?.proxy_url.as_ref())
        .is_some_and(|url| !url.is_empty())
}

/// A server on the loopback interface is always exempt.
pub(super) fn is_exempt(server: &Uri, no_proxy: &str) -> bool {
    let host = server.host().unwrap_or_default().trim_matches(['[', ']']);
    let is_local = host == "localhost"
        || host
            .parse::<IpAddr>()
            .is_ok_and(|address| address.is_loopback());
    let with_port = format!("{host}:{}", server.port_u16().unwrap_or(443));
    let is_listed = no_proxy
        .split(',')
        .any(|entry| ["*", &with_port].contains(&entry.trim()));
    is_local
        || is_listed
        || Matcher::builder()
            .all("http://proxy")
            .no(no_proxy.replace("*.", "."))
            .build_lossy()
            .intercept(server)
            .is_none()
}

/// The proxy's host and port, without credentials.
pub(super) fn shown(proxy: &Uri) -> String {
    let host = proxy.host().unwrap_or_default();
    proxy
        .port_u16()
        .map_or_else(|| host.to_owned(), |port| format!("{host}:{port}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_proxy_exempts_names_domains_and_networks() {
        for (server, no_proxy, expected) in [
            ("https://127.0.0.1:6443", "", true),
            ("https://localhost:6443", "", true),
            ("https://api.corp.example", "", false),
            (
                "https://api.corp.example",
                "other.example, .corp.example",
                true,
            ),
            ("https://api.corp.example", "*.corp.example", true),
            (
                "https://api.corp.example:6443",
                "api.corp.example:6443",
                true,
            ),
            ("https://api.notcorp.example", "corp.example", false),
            ("https://10.1.2.3:6443", "10.0.0.0/8", true),
            ("https://11.1.2.3:6443", "10.0.0.0/8", false),
            ("https://11.1.2.3:6443", "*", true),
        ] {
            assert_eq!(
                is_exempt(&server.parse().unwrap(), no_proxy),
                expected,
                "{server} {no_proxy}"
            );
        }
        assert_eq!(
            shown(&"http://user:pencil@proxy.example:3128".parse().unwrap()),
            "proxy.example:3128"
        );
    }
}
