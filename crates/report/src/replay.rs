//! A finished, interrupted or killed run, read back from its events.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};

use crate::html::REPORT;
use crate::incidents;
use crate::json::{LeftOut, document};
use crate::junit::Suite;
use crate::results::page_of;
use crate::summary::{Summary, View};
use crate::text::Place;
use chaos_analysis::findings::Verdict;
use chaos_analysis::{Analysis, Findings};
use chaos_app_tracker::history::{self, Rejudged};
use chaos_recording::apps::AppEvent;
use chaos_recording::error::RecordError;
use chaos_recording::event::{Event, TimedEvent};
use chaos_recording::event_reader::EventReader;
use chaos_recording::files::{EVENTS, LayerRows, RUN, RowBudget, replace};
use chaos_recording::run::RunStarted;

/// Why a run could not be replayed.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    /// The events cannot be read.
    #[error("{} is not the folder of a run: {source}", folder.display())]
    NoEvents {
        /// The run's directory.
        folder: PathBuf,
        /// The read error.
        source: RecordError,
    },
    /// The `run_started` event is missing.
    #[error(
        "{} does not begin with a run_started event, which run.json and report.html need",
        folder.join(EVENTS).display()
    )]
    NoRun {
        /// The run's directory.
        folder: PathBuf,
    },
    /// The findings could not be written as JSON.
    #[error("cannot write the findings as JSON: {0}")]
    Json(#[from] serde_json::Error),
    /// The page could not be written.
    #[error("cannot write the report: {0}")]
    Page(#[from] RecordError),
    /// A newer version of `chaos` wrote the run.
    #[error(transparent)]
    Format(RecordError),
}

/// A run, reconstructed from its events.
#[derive(Debug)]
pub struct Replay {
    folder: PathBuf,
    analysis: Analysis,
    findings: Findings,
    left_out: LeftOut,
}

/// The histories of a run's applications.
#[derive(Default)]
struct Histories {
    /// `None`: the stored events of that application apply.
    all: BTreeMap<String, Option<Rejudged>>,
    /// By application.
    warnings: BTreeMap<String, String>,
}

impl Histories {
    /// See [`Rejudged::replace`].
    fn replace(&mut self, folder: &Path, stored: &Event) -> Option<Vec<TimedEvent>> {
        if let Event::App(envelope) = stored {
            match envelope.event {
                AppEvent::History { .. } if !self.all.contains_key(&envelope.app) => {
                    let read = self.read(folder, &envelope.app);
                    self.all.insert(envelope.app.clone(), read);
                }
                // The analysis warns of this itself, and gives the reason.
                AppEvent::HistoryCutOff { .. } => {
                    self.warnings.remove(&envelope.app);
                }
                _ => {}
            }
        }
        self.all
            .values_mut()
            .flatten()
            .find_map(|history| history.replace(stored))
    }

    fn read(&mut self, folder: &Path, app: &str) -> Option<Rejudged> {
        let why = match File::open(history::path_of(folder, app)).and_then(Rejudged::read) {
            Ok(Some(rejudged)) => return Some(rejudged),
            Ok(None) => "ends before the run does".to_owned(),
            Err(error) => format!("cannot be read ({error})"),
        };
        let warning = format!(
            "the history of `{app}` {why}, so the report has the conclusions that were drawn \
             during the run"
        );
        self.warnings.insert(app.to_owned(), warning);
        None
    }
}

impl Replay {
    /// Reads all events in a run's directory, and judges its applications again from their
    /// histories. A truncated last line is skipped with a warning.
    ///
    /// # Errors
    /// If there are none, their format is newer, or a line before the last is damaged.
    pub fn read(folder: &Path) -> Result<Self, ReplayError> {
        let no_events = |source| match source {
            RecordError::Format { .. } => ReplayError::Format(source),
            _ => ReplayError::NoEvents {
                folder: folder.to_path_buf(),
                source,
            },
        };
        let mut events = EventReader::open(folder).map_err(no_events)?;
        let mut analysis = Analysis::new();
        let mut budget = RowBudget::default();
        let mut layers = LayerRows::default();
        let mut fold = |timed: TimedEvent| {
            if let Event::MetadataRequest { group, .. } = &timed.event {
                budget.admits(group, timed.time_us);
            }
            layers.of(&timed);
            analysis.fold(&timed);
        };
        let mut histories = Histories::default();
        for timed in events.by_ref() {
            let timed = timed.map_err(no_events)?;
            match histories.replace(folder, &timed.event) {
                Some(derived) => {
                    for item in derived {
                        fold(item);
                    }
                }
                None => fold(timed),
            }
        }
        let mut findings = analysis.finish();
        findings.warnings.extend(histories.warnings.into_values());
        if events.was_cut() {
            findings.warnings.push(format!(
                "the last line of {EVENTS} is cut off: chaos was killed or the disk was full"
            ));
        }
        let left_out = LeftOut {
            metadata_rows_left_out: budget.left_out(),
            layer_rows_left_out: layers.left_out(),
        };
        Ok(Self {
            folder: folder.to_path_buf(),
            analysis,
            findings,
            left_out,
        })
    }

    /// The run's first event; `None` if it is missing.
    pub fn run(&self) -> Option<&RunStarted> {
        self.analysis.run()
    }

    /// The results of the analysis.
    pub fn findings(&self) -> &Findings {
        &self.findings
    }

    pub fn analysis(&self) -> &Analysis {
        &self.analysis
    }

    /// The verdict that the run got when it ended. `None` without a readable `run.json`, which no
    /// report needs.
    pub fn stored_verdict(&self) -> Option<Verdict> {
        #[derive(serde::Deserialize)]
        struct Stored {
            verdict: Verdict,
        }
        let stored: Stored =
            serde_json::from_slice(&std::fs::read(self.folder.join(RUN)).ok()?).ok()?;
        Some(stored.verdict)
    }

    /// Whether the history of every application is stored.
    pub fn has_histories(&self) -> bool {
        let mut apps = self.findings.apps.iter().filter(|app| app.is_process());
        apps.all(|app| history::path_of(&self.folder, &app.name).exists())
    }

    /// The run's directory.
    #[must_use]
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// The terminal summary. It mentions the HTML report if `has_page` is set.
    #[must_use]
    pub fn text(&self, has_page: bool, colour: bool) -> String {
        self.view(View::Screen, has_page, colour)
    }

    /// The summary as Markdown.
    #[must_use]
    pub fn markdown(&self) -> String {
        self.view(View::Markdown, false, false)
    }

    pub fn view(&self, view: View, has_page: bool, colour: bool) -> String {
        let location = Place {
            folder: &self.folder,
            has_page,
        };
        Summary {
            run: self.run(),
            findings: &self.findings,
            location,
            view,
        }
        .render(colour)
    }

    /// Writes the run's page and `incidents.csv` into its folder, and returns the page's path.
    ///
    /// # Errors
    /// If the run's first event is missing, or the directory is not writable.
    pub fn write_page(&self) -> Result<PathBuf, ReplayError> {
        let content =
            page_of(&self.analysis, &self.findings)?.ok_or_else(|| ReplayError::NoRun {
                folder: self.folder.clone(),
            })?;
        let path = self.folder.join(REPORT);
        replace(&path, content.as_bytes())?;
        incidents::write(&self.folder, &self.findings)?;
        Ok(path)
    }

    /// The run as a JUnit suite.
    #[must_use]
    pub fn suite(&self) -> Suite<'_> {
        Suite {
            run: self.analysis.run(),
            findings: &self.findings,
            folder: &self.folder,
        }
    }

    /// The content of `run.json`, derived from the events.
    ///
    /// # Errors
    /// If the run's first event is missing.
    pub fn json(&self) -> Result<String, ReplayError> {
        let run = self.analysis.run().ok_or_else(|| ReplayError::NoRun {
            folder: self.folder.clone(),
        })?;
        Ok(document(run, &self.findings, self.left_out)?)
    }
}

/// Writes a sample run's directory. Unless `is_complete`, the run is killed before its end.
#[cfg(any(test, feature = "fixtures"))]
#[allow(clippy::unwrap_used, reason = "a test may panic")]
pub fn sample_run(folder: &Path, is_complete: bool) {
    use chaos_recording::sample::{Pair, Sample};
    let stream = Sample::new(&[("steady", 1)])
        .pairs("steady", 1, 2)
        .load("steady", -2, 20)
        .step(1, "kill", "2", 10_000)
        .gap(Pair("steady", 0, 0), 10_000, Some(19_000));
    let stream = if is_complete {
        stream.end(20_000)
    } else {
        stream
    };
    let folder = chaos_recording::folder::RunFolder::exactly(folder).unwrap();
    let mut results = crate::results::Results::create(folder).unwrap();
    for event in &stream.events {
        results.write(event).unwrap();
    }
    results.finish().unwrap();
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use chaos_analysis::findings::Verdict;
    use chaos_recording::files::RUN;

    #[test]
    fn the_events_alone_reproduce_run_json_and_the_page() {
        let root = tempfile::tempdir().unwrap();
        sample_run(root.path(), true);
        let json = Replay::read(root.path()).unwrap().json().unwrap();
        assert_eq!(json, fs::read_to_string(root.path().join(RUN)).unwrap());
        let path = root.path().join(REPORT);
        let written = fs::read(&path).unwrap();
        fs::remove_file(&path).unwrap();
        assert_eq!(
            Replay::read(root.path()).unwrap().write_page().unwrap(),
            path
        );
        assert!(written == fs::read(&path).unwrap(), "another page");
    }

    /// A complete run of whose events only a part remains.
    fn damaged(remaining: fn(&str) -> &str) -> Replay {
        let root = tempfile::tempdir().unwrap();
        sample_run(root.path(), true);
        let path = root.path().join(EVENTS);
        fs::write(&path, remaining(&fs::read_to_string(&path).unwrap())).unwrap();
        Replay::read(root.path()).unwrap()
    }

    #[test]
    fn a_run_with_a_truncated_last_line_is_still_reported() {
        let replay = damaged(|events| &events[..events.len() - 9]);
        assert_eq!(replay.findings().verdict, Verdict::Interrupted);
        let text = replay.text(false, false);
        assert!(
            text.contains(" 1/2 ") && text.contains("is cut off"),
            "{text}"
        );
    }

    #[test]
    fn a_run_and_its_report_give_the_same_warning_of_a_history_that_is_cut_off() {
        let root = tempfile::tempdir().unwrap();
        let why = "it is full".to_owned();
        let stream = chaos_recording::sample::Sample::new(&[])
            .at(0, AppEvent::History { inputs: 1 }.of("app"))
            .at(900, AppEvent::HistoryCutOff { why }.of("app"))
            .end(1_000);
        let folder = chaos_recording::folder::RunFolder::exactly(root.path()).unwrap();
        let mut results = crate::results::Results::create(folder).unwrap();
        for event in &stream.events {
            results.write(event).unwrap();
        }
        let (_, _, findings) = results.finish().unwrap();
        let warnings = findings.warnings.join("\n");
        assert!(
            warnings.contains("the history of `app` is cut off because it is full"),
            "{warnings}"
        );
        let replay = Replay::read(root.path()).unwrap();
        assert_eq!(replay.findings().warnings, findings.warnings);
    }

    #[test]
    fn events_without_run_started_give_text_but_no_json() {
        let replay = damaged(|events| events.split_once('\n').unwrap().1);
        assert!(replay.text(false, false).starts_with("(unnamed run)  "));
        assert!(matches!(replay.json(), Err(ReplayError::NoRun { .. })));
    }

    #[test]
    fn a_directory_without_events_is_an_error_that_names_it() {
        let root = tempfile::tempdir().unwrap();
        let error = Replay::read(root.path()).unwrap_err().to_string();
        assert!(
            error.contains("is not the folder of a run: cannot open"),
            "{error}"
        );
    }
}
