//! Starts and signals one instance of a program: a command, or a container.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use tokio::io::AsyncWrite;

use super::command::CommandHandle;
use super::{Confined, Container, LaunchEnv};
use chaos_cluster::confinement::delegation;
use chaos_cluster::confinement::reaper::{Launch, Order};
use chaos_cluster::guest::{Guest, GuestEnd, GuestOutput, GuestRequest};
use chaos_cluster::proxy::PrivateResolver;
use chaos_common::ids::HostPort;
use chaos_member::control::Act;
use chaos_model::{AppSpec, Program};

const STATE_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct Process {
    pub(crate) output: BoxStream<'static, GuestOutput>,
    pub(crate) handle: ProcessHandle,
}

pub(crate) enum ProcessHandle {
    Command(CommandHandle),
    Container {
        end: Box<GuestEnd>,
        _input: Pin<Box<dyn AsyncWrite + Send>>,
    },
}

impl Process {
    /// `launch` is unique in the application, so that a new container need not wait for the removal
    /// of its predecessor.
    pub(crate) async fn of_app(
        spec: &AppSpec,
        env: &LaunchEnv,
        (instance, launch): (u32, u32),
        bootstrap: &[HostPort],
    ) -> io::Result<Self> {
        if !spec.is_container() {
            let name = &spec.name;
            return Self::start(name, &spec.program, Some(spec), env, instance, bootstrap).await;
        }
        let confined = env.confine(&spec.name, &spec.program, Some(spec)).await;
        let invocation = env.invocation(&spec.program, Some(spec), instance, bootstrap);
        let request = GuestRequest {
            group: format!("{}-{instance}.{launch}", spec.name),
            image: spec.image.clone().unwrap_or_default(),
            environment: invocation
                .variables
                .iter()
                .map(|(name, value)| format!("{name}={value}"))
                .collect(),
        };
        let command = &invocation.command;
        let shared = env.access.directory();
        let guest = match (&env.project, &env.guests) {
            (Some(project), _) => {
                let substitute = |text: &str| env.substitute(text, instance, bootstrap);
                project.start(&request, command, shared, &substitute).await
            }
            (None, Some(host)) => host.start_application(&request, command, shared).await,
            (None, None) => return Err(io::Error::other("there is no container engine")),
        };
        let Guest { input, output, end } = guest.map_err(io::Error::other)?;
        env.launcher
            .adopt(confined, Container::Created(end.remover()));
        Ok(Self {
            output: until_error(output),
            handle: ProcessHandle::Container {
                end: Box::new(end),
                _input: input,
            },
        })
    }

    /// A helper, a check or a command of a flow.
    pub(crate) async fn of_command(
        name: &str,
        program: &Program,
        env: &LaunchEnv,
        bootstrap: &[HostPort],
    ) -> io::Result<Self> {
        Self::start(name, program, None, env, 0, bootstrap).await
    }

    async fn start(
        name: &str,
        program: &Program,
        app: Option<&AppSpec>,
        env: &LaunchEnv,
        instance: u32,
        bootstrap: &[HostPort],
    ) -> io::Result<Self> {
        let confined = env.confine(name, program, app).await;
        let mut invocation = env.invocation(program, app, instance, bootstrap);
        adopt_docker_run(&mut invocation.command, env, &confined);
        let wrapper = env.resolver.as_ref().map(PrivateResolver::wrapper);
        let launch = Launch {
            command: [wrapper.unwrap_or_default(), invocation.command].concat(),
            variables: invocation.variables,
            directory: program
                .directory
                .as_ref()
                .map(|directory| env.directory.join(directory)),
            rules: confined.rules.clone(),
        };
        let started = CommandHandle::start(&launch, Arc::clone(&confined), &env.launcher);
        let (handle, output) = started.await?;
        Ok(Self {
            output: until_error(output),
            handle: ProcessHandle::Command(handle),
        })
    }
}

/// Gives the container of a `docker run` the run's labels, so that it is watched and removed.
fn adopt_docker_run(command: &mut Vec<String>, env: &LaunchEnv, program: &Arc<Confined>) {
    static LAUNCHES: AtomicU64 = AtomicU64::new(0);
    let Some((at, host)) = delegation::run_options_at(command).zip(env.guests.as_ref()) else {
        return;
    };
    let group = format!("docker-run-{}", LAUNCHES.fetch_add(1, Ordering::Relaxed));
    for (name, value) in host.labels(&group) {
        command.insert(at, format!("--label={name}={value}"));
    }
    let container = Container::Labelled(host.clone(), group);
    env.launcher.adopt(Arc::clone(program), container);
}

fn until_error<E: Send + 'static>(
    chunks: impl futures_util::Stream<Item = Result<GuestOutput, E>> + Send + 'static,
) -> BoxStream<'static, GuestOutput> {
    chunks
        .scan((), |(), chunk| std::future::ready(chunk.ok()))
        .fuse()
        .boxed()
}

impl ProcessHandle {
    /// The ID of its first process on this machine.
    pub(crate) async fn pid(&mut self) -> Option<i32> {
        match self {
            Self::Command(command) => Some(command.pid),
            Self::Container { end, .. } => end.remover().running().await.ok()??.pid,
        }
    }

    /// For a pause or its end, returns the evidence. That of a kill or a stop is the exit code.
    pub(crate) async fn apply(&mut self, act: Act) -> Result<String, String> {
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
            Self::Command(command) => {
                let order = match act {
                    Act::Kill => {
                        command.kill();
                        return Ok(String::new());
                    }
                    Act::Stop(_) => Order::Terminate,
                    Act::Pause => Order::Pause,
                    Act::Unpause | Act::Start => Order::Resume,
                };
                command.send(order).map_err(|error| error.to_string())?;
                if order == Order::Terminate {
                    return Ok(String::new());
                }
                match tokio::time::timeout(STATE_TIMEOUT, command.until_applied(order)).await {
                    Ok(true) => Ok(format!("the kernel reports that the process is {state}")),
                    _ => Err(format!("the process is not {state}")),
                }
            }
        }
    }

    /// Waits until all of its processes have ended. The exit code is 128 plus the signal number if
    /// a signal ended the first. Cancel-safe.
    pub(crate) async fn exit_code(&mut self) -> Option<i64> {
        match self {
            Self::Command(command) => command.exit_code().await,
            Self::Container { end, .. } => end.exit_code().await,
        }
    }
}
