//! The Kafka wire protocol: frames, API versions, error codes and record batches. It does no I/O.
//!
//! Message types come from the `kafka-protocol` crate and are not visible outside `kafka`.

pub mod batch;
pub mod batch_header;
mod cluster_layouts;
pub mod compression;
pub mod error;
pub(super) mod field_reader;
pub mod frame;
mod group_layouts;
pub mod headers;
pub(crate) mod init_producer_id;
mod layouts;
pub mod log;
pub mod names;
pub(crate) mod outgoing;
pub(crate) mod produce_request;
pub mod producer_messages;
mod proxy_layouts;
#[cfg(test)]
pub(crate) mod records;
mod request_layouts;
pub(crate) mod scram;
pub mod step_marker;
pub(crate) mod validate;
pub mod versions;

#[cfg(test)]
mod tests;
