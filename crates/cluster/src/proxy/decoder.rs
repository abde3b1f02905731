//! Joins a connection to the protocol logic (`kafka::proxy`), on the client's side of any link
//! fault: a request is observed when the client sends it, and a response when the client gets it.

use std::net::Ipv4Addr;
use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::{Buf, Bytes};
use rand_chacha::ChaCha12Rng;
use tokio_util::sync::CancellationToken;

use super::flow::{Flow, Side};
use super::kafka_proxy::{PROBE_INSTANCE, ProxyConfig, ProxyState, Trigger};
use super::listeners::Listener;
use super::pipe::{Due, StreamEnd};
use chaos_common::clock::Moment;
use chaos_common::ids::AccessEvent;
use chaos_kafka::proxy::{
    Body, CloseReason, ConnectionSource, Fault, Framer, Login, ProxyEvent, Rules, Tap, TapContext,
};
use chaos_kafka::wire::frame::FRAME_BYTES_MAX;

/// The default of the brokers' `socket.request.max.bytes`.
const REQUEST_BYTES_MAX: usize = 100 << 20;

#[derive(Debug)]
pub(super) struct Decoder {
    listener: Rc<Listener>,
    source: ConnectionSource,
    /// The address that the client has connected to.
    host: Ipv4Addr,
    /// That address has fallen silent, and a request waits there.
    is_silent: bool,
    requests: Framer,
    responses: Framer,
    tap: Tap,
    /// The rest of the response that is being written.
    outgoing: Bytes,
    is_closed: bool,
    /// Cancelled by the fault `new-addresses`, which drops the connection.
    retired: CancellationToken,
    /// Requests wait until it is cancelled: see [`Trigger`].
    gate: Option<CancellationToken>,
}

impl Decoder {
    pub(super) fn new(
        listener: Rc<Listener>,
        source: ConnectionSource,
        retired: CancellationToken,
    ) -> Self {
        let requests = Framer::new(REQUEST_BYTES_MAX);
        let responses = Framer::new(FRAME_BYTES_MAX);
        let ProxyConfig {
            login, security, ..
        } = &listener.owner.shared.config;
        // A client's SASL requests must not reach a broker to which the proxy has authenticated.
        let login = login
            .clone()
            .or_else(|| security.has_sasl().then(Default::default))
            .map(Login::new);
        let this = Self {
            host: listener.host.get(),
            is_silent: false,
            listener,
            source,
            requests,
            responses,
            tap: Tap::new(login),
            outgoing: Bytes::new(),
            is_closed: false,
            retired,
            gate: None,
        };
        this.observe(ProxyEvent::Opened);
        this
    }

    fn shared(&self) -> &ProxyState {
        &self.listener.owner.shared
    }

    pub(super) fn group(&self) -> &str {
        &self.shared().config.group
    }

    pub(super) fn config(&self) -> &ProxyConfig {
        &self.shared().config
    }

    pub(super) fn is_probe(&self) -> bool {
        self.source.instance == PROBE_INSTANCE
    }

    pub(super) fn has_new_authority(&self) -> bool {
        self.shared()
            .faults
            .has_new_authority
            .load(Ordering::Relaxed)
    }

    pub(super) fn is_full(&self) -> bool {
        self.tap.is_full()
    }

    pub(super) fn next_at(&self, now: Moment) -> Option<Moment> {
        self.tap.next_at(now)
    }

    /// `Some` while requests must wait.
    pub(super) fn gate(&self) -> Option<CancellationToken> {
        self.gate
            .as_ref()
            .filter(|gate| !gate.is_cancelled())
            .cloned()
    }

    pub(super) fn take_held(&mut self) -> Option<(Bytes, Duration)> {
        self.tap.take_held()
    }

    pub(super) fn framer(&mut self, side: Side) -> &mut Framer {
        if side == Side::Client {
            &mut self.requests
        } else {
            &mut self.responses
        }
    }

    /// The frames that these bytes complete and that are to be forwarded. `None`: the connection
    /// must be reset.
    pub(super) fn frames(
        &mut self,
        side: Side,
        bytes: Bytes,
        now: Moment,
        rng: &mut ChaCha12Rng,
    ) -> Option<Vec<Bytes>> {
        if !self.is_silent
            && self
                .listener
                .names()
                .is_some_and(|names| names.zone.borrow().is_silent(self.source.node, self.host))
        {
            self.is_silent = true;
            self.tap.fall_silent(now);
            self.observe(ProxyEvent::Access(AccessEvent::SentToOldAddress));
        }
        let mut frames = Vec::new();
        let sender = if side == Side::Client {
            "client"
        } else {
            "broker"
        };
        let framed = self
            .framer(side)
            .push(bytes, &mut frames)
            .map_err(|why| CloseReason::Violation(format!("from the {sender}: {why}")));
        self.with_tap(now, rng, |tap, context| {
            framed?;
            if side == Side::Broker {
                Ok(frames)
            } else {
                frames
                    .into_iter()
                    .filter_map(|frame| tap.request(frame, context).transpose())
                    .collect()
            }
        })
    }

    /// The next bytes or end of stream to write to the client. Sets `has_changed` if a frame has
    /// left the flow, or a delay has begun, which needs a timer.
    pub(super) fn due(
        &mut self,
        flow: &mut Flow,
        now: Moment,
        rng: &mut ChaCha12Rng,
        has_changed: &mut bool,
    ) -> Option<Due<'_>> {
        if self.outgoing.is_empty() {
            let timer = self.tap.next_at(now);
            let arrived = || flow.pop(Side::Client, now).inspect(|_| *has_changed = true);
            let Some(next) =
                self.with_tap(now, rng, |tap, context| tap.next_response(arrived, context))
            else {
                return Some(Due::StreamEnd(StreamEnd::Reset));
            };
            self.outgoing = next.unwrap_or_default();
            *has_changed |= self.tap.next_at(now) != timer;
        }
        match flow.due(Side::Client, now) {
            _ if !self.outgoing.is_empty() => Some(Due::Bytes(&self.outgoing)),
            Some(Due::StreamEnd(end)) if self.tap.next_at(now).is_none() => {
                Some(Due::StreamEnd(end))
            }
            _ => None,
        }
    }

    pub(super) fn advance(&mut self, written: usize) {
        self.outgoing.advance(written);
    }

    /// Records that the client's connection has closed. Only the first call counts.
    pub(super) fn closed(&mut self, by: Side) {
        for call in self.tap.in_flight() {
            self.observe(ProxyEvent::Unanswered(call));
        }
        if !self.is_closed {
            let records = self
                .tap
                .unanswered_records(&mut self.shared().view.borrow_mut());
            for (partition, hashes) in &records {
                self.observe(ProxyEvent::UnansweredRecords(partition, hashes));
            }
        }
        if self.is_silent {
            self.observe(ProxyEvent::Access(AccessEvent::OldConnectionClosed));
        } else if by == Side::Client && self.has_new_authority() && !self.tap.has_begun() {
            // Not every client sends an alert.
            self.observe(ProxyEvent::Access(AccessEvent::UntrustedCertificate));
        }
        self.observe(ProxyEvent::Closed {
            by_client: by == Side::Client,
        });
        if !std::mem::replace(&mut self.is_closed, true) && by == Side::Broker {
            self.listener.detector.recheck();
        }
    }

    pub(super) fn observe(&self, observation: ProxyEvent<'_>) {
        if !self.is_closed && !self.is_probe() {
            self.shared().observer.observe(
                self.shared().thread.clock.now(),
                self.source,
                observation,
            );
        }
    }

    fn with_tap<T>(
        &mut self,
        now: Moment,
        rng: &mut ChaCha12Rng,
        work: impl FnOnce(&mut Tap, &mut TapContext<'_>) -> Result<T, CloseReason>,
    ) -> Option<T> {
        let owner = &self.listener.owner;
        let source = self.source;
        let is_probe = self.is_probe();
        let is_observed = !self.is_closed && !is_probe;
        let ProxyState {
            observer,
            faults,
            view,
            config,
            ..
        } = &*owner.shared;
        let mut listener = |node, address| owner.port_of(node, address);
        let mut observe = |observation: ProxyEvent<'_>| {
            match observation {
                ProxyEvent::Injected(_) => _ = faults.hits.fetch_add(1, Ordering::Relaxed),
                ProxyEvent::Access(event) if is_observed => faults.count(event),
                ProxyEvent::Request(call) if matches!(call.body, Body::Produce(_)) => {
                    if let Some(owner) = &config.owner {
                        owner.produced(call.bytes);
                    }
                }
                _ => {}
            }
            if is_observed {
                observer.observe(now, source, observation);
            }
            if let (
                ProxyEvent::Fired {
                    rule,
                    fault: Fault::Action,
                },
                Some(triggers),
            ) = (observation, &config.triggers)
            {
                let request = self
                    .gate
                    .insert(CancellationToken::new())
                    .clone()
                    .drop_guard();
                // The receiver ends with the load.
                let _ = triggers.send(Trigger {
                    rule,
                    instance: source.instance.unwrap_or(0),
                    request,
                });
            }
        };
        let rules = if is_probe {
            &mut Rules::default()
        } else {
            &mut *faults.rules()
        };
        let view = &mut view.borrow_mut();
        let phase = &|| observer.phase(now, source);
        let outcome = work(
            &mut self.tap,
            &mut TapContext {
                now,
                broker: source.node,
                view,
                rules,
                phase,
                rng,
                listener: &mut listener,
                observe: &mut observe,
            },
        );
        if let Err(CloseReason::Violation(why)) = &outcome {
            observe(ProxyEvent::Violation(why));
        }
        outcome.ok()
    }
}

impl Drop for Decoder {
    fn drop(&mut self) {
        if self.retired.is_cancelled() {
            self.observe(ProxyEvent::Injected(Duration::ZERO));
            self.observe(ProxyEvent::AddressChanged);
        }
        self.closed(Side::Broker);
    }
}
