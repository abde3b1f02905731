//! Brokers that answer garbage, nothing at all, or hang up at once.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

/// What such a broker does once it was asked.
type Manner = fn(TcpStream, Vec<u8>);

/// How they behave, and what `chaos trace` says of each.
pub(super) const MANNERS: [(&str, Manner, &str); 5] = [
    ("garbage", |mut stream, _| drop(stream.write_all(&[0xa5; 300])), "sent a malformed response: invalid frame length -"),
    (
        "web",
        |mut stream, _| drop(stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n")),
        "sent a malformed response: invalid frame length 1213486160",
    ),
    ("nonsense", |mut stream, asked| drop(stream.write_all(&well_framed(&asked))), "sent a malformed response: cannot decode"),
    ("silence", |stream, _| linger(&stream), "no response within 2.0 s"),
    ("hang-up", |stream, _| drop(stream), "closed the connection"),
];

/// Bytes in the frame of an answer to this request, but no answer.
fn well_framed(asked: &[u8]) -> Vec<u8> {
    let mut frame = 24_u32.to_be_bytes().to_vec();
    frame.extend(asked.get(8..12).unwrap_or_default());
    frame.extend([0xff; 20]);
    frame
}

/// Keeps a connection until the other side closes it.
fn linger(mut stream: &TcpStream) {
    let _ = stream.set_read_timeout(Some(Duration::from_secs(60)));
    while matches!(stream.read(&mut [0; 1024]), Ok(1..)) {}
}

/// Starts one; its port. It ends with the process.
pub(super) fn start(manner: Manner) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        for stream in listener.incoming().map_while(Result::ok) {
            std::thread::spawn(move || {
                let mut asked = vec![0; 4096];
                let read = (&stream).read(&mut asked).unwrap_or(0);
                asked.truncate(read);
                manner(stream, asked);
            });
        }
    });
    port
}
