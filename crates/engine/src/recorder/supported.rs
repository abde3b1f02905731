//! The metrics that a kind of client supports. Unsupported ones are reported as unknown, never
//! as 0.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SupportedMetrics {
    /// The number of Metadata requests, with or without reasons.
    pub(crate) metadata_requests: bool,
    pub(crate) metadata_bytes: bool,
    pub(crate) waits_for_metadata: bool,
    pub(crate) waits_for_memory: bool,
    /// Which partitions have records without an outcome, and since when.
    pub(crate) unserved: bool,
}

impl SupportedMetrics {
    /// The native producer.
    pub(crate) const ALL: Self = Self {
        metadata_requests: true,
        metadata_bytes: true,
        waits_for_metadata: true,
        waits_for_memory: true,
        unserved: true,
    };

    /// librdkafka queues records before it knows their partitions, so a send never waits for
    /// metadata.
    #[cfg(feature = "librdkafka")]
    pub(crate) const LIBRDKAFKA: Self = Self {
        metadata_requests: true,
        metadata_bytes: false,
        waits_for_metadata: false,
        waits_for_memory: true,
        unserved: false,
    };
}
