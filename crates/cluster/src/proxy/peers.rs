//! Keeps the other accounts of this machine from a proxy to an existing cluster, which has the
//! user's network access and often the user's login.
//!
//! A connection is served if it comes from the user, from a descendant of this process, or from a
//! container that this process has created, whatever their user IDs.

use std::cell::RefCell;
use std::net::SocketAddr;

use super::AppSubnet;
use crate::confinement::processes::Processes;
use crate::confinement::sockets::{self, Socket};
use crate::daemon::Daemon;
use crate::owner::Owner;
use crate::{ClusterError, inventory, labels};

#[derive(Debug, Default)]
pub(super) struct Peers {
    /// The IDs of this process's containers, as the engine last listed them.
    containers: RefCell<Vec<String>>,
}

impl Peers {
    /// `listener` is the address that `peer` has connected to. The error has the warning, unless
    /// the peer has already closed its socket.
    pub(super) async fn admit(
        &self,
        peer: SocketAddr,
        listener: SocketAddr,
        subnet: Option<AppSubnet>,
    ) -> Result<(), Option<String>> {
        if subnet.is_some_and(|subnet| subnet.has_container(peer.ip())) {
            return Ok(());
        }
        let unknown = |why: &dyn std::fmt::Display| {
            Some(format!(
                "a connection, because the kernel does not say whose it is: {why}"
            ))
        };
        let socket = match sockets::connected(peer, listener).map_err(|error| unknown(&error))? {
            Some(socket) if socket.inode != 0 => socket,
            // Without that module, the kernel knows no socket, not even the proxy's own.
            None if !sockets::is_listener_of(own_pid(), listener) => {
                return Err(unknown(&"load its module tcp_diag"));
            }
            _ => return Err(None),
        };
        if socket.user == rustix::process::geteuid().as_raw() || self.is_of_run(socket).await {
            return Ok(());
        }
        Err(Some(format!(
            "a connection of user {}, which is not from a process or container that chaos can \
             recognise as its own",
            socket.user
        )))
    }

    async fn is_of_run(&self, socket: Socket) -> bool {
        if socket.is_of_containers(&self.containers.borrow())
            || socket.is_open_in(&Processes::read().tree(own_pid()))
        {
            return true;
        }
        // Without an engine, there are no containers.
        let Ok(containers) = own_containers().await else {
            return false;
        };
        let is_of_container = socket.is_of_containers(&containers);
        self.containers.replace(containers);
        is_of_container
    }
}

fn own_pid() -> i32 {
    std::process::id().cast_signed()
}

async fn own_containers() -> Result<Vec<String>, ClusterError> {
    let runs = inventory::all(&Daemon::connect().await?).await?;
    let owner = Some(Owner::current());
    let containers = runs.into_values().flat_map(|run| run.containers);
    Ok(containers
        .filter(|container| labels::owner_of(&container.labels) == owner)
        .map(|container| container.id)
        .collect())
}
