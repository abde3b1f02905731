//! A connection that carries one request at a time, for admin calls and probes.
//!
//! Versions are negotiated on connect, and every wait has a timeout. After a failure in mid-call
//! the connection is unusable, because a late response could be mistaken for the next one.

use std::io;
use std::pin::Pin;
use std::task::{Context, Waker};
use std::time::Duration;

use bytes::{Buf, Bytes};
use kafka_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};
use kafka_protocol::protocol::{Message, Request, StrBytes};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};

use crate::net::security::{HandshakeError, Identity, Stream, looks_like_tls};
use crate::net::traffic::{Traffic, api_name};
use crate::net::{exhausted, tcp};
use crate::wire::error::ErrorCode;
use crate::wire::frame::{
    FrameReader, WireError, correlation_id_of, decode_response, encode_request,
};
use crate::wire::versions::BrokerVersions;
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::HostPort;

const READ_BYTES: usize = 16 * 1024;
/// Memory that is reserved for a response before its bytes have arrived.
const RESERVE_BYTES_MAX: usize = 16 << 20;
/// Amazon MSK counts new connections per second.
const THROTTLED_LOGIN_BACKOFF: Duration = Duration::from_secs(1);

/// Why a call returned no response.
#[derive(Debug, thiserror::Error)]
pub enum RpcError {
    /// No connection: refused, unreachable, or a name that does not resolve.
    #[error("cannot connect to {address}: {source}")]
    Connect {
        /// The broker's address.
        address: HostPort,
        /// The I/O error.
        source: io::Error,
    },
    /// The TLS or SASL handshake failed.
    #[error("{address} {source}")]
    Handshake {
        /// The broker's address.
        address: HostPort,
        /// The cause of the failure.
        source: HandshakeError,
    },
    /// No response arrived in time. A request that was sent may still be applied.
    #[error("{address} did not respond to {doing} within {waited:?}")]
    TimedOut {
        /// The broker's address.
        address: HostPort,
        /// The request or connection phase that timed out.
        doing: String,
        /// The timeout that expired.
        waited: Duration,
    },
    /// The connection closed before the response arrived. A request that was sent may still be
    /// applied.
    #[error("{address} closed the connection: {source}")]
    Closed {
        /// The broker's address.
        address: HostPort,
        /// The I/O error.
        source: io::Error,
    },
    /// The received bytes are not a valid response to the request.
    #[error("{address} sent a malformed response: {source}")]
    Malformed {
        /// The broker's address.
        address: HostPort,
        /// The decoding error.
        source: WireError,
    },
    /// The response has the wrong correlation id.
    #[error("{address} responded with correlation id {reported:?}, expected {asked}")]
    OutOfOrder {
        /// The broker's address.
        address: HostPort,
        /// The request's correlation id.
        asked: i32,
        /// The response's correlation id.
        reported: Option<i32>,
    },
    /// The broker and the client support no common version of the request.
    #[error("{address} and this client have no {api} version in common")]
    Unsupported {
        /// The broker's address.
        address: HostPort,
        /// Kafka's name of the request.
        api: String,
    },
    /// The request cannot be encoded.
    #[error("cannot send a request to {address}: {source}")]
    Unsendable {
        /// The broker's address.
        address: HostPort,
        /// The encoding error.
        source: WireError,
    },
    /// The broker rejected the ApiVersions request.
    #[error("{address} rejected ApiVersions: {code}")]
    Refused {
        /// The broker's address.
        address: HostPort,
        /// Kafka's error code.
        code: ErrorCode,
    },
}

impl RpcError {
    /// A short label for tables.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Connect { .. } => "connect",
            Self::Handshake { .. } => "handshake",
            Self::TimedOut { .. } => "timed_out",
            Self::Closed { .. } => "disconnected",
            Self::Malformed { .. } | Self::OutOfOrder { .. } => "malformed",
            Self::Refused { .. } => "refused",
            Self::Unsupported { .. } | Self::Unsendable { .. } => "unsendable",
        }
    }

    /// Whether the connection failed or closed, as opposed to an error response or a timeout.
    pub fn is_cut_off(&self) -> bool {
        match self {
            Self::Connect { .. } | Self::Closed { .. } => true,
            Self::Handshake { source, .. } => !source.is_authentication(),
            _ => false,
        }
    }

    /// Whether the request may have been applied although no response arrived.
    pub(crate) fn is_ambiguous(&self) -> bool {
        matches!(
            self,
            Self::TimedOut { .. }
                | Self::Closed { .. }
                | Self::Malformed { .. }
                | Self::OutOfOrder { .. }
        )
    }
}

/// A connection with its versions negotiated.
#[derive(Debug)]
pub struct Rpc {
    address: HostPort,
    client_id: StrBytes,
    clock: Clock,
    stream: Stream<TcpStream>,
    /// When the SASL session is due for re-authentication. The connection is replaced instead.
    stale_at: Option<Moment>,
    frames: FrameReader,
    versions: BrokerVersions,
    traffic: Traffic,
    correlation_id: i32,
    is_broken: bool,
}

impl Rpc {
    /// Connects, authenticates and requests the broker's API versions, all within `timeout`.
    /// Requests and responses on the connection are counted in `traffic`. A login that exceeds the
    /// broker's quota of new connections is repeated.
    ///
    /// # Errors
    /// Any [`RpcError`] but [`RpcError::Unsupported`].
    pub async fn connect(
        address: &HostPort,
        identity: &Identity,
        timeout: Duration,
        clock: &Clock,
        traffic: &Traffic,
    ) -> Result<Self, RpcError> {
        let deadline = clock.instant_of(clock.now() + timeout);
        loop {
            let outcome =
                Self::connect_once(address, identity, deadline, timeout, clock, traffic).await;
            let is_throttled = matches!(
                &outcome, Err(RpcError::Handshake { source, .. }) if source.is_throttled()
            );
            // The last attempt needs time of its own, or a timeout would hide the cause.
            if !is_throttled
                || clock.instant_of(clock.now() + 2 * THROTTLED_LOGIN_BACKOFF) > deadline
            {
                return outcome;
            }
            tokio::time::sleep(THROTTLED_LOGIN_BACKOFF).await;
        }
    }

    async fn connect_once(
        address: &HostPort,
        identity: &Identity,
        deadline: Instant,
        timeout: Duration,
        clock: &Clock,
        traffic: &Traffic,
    ) -> Result<Self, RpcError> {
        let connecting = async {
            let stream = tcp::connect(&address.host, address.port).await?;
            exhausted::check_reserve(&stream).map(|()| stream)
        };
        let timed_out = |doing| RpcError::TimedOut {
            address: address.clone(),
            doing,
            waited: timeout,
        };
        let cannot_connect = |source| RpcError::Connect {
            address: address.clone(),
            source,
        };
        let connected = timeout_at(deadline, connecting)
            .await
            .map_err(|_| timed_out("a connection attempt".to_owned()))?;
        let stream = connected
            .inspect_err(exhausted::record)
            .map_err(cannot_connect)?;
        stream.set_nodelay(true).map_err(cannot_connect)?;
        let client_id = StrBytes::from_string(identity.client_id.to_string());
        let securing = identity.security.open(stream, &address.host, &client_id);
        let secured = timeout_at(deadline, securing)
            .await
            .map_err(|_| timed_out(format!("the {} handshake", identity.security.protocol())))?;
        let (stream, session) = secured.map_err(|source| RpcError::Handshake {
            address: address.clone(),
            source,
        })?;
        let mut rpc = Self {
            address: address.clone(),
            client_id,
            clock: clock.clone(),
            stream,
            stale_at: session.map(|session| clock.now() + session.usable_for()),
            frames: FrameReader::default(),
            versions: BrokerVersions::default(),
            traffic: traffic.clone(),
            correlation_id: 0,
            is_broken: false,
        };
        rpc.versions = rpc.negotiate(deadline, timeout).await?;
        Ok(rpc)
    }

    /// The broker's supported API versions.
    pub(crate) fn versions(&self) -> &BrokerVersions {
        &self.versions
    }

    /// Whether another call can be made: none has failed midway, the SASL session is still valid,
    /// and the peer is not known to have closed.
    pub(crate) fn is_usable(&mut self) -> bool {
        let mut byte = [0];
        let mut context = Context::from_waker(Waker::noop());
        !self.is_broken
            && self.stale_at.is_none_or(|at| self.clock.now() < at)
            && Pin::new(&mut self.stream)
                .poll_read(&mut context, &mut ReadBuf::new(&mut byte))
                .is_pending()
    }

    /// Sends a request in the highest version that both sides support.
    ///
    /// # Errors
    /// Any [`RpcError`]. The connection stays usable only after [`RpcError::Unsupported`] and
    /// [`RpcError::Unsendable`].
    pub async fn call<R: Request>(
        &mut self,
        request: &R,
        timeout: Duration,
    ) -> Result<R::Response, RpcError> {
        let version = self.highest_version::<R>()?;
        self.call_version(request, version, timeout).await
    }

    /// Like `call`, but returns the raw response frame, which starts with the correlation id, and
    /// its version.
    ///
    /// # Errors
    /// As [`Rpc::call`], except that an undecodable response is not an error.
    pub async fn call_undecoded<R: Request>(
        &mut self,
        request: &R,
        timeout: Duration,
    ) -> Result<(Bytes, i16), RpcError> {
        let version = self.highest_version::<R>()?;
        let deadline = self.clock.instant_of(self.clock.now() + timeout);
        Ok((
            self.exchange(request, version, deadline, timeout).await?,
            version,
        ))
    }

    /// Sends a request in the given version, whether or not the broker supports it.
    ///
    /// # Errors
    /// As [`Rpc::call`].
    pub async fn call_version<R: Request>(
        &mut self,
        request: &R,
        version: i16,
        timeout: Duration,
    ) -> Result<R::Response, RpcError> {
        let deadline = self.clock.instant_of(self.clock.now() + timeout);
        let frame = self.exchange(request, version, deadline, timeout).await?;
        decode_response::<R>(frame, version).map_err(|source| {
            self.is_broken = true;
            self.malformed(source)
        })
    }

    pub(crate) fn highest_version<R: Request>(&self) -> Result<i16, RpcError> {
        let unsupported = || RpcError::Unsupported {
            address: self.address.clone(),
            api: api_name(R::KEY),
        };
        self.versions.highest_common::<R>().ok_or_else(unsupported)
    }

    /// Sends the newest ApiVersions version. A broker that lacks it responds in version 0 with
    /// UNSUPPORTED_VERSION (35) and its own range.
    async fn negotiate(
        &mut self,
        deadline: Instant,
        timeout: Duration,
    ) -> Result<BrokerVersions, RpcError> {
        let newest = <ApiVersionsRequest as Message>::VERSIONS.max;
        let mut version = newest;
        loop {
            let request = match version {
                3.. => ApiVersionsRequest::default()
                    .with_client_software_name(StrBytes::from_static_str(crate::SOFTWARE_NAME))
                    .with_client_software_version(StrBytes::from_static_str(env!(
                        "CARGO_PKG_VERSION"
                    ))),
                _ => ApiVersionsRequest::default(),
            };
            let frame = self.exchange(&request, version, deadline, timeout).await?;
            let is_rejected = is_unsupported_version(&frame);
            let response: ApiVersionsResponse =
                decode_response::<ApiVersionsRequest>(frame, if is_rejected { 0 } else { version })
                    .map_err(|source| self.malformed(source))?;
            match ErrorCode::from_wire(response.error_code) {
                None => return Ok(BrokerVersions::from_response(&response)),
                Some(ErrorCode::UNSUPPORTED_VERSION) if version == newest => {
                    version = BrokerVersions::from_response(&response)
                        .highest_common::<ApiVersionsRequest>()
                        .unwrap_or(0)
                        .min(newest - 1);
                }
                Some(code) => {
                    return Err(RpcError::Refused {
                        address: self.address.clone(),
                        code,
                    });
                }
            }
        }
    }

    async fn exchange<R: Request>(
        &mut self,
        request: &R,
        version: i16,
        deadline: Instant,
        timeout: Duration,
    ) -> Result<Bytes, RpcError> {
        if self.is_broken {
            return Err(self.closed(io::ErrorKind::NotConnected.into()));
        }
        self.correlation_id = self.correlation_id.wrapping_add(1);
        let frame = encode_request(self.correlation_id, &self.client_id, version, request)
            .map_err(|source| RpcError::Unsendable {
                address: self.address.clone(),
                source,
            })?;
        self.exchange_frame(R::KEY, &frame, deadline, timeout).await
    }

    /// Not generic, so that it is compiled once for all APIs.
    async fn exchange_frame(
        &mut self,
        api: i16,
        frame: &[u8],
        deadline: Instant,
        timeout: Duration,
    ) -> Result<Bytes, RpcError> {
        let expected = self.correlation_id;
        // Unusable until the response arrives, because the caller may drop this future midway.
        self.is_broken = true;
        self.traffic.sent(api, frame.len());
        let Ok(response) = timeout_at(deadline, self.write_and_read(frame)).await else {
            return Err(RpcError::TimedOut {
                address: self.address.clone(),
                doing: api_name(api),
                waited: timeout,
            });
        };
        let response = response?;
        let received = correlation_id_of(&response);
        if received != Some(expected) {
            return Err(RpcError::OutOfOrder {
                address: self.address.clone(),
                asked: expected,
                reported: received,
            });
        }
        self.is_broken = false;
        Ok(response)
    }

    async fn write_and_read(&mut self, frame: &[u8]) -> Result<Bytes, RpcError> {
        self.stream
            .write_all(frame)
            .await
            .map_err(|source| self.io_error(source))?;
        self.stream
            .flush()
            .await
            .map_err(|source| self.io_error(source))?;
        loop {
            if let Some(response) = self
                .frames
                .next_frame()
                .map_err(|source| self.unreadable(source))?
            {
                return Ok(response);
            }
            match self
                .stream
                .read_buf(self.frames.buffer(READ_BYTES, RESERVE_BYTES_MAX))
                .await
            {
                Ok(0) => return Err(self.closed(io::ErrorKind::UnexpectedEof.into())),
                Ok(bytes) => self.traffic.received(bytes),
                Err(source) => return Err(self.io_error(source)),
            }
        }
    }

    /// In TLS 1.3, the rejection of a client certificate shows only after the first request.
    fn io_error(&self, source: io::Error) -> RpcError {
        match HandshakeError::refusal_in(&source) {
            Some(alert) => RpcError::Handshake {
                address: self.address.clone(),
                source: alert,
            },
            None => self.closed(source),
        }
    }

    fn unreadable(&self, source: WireError) -> RpcError {
        if looks_like_tls(&source) {
            return RpcError::Handshake {
                address: self.address.clone(),
                source: HandshakeError::UnexpectedTls,
            };
        }
        self.malformed(source)
    }

    fn closed(&self, source: io::Error) -> RpcError {
        RpcError::Closed {
            address: self.address.clone(),
            source,
        }
    }

    fn malformed(&self, source: WireError) -> RpcError {
        RpcError::Malformed {
            address: self.address.clone(),
            source,
        }
    }
}

/// Whether an ApiVersions response has error 35 after its correlation id. Such a response is always
/// in version 0.
fn is_unsupported_version(frame: &Bytes) -> bool {
    let mut rest = frame.get(4..).unwrap_or_default();
    rest.len() >= 2 && rest.get_i16() == ErrorCode::UNSUPPORTED_VERSION.0
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::{ApiKey, MetadataRequest};

    use super::*;
    use chaos_fake_broker::{Call, Listener, Reply, messages};

    const TIMEOUT: Duration = Duration::from_secs(1);

    /// Connects to a peer that supports only Metadata and sends this reply to it.
    async fn connected(reply: Reply) -> (Rpc, Listener) {
        chaos_common::clock::loopback::pace_time();
        let handler = move |call: Call| match call.api {
            ApiKey::ApiVersions => {
                call.negotiate(&messages::api_versions(&[(ApiKey::Metadata, 0, 13)]))
            }
            _ => reply.clone(),
        };
        let peer = Listener::start(0, move || handler.clone()).await;
        (
            Rpc::connect(
                &peer.address.into(),
                &"test".into(),
                TIMEOUT,
                &Clock::real(),
                &Traffic::default(),
            )
            .await
            .unwrap(),
            peer,
        )
    }

    #[tokio::test(start_paused = true)]
    async fn an_unsupported_request_leaves_the_connection_usable() {
        let (mut rpc, _peer) = connected(Reply::silence()).await;
        let is_rejected = rpc
            .call(&ApiVersionsRequest::default(), TIMEOUT)
            .await
            .unwrap_err();
        assert!(matches!(is_rejected, RpcError::Unsupported { .. }) && !is_rejected.is_ambiguous());
        assert!(rpc.is_usable());
    }

    #[tokio::test(start_paused = true)]
    async fn after_a_failed_call_the_connection_is_unusable() {
        let rows: [(&'static [u8], &str); 4] = [
            (&[], "did not respond to Metadata within 1s"),
            (
                &[0, 0, 0, 4, 0, 0, 0, 9],
                "responded with correlation id Some(9), expected 2",
            ),
            (
                &[0, 0, 0, 5, 0, 0, 0, 2, 0],
                "malformed response: cannot decode the response to Metadata version 13",
            ),
            (&[0, 0, 0, 1], "malformed response: invalid frame length 1 "),
        ];
        for (bytes, text) in rows {
            let (mut rpc, _peer) = connected(Reply::raw(bytes)).await;
            let error = rpc
                .call(&MetadataRequest::default(), TIMEOUT)
                .await
                .unwrap_err();
            assert!(error.to_string().contains(text), "{error}");
            assert!(error.is_ambiguous(), "{error}");
            assert!(!rpc.is_usable(), "{error}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_closed_connection_is_distinguished_from_a_timeout() {
        let (mut rpc, _peer) = connected(Reply::close()).await;
        let outcome = rpc.call(&MetadataRequest::default(), TIMEOUT).await;
        assert!(
            matches!(outcome, Err(RpcError::Closed { .. })),
            "{outcome:?}"
        );
    }
}
