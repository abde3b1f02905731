//! Suggestions for an unknown argument that its spelling alone does not give: a missing `--`, and
//! the options of Kafka's tools and kcat.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, Command};

/// Options of other tools, and what does the same here. The first suggestion whose option the
/// command has is shown.
const EQUIVALENTS: [(&str, &[&str]); 11] = [
    (
        "--bootstrap-server --bootstrap-servers --brokers --broker --broker-list -b",
        &["--bootstrap HOST:PORT"],
    ),
    ("--bootstrap-controller", &["--controller HOST:PORT"]),
    (
        "--producer.config --consumer.config -F",
        &["--command-config FILE"],
    ),
    (
        "--record-size --message-size",
        &["--size SIZE", "--set 'producers.*.record.size=1KiB'"],
    ),
    (
        "--replication --replication-factor --replicas",
        &["--set 'topic.*.replication=3'"],
    ),
    ("--partitions", &["--set 'topic.*.partitions=12'"]),
    (
        "--num-records --messages --max-messages -c",
        &["--records N"],
    ),
    (
        "--throughput",
        &["--rate RATE", "--set 'producers.*.rate=100/s'"],
    ),
    (
        "--producer-props --producer-property --command-property -X",
        &["-X NAME=VALUE", "--set 'producers.*.config.linger.ms=20'"],
    ),
    (
        "--acks",
        &["-X acks=all", "--set 'producers.*.config.acks=all'"],
    ),
    ("-t", &["--topic NAME", "--create-topic NAME"]),
];

/// `words` is the command line without the program's name.
pub(super) fn improve(
    mut error: clap::Error,
    program: &Command,
    words: &[OsString],
) -> clap::Error {
    let (ErrorKind::UnknownArgument, Some(ContextValue::String(unknown))) =
        (error.kind(), error.get(ContextKind::InvalidArg))
    else {
        return error;
    };
    let command = words.iter().fold(program, |command, word| {
        command.find_subcommand(word).unwrap_or(command)
    });
    let lacks_separator =
        command.get_arguments().any(Arg::is_last_set) && !words.iter().any(|word| word == "--");
    let tip = if let Some((_, equivalents)) = EQUIVALENTS
        .iter()
        .find(|(names, _)| names.split(' ').any(|name| name == unknown))
    {
        equivalents
            .iter()
            .find(|usage| has_option(command, usage))
            .map(|usage| format!("use {usage}"))
    } else if lacks_separator && !unknown.starts_with('-') {
        Some(format!(
            "put '--' before the application's command, and after all options of chaos: -- \
             {unknown} ..."
        ))
    } else {
        return error;
    };
    // An option with a similar spelling has another meaning.
    error.remove(ContextKind::SuggestedArg);
    error.remove(ContextKind::Suggested);
    let usage = command.clone().render_usage();
    error.insert(ContextKind::Usage, ContextValue::StyledStr(usage));
    if let Some(tip) = tip {
        error.insert(
            ContextKind::Suggested,
            ContextValue::StyledStrs(vec![tip.into()]),
        );
    }
    error
}

fn has_option(command: &Command, usage: &str) -> bool {
    let name = usage.trim_start_matches('-').split(' ').next();
    command
        .get_arguments()
        .any(|option| super::help::name_of(option).as_deref() == name)
}
