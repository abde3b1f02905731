//! A request with its decoded header, and the broker's reply to it.

use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::messages::{ApiKey, ResponseHeader};
use kafka_protocol::protocol::{
    Decodable, Encodable, HeaderVersion, Request, StrBytes, decode_request_header_from_buffer,
};

#[derive(Clone, Debug)]
pub struct Call {
    pub api: ApiKey,
    pub version: i16,
    pub correlation_id: i32,
    pub client_id: StrBytes,
    /// Without the length prefix.
    pub frame_bytes: usize,
    body: Bytes,
}

impl Call {
    /// Reads a frame without its length prefix.
    pub fn decode(mut frame: Bytes) -> Result<Self, String> {
        // The decoder reads the API key and version without checking the length.
        if frame.len() < 4 {
            return Err(format!("a request of {} bytes", frame.len()));
        }
        let frame_bytes = frame.len();
        let header = decode_request_header_from_buffer(&mut frame)
            .map_err(|error| format!("a malformed request header: {error}"))?;
        Ok(Self {
            api: ApiKey::try_from(header.request_api_key).unwrap(),
            version: header.request_api_version,
            correlation_id: header.correlation_id,
            client_id: header.client_id.unwrap_or_default(),
            frame_bytes,
            body: frame,
        })
    }

    pub fn try_request<R: Decodable>(&self) -> Result<R, String> {
        R::decode(&mut self.body.clone(), self.version)
            .map_err(|error| format!("a malformed {:?} request: {error}", self.api))
    }

    pub fn request<R: Decodable>(&self) -> R {
        self.try_request().unwrap()
    }

    pub fn reply(&self, response: &(impl Encodable + HeaderVersion)) -> Reply {
        Reply::raw(encode(self.correlation_id, self.version, response))
    }

    /// Replies with the response that a function computes from the request.
    pub fn respond<R: Request>(&self, respond: impl FnOnce(R) -> R::Response) -> Reply {
        self.reply(&respond(self.request()))
    }

    /// The same call in version 0, in which Kafka reports the errors of ApiVersions.
    pub(super) fn in_version_0(&self) -> Self {
        Self {
            version: 0,
            ..self.clone()
        }
    }
}

/// What happens to the connection after a reply.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Then {
    #[default]
    Continue,
    Close,
    /// It stays open, but no further request is handled.
    Ignore,
}

/// The bytes that the broker writes, and how. The default writes nothing, as for Produce with
/// `acks=0`.
#[derive(Clone, Debug, Default)]
pub struct Reply {
    /// With the length prefix.
    pub(super) bytes: Bytes,
    pub(super) delay: Duration,
    /// The size of each write, and the pause between two writes.
    pub(super) pieces: Option<(usize, Duration)>,
    pub(super) then: Then,
}

impl Reply {
    /// Writes exactly these bytes.
    pub fn raw(bytes: impl Into<Bytes>) -> Self {
        Self {
            bytes: bytes.into(),
            ..Self::default()
        }
    }

    /// Closes the connection without a response.
    pub fn close() -> Self {
        Self::default().then_close()
    }

    /// Responds neither to this request nor to any later one.
    pub fn silence() -> Self {
        Self {
            then: Then::Ignore,
            ..Self::default()
        }
    }

    pub fn then_close(self) -> Self {
        Self {
            then: Then::Close,
            ..self
        }
    }

    /// Adds to the delay.
    pub fn after(self, delay: Duration) -> Self {
        Self {
            delay: self.delay + delay,
            ..self
        }
    }

    /// The response without its length prefix.
    pub fn frame(&self) -> Bytes {
        self.bytes.slice(4..)
    }
}

/// A response with its length prefix and header.
pub fn encode<R: Encodable + HeaderVersion>(
    correlation_id: i32,
    version: i16,
    response: &R,
) -> Bytes {
    let mut frame = BytesMut::new();
    frame.put_u32(0);
    ResponseHeader::default()
        .with_correlation_id(correlation_id)
        .encode(&mut frame, R::header_version(version))
        .unwrap();
    response.encode(&mut frame, version).unwrap();
    let length = u32::try_from(frame.len() - 4).unwrap();
    frame[..4].copy_from_slice(&length.to_be_bytes());
    frame.freeze()
}

/// Any bytes behind a correct length prefix.
pub fn prefixed(frame: &[u8]) -> Bytes {
    [&u32::try_from(frame.len()).unwrap().to_be_bytes(), frame]
        .concat()
        .into()
}
