//! The password and the certificates that a proxy gives its clients, and the files in which an
//! application finds the current ones.

use std::io;
use std::path::PathBuf;

use parking_lot::{Mutex, MutexGuard};

use crate::security::certificates::Authority;
use chaos_common::files::{self, WriteMode};
use chaos_kafka::net::security::{Secret, ServerTls, Truststores};
use chaos_kafka::proxy::DOMAIN;

pub const CA_FILE: &str = "ca.pem";
pub const TRUSTSTORE_FILE: &str = "truststore.jks";
pub const PASSWORD_FILE: &str = "password";

#[derive(Debug)]
pub struct Issuer {
    /// The names and addresses in its certificates.
    hosts: Vec<String>,
    /// `None`: its clients are built in, and read no files.
    directory: Option<PathBuf>,
    /// Every new password contains it, so that a running process's output can be masked.
    pub password_stem: Secret,
    issued: Mutex<Issued>,
}

#[derive(Debug, Default)]
struct Issued {
    authorities: Vec<Authority>,
    passwords: Vec<Secret>,
}

impl Issuer {
    pub fn new(
        mut hosts: Vec<String>,
        directory: Option<PathBuf>,
        password: Option<Secret>,
    ) -> io::Result<Self> {
        hosts.push(format!("*.{DOMAIN}"));
        let password_stem =
            Secret::generated().map_err(|error| io::Error::other(error.to_string()))?;
        Ok(Self {
            hosts,
            directory,
            password_stem,
            issued: Issued {
                passwords: Vec::from_iter(password),
                ..Issued::default()
            }
            .into(),
        })
    }

    fn issued(&self) -> MutexGuard<'_, Issued> {
        self.issued.lock()
    }

    pub fn password(&self) -> Option<Secret> {
        self.issued().passwords.last().cloned()
    }

    /// Generates the next password. `accept` gets it before any client can.
    pub(super) fn new_password(&self, accept: impl FnOnce(&str)) -> io::Result<Secret> {
        let password = Secret::new(format!(
            "{}{}",
            self.password_stem.expose(),
            self.issued().passwords.len()
        ));
        accept(password.expose());
        self.issued().passwords.push(password.clone());
        self.write_password().map(|()| password)
    }

    pub fn write_password(&self) -> io::Result<()> {
        self.password().map_or(Ok(()), |password| {
            self.write(PASSWORD_FILE, password.expose().as_bytes())
        })
    }

    /// All its CAs so far, as PEM.
    pub fn authorities(&self) -> String {
        self.issued()
            .authorities
            .iter()
            .map(Authority::pem)
            .collect()
    }

    /// Adds a CA to the truststores. It signs the certificates from now on.
    pub fn new_authority(&self) -> io::Result<()> {
        self.issued()
            .authorities
            .push(Authority::new().map_err(io::Error::other)?);
        let stores = Truststores::with(&self.authorities()).map_err(io::Error::other)?;
        self.write(CA_FILE, stores.pem.as_bytes())?;
        self.write(TRUSTSTORE_FILE, &stores.jks)
    }

    pub fn new_certificate(&self) -> io::Result<ServerTls> {
        let issued = self.issued();
        let authority = issued
            .authorities
            .last()
            .ok_or_else(|| io::Error::other("the proxy has no CA"))?;
        let certificate = authority
            .node(&self.hosts, None)
            .map_err(io::Error::other)?;
        ServerTls::of_pem(&(certificate.chain + certificate.key.expose())).map_err(io::Error::other)
    }

    /// A reader gets the former file or the new one. A container can run as any user.
    fn write(&self, name: &str, content: &[u8]) -> io::Result<()> {
        let Some(directory) = &self.directory else {
            return Ok(());
        };
        files::replace(&directory.join(name), content, WriteMode::Public)
    }
}
