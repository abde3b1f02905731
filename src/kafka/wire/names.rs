//! The names of APIs and error codes, as plans and reports write them.

use kafka_protocol::messages::ApiKey;

use super::error::ErrorCode;

/// An upper bound on Kafka's error codes.
const CODES_MAX: i16 = 256;

/// The codec does not know this API (KIP-1071).
pub(crate) const STREAMS_GROUP_HEARTBEAT: i16 = 88;

pub(crate) fn api_name(key: i16) -> String {
    if key == STREAMS_GROUP_HEARTBEAT {
        return "StreamsGroupHeartbeat".to_owned();
    }
    ApiKey::try_from(key).map_or_else(|()| format!("unknown({key})"), |api| format!("{api:?}"))
}

pub(crate) fn api_names() -> Vec<String> {
    ApiKey::iter().map(|api| api_name(api as i16)).collect()
}

pub(crate) fn api_key(name: &str) -> Option<i16> {
    ApiKey::iter()
        .map(|api| api as i16)
        .chain([STREAMS_GROUP_HEARTBEAT])
        .find(|key| api_name(*key).eq_ignore_ascii_case(name))
}

fn errors() -> impl Iterator<Item = ErrorCode> {
    (-1..CODES_MAX)
        .filter_map(|number| ErrorCode::from_wire(number).filter(|code| code.0 == number))
}

pub(crate) fn error_names() -> Vec<String> {
    errors().map(ErrorCode::name).collect()
}

pub(crate) fn error_named(name: &str) -> Option<ErrorCode> {
    errors().find(|code| code.name().eq_ignore_ascii_case(name))
}
