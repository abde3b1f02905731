//! Starts and signals one instance: a process group, or a container.
//!
//! A local instance does not outlive chaos, even if chaos is killed. The leader of its process
//! group is a shell that waits for the end of a pipe from chaos and then kills the group. The
//! application's own command never passes through that shell.

use std::io;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::{BoxStream, select};
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use tokio::io::AsyncWrite;
use tokio::process::{Child, Command};
use tokio_util::io::ReaderStream;

use super::security::ProgramAccess;
use crate::cluster::GuestHost;
use crate::cluster::compose::Project;
use crate::cluster::guest::{Guest, GuestEnd, GuestOutput, GuestRequest};
use crate::cluster::proxy::{Launcher, PrivateResolver};
use crate::digits::joined;
use crate::engine::program_proxy;
use crate::engine::workload::SetupContext;
use crate::ids::HostPort;
use crate::kafka::proxy::NamespaceSpec;
use crate::masking::{self, Masker};
use crate::member::control::Act;
use crate::member::launch::{exit_code_of, has_changed_state, pid_of};
use crate::model::{AppSpec, Program};
use crate::plan::Scenario;

/// Prints a line once it ignores the signals that are meant for the application.
const WATCHDOG: &str = "trap '' TERM HUP INT; echo; read -r _; kill -KILL 0";

const STATE_TIMEOUT: Duration = Duration::from_secs(5);

/// The topics in `CHAOS_TOPICS`. Linux limits a variable to 128 KiB.
const TOPICS_MAX: usize = 500;

/// What the instances of an application, or the other programs of a run, have in common.
#[derive(Debug, Default)]
pub(in crate::engine) struct LaunchEnv {
    pub(in crate::engine) run: String,
    /// How the proxy renames the topics that the program names.
    pub(in crate::engine) namespace: NamespaceSpec,
    /// The plan's topics, joined with commas.
    pub(in crate::engine) topics: String,
    /// Where the plan's relative paths start.
    pub(in crate::engine) directory: PathBuf,
    /// For an application with an image.
    pub(in crate::engine) guests: Option<GuestHost>,
    /// For a Compose service.
    pub(in crate::engine) project: Option<Arc<Project>>,
    /// The first Compose project of the run, so that commands can reach its services.
    pub(in crate::engine) project_name: Option<String>,
    pub(in crate::engine) access: ProgramAccess,
    /// For a process with DNS faults.
    pub(in crate::engine) resolver: Option<PrivateResolver>,
    pub(in crate::engine) launcher: Launcher,
}

impl LaunchEnv {
    pub(in crate::engine) fn of(plan: &Scenario, context: SetupContext<'_>) -> Self {
        let SetupContext { cluster, run, .. } = context;
        let prefix = plan.prefix();
        let topics = plan
            .topics
            .iter()
            .take(TOPICS_MAX)
            .filter_map(|topic| topic.name.as_str().strip_prefix(&prefix));
        Self {
            run: run.to_string(),
            namespace: program_proxy::namespace(plan, context).unwrap_or_default(),
            topics: joined(topics, ","),
            directory: plan.directory(),
            project_name: plan
                .apps
                .iter()
                .position(|app| app.compose.is_some())
                .map(|index| Project::name(run, index)),
            access: ProgramAccess::of_cluster(&cluster.access()),
            ..Self::default()
        }
    }

    /// Knows every secret that the program is given, including the variables that it inherits.
    pub(in crate::engine) fn masker(&self, program: &Program) -> Masker {
        let inherited = Vec::from_iter(std::env::vars_os());
        let inherited = masking::secrets_of(
            inherited
                .iter()
                .filter_map(|(name, value)| name.to_str().zip(value.to_str())),
        );
        let of_project = self.project.iter().flat_map(|project| project.secrets());
        Masker::new(
            program
                .secrets
                .iter()
                .cloned()
                .chain(self.access.passwords())
                .chain(of_project)
                .chain(inherited),
        )
    }
}

pub(in crate::engine) struct AppProcess {
    pub(in crate::engine) output: BoxStream<'static, GuestOutput>,
    pub(in crate::engine) handle: AppHandle,
}

/// Dropping a local one kills what is left of its process group.
pub(in crate::engine) enum AppHandle {
    Local {
        child: Child,
        group: Pid,
        _watchdog: Child,
    },
    Container {
        end: GuestEnd,
        _input: Pin<Box<dyn AsyncWrite + Send>>,
    },
}

/// Detects a mistyped program before a cluster is started.
pub(in crate::engine) fn check_program(
    spec: &Program,
    plan_directory: &Path,
) -> Result<(), String> {
    let Some(program) = spec.command.first() else {
        return Ok(());
    };
    let directory = spec
        .directory
        .as_ref()
        .map(|directory| plan_directory.join(directory));
    if let Some(directory) = directory.as_ref().filter(|directory| !directory.is_dir()) {
        return Err(format!(
            "{} is not a directory; a relative path starts at the plan's directory",
            directory.display()
        ));
    }
    let path = spec
        .env
        .get("PATH")
        .map(Into::into)
        .or_else(|| std::env::var_os("PATH"));
    if which::which_in(program, path, directory.unwrap_or_else(|| ".".into())).is_ok() {
        return Ok(());
    }
    let hint = match () {
        () if program.contains(' ') => {
            "give each argument separately, because no shell is involved"
        }
        () if program.contains('/') => {
            "check the path, which is relative to `directory` or else to the current directory, \
             and its permissions"
        }
        () => "check PATH, or give a path such as ./my-service",
    };
    Err(format!("`{program}` is not an executable program; {hint}"))
}

/// Replaces the placeholders.
fn substituter<'a>(
    env: &'a LaunchEnv,
    instance: u32,
    bootstrap: &[HostPort],
) -> impl Fn(&str) -> String + use<'a> {
    let servers = joined(bootstrap, ",");
    let instance = instance.to_string();
    move |text| {
        env.access.substitute(
            text.replace("{bootstrap}", &servers)
                .replace("{instance}", &instance)
                .replace("{prefix}", ""),
        )
    }
}

/// The variables of an instance, and its command, with the placeholders filled in.
fn invocation(
    spec: &Program,
    env: &LaunchEnv,
    instance: u32,
    bootstrap: &[HostPort],
) -> (Vec<(String, String)>, Vec<String>) {
    let substitute = substituter(env, instance, bootstrap);
    let servers = joined(bootstrap, ",");
    let instance = instance.to_string();
    let mut own = vec![
        ("CHAOS_INSTANCE", instance.as_str()),
        ("CHAOS_RUN_ID", &env.run),
    ];
    if !bootstrap.is_empty() {
        own.push(("KAFKA_BOOTSTRAP_SERVERS", servers.as_str()));
    }
    own.extend(
        env.project_name
            .as_deref()
            .map(|name| ("COMPOSE_PROJECT_NAME", name)),
    );
    own.extend([("CHAOS_PREFIX", ""), ("CHAOS_TOPICS", &env.topics)]);
    let of_access = Vec::from_iter(env.access.variables());
    if !bootstrap.is_empty() {
        own.extend(
            of_access
                .iter()
                .map(|(name, value)| (*name, value.as_str())),
        );
    }
    let own = own
        .into_iter()
        .filter(|(name, _)| !spec.env.contains_key(*name))
        .map(|(name, value)| (name.to_owned(), value.to_owned()));
    (
        own.chain(
            spec.env
                .iter()
                .map(|(name, value)| (name.clone(), substitute(value))),
        )
        .collect(),
        spec.command.iter().map(|word| substitute(word)).collect(),
    )
}

impl AppProcess {
    /// `launch` is unique in the application, so that a new container need not wait for the removal
    /// of its predecessor.
    pub(in crate::engine) async fn launch(
        spec: &AppSpec,
        env: &LaunchEnv,
        (instance, launch): (u32, u32),
        bootstrap: &[HostPort],
    ) -> io::Result<Self> {
        let (environment, command) = invocation(&spec.program, env, instance, bootstrap);
        let request = GuestRequest {
            group: format!("{}-{instance}.{launch}", spec.name),
            image: spec.image.clone().unwrap_or_default(),
            environment: environment
                .iter()
                .map(|(name, value)| format!("{name}={value}"))
                .collect(),
        };
        let guest = match (&env.project, &env.guests) {
            (Some(project), _) => {
                project
                    .start(
                        &request,
                        &command,
                        env.access.directory(),
                        &substituter(env, instance, bootstrap),
                    )
                    .await
            }
            (None, Some(host)) => {
                host.start_application(&request, &command, env.access.directory())
                    .await
            }
            (None, None) => return Self::local(&spec.program, env, &command, environment).await,
        };
        let Guest { input, output, end } = guest.map_err(io::Error::other)?;
        Ok(Self {
            output: until_error(output),
            handle: AppHandle::Container { end, _input: input },
        })
    }

    /// A program other than an application. Without bootstrap servers, it gets none of Kafka's
    /// variables.
    pub(in crate::engine) async fn launch_local(
        spec: &Program,
        env: &LaunchEnv,
        bootstrap: &[HostPort],
    ) -> io::Result<Self> {
        let (environment, command) = invocation(spec, env, 0, bootstrap);
        Self::local(spec, env, &command, environment).await
    }

    async fn local(
        spec: &Program,
        env: &LaunchEnv,
        command: &[String],
        environment: Vec<(String, String)>,
    ) -> io::Result<Self> {
        let (program, arguments) = command.split_first().ok_or(io::ErrorKind::InvalidInput)?;
        // Its own process group also keeps the terminal's Ctrl-C from the application.
        let mut watchdog = Command::new("/bin/sh")
            .args(["-c", WATCHDOG])
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let (group, ready) = pid_of(&watchdog)
            .zip(watchdog.stdout.take())
            .ok_or(io::ErrorKind::BrokenPipe)?;
        ReaderStream::new(ready).next().await;
        let mut command = env.resolver.as_ref().map_or_else(
            || Command::new(program),
            |resolver| resolver.command(program),
        );
        command
            .args(arguments)
            .envs(environment)
            .process_group(group.as_raw_nonzero().get());
        if let Some(directory) = &spec.directory {
            command.current_dir(env.directory.join(directory));
        }
        command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = env.launcher.spawn(command).await?;
        let (out, err) = child
            .stdout
            .take()
            .zip(child.stderr.take())
            .ok_or(io::ErrorKind::BrokenPipe)?;
        let out =
            ReaderStream::with_capacity(out, 32 << 10).map(|chunk| chunk.map(GuestOutput::Out));
        let output = until_error(select(
            out,
            ReaderStream::new(err).map(|chunk| chunk.map(GuestOutput::Err)),
        ));
        Ok(Self {
            output,
            handle: AppHandle::Local {
                child,
                group,
                _watchdog: watchdog,
            },
        })
    }
}

fn until_error<E: Send + 'static>(
    chunks: impl futures_util::Stream<Item = Result<GuestOutput, E>> + Send + 'static,
) -> BoxStream<'static, GuestOutput> {
    chunks
        .scan((), |(), chunk| std::future::ready(chunk.ok()))
        .fuse()
        .boxed()
}

impl AppHandle {
    /// The ID of its first process on this machine.
    pub(in crate::engine) async fn pid(&mut self) -> Option<i32> {
        match self {
            Self::Local { child, .. } => pid_of(child).map(|pid| pid.as_raw_nonzero().get()),
            Self::Container { end, .. } => end.remover().pid().await,
        }
    }

    /// For a pause or its end, returns the evidence.
    pub(in crate::engine) async fn apply(&mut self, act: Act) -> Result<String, String> {
        let state = if act == Act::Pause {
            "paused"
        } else {
            "running"
        };
        match self {
            Self::Container { end, .. } => {
                let container = end.remover();
                let applied = match act {
                    Act::Pause | Act::Unpause | Act::Start => {
                        container.set_paused(act == Act::Pause).await
                    }
                    Act::Kill => container.signal("SIGKILL").await,
                    Act::Stop(_) => container.send_stop_signal().await,
                };
                applied
                    .map(|()| format!("the container engine reports that it is {state}"))
                    .map_err(|error| error.to_string())
            }
            Self::Local { child, group, .. } => {
                kill_process_group(*group, act.signal()).map_err(|error| error.to_string())?;
                // Keep the watchdog running. After SIGKILL it is gone, but no longer needed.
                let _ = kill_process(*group, Signal::CONT);
                let changed = async move {
                    while matches!(act, Act::Pause | Act::Unpause) && !has_changed_state(child) {
                        tokio::time::sleep(Duration::from_millis(2)).await;
                    }
                };
                let seen = tokio::time::timeout(STATE_TIMEOUT, changed).await;
                seen.map(|()| format!("the kernel reports that the process is {state}"))
                    .map_err(|_| format!("the process is not {state}"))
            }
        }
    }

    /// Waits for the exit code, which is 128 plus the signal number if a signal ended the process.
    /// Cancel-safe.
    pub(in crate::engine) async fn exit_code(&mut self) -> Option<i64> {
        match self {
            Self::Local { child, .. } => exit_code_of(child).await,
            Self::Container { end, .. } => end.exit_code().await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec(command: &[&str]) -> Program {
        Program {
            command: command.iter().map(|word| (*word).to_owned()).collect(),
            ..Program::default()
        }
    }

    #[test]
    fn a_missing_program_gets_a_hint() {
        assert_eq!(
            check_program(&spec(&["sh", "-c", "x"]), Path::new("")),
            Ok(())
        );
        let in_bin = Program {
            directory: Some("bin".to_owned()),
            ..spec(&["./sh"])
        };
        assert_eq!(check_program(&in_bin, Path::new("/")), Ok(()));
        assert!(
            check_program(&in_bin, Path::new("src"))
                .is_err_and(|error| error.starts_with("src/bin is not a directory"))
        );
        for (program, hint) in [
            ("no-such-program", "check PATH"),
            ("./Cargo.toml", "permissions"),
            ("sh -c x", "separately"),
        ] {
            assert!(
                check_program(&spec(&[program]), Path::new(""))
                    .is_err_and(|error| error.contains(hint)),
                "{program}"
            );
        }
    }

    #[tokio::test]
    async fn arguments_stay_text_and_children_end_with_the_handle() {
        let script = "sleep 600 & echo \"$1 $KAFKA_BOOTSTRAP_SERVERS $SERVERS\"; wait";
        let mut spec = spec(&["sh", "-c", script, "sh", "$(id);{instance}"]);
        spec.env
            .insert("SERVERS".to_owned(), "kafka://{bootstrap}".to_owned());
        let env = LaunchEnv {
            run: "run".to_owned(),
            topics: "t".to_owned(),
            ..LaunchEnv::default()
        };
        let spec = AppSpec {
            program: spec,
            ..AppSpec::default()
        };
        let AppProcess {
            mut output,
            mut handle,
        } = AppProcess::launch(&spec, &env, (3, 0), &[HostPort::new("127.0.0.1", 1)])
            .await
            .unwrap();
        assert_eq!(
            output.next().await,
            Some(GuestOutput::Out(
                "$(id);3 127.0.0.1:1 kafka://127.0.0.1:1\n".into()
            ))
        );
        assert_eq!(
            handle.apply(Act::Pause).await.unwrap(),
            "the kernel reports that the process is paused"
        );
        drop(handle);
        // `sleep` holds the pipe for as long as it lives.
        assert_eq!(
            tokio::time::timeout(Duration::from_secs(120), output.next()).await,
            Ok(None)
        );
    }
}
