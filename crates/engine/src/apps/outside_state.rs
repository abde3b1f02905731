//! Looks for signs that a process keeps state outside Kafka: a file that is open for writing, a TCP
//! socket that does not lead to chaos, or a Unix stream socket with an address at either end.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use chaos_common::ordering::{CollectTree, Tree};

/// The permissions of a link in `/proc/PID/fd` show how the file was opened.
const OWNER_WRITES: u32 = 0o200;

/// Each JVM has a file of its own there, for its performance counters.
const JVM_COUNTERS: &str = "/hsperfdata_";

/// In `/proc/net/unix`. Datagram sockets carry logs, and not the requests of a database.
const STREAM: &str = "0001";

/// Sockets of this machine, as `/proc/PID/fd` names them.
pub(super) struct Sockets {
    /// The TCP sockets that do not lead to a listener of this process.
    foreign: BTreeSet<PathBuf>,
    unix_streams: BTreeSet<PathBuf>,
}

fn socket_name(inode: &str) -> PathBuf {
    format!("socket:[{inode}]").into()
}

/// Runtimes use socket pairs to wake their threads. `/proc` does not distinguish those from a
/// client's connection, so this queries a copy of the descriptor.
#[cfg(target_os = "linux")]
fn has_address(pid: i32, link: &Path) -> Option<bool> {
    use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};
    let process = pidfd_open(Pid::from_raw(pid)?, PidfdFlags::empty()).ok()?;
    let copy = pidfd_getfd(
        process,
        link.file_name()?.to_str()?.parse().ok()?,
        PidfdGetfdFlags::empty(),
    )
    .ok()?;
    let socket = std::os::unix::net::UnixStream::from(copy);
    Some(
        [socket.local_addr(), socket.peer_addr()]
            .into_iter()
            .flatten()
            .any(|address| !address.is_unnamed()),
    )
}

#[cfg(not(target_os = "linux"))]
fn has_address(_: i32, _: &Path) -> Option<bool> {
    None
}

fn descriptors(process: &str) -> std::io::Result<impl Iterator<Item = PathBuf> + use<>> {
    Ok(fs::read_dir(format!("/proc/{process}/fd"))?
        .flatten()
        .map(|entry| entry.path()))
}

impl Sockets {
    pub(super) fn read() -> Self {
        let tables = String::from_iter(
            ["/proc/net/tcp", "/proc/net/tcp6"]
                .into_iter()
                .filter_map(|path| fs::read_to_string(path).ok()),
        );
        let inherited = descriptors("self")
            .into_iter()
            .flatten()
            .filter_map(|link| fs::read_link(link).ok());
        let unix = fs::read_to_string("/proc/net/unix").unwrap_or_default();
        let stream = |line: &str| match Vec::from_iter(line.split_whitespace())[..] {
            [_, _, _, _, STREAM, _, inode, ..] => Some(socket_name(inode)),
            _ => None,
        };
        Self {
            foreign: Self::foreign(&tables, &inherited.collect_tree()),
            unix_streams: unix.lines().filter_map(stream).collect_tree(),
        }
    }

    fn foreign(tables: &str, inherited: &BTreeSet<PathBuf>) -> BTreeSet<PathBuf> {
        fn socket(line: &str) -> Option<(PathBuf, [&str; 2])> {
            let fields = Vec::from_iter(line.split_whitespace());
            let port = |at: usize| Some(fields.get(at)?.split_once(':')?.1);
            Some((socket_name(fields.get(9)?), [port(1)?, port(2)?]))
        }
        let all = BTreeMap::of(tables.lines().filter_map(socket));
        let own_ports = BTreeSet::of(
            all.iter()
                .filter(|(name, _)| inherited.contains(*name))
                .map(|(_, [local, _])| *local),
        );
        all.into_iter()
            .filter(|(_, [_, remote])| !own_ports.contains(remote))
            .map(|(name, _)| name)
            .collect_tree()
    }

    /// A process that cannot be examined may have such state.
    pub(super) fn has_outside_state(&self, pid: i32) -> bool {
        let is_written = |link: &Path| {
            fs::symlink_metadata(link)
                .is_ok_and(|link| link.permissions().mode() & OWNER_WRITES != 0)
                && link.is_file()
        };
        let is_state = |link: PathBuf| {
            fs::read_link(&link).is_ok_and(|target| {
                self.foreign.contains(&target)
                    || (self.unix_streams.contains(&target)
                        && has_address(pid, &link).unwrap_or(true))
                    || (is_written(&link) && !target.to_string_lossy().contains(JVM_COUNTERS))
            })
        };
        descriptors(&pid.to_string()).map_or(true, |mut links| links.any(is_state))
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::os::fd::OwnedFd;
    use std::os::unix::net::{UnixListener, UnixStream};
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn only_a_connection_to_this_process_is_no_sign_of_state() {
        let line = |(local, remote, inode)| {
            format!("0: 0100007F:{local} 0100007F:{remote} 01 0:0 0:0 0 0 0 {inode} 1\n")
        };
        // The proxy's listener, a connection to it, one to a database, and a listener of the
        // application.
        let tables = [
            ("2384", "0000", 1),
            ("9000", "2384", 2),
            ("9001", "1538", 3),
            ("1F90", "0000", 4),
        ]
        .map(line)
        .concat();
        let sockets = Sockets::foreign(&tables, &[PathBuf::from("socket:[1]")].into());
        assert_eq!(
            [2, 3, 4].map(|inode| sockets.contains(Path::new(&format!("socket:[{inode}]")))),
            [false, true, true]
        );
    }

    #[test]
    fn a_connection_to_a_unix_socket_is_state_and_a_socket_pair_is_not() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("database.sock");
        let _database = UnixListener::bind(&path).unwrap();
        let (pair, _other_end) = UnixStream::pair().unwrap();
        for (socket, is_state) in [(UnixStream::connect(&path).unwrap(), true), (pair, false)] {
            let mut command = Command::new("sh");
            command
                .args(["-c", "echo; read -r _"])
                .stdin(Stdio::piped())
                .stdout(Stdio::piped());
            let mut shell = command.stderr(OwnedFd::from(socket)).spawn().unwrap();
            BufReader::new(shell.stdout.as_mut().unwrap())
                .read_line(&mut String::new())
                .unwrap();
            let pid = shell.id().cast_signed();
            // A container's seccomp profile can forbid copying any descriptor.
            let is_forbidden = has_address(pid, Path::new("0")).is_none();
            assert_eq!(
                Sockets::read().has_outside_state(pid),
                is_state || is_forbidden
            );
            drop(shell.stdin.take());
            shell.wait().unwrap();
        }
    }

    #[test]
    fn a_file_is_state_if_it_is_open_for_writing() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let has_state = |redirection: &str| {
            let mut command = Command::new("sh");
            command
                .args(["-c", &format!("exec 5{redirection}\"$0\"; echo; read -r _")])
                .arg(file.path());
            let mut shell = command
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .stderr(Stdio::null())
                .spawn()
                .unwrap();
            BufReader::new(shell.stdout.as_mut().unwrap())
                .read_line(&mut String::new())
                .unwrap();
            let has_state = Sockets::read().has_outside_state(shell.id().cast_signed());
            drop(shell.stdin.take());
            shell.wait().unwrap();
            has_state
        };
        assert_eq!(["<", ">"].map(has_state), [false, true]);
    }
}
