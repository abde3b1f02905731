//! `chaos report DIR...`: regenerates a run's summary and HTML report from its events. Also works
//! for interrupted or killed runs, and for suites, hunts and benchmarks.

use std::fmt::Display;
use std::io::Write;
use std::path::{Path, PathBuf};

use super::results::ResultKind;
use super::view::ViewArgs;
use super::{Exit, UsageError, bench, hunt, junit, suite};
use crate::run::compare::RUNS;
use chaos_common::digits::joined;
use chaos_report::bench::PAGE;
use chaos_report::bench::stored::StoredBench;
use chaos_report::document::Document;
use chaos_report::html::REPORT;
use chaos_report::junit::document;
use chaos_report::replay::Replay;
use chaos_report::scorecard::Scorecard;
use chaos_report::summary::View;
use chaos_report::text::style::Style;

#[derive(Clone, Debug, clap::Args)]
#[command(after_help = "\
Examples:
  chaos report results/2026-11-29T21-48-16Z-rolling-restart
  chaos report --details --no-html results/2026-11-29T21-48-16Z-rolling-restart
  chaos report --json results/* | jq '.[].verdict'")]
pub(super) struct ReportArgs {
    /// Result directories of `chaos run`, `suite`, `hunt` or `bench`
    #[arg(required = true, value_name = "DIR")]
    dirs: Vec<PathBuf>,
    /// Print the result's JSON file (a list for several directories) and write no files
    #[arg(long)]
    json: bool,
    /// Also write the checks as JUnit XML to this file, one suite per run
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// Do not write the page and the other files
    #[arg(long)]
    no_html: bool,
    #[command(flatten)]
    view: ViewArgs,
}

/// Prints the summaries and writes the HTML reports, holding only one run in memory because long
/// runs are large. The exit code reflects the worst verdict, so a report that cannot be written is
/// only a warning.
///
/// # Errors
/// If a directory has no readable events, or the output cannot be written.
pub(super) fn run(
    args: &ReportArgs,
    out: &mut dyn Write,
    warnings: &mut dyn Write,
    colour: bool,
) -> anyhow::Result<Exit> {
    let mut exits = Vec::new();
    let mut suites = Vec::new();
    let mut files = Vec::new();
    for (at, dir) in args.dirs.iter().enumerate() {
        let gap = if at == 0 { "" } else { "\n\n" };
        let other = match ResultKind::of(dir) {
            ResultKind::Run => None,
            ResultKind::Suite => Some(suite(dir, args, warnings, colour)?),
            ResultKind::Hunt => Some(hunt(dir, args, warnings, colour)?),
            ResultKind::Benchmark => Some(benchmark(dir, args, warnings, colour)?),
        };
        if let Some((exit, text)) = other {
            exits.push(exit);
            if args.json {
                files.push(text);
            } else {
                write!(out, "{gap}{text}")?;
            }
            continue;
        }
        let run = Replay::read(dir)?;
        exits.push(Exit::from(run.findings().verdict));
        if let Some(stored) = run
            .stored_verdict()
            .filter(|stored| *stored != run.findings().verdict)
        {
            let stored = stored.word();
            let today = run.findings().verdict.word();
            writeln!(
                warnings,
                "note: the run.json in {} has the verdict {stored}; by this version's rules it is \
                 {today}",
                dir.display()
            )?;
        }
        if args.junit.is_some() {
            suites.push(run.suite().render());
        }
        if args.json {
            files.push(run.json()?);
        } else {
            write!(
                out,
                "{gap}{}",
                run.view(
                    args.view.view(),
                    !args.no_html
                        && is_page_written(&run.write_page(), REPORT, run.folder(), warnings),
                    colour
                )
            )?;
        }
    }
    if let Some(file) = args.junit.as_ref().filter(|_| !suites.is_empty()) {
        junit::write(file, &document(suites))?;
    }
    match &files[..] {
        [] => {}
        [file] => write!(out, "{file}")?,
        _ => writeln!(
            out,
            "[\n{}\n]",
            joined(files.iter().map(|file| file.trim_end()), ",\n")
        )?,
    }
    Ok(exits
        .into_iter()
        .max_by_key(|exit| exit.code())
        .unwrap_or(Exit::Success))
}

/// The exit code of a suite, and its scorecard or its JSON.
fn suite(
    dir: &Path,
    args: &ReportArgs,
    warnings: &mut dyn Write,
    colour: bool,
) -> anyhow::Result<(Exit, String)> {
    let scorecard = Scorecard::of(&suite::recorded_runs(dir)?);
    let exit = Exit::from(scorecard.verdict());
    write_own_junit(dir, args, || scorecard.junit())?;
    if args.json {
        return Ok((exit, scorecard.json()?));
    }
    let write = || suite::write_files(dir, &scorecard);
    let has_page = !args.no_html && is_page_written(&write(), suite::PAGE, dir, warnings);
    let page = has_page.then(|| dir.join(suite::PAGE));
    let text = shown(&scorecard.document(Some(dir)), dir, page, args, colour)?;
    Ok((exit, text))
}

/// The exit code that a hunt had, and its summary or its JSON.
fn hunt(
    dir: &Path,
    args: &ReportArgs,
    warnings: &mut dyn Write,
    colour: bool,
) -> anyhow::Result<(Exit, String)> {
    let (json, summary) = hunt::stored(dir)?;
    let exit = Exit::from(summary.verdict);
    let problems = hunt::problems(&summary, dir)?;
    write_own_junit(dir, args, || chaos_report::hunt::junit(&summary, &problems))?;
    if args.json {
        return Ok((exit, json));
    }
    let document = chaos_report::hunt::document(&summary, &problems, dir);
    let write = || hunt::replace(&dir.join(hunt::PAGE), &document.html());
    let has_page = !args.no_html && is_page_written(&write(), hunt::PAGE, dir, warnings);
    let page = has_page.then(|| dir.join(hunt::PAGE));
    Ok((exit, shown(&document, dir, page, args, colour)?))
}

/// A suite or a hunt has a whole JUnit document, so it cannot share the file.
fn write_own_junit(dir: &Path, args: &ReportArgs, xml: impl Fn() -> String) -> anyhow::Result<()> {
    match &args.junit {
        Some(file) if args.dirs.len() == 1 => junit::write(file, &xml()),
        Some(_) => Err(UsageError(format!(
            "{} is a suite or a hunt; with --junit, name only that directory",
            dir.display()
        ))
        .into()),
        None => Ok(()),
    }
}

fn shown(
    document: &Document,
    dir: &Path,
    page: Option<PathBuf>,
    args: &ReportArgs,
    colour: bool,
) -> Result<String, UsageError> {
    match args.view.view() {
        View::Markdown => Ok(document.markdown()),
        View::Screen => {
            let page = page.map(|page| format!("Report: {}\n", page.display()));
            Ok(document.text(colour) + &page.unwrap_or_default())
        }
        View::Details => Err(UsageError(format!(
            "{} has several runs; --details applies to the directory of one of them",
            dir.display()
        ))),
    }
}

/// The exit code that a benchmark had, and its summary or its JSON.
fn benchmark(
    dir: &Path,
    args: &ReportArgs,
    warnings: &mut dyn Write,
    colour: bool,
) -> anyhow::Result<(Exit, String)> {
    if args.junit.is_some() || args.view.view() != View::Screen {
        let runs = dir.join(RUNS);
        return Err(UsageError(format!(
            "{} is a benchmark; --details, --markdown and --junit apply to its runs, in {}",
            dir.display(),
            runs.display()
        ))
        .into());
    }
    let stored = StoredBench::read(dir)?;
    let report = stored.report();
    let exit = bench::exit_of(report.bench, &report.results);
    if args.json {
        return Ok((exit, stored.json.clone()));
    }
    let has_page = !args.no_html && is_page_written(&report.write_page(dir), PAGE, dir, warnings);
    Ok((exit, report.text(has_page.then_some(dir), Style { colour })))
}

/// The summary is still printed if the directory is read-only.
fn is_page_written<T>(
    written: &Result<T, impl Display>,
    page: &str,
    dir: &Path,
    warnings: &mut dyn Write,
) -> bool {
    if let Err(error) = written {
        // A failure to write the warning cannot be reported.
        let _ = writeln!(
            warnings,
            "warning: cannot update {page} in {}: {error}",
            dir.display()
        );
    }
    written.is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_report::replay::sample_run;

    fn args_for(dirs: &[&Path]) -> ReportArgs {
        ReportArgs {
            view: ViewArgs::default(),
            dirs: dirs.iter().map(PathBuf::from).collect(),
            json: false,
            junit: None,
            no_html: false,
        }
    }

    /// The outcome, the output and the warnings.
    fn printed(args: &ReportArgs) -> (anyhow::Result<Exit>, String, String) {
        let mut out = Vec::new();
        let mut warnings = Vec::new();
        let exit = run(args, &mut out, &mut warnings, false);
        (
            exit,
            String::from_utf8(out).unwrap(),
            String::from_utf8(warnings).unwrap(),
        )
    }

    fn report(dirs: &[&Path], json: bool) -> (Exit, String) {
        let (exit, out, warnings) = printed(&ReportArgs {
            json,
            ..args_for(dirs)
        });
        assert_eq!(warnings, "");
        (exit.unwrap(), out)
    }

    #[test]
    fn several_runs_are_shown_one_after_the_other_and_the_worst_decides() {
        let root = tempfile::tempdir().unwrap();
        let complete = root.path().join("whole");
        let killed = root.path().join("killed");
        sample_run(&complete, true);
        sample_run(&killed, false);
        assert_eq!(report(&[&complete], false).0, Exit::Success);
        let (code, text) = report(&[&complete, &killed], false);
        assert_eq!(code, Exit::Interrupted);
        assert!(
            text.contains("sample  PASS") && text.contains("sample  INTERRUPTED"),
            "{text}"
        );
    }

    #[test]
    fn a_stored_verdict_that_differs_is_named_and_stays() {
        let root = tempfile::tempdir().unwrap();
        sample_run(root.path(), true);
        let file = root.path().join("run.json");
        let stored = r#"{"verdict": "FAIL"}"#;
        std::fs::write(&file, stored).unwrap();
        let (exit, _, note) = printed(&args_for(&[root.path()]));
        assert!(
            note.ends_with("has the verdict FAIL; by this version's rules it is PASS\n"),
            "{note}"
        );
        assert_eq!(
            (
                exit.unwrap(),
                std::fs::read_to_string(file).unwrap().as_str()
            ),
            (Exit::Success, stored)
        );
    }

    /// Each run is printed before the next one is read, so that only one is in memory.
    #[test]
    fn runs_before_an_invalid_directory_are_reported() {
        let root = tempfile::tempdir().unwrap();
        sample_run(root.path(), true);
        std::fs::remove_file(root.path().join(REPORT)).unwrap();
        let (exit, out, _) = printed(&args_for(&[root.path(), &root.path().join("none")]));
        let error = exit.unwrap_err().to_string();
        assert!(error.contains("none is not the folder of a run"), "{error}");
        assert!(out.starts_with("sample  PASS") && root.path().join(REPORT).exists());
    }

    #[test]
    fn junit_holds_a_suite_for_each_run_beside_the_summary() {
        let root = tempfile::tempdir().unwrap();
        sample_run(root.path(), true);
        let file = root.path().join("junit.xml");
        let (exit, out, _) = printed(&ReportArgs {
            junit: Some(file.clone()),
            no_html: true,
            ..args_for(&[root.path(); 2])
        });
        assert_eq!(exit.unwrap(), Exit::Success);
        assert!(out.contains("sample  PASS"));
        let text = std::fs::read_to_string(file).unwrap();
        assert_eq!(text.matches("<testsuite ").count(), 2, "{text}");
        let args = ReportArgs {
            junit: Some(root.path().join("no/such/folder.xml")),
            no_html: true,
            ..args_for(&[root.path()])
        };
        let error = printed(&args).0.unwrap_err().to_string();
        assert!(
            error.contains("no/such/folder.xml") && error.contains("--junit"),
            "{error}"
        );
    }

    #[test]
    fn the_page_is_rewritten_unless_disabled() {
        let root = tempfile::tempdir().unwrap();
        sample_run(root.path(), false);
        let page = root.path().join(REPORT);
        let write = |json, no_html| {
            let _ = std::fs::remove_file(&page);
            let (exit, out, _) = printed(&ReportArgs {
                json,
                no_html,
                ..args_for(&[root.path()])
            });
            (exit.unwrap(), out.contains("report.html"), page.exists())
        };
        assert_eq!(write(false, false), (Exit::Interrupted, true, true));
        assert_eq!(write(false, true), (Exit::Interrupted, false, false));
        assert_eq!(write(true, false), (Exit::Interrupted, false, false));
    }

    #[test]
    fn an_unwritable_page_is_only_a_warning() {
        let root = tempfile::tempdir().unwrap();
        sample_run(root.path(), true);
        // A directory with that name blocks the write, even for root.
        std::fs::remove_file(root.path().join(REPORT)).unwrap();
        std::fs::create_dir(root.path().join(REPORT)).unwrap();
        let (exit, out, warnings) = printed(&args_for(&[root.path()]));
        assert_eq!(exit.unwrap(), Exit::Success);
        assert!(
            out.starts_with("sample  PASS") && !out.contains("report.html"),
            "{out}"
        );
        assert!(
            warnings.starts_with("warning: cannot update report.html in ")
                && warnings.contains("Is a directory"),
            "{warnings}"
        );
    }

    #[test]
    fn json_is_an_object_of_one_run_and_a_list_of_several() {
        let root = tempfile::tempdir().unwrap();
        sample_run(root.path(), true);
        let single: serde_json::Value =
            serde_json::from_str(&report(&[root.path()], true).1).unwrap();
        let two: serde_json::Value =
            serde_json::from_str(&report(&[root.path(), root.path()], true).1).unwrap();
        assert_eq!(single["verdict"], "PASS");
        assert_eq!(two, serde_json::json!([single, single]));
    }
}
