//! The names and credentials with which an observed group reaches its proxy.

use std::io;
use std::sync::Arc;

use chaos_cluster::proxy::name_server::{DNS_PORT, NameServer};
use chaos_cluster::proxy::{Issuer, ProxyConfig};
use chaos_cluster::{Access, AccessParts};
use chaos_kafka::net::security::{Security, TlsSettings};
use chaos_kafka::proxy::LoginPolicy;
use chaos_model::{ClientAccess, EngineKind};

/// Sets up the proxy for the plan's faults, and returns the settings of its clients.
pub(super) fn set_up(
    proxy: &mut ProxyConfig,
    cluster: &Access,
    needs: ClientAccess,
    engine: EngineKind,
) -> io::Result<Access> {
    if needs.uses_names {
        proxy.names = Some(Arc::new(NameServer::on_loopback(
            if engine == EngineKind::Native {
                0
            } else {
                DNS_PORT
            },
        )?));
    }
    if !needs.changes_credentials {
        return Ok(cluster.behind_proxy());
    }
    // The proxy offers the cluster's protocol itself, so that a change reaches neither the probes
    // nor other clients.
    let credentials = cluster.clients.credentials().cloned();
    let password = credentials
        .as_ref()
        .map(|credentials| credentials.password.clone());
    proxy.security = cluster.clients.clone();
    proxy.login = password
        .as_ref()
        .map(|password| Arc::new(LoginPolicy::required(password.expose(), None)));
    let issuer = Issuer::new(vec![proxy.host().to_string()], None, password)?;
    let mut tls = None;
    if needs.has_generated_certificate {
        issuer.new_authority()?;
        proxy.tls = Some(issuer.new_certificate()?);
        tls = Some(TlsSettings {
            authorities: issuer.authorities(),
            client: None,
            verifies_host: true,
        });
    }
    proxy.issuer = Some(Arc::new(issuer));
    let clients = Security::new(tls.as_ref(), credentials.clone()).map_err(io::Error::other)?;
    let parts = AccessParts {
        authority: tls.map(|tls| tls.authorities),
        certificate: None,
        credentials,
    };
    Ok(Access {
        clients,
        controllers: cluster.controllers.clone(),
        parts: Some(parts),
    })
}
