//! A checked plan: no optional values left to guess, no spans, every name resolved.

pub use crate::model::{
    Action, Active, Arrivals, Asked, Asker, AuditSpec, Audited, Ceiling, ClientFault, ClientLinks, ClusterSpec, Comparison, Condition,
    ConsumerGroup, Down, Election, EngineKind, Expectation, ExpectationText, Fate, Groups, Layout, LimitChange, LinkAct, LinkNeeds, Load,
    Login, Metric, MetricInfo, NODE_USER, NODES_MAX, NetworkMode, Pace, PasswordSource, Phases, Plan, PlanSource, Point, ProducerGroup,
    PropertyChange, Quantile, RESERVED_PROPERTIES, Reassignment, RecordSpec, Replication, RequesterGroup, Reshape, SecuritySpec, Since,
    SmallDisk, Stage, Step, Target, TopicList, TopicSpec, Unit, Window, Windows,
};
