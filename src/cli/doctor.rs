//! `chaos doctor`: checks the prerequisites for running brokers and suggests fixes. It changes
//! nothing.
//!
//! `run_checks` gathers the data, and separate functions evaluate each check.

use std::io::Write;
use std::path::Path;

use clap::Args;
use procfs_core::{FromRead, Meminfo};
use serde::Serialize;

use super::Exit;
use super::cluster::KAFKA_DEFAULT;
use crate::ui::colour::{Painter, Tone};
use chaos_cluster::daemon::Daemon;
use chaos_cluster::inventory::RunObjects;
use chaos_cluster::java_image::JavaImage;
use chaos_cluster::temporary::TemporaryDirectory;
use chaos_cluster::{ClusterError, image, inventory, janitor, ports};
use chaos_common::ordering::CollectTree;

/// The API version of Docker 20.10, the oldest tested.
const API_OLDEST: (u32, u32) = (1, 41);
/// Ports that a large plan needs: seven nodes on the host network.
const PORTS_WANTED: usize = 21;
/// Open files that a hundred producers need, each with connections to several brokers.
const OPEN_FILES_WANTED: u64 = 4096;
/// Memory for the default cluster (three nodes of 768 MiB) and `chaos` itself.
const MEMORY_WANTED: u64 = 3 * (768 << 20) + (256 << 20);

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  chaos doctor
  chaos doctor --kafka 3.9.2
  chaos doctor --json | jq '.checks[] | select(.ok | not)'

The exit code is 3 if a prerequisite is missing.")]
pub(super) struct DoctorArgs {
    /// Kafka version whose images to check
    #[arg(
        long,
        value_name = "VERSION",
        env = "CHAOS_KAFKA",
        default_value = KAFKA_DEFAULT,
        value_parser = super::kafka_version
    )]
    kafka: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
struct Check {
    name: &'static str,
    ok: bool,
    /// The observed state.
    found: String,
    /// The command that fixes the problem or installs an optional component, if any.
    #[serde(rename = "mend")]
    fix: Option<String>,
}

impl Check {
    fn good(name: &'static str, found: impl Into<String>) -> Self {
        Self {
            name,
            ok: true,
            found: found.into(),
            fix: None,
        }
    }

    fn optional(name: &'static str, found: impl Into<String>, fix: impl Into<String>) -> Self {
        Self {
            name,
            ok: true,
            found: found.into(),
            fix: Some(fix.into()),
        }
    }

    fn bad(name: &'static str, found: impl Into<String>, fix: impl Into<String>) -> Self {
        Self {
            name,
            ok: false,
            found: found.into(),
            fix: Some(fix.into()),
        }
    }
}

/// Runs the command. A failed check gives the exit code for an environment error.
pub(super) async fn run(
    args: &DoctorArgs,
    out: &mut dyn Write,
    colour: bool,
) -> anyhow::Result<Exit> {
    let checks = run_checks(&args.kafka).await;
    let all_ok = checks.iter().all(|check| check.ok);
    if args.json {
        writeln!(
            out,
            "{}",
            serde_json::to_string_pretty(&serde_json::json!({ "ok": all_ok, "checks": checks }))?
        )?;
    } else {
        show(&checks, out, Painter { enabled: colour })?;
    }
    Ok(if all_ok {
        Exit::Success
    } else {
        Exit::Environment
    })
}

fn show(checks: &[Check], out: &mut dyn Write, painter: Painter) -> std::io::Result<()> {
    for check in checks {
        let mark = if check.ok {
            painter.paint(Tone::Good, "ok     ")
        } else {
            painter.paint(Tone::Bad, "missing")
        };
        writeln!(out, "{mark} {:<12} {}", check.name, check.found)?;
        if let Some(fix) = &check.fix {
            writeln!(out, "{:21}{}", "", painter.paint(Tone::Warning, fix))?;
        }
    }
    Ok(())
}

async fn run_checks(kafka: &str) -> Vec<Check> {
    let mut checks = Vec::new();
    let mut runs = Vec::new();
    match Daemon::connect().await {
        Err(error) => checks.push(engine_missing(&error)),
        Ok(daemon) => {
            checks.push(match check_reachable(&daemon).await {
                Ok(()) => engine(daemon.version(), daemon.address()),
                Err(error) => engine_missing(&error),
            });
            checks.push(api(daemon.api_version()));
            checks.push(image(kafka, image::find(&daemon, kafka).await));
            checks.push(java(kafka, JavaImage::find(&daemon, kafka).await));
            checks.extend(
                daemon
                    .memory_bytes()
                    .await
                    .ok()
                    .flatten()
                    .map(|total| memory(total, memory_available(&daemon))),
            );
            match inventory::all(&daemon).await {
                Ok(found) => runs = found.into_values().collect(),
                Err(error) => checks.push(Check::bad("clusters", error.to_string(), "docker ps")),
            }
            checks.extend(leftovers(&runs));
            if let Err(error) = daemon.check_sees(&TemporaryDirectory::root()).await {
                checks.push(temporary_files(&error));
            }
        }
    }
    let range = ports::usable_range();
    let taken = runs.iter().flat_map(RunObjects::ports).collect_tree();
    checks.push(
        match ports::choose(PORTS_WANTED, &range, &taken, "doctor", ports::is_free) {
            Ok(_) => Check::good(
                "ports",
                format!(
                    "at least {PORTS_WANTED} free between {} and {}",
                    range.start(),
                    range.end()
                ),
            ),
            Err(error) => Check::bad("ports", first_line(&error), "chaos clean"),
        },
    );
    checks.push(open_files(
        rustix::process::getrlimit(rustix::process::Resource::Nofile).maximum,
    ));
    if let Ok(settings) = std::fs::read_to_string("/etc/ufw/ufw.conf") {
        checks.extend(firewall(&settings));
    }
    checks
}

async fn check_reachable(daemon: &Daemon) -> Result<(), ClusterError> {
    daemon.check_local().await?;
    daemon.check_same_network().await
}

/// It is optional, because most plans give the engine no files.
fn temporary_files(error: &ClusterError) -> Check {
    match error.to_string().split_once('\n') {
        Some((found, fix)) => Check::optional(
            "TMPDIR",
            found,
            format!(
                "{}     (for chaos setup, and containers with TLS or SASL)",
                fix.trim()
            ),
        ),
        None => Check::bad("TMPDIR", error.to_string(), "docker info"),
    }
}

/// Only root can read ufw's rules, so they may already allow the connections.
fn firewall(ufw_settings: &str) -> Option<Check> {
    let is_enabled = ufw_settings
        .lines()
        .any(|line| line.trim() == "ENABLED=yes");
    is_enabled.then(|| {
        Check::optional(
            "firewall",
            "ufw is enabled, and may block connections from containers to this machine",
            "sudo ufw allow from 172.16.0.0/12     (Docker's usual networks; for slow links \
             between brokers, and applications in containers)",
        )
    })
}

fn first_line(error: &ClusterError) -> String {
    error
        .to_string()
        .lines()
        .next()
        .unwrap_or_default()
        .to_owned()
}

fn engine(version: &str, address: &str) -> Check {
    let found = format!("{version} at {address}");
    let patch = version.strip_prefix("20.10.").and_then(|rest| {
        rest.split(|c: char| !c.is_ascii_digit())
            .next()?
            .parse::<u32>()
            .ok()
    });
    if patch.is_some_and(|patch| patch < 4) {
        return Check::bad(
            "engine",
            format!("{found}; the Kafka image cannot write its configuration"),
            "install Docker 20.10.4 or later",
        );
    }
    Check::good("engine", found)
}

fn engine_missing(error: &ClusterError) -> Check {
    if let (
        ClusterError::Context { .. }
        | ClusterError::RemoteEngine { .. }
        | ClusterError::OtherNetwork { .. },
        Some((_, fix)),
    ) = (error, error.to_string().split_once('\n'))
    {
        return Check::bad("engine", first_line(error), fix.trim());
    }
    let has_client = |name: &str| which::which(name).is_ok();
    let fix = engine_fix(
        &error.to_string(),
        has_client("docker") || has_client("dockerd"),
        Path::new("/etc/debian_version").exists(),
    );
    Check::bad("engine", first_line(error), fix)
}

/// Suggests how to get a container engine: grant permission, start it or install it.
fn engine_fix(error: &str, is_installed: bool, is_debian: bool) -> &'static str {
    if error.to_lowercase().contains("permission denied") {
        "sudo usermod -aG docker $USER     (then log in again)"
    } else if is_installed {
        "sudo systemctl start docker     (or: sudo service docker start)"
    } else if is_debian {
        "sudo apt-get install docker.io"
    } else {
        "install Docker 20.10 or later, or set DOCKER_HOST to a running container engine"
    }
}

fn api(version: &str) -> Check {
    let number = version
        .split_once('.')
        .and_then(|(major, minor)| Some((major.parse().ok()?, minor.parse().ok()?)));
    let (major, minor) = API_OLDEST;
    match number {
        Some(number) if number >= API_OLDEST => Check::good("engine API", version),
        _ => Check::bad(
            "engine API",
            format!("{version}; the oldest tested version is {major}.{minor}"),
            "install Docker 20.10 or later",
        ),
    }
}

fn image(kafka: &str, found: Result<Option<String>, ClusterError>) -> Check {
    match found {
        Ok(Some(image)) => Check::good("image", image),
        Ok(None) => Check::bad(
            "image",
            format!("no image for Kafka {kafka}"),
            format!("chaos setup --kafka {kafka}     (or: docker pull apache/kafka:{kafka})"),
        ),
        Err(error) => Check::bad("image", first_line(&error), "docker images"),
    }
}

/// Checks the Java engine's image. It is optional, because only some plans need it.
fn java(kafka: &str, found: Result<JavaImage, ClusterError>) -> Check {
    let fix = format!(
        "{}     (only plans with engine = \"java\" need it)",
        JavaImage::fix(kafka)
    );
    match found {
        Ok(JavaImage::Ready(image)) => Check::good("java engine", image),
        Ok(JavaImage::Stale(image)) => Check::optional(
            "java engine",
            format!("{image} was built for a different version of chaos"),
            fix,
        ),
        Ok(JavaImage::Missing(image)) => {
            Check::optional("java engine", format!("{image} not found"), fix)
        }
        Err(error) => Check::bad("java engine", first_line(&error), "docker images"),
    }
}

/// Available memory, if the container engine runs on this machine and it can be read.
fn memory_available(daemon: &Daemon) -> Option<u64> {
    if !daemon.address().starts_with("unix://") {
        return None;
    }
    Meminfo::from_file("/proc/meminfo").ok()?.mem_available
}

fn memory(total: u64, available: Option<u64>) -> Check {
    let mib = |bytes: u64| bytes >> 20;
    let found = match available {
        Some(available) => format!(
            "{} MiB free of {} MiB; three nodes need {} MiB",
            mib(available),
            mib(total),
            mib(MEMORY_WANTED)
        ),
        None => format!(
            "{} MiB; three nodes need {} MiB",
            mib(total),
            mib(MEMORY_WANTED)
        ),
    };
    if available.unwrap_or(total) >= MEMORY_WANTED {
        Check::good("memory", found)
    } else {
        Check::bad(
            "memory",
            found,
            "chaos clean --all     (or stop other programs, or reduce `memory` or `nodes` in the \
             plan)",
        )
    }
}

fn leftovers(runs: &[RunObjects]) -> Option<Check> {
    let count = runs
        .iter()
        .filter(|run| janitor::fate_of(run).is_swept(false))
        .count();
    (count > 0).then(|| {
        Check::bad(
            "clusters",
            format!("{count} orphaned by earlier runs"),
            "chaos clean",
        )
    })
}

/// Checks the hard limit, because this process raises its soft limit to that. `None`: unlimited.
fn open_files(hard: Option<u64>) -> Check {
    let found = hard.map_or_else(|| "unlimited".to_owned(), |limit| limit.to_string());
    if hard.is_none_or(|limit| limit >= OPEN_FILES_WANTED) {
        return Check::good("open files", found);
    }
    let fix = format!(
        "sudo prlimit --pid $$ --nofile={OPEN_FILES_WANTED}     (ulimit -n cannot go above the \
         hard limit)"
    );
    Check::bad(
        "open files",
        format!("{found}; at least {OPEN_FILES_WANTED} needed"),
        fix,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_engine_fix_depends_on_the_error() {
        let cases = [
            (
                "Permission denied (os error 13)",
                true,
                true,
                "sudo usermod -aG docker $USER     (then log in again)",
            ),
            (
                "Socket not found",
                true,
                true,
                "sudo systemctl start docker     (or: sudo service docker start)",
            ),
            (
                "Socket not found",
                false,
                true,
                "sudo apt-get install docker.io",
            ),
            (
                "Socket not found",
                false,
                false,
                "install Docker 20.10 or later, or set DOCKER_HOST to a running container engine",
            ),
        ];
        for (error, is_installed, is_debian, expected) in cases {
            assert_eq!(engine_fix(error, is_installed, is_debian), expected);
        }
    }

    #[test]
    fn the_first_releases_of_docker_20_10_are_too_old() {
        for (version, ok) in [
            ("20.10.3", false),
            ("20.10.0-ce", false),
            ("20.10.4", true),
            ("20.10.24+dfsg1", true),
            ("28.2.2", true),
        ] {
            assert_eq!(engine(version, "unix:///x").ok, ok, "{version}");
        }
    }

    #[test]
    fn a_platform_problem_comes_with_its_remedy() {
        let network = engine_missing(&ClusterError::OtherNetwork {
            evidence: String::new(),
        });
        assert!(!network.ok && network.fix.unwrap().contains("--network host"));
        let snap = temporary_files(&ClusterError::PrivateTmp);
        assert!(snap.ok && snap.fix.unwrap().contains("export TMPDIR="));
        assert!(
            firewall("ENABLED=yes\n")
                .unwrap()
                .fix
                .unwrap()
                .contains("ufw allow")
        );
        assert_eq!(firewall("# ENABLED=yes\nENABLED=no\n"), None);
    }

    #[test]
    fn api_versions_are_compared_as_numbers() {
        for (version, ok) in [
            ("1.41", true),
            ("1.40", false),
            ("1.9", false),
            ("1.100", true),
            ("2.0", true),
            ("", false),
        ] {
            assert_eq!(api(version).ok, ok, "{version}");
        }
    }

    #[test]
    fn a_missing_image_names_the_command_that_builds_it() {
        assert!(image("4.3.0", Ok(Some("chaos-kafka:4.3.0".into()))).ok);
        let check = image("4.3.0", Ok(None));
        assert!(!check.ok && check.fix.unwrap().starts_with("chaos setup --kafka 4.3.0"));
    }

    #[test]
    fn a_stale_java_image_is_distinguished_from_a_missing_one() {
        let image = || "chaos-java-client:4.3.0".to_owned();
        assert!(java("4.3.0", Ok(JavaImage::Ready(image()))).ok);
        for (found, expected) in [
            (JavaImage::Stale(image()), "for a different version"),
            (
                JavaImage::Missing(image()),
                "chaos-java-client:4.3.0 not found",
            ),
        ] {
            let check = java("4.3.0", Ok(found));
            assert!(
                check.ok
                    && check.found.contains(expected)
                    && check.fix.unwrap().starts_with("chaos setup --kafka 4.3.0")
            );
        }
    }

    #[test]
    fn the_hard_limit_of_open_files_counts() {
        assert!(open_files(Some(20_000)).ok && open_files(None).ok);
        assert!(
            open_files(Some(1024))
                .fix
                .unwrap()
                .starts_with("sudo prlimit")
        );
    }

    #[test]
    fn available_memory_is_used_where_it_is_known() {
        assert!(memory(8 << 30, None).ok);
        assert!(memory(8 << 30, Some(4 << 30)).ok);
        assert!(!memory(8 << 30, Some(1 << 30)).ok);
        assert!(!memory(1 << 30, None).ok);
    }
}
