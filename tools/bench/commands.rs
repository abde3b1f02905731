//! Measures the commands that users wait for, at the usual size and with ten times as much of one
//! thing. The commands that read results get those of the run that was just measured.

use std::fmt::Write as _;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::{Args, ValueEnum};
use procfs_core::FromRead;
use procfs_core::process::Stat;
use serde::{Deserialize, Serialize};

use crate::plan_run::{EXIT_CODES_WITH_RESULTS, FinishedRun, Usage, program, write_rows};
use crate::run::Run;

pub(crate) const FILE: &str = "commands.csv";

/// The kernel counts CPU time in ticks of 10 ms, so a command is repeated until it has used this.
const CPU_SECONDS_MIN: f64 = 0.5;

/// A command can end within a few milliseconds, and its peak memory cannot be read afterwards.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(1);

#[derive(Args, Clone, Debug)]
pub(crate) struct CommandsArgs {
    /// The sizes to measure [default: all]
    #[arg(long, value_delimiter = ',', value_name = "SIZE,...")]
    sizes: Vec<Size>,
    /// The program `chaos` [default: beside this one]
    #[arg(long, value_name = "PATH")]
    chaos: Option<PathBuf>,
    /// Kafka's version
    #[arg(long, value_name = "VERSION", default_value = "4.3.0")]
    kafka: String,
    /// Results directory
    #[arg(long, value_name = "DIR", default_value = "results/bench")]
    out: PathBuf,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Size {
    /// 100 partitions, 3 restarts, 20 other steps and 5,000 log lines per second
    Usual,
    /// Ten times the partitions
    Partitions,
    /// Ten times the restarts, each of which is an outage of every partition
    Outages,
    /// Ten times the other steps
    Steps,
    /// Ten times the log lines
    LogLines,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) command: String,
    pub(crate) size: Size,
    /// The number of outages in the run of this size.
    pub(crate) outages: usize,
    pub(crate) cpu_seconds: f64,
    pub(crate) memory_bytes_max: u64,
}

/// Measures every size. The file is rewritten after each, so it is always complete.
pub(crate) async fn run(args: &CommandsArgs, out: &mut impl Write) -> anyhow::Result<()> {
    ensure!(
        cfg!(feature = "librdkafka"),
        "the application is a librdkafka consumer: build with --features librdkafka"
    );
    fs::create_dir_all(&args.out)?;
    let chaos = program(args.chaos.as_deref())?.canonicalize()?;
    let sizes = if args.sizes.is_empty() {
        Size::value_variants()
    } else {
        &args.sizes
    };
    let mut rows = Vec::new();
    for size in sizes {
        let measured = measure(*size, &chaos, &args.kafka).await;
        for row in measured.with_context(|| format!("size {size:?}"))? {
            writeln!(out, "{}", serde_json::to_string(&row)?)?;
            rows.push(row);
        }
        write_rows(&args.out.join(FILE), &rows)?;
    }
    Ok(())
}

async fn measure(size: Size, chaos: &Path, kafka: &str) -> anyhow::Result<Vec<Row>> {
    let plan = plan_of(size, &std::env::current_exe()?)?;
    let flags = ["--kafka", kafka, "--allow-exec"];
    let finished = FinishedRun::run(Command::new(chaos), &plan, &flags).await?;
    let outages = count_outages(&finished.file("recovery.csv"))?;
    ensure!(
        outages > 0 && finished.number("/facts_lost") == Some(0),
        "the run has no outage, or has dropped events: {}",
        finished.json["reasons"]
    );
    let row = |command: &str, usage: Usage| {
        anyhow::Ok(Row {
            command: command.to_owned(),
            size,
            outages,
            cpu_seconds: usage.cpu_seconds.context("no CPU time was sampled")?,
            memory_bytes_max: usage.memory_bytes_max.context("no memory was sampled")?,
        })
    };
    let mut rows = vec![row("run", finished.usage)?];

    let folder = tempfile::tempdir()?;
    fs::write(folder.path().join("plan.toml"), &plan)?;
    fs::create_dir(folder.path().join("suite"))?;
    for copy in ["suite/run-1", "suite/run-2"] {
        let mut cp = Command::new("cp");
        cp.arg("-R").arg(finished.file("."));
        let status = cp.arg(folder.path().join(copy)).status()?;
        ensure!(status.success(), "cannot copy the results: {status}");
    }
    for (command, operands) in [
        ("report", "suite/run-1"),
        ("compare", "suite/run-1 suite/run-2"),
        ("suite --report", "suite"),
        ("plan check", "plan.toml"),
    ] {
        let usage = repeat(chaos, &format!("{command} {operands}"), folder.path()).await?;
        rows.push(row(command, usage)?);
    }
    Ok(rows)
}

fn count_outages(recovery: &Path) -> anyhow::Result<usize> {
    #[derive(Deserialize)]
    struct Recovery {
        group: String,
        producer: u32,
        partition: i32,
        first_due_unserved_ms: Option<i64>,
    }
    // An outage has a row for each step that it overlaps.
    let mut outages = std::collections::BTreeSet::new();
    for row in csv::Reader::from_path(recovery)?.into_deserialize() {
        let row: Recovery = row?;
        if let Some(start_ms) = row.first_due_unserved_ms {
            outages.insert((row.group, row.producer, row.partition, start_ms));
        }
    }
    Ok(outages.len())
}

/// Returns the command's mean CPU time and its highest memory.
async fn repeat(chaos: &Path, arguments: &str, folder: &Path) -> anyhow::Result<Usage> {
    let log = folder.join("errors.txt");
    let before = children_cpu_seconds()?;
    let mut memory_bytes_max = None;
    let mut times = 0_u32;
    loop {
        let mut command = Command::new(chaos);
        command
            .args(arguments.split(' '))
            .current_dir(folder)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(fs::File::create(&log)?);
        let mut run = Run::start(&mut command)?;
        let mut usage = Usage::default();
        let status = loop {
            usage.sample(run.id());
            match run.status()? {
                Some(status) => break status,
                None => tokio::time::sleep(SAMPLE_INTERVAL).await,
            }
        };
        ensure!(
            status
                .code()
                .is_some_and(|code| EXIT_CODES_WITH_RESULTS.contains(&code)),
            "chaos {arguments} ended with {status}:\n{}",
            fs::read_to_string(&log)?
        );
        times += 1;
        memory_bytes_max = memory_bytes_max.max(usage.memory_bytes_max);
        let cpu_seconds = children_cpu_seconds()? - before;
        if cpu_seconds >= CPU_SECONDS_MIN {
            return Ok(Usage {
                cpu_seconds: Some(cpu_seconds / f64::from(times)),
                memory_bytes_max,
            });
        }
    }
}

/// The user and system time of the children that have ended.
fn children_cpu_seconds() -> anyhow::Result<f64> {
    let stat = Stat::from_file("/proc/self/stat")?;
    Ok((stat.cutime + stat.cstime) as f64 / rustix::param::clock_ticks_per_second() as f64)
}

/// `own_program` is this program, which is also the application. The steps have the labels of the suite, so
/// that `suite --report` grades them.
fn plan_of(size: Size, own_program: &Path) -> anyhow::Result<String> {
    let times = |scaled| if size == scaled { 10 } else { 1 };
    let partitions = 100 * times(Size::Partitions);
    let lines = 5_000 * times(Size::LogLines);
    let own_program = serde_json::to_string(own_program)?;
    let mut plan = format!(
        "name = 'commands'
        topic = [{{ name = 'in', partitions = {partitions}, replication = 1 }}]
        phases = {{ warmup = '4s', steady = '2s', recovery = '2s' }}

        [cluster]
        nodes = 1
        memory = '1500 MiB'
        heap = '1 GiB'
        config = {{ 'group.initial.rebalance.delay.ms' = 0, 'offsets.topic.num.partitions' = 3 }}

        [[producers]]
        name = 'feed'
        topics = ['in']
        rate = '1000/s'
        record = {{ keys = 100000 }}
        config = {{ 'linger.ms' = 50 }}

        [[apps]]
        name = 'app'
        grace = '5s'
        command = [{own_program}, 'logging-consumer', '{{bootstrap}}', 'in', '{lines}']
        "
    );
    let mut step =
        |label, action| writeln!(plan, "[[step]]\nat = '0s'\nlabel = '{label}'\n{action}");
    for _ in 0..3 * times(Size::Outages) {
        let restart = "restart = { member = 'app/0', how = 'stop', down = '1s' }";
        step("app-restart", restart)?;
        step("app-restart", "wait = { for = '1s' }")?;
    }
    for _ in 0..20 * times(Size::Steps) {
        step(
            "error",
            "protocol = { fault = 'error', api = 'OffsetCommit', error = \
             'COORDINATOR_LOAD_IN_PROGRESS', for = '100ms' }",
        )?;
    }
    Ok(plan)
}

#[test]
fn every_plan_is_valid() {
    for size in Size::value_variants() {
        let plan = plan_of(*size, Path::new("/a b/bench")).unwrap();
        let parsed = chaos_plan::read("commands.toml", &plan);
        assert_eq!(
            parsed.err().map(|problems| problems.render(false)),
            None,
            "{size:?}"
        );
    }
}
