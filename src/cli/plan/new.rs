//! `chaos plan new`: creates a plan from a template or another plan.

use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use clap::Args;

use crate::cli::Exit;
use crate::cli::exit::UsageError;
use chaos_plan::{built_in, template};

/// The schema file that editors look for next to a plan.
const SCHEMA_FILE: &str = "plan.schema.json";

#[derive(Args, Debug)]
#[command(after_help = "\
Templates:
  kill     kill and restart a broker
  pause    pause a broker without closing its connections
  roll     restart each broker in turn
  growth   add partitions to a topic

Examples:
  chaos plan new
  chaos plan new my-kill
  chaos plan new upgrade --template roll --out plans/upgrade.toml
  chaos plan new churn-2 --template churn")]
pub(super) struct NewArgs {
    /// Name of the new plan [default: the name of the source plan]
    #[arg(value_name = "NAME")]
    name: Option<String>,
    /// Template, built-in plan or plan file to copy
    #[arg(long = "template", value_name = "PLAN", default_value = "kill")]
    from: String,
    /// The file to write; `-` is standard output [default: NAME.toml]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

/// Writes the plan and prints the next steps.
///
/// # Errors
/// The name is invalid, the source does not exist, or the file already exists or cannot be written.
pub(super) fn run(args: &NewArgs, out: &mut dyn Write) -> anyhow::Result<Exit> {
    let (old_name, text) = source(&args.from)?;
    let name = args.name.as_deref().unwrap_or(&old_name);
    template::check_name(name).map_err(UsageError)?;
    let file = args
        .out
        .clone()
        .unwrap_or_else(|| PathBuf::from(format!("{name}.toml")));
    if file == Path::new("-") {
        write!(out, "{}", template::renamed(&text, name, false))?;
        return Ok(Exit::Success);
    }
    let is_beside_schema = file
        .parent()
        .is_some_and(|folder| folder.join(SCHEMA_FILE).is_file());
    write_new(&file, &template::renamed(&text, name, is_beside_schema))?;
    let file = file.display();
    writeln!(
        out,
        "Created {file}. Next steps:\n  chaos plan check {file}\n  chaos run --dry-run {file}\n  \
         chaos run {file}"
    )?;
    Ok(Exit::Success)
}

/// Name and text of the source: a template, a built-in plan or a valid plan file.
fn source(from: &str) -> anyhow::Result<(String, String)> {
    if let Some(template) = template::find(from) {
        return Ok((template.name.to_owned(), template.text.to_owned()));
    }
    if !Path::new(from).exists() && built_in::text(from).is_none() {
        let hint = match template::nearest_to(from).or_else(|| built_in::nearest_to(from)) {
            Some(near) => format!("did you mean `{near}`?"),
            None => format!(
                "the templates are {}",
                template::ALL.map(|template| template.name).join(", ")
            ),
        };
        return Err(
            UsageError(format!("`{from}` is neither a template nor a file; {hint}")).into(),
        );
    }
    let plan = chaos_plan::read_file(Path::new(from))?.plan;
    // The new plan refers to the same files, and must not embed a stale copy of them.
    Ok((plan.name, chaos_plan::own_text_of(Path::new(from))?))
}

/// Writes a file that must not exist yet.
fn write_new(file: &Path, text: &str) -> anyhow::Result<()> {
    let created = std::fs::OpenOptions::new()
        .write(true)
        .create_new(true)
        .open(file);
    let written = created.and_then(|mut file| file.write_all(text.as_bytes()));
    let shown = file.display();
    match written.as_ref().map_err(io::Error::kind) {
        Err(ErrorKind::AlreadyExists) => Err(UsageError(format!(
            "{shown} already exists; choose another name, or another file with --out"
        ))
        .into()),
        Err(ErrorKind::NotFound) => {
            let folder = file.parent().unwrap_or(Path::new("")).display();
            Err(UsageError(format!(
                "cannot write {shown}: directory {folder} does not exist"
            ))
            .into())
        }
        _ => written.with_context(|| format!("cannot write {shown}")),
    }
}
