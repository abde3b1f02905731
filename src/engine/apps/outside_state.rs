//! Looks for signs that a process keeps state outside Kafka: a file that is open for writing, or a TCP socket that does not lead to chaos.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use crate::ordering::{CollectTree, Tree};

/// The permissions of a link in `/proc/PID/fd` show how the file was opened.
const OWNER_WRITES: u32 = 0o200;

/// Each JVM has a file of its own there, for its performance counters.
const JVM_COUNTERS: &str = "/hsperfdata_";

/// The TCP sockets of this machine that do not lead to a listener of this process, as `/proc/PID/fd` names them.
pub(super) struct Sockets(BTreeSet<PathBuf>);

fn descriptors(process: &str) -> std::io::Result<impl Iterator<Item = PathBuf> + use<>> {
    Ok(fs::read_dir(format!("/proc/{process}/fd"))?.flatten().map(|entry| entry.path()))
}

impl Sockets {
    pub(super) fn read() -> Self {
        let tables = String::from_iter(["/proc/net/tcp", "/proc/net/tcp6"].into_iter().filter_map(|path| fs::read_to_string(path).ok()));
        let own = descriptors("self").into_iter().flatten().filter_map(|link| fs::read_link(link).ok());
        Self::of(&tables, &own.collect_tree())
    }

    fn of(tables: &str, own: &BTreeSet<PathBuf>) -> Self {
        fn socket(line: &str) -> Option<(PathBuf, [&str; 2])> {
            let fields = Vec::from_iter(line.split_whitespace());
            let port = |at: usize| Some(fields.get(at)?.split_once(':')?.1);
            Some((format!("socket:[{}]", fields.get(9)?).into(), [port(1)?, port(2)?]))
        }
        let all = BTreeMap::of(tables.lines().filter_map(socket));
        let own_ports = BTreeSet::of(all.iter().filter(|(name, _)| own.contains(*name)).map(|(_, [local, _])| *local));
        Self(all.into_iter().filter(|(_, [_, remote])| !own_ports.contains(remote)).map(|(name, _)| name).collect_tree())
    }

    /// A process that cannot be examined may have such state.
    pub(super) fn has_outside_state(&self, pid: i32) -> bool {
        let is_written =
            |link: &Path| fs::symlink_metadata(link).is_ok_and(|link| link.permissions().mode() & OWNER_WRITES != 0) && link.is_file();
        let is_state = |link: PathBuf| {
            fs::read_link(&link)
                .is_ok_and(|target| self.0.contains(&target) || (is_written(&link) && !target.to_string_lossy().contains(JVM_COUNTERS)))
        };
        descriptors(&pid.to_string()).map_or(true, |mut links| links.any(is_state))
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn only_a_connection_to_this_process_is_no_sign_of_state() {
        let line = |(local, remote, inode)| format!("0: 0100007F:{local} 0100007F:{remote} 01 0:0 0:0 0 0 0 {inode} 1\n");
        // The proxy's listener, a connection to it, one to a database, and a listener of the application.
        let tables = [("2384", "0000", 1), ("9000", "2384", 2), ("9001", "1538", 3), ("1F90", "0000", 4)].map(line).concat();
        let sockets = Sockets::of(&tables, &[PathBuf::from("socket:[1]")].into());
        assert_eq!([2, 3, 4].map(|inode| sockets.0.contains(Path::new(&format!("socket:[{inode}]")))), [false, true, true]);
    }

    #[test]
    fn a_file_is_state_if_it_is_open_for_writing() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let has_state = |redirection: &str| {
            let mut command = Command::new("sh");
            command.args(["-c", &format!("exec 5{redirection}\"$0\"; echo; read -r _")]).arg(file.path());
            let mut shell = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
            BufReader::new(shell.stdout.as_mut().unwrap()).read_line(&mut String::new()).unwrap();
            let has_state = Sockets(BTreeSet::new()).has_outside_state(shell.id().cast_signed());
            drop(shell.stdin.take());
            shell.wait().unwrap();
            has_state
        };
        assert_eq!(["<", ">"].map(has_state), [false, true]);
    }
}
