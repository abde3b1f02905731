//! Released modules under their released names, with their items under theirs. The crate itself does not use these paths.

/// Events ("facts" in the API and file names): the append-only stream from which every file, metric and chart of a run is derived.
pub mod fact {
    pub use crate::record::event::{
        AppEnvelope as AppFact, AuditCounts, AuditEnded, AuditPair, AuditPartition, ClientProcess, ConsumerInfo, ConsumerSecond,
        EpochStart, Event as Fact, GAP_MIN_US, GeneratorSecond, GroupEnvelope as GroupFact, GroupInfo, GroupSecond, LostPlace, LostRecords,
        Phase, RequesterInfo, RequesterSecond, RunEnvelope as RunFact, RunStarted, StepOutcome, TimedEvent as Stamped, Totals,
        UNKNOWN_REASON, WorkerEnvelope as WorkerFact,
    };
}

/// The bounded channel that carries events from engines, steps and phases, on any thread, to the writer in `run/`.
pub mod sink {
    pub use crate::record::channel::{CAPACITY, EventSink as FactSink, EventSource as FactSource, channel};
}

/// Reads `facts.jsonl`, tolerating a last line that a killed writer left incomplete.
pub mod read {
    pub use crate::record::event_reader::EventReader as FactReader;
}

/// Emits many events at once, no faster than the writer takes them.
pub mod last {
    pub use crate::record::bulk::emit_all as tell;
}

/// Observations of the cluster's metadata layers: the KRaft metadata log, each node's copy of it, each broker's metadata, and each leader's.
pub mod layer {
    pub use crate::record::layer_events::{
        BrokerReport as BrokerShows, BrokerState, ControllerChange, ControllerImage, ControllerRecord, Layer, PartitionState, ProbeSecond,
    };
}

/// Per-second metrics of one node, from the container engine and from the node's own responses.
pub mod broker {
    pub use crate::record::broker_second::{BrokerSecond, LedPartitions as Led, LogEnd, Usage};
}

/// Converts audit results to events.
pub mod facts {
    pub use crate::audit::events::{AuditContext as Circumstances, of};
}

/// A TCP proxy between clients and brokers that injects link faults, for all clients or for one group.
pub mod relay {
    pub use crate::cluster::proxy::{LinkProxy as Relay, PROBE_CLIENT_SUFFIX as LOOKER, ProxiedBroker as Leg};
}

/// Looks up a run's metrics by name, group and window, for expectations and comparisons.
pub mod figures {
    pub use crate::analyze::metrics::{Figure, FigureKey, Unknown};
}

/// The results of a comparison as plain values, for the tables and `compare.json`.
pub mod compare_findings {
    pub use crate::analyze::compare::results::{
        Basis, ComparisonFindings, DifferenceFinding, Drift, DriftFinding, Interval, Judgement, LeftOutRun, MetricFinding as FigureFinding,
        Permutations as Deals, RunFinding, Statistic as Middle, VariantFinding as CellFinding, VariantLatency as CellLatency,
        VariantMetric as CellFigure,
    };
}

/// The input of a comparison: runs with their metrics, grouped into variants.
pub mod compare_model {
    pub use crate::analyze::compare::runs::{
        LatencyPoints, MetricName as FigureName, RunMetric as RunFigure, RunMetrics as RunFigures, RunSeries, Unit, VariantRuns as CellRuns,
    };
}

/// Describes the findings of a comparison in sentences.
pub mod compare_words {
    pub use crate::analyze::compare::text::drift_tags;
}

/// Chart data for a run: time series, percentile curves, state lanes and an outage map.
pub mod series_findings {
    pub use crate::analyze::series::charts::{
        Caches, CountLane, GeneratorLines, GroupLines, Lane, Lanes, LeaderLane, NodeLine, NodeLines, OutageCell, OutageColumn, OutageMap,
        OutageRow, OutageStep, PartitionEvent, PercentileCurve, PhaseSpan, Points as Figures, RequesterLines, SeriesFinding, Timeline,
        UnreportedCaches as UntoldCaches,
    };
}

/// The results of the layer analysis as plain values, for the run's findings and `run.json`.
pub mod layers_findings {
    pub use crate::analyze::layers::results::{
        Bottleneck as Held, LayerFinding, LayerSpread, ProbeFinding, SegmentFinding, StageFinding, Waterfall,
    };
}

/// Encodes ApiVersions and Metadata requests, and decodes ApiVersions, Metadata and Produce responses into plain types.
pub mod wire_messages {
    pub use crate::kafka::wire::producer_messages::{
        API_VERSIONS_VERSION_MAX, DecodedApiVersions as ApiVersionsAnswer, DecodedMetadata as MetadataAnswer,
        DecodedPartition as PartitionAnswer, DecodedProduce as ProduceAnswer, DecodedTopic as TopicAnswer, ProducePartition,
        decode_api_versions, decode_metadata, decode_produce, encode_api_versions, encode_metadata,
    };
}

/// Encodes and decodes InitProducerId (KIP-98) for idempotent producers without transactions.
pub mod wire_producer_id {
    pub use crate::kafka::wire::init_producer_id::{
        DecodedProducerId as ProducerIdAnswer, decode_init_producer_id, encode_init_producer_id,
    };
}
