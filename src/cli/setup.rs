//! `chaos setup`: pulls or builds the Kafka image and builds the Java engine, without a checkout.
//! Installs no packages.

use std::io::Write;
use std::path::Path;
use std::process::Stdio;

use anyhow::{Context as _, bail};
use clap::Args;
use rustix::process::{Pid, Signal, kill_process_group};

use super::Exit;
use super::cluster::KAFKA_DEFAULT;
use crate::run::Stop;
use chaos_cluster::daemon::Daemon;
use chaos_cluster::image::Puller;
use chaos_cluster::temporary::{Readers, TemporaryDirectory};
use chaos_cluster::{ClusterError, image, sources};

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  chaos setup
  chaos setup --kafka 3.9.2 --no-java

Pulls apache/kafka:VERSION. If that fails, or CHAOS_PULL is 0, builds chaos-kafka:VERSION from \
                        Maven artifacts, which needs Maven, JDK 17
or 21 and a static BusyBox. The Java engine needs JDK 17 or later. Images that are up to date are \
                        kept.")]
pub(super) struct SetupArgs {
    /// Kafka version to prepare
    #[arg(
        long,
        value_name = "VERSION",
        env = "CHAOS_KAFKA",
        default_value = KAFKA_DEFAULT,
        value_parser = super::kafka_version
    )]
    kafka: String,
    /// Skip the Java engine, which only plans with `engine = "java"` need
    #[arg(long)]
    no_java: bool,
}

pub(super) async fn run(args: &SetupArgs, out: &mut dyn Write) -> anyhow::Result<Exit> {
    let stop = Stop::default();
    stop.listen_to_signals()?;
    let folder = TemporaryDirectory::create(None, Readers::User)?;
    sources::extract(folder.path())
        .with_context(|| format!("cannot write to {}; check TMPDIR", folder.path().display()))?;
    tokio::select! {
        prepared = prepare(args, folder.path(), out) => prepared.map(|()| Exit::Success),
        () = stop.requested() => Ok(Exit::Interrupted),
    }
}

async fn prepare(args: &SetupArgs, folder: &Path, out: &mut dyn Write) -> anyhow::Result<()> {
    let daemon = Daemon::connect().await?;
    let kafka = args.kafka.as_str();
    let image = match find_or_pull(&daemon, kafka, out).await? {
        Some(image) => image,
        None => {
            let [_, fallback] = image::candidates(kafka);
            script(&daemon, &folder.join(sources::BUILD_KAFKA), &[kafka])
                .await
                .with_context(|| format!("cannot build {fallback}"))?;
            fallback
        }
    };
    writeln!(out, "Kafka {kafka} is ready: {image}")?;
    if !args.no_java {
        out.flush()?;
        let built = script(&daemon, &folder.join(sources::BUILD_JAVA), &[&image, kafka]).await;
        built.context(
            "cannot build the Java engine; all other plans run without it, and --no-java skips it",
        )?;
    }
    Ok(())
}

/// `None`: the image must be built.
async fn find_or_pull(
    daemon: &Daemon,
    kafka: &str,
    out: &mut dyn Write,
) -> anyhow::Result<Option<String>> {
    let found = image::find(daemon, kafka).await?;
    let puller = Puller::from_environment();
    if found.is_some() || puller == Puller::Disabled {
        return Ok(found);
    }
    let [official, fallback] = image::candidates(kafka);
    writeln!(out, "pulling {official}")?;
    out.flush()?;
    match image::pull(daemon, &puller, kafka, image::PULL_TIMEOUT).await {
        Err(ClusterError::ImageMissing { reason, .. }) => {
            writeln!(
                out,
                "cannot pull {official} ({reason}); building {fallback} instead"
            )?;
            out.flush()?;
            Ok(None)
        }
        pulled => Ok(Some(pulled?)),
    }
}

/// Terminates a script and its children when the command is interrupted. The script then removes
/// its own files.
struct ProcessGroup(Option<Pid>);

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            // It may have exited already.
            let _ = kill_process_group(group, Signal::TERM);
        }
    }
}

/// Runs a build script, which prints its own progress and errors.
async fn script(daemon: &Daemon, path: &Path, arguments: &[&str]) -> anyhow::Result<()> {
    // The script passes its temporary files to `docker`.
    daemon.check_sees(path).await?;
    // Through bash, because the temporary directory may be mounted `noexec`.
    let mut command = tokio::process::Command::new("bash");
    command
        .arg(path)
        .args(arguments)
        .env("DOCKER_HOST", daemon.address())
        .env_remove("DOCKER_CONTEXT");
    let mut child = command
        .stdin(Stdio::null())
        .process_group(0)
        .spawn()
        .context("cannot start bash")?;
    let mut group = ProcessGroup(child.id().and_then(|id| Pid::from_raw(id.cast_signed())));
    let status = child.wait().await?;
    group.0 = None;
    if !status.success() {
        bail!("the build failed ({status}); its output is above");
    }
    Ok(())
}
