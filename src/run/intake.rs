//! The only reader of a run's events. It writes the files, updates the analysis and draws the
//! screen.
//!
//! It has its own thread, because file I/O would block the runtime workers that send records.

use std::thread;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::sync::{oneshot, watch};
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use super::RunError;
use super::metrics::Page;
use super::narrate::Narrator;
use super::stop::{Stop, StopCause};
use super::supervisor::Supervisor;
use crate::ui::Screen;
use crate::ui::colour::Tone;
use chaos_analysis::findings::Verdict;
use chaos_analysis::live::Live;
use chaos_analysis::meters::Meters;
use chaos_analysis::{Analysis, Findings};
use chaos_recording::channel::EventSource;
use chaos_recording::error::RecordError;
use chaos_recording::event::{Event, Phase, RunStarted, TimedEvent};
use chaos_recording::files::RUN;
use chaos_recording::folder::RunFolder;
use chaos_recording::load_test::LoadEvent;
use chaos_recording::steps::EndCause;
use chaos_report::exposition::{self, groups::GroupPage};
use chaos_report::junit::Suite;
use chaos_report::results::Results;
use chaos_report::summary::{Summary, View};
use chaos_report::text::Place;

const DRAW_INTERVAL: Duration = Duration::from_millis(250);

/// Draws between two flushes of the files: one second.
const DRAWS_PER_FLUSH: u32 = 4;

#[derive(Debug)]
pub(super) struct Intake {
    /// Ends the load when it has nothing left to do. It is also cancelled when the drain begins.
    pub(super) completed: CancellationToken,
    /// Set when the drain begins, to [`Analysis::load_on_links`].
    pub(super) load_on_links: watch::Receiver<Option<f64>>,
    /// Set after each [`LoadEvent::Stored`]: whether it accounts for every record.
    pub(super) is_all_stored: watch::Receiver<bool>,
    ended: CancellationToken,
    outcome: oneshot::Receiver<Result<RunResults, RecordError>>,
}

/// The results of a run that has emitted its last event. They are computed whether or not this is
/// awaited.
pub(super) type PendingResults = BoxFuture<'static, Result<RunResults, RunError>>;

/// The results of a run.
#[derive(Debug)]
pub(crate) struct RunResults {
    /// The directory of the result files.
    pub(crate) folder: RunFolder,
    /// The results of the analysis.
    pub(crate) findings: Findings,
    analysis: Analysis,
}

impl RunResults {
    pub(crate) fn view(&self, view: View, colours: bool) -> String {
        // A run has an HTML report if its first event was recorded.
        let has_report = self.analysis.run().is_some();
        let place = Place {
            folder: self.folder.path(),
            has_page: has_report,
        };
        Summary {
            run: self.analysis.run(),
            findings: &self.findings,
            location: place,
            view,
        }
        .render(colours)
    }

    pub(super) fn started(&self) -> Option<&RunStarted> {
        self.analysis.run()
    }

    /// The run as a JUnit suite.
    pub(crate) fn suite(&self) -> Suite<'_> {
        Suite {
            run: self.analysis.run(),
            findings: &self.findings,
            folder: self.folder.path(),
        }
    }

    /// The content of `run.json`.
    ///
    /// # Errors
    /// If it cannot be read.
    pub(crate) fn json(&self) -> std::io::Result<String> {
        std::fs::read_to_string(self.folder.file(RUN))
    }

    /// Whether something failed that the brokers' logs may explain.
    pub(super) fn is_failure(&self) -> bool {
        !matches!(self.findings.verdict, Verdict::Pass | Verdict::Interrupted)
    }
}

impl Intake {
    pub(super) fn start(
        results: Results,
        source: EventSource,
        screen: Screen,
        stop: Stop,
        page: Option<Page>,
        supervisor: Supervisor,
    ) -> Result<Self, RunError> {
        let completed = supervisor.end();
        let ended = CancellationToken::new();
        let (load_sender, load_on_links) = watch::channel(None);
        let (stored_sender, is_all_stored) = watch::channel(false);
        let (tx, outcome) = oneshot::channel();
        let metrics = page.map(|page| (page, Meters::default(), GroupPage::default()));
        let reader = IntakeThread {
            results,
            source,
            screen,
            stop,
            narrator: Narrator::default(),
            live: Live::default(),
            supervisor,
            metrics,
            failure: None,
            completed: completed.clone(),
            load_on_links: load_sender,
            is_all_stored: stored_sender,
        };
        // This runtime only drives timers and the event channel.
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .build()
            .map_err(RunError::Thread)?;
        let until = ended.clone();
        let read = move || {
            // A panic drops `tx`, which `finish` detects. Sending fails only if the receiver is
            // gone.
            let _ = tx.send(runtime.block_on(reader.read(until)));
        };
        thread::Builder::new()
            .name("chaos-events".to_owned())
            .spawn(read)
            .map_err(RunError::Thread)?;
        Ok(Self {
            completed,
            load_on_links,
            is_all_stored,
            ended,
            outcome,
        })
    }

    /// Call after the last event. Drains the channel, completes the files and ends the thread.
    ///
    /// # Errors
    /// A file could not be written, or the thread panicked.
    pub(super) fn finish(self) -> PendingResults {
        self.ended.cancel();
        Box::pin(async move {
            match self.outcome.await {
                Ok(outcome) => Ok(outcome?),
                Err(_) => Err(RunError::Panicked(
                    "the result writer thread has exited".to_owned(),
                )),
            }
        })
    }
}

#[derive(Debug)]
struct IntakeThread {
    results: Results,
    source: EventSource,
    screen: Screen,
    stop: Stop,
    narrator: Narrator,
    live: Live,
    supervisor: Supervisor,
    /// The Prometheus page and its state; `None` without `--metrics`.
    metrics: Option<(Page, Meters, GroupPage)>,
    /// The first file error. After it nothing is written, but events are still read so that the
    /// channel does not fill up.
    failure: Option<RecordError>,
    completed: CancellationToken,
    load_on_links: watch::Sender<Option<f64>>,
    is_all_stored: watch::Sender<bool>,
}

impl IntakeThread {
    async fn read(mut self, ended: CancellationToken) -> Result<RunResults, RecordError> {
        let mut draw = interval(DRAW_INTERVAL);
        draw.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut draws = 0;
        loop {
            tokio::select! {
                biased;
                () = ended.cancelled() => break,
                _ = draw.tick() => {
                    draws += 1;
                    self.screen.groups(self.live.groups());
                    if draws % DRAWS_PER_FLUSH == 0 {
                        self.attempt(Results::tick);
                        self.note_recoveries(false);
                        self.set_page();
                        self.stop_after_failed_start();
                    }
                }
                event = self.source.next() => match event {
                    Some(event) => self.handle(&event),
                    None => break,
                },
            }
        }
        while let Some(event) = self.source.try_next() {
            self.handle(&event);
        }
        self.note_recoveries(true);
        self.set_page();
        if let Some(failure) = self.failure {
            return Err(failure);
        }
        let (folder, analysis, findings) = self.results.finish()?;
        Ok(RunResults {
            folder,
            findings,
            analysis,
        })
    }

    fn handle(&mut self, event: &TimedEvent) {
        tracing::trace!(?event);
        if let Some(earlier) = self.supervisor.before(event, self.results.analysis()) {
            self.attempt(|results| results.write(&earlier));
        }
        self.attempt(|results| results.write(event));
        if matches!(
            event.event,
            Event::PhaseStarted {
                phase: Phase::Drain
            }
        ) {
            self.completed.cancel();
            self.load_on_links
                .send_replace(self.results.analysis().load_on_links());
        }
        if let Some(LoadEvent::Stored { .. }) = LoadEvent::of(&event.event) {
            let storage = self.results.analysis().storage();
            self.is_all_stored
                .send_replace(storage.is_some_and(|storage| storage.problem().is_none()));
        }
        if let Some(recovered) = self.live.fold(event) {
            self.narrator.recovered(event.time_us, recovered);
        }
        if let Some((_, meters, _)) = &mut self.metrics {
            meters.fold(event);
        }
        if let Some((tone, line)) = self.narrator.line(event, self.results.analysis()) {
            self.screen.note(tone, &line);
        }
        if let Some(line) = self.supervisor.progress(event) {
            self.screen.in_place_of_bars(&line);
        }
        for detected in &self.supervisor.fold(event) {
            self.handle(detected);
        }
    }

    fn note_recoveries(&mut self, has_ended: bool) {
        for line in self.narrator.recoveries(self.results.analysis(), has_ended) {
            self.screen.note(Tone::Good, &line);
        }
    }

    fn stop_after_failed_start(&mut self) {
        if let Some(reason) = self.supervisor.take_failed_start()
            && self.stop.abort(EndCause::AppStart, reason.clone())
        {
            self.screen.note(Tone::Bad, &reason);
        }
    }

    fn set_page(&mut self) {
        if let Some((page, meters, groups)) = &mut self.metrics {
            page.set(
                exposition::text(meters, self.live.groups())
                    + groups.update(self.results.analysis()),
            );
        }
    }

    /// Runs a file operation, unless one has failed before. A failure stops the run, because its
    /// results would be incomplete.
    fn attempt(&mut self, work: impl FnOnce(&mut Results) -> Result<(), RecordError>) {
        if self.failure.is_some() {
            return;
        }
        if let Err(error) = work(&mut self.results) {
            self.stop.request(StopCause::Results(error.to_string()));
            self.failure = Some(error);
        }
    }
}
