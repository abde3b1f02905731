//! Identifies the `chaos` process that started a cluster, even if its PID is reused.
//!
//! The owner is stored in labels and read by the janitor. It is not a lock: it only shows whether
//! the owner is still alive.

use std::fs;
use std::path::Path;

use procfs_core::FromRead;

/// A process, identified by PID and start time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Owner {
    /// Its pid.
    pub pid: u32,
    /// Start time in ticks since boot (field 22 of `/proc/PID/stat`). 0 without /proc.
    pub start_ticks: u64,
    /// The scope in which the PID is valid.
    pub place: Place,
}

/// The scope of a PID: one boot of a machine, and a PID namespace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Place {
    /// Host name.
    pub host: String,
    /// The kernel's id of this boot; empty where there is none.
    pub boot: String,
    /// The pid namespace; empty where there is none.
    pub namespace: String,
}

/// Whether an owner is still alive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Liveness {
    /// It runs.
    Alive,
    /// It has ended.
    Dead,
    /// It is not visible to this process: another machine, another PID namespace, or no /proc.
    Unknown,
}

impl Owner {
    /// This process.
    #[must_use]
    pub fn current() -> Self {
        let pid = std::process::id();
        Self {
            pid,
            start_ticks: start_ticks(Path::new("/proc"), pid).unwrap_or(0),
            place: Place::current(),
        }
    }

    /// Whether this owner is still alive, as far as this process can see.
    pub fn liveness(&self) -> Liveness {
        self.liveness_from(&Place::current(), Path::new("/proc"))
    }

    pub(crate) fn is_suspended(&self) -> bool {
        let stat = procfs_core::process::Stat::from_file(format!("/proc/{}/stat", self.pid));
        self.liveness() == Liveness::Alive && stat.is_ok_and(|stat| stat.state == 'T')
    }

    fn liveness_from(&self, here: &Place, proc: &Path) -> Liveness {
        if here.boot.is_empty() || self.place.boot.is_empty() || self.start_ticks == 0 {
            return Liveness::Unknown;
        }
        if self.place.boot != here.boot {
            // If this is the same machine, it has rebooted and the owner is gone.
            return if self.place.host == here.host {
                Liveness::Dead
            } else {
                Liveness::Unknown
            };
        }
        if self.place.namespace != here.namespace {
            return Liveness::Unknown;
        }
        match start_ticks(proc, self.pid) {
            Some(ticks) if ticks == self.start_ticks => Liveness::Alive,
            Some(_) | None => Liveness::Dead,
        }
    }
}

impl Place {
    /// This machine, boot and namespace.
    pub(crate) fn current() -> Self {
        let line = |path: &str| {
            fs::read_to_string(path)
                .map(|text| text.trim().to_owned())
                .unwrap_or_default()
        };
        let namespace = fs::read_link("/proc/self/ns/pid")
            .map(|link| link.to_string_lossy().into_owned())
            .unwrap_or_default();
        Self {
            host: line("/proc/sys/kernel/hostname"),
            boot: line("/proc/sys/kernel/random/boot_id"),
            namespace,
        }
    }

    /// Encodes it as a label value.
    #[must_use]
    pub fn to_label(&self) -> String {
        format!("{} {} {}", self.host, self.boot, self.namespace)
    }

    /// Parses a label value; `None` if it is malformed.
    pub fn from_label(value: &str) -> Option<Self> {
        let mut words = value.split(' ').map(str::to_owned);
        let place = Self {
            host: words.next()?,
            boot: words.next()?,
            namespace: words.next()?,
        };
        words.next().is_none().then_some(place)
    }
}

/// A process's start time; `None` if it does not exist or is a zombie.
fn start_ticks(proc: &Path, pid: u32) -> Option<u64> {
    let stat =
        procfs_core::process::Stat::from_file(proc.join(pid.to_string()).join("stat")).ok()?;
    (!matches!(stat.state, 'Z' | 'X' | 'x')).then_some(stat.starttime)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place(host: &str, boot: &str, namespace: &str) -> Place {
        Place {
            host: host.into(),
            boot: boot.into(),
            namespace: namespace.into(),
        }
    }

    fn proc_with(pid: u32, name: &str, state: &str, ticks: u64) -> tempfile::TempDir {
        let proc = tempfile::tempdir().unwrap();
        fs::create_dir(proc.path().join(pid.to_string())).unwrap();
        let before: String = (4..22).map(|field| format!("{field} ")).collect();
        fs::write(
            proc.path().join(pid.to_string()).join("stat"),
            format!("{pid} ({name}) {state} {before}{ticks} {before}{before}0\n"),
        )
        .unwrap();
        proc
    }

    #[test]
    fn an_owner_is_identified_by_pid_start_time_and_namespace() {
        let here = place("machine", "boot-1", "pid:[1]");
        let owner = |place: Place| Owner {
            pid: 77,
            start_ticks: 5000,
            place,
        };
        let cases = [
            (
                "runs",
                owner(here.clone()),
                proc_with(77, "chaos", "S", 5000),
                Liveness::Alive,
            ),
            (
                "name with brackets",
                owner(here.clone()),
                proc_with(77, "cha) S (os", "R", 5000),
                Liveness::Alive,
            ),
            (
                "pid used again",
                owner(here.clone()),
                proc_with(77, "other", "S", 9000),
                Liveness::Dead,
            ),
            (
                "pid gone",
                owner(here.clone()),
                proc_with(78, "other", "S", 5000),
                Liveness::Dead,
            ),
            (
                "dead, not yet reaped",
                owner(here.clone()),
                proc_with(77, "chaos", "Z", 5000),
                Liveness::Dead,
            ),
            (
                "before a reboot",
                owner(place("machine", "boot-0", "pid:[1]")),
                proc_with(77, "chaos", "S", 5000),
                Liveness::Dead,
            ),
            (
                "another machine",
                owner(place("other", "boot-9", "pid:[1]")),
                proc_with(77, "chaos", "S", 5000),
                Liveness::Unknown,
            ),
            (
                "another namespace",
                owner(place("box", "boot-1", "pid:[2]")),
                proc_with(77, "chaos", "S", 5000),
                Liveness::Unknown,
            ),
            (
                "no start known",
                Owner {
                    pid: 77,
                    start_ticks: 0,
                    place: here.clone(),
                },
                proc_with(1, "x", "S", 1),
                Liveness::Unknown,
            ),
        ];
        for (name, owner, proc, expected) in cases {
            assert_eq!(owner.liveness_from(&here, proc.path()), expected, "{name}");
        }
    }

    #[test]
    fn this_process_is_alive() {
        assert_eq!(Owner::current().liveness(), Liveness::Alive);
    }

    #[test]
    fn a_place_round_trips_through_its_label() {
        let here = Place::current();
        assert_eq!(Place::from_label(&here.to_label()), Some(here));
        assert_eq!(Place::from_label("one two"), None);
        assert_eq!(Place::from_label("one two three four"), None);
    }
}
