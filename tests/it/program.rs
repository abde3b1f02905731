//! Helpers that run the built program.

use std::process::{Child, Command, Output};

/// `chaos` with its arguments, run from the package's root.
pub(crate) fn chaos(arguments: &[&str]) -> Command {
    chaos_after(&[], arguments)
}

/// The same after `words`, which are variables (`NAME=VALUE`) or a wrapper such as `nohup`.
///
/// Every signal has its default action, however the tests were started: a child inherits an ignored
/// SIGHUP from `nohup`, and an ignored SIGINT and SIGQUIT from a script's background job. `env`
/// replaces itself, so the child's process ID is that of `chaos`.
pub(crate) fn chaos_after(words: &[&str], arguments: &[&str]) -> Command {
    // The path is absolute because some tests empty PATH.
    let mut command = Command::new("/usr/bin/env");
    command
        .arg("--default-signal")
        .args(words)
        .arg(env!("CARGO_BIN_EXE_chaos"))
        .args(arguments)
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .env("NO_COLOR", "1");
    command
}

/// A command's standard output, followed by its standard error.
pub(crate) fn text(output: &Output) -> String {
    format!(
        "{}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    )
}

/// Sends a signal, such as `INT`.
pub(crate) fn signal(child: &Child, name: &str) {
    let status = Command::new("kill")
        .args([&format!("-{name}"), &child.id().to_string()])
        .status()
        .unwrap();
    assert!(status.success());
}
