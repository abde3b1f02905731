//! The name, unit, direction, windows and description of each metric.

use super::Direction::{AsPlanned, Higher, Lower};
use super::MetricId::*;
use super::RequestSource::{Producers, Requesters};
use super::Statistic::{Max, Mean, P50, P90, P95, P99, P999, P9999};
use super::Unit::*;
use super::{
    Audited as A, BacklogMetric, Direction, Fate, FlowMetric, Groups, MetricId, MetricRow, Point,
    RequestMeasure, RequestSource, Since, Stage, Statistic, Unit, Windows,
};
use crate::Window;
use crate::problem::Kind;

/// Windows and groups that many metrics have in common.
#[derive(Clone, Copy)]
struct MetricScope {
    windows: Windows,
    default_window: &'static Window,
    groups: Groups,
}

const RUN: MetricScope = MetricScope {
    windows: Windows::Any,
    default_window: &Window::Run,
    groups: Groups::Producers,
};
const BASELINE: MetricScope = MetricScope {
    windows: Windows::Any,
    default_window: &Window::Baseline,
    groups: Groups::Producers,
};
const ANY_STEPS: MetricScope = MetricScope {
    windows: Windows::Any,
    default_window: &Window::Steps,
    groups: Groups::Producers,
};
const STEPS: MetricScope = MetricScope {
    windows: Windows::OfSteps,
    default_window: &Window::Steps,
    groups: Groups::Producers,
};
const WHOLE: MetricScope = MetricScope {
    windows: Windows::Run,
    default_window: &Window::Run,
    groups: Groups::Producers,
};
const WHOLE_RUN: MetricScope = MetricScope {
    groups: Groups::None,
    ..WHOLE
};
const REQ_RUN: MetricScope = MetricScope {
    groups: Groups::Requesters,
    ..RUN
};
const REQ_BASELINE: MetricScope = MetricScope {
    groups: Groups::Requesters,
    ..BASELINE
};
const REQ_WHOLE: MetricScope = MetricScope {
    groups: Groups::Requesters,
    ..WHOLE
};
const CONSUMERS: MetricScope = MetricScope {
    windows: Windows::Phases,
    default_window: &Window::Baseline,
    groups: Groups::Consumers,
};
const CONSUMERS_RUN: MetricScope = MetricScope {
    default_window: &Window::Run,
    ..CONSUMERS
};
const CONSUMERS_WHOLE: MetricScope = MetricScope {
    groups: Groups::Consumers,
    ..WHOLE
};
const CLUSTER: MetricScope = MetricScope {
    groups: Groups::None,
    ..BASELINE
};
const CLUSTER_STEPS: MetricScope = MetricScope {
    groups: Groups::None,
    ..STEPS
};
const GENERATOR: MetricScope = MetricScope {
    windows: Windows::Phases,
    default_window: &Window::Baseline,
    groups: Groups::None,
};

fn row(
    metric: MetricId,
    name: &'static str,
    unit: Unit,
    direction: Direction,
    scope: MetricScope,
    about: &'static str,
) -> MetricRow {
    let MetricScope {
        windows,
        default_window,
        groups,
    } = scope;
    MetricRow {
        metric,
        name,
        unit,
        direction,
        windows,
        window: default_window.clone(),
        groups,
        about,
    }
}

/// Statistics of a distribution, each with the suffix of its metric's name.
type Points<P> = &'static [(P, &'static str)];

const MEDIAN_MAX: Points<Point> = &[(Point::Median, "median"), (Point::Max, "max")];
const MEDIAN_P99_MAX: Points<Point> = &[
    (Point::Median, "median"),
    (Point::P99, "p99"),
    (Point::Max, "max"),
];
const P50_P99_MAX: Points<Statistic> = &[(P50, "p50"), (P99, "p99"), (Max, "max")];
const UP_TO_P999: Points<Statistic> = &[
    (Mean, "mean"),
    (P50, "p50"),
    (P90, "p90"),
    (P95, "p95"),
    (P99, "p99"),
    (P999, "p99.9"),
    (Max, "max"),
];
const UP_TO_P9999: Points<Statistic> = &[
    (Mean, "mean"),
    (P50, "p50"),
    (P90, "p90"),
    (P95, "p95"),
    (P99, "p99"),
    (P999, "p99.9"),
    (P9999, "p99.99"),
    (Max, "max"),
];

/// The table is built once and lasts as long as the process, so its names can be leaked.
fn name(family: &str, member: &str) -> &'static str {
    format!("{family}.{member}").leak()
}

/// One row for each statistic of a distribution of times, of which shorter ones are better.
fn times<P: Copy>(
    metric: impl Fn(P) -> MetricId,
    family: &str,
    points: Points<P>,
    scope: MetricScope,
    about: &'static str,
) -> Vec<MetricRow> {
    points
        .iter()
        .map(|(point, member)| {
            row(
                metric(*point),
                name(family, member),
                Ms,
                Lower,
                scope,
                about,
            )
        })
        .collect()
}

/// All metrics, in the order of the documentation.
pub(super) fn metrics() -> Vec<MetricRow> {
    let flow = |metric, name, about| row(Flow(metric), name, Count, Lower, WHOLE_RUN, about);
    [
        records(),
        times(
            |at| Latency(Since::Due, at),
            "latency",
            UP_TO_P9999,
            BASELINE,
            "time from scheduled send to acknowledgement",
        ),
        times(
            |at| Latency(Since::Sent, at),
            "service",
            UP_TO_P9999,
            BASELINE,
            "time from actual send to acknowledgement",
        ),
        request_rates(Producers, "metadata-requests", Lower, RUN, BASELINE),
        producer_requests(),
        request_costs(Producers, "metadata-requests", RUN, BASELINE),
        request_rates(Requesters, "requesters", AsPlanned, REQ_RUN, REQ_BASELINE),
        times(
            EndToEnd,
            "end-to-end",
            UP_TO_P999,
            CONSUMERS,
            "time from scheduled send to receipt by a consumer",
        ),
        vec![
            row(
                ConsumersRecords,
                "consumers.records",
                Count,
                AsPlanned,
                CONSUMERS_RUN,
                "records received by consumers",
            ),
            row(
                RequestersOk,
                "requesters.ok",
                Count,
                AsPlanned,
                REQ_WHOLE,
                "Metadata requests that received a response",
            ),
            row(
                RequestersFailed,
                "requesters.failed",
                Count,
                Lower,
                REQ_WHOLE,
                "Metadata requests that received no response",
            ),
        ],
        request_costs(Requesters, "requesters", REQ_RUN, REQ_BASELINE),
        layers(),
        growth(),
        first_acks(),
        resources(),
        times(
            GeneratorLateness,
            "generator.lateness",
            P50_P99_MAX,
            GENERATOR,
            "delay of the load generator behind its schedule",
        ),
        vec![
            flow(
                FlowMetric::Missing,
                "flow.missing",
                "inputs of flows that had no output",
            ),
            flow(
                FlowMetric::Duplicated,
                "flow.duplicated",
                "inputs of flows that had more than one output",
            ),
            flow(
                FlowMetric::OutOfOrder,
                "flow.out-of-order",
                "inputs of flows whose output was out of order",
            ),
        ],
        consumer_throughput(),
    ]
    .concat()
}

fn consumer_throughput() -> Vec<MetricRow> {
    let backlog = |metric, name, unit, direction, about| {
        row(
            Backlog(metric),
            name,
            unit,
            direction,
            CONSUMERS_WHOLE,
            about,
        )
    };
    vec![
        row(
            ConsumersRecordsPerSecond,
            "consumers.records-per-second",
            PerSecond,
            Higher,
            CONSUMERS,
            "records received by consumers per second",
        ),
        backlog(
            BacklogMetric::Drain,
            "backlog.drain",
            Ms,
            Lower,
            "time from the first read of a backlog until the consumer has caught up",
        ),
        backlog(
            BacklogMetric::RecordsPerSecond,
            "backlog.records-per-second",
            PerSecond,
            Higher,
            "records read per second in that time",
        ),
        backlog(
            BacklogMetric::BytesPerSecond,
            "backlog.bytes-per-second",
            BytesPerSecond,
            Higher,
            "bytes of their values per second",
        ),
    ]
}

fn records() -> Vec<MetricRow> {
    let fate =
        |fate, name, direction, about| row(Records(fate), name, Count, direction, RUN, about);
    let harmed = |kind, name, about| row(Harmed(kind), name, Count, Lower, WHOLE, about);
    let audited = |class, name, about| row(Audited(class), name, Count, Lower, WHOLE, about);
    vec![
        fate(
            Fate::Due,
            "records.due",
            AsPlanned,
            "records scheduled for sending",
        ),
        fate(
            Fate::Sent,
            "records.sent",
            AsPlanned,
            "records passed to the client",
        ),
        fate(Fate::Ok, "records.ok", AsPlanned, "acknowledged records"),
        fate(
            Fate::Failed,
            "records.failed",
            Lower,
            "records that are known not to be in the log: failed, or indeterminate and not found",
        ),
        fate(
            Fate::Indeterminate,
            "records.indeterminate",
            Lower,
            "records with an unknown outcome, which may be in the log",
        ),
        row(
            Audited(A::Found),
            "records.found",
            Count,
            AsPlanned,
            WHOLE,
            "distinct records found by the audit",
        ),
        harmed(
            Kind::Lost,
            "records.lost",
            "acknowledged records missing from the log",
        ),
        harmed(
            Kind::Duplicated,
            "records.duplicated",
            "extra copies of records in the log",
        ),
        harmed(
            Kind::Reordered,
            "records.out-of-order",
            "records stored after a later record of the same producer and partition",
        ),
        audited(
            A::FailedFound,
            "records.failed-found",
            "records reported as failed but found in the log",
        ),
        audited(
            A::IndeterminateFound,
            "records.indeterminate-found",
            "indeterminate records found in the log",
        ),
        row(
            Audited(A::Corrupt),
            "records.corrupt",
            Count,
            Lower,
            WHOLE_RUN,
            "records with an invalid checksum",
        ),
        row(
            Audited(A::Foreign),
            "records.foreign",
            Count,
            Lower,
            WHOLE_RUN,
            "records not produced by this run",
        ),
        row(
            RecordsFailedPercent,
            "records.failed-percent",
            Percent,
            Lower,
            RUN,
            "failed records as a percentage of acknowledged, failed and indeterminate records",
        ),
        row(
            RecordsOkPerSecond,
            "records.ok-per-second",
            PerSecond,
            Higher,
            BASELINE,
            "acknowledged records per second",
        ),
        row(
            Outage(Point::Max),
            "outage.max",
            Ms,
            Lower,
            ANY_STEPS,
            "longest outage of any producer-partition pair; 0 if none",
        ),
        row(
            Outage(Point::P99),
            "outage.p99",
            Ms,
            Lower,
            ANY_STEPS,
            "99th percentile of outage duration; 0 if none",
        ),
        row(
            Outage(Point::Median),
            "outage.median",
            Ms,
            Lower,
            ANY_STEPS,
            "median outage duration; 0 if none",
        ),
        row(
            OutageStalled,
            "outage.stalled",
            Count,
            Lower,
            ANY_STEPS,
            "producer-partition pairs that had an outage",
        ),
        row(
            OutageHang,
            "outage.hang",
            Count,
            Lower,
            RUN,
            "producer-partition pairs that never recovered",
        ),
    ]
}

fn producer_requests() -> Vec<MetricRow> {
    let metric_row = |metric, member: &str, about| {
        row(
            metric,
            name("metadata-requests", member),
            Count,
            Lower,
            RUN,
            about,
        )
    };
    let by = |reason: &'static str, about| {
        metric_row(
            RequestsByReason(reason),
            &format!("by-{}", reason.replace('_', "-")),
            about,
        )
    };
    vec![
        metric_row(
            RequestsPerProducerMax,
            "per-producer",
            "maximum Metadata requests per producer",
        ),
        metric_row(
            RequestsPerProducerMedian,
            "per-producer.median",
            "median Metadata requests per producer",
        ),
        metric_row(
            RequestsPerProducerSecondMax,
            "per-producer-second.max",
            "peak Metadata requests of any producer in one second",
        ),
        metric_row(
            RequestsByAgePerProducerMax,
            "by-age.per-producer",
            "maximum periodic metadata refreshes per producer",
        ),
        by("start", "Metadata requests at client startup"),
        by("new_topic", "Metadata requests for a new topic"),
        by("age", "Metadata requests caused by `metadata.max.age.ms`"),
        by("disconnect", "Metadata requests after a disconnect"),
        by("produce_error", "Metadata requests after a Produce error"),
        by("metadata_error", "Metadata requests after a Metadata error"),
        by(
            "no_leader",
            "Metadata requests for a partition without a leader",
        ),
        by("rebootstrap", "Metadata requests after a rebootstrap"),
        by(
            "producer_id",
            "Metadata requests while obtaining a producer ID",
        ),
    ]
}

fn request_rates(
    client_kind: RequestSource,
    family: &str,
    direction: Direction,
    run: MetricScope,
    baseline: MetricScope,
) -> Vec<MetricRow> {
    let metric_row = |measure, member, unit, scope, about| {
        row(
            Requests(client_kind, measure),
            name(family, member),
            unit,
            direction,
            scope,
            about,
        )
    };
    let (total, about) = match client_kind {
        Producers => ("total", "Metadata requests sent by producers"),
        Requesters => ("sent", "Metadata requests sent by requesters"),
    };
    vec![
        metric_row(RequestMeasure::Total, total, Count, run, about),
        metric_row(
            RequestMeasure::PerSecond,
            "per-second",
            PerSecond,
            baseline,
            "Metadata request rate",
        ),
        metric_row(
            RequestMeasure::PerSecondMax,
            "per-second.max",
            Count,
            run,
            "peak Metadata requests of any group in one second",
        ),
        metric_row(
            RequestMeasure::PerSecondPer1000Clients,
            "per-second-per-1000-clients",
            PerSecond,
            baseline,
            "Metadata request rate scaled to 1,000 clients",
        ),
    ]
}

fn request_costs(
    client_kind: RequestSource,
    family: &str,
    run: MetricScope,
    baseline: MetricScope,
) -> Vec<MetricRow> {
    let metric_row = |measure, member, unit, scope, about| {
        row(
            Requests(client_kind, measure),
            name(family, member),
            unit,
            Lower,
            scope,
            about,
        )
    };
    let mut rows = vec![
        metric_row(
            RequestMeasure::RequestBytes,
            "request-bytes",
            Bytes,
            run,
            "total size of Metadata requests",
        ),
        metric_row(
            RequestMeasure::ResponseBytes,
            "response-bytes",
            Bytes,
            run,
            "total size of Metadata responses",
        ),
        metric_row(
            RequestMeasure::ResponseBytesPerSecond,
            "response-bytes-per-second",
            BytesPerSecond,
            baseline,
            "Metadata response throughput",
        ),
    ];
    let round_trip = |at| Requests(client_kind, RequestMeasure::RoundTrip(at));
    rows.extend(times(
        round_trip,
        &format!("{family}.round-trip"),
        P50_P99_MAX,
        baseline,
        "Metadata request round-trip time",
    ));
    rows
}

fn layers() -> Vec<MetricRow> {
    let metric_rows = |layer: &'static str, scope, about| {
        times(
            |at| Layer(layer, at),
            &format!("layer.{}", layer.replace('_', "-")),
            MEDIAN_MAX,
            scope,
            about,
        )
    };
    [
        metric_rows(
            "detected",
            CLUSTER_STEPS,
            "time from the step until the controller writes the change to the KRaft metadata log",
        ),
        metric_rows(
            "committed",
            CLUSTER_STEPS,
            "time from the step until the quorum commits the change",
        ),
        metric_rows(
            "fetched",
            CLUSTER_STEPS,
            "time from the step until a node fetches the change",
        ),
        metric_rows(
            "broker_cache",
            CLUSTER_STEPS,
            "time from the step until a broker's Metadata responses show the change",
        ),
        metric_rows(
            "servable",
            CLUSTER_STEPS,
            "time from the step until the new leader accepts requests",
        ),
        metric_rows(
            "client_cache",
            STEPS,
            "time from the step until a producer's metadata cache shows the change",
        ),
        metric_rows(
            "route",
            STEPS,
            "time from the step until a producer's requests reach the new leader",
        ),
        metric_rows(
            "delivery",
            STEPS,
            "time from the step until acknowledgements resume",
        ),
    ]
    .concat()
}

fn growth() -> Vec<MetricRow> {
    let metric_rows = |metric: fn(Point) -> MetricId, family, about| {
        times(metric, family, MEDIAN_P99_MAX, STEPS, about)
    };
    [
        metric_rows(
            GrowthCached,
            "growth.cached",
            "time from adding partitions until a producer's metadata cache shows them",
        ),
        metric_rows(
            GrowthFirstUse,
            "growth.first-use",
            "time from that cache update to the producer's first acknowledgement on a new \
             partition",
        ),
        vec![row(
            GrowthNever,
            "growth.never",
            Count,
            Lower,
            STEPS,
            "producers that never discovered the new partitions",
        )],
    ]
    .concat()
}

fn first_acks() -> Vec<MetricRow> {
    let metric_rows = |stage, family, about| {
        times(
            |at| FirstAck(stage, at),
            family,
            MEDIAN_P99_MAX,
            WHOLE,
            about,
        )
    };
    [
        metric_rows(
            Stage::Acknowledged,
            "first-ack",
            "time from producer creation to the first acknowledgement",
        ),
        metric_rows(
            Stage::Connected,
            "first-ack.connected",
            "time from producer creation to the first connection",
        ),
        metric_rows(
            Stage::Ready,
            "first-ack.ready",
            "time from producer creation to the first ApiVersions response",
        ),
        metric_rows(
            Stage::Metadata,
            "first-ack.metadata",
            "time from producer creation until the first topic is cached",
        ),
        metric_rows(
            Stage::ProducerId,
            "first-ack.producer-id",
            "time from producer creation until it has a producer ID",
        ),
    ]
    .concat()
}

fn resources() -> Vec<MetricRow> {
    let cached = |metric, name, about| row(metric, name, Count, AsPlanned, WHOLE, about);
    vec![
        cached(
            PartitionsCachedMin,
            "partitions.cached.min",
            "lowest cached partition count of a topic at the end of the run",
        ),
        cached(
            PartitionsCachedMax,
            "partitions.cached.max",
            "highest cached partition count of a topic at the end of the run",
        ),
        row(
            BlockedMetadata,
            "blocked.metadata",
            Ms,
            Lower,
            WHOLE,
            "time blocked waiting for metadata, over all producers",
        ),
        row(
            BlockedMemory,
            "blocked.memory",
            Ms,
            Lower,
            WHOLE,
            "time blocked waiting for buffer memory, over all producers",
        ),
        row(
            BrokerCpuPercent,
            "broker.cpu-percent",
            Percent,
            Lower,
            CLUSTER,
            "mean CPU usage per node, as a percentage of one core",
        ),
        row(
            BrokerCpuPercentMax,
            "broker.cpu-percent.max",
            Percent,
            Lower,
            CLUSTER,
            "peak CPU usage of any node in one second",
        ),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_leads_to_one_metric_and_back() {
        for info in MetricId::all() {
            assert_eq!(
                MetricId::find(info.name),
                Some(info.metric),
                "{}",
                info.name
            );
            assert_eq!(info.metric.name(), info.name);
            assert!(info.windows.know(&info.window), "{}", info.name);
            assert!(!info.about.is_empty());
        }
    }
}
