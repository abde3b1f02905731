//! Plans: the TOML files that define a run's cluster, load and steps.
//!
//! ```text
//! text -> syntax (tree with places) -> raw (by the grammar) -> check (finds all problems) -> Scenario (nothing left to guess)
//!   \-> vary: the same text with other values, for comparisons
//! ```
//!
//! `steps` parses the arguments of steps.
//!
//! It uses `config`, `model`, `steps` and the crates that those use, but starts nothing.

pub mod bench;
pub mod built_in;
pub mod canary;
pub(crate) mod check;
pub mod command;
pub mod config_files;
pub mod existing;
pub mod forecast;
pub mod foreign_config;
mod guesses;
pub mod omb;
pub mod reference;
pub mod scaling;
mod scenario;
pub mod schema;
mod sections;
pub mod show;
pub mod show_effects;
pub mod show_groups;
mod show_load;
pub mod suite;
mod suite_steps;
mod syntax;
pub mod template;
pub(crate) mod timeline;
pub mod vary;

use std::io;
use std::path::{Path, PathBuf};

use sha2::{Digest, Sha256};

use chaos_common::digits::hex;
use chaos_common::files;
use chaos_common::ids::HostPort;
use chaos_common::ordering::Order;
use chaos_config::grammar::problem::Collector;
use chaos_config::grammar::raw::Fields;
use chaos_config::grammar::words;
use chaos_model::{PlanSource, secret};
use chaos_steps::plan_state::release;

pub use chaos_config::grammar::diagnostic::Problems;
pub use chaos_config::grammar::problem::Severity;
pub use chaos_config::properties::producer_config;
pub use chaos_model::units;
pub use scenario::Scenario;

/// The maximum size of a plan. A larger file is assumed to be the wrong file.
const PLAN_BYTES_MAX: u64 = 1 << 20;

/// A plan that can run, with the problems that do not prevent it.
#[derive(Clone, Debug)]
pub struct Parsed {
    pub plan: Scenario,
    pub warnings: Problems,
}

/// Why a plan could not be loaded.
#[derive(Debug, thiserror::Error)]
pub enum PlanError {
    /// The file could not be read.
    #[error("cannot read the plan {path}: {source}", path = path.display())]
    Unreadable {
        /// The plan's path.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The plan has errors. The list also includes its warnings.
    #[error(transparent)]
    Invalid(#[from] Problems),
}

impl PlanError {
    /// Formats the error for a terminal, with the location of each problem and no trailing newline.
    #[must_use]
    pub fn render(&self, colour: bool) -> String {
        match self {
            Self::Unreadable { .. } => format!("error: {self}"),
            Self::Invalid(problems) => problems.render(colour),
        }
    }
}

/// Reads and checks a plan file. Before its text is hashed, secrets in comments are masked and each
/// `config-file` is copied in.
pub fn read_file(path: &Path) -> Result<Parsed, PlanError> {
    Ok(read(&path.display().to_string(), &text_of(path)?)?)
}

/// The complete text of a plan: its file, followed by the files that it names.
pub fn text_of(path: &Path) -> Result<String, PlanError> {
    Ok(config_files::embed(path, &own_text_of(path)?)?)
}

/// The text of a plan file, without the secrets in its comments; or, if there is no such file, of
/// the built-in plan of that name.
pub fn own_text_of(path: &Path) -> Result<String, PlanError> {
    if let Some(text) = path.to_str().and_then(built_in::text)
        && !path.is_file()
    {
        return Ok(text.to_owned());
    }
    let unreadable = |source| PlanError::Unreadable {
        path: path.to_owned(),
        source,
    };
    let with_hint = |error: io::Error| match path
        .file_stem()
        .and_then(|stem| built_in::nearest_to(stem.to_str()?))
    {
        Some(name) => io::Error::new(
            error.kind(),
            format!("{error}; did you mean the built-in plan `{name}`?"),
        ),
        None => error,
    };
    std::fs::metadata(path)
        .map_err(with_hint)
        .map_err(unreadable)?;
    let bytes = read_bytes(path).map_err(unreadable)?;
    // A comparison resumes by the hash of this text, so it keeps its byte order mark.
    let text = String::from_utf8(bytes)
        .map_err(|_| unreadable(io::Error::other("it is not valid UTF-8; save it as UTF-8")))?;
    Ok(with_variables(path, secret::mask_comments(&text)))
}

/// Gives a suite's stored plan the values of `env` in its file of `--apps`. A run rejects any that
/// stay masked, so that file need not exist for the plan to be checked or shown.
fn with_variables(path: &Path, text: String) -> String {
    let source = text
        .lines()
        .find_map(|line| line.strip_prefix(command::ENV_MARK))
        .map(|name| path.parent().unwrap_or(Path::new("")).join(name))
        .filter(|source| source.is_file())
        .and_then(|source| read_text(&source).ok());
    match source {
        Some(source) => secret::restore_env(&text, &source),
        None => text,
    }
}

/// A file that becomes part of a plan, without its byte order mark.
pub fn read_text(path: &Path) -> io::Result<String> {
    files::decode(&read_bytes(path)?)
}

fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    let file = std::fs::File::open(path)?;
    let bytes = file.metadata()?.len();
    if bytes > PLAN_BYTES_MAX {
        return Err(io::Error::other(format!(
            "the file has {bytes} bytes; the limit is {PLAN_BYTES_MAX}"
        )));
    }
    files::read_up_to(file, PLAN_BYTES_MAX)
}

/// Checks the text of a plan. `path` names it in problems; the error has all of them, in the order
/// of the text.
pub fn read(path: &str, text: &str) -> Result<Parsed, Problems> {
    let mut syntax = syntax::parse(text);
    let invalid = |list| Err(Problems::new(path, text, list));
    if !syntax.is_reliable {
        return invalid(syntax.problems);
    }
    existing::prefix_topics(syntax.tree.get_mut());
    let problems = Collector::default();
    let start = 0..text.find('\n').unwrap_or(text.len());
    let tree = syntax.tree.get_ref();
    let root = Fields::with_corrections(&sections::PLAN, tree, start, &problems, guesses::correct);
    let source = PlanSource {
        path: path.to_owned(),
        text: text.to_owned(),
        sha256: sha256(text),
    };
    let plan = check::check(&root, source);
    let mut found = problems.into_sorted();
    if !syntax.problems.is_empty() {
        found.retain(|problem| !syntax::is_consequence(problem, &syntax.problems, text));
        found.extend(syntax.problems);
        found.order_by_key(|problem| problem.span.start);
    }
    if found
        .iter()
        .any(|problem| problem.severity == Severity::Error)
    {
        return invalid(found);
    }
    Ok(Parsed {
        plan,
        warnings: Problems::new(path, text, found),
    })
}

fn sha256(text: &str) -> String {
    hex(&Sha256::digest(text.as_bytes()))
}

/// Checks that `chaos` can run this version of Kafka.
///
/// # Errors
/// The reason that the version is rejected, with a hint.
pub fn check_kafka_version(text: &str) -> Result<(), String> {
    release::kafka_version(text).map_err(|(wrong, hint)| format!("{wrong}; {hint}"))
}

/// Parses a listener address: `host:port`, with brackets around an IPv6 address.
///
/// # Errors
/// A description of the expected format.
pub fn check_host_port(text: &str) -> Result<HostPort, String> {
    words::host_port(text)
        .ok_or_else(|| "write HOST:PORT, such as 127.0.0.1:9092 or [::1]:9092".to_owned())
}
