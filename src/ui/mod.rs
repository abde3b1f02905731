//! Displays the progress of a run on standard error: bars on a terminal, plain lines elsewhere, or
//! nothing.
//!
//! `run` calls it from the event thread and from the conductor; all clones of a [`Screen`] share
//! one display. The final summary belongs to the report and goes to standard output. No call waits
//! for the terminal: see `printer`.

mod bars;
pub(crate) mod colour;
mod metrics;
mod plain;
pub(crate) mod printer;

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use chaos_analysis::live::LiveGroup;
use chaos_common::clock::Clock;
use colour::{Painter, Tone};
use parking_lot::{Mutex, MutexGuard};
use printer::Kind;

/// How progress is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// Bars and live lines that are redrawn in place.
    Bars,
    /// Timestamped lines, each written once.
    Lines,
    /// No progress output.
    Quiet,
}

impl Style {
    /// Chooses the style for an output. `can_redraw` is true for a terminal that supports
    /// redrawing.
    pub(crate) fn for_output(is_quiet: bool, can_redraw: bool) -> Self {
        match (is_quiet, can_redraw) {
            (true, _) => Self::Quiet,
            (false, true) => Self::Bars,
            (false, false) => Self::Lines,
        }
    }
}

trait Draw: Debug + Send {
    /// Shows the current activity, replacing the previous stage or phase.
    fn stage(&mut self, text: &str);
    /// Starts a load phase. `length` is its planned length, or `None` if an event ends it.
    fn phase(&mut self, name: &'static str, length: Option<Duration>);
    /// Prints a permanent line.
    fn note(&mut self, tone: Tone, text: &str);
    fn error(&mut self, text: &str) {
        self.note(Tone::Bad, text);
    }
    /// Shows a frame, unless the reader has yet to take the earlier output.
    fn groups(&mut self, groups: &[LiveGroup]);
    /// Removes everything except the permanent lines.
    fn clear(&mut self);
}

fn kind_of(tone: Tone) -> Kind {
    match tone {
        Tone::Bad | Tone::Warning => Kind::Message,
        Tone::Plain | Tone::Good | Tone::Step | Tone::Faint => Kind::Progress,
    }
}

const SHOWN_WARNINGS_MAX: usize = 1_000;

/// A handle on the screen; cheap to clone.
#[derive(Clone, Debug)]
pub struct Screen {
    drawn: Arc<Mutex<Box<dyn Draw>>>,
    style: Style,
    /// Whether this handle belongs to one part of a larger job, such as one run of a comparison.
    is_part: bool,
    shown_warnings: Arc<Mutex<BTreeSet<String>>>,
}

impl Screen {
    /// Creates a screen. `colours` is the result of [`colour::ColourChoice::decide`].
    #[must_use]
    pub fn new(style: Style, colours: bool, clock: Clock) -> Self {
        let painter = Painter { enabled: colours };
        let draw: Box<dyn Draw> = match style {
            Style::Bars => Box::new(bars::Bars::new(painter, clock, printer::stderr().clone())),
            Style::Lines => Box::new(plain::Plain::new(painter, clock, printer::stderr().clone())),
            Style::Quiet => Box::new(NullDraw),
        };
        Self {
            drawn: Arc::new(Mutex::new(draw)),
            style,
            is_part: false,
            shown_warnings: Arc::default(),
        }
    }

    /// A handle on the same screen for one part of a larger job. It shows bars and live metrics (if
    /// the style has bars), failures and warnings, but no ordinary lines. Each warning is shown
    /// once across all parts.
    pub(crate) fn for_subtask(&self) -> Self {
        Self {
            is_part: true,
            ..self.clone()
        }
    }

    /// Shows the current activity outside the load phases.
    pub(crate) fn stage(&self, text: &str) {
        if self.shows_progress() {
            self.draw().stage(text);
        }
    }

    /// Starts a load phase. `length` is its planned length, or `None` if an event ends it.
    pub(crate) fn phase(&self, name: &'static str, length: Option<Duration>) {
        if self.shows_progress() {
            self.draw().phase(name, length);
        }
    }

    /// Prints a permanent line.
    pub(crate) fn note(&self, tone: Tone, text: &str) {
        if !self.is_part || self.should_show(tone, text) {
            self.draw().note(tone, text);
        }
    }

    /// Prints a line of progress where there are no bars to show it, also for a part.
    pub(crate) fn in_place_of_bars(&self, text: &str) {
        if self.style == Style::Lines {
            self.draw().note(Tone::Plain, &format!("  {text}"));
        }
    }

    /// Prints an error that cannot be returned, also in the quiet style.
    pub(crate) fn error(&self, text: &str) {
        self.draw().error(text);
    }

    /// Updates the groups' live metrics.
    pub(crate) fn groups(&self, groups: &[LiveGroup]) {
        if self.shows_progress() {
            self.draw().groups(groups);
        }
    }

    /// Removes everything except the permanent lines. The screen remains usable.
    pub(crate) fn clear(&self) {
        self.draw().clear();
    }

    fn draw(&self) -> MutexGuard<'_, Box<dyn Draw>> {
        self.drawn.lock()
    }

    /// A part shows progress only as bars, because progress lines would bury the permanent lines.
    fn shows_progress(&self) -> bool {
        !self.is_part || self.style == Style::Bars
    }

    fn should_show(&self, tone: Tone, text: &str) -> bool {
        match tone {
            Tone::Bad => true,
            Tone::Warning => {
                let mut shown_warnings = self.shown_warnings.lock();
                // Beyond the limit, a warning may be repeated.
                if shown_warnings.len() >= SHOWN_WARNINGS_MAX {
                    !shown_warnings.contains(text)
                } else {
                    shown_warnings.insert(text.to_owned())
                }
            }
            Tone::Plain | Tone::Good | Tone::Step | Tone::Faint => false,
        }
    }
}

#[derive(Debug)]
struct NullDraw;

impl Draw for NullDraw {
    fn stage(&mut self, _: &str) {}
    fn phase(&mut self, _: &'static str, _: Option<Duration>) {}
    fn note(&mut self, _: Tone, _: &str) {}
    fn error(&mut self, text: &str) {
        printer::stderr().print(Kind::Message, format!("error: {text}\n").as_bytes());
    }
    fn groups(&mut self, _: &[LiveGroup]) {}
    fn clear(&mut self) {}
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    #[derive(Clone, Debug, Default)]
    struct Recorder(Arc<Mutex<Vec<String>>>);

    impl Draw for Recorder {
        fn stage(&mut self, text: &str) {
            self.0.lock().push(format!("stage {text}"));
        }
        fn phase(&mut self, name: &'static str, _: Option<Duration>) {
            self.0.lock().push(format!("phase {name}"));
        }
        fn note(&mut self, _: Tone, text: &str) {
            self.0.lock().push(format!("note {text}"));
        }
        fn error(&mut self, text: &str) {
            self.0.lock().push(format!("error {text}"));
        }
        fn groups(&mut self, _: &[LiveGroup]) {
            self.0.lock().push("groups".to_owned());
        }
        fn clear(&mut self) {}
    }

    pub(crate) fn recorded(style: Style) -> (Screen, Arc<Mutex<Vec<String>>>) {
        let recorder = Recorder::default();
        let lines = Arc::clone(&recorder.0);
        (
            Screen {
                drawn: Arc::new(Mutex::new(Box::new(recorder))),
                style,
                is_part: false,
                shown_warnings: Arc::default(),
            },
            lines,
        )
    }

    /// The output of two parts and their parent screen in this style.
    fn drawn(style: Style) -> Vec<String> {
        let (parent, lines) = recorded(style);
        for part in [parent.for_subtask(), parent.for_subtask()] {
            part.stage("creating topics");
            part.phase("steady", None);
            part.groups(&[]);
            part.note(Tone::Step, "step 1 requested");
            part.note(Tone::Warning, "a setting without effect");
            part.note(Tone::Bad, "failed");
            parent.note(Tone::Plain, "a run is over");
        }
        lines.lock().clone()
    }

    #[test]
    fn a_warning_may_repeat_beyond_the_limit() {
        let (parent, lines) = recorded(Style::Lines);
        let part = parent.for_subtask();
        for _ in 0..2 {
            for number in 0..=SHOWN_WARNINGS_MAX {
                part.note(Tone::Warning, &format!("warning {number}"));
            }
        }
        let drawn = lines.lock().clone();
        assert_eq!(drawn.len(), SHOWN_WARNINGS_MAX + 2);
        assert_eq!(
            drawn[SHOWN_WARNINGS_MAX..],
            [
                format!("note warning {SHOWN_WARNINGS_MAX}"),
                format!("note warning {SHOWN_WARNINGS_MAX}")
            ]
        );
    }

    #[test]
    fn parts_print_only_failures_and_each_warning_once() {
        let first = [
            "note a setting without effect",
            "note failed",
            "note a run is over",
        ];
        let second = ["note failed", "note a run is over"];
        assert_eq!(drawn(Style::Lines), [&first[..], &second[..]].concat());
        let progress = ["stage creating topics", "phase steady", "groups"];
        assert_eq!(
            drawn(Style::Bars),
            [&progress[..], &first[..], &progress[..], &second[..]].concat()
        );
    }
}
