//! Throttles a node's disk in its container's cgroup. The engine cannot change that limit for a running container.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::DockerCluster;
use crate::cluster::ClusterError;
use crate::cluster::daemon::engine_error;
use crate::cluster::properties::LOG_DIR;
use crate::ids::BrokerId;

impl DockerCluster {
    pub(super) async fn throttle_disk(&self, node: BrokerId, rate: Option<u64>) -> Result<(), ClusterError> {
        let name = self.container(node)?;
        let container = self.daemon.client().inspect_container(&name, None).await;
        let container = container.map_err(engine_error(format!("inspect the container {name}")))?;
        let because = match container.state.and_then(|state| state.pid).filter(|pid| *pid > 0).zip(container.id) {
            // The limit has ended with the cgroup.
            None if rate.is_none() => return Ok(()),
            None => "it is not running".to_owned(),
            Some((pid, id)) => match write_limit(pid, &id, rate) {
                Ok(()) => return Ok(()),
                Err(error) => format!("{error}; a slow disk needs root, a local engine on a block device, and the cgroup's io controller"),
            },
        };
        Err(ClusterError::Refused { node, action: "limited", because })
    }

    pub(super) async fn write_directly(&self, node: BrokerId, bytes: u64) -> Result<(), ClusterError> {
        // Kafka ignores a plain file in a log directory.
        let (file, size) = (format!("{LOG_DIR}/chaos-probe"), bytes.next_multiple_of(4_096));
        let command = format!("dd if=/dev/zero of={file} bs={size} count=1 oflag=direct && rm {file}");
        let (code, output) = self.daemon.shell(&self.container(node)?, None, &command).await?;
        if code == 0 {
            Ok(())
        } else {
            Err(ClusterError::CommandFailed { node, command, code, said: String::from_utf8_lossy(&output).into() })
        }
    }
}

fn write_limit(pid: i64, container: &str, rate: Option<u64>) -> io::Result<()> {
    let number = std::fs::metadata(format!("/proc/{pid}/root{LOG_DIR}"))?.dev();
    let device = Path::new("/sys/dev/block").join(format!("{}:{}", rustix::fs::major(number as _), rustix::fs::minor(number as _)));
    // The kernel throttles only whole disks.
    let disk = std::fs::read_to_string(device.join(if device.join("partition").exists() { "../dev" } else { "dev" }))?;
    let files = limit_files(&std::fs::read_to_string(format!("/proc/{pid}/cgroup"))?, container, disk.trim(), rate);
    let files = files.ok_or_else(|| io::Error::other("the container has no cgroup of its own on this machine"))?;
    files.into_iter().try_for_each(|(path, line)| std::fs::write(path, line))
}

/// The files to write, each with its line. `None` unless the cgroup is that container's.
fn limit_files(cgroups: &str, container: &str, disk: &str, rate: Option<u64>) -> Option<Vec<(String, String)>> {
    let own = |controller: &str| cgroups.lines().filter(|line| line.contains(container)).find_map(|line| line.split_once(controller));
    if let Some((_, path)) = own(":blkio:") {
        let file = |kind| (format!("/sys/fs/cgroup/blkio{path}/blkio.throttle.{kind}_bps_device"), format!("{disk} {}", rate.unwrap_or(0)));
        return Some(["read", "write"].map(file).into());
    }
    let rate = rate.map_or_else(|| "max".to_owned(), |rate| rate.to_string());
    Some(vec![(format!("/sys/fs/cgroup{}/io.max", own("0::")?.1), format!("{disk} rbps={rate} wbps={rate}"))])
}

#[test]
fn only_the_containers_own_cgroup_is_limited() {
    let last = |cgroups, rate| limit_files(cgroups, "abc", "8:0", rate)?.pop().map(|(path, line)| format!("{path} {line}"));
    let v1 = "7:blkio:/docker/abc\n0::/docker/abc\n";
    assert_eq!(last(v1, Some(9)).unwrap(), "/sys/fs/cgroup/blkio/docker/abc/blkio.throttle.write_bps_device 8:0 9");
    assert_eq!(last("0::/docker-abc.scope\n", None).unwrap(), "/sys/fs/cgroup/docker-abc.scope/io.max 8:0 rbps=max wbps=max");
    assert_eq!(last("7:blkio:/\n0::/user.slice\n", Some(9)), None);
}
