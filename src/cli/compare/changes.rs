//! Parses `--vary` and `--along` in command-line order, which clap exposes only through argument
//! indices.

use clap::error::Error;
use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};

use chaos_common::ordering::Order;
use chaos_plan::vary::Change;

const VARY: &str = "vary";
const ALONG: &str = "along";

/// All changes in command-line order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Changes(pub(super) Vec<Change>);

impl Args for Changes {
    fn augment_args(command: Command) -> Command {
        let option = |name: &'static str| {
            Arg::new(name)
                .long(name)
                .value_name("PATH=V1,V2")
                .action(ArgAction::Append)
        };
        command
            .arg(option(VARY).help(
                "A Kafka property or plan key, and its values; if repeated, every combination is \
                 a variant",
            ))
            .arg(
                option(ALONG)
                    .help("A plan key whose values pair up with those of the preceding --vary"),
            )
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for Changes {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        let changes_for = |name: &str, change: fn(String) -> Change| {
            let indices = matches.indices_of(name).into_iter().flatten();
            let texts = matches.get_many::<String>(name).into_iter().flatten();
            indices
                .zip(texts)
                .map(move |(index, text)| (index, change(text.clone())))
                .collect::<Vec<_>>()
        };
        let mut all = changes_for(VARY, Change::Vary);
        all.extend(changes_for(ALONG, Change::Along));
        all.order_by_key(|(index, _)| *index);
        Ok(Self(all.into_iter().map(|(_, change)| change).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_keep_the_order_of_the_command_line() {
        let command = Changes::augment_args(Command::new("x"));
        let arguments = [
            "x",
            "--vary",
            "a=1,2",
            "--along",
            "b=3,4",
            "--vary=c=5",
            "--along",
            "d=6",
        ];
        let matches = command.try_get_matches_from(arguments).unwrap();
        let [vary, along] = [Change::Vary as fn(String) -> Change, Change::Along];
        let expected = [
            vary("a=1,2".into()),
            along("b=3,4".into()),
            vary("c=5".into()),
            along("d=6".into()),
        ];
        assert_eq!(Changes::from_arg_matches(&matches).unwrap().0, expected);
        let none = Changes::augment_args(Command::new("x"))
            .try_get_matches_from(["x"])
            .unwrap();
        assert_eq!(
            Changes::from_arg_matches(&none).unwrap(),
            Changes::default()
        );
    }
}
