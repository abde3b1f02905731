//! The metrics that a kind of client supports. Unsupported ones are reported as unknown, never as 0.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SupportedMetrics {
    /// The number of Metadata requests, with or without reasons.
    pub metadata_requests: bool,
    pub metadata_bytes: bool,
    pub waits_for_metadata: bool,
    pub waits_for_memory: bool,
    /// Which partitions have records without an outcome, and since when.
    pub unserved: bool,
}

impl SupportedMetrics {
    /// The native producer.
    pub const ALL: Self =
        Self { metadata_requests: true, metadata_bytes: true, waits_for_metadata: true, waits_for_memory: true, unserved: true };

    /// librdkafka queues records before it knows their partitions, so a send never waits for metadata.
    #[cfg(feature = "librdkafka")]
    pub const LIBRDKAFKA: Self =
        Self { metadata_requests: true, metadata_bytes: false, waits_for_metadata: false, waits_for_memory: true, unserved: false };
}
