//! Formats a group's live metrics as one line.

use super::colour::{Painter, Tone};
use chaos_analysis::live::{LiveGroup, LiveRole, Progress};
use chaos_common::digits::{counted, grouped};

pub(super) fn text(group: &LiveGroup, painter: Painter) -> String {
    let mut text = match group.role {
        LiveRole::Producers => producer_line(group, painter),
        LiveRole::Feeder => format!("feeder, {}", producer_line(group, painter)),
        LiveRole::App(progress) => app_line(group, progress),
    };
    if let (Some(pairs @ 1..), Some(longest_ms)) = (group.stalled_pairs, group.stalled_max_ms) {
        let tenths = (longest_ms + 50) / 100;
        let part = format!(
            "  STALLED: {}, {}.{} s",
            counted(pairs as usize, "pair"),
            tenths / 10,
            tenths % 10
        );
        text.push_str(&painter.paint(Tone::Warning, &part));
    }
    text
}

fn app_line(group: &LiveGroup, progress: Option<Progress>) -> String {
    let known = |count: Option<u64>| count.map_or_else(|| "?".to_owned(), grouped);
    let read = progress.map(|Progress { input, done, .. }| {
        format!(
            "read {} of {}, lag {}",
            grouped(done),
            known(input),
            known(input.map(|input| input.saturating_sub(done)))
        )
    });
    let wrote = (group.totals.sent > 0 || read.is_none())
        .then(|| format!("wrote {}", grouped(group.totals.ok)));
    read.into_iter().chain(wrote).collect::<Vec<_>>().join(", ")
}

fn producer_line(group: &LiveGroup, painter: Painter) -> String {
    let totals = &group.totals;
    let failed = painter.paint(
        if totals.failed > 0 {
            Tone::Bad
        } else {
            Tone::Plain
        },
        &format!("{} failed", grouped(totals.failed)),
    );
    let mut text = format!(
        "sent {}, ok {}, {failed}",
        grouped(totals.sent),
        grouped(totals.ok)
    );
    if totals.indeterminate > 0 {
        text += &format!(
            ", {}",
            painter.paint(
                Tone::Bad,
                &format!("{} indeterminate", grouped(totals.indeterminate))
            )
        );
    }
    let requests = group
        .metadata_requests
        .map_or_else(|| "?".to_owned(), |count| count.to_string());
    format!(
        "{text}, {} in flight, {requests} metadata/s",
        grouped(group.in_flight)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_application_shows_its_progress_and_its_feeder_is_named() {
        let mut group = LiveGroup::default();
        let painter = Painter { enabled: false };
        group.role = LiveRole::App(Some(Progress {
            input: Some(1_500),
            done: 400,
            ..Progress::default()
        }));
        assert_eq!(text(&group, painter), "read 400 of 1,500, lag 1,100");
        group.role = LiveRole::App(None);
        assert_eq!(text(&group, painter), "wrote 0");
        group.role = LiveRole::Feeder;
        assert!(text(&group, painter).starts_with("feeder, sent 0"));
    }

    #[test]
    fn a_line_names_trouble_only_when_there_is_some() {
        let mut group = LiveGroup::default();
        group.totals.sent = 1_200;
        group.totals.ok = 1_190;
        group.in_flight = 10;
        group.metadata_requests = Some(3);
        let painter = Painter { enabled: false };
        assert_eq!(
            text(&group, painter),
            "sent 1,200, ok 1,190, 0 failed, 10 in flight, 3 metadata/s"
        );
        group.totals.failed = 4;
        group.totals.indeterminate = 1;
        group.stalled_pairs = Some(300);
        group.stalled_max_ms = Some(9_130);
        assert_eq!(
            text(&group, painter),
            "sent 1,200, ok 1,190, 4 failed, 1 indeterminate, 10 in flight, 3 metadata/s  \
             STALLED: 300 pairs, 9.1 s"
        );
    }
}
