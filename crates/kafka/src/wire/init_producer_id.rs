//! Encodes and decodes InitProducerId (KIP-98) for idempotent producers without transactions.

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::InitProducerIdRequest;
use kafka_protocol::protocol::StrBytes;

use crate::wire::error::ErrorCode;
use crate::wire::frame::{WireError, decode_response, encode_request};
use chaos_common::ids::ProducerIdAndEpoch;

/// A decoded InitProducerId response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DecodedProducerId {
    /// The assigned producer ID and epoch, or the error.
    pub(crate) given: Result<ProducerIdAndEpoch, ErrorCode>,
    /// The throttle time in milliseconds.
    pub(crate) throttle_ms: u32,
}

/// Encodes the request as a non-transactional Java producer does: no transactional ID, and a
/// timeout of 2^31-1 ms.
///
/// # Errors
/// [`WireError::Encode`]
pub(crate) fn encode_init_producer_id(
    correlation_id: i32,
    client_id: &StrBytes,
    version: i16,
) -> Result<BytesMut, WireError> {
    let request = InitProducerIdRequest::default()
        .with_transactional_id(None)
        .with_transaction_timeout_ms(i32::MAX);
    encode_request(correlation_id, client_id, version, &request)
}

/// Decodes an InitProducerId response.
///
/// # Errors
/// [`WireError::Decode`]
pub(crate) fn decode_init_producer_id(
    frame: Bytes,
    version: i16,
) -> Result<DecodedProducerId, WireError> {
    let response = decode_response::<InitProducerIdRequest>(frame, version)?;
    let given = match ErrorCode::from_wire(response.error_code) {
        Some(code) => Err(code),
        None => Ok(ProducerIdAndEpoch {
            id: response.producer_id.0,
            epoch: response.producer_epoch,
        }),
    };
    Ok(DecodedProducerId {
        given,
        throttle_ms: u32::try_from(response.throttle_time_ms).unwrap_or(0),
    })
}
