//! Makes each `connect` of a process and its descendants wait for the [`Rules`], through
//! `seccomp_unotify(2)`. Unlike Landlock, that knows the host, and reports the attempt.
//!
//! If the thread that responds has ended, every `connect` fails.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use bytes::Buf;
use seccompy::{
    Filter, FilterAction, FilterArgs, FilterWithListenerFlags, ReceiveNotificationError,
    SeccompNotif, SetFilterError,
};

use super::reaper::Report;
use super::rules::{Caller, Destination, Rules, Violation};
use super::sockets;

/// The size of `sockaddr_storage`.
const ADDRESS_BYTES_MAX: u64 = 128;

/// Applies to the calling thread, and to all that it starts. It needs Linux 5.7.
pub(super) fn install(rules: Rules, report: impl Fn(Report) + Send + 'static) -> io::Result<()> {
    let listener = listener()?;
    std::thread::Builder::new().spawn(move || respond(&listener, &rules, &report))?;
    Ok(())
}

fn listener() -> io::Result<OwnedFd> {
    let mut filter = Filter::new(FilterArgs {
        default_action: FilterAction::Allow,
        // A 32-bit program numbers its system calls differently.
        arch_mismatch_action: FilterAction::Allow,
        ..FilterArgs::default()
    });
    filter.add_syscall_group(&[libc::SYS_connect as u32], FilterAction::UserNotif);
    // io_uring connects without a system call. Programs do without it in Docker too.
    let unsupported = FilterAction::Errno {
        errno: libc::ENOSYS as u16,
    };
    filter.add_syscall_group(&[libc::SYS_io_uring_setup as u32], unsupported);
    let program = filter.compile().map_err(io::Error::other)?;

    seccompy::set_no_new_privileges().map_err(io::Error::other)?;
    let install = |ignore_non_fatal_signals| {
        let flags = FilterWithListenerFlags {
            // Before Linux 5.16, a filter would otherwise slow down the whole program.
            spec_allow: true,
            ignore_non_fatal_signals,
            ..FilterWithListenerFlags::default()
        };
        seccompy::set_filter_with_listener(flags, &program)
    };
    match install(true) {
        // Before Linux 5.19, a signal can interrupt the wait for the response.
        Err(SetFilterError::InvalidArguments) => install(false),
        installed => installed,
    }
    .map_err(io::Error::other)
}

fn respond(listener: &OwnedFd, rules: &Rules, report: &dyn Fn(Report)) {
    loop {
        let call = match seccompy::receive_notification(listener.as_raw_fd()) {
            Ok(call) => call,
            Err(
                ReceiveNotificationError::Interrupted
                | ReceiveNotificationError::Unknown(libc::EINTR),
            ) => continue,
            Err(_) => return,
        };
        let response = match violation(&call, rules) {
            Ok(None) => seccompy::continue_syscall(call),
            Ok(Some(violation)) => {
                report(Report::Blocked(violation));
                seccompy::fail_syscall(call, libc::EACCES as u16)
            }
            // A process that has changed its user, or a machine that forbids all tracing. Denying
            // these would also deny the program its proxy.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                report(Report::Unblocked(
                    "chaos may not read its memory".to_owned(),
                ));
                seccompy::continue_syscall(call)
            }
            // The process has ended, or its argument is invalid.
            Err(_) => seccompy::fail_syscall(call, libc::EFAULT as u16),
        };
        // It fails only if the process no longer waits.
        let _ = seccompy::send_response(listener.as_raw_fd(), response);
    }
}

fn violation(call: &SeccompNotif, rules: &Rules) -> io::Result<Option<Violation>> {
    let [descriptor, pointer, length, ..] = call.data.args;
    let process = PathBuf::from(format!("/proc/{}", call.pid));
    let mut bytes = vec![0; u64::from(length as u32).min(ADDRESS_BYTES_MAX) as usize];
    File::open(process.join("mem"))?.read_exact_at(&mut bytes, pointer)?;
    let Some(mut destination) = destination(&bytes) else {
        return Ok(None);
    };
    match &mut destination {
        // Resolvers connect UDP sockets to look up routes, and send nothing.
        Destination::Tcp(_) if is_udp(&process.join(format!("fd/{}", descriptor as u32))) => {
            return Ok(None);
        }
        Destination::Tcp(address) => {
            let address = *address;
            let chaos = std::os::unix::process::parent_id().cast_signed();
            if rules.is_broker(address, || sockets::is_listener_of(chaos, address)) {
                return Ok(Some(Violation::Broker(address)));
            }
        }
        Destination::Unix(path) => {
            // Nothing can be reached through a path that does not exist.
            let Ok(real) = process.join("cwd").join(&path).canonicalize() else {
                return Ok(None);
            };
            *path = real;
        }
    }
    if !rules.refuses_delegation {
        return Ok(None);
    }
    let delegation = rules.delegation(&destination, &caller(&process)?);
    Ok(delegation.map(|delegation| Violation::Delegation(delegation, destination)))
}

/// Reads a `sockaddr`. `None`: another family, an abstract name, or too few bytes.
fn destination(mut bytes: &[u8]) -> Option<Destination> {
    let address: SocketAddr = match i32::from(bytes.try_get_u16_ne().ok()?) {
        libc::AF_INET => {
            let port = bytes.try_get_u16().ok()?;
            (Ipv4Addr::from_bits(bytes.try_get_u32().ok()?), port).into()
        }
        libc::AF_INET6 => {
            let port = bytes.try_get_u16().ok()?;
            let _flow_label = bytes.try_get_u32().ok()?;
            (Ipv6Addr::from_bits(bytes.try_get_u128().ok()?), port).into()
        }
        libc::AF_UNIX => {
            let path = bytes.split(|byte| *byte == 0).next()?;
            return (!path.is_empty()).then(|| Destination::Unix(OsStr::from_bytes(path).into()));
        }
        _ => return None,
    };
    Some(Destination::Tcp(Destination::canonical(address)))
}

fn is_udp(descriptor: &Path) -> bool {
    let mut protocol = [0; 32];
    rustix::fs::getxattr(descriptor, "system.sockprotoname", &mut protocol[..]).is_ok()
        && protocol.starts_with(b"UDP")
}

fn caller(process: &Path) -> io::Result<Caller> {
    let words = |file| -> io::Result<Vec<String>> {
        let bytes = fs::read(process.join(file))?;
        let text = String::from_utf8_lossy(&bytes);
        Ok(text.split_terminator('\0').map(str::to_owned).collect())
    };
    let project = words("environ")?
        .iter()
        .find_map(|variable| variable.strip_prefix("COMPOSE_PROJECT_NAME="))
        .map(str::to_owned);
    Ok(Caller {
        command: words("cmdline")?,
        project,
    })
}
