//! A fake broker that supports only TLS, SASL and ApiVersions.

use std::num::NonZeroU32;
use std::sync::{Arc, Mutex};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use kafka_protocol::messages::{
    ApiKey, SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest,
    SaslHandshakeResponse,
};
use kafka_protocol::protocol::StrBytes;
use ring::{digest, hmac, pbkdf2};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::crypto::ring::default_provider;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::{RootCertStore, ServerConfig};

use crate::net::security::{Mechanism, Stream};
use crate::wire::producer_messages::encode_api_versions;
use chaos_fake_broker::{Call, Handler, Listener, Reply, messages, serve};

const ITERATIONS: u32 = 4096;
const SALT: &[u8] = b"salt of the earth";

pub(super) struct ServerTls {
    certificate: (String, String),
    clients: Option<String>,
}

impl ServerTls {
    pub(super) fn of(certificate: (String, String)) -> Self {
        Self {
            certificate,
            clients: None,
        }
    }

    pub(super) fn with_client_ca(self, authority: String) -> Self {
        Self {
            clients: Some(authority),
            ..self
        }
    }

    pub(super) fn config(&self) -> ServerConfig {
        let provider = Arc::new(default_provider());
        let builder = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()
            .unwrap();
        let builder = match &self.clients {
            None => builder.with_no_client_auth(),
            Some(pem) => {
                let mut roots = RootCertStore::empty();
                roots
                    .add(CertificateDer::from_pem_slice(pem.as_bytes()).unwrap())
                    .unwrap();
                builder.with_client_cert_verifier(
                    WebPkiClientVerifier::builder_with_provider(roots.into(), provider)
                        .build()
                        .unwrap(),
                )
            }
        };
        let (chain, key) = &self.certificate;
        let chain = CertificateDer::pem_slice_iter(chain.as_bytes())
            .collect::<Result<_, _>>()
            .unwrap();
        // `with_single_cert` would reject a version 1 certificate.
        let key = default_provider()
            .key_provider
            .load_private_key(PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap())
            .unwrap();
        builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(CertifiedKey::new(
            chain, key,
        ))))
    }
}

#[derive(Default)]
pub(super) struct Broker {
    pub(super) tls: Option<ServerTls>,
    /// The supported mechanisms. If empty, it closes the connection on a SaslHandshake, unless
    /// `bearer` is set.
    pub(super) mechanisms: Vec<Mechanism>,
    pub(super) password: String,
    pub(super) lifetime_ms: i64,
    /// Reports success with an invalid server signature.
    pub(super) is_impostor: bool,
    /// The only OAUTHBEARER message that it accepts.
    pub(super) bearer: Option<String>,
    pub(super) requests: Arc<Mutex<Vec<ApiKey>>>,
    /// How many logins it accepts on a connection, if limited.
    pub(super) logins_max: Option<usize>,
    /// How many logins it rejects first, as Amazon MSK does above its quota of new connections.
    pub(super) throttled_logins: usize,
}

impl Broker {
    pub(super) fn with_sasl(mechanisms: &[Mechanism], password: &str) -> Self {
        Self {
            mechanisms: mechanisms.to_vec(),
            password: password.to_owned(),
            ..Self::default()
        }
    }

    /// Starts the broker and returns the client's end of the connection.
    pub(super) fn start(self) -> DuplexStream {
        let (client_end, broker_end) = tokio::io::duplex(16 * 1024);
        let acceptor = self
            .tls
            .as_ref()
            .map(|server| TlsAcceptor::from(Arc::new(server.config())));
        let handler = Arc::new(self).handler();
        tokio::spawn(async move {
            match acceptor {
                None => serve(broker_end, handler).await,
                Some(acceptor) => {
                    serve(
                        acceptor
                            .accept(broker_end)
                            .await
                            .map_err(|error| error.to_string())?,
                        handler,
                    )
                    .await
                }
            }
        });
        client_end
    }

    /// Serves on a loopback port, without TLS.
    pub(super) async fn listen(self) -> Listener {
        let broker = Arc::new(self);
        Listener::start(0, move || Arc::clone(&broker).handler()).await
    }

    fn handler(self: Arc<Self>) -> impl Handler {
        let mut conversation = Conversation::default();
        move |call: Call| self.reply(&call, &mut conversation)
    }

    fn reply(&self, call: &Call, conversation: &mut Conversation) -> Reply {
        self.requests.lock().unwrap().push(call.api);
        let ranges = [
            (ApiKey::ApiVersions, 0, 4),
            (ApiKey::SaslHandshake, 0, 1),
            (ApiKey::SaslAuthenticate, 0, 2),
        ];
        match call.api {
            ApiKey::ApiVersions => call.negotiate(&messages::api_versions(&ranges)),
            ApiKey::SaslHandshake if self.bearer.is_some() => {
                call.reply(&SaslHandshakeResponse::default())
            }
            ApiKey::SaslHandshake if !self.mechanisms.is_empty() => {
                call.respond(|request: SaslHandshakeRequest| {
                    conversation.mechanism = self
                        .mechanisms
                        .iter()
                        .copied()
                        .find(|mechanism| mechanism.name() == request.mechanism.as_str());
                    conversation.logins += 1;
                    let code = if conversation.mechanism.is_none() {
                        33
                    } else {
                        0
                    };
                    let names = self
                        .mechanisms
                        .iter()
                        .map(|mechanism| StrBytes::from_static_str(mechanism.name()))
                        .collect();
                    SaslHandshakeResponse::default()
                        .with_error_code(code)
                        .with_mechanisms(names)
                })
            }
            ApiKey::SaslAuthenticate => call.respond(|request: SaslAuthenticateRequest| {
                let response = SaslAuthenticateResponse::default();
                match conversation.respond(self, std::str::from_utf8(&request.auth_bytes).unwrap())
                {
                    Ok(token) => response
                        .with_auth_bytes(token.into())
                        .with_session_lifetime_ms(self.lifetime_ms),
                    Err(text) => response
                        .with_error_code(58)
                        .with_error_message(Some(StrBytes::from_string(text))),
                }
            }),
            _ => Reply::close(),
        }
    }
}

#[derive(Default)]
struct Conversation {
    mechanism: Option<Mechanism>,
    logins: usize,
    /// The client's first message without the GS2 header, and the broker's first message.
    scram: Option<(String, String)>,
}

impl Conversation {
    fn respond(&mut self, broker: &Broker, token: &str) -> Result<String, String> {
        if let Some(expected) = &broker.bearer {
            return Ok(if token == expected {
                ""
            } else {
                r#"{"status":"invalid_token"}"#
            }
            .to_owned());
        }
        if broker
            .requests
            .lock()
            .unwrap()
            .iter()
            .filter(|api| **api == ApiKey::SaslHandshake)
            .count()
            <= broker.throttled_logins
        {
            return Err("[7]: Too many connects".to_owned());
        }
        if broker.logins_max.is_some_and(|max| self.logins > max) {
            return Err("the user was deleted".to_owned());
        }
        let mechanism = self.mechanism.ok_or("no mechanism")?;
        let denied = || {
            format!(
                "Authentication failed during authentication due to invalid credentials with SASL \
                 mechanism {}",
                mechanism.name()
            )
        };
        if mechanism == Mechanism::Plain {
            return if token == format!("\0{}\0{}", super::USER, broker.password) {
                Ok(String::new())
            } else {
                Err(denied())
            };
        }
        let Some((bare, first)) = self.scram.take() else {
            let bare = token.strip_prefix("n,,").unwrap().to_owned();
            let nonce = bare.split_once(",r=").unwrap().1;
            let first = format!("r={nonce}brokers,s={},i={ITERATIONS}", BASE64.encode(SALT));
            self.scram = Some((bare, first.clone()));
            return Ok(first);
        };
        let (without_proof, proof) = token.split_once(",p=").unwrap();
        let auth_message = format!("{bare},{first},{without_proof}");
        let (hash, hmac_of, pbkdf) = match mechanism {
            Mechanism::ScramSha256 => (
                &digest::SHA256,
                hmac::HMAC_SHA256,
                pbkdf2::PBKDF2_HMAC_SHA256,
            ),
            _ => (
                &digest::SHA512,
                hmac::HMAC_SHA512,
                pbkdf2::PBKDF2_HMAC_SHA512,
            ),
        };
        let mut salted = vec![0; hash.output_len()];
        pbkdf2::derive(
            pbkdf,
            NonZeroU32::new(ITERATIONS).unwrap(),
            SALT,
            broker.password.as_bytes(),
            &mut salted,
        );
        let sign = |key: &[u8], text: &[u8]| {
            hmac::sign(&hmac::Key::new(hmac_of, key), text)
                .as_ref()
                .to_vec()
        };
        let stored_key = digest::digest(hash, &sign(&salted, b"Client Key"));
        let signature = sign(stored_key.as_ref(), auth_message.as_bytes());
        let client_key: Vec<u8> = BASE64
            .decode(proof)
            .unwrap()
            .iter()
            .zip(&signature)
            .map(|(proof, signature)| proof ^ signature)
            .collect();
        if digest::digest(hash, &client_key).as_ref() != stored_key.as_ref() {
            return Err(denied());
        }
        let server_key = if broker.is_impostor {
            b"made up".to_vec()
        } else {
            sign(&salted, b"Server Key")
        };
        Ok(format!(
            "v={}",
            BASE64.encode(sign(&server_key, auth_message.as_bytes()))
        ))
    }
}

pub(super) async fn send_api_versions(mut stream: Stream<DuplexStream>) -> std::io::Result<u8> {
    let request = encode_api_versions(1, &StrBytes::from_static_str("test"), 4).unwrap();
    stream.write_all(&request).await?;
    stream.flush().await?;
    stream.read_u8().await
}
