//! Requesters: clients that send nothing but Metadata requests.

use super::Active;
use chaos_common::ids::TopicName;

/// A group of identical requesters.
#[derive(Clone, Debug, PartialEq)]
pub struct RequesterGroup {
    /// The group's name; client ids are `NAME-0`, `NAME-1`, ...
    pub name: String,
    /// The number of requesters. Each has its own connection.
    pub count: u32,
    /// Requests per second per requester.
    pub rate_per_second: f64,
    /// The topics that they request.
    pub list: TopicList,
    /// When they send requests.
    pub active: Active,
}

/// The topics that a Metadata request names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TopicList {
    /// A null list, which requests all topics, as admin tools and old clients do.
    All,
    /// An empty list, which requests only the brokers.
    Nothing,
    /// The listed topics.
    Named(Vec<TopicName>),
}
