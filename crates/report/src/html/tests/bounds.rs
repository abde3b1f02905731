//! The page's size with every limit reached at once, which exceeds any real run.

use super::{assert_links_resolve, lost, markup};
use crate::html::{Content, page};
use chaos_analysis::findings::{GroupFinding, StepFinding};
use chaos_analysis::layers::results::{SegmentFinding, StageFinding};
use chaos_analysis::series::charts::{
    CountLane, GeneratorLines, GroupLines, Lane, LeaderLane, NodeLine, OutageColumn, OutageRow,
    OutageStep, PercentileCurve, PhaseSpan, RequesterLines, SeriesFinding,
};
use chaos_analysis::series::number::Number;
use chaos_analysis::{Analysis, Findings};
use chaos_recording::error_sums::ErrorLedger;
use chaos_recording::event::{Event, RunStarted, TimedEvent};
use chaos_recording::layer_events::Layer;
use chaos_recording::sample::Pair;
use chaos_recording::sample::scenarios::killed;

const BYTES_MAX: usize = 5_000_000;

/// A topic name of realistic length.
const TOPIC: &str = "orders-enriched.v2";

#[test]
fn a_run_page_at_all_limits_is_below_five_megabytes() {
    let analysis =
        Analysis::of_sample(&killed().gap(Pair("steady", 0, 1), 12_000, None).end(40_000));
    let mut findings = analysis.finish();
    let mut series = analysis.series();
    steps_at_bounds(&mut findings);
    layers_at_bounds(&mut findings);
    let group = findings.groups[0].clone();
    findings.groups = (0..50)
        .map(|number| GroupFinding {
            name: format!("group-{number}"),
            ..group.clone()
        })
        .collect();
    findings.summary = vec![
            "A sentence of ordinary length about what happened to producers at a step.".repeat(2);
            1_000
        ];
    findings.warnings.clone_from(&findings.summary);
    load_at_bounds(&mut series);
    cluster_at_bounds(&mut series);
    outages_at_bounds(&mut series);
    let run = RunStarted {
        plan_text: "[[step]]\n".repeat(100_000),
        ..analysis.run().unwrap().clone()
    };
    findings.incidents = super::incidents::copies(&findings.incidents[0], 1_500);
    let content = Content {
        run: &run,
        findings: &findings,
        series: &series,
        errors: &errors_beyond_bounds(),
    };
    let page = page(content).unwrap();
    assert!(page.len() < BYTES_MAX, "{} bytes", page.len());
    assert!(
        page.len() > BYTES_MAX / 2,
        "{} bytes: the bounds are not reached any more",
        page.len()
    );
    assert_links_resolve(&markup(&page));
    assert!(
        page.contains("1,700 more errors with lower counts are not shown"),
        "omissions are reported"
    );
    assert!(
        page.contains("<td class=\"number\">1999</td><td class=\"number\">1,235</td>"),
        "the most frequent error has no row"
    );
}

fn steps_at_bounds(findings: &mut Findings) {
    let step = findings.steps[0].clone();
    let outages = vec![step.outages[0].clone(); 12];
    findings.steps = (1..=1_500)
        .map(|number| StepFinding {
            step: number,
            outages: outages.clone(),
            ..step.clone()
        })
        .collect();
}

fn layers_at_bounds(findings: &mut Findings) {
    let layers = findings.layers[0].clone();
    let waterfall = layers.waterfall.clone().unwrap();
    let stage = StageFinding {
        what: "registered, broker epoch 1234".to_owned(),
        ..waterfall.stages[0].clone()
    };
    let layer = Layer::BrokerCache;
    let segment = SegmentFinding {
        layer,
        node: Some(1),
        group: Some("steady".to_owned()),
        since_ms: 7_200_000,
        for_ms: 123_456,
    };
    for number in 1..=1_000 {
        let mut layers = layers.clone();
        // Most of these steps have no row in the table of steps.
        layers.step = number + 500;
        let waterfall = layers.waterfall.as_mut().unwrap();
        waterfall.stages = vec![stage.clone(); 100];
        waterfall.segments = vec![segment.clone(); 100];
        layers.remarks = vec![
                "Brokers disagreed on orders/2 for 21.9 s (the longest of 6 partitions)".repeat(3);
                100
            ];
        findings.layers.push(layers);
    }
}

fn errors_beyond_bounds() -> ErrorLedger {
    let mut errors = ErrorLedger::default();
    for of_code in 0..2_000 {
        let mut event = lost("steady", &"x".repeat(9_000));
        if let Event::RecordErrors { code, count, .. } = &mut event {
            (*code, *count) = (Some(of_code), if of_code == 1_999 { 1_235 } else { 1_234 });
        }
        errors.fold(&TimedEvent {
            time_us: 0,
            worker: 0,
            event,
        });
    }
    errors
}

/// The largest series that the analysis produces, with many-digit values.
fn load_at_bounds(series: &mut SeriesFinding) {
    let rates = vec![Some(Number(12_345.67)); 600];
    let times = vec![Some(1_234_567_u64); 600];
    let reasons = [
        "age",
        "disconnect",
        "metadata_error",
        "no_leader",
        "produce_error",
        "start",
    ];
    let group = GroupLines {
        name: "steady".to_owned(),
        due: rates.clone(),
        ok: rates.clone(),
        failed: vec![Some(Number(0.0)); 600],
        indeterminate: vec![Some(Number(0.0)); 600],
        in_flight: times.clone(),
        stalled_pairs: times.clone(),
        requests: Some(
            reasons
                .map(|reason| (reason.to_owned(), vec![Some(Number(12.34)); 600]))
                .into(),
        ),
        response_p50_us: times.clone(),
        response_p99_us: times.clone(),
        response_max_us: times.clone(),
        service_p50_us: times.clone(),
        service_p99_us: times.clone(),
        service_max_us: times.clone(),
    };
    series.phases = vec![
        PhaseSpan {
            name: "recovery",
            from_ms: 7_200_000,
            to_ms: 7_200_000
        };
        100
    ];
    series.timeline.time_ms = vec![7_200_000; 600];
    series.timeline.groups = vec![group; 12];
    series.timeline.requesters = vec![
        RequesterLines {
            name: "storm".to_owned(),
            sent: rates.clone(),
            failed: vec![Some(Number(0.0)); 600]
        };
        12
    ];
    series.timeline.generator = GeneratorLines {
        lateness_p50_us: times.clone(),
        lateness_p99_us: times.clone(),
        lateness_max_us: times.clone(),
        cpu_percent: rates,
        rss_bytes: times,
    };
    let points = vec![(99.999_985, 1_234_567); 64];
    series.percentiles = vec![
        PercentileCurve {
            group: "steady".to_owned(),
            window: "baseline",
            kind: "response",
            count: 1_234_567,
            points
        };
        48
    ];
}

fn cluster_at_bounds(series: &mut SeriesFinding) {
    let node = NodeLine {
        node: 1,
        state: vec![Some("running".to_owned()); 600],
        cpu_percent: vec![Some(Number(98.76)); 600],
        memory_bytes: vec![Some(1_234_567_890); 600],
        under_replicated: vec![Some(2_000); 600],
        leaders: vec![Some(2_000); 600],
    };
    let lane = Lane {
        topic: TOPIC.to_owned(),
        partition: 1_234,
        events: vec![(7_200_000, Some(3), Some(1_000), vec![1, 2, 3], 3); 10_000 / 40],
        high_watermark: vec![(7_200_000, Some(1_234_567)); 600],
        ..Lane::default()
    };
    let leaders = LeaderLane {
        group: "steady".to_owned(),
        producer: 499,
        topic: TOPIC.to_owned(),
        partition: 1_999,
        events: vec![(7_200_000, Some(3)); 50],
        events_left_out: 1_234,
        known_until_ms: Some(7_200_000),
    };
    let counts = CountLane {
        group: "steady".to_owned(),
        producer: 499,
        topic: TOPIC.to_owned(),
        events: vec![(7_200_000, 1_234, Some("metadata_error".to_owned())); 50],
        events_left_out: 1_234,
        known_until_ms: Some(7_200_000),
    };
    series.brokers.time_ms = vec![7_200_000; 600];
    series.brokers.nodes = vec![node; 12];
    series.partitions.topics = vec![lane; 40];
    series.caches.leaders = vec![leaders; 200];
    series.caches.counts = vec![counts; 200];
}

fn outages_at_bounds(series: &mut SeriesFinding) {
    let row = |producer| OutageRow {
        group: "steady".to_owned(),
        producer,
        due_until_ms: Some(7_200_000),
    };
    let step = |step| OutageStep {
        step,
        requested_ms: 1_234_567,
        until_ms: Some(1_234_567),
        cells: vec![(99, 99, 12_345, true); 50],
    };
    series.outages.rows = (0..100).map(row).collect();
    series.outages.columns = (0..100)
        .map(|partition| OutageColumn {
            topic: TOPIC.to_owned(),
            partition,
        })
        .collect();
    series.outages.first_due_ms = vec![vec![Some(1_234_567); 100]; 100];
    series.outages.steps = (1..=400).map(step).collect();
}
