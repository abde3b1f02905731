//! The layout of the help. An option has the same heading in every command, and `-h` shows only the
//! usual ones.

use std::fmt::Write as _;

use clap::{Arg, Command};

const COMMANDS: [(&str, &[&str]); 5] = [
    ("Run faults and load", &["run", "compare", "plan", "report"]),
    ("Test an application", &["suite", "hunt"]),
    ("Measure capacity", &["bench", "capacity", "forecast"]),
    ("Observe your own cluster", &["watch", "trace"]),
    (
        "Prepare and clean up",
        &["doctor", "setup", "cluster", "clean", "completions", "man"],
    ),
];

/// The options under each heading, by their names. Any other is under "Options".
const HEADINGS: [(&str, &str); 8] = [
    (
        "Workload",
        "size payload-file keys rate records backlog partitions producers consumers groups engine X \
         omb omb-driver",
    ),
    (
        "Plan",
        "set kafka seed strict create-topic auto-create-topics allow-exec dry-run",
    ),
    (
        "Application",
        "security certificate restart job irregular listen allow-connect apps reset",
    ),
    (
        "Records and flows",
        "feed flow when guarantee source sink id output-id check",
    ),
    (
        "Existing cluster",
        "bootstrap command-config controller zookeeper allow-faults allow-writes no-disk-estimate \
         compose node-map",
    ),
    (
        "Kubernetes",
        "broker-pods broker-namespace kubeconfig context namespace",
    ),
    (
        "Workers",
        "workers on worker-image worker-cpu worker-memory node-selector toleration \
         worker-annotation image-pull-secret schedule-within",
    ),
    (
        "Output",
        "out json markdown details junit no-html baseline tolerance metrics request-log quiet",
    ),
];

/// The options in `-h`, for the commands that have too many for one screen.
const USUAL: [(&str, &str); 7] = [
    ("run", "set kafka dry-run allow-exec bootstrap out details"),
    (
        "bench",
        "size keys rate for records partitions producers consumers X topic bootstrap command-config",
    ),
    (
        "suite",
        "faults create-topic security restart feed flow bootstrap",
    ),
    (
        "hunt",
        "for until-complete parallel create-topic security feed flow",
    ),
    ("compare", "vary along repeat resume set dry-run baseline"),
    ("capacity", "raise from to set bootstrap"),
    (
        "watch",
        "for bootstrap command-config controller out metrics",
    ),
];

const SHORT_EXAMPLES: usize = 2;
const MORE: &str = "--help shows all options and examples.";

pub(super) fn name_of(option: &Arg) -> Option<String> {
    option
        .get_long()
        .map(str::to_owned)
        .or_else(|| option.get_short().map(String::from))
}

pub(super) fn arranged(program: Command) -> Command {
    let header = *program.get_styles().get_header();
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (task, names) in COMMANDS {
        // Writing to a string cannot fail.
        let _ = writeln!(template, "\n{header}{task}:{header:#}");
        for command in names
            .iter()
            .filter_map(|name| program.find_subcommand(name))
        {
            let _ = writeln!(
                template,
                "  {:12} {}",
                command.get_name(),
                command.get_about().cloned().unwrap_or_default()
            );
        }
    }
    let _ = write!(
        template,
        "\n{header}Options:{header:#}\n{{options}}{{after-help}}"
    );
    let program = program
        .help_template(template)
        .mut_args(|global| global.hide_short_help(true))
        .mut_subcommands(with_headings);
    shorten_examples(program, 0)
}

fn with_headings(mut command: Command) -> Command {
    let usual = USUAL
        .into_iter()
        .find(|(name, _)| *name == command.get_name())
        .map(|(_, names)| names);
    // Headings appear in the order of their first options, and an option that is changed moves to
    // the end.
    if usual.is_some() {
        for (heading, names) in HEADINGS {
            for name in names.split(' ') {
                let id = command
                    .get_arguments()
                    .find(|option| name_of(option).as_deref() == Some(name))
                    .map(|option| option.get_id().clone());
                if let Some(id) = id {
                    command = command.mut_arg(id, |option| option.help_heading(heading));
                }
            }
        }
    }
    let is_unusual = |option: &Arg| {
        usual
            .zip(name_of(option))
            .is_some_and(|(usual, name)| usual.split(' ').all(|usual_name| usual_name != name))
    };
    let command = command.mut_args(|option| {
        let is_hidden = is_unusual(&option);
        option.hide_short_help(is_hidden)
    });
    shorten_examples(command.mut_subcommands(with_headings), SHORT_EXAMPLES)
}

/// Moves the text after the options to `--help`, and leaves its first examples in `-h`.
fn shorten_examples(command: Command, examples: usize) -> Command {
    let Some(text) = command.get_after_help().map(ToString::to_string) else {
        return command;
    };
    let lines = text
        .lines()
        .skip_while(|line| !line.starts_with("Example"))
        .take_while(|line| !line.is_empty());
    let short = if examples == 0 {
        String::new()
    } else {
        lines
            .take(1 + examples)
            .flat_map(|line| [line, "\n"])
            .chain(["\n"])
            .collect()
    };
    command.after_help(short + MORE).after_long_help(text)
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;
    use crate::cli::command_line;

    fn all(command: &Command) -> Vec<&Command> {
        command
            .get_subcommands()
            .flat_map(all)
            .chain([command])
            .collect()
    }

    #[test]
    fn every_command_is_listed_and_every_listed_option_exists() {
        let program = command_line();
        let listed =
            BTreeSet::from_iter(COMMANDS.iter().flat_map(|(_, names)| names.iter().copied()));
        assert_eq!(
            listed,
            program.get_subcommands().map(Command::get_name).collect()
        );
        let options =
            |command: &Command| Vec::from_iter(command.get_arguments().filter_map(name_of));
        let known = BTreeSet::from_iter(all(&program).into_iter().flat_map(options));
        for name in HEADINGS.iter().flat_map(|(_, names)| names.split(' ')) {
            assert!(known.contains(name), "{name}");
        }
        for (command, names) in USUAL {
            let command_options = options(program.find_subcommand(command).unwrap());
            for name in names.split(' ') {
                assert!(
                    command_options.iter().any(|option| option == name),
                    "{command} --{name}"
                );
            }
        }
    }

    #[test]
    fn the_short_help_fits_40_lines_of_100_characters() {
        let mut program = command_line().term_width(100).disable_help_subcommand(true);
        program.build();
        for command in all(&program) {
            let help = command.clone().render_help().to_string();
            assert!(
                help.lines().count() <= 40 && help.lines().all(|line| line.chars().count() <= 100),
                "{help}"
            );
        }
    }

    #[test]
    fn an_option_takes_the_same_kind_of_value_in_every_command() {
        let program = command_line();
        let mut values: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for option in all(&program)
            .into_iter()
            .flat_map(Command::get_arguments)
            .filter(|option| option.get_action().takes_values())
        {
            let value = option
                .get_value_names()
                .unwrap_or_default()
                .iter()
                .map(ToString::to_string);
            if let Some(name) = name_of(option) {
                values.entry(name).or_default().extend(value.clone());
            }
        }
        values.retain(|_, kinds| kinds.len() > 1);
        // `plan new` writes one file.
        assert_eq!(format!("{values:?}"), r#"{"out": {"DIR", "FILE"}}"#);
    }

    #[test]
    fn a_former_name_of_an_option_is_rejected() {
        for line in [
            "run p --topic t",
            "run p --bootstrap a:1 --nodes f",
            "suite --topic t -- app",
            "hunt --topic t -- app",
            "compare --cell a=b",
            "cluster up --set a=b",
            "plan new --from roll",
            "bench --duration 5s",
        ] {
            let error = command_line()
                .try_get_matches_from(["chaos"].into_iter().chain(line.split(' ')))
                .unwrap_err();
            assert_eq!(
                error.kind(),
                clap::error::ErrorKind::UnknownArgument,
                "{line}"
            );
        }
    }
}
