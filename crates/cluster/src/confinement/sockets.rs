//! Finds a TCP socket of this machine by its addresses, and the process that holds it.
//!
//! It asks the kernel through `sock_diag(7)`. Unlike `/proc/net/tcp`, that needs no pass over all
//! sockets, and names a socket's cgroup, which identifies a container of another user.

use std::fs;
use std::io::{self, Read};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use bytes::{Buf, BufMut};
use socket2::{Domain, Protocol, Type};

use super::processes::{self, Processes};

const AF_NETLINK: i32 = 16;
const NETLINK_SOCK_DIAG: i32 = 4;
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
const IPPROTO_TCP: u8 = 6;
const TCP_LISTEN: u8 = 10;
const INET_DIAG_CGROUP_ID: u16 = 21;

/// The sizes of `nlmsghdr`, `inet_diag_req_v2` and `inet_diag_msg`.
const HEADER_BYTES: usize = 16;
const REQUEST_BYTES: usize = 56;
const RESPONSE_BYTES: usize = 72;

/// Where cgroup v2 is mounted alone, and beside cgroup v1.
const CGROUP_ROOTS: [&str; 2] = ["/sys/fs/cgroup/unified", "/sys/fs/cgroup"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Socket {
    pub(crate) user: u32,
    /// 0 once its process has closed it.
    pub(crate) inode: u64,
    /// Reported from Linux 5.8.
    pub(crate) cgroup: Option<u64>,
}

/// The end at `local` of a connection in this network namespace.
pub fn connected(local: SocketAddr, remote: SocketAddr) -> io::Result<Option<Socket>> {
    // Without such a connection, the kernel returns the listener that would accept it.
    let found = query(local, remote)?;
    Ok(found.and_then(|(state, socket)| (state != TCP_LISTEN).then_some(socket)))
}

/// Whether `root` or a descendant would accept a connection to this address.
pub fn is_listener_of(root: i32, address: SocketAddr) -> bool {
    let nowhere: IpAddr = if address.is_ipv4() {
        Ipv4Addr::UNSPECIFIED.into()
    } else {
        Ipv6Addr::UNSPECIFIED.into()
    };
    // A listener on the unspecified address matches the addresses of other machines too.
    let is_local = std::net::UdpSocket::bind((address.ip(), 0)).is_ok();
    let Ok(Some((_, listener))) = query(address, (nowhere, 0).into()) else {
        return false;
    };
    is_local && listener.is_open_in(&Processes::read().tree(root))
}

fn query(local: SocketAddr, remote: SocketAddr) -> io::Result<Option<(u8, Socket)>> {
    let mut netlink = socket2::Socket::new(
        Domain::from(AF_NETLINK),
        Type::DGRAM,
        Some(Protocol::from(NETLINK_SOCK_DIAG)),
    )?;
    netlink.send(&request(local, remote))?;
    let mut response = [0; 1024];
    let length = netlink.read(&mut response)?;
    match parse(&response[..length]) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        found => found.map(Some),
    }
}

fn request(local: SocketAddr, remote: SocketAddr) -> Vec<u8> {
    let mut message = Vec::new();
    message.put_u32_ne((HEADER_BYTES + REQUEST_BYTES) as u32);
    message.put_u16_ne(SOCK_DIAG_BY_FAMILY);
    message.put_u16_ne(NLM_F_REQUEST);
    // The sequence number and the sender.
    message.put_bytes(0, 8);
    let family = i32::from(Domain::for_address(local));
    message.put_slice(&[family as u8, IPPROTO_TCP, 0, 0]);
    // Every state.
    message.put_u32_ne(u32::MAX);
    message.put_u16(local.port());
    message.put_u16(remote.port());
    for address in [local, remote] {
        match address.ip() {
            IpAddr::V4(host) => {
                message.put_slice(&host.octets());
                message.put_bytes(0, 12);
            }
            IpAddr::V6(host) => message.put_slice(&host.octets()),
        }
    }
    // Any interface, and no cookie.
    message.put_u32_ne(0);
    message.put_u64_ne(u64::MAX);
    message
}

fn parse(message: &[u8]) -> io::Result<(u8, Socket)> {
    let (header, mut body) = message
        .split_at_checked(HEADER_BYTES)
        .ok_or(io::ErrorKind::InvalidData)?;
    if (&header[4..]).get_u16_ne() != SOCK_DIAG_BY_FAMILY {
        return Err(io::Error::from_raw_os_error(-body.try_get_i32_ne()?));
    }
    let (fixed, mut attributes) = body
        .split_at_checked(RESPONSE_BYTES)
        .ok_or(io::ErrorKind::InvalidData)?;
    let mut owner = &fixed[RESPONSE_BYTES - 8..];
    let mut socket = Socket {
        user: owner.get_u32_ne(),
        inode: owner.get_u32_ne().into(),
        cgroup: None,
    };
    while attributes.has_remaining() {
        let length = usize::from(attributes.try_get_u16_ne()?);
        let kind = attributes.try_get_u16_ne()?;
        let (mut value, rest) = attributes
            .split_at_checked(length.next_multiple_of(4).saturating_sub(4))
            .ok_or(io::ErrorKind::InvalidData)?;
        if kind == INET_DIAG_CGROUP_ID {
            socket.cgroup = Some(value.try_get_u64_ne()?);
        }
        attributes = rest;
    }
    Ok((fixed[1], socket))
}

impl Socket {
    /// The descriptors of another user's process are visible only to root.
    pub fn is_open_in(&self, pids: &[i32]) -> bool {
        let name = PathBuf::from(format!("socket:[{}]", self.inode));
        pids.iter().any(|pid| {
            let descriptors = fs::read_dir(format!("/proc/{pid}/fd"));
            descriptors
                .into_iter()
                .flatten()
                .flatten()
                .any(|descriptor| fs::read_link(descriptor.path()).is_ok_and(|link| link == name))
        })
    }

    /// Whether a process in one of the containers with these IDs has created it.
    pub fn is_of_containers(&self, containers: &[String]) -> bool {
        let pids = processes::in_containers(containers);
        let has_cgroup = |pid: &i32| container_cgroup(*pid, containers) == self.cgroup;
        (self.cgroup.is_some() && pids.iter().any(has_cgroup)) || self.is_open_in(&pids)
    }
}

/// Whether [`Socket::is_of_containers`] can recognise the sockets of this process in a container.
pub fn can_recognise(pid: i32, container: &str) -> bool {
    container_cgroup(pid, &[container.to_owned()]).is_some()
        || fs::read_link(format!("/proc/{pid}/exe")).is_ok()
}

/// The ID of a process's cgroup v2, unless it shares that with processes outside the containers.
fn container_cgroup(pid: i32, containers: &[String]) -> Option<u64> {
    let cgroups = processes::cgroups_of(pid);
    let path = cgroups.lines().find_map(|line| line.strip_prefix("0::"))?;
    if !containers.iter().any(|id| path.contains(id)) {
        return None;
    }
    let directory = CGROUP_ROOTS
        .iter()
        .find_map(|root| fs::metadata(format!("{root}{path}")).ok())?;
    Some(directory.ino())
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_socket_is_found_with_its_user_and_its_process() {
        let own_pid = std::process::id().cast_signed();
        let listener = TcpListener::bind("0.0.0.0:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let server = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let client = TcpStream::connect(server).unwrap();

        let found = connected(client.local_addr().unwrap(), server);
        let socket = found.unwrap().unwrap();
        assert_eq!(socket.user, rustix::process::geteuid().as_raw());
        assert!(socket.is_open_in(&[own_pid]) && !socket.is_open_in(&[1]));
        assert!(!socket.is_of_containers(&["no-such-container".to_owned()]));
        let stranger = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
        assert_eq!(connected(server, stranger).unwrap(), None);

        assert!(is_listener_of(own_pid, server));
        assert!(!is_listener_of(i32::MAX, server));
        assert!(!is_listener_of(own_pid, ([192, 0, 2, 1], port).into()));
    }
}
