//! Requests that a broker rejected because of their version.

use super::model::App;
use chaos_common::ids::BrokerId;
use chaos_kafka::wire::names::api_name;

#[derive(Clone, Debug)]
pub(crate) struct UnsupportedRequest {
    pub(crate) at_ms: i64,
    pub(super) node: BrokerId,
    pub(super) api: i16,
    pub(super) version: i16,
    /// The versions that the broker supports.
    pub(super) lowest: i16,
    pub(super) highest: i16,
}

impl UnsupportedRequest {
    pub(crate) fn describe(&self, app: &str) -> String {
        let Self {
            node,
            version,
            lowest,
            highest,
            ..
        } = self;
        format!(
            "`{app}` sent a {} request of version {version}; broker {node} supports versions \
             {lowest} to {highest}",
            api_name(self.api)
        )
    }
}

impl App {
    /// Its Produce and Fetch requests whose version the broker has removed. The proxy does not
    /// decode them, so no stall shows their records.
    pub(crate) fn obsolete_requests(&self) -> impl Iterator<Item = &UnsupportedRequest> {
        self.unsupported.iter().filter(|request| {
            request.version < request.lowest
                && ["Produce", "Fetch"].contains(&api_name(request.api).as_str())
        })
    }

    /// Whether the outages on the wire are only a lower bound.
    pub fn has_unseen_outages(&self) -> bool {
        self.writes_without_acks() || self.obsolete_requests().next().is_some()
    }
}
