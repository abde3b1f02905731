//! Gives the processes of an application their own `/etc/resolv.conf`, in a private mount namespace. The machine's files stay as they are.
//!
//! A shell holds the namespace until its input closes, and `nsenter` starts each instance in it.

use std::io;
use std::net::IpAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Stdio;

use tokio::io::AsyncReadExt;
use tokio::process::{Child, Command};

use super::name_server::{DNS_PORT, NameServer, RESOLV_CONF};
use crate::cluster::RunId;
use crate::cluster::temporary::{Readers, TemporaryDirectory};

/// systemd-resolved and nscd would answer from outside the namespace, so it bypasses them.
const HOLDER: &str = r#"set -e
command -v nsenter >/dev/null || { echo "nsenter is missing" >&2; exit 1; }
mount -n --bind "$1/resolv.conf" /etc/resolv.conf
[ ! -e /etc/nsswitch.conf ] || mount -n --bind "$1/nsswitch.conf" /etc/nsswitch.conf
[ ! -d /var/run/nscd ] || mount -n --bind "$1" /var/run/nscd
echo
read -r _"#;

#[derive(Debug)]
pub(crate) struct PrivateResolver {
    pid: u32,
    _holder: Child,
    _files: TemporaryDirectory,
}

/// Whether this machine allows DNS faults for a process. The error says what it lacks.
pub(crate) async fn check_dns_faults() -> io::Result<()> {
    PrivateResolver::start(None, NameServer::on_loopback(DNS_PORT)?.address.ip(), Path::new(".")).await.map(drop)
}

/// Any other user needs a user namespace, in which it keeps its ID.
fn unless_root(options: [&str; 2]) -> Vec<&str> {
    if rustix::process::geteuid().is_root() { Vec::new() } else { options.into() }
}

impl PrivateResolver {
    /// `directory` becomes the working directory of its processes.
    pub(crate) async fn start(run: Option<&RunId>, server: IpAddr, directory: &Path) -> io::Result<Self> {
        let files = TemporaryDirectory::create(run, Readers::User)?;
        let changes =
            [(RESOLV_CONF, "nameserver", server.to_string()), ("/etc/nsswitch.conf", "hosts:", "files myhostname dns".to_owned())];
        for (original, key, value) in changes {
            let text = std::fs::read_to_string(original).unwrap_or_default();
            let others = String::from_iter(text.split_inclusive('\n').filter(|line| !line.trim_start().starts_with(key)));
            let copy = files.path().join(original.trim_start_matches("/etc/"));
            std::fs::write(&copy, format!("{key} {value}\n{others}"))?;
            std::fs::set_permissions(copy, PermissionsExt::from_mode(0o644))?;
        }
        let denied = |why: &str| {
            let hint = "install util-linux, and run as root or allow unprivileged user namespaces; an `image` needs neither";
            io::Error::other(format!("DNS faults need a mount namespace for the process: {}; {hint}", why.trim()))
        };
        let mut command = Command::new("unshare");
        command.args(unless_root(["--map-current-user", "--keep-caps"])).args(["--mount", "--propagation", "private"]);
        command.args(["/bin/sh", "-c", HOLDER, "sh"]).arg(files.path()).current_dir(directory).process_group(0);
        let spawned = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        let mut holder = spawned.map_err(|error| denied(&format!("unshare: {error}")))?;
        let (pid, mut output) = holder.id().zip(holder.stdout.take()).ok_or(io::ErrorKind::BrokenPipe)?;
        if output.read_u8().await.is_err() {
            return Err(denied(&String::from_utf8_lossy(&holder.wait_with_output().await?.stderr)));
        }
        Ok(Self { pid, _holder: holder, _files: files })
    }

    /// The program replaces `nsenter`, so signals and exit codes are its own.
    pub(crate) fn command(&self, program: &str) -> Command {
        // The application's own PATH may lack it.
        let path = std::env::var_os("PATH").unwrap_or_default();
        let found = std::env::split_paths(&path).map(|directory| directory.join("nsenter")).find(|file| file.is_file());
        let mut command = Command::new(found.unwrap_or_else(|| "nsenter".into()));
        command.args(unless_root(["--user", "--preserve-credentials"]));
        command.args(["--mount", "--wd", "--target", &self.pid.to_string(), "--", program]);
        command
    }
}
