//! Framing, and input that is not valid Kafka.

use bytes::{BufMut, Bytes};
use kafka_protocol::messages::MetadataRequest;
use proptest::prelude::*;
use proptest::sample::Index;

use super::samples::*;
use super::{Connection, Framer, assert_violation, fuzz};
use crate::wire::frame::with_length;

#[test]
fn frames_are_cut_at_any_two_bytes() {
    let expected = [
        with_length(b"first frame"),
        with_length(b""),
        with_length(b"x"),
        with_length(&[9; 16]),
    ];
    let stream = Bytes::from(expected.concat());
    for (first, second) in
        (0..=stream.len()).flat_map(|second| (0..=second).map(move |first| (first, second)))
    {
        for reads_in_place in [false, true] {
            let mut framer = Framer::new(16);
            let mut frames = Vec::new();
            for mut chunk in [
                stream.slice(..first),
                stream.slice(first..second),
                stream.slice(second..),
            ] {
                if let Some(mut rest) = framer.rest()
                    && reads_in_place
                {
                    rest.put_slice(&chunk.split_to(rest.remaining_mut().min(chunk.len())));
                }
                framer.push(chunk, &mut frames).unwrap();
            }
            assert_eq!(frames, expected, "cut at {first} and {second}");
            assert!(framer.rest().is_none());
        }
    }
}

#[test]
fn frames_within_one_read_are_slices_of_it() {
    let stream = Bytes::from([with_length(b"one"), with_length(b"two")].concat());
    let mut frames = Vec::new();
    Framer::new(16).push(stream.clone(), &mut frames).unwrap();
    assert_eq!(
        frames
            .iter()
            .map(|frame| frame.as_ptr())
            .collect::<Vec<_>>(),
        [stream.as_ptr(), stream[7..].as_ptr()]
    );
}

#[test]
fn an_impossible_length_is_explained() {
    let rows: [(&[u8], &str); 5] = [
        (&[0, 0, 0, 17], "a frame declares 17 bytes; the limit is 16"),
        (&[0xff; 4], "a frame declares -1 bytes"),
        (b"GET / HTTP/1.1", "a frame declares 1195725856 bytes"),
        (&[0x16, 3, 1, 2, 0], "TLS handshake"),
        (&[0x15, 3, 3, 0, 2], "TLS alert"),
    ];
    for (bytes, text) in rows {
        for chunk_bytes in [1, 100] {
            let mut framer = Framer::new(16);
            let mut frames = Vec::new();
            let stream = [&with_length(b"ok"), bytes].concat();
            let pushed = stream
                .chunks(chunk_bytes)
                .try_for_each(|chunk| framer.push(Bytes::copy_from_slice(chunk), &mut frames));
            assert!(
                pushed.as_ref().is_err_and(|why| why.contains(text)),
                "{pushed:?}"
            );
            assert_eq!(frames, [with_length(b"ok")]);
        }
    }
}

#[test]
fn a_malformed_request_closes_the_connection_and_is_not_observed() {
    let many_topics = [&500_001_i32.to_be_bytes()[..], &vec![0; 1_000_002]].concat();
    let rows = [
        (
            with_length(b""),
            "a request of 0 bytes is shorter than a header",
        ),
        (
            raw_request(-1, 0, &[]),
            "a request header is invalid (API key -1",
        ),
        (raw_request(3, -1, &[]), "version -1"),
        (
            with_length(&[0, 3, 0, 1, 0, 0, 0, 7, 0x7f, 0xff]),
            "client ID of 32767 bytes",
        ),
        (
            raw_request(3, 1, &[0x7f, 0xff, 0xff, 0xff]),
            "a Metadata request of version 1 is invalid: an array declares 2147483647 elements",
        ),
        (
            raw_request(3, 12, &[0, 0xff, 0xff, 0xff, 0xff, 0x0f]),
            "an array declares 4294967294 elements",
        ),
        (
            raw_request(3, 12, &[0xff, 0xff, 0xff, 0xff, 0x0f]),
            "more than 500000 elements",
        ),
        (raw_request(3, 1, &many_topics), "more than 500000 elements"),
        (
            raw_request(3, 1, &[0, 0, 0, 1, 0, 1, 0xff]),
            "a Metadata request of version 1 is invalid",
        ),
        (
            raw_request(
                0,
                3,
                &[0xff, 0xff, 0, 1, 0, 0, 0, 0, 0x7f, 0xff, 0xff, 0xff],
            ),
            "an array declares 2147483647 elements",
        ),
        (
            raw_request(1, 4, &[0x7f; 21]),
            "an array declares 2139062143 elements",
        ),
        (
            raw_request(8, 10, &[0, 1, 0, 0, 0, 0, 1, 0, 0xff, 0xff, 0x7f]),
            "an array declares 2097150 elements",
        ),
    ];
    for (frame, text) in rows {
        let mut connection = Connection::new();
        assert_violation(connection.send(&frame), text);
        assert!(connection.calls.is_empty());
    }
}

#[test]
fn every_truncation_of_a_decoded_request_closes_the_connection() {
    for [request, _] in exchanges()
        .iter()
        .filter(|[request, _]| [0, 1, 3, 8, 18].contains(&request[5]))
    {
        for cut in 4..request.len() {
            assert_violation(
                Connection::new().send(&with_length(&request[4..cut])),
                "request",
            );
        }
    }
}

#[test]
fn a_malformed_or_unexpected_response_closes_the_connection() {
    let response = |id| response_frame(id, 1, &MetadataRequest::response(1));
    assert_violation(
        Connection::new().receive(Some(response(7))),
        "matches no request",
    );
    let huge = with_length(&[0, 0, 0, 7, 0x7f, 0xff, 0xff, 0xff]);
    for (frame, text) in [
        (response(8), "matches no request"),
        (with_length(b""), "matches no request"),
        (huge, "declares 2147483647 elements"),
    ] {
        let mut connection = Connection::new();
        connection
            .send(&request_frame(7, 1, &MetadataRequest::request(1)))
            .unwrap();
        assert_violation(connection.receive(Some(frame)), text);
    }
}

#[test]
fn the_fuzzer_gets_through_valid_streams() {
    for exchange in exchanges() {
        assert_eq!(fuzz(&stream(31, &exchange)), 4, "{exchange:?}");
    }
}

#[test]
fn mutated_streams_never_panic_or_multiply_frames() {
    let exchanges = exchanges();
    let byte = prop_oneof![any::<u8>(), Just(0), Just(0x7f), Just(0xff)];
    let mutations = prop::collection::vec((any::<Index>(), byte), 0..4);
    proptest!(ProptestConfig::with_cases(2_000), |(
        fault in 0..20_u8, which in any::<Index>(), mutations in mutations
    )| {
        let mut stream = stream(fault, which.get(&exchanges));
        for (at, byte) in &mutations {
            *at.get_mut(&mut stream) = *byte;
        }
        // A changed length can add frames, but each has a prefix of 4 bytes and gives at most one
        // frame in each direction.
        let frames_max = if mutations.is_empty() { 4 } else { stream.len() / 2 };
        prop_assert!(fuzz(&stream) <= frames_max);
    });
}
