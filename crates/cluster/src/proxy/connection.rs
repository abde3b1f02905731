//! One proxied connection: moves bytes between two sockets as directed by `flow`.
//!
//! The proxy must be transparent to the client: closes and resets are forwarded in both directions,
//! and the client's connection is reset at once if the broker is unreachable.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use futures_util::future::OptionFuture;
use rand_chacha::ChaCha12Rng;
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_util::io::poll_read_buf;
use tokio_util::sync::CancellationToken;

use super::decoder::Decoder;
use super::flow::{Directive, Flow, Side};
use super::handshakes::{self, BrokerSession, ClientStream, socket_of};
use super::identify::ClientIdentifier;
use super::pace::Lane;
use super::pipe::{Due, StreamEnd};
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{BrokerId, HostPort};
use chaos_kafka::net::security::Stream;
use chaos_kafka::proxy::{Handshake, ProxyEvent};
use chaos_model::{ClientFault, ClientLinks};

const READ_BYTES: usize = 64 * 1024;

/// A shorter read is copied, so that a few waiting bytes do not keep a whole buffer alive.
const COPIED_BYTES_MAX: usize = 4 * 1024;

/// Time for a broker to handle a request that is delivered late.
const HANDLE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct ThreadState {
    pub(super) clock: Clock,
    consumers: watch::Receiver<BTreeSet<String>>,
    buffer: RefCell<BytesMut>,
    lanes: RefCell<BTreeMap<LinkKey, Rc<Lanes>>>,
    /// Connections that could not be accepted or opened for lack of file descriptors.
    pub(super) refused: Arc<AtomicU64>,
}

/// A link with its own bandwidth limit: to one broker, from all clients or from one group.
type LinkKey = (BrokerId, Option<String>);

/// A link's two directions, indexed by the side that sends.
type Lanes = [Cell<Lane>; 2];

impl ThreadState {
    pub(super) fn new(
        clock: Clock,
        refused: Arc<AtomicU64>,
        consumers: watch::Receiver<BTreeSet<String>>,
    ) -> Self {
        Self {
            clock,
            consumers,
            buffer: RefCell::default(),
            lanes: RefCell::default(),
            refused,
        }
    }

    /// Reads at most `room` bytes. `None`: the end of the stream.
    fn read(
        &self,
        context: &mut Context<'_>,
        stream: &mut (impl AsyncRead + Unpin),
        room: usize,
    ) -> Poll<io::Result<Option<Bytes>>> {
        let mut buffer = self.buffer.borrow_mut();
        buffer.clear();
        buffer.reserve(READ_BYTES);
        let read = poll_read_buf(Pin::new(stream), context, &mut (&mut *buffer).limit(room));
        read.map_ok(|count| match count {
            0 => None,
            1..=COPIED_BYTES_MAX => Some(Bytes::copy_from_slice(&buffer)),
            _ => Some(buffer.split().freeze()),
        })
    }

    pub(super) fn count_fd_error(&self, error: &io::Error) {
        // EMFILE and ENFILE on every Unix.
        if matches!(error.raw_os_error(), Some(23 | 24)) {
            self.refused.fetch_add(1, Ordering::Relaxed);
        }
    }
}

#[derive(Debug)]
pub(super) struct Connection {
    pub(super) broker: BrokerId,
    /// The broker's own listener.
    pub(super) target: HostPort,
    pub(super) links: watch::Receiver<Arc<ClientLinks>>,
    pub(super) thread: Rc<ThreadState>,
    pub(super) rng: ChaCha12Rng,
    /// `None`: bytes pass without being decoded, and the client ID names the group.
    pub(super) decoder: Option<Decoder>,
}

struct Session {
    connection: Connection,
    identifier: ClientIdentifier,
    group: Option<String>,
    flow: Flow,
    directive: Directive,
    lanes: Rc<Lanes>,
    login: Option<BrokerSession>,
    /// A request has been written to the broker in part.
    is_within_request: bool,
    /// A request waits until the proxy has authenticated again.
    awaits_login: bool,
}

impl Connection {
    /// The fault for a client whose id has not arrived yet. If some group is exempt from a reset,
    /// the connection waits for the id.
    fn fault_until_identified(&mut self) -> ClientFault {
        let links = self.links.borrow_and_update();
        match links.fault(self.broker, None) {
            ClientFault::Reset if !links.is_so(self.broker, None, ClientFault::Reset) => {
                ClientFault::BlackHole
            }
            fault => fault,
        }
    }

    pub(super) async fn serve(mut self, client: TcpStream) {
        let group = self
            .decoder
            .as_ref()
            .map(|decoder| decoder.group().to_owned());
        let mut identifier = ClientIdentifier::default();
        let fault = if group.is_some() {
            identifier.finish();
            self.links
                .borrow_and_update()
                .fault(self.broker, group.as_deref())
        } else {
            self.fault_until_identified()
        };
        let (flow, directive) = Flow::begin(fault, self.thread.clock.now());
        let mut session = Session {
            connection: self,
            identifier,
            group,
            flow,
            directive,
            lanes: Rc::default(),
            login: None,
            is_within_request: false,
            awaits_login: false,
        };
        session.choose_lanes();
        // Disable Nagle's algorithm, which would delay small requests.
        if client.set_nodelay(true).is_err() {
            return;
        }
        let Some(mut client) = session.accept(client).await else {
            return;
        };
        let Some(mut broker) = session.connect_to_broker(&mut client).await else {
            return;
        };
        if session.pump(&mut client, &mut broker).await == Directive::CloseBroker {
            drop(broker);
            session.serve_half_open(&mut client).await;
        } else if let Some((request, delay)) = session
            .connection
            .decoder
            .as_mut()
            .and_then(Decoder::take_held)
        {
            drop((session, client));
            tokio::time::sleep(delay).await;
            // A broker that has closed the connection does not get the request, as without a proxy.
            let _ = tokio::time::timeout(HANDLE_TIMEOUT, deliver(&mut broker, &request)).await;
        }
    }
}

/// Keeps the connection open until it is cancelled, because a broker discards the requests of a
/// closed one.
async fn deliver(broker: &mut Stream<TcpStream>, request: &[u8]) -> io::Result<u64> {
    broker.write_all(request).await?;
    broker.flush().await?;
    tokio::io::copy(broker, &mut tokio::io::sink()).await
}

impl Session {
    /// `None`: the connection has ended.
    async fn accept(&mut self, client: TcpStream) -> Option<ClientStream> {
        if self.directive != Directive::Continue {
            reset(&client);
            return None;
        }
        let accepted = handshakes::accept(client, self.connection.decoder.as_ref()).await;
        match (accepted, &mut self.connection.decoder) {
            (Ok(client), _) => return Some(client),
            (Err(Some(why)), Some(decoder)) => {
                decoder.observe(ProxyEvent::HandshakeFailed(Handshake::Tls, &why));
                decoder.observe(ProxyEvent::Violation(&why));
            }
            (Err(_), decoder) => {
                for decoder in decoder.iter_mut() {
                    decoder.closed(Side::Client);
                }
            }
        }
        None
    }

    /// Connects to the broker once the link is not a black hole. `None`: the client's connection
    /// ended first.
    async fn connect_to_broker(&mut self, client: &mut ClientStream) -> Option<Stream<TcpStream>> {
        let security = self
            .connection
            .decoder
            .as_ref()
            .map(|decoder| decoder.config().security.clone())
            .unwrap_or_default();
        let mut connecting = Box::pin(handshakes::connect(
            self.connection.target.clone(),
            security,
            self.connection.thread.clock.clone(),
        ));
        loop {
            self.reload_fault_if_changed();
            if self.directive != Directive::Continue {
                reset(socket_of(client));
                return None;
            }
            if self.flow.is_finished(Side::Client) {
                // The client closed before the broker was reached.
                return None;
            }
            let may_pass = !self.flow.is_black_hole();
            let mut links = self.connection.links.clone();
            tokio::select! {
                connected = &mut connecting, if may_pass => {
                    let (broker, login) = connected.inspect_err(
                        |error| self.fail(client, error)
                    ).ok()?;
                    self.login = login;
                    return Some(broker);
                }
                () = poll_fn(|context| progress(self.read(context, client, Side::Client))) => {}
                open = links.changed() => open.ok()?,
            }
        }
    }

    fn fail(&self, client: &ClientStream, error: &io::Error) {
        self.connection.thread.count_fd_error(error);
        if let Some((decoder, (handshake, failure))) = self
            .connection
            .decoder
            .as_ref()
            .zip(handshakes::failure_in(error))
        {
            decoder.observe(ProxyEvent::HandshakeFailed(
                handshake,
                &format!("the broker {failure}"),
            ));
            decoder.observe(ProxyEvent::TlsFailed(&failure));
        }
        reset(socket_of(client));
    }

    /// Authenticates to the broker again, if a request waits for that and no response has been read
    /// in part.
    async fn renew_login(&mut self, client: &ClientStream, broker: &mut Stream<TcpStream>) {
        let is_ready = self
            .connection
            .decoder
            .as_mut()
            .is_some_and(|decoder| decoder.framer(Side::Broker).is_between_frames());
        let Some(login) = self.login.take_if(|_| is_ready) else {
            return;
        };
        let mut earlier = Vec::new();
        let renewed = login
            .renew(broker, &self.connection.thread.clock, &mut earlier)
            .await;
        let now = self.now();
        for frame in earlier {
            self.on_received(Side::Broker, frame, now);
        }
        match renewed {
            Ok(login) => {
                self.login = login;
                self.awaits_login = false;
            }
            Err(error) => {
                self.fail(client, &error);
                self.directive = Directive::Reset;
            }
        }
    }

    /// Moves bytes until the connection has ended (`Continue`), is reset, or is half open.
    async fn pump(
        &mut self,
        client: &mut ClientStream,
        broker: &mut Stream<TcpStream>,
    ) -> Directive {
        let clock = self.connection.thread.clock.clone();
        loop {
            if self.awaits_login {
                self.renew_login(client, broker).await;
            }
            self.reload_fault_if_changed();
            if self.directive == Directive::Reset {
                reset(socket_of(client));
                reset(broker.socket());
            }
            if self.directive != Directive::Continue || self.flow.is_over() {
                return self.directive;
            }
            let now = self.now();
            let mut links = self.connection.links.clone();
            let next_at = self
                .flow
                .next_at(now)
                .into_iter()
                .chain(
                    self.connection
                        .decoder
                        .as_ref()
                        .and_then(|decoder| decoder.next_at(now)),
                )
                .min();
            let gate = self.connection.decoder.as_ref().and_then(Decoder::gate);
            let transfer = poll_fn(|context| {
                let requests = self.read(context, client, Side::Client)
                    | self.write(context, broker, Side::Broker);
                progress(
                    requests
                        | self.read(context, broker, Side::Broker)
                        | self.write(context, client, Side::Client),
                )
            });
            tokio::select! {
                biased;
                () = transfer => {}
                () = clock.sleep_until(next_at) => {}
                Some(()) = OptionFuture::from(gate.map(CancellationToken::cancelled_owned)) => {}
                open = links.changed() => if open.is_err() { return Directive::Continue },
            }
        }
    }

    /// Simulates a half-open connection after the broker's side is closed: discards the client's
    /// bytes and sends nothing.
    async fn serve_half_open(&mut self, client: &mut ClientStream) {
        self.directive = Directive::Continue;
        while self.directive == Directive::Continue && !self.flow.is_finished(Side::Client) {
            let mut links = self.connection.links.clone();
            tokio::select! {
                () = poll_fn(|context| progress(self.read(context, client, Side::Client))) => {}
                open = links.changed() => if open.is_err() { return } else { self.reload_fault() },
            }
        }
        if self.directive == Directive::Reset {
            reset(socket_of(client));
        }
    }

    /// Reads what a side has sent. Returns whether anything changed.
    fn read(
        &mut self,
        context: &mut Context<'_>,
        stream: &mut (impl AsyncRead + Unpin),
        side: Side,
    ) -> bool {
        if self.reload_fault_if_changed() {
            return true;
        }
        let room = self.flow.read_capacity(side).min(READ_BYTES);
        if room == 0
            || self.directive != Directive::Continue
            || (side == Side::Client
                && self
                    .connection
                    .decoder
                    .as_ref()
                    .is_some_and(Decoder::is_full))
        {
            return false;
        }
        let read = match self
            .connection
            .decoder
            .as_mut()
            .and_then(|decoder| decoder.framer(side).rest())
        {
            Some(mut rest) => poll_read_buf(Pin::new(stream), context, &mut rest)
                .map_ok(|count| (count > 0).then(Bytes::new)),
            None => self.connection.thread.read(context, stream, room),
        };
        let Poll::Ready(read) = read else {
            return false;
        };
        let now = self.now();
        match read {
            Ok(Some(bytes)) => self.on_received(side, bytes, now),
            Ok(None) => self.finish(side, StreamEnd::Closed, now),
            // A TLS peer closed without `close_notify`.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                self.finish(side, StreamEnd::Closed, now);
            }
            Err(_) => self.finish(side, StreamEnd::Reset, now),
        }
        true
    }

    fn finish(&mut self, side: Side, end: StreamEnd, now: Moment) {
        if side == Side::Client {
            let buffered = self.identifier.finish();
            self.enqueue(side, buffered, now);
            if let Some(decoder) = &mut self.connection.decoder {
                decoder.closed(Side::Client);
            }
        }
        self.flow.finish(side, end, now);
    }

    /// Handles received bytes. The client's first bytes identify its group.
    fn on_received(&mut self, side: Side, bytes: Bytes, now: Moment) {
        if let Some(decoder) = &mut self.connection.decoder {
            match decoder.frames(side, bytes, now, &mut self.connection.rng) {
                Some(frames) => {
                    for frame in frames {
                        self.enqueue(side, frame, now);
                    }
                }
                None => self.directive = Directive::Reset,
            }
            return;
        }
        if side == Side::Broker || self.identifier.is_finished() {
            return self.enqueue(side, bytes, now);
        }
        let identified = self
            .identifier
            .push(&bytes, &self.connection.thread.consumers.borrow());
        if let Some((bytes, group)) = identified {
            self.group = group;
            let fault = self
                .connection
                .links
                .borrow()
                .fault(self.connection.broker, self.group.as_deref());
            let directive = self.flow.apply_initial(fault, now);
            if directive != Directive::Continue {
                self.directive = directive;
            }
            self.choose_lanes();
            self.enqueue(side, bytes, now);
        }
    }

    fn enqueue(&mut self, side: Side, bytes: Bytes, now: Moment) {
        let lane = &self.lanes[side as usize];
        let mut passing = lane.get();
        self.flow
            .enqueue(side, bytes, now, &mut passing, &mut self.connection.rng);
        lane.set(passing);
    }

    /// A fault applies from the moment it is set, so call this before reading or forwarding
    /// anything.
    fn reload_fault_if_changed(&mut self) -> bool {
        // An error means that the proxy's handle was dropped, so no more changes can come.
        let has_changed = self.connection.links.has_changed().unwrap_or(false);
        if has_changed {
            self.reload_fault();
        }
        has_changed
    }

    /// Reloads this connection's fault after the link faults changed.
    fn reload_fault(&mut self) {
        let fault = if self.identifier.is_finished() {
            self.connection
                .links
                .borrow_and_update()
                .fault(self.connection.broker, self.group.as_deref())
        } else {
            self.connection.fault_until_identified()
        };
        let directive = self.flow.change(fault, self.now());
        if directive != Directive::Continue {
            self.directive = directive;
        }
        self.choose_lanes();
    }

    /// Selects the link whose bandwidth limit applies to this connection.
    fn choose_lanes(&mut self) {
        let group = self.group.as_deref().filter(|group| {
            self.connection
                .links
                .borrow()
                .has_own(self.connection.broker, group)
        });
        let key = (self.connection.broker, group.map(str::to_owned));
        self.lanes = Rc::clone(
            self.connection
                .thread
                .lanes
                .borrow_mut()
                .entry(key)
                .or_default(),
        );
    }

    fn write(
        &mut self,
        context: &mut Context<'_>,
        stream: &mut (impl AsyncWrite + Unpin),
        to: Side,
    ) -> bool {
        if to == Side::Broker
            && self
                .connection
                .decoder
                .as_ref()
                .and_then(Decoder::gate)
                .is_some()
        {
            return false;
        }
        let now = self.now();
        let mut stream = Pin::new(stream);
        let mut has_changed = false;
        let is_login_due = self.login.as_ref().is_some_and(|login| login.is_due(now));
        while self.directive == Directive::Continue {
            let mut decoder = self
                .connection
                .decoder
                .as_mut()
                .filter(|_| to == Side::Client && !self.flow.is_black_hole());
            let due = match &mut decoder {
                Some(decoder) => decoder.due(
                    &mut self.flow,
                    now,
                    &mut self.connection.rng,
                    &mut has_changed,
                ),
                None => self.flow.due(to, now),
            };
            let written = match due {
                None => break,
                Some(Due::Bytes(_))
                    if to == Side::Broker && !self.is_within_request && is_login_due =>
                {
                    has_changed |= !std::mem::replace(&mut self.awaits_login, true);
                    break;
                }
                Some(Due::Bytes(bytes)) => stream
                    .as_mut()
                    .poll_write(context, bytes)
                    .map_ok(|count| Some((count, count < bytes.len()))),
                // Ignore the error if the peer is already gone.
                Some(Due::StreamEnd(StreamEnd::Closed)) => {
                    stream.as_mut().poll_shutdown(context).map(|_| Ok(None))
                }
                Some(Due::StreamEnd(StreamEnd::Reset)) => {
                    Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()))
                }
            };
            match (written, decoder) {
                (Poll::Pending, _) => return has_changed,
                (Poll::Ready(Ok(Some((count, _)))), Some(decoder)) => decoder.advance(count),
                (Poll::Ready(Ok(Some((count, is_partial)))), None) => {
                    self.is_within_request = is_partial;
                    self.flow.advance(to, count);
                }
                (Poll::Ready(Ok(None)), decoder) => {
                    if let Some(decoder) = decoder {
                        decoder.closed(Side::Broker);
                    }
                    self.flow.ended(to);
                }
                // The peer is gone: reset the other side, as the kernel would.
                (Poll::Ready(Err(_)), _) => self.directive = Directive::Reset,
            }
            has_changed = true;
        }
        // TLS buffers unwritten bytes. A failure surfaces in the next read.
        let _ = stream.poll_flush(context);
        has_changed
    }

    fn now(&self) -> Moment {
        self.connection.thread.clock.now()
    }
}

fn progress(has_changed: bool) -> Poll<()> {
    if has_changed {
        Poll::Ready(())
    } else {
        Poll::Pending
    }
}

/// Makes the socket send RST instead of FIN when it is dropped.
fn reset(stream: &TcpStream) {
    // An error means that the connection is already closed.
    let _ = SockRef::from(stream).set_linger(Some(Duration::ZERO));
}
