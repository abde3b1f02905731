//! The load that every client sends: a number of equally sized records to one topic, at maximum
//! throughput or at a fixed rate.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Args;

/// The number of records between clock reads, as in `chaos run`. librdkafka is polled at the same
/// interval.
pub(crate) const RECORDS_PER_BURST: u64 = chaos_engine::RECORDS_PER_BURST as u64;

/// The load, as arguments of a subject's process.
#[derive(Args, Clone, Debug)]
pub(crate) struct LoadArgs {
    /// Listeners of the cluster, comma-separated
    #[arg(long, value_name = "HOST:PORT,...")]
    pub(crate) bootstrap: String,
    /// The topic; must exist
    #[arg(long)]
    pub(crate) topic: String,
    /// How many records
    #[arg(long, value_name = "N", default_value_t = 1_000_000)]
    pub(crate) records: u64,
    /// Size of a record's value
    #[arg(
        long,
        value_name = "BYTES",
        default_value_t = 100,
        value_parser = clap::value_parser!(u64).range(8..=1_000_000)
    )]
    pub(crate) record_bytes: u64,
    /// Records per second [default: as fast as possible]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) rate: Option<u64>,
    /// Client property, using the client's own name; repeatable
    #[arg(long = "set", value_name = "NAME=VALUE", value_parser = property)]
    pub(crate) properties: Vec<(String, String)>,
}

impl LoadArgs {
    /// Returns the properties by name. If a name is repeated, its last value wins.
    pub(crate) fn properties(&self) -> BTreeMap<String, String> {
        self.properties.iter().cloned().collect()
    }

    /// Returns the time until the next record is due, or `None` if it can be sent now.
    pub(crate) fn wait(&self, sent: u64, elapsed: Duration) -> Option<Duration> {
        Duration::from_micros(sent * 1_000_000 / self.rate?).checked_sub(elapsed)
    }

    /// Returns a value buffer, into which the caller writes each record's sequence number.
    pub(crate) fn value(&self) -> Vec<u8> {
        vec![b'x'; usize::try_from(self.record_bytes).unwrap_or(usize::MAX)]
    }
}

/// Writes the sequence number into a value, which makes it unique.
pub(crate) fn write_sequence(value: &mut [u8], sequence: u64) {
    value[..8].copy_from_slice(&sequence.to_be_bytes());
}

fn property(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("write NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}
