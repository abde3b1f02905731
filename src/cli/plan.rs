//! `chaos plan check|show|schema|reference|list|new`: inspects and creates plans without running
//! them.

mod list;
mod new;

use std::io::Write;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};

use super::{Exit, Output};
use chaos_config::grammar::problem::Severity;
use chaos_plan::{Problems, reference, schema, show};

/// Arguments of `chaos plan`.
#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  chaos plan list
  chaos plan new my-kill --template kill
  chaos plan check plans/*.toml
  chaos plan show broker-kill
  chaos plan schema > plans/plan.schema.json")]
pub struct PlanArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Validate plans and print each problem with its location and a hint
    Check {
        /// Plan files (TOML)
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
    },
    /// Show a plan's cluster, load and timeline
    Show {
        /// Plan file (TOML), or the name of a built-in plan
        #[arg(value_name = "FILE")]
        file: PathBuf,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Print the JSON Schema for plan files
    Schema,
    /// Print the reference of plan keys, metrics and producer properties as Markdown
    Reference,
    /// List plans with their durations and descriptions
    List {
        /// Directory that contains the plans [default: ./plans if it exists, otherwise the built-in
        /// plans]
        #[arg(long, value_name = "DIR")]
        dir: Option<PathBuf>,
        /// List the built-in plans, whose names work in place of a plan file
        #[arg(long, conflicts_with = "dir")]
        built_in: bool,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Create a plan from a commented template, without overwriting an existing file
    New(new::NewArgs),
}

/// Runs the command.
///
/// # Errors
/// If `out` cannot be written or a directory cannot be read.
pub fn run(args: PlanArgs, out: &mut dyn Write, colour: bool) -> anyhow::Result<Exit> {
    match args.command {
        Command::Check { files } => check(&files, out, colour),
        Command::Show { file, json } => show_plan(&file, json, out, colour),
        Command::Schema => {
            write!(out, "{}", schema::text())?;
            Ok(Exit::Success)
        }
        Command::Reference => {
            write!(out, "{}", reference::text())?;
            Ok(Exit::Success)
        }
        Command::List {
            dir,
            built_in,
            json,
        } => {
            let dir = dir.or_else(|| {
                Some(PathBuf::from("plans")).filter(|plans| !built_in && plans.is_dir())
            });
            list::run(dir.as_deref(), json, out, colour)
        }
        Command::New(arguments) => new::run(&arguments, out),
    }
}

fn check(files: &[PathBuf], out: &mut dyn Write, colour: bool) -> anyhow::Result<Exit> {
    let mut exit = Exit::Success;
    for file in files {
        let path = file.display();
        match chaos_plan::read_file(file) {
            Ok(checked) => {
                if let Err(error) = crate::run::samples(&checked.plan) {
                    exit = Exit::Usage;
                    writeln!(out, "error: {error}\n\n{path}: 1 error")?;
                    continue;
                }
                if !checked.warnings.is_empty() {
                    writeln!(out, "{}\n", checked.warnings.render(colour))?;
                }
                writeln!(
                    out,
                    "{path}: ok{}",
                    counted(", ", checked.warnings.count(Severity::Warning), "warning")
                )?;
            }
            Err(error) => {
                exit = Exit::Usage;
                writeln!(out, "{}", error.render(colour))?;
                if let chaos_plan::PlanError::Invalid(problems) = error {
                    let errors = problems.count(Severity::Error);
                    let warnings = problems.count(Severity::Warning);
                    writeln!(
                        out,
                        "\n{path}: {}{}",
                        counted("", errors, "error"),
                        counted(", ", warnings, "warning")
                    )?;
                }
            }
        }
    }
    Ok(exit)
}

/// Prints a plan's notes on standard error. Unlike warnings, they are not part of the results.
pub(super) fn print_notes(problems: &Problems) {
    for note in problems.notes() {
        let _ = writeln!(Output::stderr(), "note: {note}");
    }
}

/// For example `, 2 warnings`. Empty if `count` is 0.
fn counted(before: &str, count: usize, noun: &str) -> String {
    if count == 0 {
        String::new()
    } else {
        format!("{before}{}", chaos_common::digits::counted(count, noun))
    }
}

fn show_plan(file: &Path, json: bool, out: &mut dyn Write, colour: bool) -> anyhow::Result<Exit> {
    match chaos_plan::read_file(file) {
        Ok(checked) if json => {
            let mut value = show::to_json(&checked.plan);
            value["warnings"] = checked.warnings.lines().into();
            print_notes(&checked.warnings);
            writeln!(out, "{value:#}")?;
        }
        Ok(checked) => {
            write!(out, "{}", show::to_text(&checked.plan))?;
            if !checked.warnings.is_empty() {
                writeln!(out, "\n{}", checked.warnings.render(colour))?;
            }
        }
        Err(error) => {
            writeln!(out, "{}", error.render(colour))?;
            return Ok(Exit::Usage);
        }
    }
    Ok(Exit::Success)
}
