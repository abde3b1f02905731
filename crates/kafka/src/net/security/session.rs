//! Runs a SASL login on a stream, and repeats it before the session expires (KIP-368). The messages
//! themselves are in `sasl`.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use kafka_protocol::protocol::StrBytes;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::error::HandshakeError;
use super::looks_like_tls;
use super::oauth::TokenSource;
use super::sasl::{Credentials, Login, LoginStep, Proof};
use super::scram::SaltedCache;
use super::secret::Secret;
use crate::wire::frame::{FrameReader, correlation_id_of};

/// Java re-authenticates after 85 to 95% of a session's lifetime.
const LIFETIME_SHARE: f64 = 0.85;
/// Bytes read at a time; SASL messages are short.
const READ_BYTES: usize = 2 * 1024;

/// How a client authenticates. Shared by its connections.
#[derive(Debug)]
pub(super) enum Sasl {
    Password(Credentials, SaltedCache),
    OAuth(Arc<TokenSource>),
}

impl Sasl {
    pub(super) fn password(credentials: Credentials) -> Self {
        Self::Password(credentials, SaltedCache::default())
    }

    /// `message` holds the OAUTHBEARER message while the proof borrows it.
    async fn proof<'a>(
        &'a self,
        message: &'a mut Option<Secret>,
    ) -> Result<Proof<'a>, HandshakeError> {
        Ok(match self {
            Self::Password(credentials, salted) => Proof::Password(credentials, salted),
            Self::OAuth(source) => Proof::Bearer(message.insert(source.first_message().await?)),
        })
    }
}

/// A SASL session whose lifetime the broker limits.
#[derive(Debug)]
pub struct Session {
    pub(super) lifetime: Duration,
    sasl: Arc<Sasl>,
    client_id: StrBytes,
    authenticate_version: i16,
}

impl Session {
    /// Authenticates a new connection. Returns `None` if the session never expires.
    pub(super) async fn begin<S: AsyncRead + AsyncWrite + Unpin>(
        sasl: &Arc<Sasl>,
        stream: &mut S,
        client_id: &StrBytes,
    ) -> Result<Option<Self>, HandshakeError> {
        let mut message = None;
        let mut frames = FrameReader::default();
        let (mut login, mut step) = Login::begin(sasl.proof(&mut message).await?, client_id)?;
        loop {
            match step {
                LoginStep::Send(request) => {
                    step =
                        login.on_response(exchange(stream, &mut frames, &request, Some).await?)?;
                }
                LoginStep::Done { lifetime } => {
                    let sasl = Arc::clone(sasl);
                    let client_id = client_id.clone();
                    let authenticate_version = login.authenticate_version;
                    return Ok(lifetime.map(|lifetime| Self {
                        lifetime,
                        sasl,
                        client_id,
                        authenticate_version,
                    }));
                }
            }
        }
    }

    /// How long after the login the connection must be re-authenticated or replaced.
    pub fn usable_for(&self) -> Duration {
        self.lifetime.mul_f64(LIFETIME_SHARE)
    }

    /// Re-authenticates a connection in use. Responses to requests still in flight go to `earlier`.
    pub async fn renew<S: AsyncRead + AsyncWrite + Unpin>(
        self,
        stream: &mut S,
        frames: &mut FrameReader,
        mut earlier: impl FnMut(Bytes),
    ) -> Result<Option<Self>, HandshakeError> {
        let sasl = Arc::clone(&self.sasl);
        let mut message = None;
        let (mut login, mut step) = Login::reauthenticate(
            sasl.proof(&mut message).await?,
            &self.client_id,
            self.authenticate_version,
        )?;
        loop {
            let request = match step {
                LoginStep::Send(request) => request,
                LoginStep::Done { lifetime } => {
                    return Ok(lifetime.map(|lifetime| Self { lifetime, ..self }));
                }
            };
            let id = login.correlation_id;
            let select = |frame: Bytes| {
                if correlation_id_of(&frame) == Some(id) {
                    return Some(frame);
                }
                earlier(frame);
                None
            };
            step = login.on_response(exchange(stream, frames, &request, select).await?)?;
        }
    }
}

/// Sends a request and reads frames until `select` returns one. It reads while it writes, because a
/// broker that is blocked on an earlier response takes no more requests.
async fn exchange<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut S,
    frames: &mut FrameReader,
    request: &[u8],
    mut select: impl FnMut(Bytes) -> Option<Bytes>,
) -> Result<Bytes, HandshakeError> {
    let (mut reader, mut writer) = tokio::io::split(stream);
    let write = async {
        writer.write_all(request).await.map_err(io_error)?;
        writer.flush().await.map_err(io_error)
    };
    let read = async {
        loop {
            if let Some(response) = select(read_frame(&mut reader, frames).await?) {
                return Ok(response);
            }
        }
    };
    Ok(futures_util::future::try_join(read, write).await?.0)
}

async fn read_frame(
    stream: &mut (impl AsyncRead + Unpin),
    frames: &mut FrameReader,
) -> Result<Bytes, HandshakeError> {
    let mut chunk = BytesMut::with_capacity(READ_BYTES);
    loop {
        match frames.next_frame() {
            Ok(Some(frame)) => return Ok(frame),
            Ok(None) => {}
            Err(error) if looks_like_tls(&error) => return Err(HandshakeError::UnexpectedTls),
            Err(error) => return Err(error.into()),
        }
        chunk.clear();
        if stream.read_buf(&mut chunk).await.map_err(io_error)? == 0 {
            return Err(io_error(io::ErrorKind::UnexpectedEof.into()));
        }
        frames.push(&chunk);
    }
}

fn io_error(error: io::Error) -> HandshakeError {
    HandshakeError::refusal_in(&error).unwrap_or(HandshakeError::SaslClosed(error))
}
