//! Starts the processes of an application so that they cannot connect to certain TCP ports.
//!
//! Landlock restricts a thread and every process that descends from it, so one restricted thread
//! starts them all. They then share one Landlock domain, without which `nsenter` could not enter
//! the mount namespace of a [`super::PrivateResolver`].

use std::collections::BTreeSet;
use std::io;
use std::sync::mpsc;

use tokio::process::{Child, Command};
use tokio::runtime::Handle;
use tokio::sync::oneshot;

type Request = (Command, Handle, oneshot::Sender<io::Result<Child>>);

/// The default restricts nothing.
#[derive(Debug, Default)]
pub(crate) struct Launcher {
    restricted_thread: Option<mpsc::Sender<Request>>,
}

impl Launcher {
    /// Whether [`Self::blocking`] can work here. It needs Linux 6.7 or later, with Landlock
    /// enabled.
    pub(crate) fn can_block() -> bool {
        landlock::is_available()
    }

    pub(crate) async fn blocking(ports: BTreeSet<u16>) -> io::Result<Self> {
        let (requests, received) = mpsc::channel::<Request>();
        let (report, restricted) = oneshot::channel();
        std::thread::Builder::new()
            .name("chaos-launcher".to_owned())
            .spawn(move || {
                let _ = report.send(landlock::block(&ports));
                for (mut command, runtime, reply) in received {
                    let _entered = runtime.enter();
                    // A caller that was cancelled no longer listens.
                    let _ = reply.send(command.spawn());
                }
            })?;
        restricted.await.map_err(io::Error::other)??;
        Ok(Self {
            restricted_thread: Some(requests),
        })
    }

    pub(crate) async fn spawn(&self, mut command: Command) -> io::Result<Child> {
        let Some(thread) = &self.restricted_thread else {
            return command.spawn();
        };
        let (reply, spawned) = oneshot::channel();
        thread
            .send((command, Handle::current(), reply))
            .map_err(|_| io::ErrorKind::BrokenPipe)?;
        spawned.await.map_err(io::Error::other)?
    }
}

#[cfg(target_os = "linux")]
mod landlock {
    use std::collections::BTreeSet;
    use std::io;

    use landlock::{
        AccessNet, CompatLevel, Compatible, NetPort, Ruleset, RulesetAttr, RulesetCreated,
        RulesetCreatedAttr, RulesetError,
    };

    fn ruleset() -> Result<RulesetCreated, RulesetError> {
        Ruleset::default()
            .set_compatibility(CompatLevel::HardRequirement)
            .handle_access(AccessNet::ConnectTcp)?
            .create()
    }

    pub(super) fn is_available() -> bool {
        ruleset().is_ok()
    }

    /// Restricts the calling thread. Landlock has only rules that allow, so every other port gets
    /// one.
    pub(super) fn block(ports: &BTreeSet<u16>) -> io::Result<()> {
        let mut ruleset = ruleset().map_err(io::Error::other)?;
        for port in (0..=u16::MAX).filter(|port| !ports.contains(port)) {
            ruleset = ruleset
                .add_rule(NetPort::new(port, AccessNet::ConnectTcp))
                .map_err(io::Error::other)?;
        }
        ruleset.restrict_self().map_err(io::Error::other)?;
        Ok(())
    }
}

#[cfg(not(target_os = "linux"))]
mod landlock {
    pub(super) fn is_available() -> bool {
        false
    }

    pub(super) fn block(_: &std::collections::BTreeSet<u16>) -> std::io::Result<()> {
        Err(std::io::ErrorKind::Unsupported.into())
    }
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};
    use std::process::Stdio;

    use super::*;

    async fn connects(launcher: &Launcher, port: u16) -> bool {
        let mut command = Command::new("bash");
        command
            .args([
                "-c",
                &format!("bash -c 'exec 3<>/dev/tcp/127.0.0.1/{port}'"),
            ])
            .stderr(Stdio::null());
        launcher
            .spawn(command)
            .await
            .unwrap()
            .wait()
            .await
            .unwrap()
            .success()
    }

    #[tokio::test]
    async fn only_its_descendants_are_kept_from_only_the_blocked_port() {
        let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let [blocked, other] = listeners
            .each_ref()
            .map(|listener| listener.local_addr().unwrap().port());
        let launcher = Launcher::blocking([blocked].into()).await;
        assert_eq!(launcher.is_ok(), Launcher::can_block());
        if let Ok(launcher) = launcher {
            assert!(!connects(&launcher, blocked).await);
            assert!(connects(&launcher, other).await);
        }
        assert!(connects(&Launcher::default(), blocked).await);
        assert!(TcpStream::connect(("127.0.0.1", blocked)).is_ok());
    }
}
