//! Progress on a terminal: a bar for the phase, a live line per group, and permanent lines above
//! them.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use console::Term;
use indicatif::{MultiProgress, ProgressBar, ProgressDrawTarget, ProgressStyle, TermLike};
use parking_lot::Mutex;

use super::colour::{Painter, Tone};
use super::printer::{Kind, Printer};
use super::{Draw, kind_of, metrics};
use chaos_analysis::live::LiveGroup;
use chaos_common::clock::{Clock, Moment};

/// Limits redraws so that the display does not slow the run.
const DRAWS_PER_SECOND: u8 = 5;

const BAR_WIDTH: u64 = 30;

/// Redraws the same lines of standard error.
#[derive(Debug)]
pub(super) struct Bars {
    painter: Painter,
    clock: Clock,
    printer: Printer,
    canvas: Canvas,
    multi: MultiProgress,
    top: ProgressBar,
    groups: BTreeMap<String, ProgressBar>,
    phase: Option<RunningPhase>,
}

#[derive(Debug)]
struct RunningPhase {
    name: &'static str,
    began: Moment,
    length: Option<Duration>,
}

/// Collects what indicatif draws, which would otherwise write to the terminal itself.
#[derive(Clone, Debug, Default)]
struct Canvas(Arc<Mutex<String>>);

impl Canvas {
    fn take(&self) -> String {
        std::mem::take(&mut self.0.lock())
    }

    fn move_cursor(&self, count: usize, direction: char) -> io::Result<()> {
        // A terminal reads a count of 0 as 1.
        if count == 0 {
            Ok(())
        } else {
            self.write_str(&format!("\x1b[{count}{direction}"))
        }
    }
}

impl TermLike for Canvas {
    fn width(&self) -> u16 {
        Term::stderr().size().1
    }

    fn height(&self) -> u16 {
        Term::stderr().size().0
    }

    fn move_cursor_up(&self, count: usize) -> io::Result<()> {
        self.move_cursor(count, 'A')
    }

    fn move_cursor_down(&self, count: usize) -> io::Result<()> {
        self.move_cursor(count, 'B')
    }

    fn move_cursor_right(&self, count: usize) -> io::Result<()> {
        self.move_cursor(count, 'C')
    }

    fn move_cursor_left(&self, count: usize) -> io::Result<()> {
        self.move_cursor(count, 'D')
    }

    fn write_line(&self, text: &str) -> io::Result<()> {
        self.write_str(&format!("{text}\n"))
    }

    fn write_str(&self, text: &str) -> io::Result<()> {
        self.0.lock().push_str(text);
        Ok(())
    }

    fn clear_line(&self) -> io::Result<()> {
        self.write_str("\r\x1b[2K")
    }

    fn flush(&self) -> io::Result<()> {
        Ok(())
    }
}

impl Bars {
    pub(super) fn new(painter: Painter, clock: Clock, printer: Printer) -> Self {
        let canvas = Canvas::default();
        let multi = MultiProgress::with_draw_target(ProgressDrawTarget::term_like_with_hz(
            Box::new(canvas.clone()),
            DRAWS_PER_SECOND,
        ));
        let top = multi.add(message_line());
        Self {
            painter,
            clock,
            printer,
            canvas,
            multi,
            top,
            groups: BTreeMap::new(),
            phase: None,
        }
    }

    fn print(&self, kind: Kind) {
        self.printer.print(kind, self.canvas.take().as_bytes());
    }

    fn draw_phase(&self) {
        let Some(phase) = &self.phase else { return };
        let elapsed = self.clock.now().since(phase.began);
        self.top
            .set_message(phase_text(phase.name, elapsed, phase.length, self.painter));
    }
}

fn message_line() -> ProgressBar {
    let style =
        ProgressStyle::with_template("{wide_msg}").unwrap_or_else(|_| ProgressStyle::default_bar());
    ProgressBar::no_length().with_style(style)
}

/// The phase's line: a bar with the time left, or the elapsed time if the phase has no planned
/// length.
fn phase_text(name: &str, elapsed: Duration, length: Option<Duration>, painter: Painter) -> String {
    let Some(length) = length else {
        return format!("{name:<9} {} s", elapsed.as_secs());
    };
    let filled = if length.is_zero() {
        BAR_WIDTH
    } else {
        (elapsed.as_millis() as u64 * BAR_WIDTH / (length.as_millis() as u64).max(1)).min(BAR_WIDTH)
    };
    let left = length.saturating_sub(elapsed).as_millis().div_ceil(1_000);
    let done = painter.paint(Tone::Good, &"=".repeat(filled as usize));
    let open = painter.paint(Tone::Faint, &"-".repeat((BAR_WIDTH - filled) as usize));
    format!("{name:<9} [{done}{open}] {left} s left")
}

impl Draw for Bars {
    fn stage(&mut self, text: &str) {
        self.phase = None;
        self.top.set_message(text.to_owned());
        self.top.tick();
        self.print(Kind::Progress);
    }

    fn phase(&mut self, name: &'static str, length: Option<Duration>) {
        self.phase = Some(RunningPhase {
            name,
            began: self.clock.now(),
            length,
        });
        self.draw_phase();
        self.print(Kind::Progress);
    }

    fn note(&mut self, tone: Tone, text: &str) {
        self.multi.println(self.painter.paint(tone, text)).ok();
        self.print(kind_of(tone));
    }

    fn groups(&mut self, groups: &[LiveGroup]) {
        if self.printer.is_behind() {
            return;
        }
        self.draw_phase();
        for group in groups {
            let line = self
                .groups
                .entry(group.name.clone())
                .or_insert_with(|| self.multi.add(message_line()));
            line.set_message(format!(
                "{:<9} {}",
                group.name,
                metrics::text(group, self.painter)
            ));
        }
        self.print(Kind::Progress);
    }

    fn clear(&mut self) {
        self.phase = None;
        self.groups.clear();
        self.multi.clear().ok();
        self.print(Kind::Progress);
    }
}

impl Drop for Bars {
    fn drop(&mut self) {
        self.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ui::printer::tests::{read, stalled};

    #[test]
    fn a_stalled_terminal_loses_frames_and_no_line() {
        let (printer, mut reader) = stalled();
        let mut bars = Bars::new(Painter { enabled: false }, Clock::manual(), printer.clone());
        let named = |name: &str| {
            let mut group = LiveGroup::default();
            group.name = name.to_owned();
            [group]
        };
        bars.groups(&named("during"));
        bars.note(Tone::Step, "step 1 requested");
        let during = read(&printer, &mut reader);
        assert!(
            during.contains("step 1 requested") && !during.contains("during"),
            "{during}"
        );
        bars.groups(&named("after"));
        assert!(read(&printer, &mut reader).contains("after"));
    }

    #[test]
    fn a_phase_shows_the_time_left_rounded_up() {
        let painter = Painter { enabled: false };
        let length = Some(Duration::from_secs(10));
        let rows = [
            (0, "steady    [------------------------------] 10 s left"),
            (5_001, "steady    [===============---------------] 5 s left"),
            (
                10_000,
                "steady    [==============================] 0 s left",
            ),
            (
                12_000,
                "steady    [==============================] 0 s left",
            ),
        ];
        for (elapsed_ms, text) in rows {
            assert_eq!(
                phase_text("steady", Duration::from_millis(elapsed_ms), length, painter),
                text
            );
        }
        assert_eq!(
            phase_text("steps", Duration::from_millis(3_900), None, painter),
            "steps     3 s"
        );
    }
}
