//! Prints a comparison and writes its report files.

use std::io::Write;
use std::path::{Path, PathBuf};

use crate::analyze::compare::findings::ComparisonFindings;
use crate::analyze::compare::model::CellRuns;
use crate::analyze::compare::{Options, alerts, compare, refresh};
use crate::cli::Exit;
use crate::report::compare::html::{COMPARE, ComparedPlan, Content, page_with_alerts};
use crate::report::compare::{csv, json, markdown, screen, text};
use crate::run::compare::{Manifest, RUNS, schedules};

/// Output options of a comparison.
#[derive(Clone, Copy, Debug)]
pub(super) struct Shown<'a> {
    /// The format of standard output.
    pub(super) format: Format,
    /// Whether to print the full tables.
    pub(super) details: bool,
    /// The directories of the runs.
    pub(super) runs: &'a [PathBuf],
    pub(super) colours: bool,
    /// `None` when comparing run directories that have no manifest.
    pub(super) manifest: Option<&'a Manifest>,
    pub(super) files: Files<'a>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    Text,
    Markdown,
    Json,
}

/// Where the report files are written.
#[derive(Clone, Copy, Debug)]
pub(super) enum Files<'a> {
    None,
    /// Into a separate directory.
    Apart(&'a Path),
    /// Next to the runs of a comparison that has just finished.
    Beside(&'a Path),
    /// Next to the runs, replacing earlier files. A write failure is only a warning, because the user asked for the table.
    Again(&'a Path),
}

/// Compares the variants, writes the files and prints the table. Returns `Exit::Unknown` if no run is usable.
///
/// # Errors
/// A file or `out` cannot be written.
pub(super) fn tell(cells: &[CellRuns], shown: Shown<'_>, out: &mut dyn Write, warnings: &mut dyn Write) -> anyhow::Result<Exit> {
    let mut findings = compare(cells, Options::default());
    refresh::annotate(&mut findings, cells, &schedules(shown.runs));
    let written = match shown.files {
        Files::None => None,
        Files::Apart(folder) | Files::Beside(folder) => {
            write_files(folder, cells, &findings, shown)?;
            Some(folder)
        }
        Files::Again(folder) => match write_files(folder, cells, &findings, shown) {
            Ok(()) => Some(folder),
            Err(error) => {
                writeln!(warnings, "warning: the report files were not updated: {error}")?;
                None
            }
        },
    };
    let report = match shown.format {
        Format::Json => json::compare_json(&findings)?,
        Format::Markdown => markdown::render(&findings, &alerts(cells), shown.details),
        Format::Text if shown.details => text::with_alerts(&findings, &alerts(cells), shown.colours),
        Format::Text => screen::render(&findings, &alerts(cells), shown.colours),
    };
    write!(out, "{report}")?;
    if let Some(folder) = written.filter(|_| shown.format == Format::Text) {
        writeln!(out, "Report: {}", folder.join(COMPARE).display())?;
    }
    Ok(if findings.has_usable_runs() { Exit::Success } else { Exit::Unknown })
}

fn write_files(folder: &Path, cells: &[CellRuns], findings: &ComparisonFindings, shown: Shown<'_>) -> anyhow::Result<()> {
    let plan = shown.manifest.map(|manifest| ComparedPlan { name: &manifest.plan, path: &manifest.plan_path, seed: manifest.seed });
    let runs = matches!(shown.files, Files::Beside(_) | Files::Again(_)).then_some(RUNS);
    let files = [
        ("compare.csv", csv::compare_csv(findings)?),
        ("differences.csv", csv::differences_csv(findings)?),
        ("runs.csv", csv::runs_csv(cells)?),
        ("compare.json", json::compare_json(findings)?),
        (COMPARE, page_with_alerts(Content { findings, plan, runs }, &alerts(cells))?),
    ];
    for (name, content) in files {
        let path = folder.join(name);
        std::fs::write(&path, content).map_err(|error| anyhow::anyhow!("cannot write {}: {error}", path.display()))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(files: Files<'_>, json: bool) -> (anyhow::Result<Exit>, String, String) {
        let (mut out, mut warnings) = (Vec::new(), Vec::new());
        let format = if json { Format::Json } else { Format::Text };
        let exit = tell(&[], Shown { format, details: false, runs: &[], colours: false, manifest: None, files }, &mut out, &mut warnings);
        (exit, String::from_utf8(out).unwrap(), String::from_utf8(warnings).unwrap())
    }

    #[test]
    fn all_files_are_written_and_the_page_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let (exit, out, warnings) = told(Files::Apart(folder.path()), false);
        assert!(matches!(exit.unwrap(), Exit::Unknown) && warnings.is_empty(), "{warnings}");
        assert!(out.ends_with(&format!("Report: {}\n", folder.path().join(COMPARE).display())), "{out}");
        for file in ["compare.csv", "differences.csv", "runs.csv", "compare.json", COMPARE] {
            assert!(folder.path().join(file).is_file(), "no {file}");
        }
        let (_, out, _) = told(Files::None, false);
        assert!(!out.contains("Report"), "{out}");
        let (_, out, _) = told(Files::Beside(folder.path()), true);
        assert_eq!(out, std::fs::read_to_string(folder.path().join("compare.json")).unwrap());
    }

    #[test]
    fn files_that_cannot_be_made_anew_are_a_warning_and_those_that_were_asked_for_an_error() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir(folder.path().join(COMPARE)).unwrap();
        let (exit, out, warnings) = told(Files::Again(folder.path()), false);
        assert!(exit.is_ok() && !out.contains("Report"), "{out}");
        assert!(warnings.starts_with("warning: the report files were not updated: cannot write "), "{warnings}");
        assert!(told(Files::Apart(folder.path()), false).0.is_err());
    }
}
