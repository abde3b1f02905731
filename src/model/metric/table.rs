//! All metrics with their names, units, windows and a line on each.

use super::Asker::{Producers, Requesters};
use super::MetricId::*;
use super::Unit::*;
use super::{Asked, Audited as A, Fate, Groups, MetricId, MetricRow, Point, Quantile, Since, Stage, Unit, Windows};
use crate::model::Window;

/// Windows and groups that many metrics have in common.
#[derive(Clone, Copy)]
struct Scope {
    windows: Windows,
    usual: Usual,
    groups: Groups,
}

/// The window that is meant where none is given.
#[derive(Clone, Copy)]
enum Usual {
    Run,
    Baseline,
    Steps,
}

const RUN: Scope = Scope { windows: Windows::Any, usual: Usual::Run, groups: Groups::Producers };
const BASELINE: Scope = Scope { windows: Windows::Any, usual: Usual::Baseline, groups: Groups::Producers };
const ANY_STEPS: Scope = Scope { windows: Windows::Any, usual: Usual::Steps, groups: Groups::Producers };
const STEPS: Scope = Scope { windows: Windows::OfSteps, usual: Usual::Steps, groups: Groups::Producers };
const WHOLE: Scope = Scope { windows: Windows::Run, usual: Usual::Run, groups: Groups::Producers };
const WHOLE_RUN: Scope = Scope { groups: Groups::None, ..WHOLE };
const REQ_RUN: Scope = Scope { groups: Groups::Requesters, ..RUN };
const REQ_BASELINE: Scope = Scope { groups: Groups::Requesters, ..BASELINE };
const REQ_WHOLE: Scope = Scope { groups: Groups::Requesters, ..WHOLE };
const CONSUMERS: Scope = Scope { windows: Windows::Phases, usual: Usual::Baseline, groups: Groups::Consumers };
const CONSUMERS_RUN: Scope = Scope { usual: Usual::Run, ..CONSUMERS };
const CLUSTER: Scope = Scope { groups: Groups::None, ..BASELINE };
const CLUSTER_STEPS: Scope = Scope { groups: Groups::None, ..STEPS };
const GENERATOR: Scope = Scope { windows: Windows::Phases, usual: Usual::Baseline, groups: Groups::None };

const fn row(metric: MetricId, name: &'static str, unit: Unit, scope: Scope, about: &'static str) -> MetricRow {
    let Scope { windows, usual, groups } = scope;
    let window = match usual {
        Usual::Run => Window::Run,
        Usual::Baseline => Window::Baseline,
        Usual::Steps => Window::Steps,
    };
    MetricRow { metric, name, unit, windows, window, groups, about }
}

/// All metrics, in the order of the documentation.
pub(super) static METRICS: &[MetricRow] = &[
    row(Records(Fate::Due), "records.due", Count, RUN, "records scheduled for sending"),
    row(Records(Fate::Sent), "records.sent", Count, RUN, "records passed to the client"),
    row(Records(Fate::Ok), "records.ok", Count, RUN, "acknowledged records"),
    row(Records(Fate::Failed), "records.failed", Count, RUN, "failed records that are known not to be in the log"),
    row(Records(Fate::Indeterminate), "records.indeterminate", Count, RUN, "records with an unknown outcome, which may be in the log"),
    row(Audited(A::Found), "records.found", Count, WHOLE, "distinct records found by the audit"),
    row(Audited(A::Lost), "records.lost", Count, WHOLE, "acknowledged records missing from the log"),
    row(Audited(A::Duplicated), "records.duplicated", Count, WHOLE, "extra copies of records in the log"),
    row(
        Audited(A::OutOfOrder),
        "records.out-of-order",
        Count,
        WHOLE,
        "records stored after a later record of the same producer and partition",
    ),
    row(Audited(A::FailedFound), "records.failed-found", Count, WHOLE, "records reported as failed but found in the log"),
    row(Audited(A::IndeterminateFound), "records.indeterminate-found", Count, WHOLE, "indeterminate records found in the log"),
    row(Audited(A::Corrupt), "records.corrupt", Count, WHOLE_RUN, "records with an invalid checksum"),
    row(Audited(A::Foreign), "records.foreign", Count, WHOLE_RUN, "records not produced by this run"),
    row(
        RecordsFailedPercent,
        "records.failed-percent",
        Percent,
        RUN,
        "failed records as a percentage of acknowledged, failed and indeterminate records",
    ),
    row(RecordsOkPerSecond, "records.ok-per-second", PerSecond, BASELINE, "acknowledged records per second"),
    row(Outage(Point::Max), "outage.max", Ms, ANY_STEPS, "longest outage of any producer-partition pair; 0 if none"),
    row(Outage(Point::P99), "outage.p99", Ms, ANY_STEPS, "99th percentile of outage duration; 0 if none"),
    row(Outage(Point::Median), "outage.median", Ms, ANY_STEPS, "median outage duration; 0 if none"),
    row(OutageStalled, "outage.stalled", Count, ANY_STEPS, "producer-partition pairs that had an outage"),
    row(OutageHang, "outage.hang", Count, RUN, "producer-partition pairs that never recovered"),
    row(Latency(Since::Due, Quantile::P50), "latency.p50", Ms, BASELINE, "time from scheduled send to acknowledgement"),
    row(Latency(Since::Due, Quantile::P90), "latency.p90", Ms, BASELINE, "time from scheduled send to acknowledgement"),
    row(Latency(Since::Due, Quantile::P99), "latency.p99", Ms, BASELINE, "time from scheduled send to acknowledgement"),
    row(Latency(Since::Due, Quantile::P999), "latency.p99.9", Ms, BASELINE, "time from scheduled send to acknowledgement"),
    row(Latency(Since::Due, Quantile::P9999), "latency.p99.99", Ms, BASELINE, "time from scheduled send to acknowledgement"),
    row(Latency(Since::Due, Quantile::Max), "latency.max", Ms, BASELINE, "time from scheduled send to acknowledgement"),
    row(Latency(Since::Sent, Quantile::P50), "service.p50", Ms, BASELINE, "time from actual send to acknowledgement"),
    row(Latency(Since::Sent, Quantile::P90), "service.p90", Ms, BASELINE, "time from actual send to acknowledgement"),
    row(Latency(Since::Sent, Quantile::P99), "service.p99", Ms, BASELINE, "time from actual send to acknowledgement"),
    row(Latency(Since::Sent, Quantile::P999), "service.p99.9", Ms, BASELINE, "time from actual send to acknowledgement"),
    row(Latency(Since::Sent, Quantile::P9999), "service.p99.99", Ms, BASELINE, "time from actual send to acknowledgement"),
    row(Latency(Since::Sent, Quantile::Max), "service.max", Ms, BASELINE, "time from actual send to acknowledgement"),
    row(Requests(Producers, Asked::Total), "metadata-requests.total", Count, RUN, "Metadata requests sent by producers"),
    row(Requests(Producers, Asked::PerSecond), "metadata-requests.per-second", PerSecond, BASELINE, "Metadata request rate"),
    row(
        Requests(Producers, Asked::PerSecondMax),
        "metadata-requests.per-second.max",
        Count,
        RUN,
        "peak Metadata requests of any group in one second",
    ),
    row(
        Requests(Producers, Asked::PerSecondPer1000Clients),
        "metadata-requests.per-second-per-1000-clients",
        PerSecond,
        BASELINE,
        "Metadata request rate scaled to 1,000 clients",
    ),
    row(RequestsPerProducerMax, "metadata-requests.per-producer", Count, RUN, "maximum Metadata requests per producer"),
    row(RequestsPerProducerMedian, "metadata-requests.per-producer.median", Count, RUN, "median Metadata requests per producer"),
    row(
        RequestsPerProducerSecondMax,
        "metadata-requests.per-producer-second.max",
        Count,
        RUN,
        "peak Metadata requests of any producer in one second",
    ),
    row(
        RequestsByAgePerProducerMax,
        "metadata-requests.by-age.per-producer",
        Count,
        RUN,
        "maximum periodic metadata refreshes per producer",
    ),
    row(RequestsByReason("start"), "metadata-requests.by-start", Count, RUN, "Metadata requests at client startup"),
    row(RequestsByReason("new_topic"), "metadata-requests.by-new-topic", Count, RUN, "Metadata requests for a new topic"),
    row(RequestsByReason("age"), "metadata-requests.by-age", Count, RUN, "Metadata requests caused by `metadata.max.age.ms`"),
    row(RequestsByReason("disconnect"), "metadata-requests.by-disconnect", Count, RUN, "Metadata requests after a disconnect"),
    row(RequestsByReason("produce_error"), "metadata-requests.by-produce-error", Count, RUN, "Metadata requests after a Produce error"),
    row(RequestsByReason("metadata_error"), "metadata-requests.by-metadata-error", Count, RUN, "Metadata requests after a Metadata error"),
    row(RequestsByReason("no_leader"), "metadata-requests.by-no-leader", Count, RUN, "Metadata requests for a partition without a leader"),
    row(RequestsByReason("rebootstrap"), "metadata-requests.by-rebootstrap", Count, RUN, "Metadata requests after a rebootstrap"),
    row(RequestsByReason("producer_id"), "metadata-requests.by-producer-id", Count, RUN, "Metadata requests while obtaining a producer ID"),
    row(Requests(Producers, Asked::RequestBytes), "metadata-requests.request-bytes", Bytes, RUN, "total size of Metadata requests"),
    row(Requests(Producers, Asked::ResponseBytes), "metadata-requests.response-bytes", Bytes, RUN, "total size of Metadata responses"),
    row(
        Requests(Producers, Asked::ResponseBytesPerSecond),
        "metadata-requests.response-bytes-per-second",
        BytesPerSecond,
        BASELINE,
        "Metadata response throughput",
    ),
    row(
        Requests(Producers, Asked::RoundTrip(Quantile::P50)),
        "metadata-requests.round-trip.p50",
        Ms,
        BASELINE,
        "Metadata request round-trip time",
    ),
    row(
        Requests(Producers, Asked::RoundTrip(Quantile::P99)),
        "metadata-requests.round-trip.p99",
        Ms,
        BASELINE,
        "Metadata request round-trip time",
    ),
    row(
        Requests(Producers, Asked::RoundTrip(Quantile::Max)),
        "metadata-requests.round-trip.max",
        Ms,
        BASELINE,
        "Metadata request round-trip time",
    ),
    row(Requests(Requesters, Asked::Total), "requesters.sent", Count, REQ_RUN, "Metadata requests sent by requesters"),
    row(Requests(Requesters, Asked::PerSecond), "requesters.per-second", PerSecond, REQ_BASELINE, "Metadata request rate"),
    row(
        Requests(Requesters, Asked::PerSecondMax),
        "requesters.per-second.max",
        Count,
        REQ_RUN,
        "peak Metadata requests of any group in one second",
    ),
    row(
        Requests(Requesters, Asked::PerSecondPer1000Clients),
        "requesters.per-second-per-1000-clients",
        PerSecond,
        REQ_BASELINE,
        "Metadata request rate scaled to 1,000 clients",
    ),
    row(EndToEnd(Quantile::P50), "end-to-end.p50", Ms, CONSUMERS, "time from scheduled send to receipt by a consumer"),
    row(EndToEnd(Quantile::P90), "end-to-end.p90", Ms, CONSUMERS, "time from scheduled send to receipt by a consumer"),
    row(EndToEnd(Quantile::P99), "end-to-end.p99", Ms, CONSUMERS, "time from scheduled send to receipt by a consumer"),
    row(EndToEnd(Quantile::P999), "end-to-end.p99.9", Ms, CONSUMERS, "time from scheduled send to receipt by a consumer"),
    row(EndToEnd(Quantile::Max), "end-to-end.max", Ms, CONSUMERS, "time from scheduled send to receipt by a consumer"),
    row(ConsumersRecords, "consumers.records", Count, CONSUMERS_RUN, "records received by consumers"),
    row(RequestersOk, "requesters.ok", Count, REQ_WHOLE, "Metadata requests that received a response"),
    row(RequestersFailed, "requesters.failed", Count, REQ_WHOLE, "Metadata requests that received no response"),
    row(Requests(Requesters, Asked::RequestBytes), "requesters.request-bytes", Bytes, REQ_RUN, "total size of Metadata requests"),
    row(Requests(Requesters, Asked::ResponseBytes), "requesters.response-bytes", Bytes, REQ_RUN, "total size of Metadata responses"),
    row(
        Requests(Requesters, Asked::ResponseBytesPerSecond),
        "requesters.response-bytes-per-second",
        BytesPerSecond,
        REQ_BASELINE,
        "Metadata response throughput",
    ),
    row(
        Requests(Requesters, Asked::RoundTrip(Quantile::P50)),
        "requesters.round-trip.p50",
        Ms,
        REQ_BASELINE,
        "Metadata request round-trip time",
    ),
    row(
        Requests(Requesters, Asked::RoundTrip(Quantile::P99)),
        "requesters.round-trip.p99",
        Ms,
        REQ_BASELINE,
        "Metadata request round-trip time",
    ),
    row(
        Requests(Requesters, Asked::RoundTrip(Quantile::Max)),
        "requesters.round-trip.max",
        Ms,
        REQ_BASELINE,
        "Metadata request round-trip time",
    ),
    row(
        Layer("detected", Point::Median),
        "layer.detected.median",
        Ms,
        CLUSTER_STEPS,
        "time from the step until the controller writes the change to the KRaft metadata log",
    ),
    row(
        Layer("detected", Point::Max),
        "layer.detected.max",
        Ms,
        CLUSTER_STEPS,
        "time from the step until the controller writes the change to the KRaft metadata log",
    ),
    row(
        Layer("committed", Point::Median),
        "layer.committed.median",
        Ms,
        CLUSTER_STEPS,
        "time from the step until the quorum commits the change",
    ),
    row(Layer("committed", Point::Max), "layer.committed.max", Ms, CLUSTER_STEPS, "time from the step until the quorum commits the change"),
    row(Layer("fetched", Point::Median), "layer.fetched.median", Ms, CLUSTER_STEPS, "time from the step until a node fetches the change"),
    row(Layer("fetched", Point::Max), "layer.fetched.max", Ms, CLUSTER_STEPS, "time from the step until a node fetches the change"),
    row(
        Layer("broker_cache", Point::Median),
        "layer.broker-cache.median",
        Ms,
        CLUSTER_STEPS,
        "time from the step until a broker's Metadata responses show the change",
    ),
    row(
        Layer("broker_cache", Point::Max),
        "layer.broker-cache.max",
        Ms,
        CLUSTER_STEPS,
        "time from the step until a broker's Metadata responses show the change",
    ),
    row(
        Layer("servable", Point::Median),
        "layer.servable.median",
        Ms,
        CLUSTER_STEPS,
        "time from the step until the new leader accepts requests",
    ),
    row(Layer("servable", Point::Max), "layer.servable.max", Ms, CLUSTER_STEPS, "time from the step until the new leader accepts requests"),
    row(
        Layer("client_cache", Point::Median),
        "layer.client-cache.median",
        Ms,
        STEPS,
        "time from the step until a producer's metadata cache shows the change",
    ),
    row(
        Layer("client_cache", Point::Max),
        "layer.client-cache.max",
        Ms,
        STEPS,
        "time from the step until a producer's metadata cache shows the change",
    ),
    row(
        Layer("route", Point::Median),
        "layer.route.median",
        Ms,
        STEPS,
        "time from the step until a producer's requests reach the new leader",
    ),
    row(Layer("route", Point::Max), "layer.route.max", Ms, STEPS, "time from the step until a producer's requests reach the new leader"),
    row(Layer("delivery", Point::Median), "layer.delivery.median", Ms, STEPS, "time from the step until acknowledgements resume"),
    row(Layer("delivery", Point::Max), "layer.delivery.max", Ms, STEPS, "time from the step until acknowledgements resume"),
    row(
        GrowthCached(Point::Median),
        "growth.cached.median",
        Ms,
        STEPS,
        "time from adding partitions until a producer's metadata cache shows them",
    ),
    row(
        GrowthCached(Point::P99),
        "growth.cached.p99",
        Ms,
        STEPS,
        "time from adding partitions until a producer's metadata cache shows them",
    ),
    row(
        GrowthCached(Point::Max),
        "growth.cached.max",
        Ms,
        STEPS,
        "time from adding partitions until a producer's metadata cache shows them",
    ),
    row(
        GrowthFirstUse(Point::Median),
        "growth.first-use.median",
        Ms,
        STEPS,
        "time from adding partitions to the first acknowledgement on one of them",
    ),
    row(
        GrowthFirstUse(Point::P99),
        "growth.first-use.p99",
        Ms,
        STEPS,
        "time from adding partitions to the first acknowledgement on one of them",
    ),
    row(
        GrowthFirstUse(Point::Max),
        "growth.first-use.max",
        Ms,
        STEPS,
        "time from adding partitions to the first acknowledgement on one of them",
    ),
    row(GrowthNever, "growth.never", Count, STEPS, "producers that never discovered the new partitions"),
    row(
        FirstAck(Stage::Acknowledged, Point::Median),
        "first-ack.median",
        Ms,
        WHOLE,
        "time from producer creation to the first acknowledgement",
    ),
    row(FirstAck(Stage::Acknowledged, Point::P99), "first-ack.p99", Ms, WHOLE, "time from producer creation to the first acknowledgement"),
    row(FirstAck(Stage::Acknowledged, Point::Max), "first-ack.max", Ms, WHOLE, "time from producer creation to the first acknowledgement"),
    row(
        FirstAck(Stage::Connected, Point::Median),
        "first-ack.connected.median",
        Ms,
        WHOLE,
        "time from producer creation to the first connection",
    ),
    row(
        FirstAck(Stage::Connected, Point::P99),
        "first-ack.connected.p99",
        Ms,
        WHOLE,
        "time from producer creation to the first connection",
    ),
    row(
        FirstAck(Stage::Connected, Point::Max),
        "first-ack.connected.max",
        Ms,
        WHOLE,
        "time from producer creation to the first connection",
    ),
    row(
        FirstAck(Stage::Ready, Point::Median),
        "first-ack.ready.median",
        Ms,
        WHOLE,
        "time from producer creation to the first ApiVersions response",
    ),
    row(
        FirstAck(Stage::Ready, Point::P99),
        "first-ack.ready.p99",
        Ms,
        WHOLE,
        "time from producer creation to the first ApiVersions response",
    ),
    row(
        FirstAck(Stage::Ready, Point::Max),
        "first-ack.ready.max",
        Ms,
        WHOLE,
        "time from producer creation to the first ApiVersions response",
    ),
    row(
        FirstAck(Stage::Metadata, Point::Median),
        "first-ack.metadata.median",
        Ms,
        WHOLE,
        "time from producer creation until the first topic is cached",
    ),
    row(
        FirstAck(Stage::Metadata, Point::P99),
        "first-ack.metadata.p99",
        Ms,
        WHOLE,
        "time from producer creation until the first topic is cached",
    ),
    row(
        FirstAck(Stage::Metadata, Point::Max),
        "first-ack.metadata.max",
        Ms,
        WHOLE,
        "time from producer creation until the first topic is cached",
    ),
    row(
        FirstAck(Stage::ProducerId, Point::Median),
        "first-ack.producer-id.median",
        Ms,
        WHOLE,
        "time from producer creation until it has a producer ID",
    ),
    row(
        FirstAck(Stage::ProducerId, Point::P99),
        "first-ack.producer-id.p99",
        Ms,
        WHOLE,
        "time from producer creation until it has a producer ID",
    ),
    row(
        FirstAck(Stage::ProducerId, Point::Max),
        "first-ack.producer-id.max",
        Ms,
        WHOLE,
        "time from producer creation until it has a producer ID",
    ),
    row(PartitionsCachedMin, "partitions.cached.min", Count, WHOLE, "lowest cached partition count of a topic at the end of the run"),
    row(PartitionsCachedMax, "partitions.cached.max", Count, WHOLE, "highest cached partition count of a topic at the end of the run"),
    row(BlockedMetadata, "blocked.metadata", Ms, WHOLE, "time blocked waiting for metadata, over all producers"),
    row(BlockedMemory, "blocked.memory", Ms, WHOLE, "time blocked waiting for buffer memory, over all producers"),
    row(BrokerCpuPercent, "broker.cpu-percent", Percent, CLUSTER, "mean CPU usage per node, as a percentage of one core"),
    row(BrokerCpuPercentMax, "broker.cpu-percent.max", Percent, CLUSTER, "peak CPU usage of any node in one second"),
    row(GeneratorLateness(Quantile::P50), "generator.lateness.p50", Ms, GENERATOR, "delay of the load generator behind its schedule"),
    row(GeneratorLateness(Quantile::P99), "generator.lateness.p99", Ms, GENERATOR, "delay of the load generator behind its schedule"),
    row(GeneratorLateness(Quantile::Max), "generator.lateness.max", Ms, GENERATOR, "delay of the load generator behind its schedule"),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_leads_to_one_metric_and_back() {
        for info in MetricId::all() {
            assert_eq!(MetricId::find(info.name), Some(info.metric), "{}", info.name);
            assert_eq!(info.metric.name(), info.name);
            assert!(info.windows.know(&info.window), "{}", info.name);
            assert!(!info.about.is_empty());
        }
    }
}
