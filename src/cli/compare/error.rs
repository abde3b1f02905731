//! Arguments of `chaos compare` that do not go together, where clap cannot tell.

/// Why the arguments make no comparison.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(in crate::cli) enum ArgumentsError {
    /// An option for runs that are to be made, with folders of runs that are there.
    #[error("{option} requires a plan, but {folder} is a directory of recorded results; remove the option or pass a plan")]
    NeedsPlan {
        /// The option.
        option: &'static str,
        /// The first folder.
        folder: String,
    },
    /// An option for a comparison that was begun, without one.
    #[error("{option} requires --resume DIR")]
    NeedsResume {
        /// The option.
        option: &'static str,
    },
    /// Both say which versions of Kafka there are.
    #[error("--kafka {version} and {other} both set the Kafka version; remove one of them")]
    TwoVersions {
        /// That of `--kafka`.
        version: String,
        /// The other option.
        other: String,
    },
}
