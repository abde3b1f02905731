//! The `--kafka` option and its source. A value on the command line must be applied or rejected. A
//! value from the environment applies to all commands, so it yields to other options.

use clap::error::Error;
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};

use crate::cli::UsageError;
use chaos_plan::vary::Change;

const KAFKA: &str = "kafka";
/// The plan key that the option sets.
const KEY: &str = "cluster.kafka";

/// The requested Kafka version, if any.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct KafkaArg {
    version: Option<String>,
    /// Whether it was given on the command line.
    is_explicit: bool,
}

impl KafkaArg {
    pub(super) fn is_explicit(&self) -> bool {
        self.is_explicit
    }

    /// Prepends the version to `changes`, so that it is recorded like any other key in the stored
    /// plans and the manifest.
    ///
    /// # Errors
    /// Two options set the version.
    pub(super) fn with(&self, changes: &[Change]) -> Result<Vec<Change>, UsageError> {
        let varied = changes.iter().find(|change| sets_version(change));
        let Some(version) = &self.version else {
            return Ok(changes.to_vec());
        };
        match varied {
            Some(other) if self.is_explicit => Err(UsageError(format!(
                "--kafka {version} and {other} both set the Kafka version; remove one of them"
            ))),
            Some(_) => Ok(changes.to_vec()),
            None => Ok(std::iter::once(Change::Vary(format!("{KEY}={version}")))
                .chain(changes.iter().cloned())
                .collect()),
        }
    }
}

fn sets_version(change: &Change) -> bool {
    let (Change::Vary(text) | Change::Along(text)) = change;
    let parts = |path: &str| {
        path.split('.')
            .map(|part| part.trim().trim_matches(['"', '\'']).to_owned())
            .collect::<Vec<_>>()
    };
    text.split_once('=')
        .is_some_and(|(path, _)| parts(path) == parts(KEY))
}

impl Args for KafkaArg {
    fn augment_args(command: Command) -> Command {
        let version = Arg::new(KAFKA)
            .long(KAFKA)
            .value_name("VERSION")
            .env("CHAOS_KAFKA")
            .value_parser(crate::cli::kafka_version);
        command.arg(version.help("Override the plan's Kafka version"))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for KafkaArg {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        let is_explicit = matches.value_source(KAFKA) == Some(ValueSource::CommandLine);
        Ok(Self {
            version: matches.get_one::<String>(KAFKA).cloned(),
            is_explicit,
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::slice;

    use super::*;

    fn kafka(is_explicit: bool) -> KafkaArg {
        KafkaArg {
            version: Some("4.3.0".to_owned()),
            is_explicit,
        }
    }

    #[test]
    fn a_version_is_a_change_unless_it_varies_already() {
        let age = Change::Vary("a.b=1,2".to_owned());
        let both = Change::Vary("cluster.\"kafka\"=3.9.2,4.3.0".to_owned());
        let fixed = Change::Vary("cluster.kafka=4.3.0".to_owned());
        for is_explicit in [true, false] {
            assert_eq!(
                kafka(is_explicit).with(slice::from_ref(&age)).unwrap(),
                [fixed.clone(), age.clone()]
            );
        }
        assert_eq!(
            kafka(false).with(slice::from_ref(&both)).unwrap(),
            slice::from_ref(&both),
            "the environment gives way"
        );
        let error = kafka(true).with(&[both]).unwrap_err();
        assert!(
            error
                .to_string()
                .starts_with("--kafka 4.3.0 and --vary 'cluster.\"kafka\"=3.9.2,4.3.0' both set"),
            "{error}"
        );
        assert_eq!(
            KafkaArg::default().with(slice::from_ref(&age)).unwrap(),
            [age]
        );
    }

    #[test]
    fn the_command_line_is_distinguished_from_the_environment() {
        let read = |arguments: &[&str]| {
            let matches = KafkaArg::augment_args(Command::new("x"))
                .try_get_matches_from(arguments)
                .unwrap();
            KafkaArg::from_arg_matches(&matches).unwrap()
        };
        assert_eq!(read(&["x", "--kafka", "4.3.0"]), kafka(true));
        assert!(!read(&["x"]).is_explicit());
    }
}
