//! `chaos man`: generates a manual page for each command from the clap definitions.

use std::io::Write;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use clap::{Args, Command};
use clap_mangen::Man;

use super::{Exit, UsageError};

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  chaos man | man -l -
  chaos man plan check | man -l -
  chaos man --out ~/.local/share/man/man1")]
pub(super) struct ManArgs {
    /// Command to print the page for, such as `plan check` [default: chaos]
    #[arg(value_name = "COMMAND", conflicts_with = "out")]
    command: Vec<String>,
    /// Write all man pages to this directory, replacing existing pages
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
}

/// Prints a page, or writes all of them.
pub(super) fn run(args: &ManArgs, program: Command, out: &mut dyn Write) -> anyhow::Result<Exit> {
    // Pages for the `help` subcommand would add nothing.
    let mut program = program.disable_help_subcommand(true);
    // Gives every command its full name, such as `chaos-plan-check`.
    program.build();
    if let Some(folder) = &args.out {
        std::fs::create_dir_all(folder)
            .with_context(|| format!("cannot create directory {}", folder.display()))?;
        let count = write_all(&program, folder)?;
        writeln!(out, "wrote {count} pages to {}", folder.display())?;
        return Ok(Exit::Success);
    }
    let mut command = &program;
    for name in &args.command {
        let Some(subcommand) = command.find_subcommand(name) else {
            let known: Vec<&str> = command.get_subcommands().map(Command::get_name).collect();
            let known = if known.is_empty() {
                "it has no subcommands".to_owned()
            } else {
                format!("expected one of {}", known.join(", "))
            };
            return Err(UsageError(format!(
                "`{}` has no command `{name}`: {known}",
                full_name(command)
            ))
            .into());
        };
        command = subcommand;
    }
    out.write_all(&page(command)?)?;
    Ok(Exit::Success)
}

/// The command as the user types it.
fn full_name(command: &Command) -> &str {
    command.get_bin_name().unwrap_or(command.get_name())
}

/// Writes the pages of a command and its subcommands. Returns their number.
fn write_all(command: &Command, folder: &Path) -> anyhow::Result<usize> {
    let file = folder.join(Man::new(command.clone()).get_filename());
    std::fs::write(&file, page(command)?)
        .with_context(|| format!("cannot write {}", file.display()))?;
    command.get_subcommands().try_fold(1, |count, subcommand| {
        Ok(count + write_all(subcommand, folder)?)
    })
}

fn page(command: &Command) -> std::io::Result<Vec<u8>> {
    let mut page = Vec::new();
    // Without `source`, the footer would show only the command name.
    Man::new(command.clone())
        .source(concat!("chaos ", env!("CARGO_PKG_VERSION")))
        .manual("chaos")
        .render(&mut page)?;
    Ok(page)
}
