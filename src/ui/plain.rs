//! Progress without a terminal: timestamped lines, each written once.

use std::time::Duration;

use super::colour::{Painter, Tone};
use super::printer::Printer;
use super::{Draw, kind_of, metrics};
use chaos_analysis::live::LiveGroup;
use chaos_common::clock::{Clock, Moment};

const METRICS_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct Plain {
    painter: Painter,
    clock: Clock,
    printer: Printer,
    metrics_due: Moment,
}

impl Plain {
    pub(super) fn new(painter: Painter, clock: Clock, printer: Printer) -> Self {
        let metrics_due = clock.now();
        Self {
            painter,
            clock,
            printer,
            metrics_due,
        }
    }

    fn line(&mut self, tone: Tone, text: &str) {
        let wall_time = jiff::Timestamp::try_from(self.clock.wall_time_of(self.clock.now()))
            .unwrap_or_default();
        let stamp = self
            .painter
            .paint(Tone::Faint, &wall_time.strftime("%H:%M:%S").to_string());
        self.printer.print(
            kind_of(tone),
            format!("{stamp} {}\n", self.painter.paint(tone, text)).as_bytes(),
        );
    }
}

impl Draw for Plain {
    fn stage(&mut self, text: &str) {
        self.line(Tone::Plain, text);
    }

    fn phase(&mut self, name: &'static str, length: Option<Duration>) {
        match length {
            Some(length) => self.line(
                Tone::Plain,
                &format!("{name}: {:.0} s", length.as_secs_f64()),
            ),
            None => self.line(Tone::Plain, name),
        }
    }

    fn note(&mut self, tone: Tone, text: &str) {
        self.line(tone, text);
    }

    fn groups(&mut self, groups: &[LiveGroup]) {
        let now = self.clock.now();
        if now < self.metrics_due || self.printer.is_behind() {
            return;
        }
        self.metrics_due = now + METRICS_INTERVAL;
        for group in groups {
            let text = format!("  {}: {}", group.name, metrics::text(group, self.painter));
            self.line(Tone::Plain, &text);
        }
    }

    fn clear(&mut self) {}
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ui::printer::tests::{piped, read, until_written};

    #[test]
    fn metrics_lines_are_rate_limited_and_notes_are_not() {
        let clock = Clock::manual();
        let (printer, mut reader) = piped();
        let mut plain = Plain::new(Painter { enabled: false }, clock.clone(), printer.clone());
        let mut group = LiveGroup::default();
        group.name = "steady".into();
        let groups = [group];
        plain.phase("warm-up", Some(Duration::from_secs(5)));
        for _ in 0..11 {
            until_written(&printer);
            plain.groups(&groups);
            clock.advance(Duration::from_secs(1));
        }
        plain.note(Tone::Step, "kill broker 2 requested");
        let text = read(&printer, &mut reader);
        let lines: Vec<_> = text.lines().collect();
        assert_eq!(lines.len(), 5, "{text}");
        assert_eq!(lines[0], "00:00:00 warm-up: 5 s");
        assert_eq!(
            lines[1],
            "00:00:00   steady: sent 0, ok 0, 0 failed, 0 in flight, ? metadata/s"
        );
        assert!(lines[3].starts_with("00:00:10   steady"), "{text}");
        assert_eq!(lines[4], "00:00:11 kill broker 2 requested");
    }
}
