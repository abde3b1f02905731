//! The command line, with one file per command. Only this module uses clap and anyhow, or prints.
//!
//! Commands only parse arguments and present results. Each returns an [`Exit`], or an error that is
//! printed here with its causes.

mod apps;
mod bench;
mod capacity;
mod clean;
mod cluster;
mod command;
mod command_config;
mod compare;
mod completions;
mod count;
mod doctor;
mod existing;
mod exit;
mod flows;
mod forecast;
mod gate;
mod help;
mod hunt;
mod junit;
mod kubernetes;
mod man;
mod open_files;
mod output;
mod parse;
pub mod plan;
mod plan_args;
mod relative_paths;
mod report;
mod results;
mod run;
mod setup;
mod suggest;
mod suite;
mod trace;
mod view;
mod watch;

use std::io::{IsTerminal, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;
use std::thread::available_parallelism;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand, ValueEnum};

use crate::run::RunError;
use crate::run::compare::CompareError;
use crate::ui::colour::{ColourChoice, Painter, Tone};
use crate::ui::{Screen, Style};
use chaos_cluster::ClusterError;
use chaos_cluster::confinement::reaper;
use chaos_common::bounded;
use chaos_common::clock::Clock;
use chaos_plan::vary::VaryError;
use chaos_plan::{PlanError, check_host_port as host_port};
pub(crate) use exit::Exit;
use exit::UsageError;
use output::Output;

/// As in any Rust program.
const PANIC_EXIT_CODE: u8 = 101;

/// Runs the program with the process's own arguments.
#[must_use]
pub fn main() -> ExitCode {
    // Not a clap command: it is internal, and must stay out of help, completions and suggestions.
    #[cfg(feature = "librdkafka")]
    if std::env::args_os().skip(1).take(2).eq(["member", "--"]) {
        return exit_of_internal(chaos_member::program::run());
    }
    if std::env::args_os().skip(1).take(2).eq([reaper::NAME, "--"]) {
        return exit_of_internal(reaper::run());
    }
    if std::env::args_os().skip(1).take(3).eq(bounded::COMMAND) {
        return exit_of_internal(bounded::serve(parse::work));
    }
    if let Ok(program) = std::env::current_exe() {
        bounded::OWN_PROGRAM.get_or_init(|| program);
    }
    if let [command, separator, location] =
        &std::env::args_os().skip(1).take(4).collect::<Vec<_>>()[..]
        && (command, separator) == (&"worker".into(), &"--".into())
    {
        return worker(&location.to_string_lossy());
    }
    let arguments = parse_arguments();
    let globals = arguments.globals;
    globals.start_tracing();
    open_files::raise();
    output::queue_panic_messages();
    let report = |error: anyhow::Error| {
        write_error(
            &error,
            globals.painter_for(&std::io::stderr()),
            &mut Output::stderr(),
        )
        .expect("queueing a text cannot fail");
        exit_of(&error)
    };
    let Ok(outcome) = catch_unwind(AssertUnwindSafe(|| execute(arguments.command, globals))) else {
        // The panic's message is still in the queue, and its code matters more than a failure to
        // print.
        let _ = output::finish(Exit::Environment);
        return ExitCode::from(PANIC_EXIT_CODE);
    };
    match output::finish(outcome.unwrap_or_else(report)) {
        Ok(exit) => exit.into(),
        Err(error) => {
            let exit = report(error);
            let _ = Output::stderr().flush();
            exit.into()
        }
    }
}

fn parse_arguments() -> Arguments {
    // clap prints its own errors (exit code 2) and help (exit code 0).
    let mut program = command_line();
    let matches = program
        .try_get_matches_from_mut(std::env::args_os())
        .unwrap_or_else(|error| {
            suggest::improve(
                error,
                &program,
                &Vec::from_iter(std::env::args_os().skip(1)),
            )
            .exit()
        });
    Arguments::from_arg_matches(&matches).unwrap_or_else(|error| error.format(&mut program).exit())
}

fn command_line() -> clap::Command {
    help::arranged(Arguments::command())
}

/// Kafka load generator and chaos runner: shows what clients lose in a fault, for how long, and why
#[derive(Debug, Parser)]
#[command(name = "chaos", version, propagate_version = true, after_help = EXAMPLES)]
struct Arguments {
    #[command(flatten)]
    globals: Globals,
    #[command(subcommand)]
    command: Command,
}

const EXAMPLES: &str = "\
Examples:
  chaos run rolling-restart                start a cluster, and restart each broker under load
  chaos plan list                          list the plans
  chaos doctor                             check prerequisites and suggest fixes
  chaos suite -- python my_service.py      test an application against the standard faults
  chaos hunt -- python my_service.py       search for the fault that breaks it
  chaos bench --bootstrap 10.0.0.1:9092    find the highest sustained rate, and what limits it
  chaos watch --bootstrap 10.0.0.1:9092    measure the impact of maintenance on your own cluster
  chaos trace --bootstrap 10.0.0.1:9092    diagnose a live cluster

Exit codes: 0 pass, 1 fail or hang, 2 invalid plan or arguments, 3 environment error, 4 unknown,
130 interrupted.";

/// Options of every command.
#[derive(Clone, Copy, Debug, clap::Args)]
pub(crate) struct Globals {
    /// When to use colours (NO_COLOR is honoured with `auto`)
    #[arg(
        long,
        global = true,
        value_enum,
        default_value = "auto",
        env = "CHAOS_COLOR"
    )]
    color: ColorArgument,
    /// Log to standard error: -v info, -vv debug, -vvv trace
    #[arg(short, long, global = true, action = clap::ArgAction::Count)]
    verbose: u8,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum ColorArgument {
    Auto,
    Always,
    Never,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a plan on a Kafka cluster and report the results
    Run(run::Arguments),
    /// Measure throughput and latency without a plan, and name the limit
    Bench(bench::Arguments),
    /// Test applications against the standard faults and print a scorecard
    Suite(suite::Arguments),
    /// Search for the faults that break an application, and write a plan for each
    Hunt(hunt::Arguments),
    /// Run and compare variants of a plan, or compare recorded runs
    Compare(compare::Arguments),
    /// Raise a plan's rate or client count until an expectation fails
    Capacity(capacity::Arguments),
    /// Project the Metadata load of a larger fleet from runs at several client counts
    Forecast(forecast::Arguments),
    /// Observe an existing cluster during maintenance, and report what clients lose
    Watch(watch::Arguments),
    /// Create, check, show and list plans
    Plan(plan::PlanArgs),
    /// Print the summary of a recorded run or benchmark
    Report(report::ReportArgs),
    /// Diagnose metadata and availability problems in a live cluster
    Trace(trace::TraceArgs),
    /// Start, list and remove clusters
    Cluster(cluster::ClusterArgs),
    /// Pull or build the Kafka image, and build the Java engine
    Setup(setup::SetupArgs),
    /// Check prerequisites and suggest fixes
    Doctor(doctor::DoctorArgs),
    /// Remove or restore clusters left behind by a killed `chaos` process
    Clean(clean::CleanArgs),
    /// Print a shell completion script
    Completions(completions::CompletionsArgs),
    /// Print a man page, or write all man pages to a directory
    Man(man::ManArgs),
}

impl Globals {
    /// Whether colours are used on this output.
    pub(crate) fn colours_on(self, output: &impl IsTerminal) -> bool {
        let choice = match self.color {
            ColorArgument::Auto => ColourChoice::Auto,
            ColorArgument::Always => ColourChoice::Always,
            ColorArgument::Never => ColourChoice::Never,
        };
        choice.decide(
            std::env::var("NO_COLOR").ok().as_deref(),
            output.is_terminal(),
        )
    }

    /// A painter with the colour setting for this output.
    pub(crate) fn painter_for(self, output: &impl IsTerminal) -> Painter {
        Painter {
            enabled: self.colours_on(output),
        }
    }

    fn screen(self, is_quiet: bool, clock: &Clock) -> Screen {
        let stderr = std::io::stderr();
        let can_redraw = stderr.is_terminal() && !console::is_dumb() && !self.is_verbose();
        Screen::new(
            Style::for_output(is_quiet, can_redraw),
            self.colours_on(&stderr),
            clock.clone(),
        )
    }

    fn start_tracing(self) {
        let level = match self.verbose {
            0 => return,
            1 => tracing::Level::INFO,
            2 => tracing::Level::DEBUG,
            _ => tracing::Level::TRACE,
        };
        let lines = tracing_subscriber::fmt()
            .with_max_level(level)
            .with_ansi(self.colours_on(&std::io::stderr()));
        let subscriber = lines
            .with_writer(Output::log)
            .log_internal_errors(false)
            .finish();
        // `init()` would also forward the `log` records of dependencies, which can contain
        // credentials.
        tracing::subscriber::set_global_default(subscriber).expect("logging starts once");
    }

    /// Whether logging is on. Progress is then printed as plain lines, so that the two do not
    /// overwrite each other.
    pub(crate) fn is_verbose(self) -> bool {
        self.verbose > 0
    }
}

/// One thread per core and few others, so that the program does not disturb what it measures. DNS
/// lookups are the only blocking work.
fn runtime(blocking_threads: usize) -> std::io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(available_parallelism().map_or(1, usize::from))
        .max_blocking_threads(blocking_threads)
        .thread_name("chaos")
        .enable_all()
        .build()
}

/// Runs the internal `worker` command.
fn worker(location: &str) -> ExitCode {
    open_files::raise();
    let outcome = runtime(2).and_then(|runtime| {
        let outcome = runtime.block_on(chaos_engine::worker::program::run(location));
        runtime.shutdown_background();
        outcome
    });
    exit_of_internal(outcome)
}

fn exit_of_internal(outcome: Result<(), impl std::fmt::Display>) -> ExitCode {
    let failed = outcome.map_err(|error| writeln!(std::io::stderr(), "error: {error}"));
    if failed.is_ok() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

fn execute(command: Command, globals: Globals) -> anyhow::Result<Exit> {
    let is_trace = matches!(command, Command::Trace(_));
    let runtime = runtime(if is_trace { trace::LOOKUPS_MAX } else { 2 })?;
    let mut output = Output::stdout();
    let colours = globals.colours_on(&std::io::stdout());
    let exit = runtime.block_on(async {
        // The parent may have left SIGCHLD ignored, which discards the exit status of every child.
        // A handler replaces that for good.
        drop(tokio::signal::unix::signal(
            tokio::signal::unix::SignalKind::child(),
        )?);
        match command {
            Command::Run(arguments) => run::run(arguments, globals).await,
            Command::Bench(arguments) => bench::run(arguments, globals).await,
            Command::Hunt(arguments) => hunt::run(arguments, globals).await,
            Command::Suite(arguments) => suite::run(arguments, globals).await,
            Command::Compare(arguments) => compare::run(arguments, globals).await,
            Command::Capacity(arguments) => capacity::run(arguments, globals).await,
            Command::Forecast(arguments) => forecast::run(&arguments, &mut output, colours),
            Command::Watch(arguments) => watch::run(arguments, globals).await,
            Command::Plan(arguments) => plan::run(arguments, &mut output, colours),
            Command::Report(arguments) => {
                report::run(&arguments, &mut output, &mut Output::stderr(), colours)
            }
            Command::Trace(arguments) => trace::run(arguments, &mut output, colours).await,
            Command::Cluster(arguments) => cluster::run(arguments, &mut output, colours).await,
            Command::Setup(arguments) => setup::run(&arguments, &mut output).await,
            Command::Doctor(arguments) => doctor::run(&arguments, &mut output, colours).await,
            Command::Clean(arguments) => clean::run(&arguments, &mut output).await,
            Command::Completions(arguments) => {
                completions::run(&arguments, command_line(), &mut output)
            }
            Command::Man(arguments) => man::run(&arguments, command_line(), &mut output),
        }
    });
    if is_trace {
        // A hung DNS lookup cannot be cancelled, and must not delay the exit.
        runtime.shutdown_background();
    }
    exit
}

fn kafka_version(text: &str) -> Result<String, String> {
    let version = chaos_steps::plan_state::release::release_of(text);
    chaos_plan::check_kafka_version(&version).map(|()| version)
}

fn exit_of(error: &anyhow::Error) -> Exit {
    let is_usage = error.is::<PlanError>()
        || error.is::<VaryError>()
        || error
            .downcast_ref::<CompareError>()
            .is_some_and(CompareError::is_request_fault)
        || error.is::<UsageError>()
        || error
            .downcast_ref::<RunError>()
            .is_some_and(RunError::is_request_fault)
        || error
            .downcast_ref::<ClusterError>()
            .is_some_and(ClusterError::is_request_fault);
    if is_usage {
        Exit::Usage
    } else {
        Exit::Environment
    }
}

fn write_error(
    error: &anyhow::Error,
    painter: Painter,
    out: &mut impl Write,
) -> std::io::Result<()> {
    if let Some(problems) = error.downcast_ref::<PlanError>() {
        return writeln!(out, "{}", problems.render(painter.enabled));
    }
    let of_comparison = if let Some(CompareError::Vary(problems)) = error.downcast_ref() {
        Some(problems)
    } else {
        None
    };
    if let Some(problems) = error.downcast_ref::<VaryError>().or(of_comparison) {
        return writeln!(out, "{}", problems.render(painter.enabled));
    }
    writeln!(out, "{} {error}", painter.paint(Tone::Bad, "error:"))?;
    let mut previous = error.to_string();
    for cause in error.chain().skip(1) {
        let cause = cause.to_string();
        // Typed errors often include their source's message already.
        if !previous.contains(&cause) {
            writeln!(out, "  caused by: {cause}")?;
        }
        previous = cause;
    }
    Ok(())
}
