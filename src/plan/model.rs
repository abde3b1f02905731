//! The types of a checked plan: defaults are applied, names are resolved and spans are gone.

pub use crate::compat::action::{Action, Step};
pub use crate::compat::action::{Condition, Target};
pub use crate::compat::cluster::ClusterSpec;
pub use crate::compat::metric::Expectation;
pub use crate::compat::metric::ExpectationText;
pub use crate::compat::metric::Metric;
pub use crate::compat::metric::MetricInfo;
pub use crate::compat::plan::Plan;
pub use crate::model::{
    Active, Arrivals, AuditSpec, Audited, Ceiling, ClientFault, ClientLinks, Comparison, ConsumerGroup, Down, Election, EngineKind, Fate,
    Groups, Layout, LimitChange, LinkAct, LinkNeeds, Load, Login, NODE_USER, NODES_MAX, NetworkMode, Pace, PasswordSource, Phases,
    PlanSource, Point, ProducerGroup, PropertyChange, Quantile, RESERVED_PROPERTIES, Reassignment, RecordSpec, Replication,
    RequestMeasure as Asked, RequestSource as Asker, RequesterGroup, Reshape, SecuritySpec, Since, SmallDisk, Stage, TopicList, TopicSpec,
    Unit, Window, Windows,
};
