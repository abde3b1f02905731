//! The names of APIs and error codes, as plans and reports write them.

use std::collections::HashMap;
use std::sync::LazyLock;

use kafka_protocol::messages::ApiKey;

use super::error::ErrorCode;

/// An upper bound on Kafka's error codes.
const CODES_MAX: i16 = 256;

/// The codec does not know this API (KIP-1071).
pub(crate) const STREAMS_GROUP_HEARTBEAT: i16 = 88;

pub fn api_name(key: i16) -> String {
    if key == STREAMS_GROUP_HEARTBEAT {
        return "StreamsGroupHeartbeat".to_owned();
    }
    ApiKey::try_from(key).map_or_else(|()| format!("unknown({key})"), |api| format!("{api:?}"))
}

pub fn api_names() -> Vec<String> {
    ApiKey::iter().map(|api| api_name(api as i16)).collect()
}

/// Ignores case.
pub fn api_key(name: &str) -> Option<i16> {
    static KEYS: LazyLock<HashMap<String, i16>> = LazyLock::new(|| {
        let keys = ApiKey::iter().map(|api| api as i16);
        keys.chain([STREAMS_GROUP_HEARTBEAT])
            .map(|key| (api_name(key).to_ascii_lowercase(), key))
            .collect()
    });
    KEYS.get(&name.to_ascii_lowercase()).copied()
}

fn errors() -> impl Iterator<Item = ErrorCode> {
    (-1..CODES_MAX)
        .filter_map(|number| ErrorCode::from_wire(number).filter(|code| code.0 == number))
}

pub fn error_names() -> Vec<String> {
    errors().map(ErrorCode::name).collect()
}

/// Ignores case.
pub fn error_named(name: &str) -> Option<ErrorCode> {
    static CODES: LazyLock<HashMap<String, ErrorCode>> = LazyLock::new(|| {
        errors()
            .map(|code| (code.name().to_ascii_lowercase(), code))
            .collect()
    });
    CODES.get(&name.to_ascii_lowercase()).copied()
}
