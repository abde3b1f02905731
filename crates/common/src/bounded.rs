//! Bounds the stack, memory and time of the libraries that parse users' files.
//!
//! A process cannot recover from a stack overflow or a failed allocation. So [`try_first`] lets a
//! child process do the same work within limits, and the caller repeats it only if the child has
//! survived.

use std::io::Write;
use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::sync::OnceLock;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use rustix::process::{Resource, Rlimit, Signal, setrlimit};
use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

/// Set if this process is `chaos`, and not another program that uses the library.
pub static OWN_PROGRAM: OnceLock<PathBuf> = OnceLock::new();

/// The arguments of the child.
pub const COMMAND: [&str; 2] = ["parse", "--"];

/// Half of the main thread's usual stack.
const STACK_BYTES: usize = 4 << 20;
const MEMORY_BYTES_MAX: u64 = 256 << 20;

/// CPU time, so that a busy machine rejects no file.
const TIME_MAX: Duration = Duration::from_secs(3);
const TIME_PER_RECORD: Duration = Duration::from_millis(3);
const TIME_PER_BYTE: Duration = Duration::from_micros(2);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Set in the child. The limits apply only within [`limited`].
static LIMITS: OnceLock<Mutex<Option<Limits>>> = OnceLock::new();

#[derive(Debug, Serialize, Deserialize)]
pub enum Task {
    /// The schema and the records of a producer group.
    Records {
        plan: String,
        directory: Vec<u8>,
        group: String,
    },
    OmbWorkload(String),
    OmbDriver(String),
    Kubeconfig(Vec<u8>),
}

#[derive(Debug)]
pub enum Failure {
    /// The task's own error.
    Invalid(String),
    /// The limit that it exceeded, or why it could not be tried.
    Exceeded(String),
}

impl Failure {
    /// Any other error is left for the caller to find again.
    pub fn exceeded(self) -> Option<String> {
        if let Self::Exceeded(why) = self {
            Some(why)
        } else {
            None
        }
    }
}

#[derive(Clone, Copy)]
struct Limits {
    cpu_time: Duration,
    resident_bytes: u64,
}

/// Exit codes of the child.
const INVALID: i32 = 2;
const OUT_OF_TIME: i32 = 3;
const OUT_OF_MEMORY: i32 = 4;

/// Returns whether the task was tried, which needs [`OWN_PROGRAM`].
pub fn try_first(task: &Task) -> Result<bool, Failure> {
    let Some(program) = OWN_PROGRAM.get() else {
        return Ok(false);
    };
    let failed = |doing: &str, error| {
        Failure::Exceeded(format!(
            "cannot {doing} {} to check it: {error}",
            program.display()
        ))
    };
    let mut command = Command::new(program);
    // In its own group, Ctrl-C does not make it look like a crash.
    std::os::unix::process::CommandExt::process_group(&mut command, 0);
    command
        .args(COMMAND)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command.spawn().map_err(|error| failed("start", error))?;
    // A child that has not got the whole task fails, and its own end is the better explanation.
    let _ = child
        .stdin
        .take()
        .map(|mut input| input.write_all(&serde_json::to_vec(task)?));
    outcome(
        &child
            .wait_with_output()
            .map_err(|error| failed("wait for", error))?,
    )
    .map(|()| true)
}

fn outcome(output: &Output) -> Result<(), Failure> {
    let errors = String::from_utf8_lossy(&output.stderr);
    let unchecked = |why: &str| {
        Err(Failure::Exceeded(format!(
            "the child process that checks it {why}"
        )))
    };
    let limit = match (
        output.status.code(),
        output.status.signal().and_then(Signal::from_named_raw),
    ) {
        (Some(0), _) => return Ok(()),
        (Some(INVALID), _) => {
            return Err(Failure::Invalid(
                String::from_utf8_lossy(&output.stdout).into_owned(),
            ));
        }
        (Some(OUT_OF_TIME), _) => format!("{} s of CPU time", TIME_MAX.as_secs()),
        (code, _) if code == Some(OUT_OF_MEMORY) || errors.contains("memory allocation") => {
            format!("{} MiB of memory", MEMORY_BYTES_MAX >> 20)
        }
        _ if errors.contains("stack overflow") => format!("{} MiB of stack", STACK_BYTES >> 20),
        (Some(_), _) if !errors.contains("panicked") => {
            return unchecked(&format!(
                "failed ({}): {}",
                output.status,
                errors
                    .lines()
                    .last()
                    .unwrap_or_default()
                    .trim_start_matches("error: ")
            ));
        }
        (
            _,
            Some(
                Signal::KILL
                | Signal::TERM
                | Signal::HUP
                | Signal::INT
                | Signal::XCPU
                | Signal::XFSZ,
            ),
        ) => {
            return unchecked(&format!(
                "was killed ({})\n  check the machine's free memory, and `ulimit -a`",
                output.status
            ));
        }
        _ => {
            return Err(Failure::Exceeded(format!(
                "it crashed its parser ({})\n  {HINT}",
                output.status
            )));
        }
    };
    Err(Failure::Exceeded(format!(
        "it exceeds the parser's limit of {limit}\n  {HINT}"
    )))
}

const HINT: &str = "look for a cycle of references, deep nesting, or references that multiply";

/// The child's main function. Its standard input has the task.
pub fn serve(work: fn(Task) -> Result<(), String>) -> std::io::Result<()> {
    let parent = std::os::unix::process::parent_id();
    let task = serde_json::from_reader(std::io::stdin().lock())?;
    setrlimit(
        Resource::Core,
        Rlimit {
            current: Some(0),
            maximum: Some(0),
        },
    )?;
    LIMITS.get_or_init(Mutex::default);
    let worker = std::thread::Builder::new()
        .stack_size(STACK_BYTES)
        .spawn(move || work(task))?;
    while !worker.is_finished() {
        match limits().and_then(|limits| *limits) {
            _ if std::os::unix::process::parent_id() != parent => return Ok(()),
            Some(limits) if cpu_time() > limits.cpu_time => std::process::exit(OUT_OF_TIME),
            Some(limits) if resident_bytes() > limits.resident_bytes => {
                std::process::exit(OUT_OF_MEMORY)
            }
            _ => {}
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    let Err(why) = worker
        .join()
        .map_err(|_| std::io::Error::other("the parser panicked"))?
    else {
        return Ok(());
    };
    let mut out = std::io::stdout();
    out.write_all(why.as_bytes()).and_then(|()| out.flush())?;
    std::process::exit(INVALID)
}

/// In the child, applies the limits to this work.
pub fn limited<T>(work: impl FnOnce() -> T) -> T {
    if let Some(mut limits) = limits() {
        *limits = Some(Limits {
            cpu_time: cpu_time() + TIME_MAX,
            resident_bytes: resident_bytes() + MEMORY_BYTES_MAX,
        });
    }
    let outcome = work();
    if let Some(mut limits) = limits() {
        *limits = None;
    }
    outcome
}

/// Extends the time limit for one more record, so that a file of any length can be checked.
pub fn allow_record(bytes: usize) {
    allow(TIME_PER_RECORD + TIME_PER_BYTE * bytes as u32);
}

/// Extends the time limit. Unused time does not add up.
pub fn allow(time: Duration) {
    if let Some(Some(limits)) = limits().as_deref_mut() {
        limits.cpu_time = limits.cpu_time.min(cpu_time() + TIME_MAX) + time;
    }
}

fn limits() -> Option<MutexGuard<'static, Option<Limits>>> {
    LIMITS.get().map(|limits| limits.lock())
}

fn cpu_time() -> Duration {
    clock_gettime(ClockId::ProcessCPUTime)
        .try_into()
        .unwrap_or_default()
}

/// 0 without `/proc`, where only the time limit bounds the memory.
fn resident_bytes() -> u64 {
    let sizes = std::fs::read_to_string("/proc/self/statm").unwrap_or_default();
    sizes
        .split(' ')
        .nth(1)
        .and_then(|pages| pages.parse().ok())
        .unwrap_or(0)
        * rustix::param::page_size() as u64
}

#[cfg(test)]
mod tests {
    use std::process::ExitStatus;

    use super::*;

    #[test]
    fn a_file_is_blamed_only_for_what_its_parser_did() {
        // A wait status holds the exit code in its second byte, and the signal in its first.
        for (status, errors, expected) in [
            (
                1 << 8,
                "error: Resource temporarily unavailable\n",
                "the child process that checks it failed (exit status: 1): Resource temp",
            ),
            (
                9,
                "",
                "the child process that checks it was killed (signal: 9",
            ),
            (
                1 << 8,
                "thread panicked at a.rs\nerror: the parser panicked\n",
                "it crashed its parser (exit status: 1)",
            ),
            (11, "", "it crashed its parser (signal: 11"),
            (
                6,
                "fatal runtime error: stack overflow",
                "it exceeds the parser's limit of 4 MiB of stack",
            ),
        ] {
            let output = Output {
                status: ExitStatus::from_raw(status),
                stdout: Vec::new(),
                stderr: errors.into(),
            };
            let message = outcome(&output).unwrap_err().exceeded().unwrap();
            assert!(message.starts_with(expected), "{message}");
        }
    }
}
