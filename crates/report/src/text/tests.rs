//! The exact text report of synthetic runs.

use super::style::Style;
use super::*;
use crate::document::{Document, Emphasis, Head, Name, Section};
use chaos_analysis::Analysis;
use chaos_common::ids::ProducerIndex;
use chaos_recording::broker_second::Usage;
use chaos_recording::event::{Event, StepOutcome, Totals};
use chaos_recording::histogram::LatencyHistogram;
use chaos_recording::sample::scenarios::{STEADY, cluster, killed};
use chaos_recording::sample::{Pair, Sample};

fn page(stream: &Sample) -> String {
    styled(stream, Style { colour: false })
}

/// The sentences of `run.json`, and the tables.
fn styled(stream: &Sample, style: Style) -> String {
    let analysis = Analysis::of_sample(stream);
    let sentences = analysis.findings().summary.clone();
    let mut blocks = vec![Block::Paragraphs(Emphasis::Plain, sentences)];
    blocks.extend(details(analysis.run(), analysis.findings()));
    let document = Document {
        head: Head::new(Name::Plan("sample".to_owned())),
        sections: vec![Section::new("details", "Details", blocks)],
        width: table::WIDTH,
    };
    document.text(style.colour)
}

fn first_ack(producer: u32, ack_us: u64) -> Event {
    Event::FirstAck {
        group: "steady".to_owned(),
        producer: ProducerIndex(producer),
        connected_us: Some(1_200),
        ready_us: Some(2_900),
        metadata_us: Some(6_100),
        producer_id_us: Some(8_300),
        ack_us,
    }
}

fn with_totals(stream: Sample, group: &str, requests: &[(&str, u64)]) -> Sample {
    let totals = Totals {
        due: 2_100,
        sent: 2_100,
        ok: 2_100,
        failed: 0,
        indeterminate: 0,
    };
    stream
        .totals(group, 0, totals, requests, 6)
        .totals(group, 1, totals, requests, 6)
}

/// Two rounds over two nodes: in each, every pair stalls; node 1 is the active controller.
fn rolling() -> Sample {
    let mut stream = Sample::new(&[("steady", 2)])
        .expect("records.failed", "==", 0.0)
        .expect("outage.max", "<", 12_000.0)
        .pairs("steady", 2, 2)
        .at(-1_900, first_ack(0, 14_000))
        .at(-1_900, first_ack(1, 31_000))
        .load("steady", -2, 40)
        .generator(-2, 40, 900)
        .child(1, None, None, "rolling", "all (kill, down 4s)", 10_000);
    for (round, node, at, until) in [(1, "1", 10_000, 23_200), (2, "2", 30_000, 39_000)] {
        let step = round * 2;
        stream = stream
            .child(step, Some(1), Some(round), "kill", node, at)
            .done(step, at + 100, StepOutcome::Done);
        stream = stream
            .child(step + 1, Some(1), Some(round), "start", node, at + 4_000)
            .done(step + 1, at + 4_300, StepOutcome::Done);
        for (producer, partition) in [(0, 0), (0, 1), (1, 0), (1, 1)] {
            stream = stream.gap(
                Pair("steady", producer, partition),
                at - 20,
                Some(until + i64::from(partition) * 40),
            );
        }
    }
    let mut stream = stream.done(1, 39_500, StepOutcome::Done);
    for producer in 0..2 {
        stream = stream
            .request("steady", producer, "start", -1_900)
            .request("steady", producer, "age", 8_000);
        stream = (0..4).fold(stream, |stream, second| {
            stream.request("steady", producer, "disconnect", 10_000 + second * 1_000)
        });
    }
    with_totals(
        stream,
        "steady",
        &[("start", 1), ("disconnect", 4), ("age", 1)],
    )
    .end(60_000)
}

#[test]
fn a_rolling_kill_reads_like_this() {
    insta::assert_snapshot!(page(&rolling()));
}

#[test]
fn growth_and_a_failure_read_like_this() {
    let mut stream =
        Sample::new(&[("fast", 2), ("slow", 2)]).expect("records.indeterminate", "==", 0.0);
    for group in ["fast", "slow"] {
        stream = stream.pairs(group, 2, 3).load(group, -2, 25);
        stream = stream
            .counted(Pair(group, 0, 0), (0, 3), "start", 2, -1_900)
            .counted(Pair(group, 1, 0), (0, 3), "start", 2, -1_900);
    }
    let stream = stream
        .step(1, "add-partitions", "orders 3 -> 6", 10_000)
        .counted(Pair("fast", 0, 0), (3, 6), "age", 2, 11_400)
        .first_used(Pair("fast", 0, 5), 11_700)
        .counted(Pair("fast", 1, 0), (3, 6), "age", 2, 14_900)
        .counted(Pair("slow", 1, 0), (3, 6), "disconnect", 2, 12_900)
        .second("slow", 25, |second| second.counts.indeterminate = 2)
        .gap(Pair("slow", 0, 1), 3_000, Some(4_500))
        .end(26_000);
    insta::assert_snapshot!(page(&stream));
}

/// A kill that propagates through all layers, then a stop after which the clients never learn the
/// new leader.
fn layered() -> Sample {
    use chaos_recording::sample::layers::{PartitionSpec, stopping, succeeded};
    let back = PartitionSpec(0, 1, 6, &[1, 2, 3]);
    let stream = killed()
        .followed(None, 10_050)
        .followed(Some(3), 12_800)
        .learned(
            Pair("steady", 1, 0),
            PartitionSpec(0, 3, 5, &[1, 3]),
            3,
            4,
            19_090,
        )
        .requested(Pair("steady", 1, 0), succeeded(3, "disconnect", 4), 19_090)
        .step(2, "stop", "3", 30_000)
        .record(510, stopping(3), 30_200)
        .record(511, back.changed(), 30_210)
        .committed(511, 30_230);
    let stream = [1, 2].iter().fold(stream, |stream, node| {
        stream
            .fetched(*node, 511, 30_232)
            .reports_partition(*node, back, 30_240)
    });
    stream
        .serves(1, back, None, 30_250)
        .gap(STEADY, 30_215, None)
        .probes(-2, 10, 12, 8_000, 0)
        .probes(10, 20, 240, 90_000, 1_000)
        .end(45_000)
}

#[test]
fn the_layers_of_two_steps_read_like_this() {
    let page = page(&layered());
    let from = page.find("Layers, from").unwrap();
    let until = page.find("Records\n").unwrap();
    let probes = page.find("Probes\n").unwrap();
    insta::assert_snapshot!(format!("{}\n{}", &page[from..until], &page[probes..]));
}

#[test]
fn a_run_without_delays_reports_none() {
    let page = page(
        &cluster()
            .step(1, "elect-leaders", "orders", 10_000)
            .end(20_000),
    );
    assert!(page.contains("No step stalled any partition"), "{page}");
    assert!(
        page.contains(
            "elect-leaders orders at 10.0 s: the metadata log shows no leader or ISR \
             change\n    no unusual delay\n"
        ),
        "{page}"
    );
}

#[test]
fn no_line_is_wider_than_a_screen_and_colours_only_add_to_the_text() {
    for stream in [rolling(), layered(), storm()] {
        let plain = page(&stream);
        assert!(
            plain.lines().all(|line| line.chars().count() <= 120),
            "{plain}"
        );
        let coloured = styled(&stream, Style { colour: true });
        let mut bare = String::new();
        for part in coloured.split('\x1b') {
            bare.push_str(
                part.strip_prefix('[')
                    .and_then(|part| part.split_once('m'))
                    .map_or(part, |(_, text)| text),
            );
        }
        assert_eq!(bare, plain);
    }
}

/// A kill after which producers send many more Metadata requests and requesters wait longer for
/// responses.
fn storm() -> Sample {
    let mut slow = LatencyHistogram::new();
    slow.record_n(40_000, 99);
    slow.record(90_000);
    let mut stream = Sample::new(&[("steady", 40)]);
    for second in -2..10 {
        stream = stream.metadata_second("steady", second, u32::from(second == 4));
    }
    stream = stream
        .request("steady", 0, "age", 4_500)
        .step(1, "kill", "2", 10_002);
    for producer in 0..40 {
        stream = stream
            .request("steady", producer, "disconnect", 10_010)
            .request("steady", producer, "no_leader", 10_400);
    }
    stream = [(10, 80), (11, 0)]
        .into_iter()
        .fold(stream, |stream, (second, count)| {
            stream.metadata_second("steady", second, count)
        });
    stream = stream.requesters("all", -2, 12, |second| {
        if second.second >= 10 {
            second.put_times(&slow, &slow).unwrap();
        }
    });
    stream = stream.requesters("none", -2, 12, |second| {
        second.topics_max = Some(0);
        second.partitions_max = Some(0);
        second.response_bytes = 15_000;
    });
    (-2..12).fold(stream, |stream, second| {
        let up = if second < 10 { vec![1, 2] } else { vec![1] };
        up.into_iter().fold(stream, |stream, node| {
            stream.broker(node, second, |seen| seen.usage = Some(busy(node, second)))
        })
    })
}

/// Node N uses N tenths of a core, and nine tenths more in the last second.
fn busy(node: i32, second: i64) -> Usage {
    let tenths = i64::from(node) * (second + 2) + if second == 11 { 9 } else { 0 };
    Usage {
        read_at_us: (second + 1) * 1_000_000,
        cpu_us_total: u64::try_from(tenths * 100_000).ok(),
        ..Usage::default()
    }
}

#[test]
fn a_storm_reads_like_this() {
    let page = page(&storm().end(12_000));
    let summary = page.lines().take_while(|line| !line.starts_with("plans/"));
    let part = page
        .lines()
        .skip_while(|line| !line.starts_with("Requesters:"))
        .take_while(|line| !line.starts_with("Load generator"));
    let part: Vec<&str> = summary.chain(part).collect();
    insta::assert_snapshot!(part.join("\n"));
}

#[test]
fn requesters_have_a_part_of_their_own() {
    let stream = Sample::new(&[("steady", 1)])
        .load("steady", -2, 12)
        .requesters("storm", -2, 12, |second| {
            if second.second == 11 {
                second.ok = 90;
                second.failed = 10;
                second.errors.insert("disconnected".to_owned(), 10);
            }
        });
    let page = page(&stream.end(12_000));
    let part: Vec<&str> = page
        .lines()
        .skip_while(|line| !line.starts_with("Requesters:"))
        .take(10)
        .collect();
    insta::assert_snapshot!(part.join("\n"));
}

#[test]
fn the_first_line_of_a_hunt_says_that_its_time_ran_out() {
    let mut summary = chaos_hunt::Search::default().summary(false);
    summary.is_out_of_time = true;
    summary.single_faults_left = 12;
    let text = crate::hunt::document(&summary, &Default::default(), "hunt".as_ref()).text(false);
    assert!(
        text.starts_with("UNKNOWN: ran out of time with 12 single faults left;"),
        "{text}"
    );
}

#[test]
fn the_first_line_of_a_hunt_gives_the_share_that_was_tried() {
    let first_line = |tried, left, time_left_ms| {
        let mut summary = chaos_hunt::Search::default().summary(false);
        summary.faults_tried = tried;
        summary.faults_left = left;
        summary.faults_not_tried = left;
        summary.time_left_ms = time_left_ms;
        crate::hunt::document(&summary, &Default::default(), "hunt".as_ref())
            .text(false)
            .lines()
            .next()
            .unwrap()
            .to_owned()
    };
    assert!(
        first_line(16, 231, Some(1_800_000))
            .ends_with("with 6 % of the faults tried; the rest would take about 30 min")
    );
    assert!(first_line(299, 1, None).ends_with("with 99 % of the faults tried"));
    assert!(first_line(0, 0, None).ends_with("before any fault was tried"));
}
