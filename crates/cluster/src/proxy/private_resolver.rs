//! Gives the processes of an application their own `/etc/resolv.conf`, in a private mount
//! namespace. The machine's files stay as they are.
//!
//! A shell holds the namespace until its input closes, and `nsenter` starts each instance in it.
//!
//! If the machine replaces one of the files by a rename, as NetworkManager does, Linux removes the
//! mount on it in every namespace.

use std::io;
use std::net::IpAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, Command};
use tokio::sync::Mutex;

use super::name_server::{DNS_PORT, NameServer, RESOLV_CONF};
use crate::RunId;
use crate::temporary::{Readers, TemporaryDirectory};

/// systemd-resolved and nscd would answer from outside the namespace, so it bypasses them.
const HOLDER: &str = r#"set -e
command -v nsenter >/dev/null || { echo "nsenter is missing" >&2; exit 1; }
mount -n --bind "$1/resolv.conf" /etc/resolv.conf
[ ! -e /etc/nsswitch.conf ] || mount -n --bind "$1/nsswitch.conf" /etc/nsswitch.conf
[ ! -d /var/run/nscd ] || mount -n --bind "$1" /var/run/nscd
echo
"#;

/// Responds to each line with whether the files in `$2` are still those in `$1`.
const WATCH: &str = r#"while read -r _; do
  if [ "$2/resolv.conf" -ef "$1/resolv.conf" ] && { [ ! -e "$2/nsswitch.conf" ] || [ "$2/nsswitch.conf" -ef "$1/nsswitch.conf" ]; }
  then printf y; else printf n; fi
done"#;

const WATCH_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub struct PrivateResolver {
    pid: u32,
    holder: Mutex<Child>,
    _files: TemporaryDirectory,
}

/// Whether this machine allows DNS faults for a process. The error says what it lacks.
pub async fn check_dns_faults() -> io::Result<()> {
    PrivateResolver::start(
        None,
        NameServer::on_loopback(DNS_PORT)?.address.ip(),
        Path::new("."),
    )
    .await
    .map(drop)
}

/// Any other user needs a user namespace, in which it keeps its ID.
fn unless_root(options: [&str; 2]) -> Vec<&str> {
    if rustix::process::geteuid().is_root() {
        Vec::new()
    } else {
        options.into()
    }
}

/// Without its holder, no further process can enter the namespace.
async fn is_mounted(holder: &mut Child) -> bool {
    let (Some(input), Some(output)) = (&mut holder.stdin, &mut holder.stdout) else {
        return false;
    };
    input.write_all(b"\n").await.is_ok() && matches!(output.read_u8().await, Ok(b'y'))
}

impl PrivateResolver {
    /// `directory` becomes the working directory of its processes.
    pub async fn start(run: Option<&RunId>, server: IpAddr, directory: &Path) -> io::Result<Self> {
        let files = TemporaryDirectory::create(run, Readers::User)?;
        let changes = [
            (RESOLV_CONF, "nameserver", server.to_string()),
            (
                "/etc/nsswitch.conf",
                "hosts:",
                "files myhostname dns".to_owned(),
            ),
        ];
        for (original, key, value) in changes {
            let text = std::fs::read_to_string(original).unwrap_or_default();
            let others = String::from_iter(
                text.split_inclusive('\n')
                    .filter(|line| !line.trim_start().starts_with(key)),
            );
            let copy = files.path().join(original.trim_start_matches("/etc/"));
            std::fs::write(&copy, format!("{key} {value}\n{others}"))?;
            std::fs::set_permissions(copy, PermissionsExt::from_mode(0o644))?;
        }
        let denied = |why: &str| {
            let hint = "install util-linux, and run as root or allow unprivileged user namespaces \
                        (on Ubuntu: sysctl kernel.apparmor_restrict_unprivileged_userns=0); an \
                        `image` needs neither";
            io::Error::other(format!(
                "DNS faults need a mount namespace for the process: {}; {hint}",
                why.trim()
            ))
        };
        let mut command = Command::new("unshare");
        command
            .args(unless_root(["--map-current-user", "--keep-caps"]))
            .args(["--mount", "--propagation", "private"]);
        command
            .args(["/bin/sh", "-c", &format!("{HOLDER}{WATCH}"), "sh"])
            .arg(files.path())
            .arg("/etc")
            .current_dir(directory)
            .process_group(0);
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut holder = command
            .spawn()
            .map_err(|error| denied(&format!("unshare: {error}")))?;
        let (pid, output) = holder
            .id()
            .zip(holder.stdout.as_mut())
            .ok_or(io::ErrorKind::BrokenPipe)?;
        if output.read_u8().await.is_err() {
            return Err(denied(&String::from_utf8_lossy(
                &holder.wait_with_output().await?.stderr,
            )));
        }
        Ok(Self {
            pid,
            holder: Mutex::new(holder),
            _files: files,
        })
    }

    /// Returns once its processes get the machine's files instead of their own.
    pub async fn until_lost(&self) {
        let mut holder = self.holder.lock().await;
        while is_mounted(&mut holder).await {
            tokio::time::sleep(WATCH_INTERVAL).await;
        }
    }

    /// The words to put before a command. The program replaces `nsenter`, so signals and exit codes
    /// are its own.
    pub fn wrapper(&self) -> Vec<String> {
        // The application's own PATH may lack it.
        let nsenter = which::which("nsenter").unwrap_or_else(|_| "nsenter".into());
        let nsenter = nsenter.to_string_lossy();
        let pid = self.pid.to_string();
        let mut words = vec![&*nsenter];
        words.extend(unless_root(["--user", "--preserve-credentials"]));
        words.extend(["--mount", "--wd", "--target", &pid, "--"]);
        words.into_iter().map(str::to_owned).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A hard link stands in for each mount.
    #[tokio::test]
    async fn a_file_that_the_machine_has_replaced_is_noticed() {
        const FILES: [&str; 2] = ["resolv.conf", "nsswitch.conf"];
        for replaced in FILES {
            let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
            let [private, etc] = directories.each_ref().map(tempfile::TempDir::path);
            for file in FILES {
                std::fs::write(private.join(file), "").unwrap();
                std::fs::hard_link(private.join(file), etc.join(file)).unwrap();
            }
            let mut command = Command::new("/bin/sh");
            let mut holder = command
                .args(["-c", WATCH, "sh"])
                .args([private, etc])
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .spawn()
                .unwrap();
            assert!(is_mounted(&mut holder).await && is_mounted(&mut holder).await);
            std::fs::write(etc.join("new"), "").unwrap();
            std::fs::rename(etc.join("new"), etc.join(replaced)).unwrap();
            assert!(!is_mounted(&mut holder).await, "{replaced}");
        }
    }
}
