//! Suggestions for an unknown argument that its spelling alone does not give: a missing `--`, and
//! the options of Kafka's tools and kcat.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, Command};

/// Options of other tools, and what does the same here. The first suggestion whose option the
/// command has is shown.
const EQUIVALENTS: &[(&str, &[&str])] = &[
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
    (
        "--record-key-range --key-distribution --keys",
        &["--keys N", "--set 'producers.*.record.keys=1000'"],
    ),
    (
        "--payload-file",
        &["--set 'producers.*.record={file=\"FILE\"}'"],
    ),
    (
        "--payload-monotonic",
        &["--set 'producers.*.record={template=\"{counter}\",id-header=\"off\"}'"],
    ),
    (
        "--transaction-duration-ms",
        &["--set 'producers.*.engine=java' --set 'producers.*.transaction.duration=3s'"],
    ),
    ("--warmup-records", &["--set 'phases.warmup=10s'"]),
    ("--print-metrics --hide-header --date-format", &["--json"]),
    ("--fetch-size", &["-X max.partition.fetch.bytes=1048576"]),
    (
        "--socket-buffer-size",
        &["--engine java -X consumer.receive.buffer.bytes=2097152"],
    ),
    ("--threads --num-fetch-threads", &["--consumers 1"]),
    ("--random-seed", &["--set 'seed=1'"]),
    ("--duration", &["--for DURATION"]),
];

/// Options of Kafka's perf tests that `chaos bench` has no equivalent for, and what it does instead.
const BENCH_LIMITS: &[(&str, &str)] = &[
    ("--payload-delimiter", "each line of the file is one value"),
    (
        "--transactional-id",
        "each producer has its own ID, so that it cannot fence a real one",
    ),
    (
        "--reporting-interval --show-detailed-stats",
        "progress comes every 5 s, and the run's CSV files have every second",
    ),
    (
        "--timeout",
        "it limits the silence between two records, and `--for` limits the whole test",
    ),
    ("--group", "the consumers join no group, and commit nothing"),
    (
        "--from-latest",
        "consumers alone read a topic from its start; with producers, they read the new records",
    ),
    (
        "--include",
        "it reads one topic; a plan can list several in `existing-topics`",
    ),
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
    let is_listed = |names: &str| names.split(' ').any(|name| name == unknown);
    let limit = BENCH_LIMITS
        .iter()
        .find(|(names, _)| command.get_name() == "bench" && is_listed(names));
    let tip = if let Some((_, limit)) = limit {
        Some(format!("there is no equivalent: {limit}"))
    } else if let Some((_, equivalents)) = EQUIVALENTS.iter().find(|(names, _)| is_listed(names)) {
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
