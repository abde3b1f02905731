//! Keeps a user's program from every broker but its proxy, and ends all of its processes.
//!
//! ```text
//! chaos <-- reports, signals --> reaper --> the command, and all that descend from it
//!                                   ^-- each connect() waits for the rules (filter)
//! ```
//!
//! `addresses`, `delegation` and `rules` are pure. `engine::launcher` applies them to the programs
//! of a run. This guards against mistakes in a configuration, and is no sandbox for hostile code.

pub mod addresses;
pub mod delegation;
#[cfg(all(
    target_os = "linux",
    any(target_arch = "x86_64", target_arch = "aarch64")
))]
mod filter;
pub mod processes;
pub mod reaper;
pub mod rules;
pub mod sockets;

#[cfg(not(all(
    target_os = "linux",
    any(target_arch = "x86_64", target_arch = "aarch64")
)))]
mod filter {
    use super::reaper::Report;
    use super::rules::Rules;

    pub(super) fn install(_: Rules, _: impl Fn(Report)) -> std::io::Result<()> {
        Err(std::io::ErrorKind::Unsupported.into())
    }
}
