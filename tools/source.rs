//! Identifies the commit that a measurement used. Shared by the tools that store results.

use std::process::Command;

/// A program's trimmed standard output, if it succeeded.
pub(crate) fn output(program: &str, arguments: &[&str]) -> Option<String> {
    let output = Command::new(program)
        .args(arguments)
        .output()
        .ok()
        .filter(|output| output.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// The commit of this checkout, with `+` if tracked files outside `results` have changed.
pub(crate) fn commit() -> Option<String> {
    let mark = if is_changed(&[".", ":(exclude)results"])? {
        "+"
    } else {
        ""
    };
    output("git", &["rev-parse", "--short=12", "HEAD"]).map(|commit| format!("{commit}{mark}"))
}

/// Whether tracked files at these paths have uncommitted changes; `None` if git fails.
pub(crate) fn is_changed(paths: &[&str]) -> Option<bool> {
    let mut arguments = vec!["status", "--porcelain", "--untracked-files=no", "--"];
    arguments.extend(paths);
    output("git", &arguments).map(|changes| !changes.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_program_has_no_output() {
        assert_eq!(output("echo", &["a", "b"]).as_deref(), Some("a b"));
        assert_eq!(output("false", &[]), None);
        assert_eq!(output("no-such-program-here", &[]), None);
    }
}
