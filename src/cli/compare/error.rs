//! Argument conflicts of `chaos compare` that clap cannot detect.

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(in crate::cli) enum ArgumentsError {
    /// An option for new runs was given with directories of recorded runs.
    #[error("{option} requires a plan, but {folder} is a directory of recorded results; remove the option or pass a plan")]
    NeedsPlan {
        option: &'static str,
        /// The first directory.
        folder: String,
    },
    /// An option for resuming was given without `--resume`.
    #[error("{option} requires --resume DIR")]
    NeedsResume { option: &'static str },
    /// Two options set the Kafka version.
    #[error("--kafka {version} and {other} both set the Kafka version; remove one of them")]
    TwoVersions {
        /// The value of `--kafka`.
        version: String,
        other: String,
    },
}
