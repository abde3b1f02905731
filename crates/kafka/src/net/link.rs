//! One connection of a producer: connects, reads, writes and re-authenticates (KIP-368). Polled by
//! `driver`.
//!
//! As in Java, re-authentication starts with the first request after most of the session has
//! passed. That request waits for it, under its own timeout, while responses to earlier requests
//! are still delivered.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::mem;
use std::pin::Pin;
use std::sync::mpsc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::core::connections::ConnectionId;
use crate::event::Failure;
use crate::net::failed::{self, FailedAt};
use crate::net::security::{HandshakeError, Session};
use crate::wire::frame::FrameReader;
use crate::wire::outgoing::OutgoingFrame;
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::BrokerId;

const READ_BYTES: usize = 64 * 1024;

thread_local! {
    static READ_BUFFER: RefCell<Vec<u8>> = RefCell::new(vec![0; READ_BYTES]);
}

/// A network event. They are collected so that the core is locked once per pass.
pub(super) enum LinkEvent {
    Connected(BrokerId, ConnectionId),
    ConnectFailed(BrokerId, ConnectionId, Cause),
    AuthFailed(BrokerId, ConnectionId, Failure, Cause),
    Disconnected(BrokerId, ConnectionId, Cause),
    Written(BrokerId, ConnectionId),
    Frame(BrokerId, ConnectionId, Bytes),
    Malformed(BrokerId, ConnectionId),
}

/// Where a connection failed, and the message.
type Cause = (FailedAt, String);

/// A connection attempt. It yields the SASL session if that will need re-authentication.
pub(super) type Connecting<S> = BoxFuture<'static, io::Result<(S, Option<Session>)>>;

/// One connection or attempt.
pub(super) struct Link<S> {
    pub(super) id: ConnectionId,
    node: BrokerId,
    state: LinkState<S>,
    outgoing: VecDeque<OutgoingFrame>,
}

enum LinkState<S> {
    Connecting(Connecting<S>),
    Open(Open<S>),
    Reauthenticating {
        login: BoxFuture<'static, io::Result<Open<S>>>,
        /// Responses to earlier requests. Drained after every poll of `login`.
        responses: mpsc::Receiver<Bytes>,
    },
    Closed,
}

struct Open<S> {
    stream: S,
    reader: FrameReader,
    /// Whether the stream may still buffer written data.
    is_unflushed: bool,
    session: Option<(Moment, Box<Session>)>,
}

impl<S> Open<S> {
    fn new(stream: S, reader: FrameReader, session: Option<Session>, clock: &Clock) -> Self {
        Self {
            stream,
            reader,
            is_unflushed: false,
            session: session.map(|session| (clock.now() + session.usable_for(), Box::new(session))),
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Send + Unpin + 'static> Link<S> {
    pub(super) fn new(id: ConnectionId, node: BrokerId, connecting: Connecting<S>) -> Self {
        Self {
            id,
            node,
            state: LinkState::Connecting(connecting),
            outgoing: VecDeque::new(),
        }
    }

    pub(super) fn is_closed(&self) -> bool {
        matches!(self.state, LinkState::Closed)
    }

    /// Queues a request. Re-authentication can start only between frames, so it requires an empty
    /// queue.
    pub(super) fn send(&mut self, frame: OutgoingFrame, clock: &Clock) {
        let is_due = matches!(
            &self.state,
            LinkState::Open(Open { session: Some((due, _)), .. }) if clock.now() >= *due
        );
        if is_due
            && self.outgoing.is_empty()
            && let LinkState::Open(Open {
                mut stream,
                mut reader,
                session: Some((_, session)),
                ..
            }) = mem::replace(&mut self.state, LinkState::Closed)
        {
            let clock = clock.clone();
            let (sender, responses) = mpsc::channel();
            let login = async move {
                let session = session
                    .renew(&mut stream, &mut reader, move |frame| {
                        drop(sender.send(frame));
                    })
                    .await;
                Ok(Open::new(
                    stream,
                    reader,
                    session.map_err(io::Error::other)?,
                    &clock,
                ))
            };
            self.state = LinkState::Reauthenticating {
                login: Box::pin(login),
                responses,
            };
        }
        self.outgoing.reserve_exact(1);
        self.outgoing.push_back(frame);
    }

    pub(super) fn poll(
        &mut self,
        context: &mut Context<'_>,
        clock: &Clock,
        events: &mut Vec<LinkEvent>,
    ) {
        let node = self.node;
        let id = self.id;
        let Poll::Ready(Err(end)) = self.advance(context, clock, events) else {
            return;
        };
        events.push(match end {
            LinkEnd::Malformed => return events.push(LinkEvent::Malformed(node, id)),
            LinkEnd::AuthFailed(failure, cause) => LinkEvent::AuthFailed(node, id, failure, cause),
            LinkEnd::Lost(cause) if matches!(self.state, LinkState::Connecting(_)) => {
                LinkEvent::ConnectFailed(node, id, cause)
            }
            LinkEnd::Lost(cause) => LinkEvent::Disconnected(node, id, cause),
        });
        self.state = LinkState::Closed;
    }

    fn advance(
        &mut self,
        context: &mut Context<'_>,
        clock: &Clock,
        events: &mut Vec<LinkEvent>,
    ) -> Poll<Result<(), LinkEnd>> {
        let node = self.node;
        let id = self.id;
        match &mut self.state {
            LinkState::Connecting(connecting) => {
                let (stream, session) = ready!(connecting.as_mut().poll(context))?;
                self.state =
                    LinkState::Open(Open::new(stream, FrameReader::default(), session, clock));
                events.push(LinkEvent::Connected(node, id));
            }
            LinkState::Reauthenticating { login, responses } => {
                let polled = login.as_mut().poll(context);
                events.extend(
                    responses
                        .try_iter()
                        .map(|frame| LinkEvent::Frame(node, id, frame)),
                );
                self.state = LinkState::Open(ready!(polled)?);
            }
            LinkState::Open(_) | LinkState::Closed => {}
        }
        let LinkState::Open(Open {
            stream,
            reader,
            is_unflushed,
            ..
        }) = &mut self.state
        else {
            return Poll::Pending;
        };
        // As in Java, read first, so that a failing write does not lose responses that have
        // arrived.
        poll_read(stream, reader, context, |frame| {
            events.push(LinkEvent::Frame(node, id, frame));
        })?;
        Poll::Ready(poll_write(
            stream,
            &mut self.outgoing,
            is_unflushed,
            context,
            || events.push(LinkEvent::Written(node, id)),
        ))
    }
}

enum LinkEnd {
    Lost(Cause),
    AuthFailed(Failure, Cause),
    Malformed,
}

impl LinkEnd {
    fn closed() -> Self {
        Self::Lost((
            FailedAt::Established,
            "the connection was closed by the other side".to_owned(),
        ))
    }
}

impl From<io::Error> for LinkEnd {
    fn from(error: io::Error) -> Self {
        let cause = failed::io_stage(&error);
        match auth_failure_in(&error) {
            Some(failure) => Self::AuthFailed(failure, cause),
            None => Self::Lost(cause),
        }
    }
}

/// The TLS or SASL failure that ended a connection, if that was the cause.
fn auth_failure_in(error: &io::Error) -> Option<Failure> {
    let at_connect = error
        .get_ref()
        .and_then(|inner| inner.downcast_ref::<HandshakeError>());
    match at_connect {
        Some(cause) => cause.is_authentication().then(|| cause.to_failure()),
        None => HandshakeError::refusal_in(error).map(|cause| cause.to_failure()),
    }
}

const SLICES_PER_WRITE: usize = 64;

fn poll_write<S: AsyncWrite + Unpin>(
    stream: &mut S,
    outgoing: &mut VecDeque<OutgoingFrame>,
    is_unflushed: &mut bool,
    context: &mut Context<'_>,
    mut written: impl FnMut(),
) -> Result<(), LinkEnd> {
    if outgoing.is_empty() && !*is_unflushed {
        return Ok(());
    }
    while !outgoing.is_empty() {
        let result = {
            let mut slices = [IoSlice::new(&[]); SLICES_PER_WRITE];
            let mut filled = 0;
            for frame in &*outgoing {
                filled += frame.fill(&mut slices[filled..]);
            }
            Pin::new(&mut *stream).poll_write_vectored(context, &slices[..filled])
        };
        let mut bytes = match result {
            Poll::Pending => return Ok(()),
            Poll::Ready(Ok(0)) => return Err(LinkEnd::closed()),
            Poll::Ready(Err(error)) => return Err(error.into()),
            Poll::Ready(Ok(bytes)) => bytes,
        };
        *is_unflushed = true;
        while let Some(frame) = outgoing.front_mut() {
            let part = bytes.min(frame.bytes());
            frame.advance(part);
            bytes -= part;
            if frame.bytes() > 0 {
                break;
            }
            outgoing.pop_front();
            written();
        }
    }
    if let Poll::Ready(flushed) = Pin::new(stream).poll_flush(context) {
        flushed?;
        *is_unflushed = false;
    }
    Ok(())
}

fn poll_read<S: AsyncRead + Unpin>(
    stream: &mut S,
    reader: &mut FrameReader,
    context: &mut Context<'_>,
    mut frame: impl FnMut(Bytes),
) -> Result<(), LinkEnd> {
    READ_BUFFER.with_borrow_mut(|buffer| {
        loop {
            let mut chunk = ReadBuf::new(buffer);
            match Pin::new(&mut *stream).poll_read(context, &mut chunk) {
                Poll::Pending => return Ok(()),
                Poll::Ready(Err(error)) => return Err(error.into()),
                Poll::Ready(Ok(())) if chunk.filled().is_empty() => return Err(LinkEnd::closed()),
                Poll::Ready(Ok(())) => reader.push(chunk.filled()),
            }
            loop {
                match reader.next_frame() {
                    Ok(Some(bytes)) => frame(bytes),
                    Ok(None) => break,
                    Err(_) => return Err(LinkEnd::Malformed),
                }
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, BufWriter, duplex};

    use super::*;

    #[tokio::test]
    async fn a_received_response_is_read_although_a_write_fails() {
        // A reset socket: it still has bytes to read, but writes fail.
        let (readable, mut peer) = duplex(64);
        peer.write_all(b"\0\0\0\x04good").await.unwrap();
        let (broken, _) = duplex(64);
        let outgoing = VecDeque::from([OutgoingFrame::from(bytes::BytesMut::from(
            &b"a request"[..],
        ))]);
        let clock = Clock::manual();
        let state = LinkState::Open(Open::new(
            tokio::io::join(readable, broken),
            FrameReader::default(),
            None,
            &clock,
        ));
        let mut link = Link {
            id: ConnectionId(1),
            node: BrokerId(1),
            state,
            outgoing,
        };
        let mut events = Vec::new();
        link.poll(
            &mut Context::from_waker(std::task::Waker::noop()),
            &clock,
            &mut events,
        );
        assert!(matches!(
            &events[..],
            [
                LinkEvent::Frame(_, _, frame), LinkEvent::Disconnected(..)
            ] if &frame[..] == b"good"
        ));
    }

    #[tokio::test]
    async fn buffered_data_is_flushed_later_without_another_write() {
        // A stream that buffers writes until a flush, as TLS may. It cannot be flushed while the
        // pipe is full.
        let (mut pipe, mut peer) = duplex(64);
        pipe.write_all(&[0; 64]).await.unwrap();
        let mut stream = BufWriter::new(pipe);
        let mut outgoing = VecDeque::from([OutgoingFrame::from(bytes::BytesMut::from(
            &b"a request"[..],
        ))]);
        let mut is_unflushed = false;
        for can_send in [false, true] {
            if can_send {
                peer.read_exact(&mut [0; 64]).await.unwrap();
            }
            let mut context = Context::from_waker(std::task::Waker::noop());
            assert!(
                poll_write(
                    &mut stream,
                    &mut outgoing,
                    &mut is_unflushed,
                    &mut context,
                    || {}
                )
                .is_ok()
            );
            assert_eq!((outgoing.len(), is_unflushed), (0, !can_send));
        }
        drop(stream);
        let mut sent = Vec::new();
        peer.read_to_end(&mut sent).await.unwrap();
        assert_eq!(sent, b"a request");
    }
}
