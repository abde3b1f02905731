//! `chaos completions`: generates a shell completion script from the clap definitions.

use std::io::Write;

use clap::{Args, Command};
use clap_complete::Shell;

use super::Exit;

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  source <(chaos completions bash)                                              (current shell \
                        only)
  chaos completions bash > ~/.local/share/bash-completion/completions/chaos     (requires \
                        bash-completion)
  chaos completions zsh > ~/.zfunc/_chaos                                       (with \
                        `fpath+=~/.zfunc` before `compinit` in ~/.zshrc)
  chaos completions fish > ~/.config/fish/completions/chaos.fish
  chaos completions elvish >> ~/.config/elvish/rc.elv
  chaos completions powershell >> $PROFILE")]
pub(super) struct CompletionsArgs {
    /// Shell to generate completions for
    #[arg(value_enum)]
    shell: Shell,
}

/// Prints the script.
pub(super) fn run(
    args: &CompletionsArgs,
    mut program: Command,
    out: &mut dyn Write,
) -> anyhow::Result<Exit> {
    // Generate into memory, because the generator panics on a write error.
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut program, "chaos", &mut script);
    out.write_all(&script)?;
    Ok(Exit::Success)
}
