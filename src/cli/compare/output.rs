//! Prints a comparison and writes its report files.

use std::io::Write;
use std::path::{Path, PathBuf};

use crate::cli::Exit;
use crate::run::compare::{Manifest, RUNS, load_tests, schedules};
use chaos_analysis::compare::results::ComparisonFindings;
use chaos_analysis::compare::runs::{RunMetric, VariantRuns};
use chaos_analysis::compare::{Options, compare, refresh};
use chaos_report::compare::html::{COMPARE, ComparedPlan, Content, page};
use chaos_report::compare::{csv, json, summary};
use chaos_report::replay::Replay;

/// Output options of a comparison.
#[derive(Clone, Copy, Debug)]
pub(super) struct OutputOptions<'a> {
    /// The format of standard output.
    pub(super) format: Format,
    /// Whether to print the full tables.
    pub(super) details: bool,
    /// The directories of the runs.
    pub(super) runs: &'a [PathBuf],
    pub(super) colours: bool,
    /// `None` when comparing run directories that have no manifest.
    pub(super) manifest: Option<&'a Manifest>,
    pub(super) files: Destination<'a>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    Text,
    Markdown,
    Json,
}

/// Where the report files are written.
#[derive(Clone, Copy, Debug)]
pub(super) enum Destination<'a> {
    None,
    /// Into a separate directory.
    Separate(&'a Path),
    /// Next to the runs of a comparison that has just finished.
    WithRuns(&'a Path),
    /// Next to the runs, replacing earlier files. A write failure is only a warning, because the
    /// user asked for the table.
    Rewrite(&'a Path),
}

/// Compares the variants, writes the files and prints the table.
pub(super) fn print_report(
    variants: &[VariantRuns],
    options: OutputOptions<'_>,
    out: &mut dyn Write,
    warnings: &mut dyn Write,
) -> anyhow::Result<Exit> {
    let mut findings = compare(variants, Options::default());
    refresh::annotate(&mut findings, variants, &schedules(options.runs));
    findings.warnings.extend(errors(variants, options.runs)?);
    let written = match options.files {
        Destination::None => None,
        Destination::Separate(folder) | Destination::WithRuns(folder) => {
            write_files(folder, variants, &findings, options)?;
            Some(folder)
        }
        Destination::Rewrite(folder) => match write_files(folder, variants, &findings, options) {
            Ok(()) => Some(folder),
            Err(error) => {
                writeln!(
                    warnings,
                    "warning: the report files were not updated: {error}"
                )?;
                None
            }
        },
    };
    let report = match options.format {
        Format::Json => json::compare_json(&findings)?,
        Format::Markdown => summary::markdown(&findings, options.details),
        Format::Text if options.details => summary::details(&findings, options.colours),
        Format::Text => summary::screen(&findings, options.colours),
    };
    write!(out, "{report}")?;
    if let Some(folder) = written
        && options.format == Format::Text
    {
        writeln!(out, "Report: {}", folder.join(COMPARE).display())?;
    }
    // A comparison of values looks for one that passes. Runs that are given in order check a
    // change, which the runs from before it cannot excuse.
    let verdict = match options.manifest {
        Some(_) => findings.best_verdict(),
        None => findings.verdict_after_baseline(),
    };
    Ok(Exit::from(verdict))
}

/// For each variant with failed or indeterminate records, the errors of its first such run.
fn errors(variants: &[VariantRuns], folders: &[PathBuf]) -> anyhow::Result<Vec<String>> {
    let counts_failures = |metric: &RunMetric| {
        ["records.failed", "records.indeterminate"].contains(&metric.name.metric.as_str())
            && metric.value > Some(0.0)
    };
    let mut all = Vec::new();
    for variant in variants.iter().filter(|variant| !variant.is_control) {
        let Some(run) = variant
            .runs
            .iter()
            .find(|run| run.metrics.iter().any(counts_failures))
        else {
            continue;
        };
        for folder in folders.iter().filter(|folder| folder.ends_with(&run.name)) {
            let replay = Replay::read(folder)?;
            // Runs in different directories can have one name.
            let errors = replay
                .run()
                .filter(|started| started.steady_at == run.started_at)
                .and_then(|_| replay.findings().errors());
            all.extend(errors.map(|errors| format!("in a run of {}, {errors}", variant.name)));
        }
    }
    Ok(all)
}

fn write_files(
    folder: &Path,
    variants: &[VariantRuns],
    findings: &ComparisonFindings,
    options: OutputOptions<'_>,
) -> anyhow::Result<()> {
    let plan = options.manifest.map(|manifest| ComparedPlan {
        name: &manifest.plan,
        path: &manifest.plan_path,
        seed: manifest.seed,
    });
    let runs = matches!(
        options.files,
        Destination::WithRuns(_) | Destination::Rewrite(_)
    )
    .then_some(RUNS);
    let files = [
        ("compare.csv", csv::compare_csv(findings)?),
        ("differences.csv", csv::differences_csv(findings)?),
        ("runs.csv", csv::runs_csv(variants)?),
        ("compare.json", json::compare_json(findings)?),
        (
            COMPARE,
            page(
                Content {
                    findings,
                    plan,
                    runs,
                },
                &load_tests(variants, options.runs),
            )?,
        ),
    ];
    for (name, content) in files {
        let path = folder.join(name);
        std::fs::write(&path, content)
            .map_err(|error| anyhow::anyhow!("cannot write {}: {error}", path.display()))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn printed(files: Destination<'_>, json: bool) -> (anyhow::Result<Exit>, String, String) {
        let mut out = Vec::new();
        let mut warnings = Vec::new();
        let format = if json { Format::Json } else { Format::Text };
        let exit = print_report(
            &[],
            OutputOptions {
                format,
                details: false,
                runs: &[],
                colours: false,
                manifest: None,
                files,
            },
            &mut out,
            &mut warnings,
        );
        (
            exit,
            String::from_utf8(out).unwrap(),
            String::from_utf8(warnings).unwrap(),
        )
    }

    #[test]
    fn all_files_are_written_and_the_page_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let (exit, out, warnings) = printed(Destination::Separate(folder.path()), false);
        assert!(
            matches!(exit.unwrap(), Exit::Unknown) && warnings.is_empty(),
            "{warnings}"
        );
        assert!(
            out.ends_with(&format!(
                "Report: {}\n",
                folder.path().join(COMPARE).display()
            )),
            "{out}"
        );
        for file in [
            "compare.csv",
            "differences.csv",
            "runs.csv",
            "compare.json",
            COMPARE,
        ] {
            assert!(folder.path().join(file).is_file(), "no {file}");
        }
        let (_, out, _) = printed(Destination::None, false);
        assert!(!out.contains("Report"), "{out}");
        let (_, out, _) = printed(Destination::WithRuns(folder.path()), true);
        assert_eq!(
            out,
            std::fs::read_to_string(folder.path().join("compare.json")).unwrap()
        );
    }

    #[test]
    fn a_failed_rewrite_is_a_warning_and_a_failed_requested_write_an_error() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir(folder.path().join(COMPARE)).unwrap();
        let (exit, out, warnings) = printed(Destination::Rewrite(folder.path()), false);
        assert!(exit.is_ok() && !out.contains("Report"), "{out}");
        assert!(
            warnings.starts_with("warning: the report files were not updated: cannot write "),
            "{warnings}"
        );
        assert!(
            printed(Destination::Separate(folder.path()), false)
                .0
                .is_err()
        );
    }
}
