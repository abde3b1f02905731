//! Secrets and certificates of one run's cluster, generated or read at its start and discarded with
//! it.
//!
//! Client and controller listeners are secured alike. The inter-broker listener is on the run's own
//! network and stays plaintext. Controllers cannot use SCRAM, whose credentials are stored in the
//! metadata log, so with SASL they accept the same user and password by PLAIN.

pub(super) mod certificates;
mod server;
mod tarball;

use std::time::Duration;

pub(super) use tarball::tarball;

use self::certificates::Authority;
use super::{ClusterError, RunId};
use chaos_common::ids::BrokerId;
use chaos_kafka::net::security::{
    self, ClientCertificate, ClientFiles, Credentials, Mechanism, Secret, Security, TlsSettings,
};
use chaos_kafka::properties::property_line;
use chaos_model::{CLIENT_NAME, Login, PasswordSource, SecuritySpec};

/// Security settings for clients on this machine.
#[derive(Clone, Debug, Default)]
pub struct Access {
    /// For the brokers' listeners.
    pub clients: Security,
    /// For the controllers' listeners.
    pub controllers: Security,
    /// The raw certificates and credentials, for external programs; `None`: the cluster is not
    /// secured.
    pub parts: Option<AccessParts>,
}

/// The certificates and credentials for a secured cluster.
#[derive(Clone, Debug)]
pub struct AccessParts {
    /// The CA certificate in PEM; `None` without TLS.
    pub authority: Option<String>,
    /// The client's certificate and key; `None` if brokers do not require one.
    pub certificate: Option<ClientCertificate>,
    /// The SASL credentials; `None` without SASL.
    pub credentials: Option<Credentials>,
}

impl Access {
    pub fn of(security: &Security) -> Self {
        let stores = security.stores();
        let credentials = security.credentials().cloned();
        let authority = stores.map(|stores| stores.authorities.clone());
        let parts = AccessParts {
            authority,
            certificate: stores.and_then(|stores| stores.client.clone()),
            credentials,
        };
        Self {
            clients: security.clone(),
            controllers: security.clone(),
            parts: Some(parts),
        }
    }

    /// The client properties for the Java client. Some are secret.
    pub fn java_properties(&self) -> Vec<(&'static str, Secret)> {
        self.parts
            .iter()
            .flat_map(|parts| parts.for_java(self.clients.verifies_host()))
            .collect()
    }

    pub fn librdkafka_properties(&self) -> Vec<(&'static str, Secret)> {
        self.parts
            .iter()
            .flat_map(|parts| parts.for_librdkafka(self.clients.verifies_host()))
            .collect()
    }

    /// The clients' access, for a worker.
    pub fn client_files(&self) -> ClientFiles {
        let properties = self
            .java_properties()
            .into_iter()
            .map(|(name, value)| property_line(name, value.expose()));
        self.clients
            .source()
            .cloned()
            .unwrap_or_else(|| ClientFiles::inline(properties.collect()))
    }

    /// For clients of the proxy, which adds TLS and tokens itself.
    pub fn behind_proxy(&self) -> Self {
        let parts = self.parts.clone().map(|parts| AccessParts {
            authority: None,
            certificate: None,
            ..parts
        });
        Self {
            clients: self.clients.split().1,
            controllers: self.controllers.clone(),
            parts,
        }
    }
}

impl AccessParts {
    /// The same access in librdkafka's property names.
    fn for_librdkafka(&self, verifies_host: bool) -> Vec<(&'static str, Secret)> {
        let mut properties = vec![(
            "security.protocol",
            Secret::new(security::protocol(
                self.authority.is_some(),
                self.credentials.is_some(),
            )),
        )];
        if let Some(authority) = self.authority.as_deref() {
            properties.push(("ssl.ca.pem", Secret::new(authority)));
            if !verifies_host {
                properties.push(("ssl.endpoint.identification.algorithm", Secret::new("none")));
            }
        }
        if let Some(ClientCertificate { chain, key }) = self.certificate.clone() {
            properties.extend([
                ("ssl.certificate.pem", Secret::new(chain)),
                ("ssl.key.pem", key),
            ]);
        }
        if let Some(Credentials {
            mechanism,
            user,
            password,
        }) = self.credentials.clone()
        {
            properties.extend([
                ("sasl.mechanism", Secret::new(mechanism.name())),
                ("sasl.username", Secret::new(user)),
            ]);
            properties.push(("sasl.password", password));
        }
        properties
    }

    /// The same in the Java client's property names.
    pub(crate) fn for_java(&self, verifies_host: bool) -> Vec<(&'static str, Secret)> {
        let protocol = security::protocol(self.authority.is_some(), self.credentials.is_some());
        let mut properties = vec![("security.protocol", Secret::new(protocol))];
        if let Some(authority) = self.authority.as_deref() {
            properties.extend([
                ("ssl.truststore.type", Secret::new("PEM")),
                ("ssl.truststore.certificates", Secret::new(authority)),
            ]);
            if !verifies_host {
                properties.push(("ssl.endpoint.identification.algorithm", Secret::new("")));
            }
        }
        if let Some(certificate) = &self.certificate {
            let chain = Secret::new(certificate.chain.as_str());
            properties.extend([
                ("ssl.keystore.type", Secret::new("PEM")),
                ("ssl.keystore.certificate.chain", chain),
            ]);
            properties.push(("ssl.keystore.key", certificate.key.clone()));
        }
        if let Some(credentials) = &self.credentials {
            properties.push(("sasl.mechanism", Secret::new(credentials.mechanism.name())));
            properties.push(("sasl.jaas.config", server::client_login(credentials)));
        }
        properties
    }
}

#[derive(Debug)]
pub(super) struct Secrets {
    spec: SecuritySpec,
    authority: Option<Authority>,
    credentials: Option<Credentials>,
    node_password: Secret,
    /// Expiry of the nodes' certificates, as Unix time.
    valid_until: Option<Duration>,
    pub(super) access: Access,
}

impl Secrets {
    /// Reads or generates a cluster's secrets. `now` is Unix time.
    pub(super) fn prepare(spec: &SecuritySpec, now: Duration) -> Result<Self, ClusterError> {
        let authority = spec.tls.then(Authority::new).transpose()?;
        let certificate = match &authority {
            Some(authority) if spec.login.is_none() => Some(authority.client(CLIENT_NAME)?),
            _ => None,
        };
        let credentials = spec.login.as_ref().map(credentials_of).transpose()?;
        let tls = authority.as_ref().map(|authority| TlsSettings {
            authorities: authority.pem(),
            client: certificate.clone(),
            verifies_host: true,
        });
        let secured = |credentials: Option<Credentials>| {
            Security::new(tls.as_ref(), credentials).map_err(|error| ClusterError::Secret {
                what: "certificates",
                reason: error.to_string(),
            })
        };
        let by_password = credentials.clone().map(|credentials| Credentials {
            mechanism: Mechanism::Plain,
            ..credentials
        });
        let parts = AccessParts {
            authority: authority.as_ref().map(Authority::pem),
            certificate,
            credentials: credentials.clone(),
        };
        let access = Access {
            clients: secured(credentials.clone())?,
            controllers: secured(by_password)?,
            parts: Some(parts),
        };
        let valid_until = spec.valid.map(|valid| now + valid);
        Ok(Self {
            spec: spec.clone(),
            authority,
            credentials,
            node_password: random_password()?,
            valid_until,
            access,
        })
    }

    /// The SCRAM user to create once the cluster runs, because SCRAM credentials are stored in the
    /// metadata log.
    pub(super) fn scram_user(&self) -> Option<&Credentials> {
        self.credentials
            .as_ref()
            .filter(|credentials| credentials.mechanism != Mechanism::Plain)
    }

    /// The properties file that supplements a node's environment.
    pub(super) fn server_properties(
        &self,
        run: &RunId,
        node: BrokerId,
    ) -> Result<Secret, ClusterError> {
        let names = [
            run.container_name(node),
            "127.0.0.1".to_owned(),
            "localhost".to_owned(),
        ];
        let certificate = self
            .authority
            .as_ref()
            .map(|authority| authority.node(&names, self.valid_until))
            .transpose()?;
        let of_authority = self.authority.as_ref().map(Authority::pem);
        let identity = certificate.as_ref().zip(of_authority.as_deref());
        let users = self
            .credentials
            .as_ref()
            .map(|credentials| (credentials, &self.node_password));
        Ok(server::properties(&self.spec, identity, users))
    }
}

fn credentials_of(login: &Login) -> Result<Credentials, ClusterError> {
    let mechanism = Mechanism::named(login.mechanism).ok_or_else(|| ClusterError::Secret {
        what: "mechanism",
        reason: format!("{} is not supported", login.mechanism),
    })?;
    Ok(Credentials {
        mechanism,
        user: login.user.clone(),
        password: password_of(&login.password)?,
    })
}

fn password_of(source: &PasswordSource) -> Result<Secret, ClusterError> {
    let failed = |reason: String| ClusterError::Secret {
        what: "password",
        reason,
    };
    let (found, origin) = match source {
        PasswordSource::Generated => return random_password(),
        PasswordSource::Env(name) => {
            let value = std::env::var(name).map_err(|_| {
                failed(format!(
                    "environment variable {name} is not set or is not UTF-8"
                ))
            })?;
            (value, format!("environment variable {name}"))
        }
        PasswordSource::File(path) => {
            let text = std::fs::read_to_string(path)
                .map_err(|error| failed(format!("{}: {error}", path.display())))?;
            let line = text
                .strip_suffix("\r\n")
                .or_else(|| text.strip_suffix('\n'))
                .unwrap_or(&text);
            (line.to_owned(), path.display().to_string())
        }
    };
    if found.is_empty() {
        Err(failed(format!("{origin} is empty")))
    } else {
        Ok(Secret::new(found))
    }
}

fn random_password() -> Result<Secret, ClusterError> {
    Secret::generated().map_err(|error| ClusterError::Secret {
        what: "password",
        reason: error.to_string(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec(password: PasswordSource) -> SecuritySpec {
        SecuritySpec {
            tls: true,
            login: Some(Login {
                mechanism: "SCRAM-SHA-256",
                user: "chaos".into(),
                password,
            }),
            valid: None,
        }
    }

    #[test]
    fn a_password_is_read_from_a_file_without_its_line_end() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("secret");
        for (text, expected) in [
            ("a b\n", "a b"),
            ("a b\r\n", "a b"),
            ("a b", "a b"),
            ("\na\n", "\na"),
        ] {
            std::fs::write(&path, text).unwrap();
            let secrets =
                Secrets::prepare(&spec(PasswordSource::File(path.clone())), Duration::ZERO)
                    .unwrap();
            assert_eq!(secrets.scram_user().unwrap().password.expose(), expected);
        }
        std::fs::write(&path, "\n").unwrap();
        for (source, words) in [
            (PasswordSource::File(path), "is empty"),
            (
                PasswordSource::File(folder.path().join("none")),
                "No such file",
            ),
            (
                PasswordSource::Env("CHAOS_NO_SUCH_VARIABLE".into()),
                "variable CHAOS_NO_SUCH_VARIABLE is not set",
            ),
        ] {
            let error = Secrets::prepare(&spec(source), Duration::ZERO).unwrap_err();
            assert!(
                error.to_string().contains(words) && !error.is_request_fault(),
                "{error}"
            );
        }
    }

    #[test]
    fn generated_passwords_differ_and_are_not_shown() {
        let both = [0, 1]
            .map(|_| Secrets::prepare(&spec(PasswordSource::Generated), Duration::ZERO).unwrap());
        let passwords = both
            .each_ref()
            .map(|secrets| secrets.scram_user().unwrap().password.expose().to_owned());
        assert_ne!(passwords[0], passwords[1]);
        let file = both[0]
            .server_properties(&RunId::new("r1").unwrap(), BrokerId(1))
            .unwrap();
        let shown = format!("{:?} {file:?}", both[0]);
        assert!(
            !shown.contains(&passwords[0]) && !shown.contains("PRIVATE KEY"),
            "{shown}"
        );
        assert!(file.expose().contains("PRIVATE KEY"));
    }
}
