//! Changes the names and credentials with which a client reaches its proxy, and confirms each
//! change as another client.
//!
//! A client looks a name up and authenticates only when it connects, so a change also closes its
//! connections.

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::{select_ok, try_join_all};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::kafka_proxy::{KafkaProxy, PROBE_INSTANCE};
use super::zone::{DeadAddress, LookupFault};
use super::{Issuer, NameServer};
use chaos_common::digits::{counted, joined};
use chaos_common::ids::{AccessEvent, BrokerId};
use chaos_kafka::net::security::{
    Credentials, HandshakeError, Mechanism, Secret, Security, ServerTls, Stream, TlsSettings,
};
use chaos_kafka::proxy::LoginPolicy;

/// A local address accepts or refuses a connection at once.
const SILENT_AFTER: Duration = Duration::from_millis(300);
const LOGIN_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessFault {
    Move(DeadAddress),
    Lookups(LookupFault),
    Logins,
    TokenExpiry,
    NewPassword,
    NewCertificate,
    NewAuthority,
}

/// A fault whose new credentials have been published. The old ones stay valid until it is applied.
#[derive(Debug)]
pub enum AccessChange {
    /// With each broker's address before it.
    Move(Vec<(BrokerId, Ipv4Addr)>, DeadAddress),
    Lookups(Vec<BrokerId>, LookupFault),
    Logins,
    TokenExpiry,
    Password {
        old: Secret,
        new: Secret,
    },
    Certificate {
        new: ServerTls,
        has_new_authority: bool,
    },
}

fn missing(what: &str) -> io::Error {
    io::Error::other(format!("the proxy has no {what}"))
}

fn require(holds: bool, otherwise: &str) -> io::Result<()> {
    if holds {
        Ok(())
    } else {
        Err(io::Error::other(otherwise))
    }
}

impl KafkaProxy {
    fn names(&self) -> io::Result<&NameServer> {
        self.config
            .names
            .as_deref()
            .ok_or_else(|| missing("name server"))
    }

    fn login(&self) -> io::Result<&LoginPolicy> {
        self.config.login.as_deref().ok_or_else(|| missing("SASL"))
    }

    fn issuer(&self) -> io::Result<&Issuer> {
        self.config
            .issuer
            .as_deref()
            .ok_or_else(|| missing("credentials"))
    }

    fn password(&self) -> io::Result<Secret> {
        self.issuer()?.password().ok_or_else(|| missing("password"))
    }

    /// `brokers` are those whose names a DNS fault affects.
    pub fn prepare(&self, fault: AccessFault, brokers: &[BrokerId]) -> io::Result<AccessChange> {
        // The probe's listeners must move with the client's.
        self.bootstrap(PROBE_INSTANCE)?;
        Ok(match fault {
            AccessFault::Move(old) => {
                let zone = self.names()?.zone.borrow();
                AccessChange::Move(
                    brokers
                        .iter()
                        .map(|broker| (*broker, zone.address_of(*broker)))
                        .collect(),
                    old,
                )
            }
            AccessFault::Lookups(fault) => AccessChange::Lookups(brokers.to_vec(), fault),
            AccessFault::Logins => AccessChange::Logins,
            AccessFault::TokenExpiry => AccessChange::TokenExpiry,
            AccessFault::NewPassword => {
                let old = self.password()?;
                let login = self.login()?;
                AccessChange::Password {
                    old,
                    new: self
                        .issuer()?
                        .new_password(|new| login.checks().add_password(new))?,
                }
            }
            AccessFault::NewCertificate | AccessFault::NewAuthority => {
                let has_new_authority = fault == AccessFault::NewAuthority;
                if has_new_authority {
                    self.issuer()?.new_authority()?;
                }
                AccessChange::Certificate {
                    new: self.issuer()?.new_certificate()?,
                    has_new_authority,
                }
            }
        })
    }

    pub fn apply(&self, change: &AccessChange) -> io::Result<()> {
        let mut closed = None;
        match change {
            AccessChange::Move(brokers, old) => {
                return brokers
                    .iter()
                    .try_for_each(|(broker, _)| self.move_broker(*broker, *old));
            }
            AccessChange::Lookups(brokers, fault) => {
                self.names()?
                    .zone
                    .send_modify(|zone| zone.fault = Some((*fault, brokers.clone())));
                closed = Some(brokers.clone());
            }
            AccessChange::Logins => self.login()?.checks().is_failing = true,
            AccessChange::TokenExpiry => {
                let now = self.clock.now();
                self.login()?.checks().checks_tokens_since =
                    Some((now, self.clock.unix_time_of(now)));
            }
            AccessChange::Password { new, .. } => {
                self.login()?.checks().revoke_before(new.expose());
            }
            AccessChange::Certificate {
                new,
                has_new_authority,
            } => {
                self.faults
                    .has_new_authority
                    .fetch_or(*has_new_authority, Ordering::Relaxed);
                self.config
                    .tls
                    .as_ref()
                    .ok_or_else(|| missing("TLS"))?
                    .replace(new);
            }
        }
        self.faults.disconnects.send_modify(|all| all.push(closed));
        Ok(())
    }

    fn move_broker(&self, broker: BrokerId, old: DeadAddress) -> io::Result<()> {
        let mut moved = Ok(());
        // While the zone is locked, no lookup can be recorded between the move and its event.
        self.names()?.zone.send_modify(|zone| {
            moved = zone.move_broker(broker, old).map(|()| {
                self.observer
                    .observe_name(self.clock.now(), broker, AccessEvent::Moved);
            });
        });
        moved.map_err(io::Error::other)
    }

    /// Lets lookups and logins succeed again. If they did not, returns how many were affected.
    pub fn restore_access(&self) -> Option<u64> {
        let had_lookup_fault = self.names().is_ok_and(|names| {
            names
                .zone
                .send_if_modified(|zone| zone.fault.take().is_some())
        });
        let had_login_fault = self
            .login()
            .is_ok_and(|login| std::mem::take(&mut login.checks().is_failing));
        (had_lookup_fault || had_login_fault)
            .then(|| self.faults.access_hits.swap(0, Ordering::Relaxed))
    }

    /// The evidence that a change is in force, or what is still missing.
    pub async fn confirm(&self, change: &AccessChange) -> io::Result<String> {
        match change {
            AccessChange::Move(brokers, dead) => {
                let each = brokers
                    .iter()
                    .map(|(broker, old)| self.confirm_name(*broker, Some((*old, *dead))));
                Ok(try_join_all(each).await?.join("; "))
            }
            AccessChange::Lookups(brokers, fault) => {
                let address = self.names()?.zone.borrow().dead;
                let dead = if let LookupFault::DeadFirst(dead) = fault {
                    Some((address, *dead))
                } else {
                    None
                };
                Ok(try_join_all(
                    brokers
                        .iter()
                        .map(|broker| self.confirm_name(*broker, dead)),
                )
                .await?
                .join("; "))
            }
            AccessChange::Logins => {
                require(
                    self.connect(Some(self.password()?)).await?.is_none(),
                    "the password is still accepted",
                )?;
                Ok("a login with the right password fails".to_owned())
            }
            AccessChange::TokenExpiry => {
                let tokens = self.login()?.checks().tokens;
                require(
                    tokens > 0,
                    "no client has presented an OAUTHBEARER token that is a JWT with `exp`",
                )?;
                Ok(format!(
                    "the proxy has checked the expiry of {}",
                    counted(tokens as usize, "token")
                ))
            }
            AccessChange::Password { old, new } => {
                require(
                    self.connect(Some(old.clone())).await?.is_none(),
                    "the old password is still accepted",
                )?;
                require(
                    self.connect(Some(new.clone())).await?.is_some(),
                    "the new password is rejected",
                )?;
                Ok("a login succeeds with the new password, and fails with the old one".to_owned())
            }
            AccessChange::Certificate { new, .. } => {
                require(
                    self.connect(None)
                        .await?
                        .is_some_and(|stream| new.is_peer_of(&stream)),
                    "another certificate is presented",
                )?;
                Ok("a TLS handshake gets the new certificate".to_owned())
            }
        }
    }

    /// The port of the probe's listener for each bootstrap server.
    fn probe_ports(&self) -> io::Result<Vec<(BrokerId, u16)>> {
        let servers = self.bootstrap(PROBE_INSTANCE)?;
        Ok(self
            .config
            .bootstrap
            .iter()
            .zip(servers)
            .map(|((broker, _), server)| (*broker, server.port))
            .collect())
    }

    async fn confirm_name(
        &self,
        broker: BrokerId,
        dead: Option<(Ipv4Addr, DeadAddress)>,
    ) -> io::Result<String> {
        let found = self.names()?.probe(broker).await?;
        let (expected, _) = self.names()?.zone.borrow().records_of(broker);
        require(
            found
                .iter()
                .copied()
                .eq(expected.into_iter().map(IpAddr::from)),
            "a lookup returns other addresses",
        )?;
        let result = if found.is_empty() {
            "does not resolve".to_owned()
        } else {
            format!("resolves to {}", joined(&found, ", "))
        };
        let port = self
            .probe_ports()?
            .into_iter()
            .find(|(probed, _)| *probed == broker);
        let Some(((address, dead), (_, port))) = dead.zip(port) else {
            return Ok(format!("broker {broker} {result}"));
        };
        let behaviour = match (
            dead,
            timeout(SILENT_AFTER, TcpStream::connect((address, port))).await,
        ) {
            (DeadAddress::Silent, Err(_)) => "is silent",
            (DeadAddress::Refuses, Ok(Err(error)))
                if error.kind() == io::ErrorKind::ConnectionRefused =>
            {
                "refuses"
            }
            _ => return Err(io::Error::other(format!("{address} has not changed"))),
        };
        Ok(format!(
            "broker {broker} {result}, and {address} {behaviour}"
        ))
    }

    /// Completes the handshakes with any broker that is running. `None`: the password was rejected.
    async fn connect(&self, password: Option<Secret>) -> io::Result<Option<Stream<TcpStream>>> {
        let authorities = self.issuer()?.authorities();
        // The probe cannot verify a certificate of the user's, and may do without TLS.
        let tls = (!authorities.is_empty()).then_some(TlsSettings {
            authorities,
            client: None,
            verifies_host: false,
        });
        let credentials = password.map(|password| Credentials {
            mechanism: Mechanism::Plain,
            user: "chaos".to_owned(),
            password,
        });
        let security = &Security::new(tls.as_ref(), credentials).map_err(io::Error::other)?;
        let attempts = self.probe_ports()?.into_iter().map(|(broker, port)| {
            Box::pin(async move {
                let stream = TcpStream::connect((self.config.address_of(broker), port)).await?;
                match security
                    .open(stream, "localhost", &"chaos-probe".into())
                    .await
                {
                    Ok((stream, _)) => Ok(Some(stream)),
                    Err(HandshakeError::Denied(_)) => Ok(None),
                    Err(error) => Err(io::Error::other(error)),
                }
            })
        });
        Ok(timeout(LOGIN_TIMEOUT, select_ok(attempts)).await??.0)
    }
}
