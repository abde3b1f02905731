//! Commands whose terminal or pipe takes no output. Their loads, faults, guards and clean-up must
//! go on as usual.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufRead, BufReader, PipeReader, Write};
use std::process::{Child, Command, Stdio};

use rustix::fs::{Mode, OFlags};
use rustix::process::{Pid, Signal, kill_process};
use rustix::termios::{Action, tcflow};

use super::{CASES, Cluster, Observation, RESERVE_BYTES, SMALL_DISK_BYTES, Until, until};

/// The test writes it after the command's last output.
const END: u8 = 0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stall {
    /// As after Ctrl-S.
    Terminal,
    /// It is full, and nobody reads it. The command logs with `-vv`.
    Pipe,
}

/// A destination that takes nothing from the start.
struct Stalled {
    reader: BufReader<PipeReader>,
    writer: File,
    /// `script` owns the pseudo-terminal, and copies its output to the reader.
    terminal: Option<Running>,
}

impl Stalled {
    fn new(stall: Stall) -> Self {
        let (reader, mut writer) = std::io::pipe().unwrap();
        let mut reader = BufReader::new(reader);
        if stall == Stall::Pipe {
            rustix::io::ioctl_fionbio(&writer, true).unwrap();
            while writer.write(&[b'\n'; 4_096]).is_ok() {}
            rustix::io::ioctl_fionbio(&writer, false).unwrap();
            return Self {
                reader,
                writer: std::os::fd::OwnedFd::from(writer).into(),
                terminal: None,
            };
        }
        let mut script = Command::new("script");
        script
            .args(["-qfc", "tty; exec cat", "/dev/null"])
            .env("SHELL", "/bin/sh")
            .stdin(Stdio::piped())
            .stdout(writer);
        let terminal = Running(script.spawn().unwrap());
        drop(script);
        let mut path = String::new();
        reader.read_line(&mut path).unwrap();
        let writer = rustix::fs::open(
            path.trim(),
            OFlags::WRONLY | OFlags::NOCTTY | OFlags::CLOEXEC,
            Mode::empty(),
        )
        .unwrap();
        tcflow(&writer, Action::OOff).unwrap();
        Self {
            reader,
            writer: writer.into(),
            terminal: Some(terminal),
        }
    }

    fn stdio(&self) -> Stdio {
        self.writer.try_clone().unwrap().into()
    }

    /// Ends the stall. Returns the command's exit code and its output.
    async fn read_until_exit(mut self, mut command: Running) -> (Option<i32>, String) {
        if self.terminal.is_some() {
            tcflow(&self.writer, Action::OOn).unwrap();
        }
        let mut reader = self.reader;
        let reading = std::thread::spawn(move || {
            let mut bytes = Vec::new();
            reader.read_until(END, &mut bytes).unwrap();
            String::from_utf8_lossy(&bytes).trim().to_owned()
        });
        let code = command.exit_code().await;
        self.writer.write_all(&[END]).unwrap();
        (code, reading.join().unwrap())
    }
}

/// Dropping it kills the command.
struct Running(Child);

impl Running {
    fn terminate(&self) {
        kill_process(Pid::from_child(&self.0), Signal::TERM).unwrap();
    }

    async fn exit_code(&mut self) -> Option<i32> {
        until("the end of chaos", async || {
            self.0.try_wait().unwrap().is_some()
        })
        .await;
        self.0.wait().unwrap().code()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

impl Cluster<'_> {
    /// The cluster must be healthy.
    pub(crate) async fn check_stalled_terminal(&self) {
        self.check_stalled(Stall::Terminal).await;
    }

    pub(crate) async fn check_unread_pipe(&self) {
        self.check_stalled(Stall::Pipe).await;
    }

    /// Broker 2 must have the small disk.
    pub(crate) async fn check_small_disk_with_stalled_output(&self) {
        self.check_disk_guard_with_stalled_output(Stall::Terminal)
            .await;
        self.check_disk_guard_with_stalled_output(Stall::Pipe).await;
    }

    async fn check_stalled(&self, stall: Stall) {
        self.check_runs_that_end_with_stalled_output(stall).await;
        self.check_stalled_progress(stall).await;
        self.check_clean_with_stalled_output(stall).await;
        self.check_every_command_with_stalled_output(stall).await;
    }

    fn start_stalled(&self, command: &str, stall: Stall) -> (Running, Stalled) {
        let output = Stalled::new(stall);
        (
            self.start_with(command, stall, output.stdio(), output.stdio()),
            output,
        )
    }

    fn start_with(&self, command: &str, stall: Stall, stdout: Stdio, stderr: Stdio) -> Running {
        let verbosity = if stall == Stall::Pipe { "-vv " } else { "" };
        let mut command = (self.chaos)(&format!(
            "{verbosity}{}",
            command.replace("{faults}", self.fault_options)
        ));
        Running(
            command
                .env("TERM", "xterm")
                .stdin(Stdio::null())
                .stdout(stdout)
                .stderr(stderr)
                .spawn()
                .unwrap(),
        )
    }

    async fn until_written(&self, command: &str, before: &Observation) {
        until(&format!("the load of `{command}`"), async || {
            self.observe().await.written_bytes > before.written_bytes
        })
        .await;
    }

    /// Each command starts its load or its fault, and SIGTERM makes it restore the cluster, while
    /// the output takes nothing.
    async fn check_every_command_with_stalled_output(&self, stall: Stall) {
        let mut checked = BTreeSet::new();
        for (command, _, reached) in &CASES {
            // One case of each command is enough, apart from the fault.
            let is_new = checked.insert(command.split(' ').next());
            if *reached == Until::Exit || (*reached == Until::Load && !is_new) {
                continue;
            }
            let before = self.prepare().await;
            let (running, output) = self.start_stalled(command, stall);
            self.until_written(command, &before).await;
            if *reached == Until::Fault {
                until("the fault", async || {
                    !self.observe().await.responding.contains(&0)
                })
                .await;
            }
            running.terminate();
            self.until_restored(&before).await;
            let (code, text) = output.read_until_exit(running).await;
            assert_eq!(code, Some(130), "{stall:?}: `{command}`\n{text}");
        }
    }

    /// Without any signal, a run ends at its planned time, and `[[abort-if]]` undoes a fault of
    /// five minutes. The summary waits for the reader.
    async fn check_runs_that_end_with_stalled_output(&self, stall: Stall) {
        let before = self.prepare().await;
        self.write_aborted_plan();
        let command =
            "run load.toml --set phases.steady=3s --set audit.read=none --junit ended.xml";
        let (running, output) = self.start_stalled(command, stall);
        self.until_written(command, &before).await;
        self.until_restored(&before).await;
        let junit = || std::fs::read_to_string(self.folder.join("ended.xml")).unwrap();
        until("the JUnit file", async || {
            junit().contains("records.failed")
        })
        .await;
        let (code, text) = output.read_until_exit(running).await;
        // A busy machine makes the verdict UNKNOWN.
        assert!(
            matches!(code, Some(0 | 4)) && text.contains("report.html"),
            "{stall:?}\n{text}"
        );

        let (running, output) = self.start_stalled("run abort.toml {faults}", stall);
        until("the fault", async || {
            !self.observe().await.responding.contains(&0)
        })
        .await;
        self.until_restored(&before).await;
        let (code, text) = output.read_until_exit(running).await;
        assert!(
            code == Some(1) && text.contains("aborted by abort-if"),
            "{stall:?}\n{text}"
        );
    }

    fn write_aborted_plan(&self) {
        let restart = std::fs::read_to_string(self.folder.join("restart.toml")).unwrap();
        // 20 records/s, so the fault has then been in force for 4 s.
        std::fs::write(
            self.folder.join("abort.toml"),
            restart + "[[abort-if]]\nmetric = 'records.due'\nis = '> 100'\n",
        )
        .unwrap();
    }

    /// A named pipe in place of a result file holds up the analysis, as a file system does that
    /// hangs.
    pub(crate) async fn check_stalled_results(&self) {
        let before = self.prepare().await;
        self.write_aborted_plan();
        let mut run = self.start("run abort.toml {faults} --out stalled");
        until("the first results", async || {
            self.folder.join("stalled/run.json").exists()
        })
        .await;
        let pipe = self.folder.join("stalled/recovery.csv.part");
        until("the named pipe", async || {
            rustix::fs::mkfifoat(rustix::fs::CWD, &pipe, Mode::RWXU).is_ok()
        })
        .await;
        until("the fault", async || {
            !self.observe().await.responding.contains(&0)
        })
        .await;
        self.until_restored(&before).await;
        assert!(!run.has_ended(), "{}", run.output());
        std::fs::read(&pipe).unwrap();
        run.assert_end(Some(1), "aborted by abort-if").await;
    }

    /// Progress that nobody reads keeps neither the result nor the exit waiting.
    async fn check_stalled_progress(&self, stall: Stall) {
        let before = self.prepare().await;
        let progress = Stalled::new(stall);
        let path = self.folder.join("result.json");
        let command = "run load.toml --json --set phases.steady=2s --set audit.read=none";
        let mut running = self.start_with(
            command,
            stall,
            File::create(&path).unwrap().into(),
            progress.stdio(),
        );
        let result = || serde_json::from_slice::<serde_json::Value>(&std::fs::read(&path).unwrap());
        until("the result", async || result().is_ok()).await;
        // 20 records/s.
        assert_eq!(result().unwrap()["totals"]["due"], 40);
        self.until_restored(&before).await;
        assert!(matches!(running.exit_code().await, Some(0 | 4)));
    }

    async fn check_clean_with_stalled_output(&self, stall: Stall) {
        let before = self.prepare().await;
        let mut killed = self.start("run other.toml --allow-faults");
        self.until_property_is_changed().await;
        killed.signal("KILL");
        killed.assert_end(None, "").await;
        let (running, output) = self.start_stalled("clean", stall);
        self.until_restored(&before).await;
        let (code, text) = output.read_until_exit(running).await;
        assert!(
            code == Some(0) && text.contains("lease of run"),
            "{stall:?}\n{text}"
        );
    }

    /// The plan would write 5 MB/s for an hour, and its step keeps the producer from knowing the
    /// end.
    async fn check_disk_guard_with_stalled_output(&self, stall: Stall) {
        let before = self.prepare().await;
        let plan = "name = 'p'\nphases = { warmup = '0s', steady = '1s', recovery = '1h' }\naudit \
                    = { read = 'none' }\ntopic = [{ name = 't', partitions = 1, replication = 3, \
                    config.file.delete.delay.ms = 0 }]\nproducers = [{ name = 'g', topics = \
                    ['t'], rate = '50/s', record.size = '100 kB' }]\nstep = [{ at = '0s', wait = \
                    { for = '1s' } }]";
        std::fs::write(self.folder.join("fill.toml"), plan).unwrap();
        let command = "run fill.toml --no-disk-estimate";
        let (running, output) = self.start_stalled(command, stall);
        self.until_written(command, &before).await;
        until("the clean-up", async || {
            let now = self.observe().await;
            assert!(
                now.bytes_for_broker_2 <= SMALL_DISK_BYTES - RESERVE_BYTES,
                "{stall:?}: {now:?}"
            );
            !now.differs_from(&before)
        })
        .await;
        let (code, text) = output.read_until_exit(running).await;
        assert!(
            code == Some(3) && text.contains("stopped to protect the disk of broker 2"),
            "{stall:?}\n{text}"
        );
    }
}
