//! `chaos plan list`: lists the built-in plans or those in a directory, with their durations and
//! descriptions.

use std::ffi::OsStr;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use console::{Alignment, measure_text_width, pad_str};
use serde_json::{Value, json};

use crate::cli::Exit;
use crate::ui::colour::{Painter, Tone};
use chaos_model::units;
use chaos_plan::{Parsed, built_in};
use chaos_report::text::format::wrapped;

/// Maximum line width, and the default if there is no terminal.
const WIDTH_MAX: usize = 140;
/// Minimum width of the description column. With less space, the description goes below the name.
const ABOUT_MIN: usize = 40;
/// Indentation of a description below the name.
const INDENT: usize = 4;

#[derive(Debug)]
struct PlanRow {
    file: PathBuf,
    /// `None` if the plan is invalid.
    info: Option<PlanInfo>,
}

#[derive(Debug)]
struct PlanInfo {
    name: String,
    about: String,
    /// Estimated duration of the load.
    length: Duration,
}

impl PlanInfo {
    fn of(Parsed { plan, .. }: Parsed) -> Self {
        let length = plan.timeline().end_at.expected;
        Self {
            name: plan.name,
            about: plan.about,
            length,
        }
    }
}

/// Prints the plans in `dir`, or without it the built-in ones.
pub(super) fn run(
    dir: Option<&Path>,
    json: bool,
    out: &mut dyn Write,
    colour: bool,
) -> anyhow::Result<Exit> {
    let rows = match dir {
        Some(dir) => rows(dir)?,
        None => built_in::all()
            .map(|(name, text)| PlanRow {
                file: name.into(),
                info: chaos_plan::read(name, text).ok().map(PlanInfo::of),
            })
            .collect(),
    };
    if json {
        writeln!(out, "{:#}", Value::from_iter(rows.iter().map(value)))?;
    } else if let Some(dir) = dir
        && rows.is_empty()
    {
        writeln!(
            out,
            "no plans in {}; create one with `chaos plan new NAME`, or add --built-in",
            dir.display()
        )?;
    } else {
        write!(out, "{}", text(&rows, width(), Painter { enabled: colour }))?;
    }
    Ok(Exit::Success)
}

fn rows(dir: &Path) -> anyhow::Result<Vec<PlanRow>> {
    let entries = std::fs::read_dir(dir)
        .with_context(|| format!("cannot list the plans in {}", dir.display()))?;
    let mut files: Vec<PathBuf> = entries
        .filter_map(|entry| Some(entry.ok()?.path()))
        .collect();
    files.retain(|file| file.extension() == Some(OsStr::new("toml")));
    files.sort();
    Ok(files
        .into_iter()
        .map(|file| PlanRow {
            info: chaos_plan::read_file(&file).ok().map(PlanInfo::of),
            file,
        })
        .collect())
}

/// The terminal width, up to `WIDTH_MAX`.
fn width() -> usize {
    console::Term::stdout()
        .size_checked()
        .map_or(WIDTH_MAX, |(_, columns)| {
            usize::from(columns).min(WIDTH_MAX)
        })
}

/// Formats file, duration and description, wrapped to `width`.
fn text(rows: &[PlanRow], width: usize, painter: Painter) -> String {
    let cells: Vec<[String; 3]> = rows.iter().map(PlanRow::cells).collect();
    let widest = |column: usize| {
        cells
            .iter()
            .map(|row| measure_text_width(&row[column]))
            .max()
            .unwrap_or_default()
    };
    let files = widest(0);
    let lengths = widest(1);
    let column = files + lengths + 4;
    let is_beside = width >= column + ABOUT_MIN;
    let (indent, text_width) = if is_beside {
        (column, width - column)
    } else {
        (INDENT, width.saturating_sub(INDENT).max(ABOUT_MIN))
    };
    let mut text = String::new();
    for (row, [file, length, about]) in rows.iter().zip(&cells) {
        let tone = if row.info.is_some() {
            Tone::Step
        } else {
            Tone::Bad
        };
        let padded = format!(
            "{}  {length:>lengths$}",
            pad_str(file, files, Alignment::Left, None)
        );
        let head = painter.paint(tone, padded.trim_end());
        let lines = wrapped(about, text_width);
        let mut lines = lines.iter();
        text.push_str(&head);
        if is_beside {
            let gap = column - measure_text_width(padded.trim_end());
            text.extend(lines.next().map(|first| format!("{:gap$}{first}", "")));
        }
        text.push('\n');
        text.extend(lines.map(|line| format!("{:indent$}{line}\n", "")));
    }
    text
}

impl PlanRow {
    fn cells(&self) -> [String; 3] {
        let file = self.file.display().to_string();
        match &self.info {
            Some(info) => [
                file,
                format!(
                    "~{}",
                    units::show_duration(Duration::from_secs(info.length.as_secs()))
                ),
                info.about.clone(),
            ],
            None => {
                let note = format!("invalid plan: run `chaos plan check {file}`");
                [file, String::new(), note]
            }
        }
    }
}

/// A row as JSON. The details of an invalid plan are null.
fn value(row: &PlanRow) -> Value {
    let info = row.info.as_ref();
    json!({
        "file": row.file.display().to_string(),
        "ok": info.is_some(),
        "name": info.map(|info| &info.name),
        "about": info.map(|info| &info.about),
        "expected_ms": info.map(|info| chaos_common::clock::millis(info.length)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows() -> [PlanRow; 2] {
        let about = "Who fails, and for how long does every partition stall? "
            .repeat(3)
            .trim_end()
            .to_owned();
        let info = PlanInfo {
            name: "roll".into(),
            about,
            length: Duration::from_millis(64_500),
        };
        [
            PlanRow {
                file: "plans/roll.toml".into(),
                info: Some(info),
            },
            PlanRow {
                file: "plans/broken-plan.toml".into(),
                info: None,
            },
        ]
    }

    #[test]
    fn the_description_has_its_own_column() {
        let text = text(&rows(), 100, Painter { enabled: false });
        let expected = "\
plans/roll.toml         ~1m4s  Who fails, and for how long does every partition stall? Who fails,
                               and for how long does every partition stall? Who fails, and for how
                               long does every partition stall?
plans/broken-plan.toml         invalid plan: run `chaos plan check plans/broken-plan.toml`
";
        assert_eq!(text, expected);
    }

    #[test]
    fn on_a_narrow_terminal_the_description_goes_below() {
        let text = text(&rows(), 60, Painter { enabled: false });
        assert!(
            text.starts_with("plans/roll.toml         ~1m4s\n    Who fails, and"),
            "{text}"
        );
        assert!(
            text.lines().all(|line| line.chars().count() <= 60),
            "{text}"
        );
    }

    #[test]
    fn an_invalid_plan_has_null_details_in_json() {
        let value = Value::from_iter(rows().iter().map(value));
        assert_eq!(
            (&value[0]["ok"], &value[0]["expected_ms"]),
            (&json!(true), &json!(64_500))
        );
        assert_eq!(
            (&value[1]["ok"], &value[1]["about"]),
            (&json!(false), &Value::Null)
        );
    }
}
