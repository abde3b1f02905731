//! A client for any API and version. It uses only the codec crate, so it shares no code with
//! `chaos`.

use std::io::{Read, Write};
use std::net::TcpStream;

use bytes::Bytes;
use kafka_protocol::messages::{RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};

use crate::support::TIMEOUT;

/// The default of a message, with these fields.
macro_rules! message {
    ($kind:ty $(, $field:ident: $value:expr)* $(,)?) => {{
        let mut message = <$kind>::default();
        $(message.$field = $value;)*
        message
    }};
}
pub(crate) use message;

pub(crate) fn name<T: From<StrBytes>>(text: &str) -> T {
    StrBytes::from(text.to_owned()).into()
}

pub(crate) struct RawClient(TcpStream);

impl RawClient {
    pub(crate) fn connect(address: &str) -> Self {
        let stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        Self(stream)
    }

    /// `None`: the connection was closed.
    pub(crate) fn exchange(&mut self, request: &[u8]) -> Option<Bytes> {
        self.0
            .write_all(&[&(request.len() as u32).to_be_bytes(), request].concat())
            .ok()?;
        let mut length = [0; 4];
        self.0.read_exact(&mut length).ok()?;
        let mut response = vec![0; u32::from_be_bytes(length) as usize];
        self.0
            .read_exact(&mut response)
            .ok()
            .map(|()| response.into())
    }

    pub(crate) fn call<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        let mut frame = Vec::new();
        let what = format!("version {version} of API {}", R::KEY);
        let header = message!(
            RequestHeader,
            request_api_key: R::KEY,
            request_api_version: version,
            client_id: Some(name("raw"))
        );
        header
            .encode(&mut frame, R::header_version(version))
            .and_then(|()| request.encode(&mut frame, version))
            .expect(&what);
        let mut response = self.exchange(&frame).expect(&what);
        ResponseHeader::decode(&mut response, R::Response::header_version(version)).expect(&what);
        R::Response::decode(&mut response, version).expect(&what)
    }
}
