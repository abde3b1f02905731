//! The loads of the sink benchmark, and each client's properties for them.

use std::path::Path;
use std::time::Duration;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use super::tls;
use crate::subject::{Setting, Subject};

/// Not measured. It is long because a producer connects to a broker only when a record's key first
/// leads there.
const WARM_UP_OF_MANY: Duration = Duration::from_secs(20);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Case {
    /// One producer at its maximum rate, with 100-byte records in 1 MB batches
    Large,
    /// The same with 16 KiB batches
    Small,
    /// Like `large`, with 1,000 keys and idempotence
    Keyed,
    /// Like `large`, over TLS 1.3 with AES-256-GCM
    Tls,
    /// Like `large`, with 1 KB of JSON in each record, and this codec
    Snappy,
    Lz4,
    Zstd,
    /// 4,000 producers at one keyed record per second each
    Many,
    /// One consumer that reads 100-byte records in batches of 16 KiB
    Read,
    /// The same with the JSON records, and this codec
    ReadSnappy,
    ReadLz4,
    ReadZstd,
}

impl Case {
    pub(super) const MANY_PRODUCERS: u32 = 4_000;

    pub(crate) fn title(self) -> String {
        match (self, self.codec()) {
            (_, Some(codec)) if self.reads() => format!("reading JSON with {codec}"),
            (_, Some(codec)) => format!("JSON with {codec}"),
            (Self::Small, _) => "16 KiB batches".to_owned(),
            (Self::Keyed, _) => "keyed and idempotent".to_owned(),
            (Self::Tls, _) => "TLS".to_owned(),
            (Self::Many, _) => "4,000 producers".to_owned(),
            (Self::Read, _) => "reading".to_owned(),
            _ => "1 MB batches".to_owned(),
        }
    }

    pub(super) fn reads(self) -> bool {
        matches!(
            self,
            Self::Read | Self::ReadSnappy | Self::ReadLz4 | Self::ReadZstd
        )
    }

    /// The cases with a codec have the JSON records.
    pub(super) fn codec(self) -> Option<&'static str> {
        match self {
            Self::Snappy | Self::ReadSnappy => Some("snappy"),
            Self::Lz4 | Self::ReadLz4 => Some("lz4"),
            Self::Zstd | Self::ReadZstd => Some("zstd"),
            _ => None,
        }
    }

    pub(super) fn keys(self) -> Option<u32> {
        matches!(self, Self::Keyed | Self::Many).then_some(1_000)
    }

    pub(super) fn warm_up(self) -> Duration {
        if self == Self::Many {
            WARM_UP_OF_MANY
        } else {
            Duration::ZERO
        }
    }

    /// A producer's properties, as `NAME=VALUE`. Each client's default levels are the fast lz4 and
    /// zstd 3.
    pub(super) fn properties(self, subject: Subject, files: &Path) -> Vec<String> {
        let setting = match self {
            Self::Many => Setting::Defaults,
            Self::Small => Setting::Small,
            _ => Setting::Same,
        };
        let mut all = Vec::from_iter(setting.properties(subject));
        if let Some(codec) = self.codec() {
            all.retain(|property| !property.starts_with("compression.type="));
            all.push(format!("compression.type={codec}"));
        }
        if self == Self::Keyed {
            // With idempotence, every client allows five requests in flight, and franz-go rejects
            // the property.
            all.retain(|property| {
                !property.starts_with("enable.idempotence=")
                    && !property.starts_with("max.in.flight.")
            });
            if subject != Subject::FranzGo {
                all.push("enable.idempotence=true".to_owned());
            }
            if subject == Subject::Librdkafka {
                all.push("partitioner=murmur2_random".to_owned());
            }
        }
        if self == Self::Tls {
            all.extend(tls::properties(subject, files));
        }
        all
    }
}
