//! Fake brokers that send garbage, never respond, or close the connection at once.

use chaos_fake_broker::{Call, Reply, listen_on_thread, prefixed};

/// How a fake broker handles a request.
type Behaviour = fn(Call) -> Reply;

/// Each behaviour's name and handler, and the message that `chaos trace` must print for it.
pub(super) const BEHAVIOURS: [(&str, Behaviour, &str); 5] = [
    (
        "garbage",
        |_| Reply::raw(vec![0xa5; 300]).then_close(),
        "sent a malformed response: invalid frame length -",
    ),
    (
        "web",
        |_| Reply::raw("HTTP/1.1 400 Bad Request\r\n\r\n").then_close(),
        "sent a malformed response: invalid frame length 1213486160",
    ),
    (
        "nonsense",
        |call| well_framed(&call).then_close(),
        "sent a malformed response: cannot decode",
    ),
    ("silence", |_| Reply::silence(), "no response within 2.0 s"),
    ("hang-up", |_| Reply::close(), "closed the connection"),
];

/// The length and correlation ID of a response, but no valid body.
fn well_framed(call: &Call) -> Reply {
    Reply::raw(prefixed(
        &[&call.correlation_id.to_be_bytes()[..], &[0xff; 20]].concat(),
    ))
}

/// Starts a broker that runs until the process exits, and returns its port.
pub(super) fn start(behaviour: Behaviour) -> u16 {
    listen_on_thread(move || behaviour).port()
}
