//! Throttles a node's disk in its container's cgroup. Docker can change that limit for a running
//! container only from API 1.55.

use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::Path;

use procfs_core::FromRead;
use procfs_core::process::MountInfos;

use super::DockerCluster;
use crate::ClusterError;
use crate::daemon::{Daemon, engine_error};
use crate::properties::LOG_DIR;
use chaos_common::ids::BrokerId;

const NEEDS: &str =
    "a slow disk needs root, a local engine on a block device, and the cgroup's io controller";

impl DockerCluster {
    pub(super) async fn throttle_disk(
        &self,
        node: BrokerId,
        rate: Option<u64>,
    ) -> Result<(), ClusterError> {
        let container = self.daemon.inspect(&self.container(node)?).await?;
        let because = match container
            .state
            .and_then(|state| state.pid)
            .filter(|pid| *pid > 0)
            .zip(container.id)
        {
            // The limit has ended with the cgroup.
            None if rate.is_none() => return Ok(()),
            None => "it is not running".to_owned(),
            Some((pid, id)) => match write_limit(pid, &id, rate) {
                Ok(()) => return Ok(()),
                Err(error) => format!("{error}; {NEEDS}"),
            },
        };
        Err(ClusterError::Refused {
            node,
            action: "limited",
            because,
        })
    }

    pub(super) async fn write_directly(
        &self,
        node: BrokerId,
        bytes: u64,
    ) -> Result<(), ClusterError> {
        // Kafka ignores a plain file in a log directory.
        let file = format!("{LOG_DIR}/chaos-probe");
        let size = bytes.next_multiple_of(4_096);
        let command =
            format!("dd if=/dev/zero of={file} bs={size} count=1 oflag=direct && rm {file}");
        let (code, output) = self
            .daemon
            .shell(&self.container(node)?, None, &command)
            .await?;
        if code == 0 {
            Ok(())
        } else {
            Err(ClusterError::CommandFailed {
                node,
                command,
                code,
                output: String::from_utf8_lossy(&output).into(),
            })
        }
    }
}

/// Fails if this machine certainly cannot limit a disk. A missing engine is left to the start of
/// the cluster.
pub(super) async fn check_disk_limits() -> Result<(), ClusterError> {
    let Ok(daemon) = Daemon::connect().await else {
        return Ok(());
    };
    let info = daemon
        .client()
        .info()
        .await
        .map_err(engine_error("describe itself"))?;
    let is_rootless = info
        .security_options
        .iter()
        .flatten()
        .any(|option| option.contains("rootless"));
    let may_write = is_rootless || rustix::process::geteuid().is_root();
    // If chaos runs in a container, it may not see the engine's directory.
    let root = info
        .docker_root_dir
        .and_then(|root| Path::new(&root).canonicalize().ok());
    let checked = check_cgroups(Path::new("/sys/fs/cgroup"), may_write)
        .and_then(|()| root.map(|root| disk_of("self", &root)).transpose());
    checked.map(drop).map_err(|error| {
        ClusterError::unusable(format!(
            "the plan's `limit` with `disk` cannot run on this machine: {error}; {NEEDS}"
        ))
    })
}

fn check_cgroups(root: &Path, may_write: bool) -> io::Result<()> {
    let has_io = std::fs::read_to_string(root.join("cgroup.controllers"))
        .is_ok_and(|all| all.split_whitespace().any(|controller| controller == "io"));
    if !has_io && !root.join("blkio/blkio.throttle.write_bps_device").exists() {
        return Err(io::Error::other(format!(
            "{} has no io controller",
            root.display()
        )));
    }
    if may_write {
        Ok(())
    } else {
        Err(io::Error::other("chaos does not run as root"))
    }
}

/// The device or other source of the mount that holds a path. Of several mounts at one place, the
/// last hides the others.
fn mount_source<'a>(mounts: &'a MountInfos, path: &Path) -> Option<&'a str> {
    let above = mounts
        .iter()
        .filter(|mount| path.starts_with(&mount.mount_point));
    above
        .max_by_key(|mount| mount.mount_point.as_os_str().len())?
        .mount_source
        .as_deref()
}

/// `MAJOR:MINOR` of the disk that holds a path of a process.
fn disk_of(process: &str, path: &Path) -> io::Result<String> {
    let mut number = std::fs::metadata(format!("/proc/{process}/root{}", path.display()))?.dev();
    // The files of btrfs have an anonymous device.
    if rustix::fs::major(number as _) == 0 {
        let mounts = MountInfos::from_file(format!("/proc/{process}/mountinfo"))
            .map_err(io::Error::other)?;
        let source = mount_source(&mounts, path).unwrap_or("no mount");
        let device = std::fs::metadata(source)
            .ok()
            .filter(|file| file.file_type().is_block_device());
        number = device
            .ok_or_else(|| {
                io::Error::other(format!(
                    "{} is on {source}, which is not a block device",
                    path.display()
                ))
            })?
            .rdev();
    }
    let device = Path::new("/sys/dev/block").join(format!(
        "{}:{}",
        rustix::fs::major(number as _),
        rustix::fs::minor(number as _)
    ));
    // The kernel throttles only whole disks.
    let file = device.join(if device.join("partition").exists() {
        "../dev"
    } else {
        "dev"
    });
    let disk = std::fs::read_to_string(&file)
        .map_err(|error| io::Error::other(format!("{}: {error}", file.display())))?;
    Ok(disk.trim().to_owned())
}

fn write_limit(pid: i64, container: &str, rate: Option<u64>) -> io::Result<()> {
    let disk = disk_of(&pid.to_string(), Path::new(LOG_DIR))?;
    let files = limit_files(
        &std::fs::read_to_string(format!("/proc/{pid}/cgroup"))?,
        container,
        &disk,
        rate,
    );
    let files = files.ok_or_else(|| {
        io::Error::other("the container has no cgroup of its own on this machine")
    })?;
    for (path, line) in files {
        std::fs::write(path, line)?;
    }
    Ok(())
}

/// The files to write, each with its line. `None` unless the cgroup is that container's.
fn limit_files(
    cgroups: &str,
    container: &str,
    disk: &str,
    rate: Option<u64>,
) -> Option<Vec<(String, String)>> {
    let cgroup_for = |controller: &str| {
        cgroups
            .lines()
            .filter(|line| line.contains(container))
            .find_map(|line| line.split_once(controller))
    };
    if let Some((_, path)) = cgroup_for(":blkio:") {
        let file = |kind| {
            (
                format!("/sys/fs/cgroup/blkio{path}/blkio.throttle.{kind}_bps_device"),
                format!("{disk} {}", rate.unwrap_or(0)),
            )
        };
        return Some(["read", "write"].map(file).into());
    }
    let rate = rate.map_or_else(|| "max".to_owned(), |rate| rate.to_string());
    Some(vec![(
        format!("/sys/fs/cgroup{}/io.max", cgroup_for("0::")?.1),
        format!("{disk} rbps={rate} wbps={rate}"),
    )])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_containers_own_cgroup_is_limited() {
        let last = |cgroups, rate| {
            limit_files(cgroups, "abc", "8:0", rate)?
                .pop()
                .map(|(path, line)| format!("{path} {line}"))
        };
        let v1 = "7:blkio:/docker/abc\n0::/docker/abc\n";
        assert_eq!(
            last(v1, Some(9)).unwrap(),
            "/sys/fs/cgroup/blkio/docker/abc/blkio.throttle.write_bps_device 8:0 9"
        );
        assert_eq!(
            last("0::/docker-abc.scope\n", None).unwrap(),
            "/sys/fs/cgroup/docker-abc.scope/io.max 8:0 rbps=max wbps=max"
        );
        assert_eq!(last("7:blkio:/\n0::/user.slice\n", Some(9)), None);
    }

    #[test]
    fn the_device_of_a_btrfs_volume_is_the_source_of_its_mount() {
        let table = "1 0 0:40 / / rw - overlay overlay rw\n2 1 0:41 / /data rw - tmpfs hidden \
                     rw\n3 2 0:31 /volumes/a /data rw - btrfs /dev/sda2 rw\n4 1 0:42 / /data/lo \
                     rw - tmpfs tmpfs rw\n";
        let mounts = MountInfos::from_read(table.as_bytes()).unwrap();
        assert_eq!(
            ["/data/logs", "/opt"].map(|path| mount_source(&mounts, Path::new(path))),
            [Some("/dev/sda2"), Some("overlay")]
        );
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn a_file_system_without_a_disk_is_named() {
        let error = disk_of("self", Path::new("/proc/self"))
            .unwrap_err()
            .to_string();
        assert!(
            error.starts_with("/proc/self is on ")
                && error.ends_with("which is not a block device"),
            "{error}"
        );
    }

    #[test]
    fn a_limit_needs_the_controller_of_either_cgroup_version_and_the_permission() {
        for (file, text, may_write, expected) in [
            ("cgroup.controllers", "cpu io memory\n", true, None),
            ("blkio/blkio.throttle.write_bps_device", "", true, None),
            (
                "cgroup.controllers",
                "cpu memory\n",
                true,
                Some("has no io controller"),
            ),
            (
                "cgroup.controllers",
                "io\n",
                false,
                Some("does not run as root"),
            ),
        ] {
            let root = tempfile::tempdir().unwrap();
            std::fs::create_dir(root.path().join("blkio")).unwrap();
            std::fs::write(root.path().join(file), text).unwrap();
            let error = check_cgroups(root.path(), may_write)
                .err()
                .map(|error| error.to_string());
            assert_eq!(
                error.map(|error| expected.is_some_and(|words| error.ends_with(words))),
                expected.map(|_| true),
                "{file} {text}"
            );
        }
    }
}
