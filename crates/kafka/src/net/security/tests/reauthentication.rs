//! Re-authentication of a producer's connection (KIP-368).

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;

use kafka_protocol::messages::ApiKey;
use tokio::io::DuplexStream;

use super::super::Stream;
use super::*;
use crate::core::connections::ConnectionId;
use crate::net::link::{Link, LinkEvent};
use crate::wire::frame::correlation_id_of;
use crate::wire::producer_messages::encode_api_versions;
use chaos_common::ids::BrokerId;

const LIFETIME_MS: i64 = 100_000;

struct Client {
    link: Link<Stream<DuplexStream>>,
    clock: Clock,
}

impl Client {
    async fn of(broker: Broker) -> Self {
        let security =
            Security::new(None, Some(credentials(broker.mechanisms[0], PASSWORD))).unwrap();
        let stream = Broker {
            lifetime_ms: LIFETIME_MS,
            ..broker
        }
        .start();
        let connecting = async move {
            security
                .open(stream, "", &StrBytes::default())
                .await
                .map_err(std::io::Error::other)
        };
        let mut client = Self {
            link: Link::new(ConnectionId(1), BrokerId(1), Box::pin(connecting)),
            clock: Clock::manual(),
        };
        assert_eq!(client.events(1).await, ["connected"]);
        client
    }

    fn send_after(&mut self, seconds: u64, correlation_id: i32) {
        self.clock.advance(Duration::from_secs(seconds));
        self.link.send(
            encode_api_versions(correlation_id, &StrBytes::default(), 4)
                .unwrap()
                .into(),
            &self.clock,
        );
    }

    /// Polls until there are at least `count` events.
    async fn events(&mut self, count: usize) -> Vec<String> {
        let mut events = Vec::new();
        let polls = poll_fn(|context| {
            self.link.poll(context, &self.clock, &mut events);
            if events.len() < count {
                Poll::Pending
            } else {
                Poll::Ready(())
            }
        });
        tokio::time::timeout(Duration::from_secs(1), polls)
            .await
            .unwrap();
        let describe = |item| match item {
            LinkEvent::Connected(..) => "connected".to_owned(),
            LinkEvent::Written(..) => "written".to_owned(),
            LinkEvent::Frame(_, _, frame) => {
                format!("response {}", correlation_id_of(&frame).unwrap())
            }
            LinkEvent::AuthFailed(_, _, failure, _) => failure.text,
            _ => "closed".to_owned(),
        };
        events.into_iter().map(describe).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn a_due_session_is_renewed_before_the_next_request_and_earlier_responses_arrive() {
    for (mechanism, rounds) in [(Mechanism::Plain, 1), (Mechanism::ScramSha256, 2)] {
        let broker = Broker::with_sasl(&[mechanism], PASSWORD);
        let requests = Arc::clone(&broker.requests);
        let mut client = Client::of(broker).await;
        for _ in 0..2 {
            requests.lock().unwrap().clear();
            client.send_after(84, 1);
            assert_eq!(client.events(1).await, ["written"]);
            client.send_after(1, 2);
            assert_eq!(
                client.events(3).await,
                ["response 1", "written", "response 2"]
            );
            let login = [
                vec![ApiKey::SaslHandshake],
                vec![ApiKey::SaslAuthenticate; rounds],
            ]
            .concat();
            assert_eq!(
                *requests.lock().unwrap(),
                [vec![ApiKey::ApiVersions], login, vec![ApiKey::ApiVersions]].concat()
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_rejected_renewal_closes_the_connection_as_an_authentication_failure() {
    let mut client = Client::of(Broker {
        logins_max: Some(1),
        ..Broker::with_sasl(&[Mechanism::Plain], PASSWORD)
    })
    .await;
    client.send_after(200, 1);
    assert_eq!(client.events(1).await, ["the user was deleted"]);
    assert!(client.link.is_closed());
}
