//! A proxied connection without sockets. The codec crate encodes what goes in and decodes what
//! comes out.

mod coordination;
mod existing_topics;
mod faults;
mod forwarding;
mod malformed;
mod namespace;
mod preconditions;
mod rules;
mod samples;

use std::fmt::Debug;
use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::ResponseHeader;
use kafka_protocol::protocol::{Decodable, HeaderVersion, Message, Request};
use rand::SeedableRng;
use rand_chacha::ChaCha12Rng;

use self::samples::{HOST, PORT, Sample, request_frame, response_frame};
use super::*;
use chaos_common::ids::{BrokerId, HostPort};

/// Broker N has the listener `LISTENER + N`.
const LISTENER: i32 = 20_000;

fn versions<M: Message>() -> RangeInclusive<i16> {
    M::VERSIONS.min..=M::VERSIONS.max
}

fn decoded<R: Request>(frame: &Bytes, version: i16) -> R::Response {
    let mut rest = frame.slice(4..);
    assert_eq!(frame[..4], u32::try_from(rest.len()).unwrap().to_be_bytes());
    ResponseHeader::decode(&mut rest, R::Response::header_version(version)).unwrap();
    let response = R::Response::decode(&mut rest, version).unwrap();
    assert!(rest.is_empty());
    response
}

fn contains(frame: &[u8], text: &str) -> bool {
    frame
        .windows(text.len())
        .any(|window| window == text.as_bytes())
}

#[track_caller]
fn assert_violation<T: Debug>(result: Result<T, CloseReason>, text: &str) {
    let close = result.unwrap_err();
    assert!(
        matches!(&close, CloseReason::Violation(why) if why.contains(text)),
        "{close:?} lacks {text:?}"
    );
}

struct Connection {
    tap: Tap,
    view: ProxyView,
    rng: ChaCha12Rng,
    rules: Rules,
    phase: ClientPhase,
    now: Moment,
    can_listen: bool,
    calls: Vec<Call>,
    replies: Vec<Reply>,
    injected: Vec<Duration>,
    fired: Vec<usize>,
    forwarded: usize,
}

impl Connection {
    fn new() -> Self {
        Self {
            tap: Tap::default(),
            view: ProxyView::default(),
            rng: ChaCha12Rng::seed_from_u64(1),
            rules: Rules::default(),
            phase: ClientPhase::Steady,
            now: Moment(1),
            can_listen: true,
            calls: Vec::new(),
            replies: Vec::new(),
            injected: Vec::new(),
            fired: Vec::new(),
            forwarded: 0,
        }
    }

    /// A connection whose client has received the sample metadata. The fault hits every later
    /// request.
    fn with(fault: impl Into<Option<Fault>>) -> Self {
        let mut first = Self::new();
        first.sample::<kafka_protocol::messages::MetadataRequest>(12);
        let mut rules = Rules::default();
        rules.replace_step_rule(fault.into().map(Rule::always));
        Self {
            view: first.view,
            rules,
            ..Self::new()
        }
    }

    fn in_context<T>(&mut self, work: impl FnOnce(&mut Tap, &mut TapContext<'_>) -> T) -> T {
        let mut listener = |broker: BrokerId, advertised: HostPort| {
            assert_eq!(
                (&*advertised.host, i32::from(advertised.port)),
                (HOST, PORT + broker.0)
            );
            if self.can_listen {
                Ok(u16::try_from(LISTENER + broker.0).unwrap())
            } else {
                Err(std::io::Error::other("no ports"))
            }
        };
        let mut observe = |event: ProxyEvent<'_>| match event {
            ProxyEvent::Request(call) => self.calls.push(call.clone()),
            ProxyEvent::Response { reply, .. } => self.replies.push(reply.clone()),
            ProxyEvent::Injected(time) => self.injected.push(time),
            ProxyEvent::Fired { rule, .. } => self.fired.push(rule),
            ProxyEvent::RejectedForGood => {}
            other => panic!("{other:?} is for the owner of the sockets to report"),
        };
        let broker = BrokerId(1);
        let now = self.now;
        let view = &mut self.view;
        let rules = &mut self.rules;
        let rng = &mut self.rng;
        let phase = self.phase;
        work(
            &mut self.tap,
            &mut TapContext {
                now,
                broker,
                view,
                rules,
                phase: &|| phase,
                rng,
                listener: &mut listener,
                observe: &mut observe,
            },
        )
    }

    fn send(&mut self, frame: &Bytes) -> Result<Option<Bytes>, CloseReason> {
        let sent = self.in_context(|tap, context| tap.request(frame.clone(), context))?;
        self.forwarded += usize::from(sent.is_some());
        Ok(sent)
    }

    /// The broker's frame must be taken if there is one.
    fn receive(&mut self, mut arrived: Option<Bytes>) -> Result<Option<Bytes>, CloseReason> {
        let received =
            self.in_context(|tap, context| tap.next_response(|| arrived.take(), context));
        assert_eq!(arrived, None);
        received
    }

    /// The frame that the client gets. The broker responds only to a request that reaches it.
    fn exchange<R: Request>(&mut self, version: i16, request: &R, response: &R::Response) -> Bytes {
        let sent = self.send(&request_frame(7, version, request)).unwrap();
        self.receive(sent.map(|_| response_frame(7, version, response)))
            .unwrap()
            .unwrap()
    }

    fn sample<R: Sample>(&mut self, version: i16) -> R::Response {
        decoded::<R>(
            &self.exchange(version, &R::request(version), &R::response(version)),
            version,
        )
    }

    fn partitions(&self) -> &[PartitionReply] {
        let Content::Partitions(partitions) = &self.replies.last().unwrap().content else {
            panic!("{:?}", self.replies)
        };
        partitions
    }
}
