//! TLS and SASL on the two sides of a proxied connection.

use std::io;

use bytes::Bytes;
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;
use tokio_util::either::Either;

use super::decoder::Decoder;
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::HostPort;
use chaos_kafka::net::security::{HandshakeError, Security, Session, Stream};
use chaos_kafka::proxy::Handshake;
use chaos_kafka::wire::frame::{FrameReader, with_length};

pub(super) type ClientStream = Either<TcpStream, Box<TlsStream<TcpStream>>>;

pub(super) fn socket_of(client: &ClientStream) -> &TcpStream {
    match client {
        Either::Left(plain) => plain,
        Either::Right(secured) => secured.get_ref().0,
    }
}

/// The error says what to change. `None`: the client has closed the connection.
pub(super) async fn accept(
    client: TcpStream,
    decoder: Option<&Decoder>,
) -> Result<ClientStream, Option<String>> {
    /// The first byte of a TLS handshake. A request that begins with it would exceed 300 MB.
    const HANDSHAKE: u8 = 22;
    let Some((decoder, tls)) =
        decoder.and_then(|decoder| Some((decoder, decoder.config().tls.as_ref()?)))
    else {
        return Ok(Either::Left(client));
    };
    let mut first = [0];
    if (decoder.config().allows_plaintext || decoder.is_probe())
        && client.peek(&mut first).await.is_ok()
        && first != [HANDSHAKE]
    {
        return Ok(Either::Left(client));
    }
    let advice = |error: io::Error| {
        let hint = match HandshakeError::of_tls(error) {
            HandshakeError::TlsClosed(_) => return None,
            _ if decoder.has_new_authority() => return None,
            HandshakeError::NotTls => {
                "it does not use TLS; make `security` match its security.protocol".to_owned()
            }
            HandshakeError::Alert(alert) => {
                format!(
                    "it rejected the proxy's certificate ({alert}); give it the CA in `{{ca}}`, \
                     or set `certificate`"
                )
            }
            other => format!("it {other}"),
        };
        Some(format!("from the client: {hint}"))
    };
    tls.accept(client)
        .await
        .map(|secured| Either::Right(Box::new(secured)))
        .map_err(advice)
}

/// The SASL session of a proxy that authenticates to a broker which limits its lifetime.
#[derive(Debug)]
pub(super) struct BrokerSession {
    session: Session,
    usable_until: Moment,
}

impl BrokerSession {
    fn new(session: Session, began: Moment) -> Self {
        Self {
            usable_until: began + session.usable_for(),
            session,
        }
    }

    pub(super) fn is_due(&self, now: Moment) -> bool {
        now >= self.usable_until
    }

    /// Authenticates again, between two requests and between two responses. Responses to earlier
    /// requests go to `earlier`.
    pub(super) async fn renew(
        self,
        broker: &mut Stream<TcpStream>,
        clock: &Clock,
        earlier: &mut Vec<Bytes>,
    ) -> io::Result<Option<Self>> {
        let with_prefix = |frame: Bytes| earlier.push(with_length(&frame));
        let began = clock.now();
        let session = self
            .session
            .renew(broker, &mut FrameReader::default(), with_prefix)
            .await
            .map_err(io::Error::other)?;
        Ok(session.map(|session| Self::new(session, began)))
    }
}

pub(super) async fn connect(
    target: HostPort,
    security: Security,
    clock: Clock,
) -> io::Result<(Stream<TcpStream>, Option<BrokerSession>)> {
    let stream = chaos_kafka::net::tcp::connect(&target.host, target.port).await?;
    stream.set_nodelay(true)?;
    let (stream, session) = security
        .open(stream, &target.host, &"chaos-proxy".into())
        .await
        .map_err(io::Error::other)?;
    Ok((
        stream,
        session.map(|session| BrokerSession::new(session, clock.now())),
    ))
}

/// Why the proxy's handshake with a broker has failed. A broker that is stopping closes
/// connections, which says nothing about security.
pub(super) fn failure_in(error: &io::Error) -> Option<(Handshake, String)> {
    use HandshakeError::{Denied, MechanismRefused, SaslRefused, Scram, Token};
    let failure = error.get_ref()?.downcast_ref::<HandshakeError>()?;
    let is_sasl = matches!(
        failure,
        MechanismRefused { .. } | SaslRefused(_) | Denied(_) | Scram(_) | Token(_)
    );
    failure.is_authentication().then(|| {
        (
            if is_sasl {
                Handshake::Sasl
            } else {
                Handshake::Tls
            },
            failure.to_string(),
        )
    })
}
