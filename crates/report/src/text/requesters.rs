//! The table of requester groups. The producers' own Metadata requests are in a separate table.

use super::groups::counts_by_name;
use super::head::or_dash;
use super::table::{Table, Titled};
use chaos_analysis::Findings;
use chaos_common::digits::{bytes, grouped};

pub(crate) fn requesters(findings: &Findings) -> Titled {
    let mut table = Table::new(&[
        "<group",
        "<requests",
        "clients",
        "topics",
        "partitions",
        "sent",
        "responses",
        "failed",
        "bytes in",
        "per response",
        "<errors",
    ]);
    for group in &findings.requesters {
        table.row([
            group.name.clone(),
            group.list.clone(),
            grouped(u64::from(group.requesters)),
            or_dash(group.topics_max.map(|topics| grouped(topics.into()))),
            or_dash(
                group
                    .partitions_max
                    .map(|partitions| grouped(partitions.into())),
            ),
            grouped(group.sent),
            grouped(group.ok),
            grouped(group.failed),
            bytes(group.response_bytes),
            or_dash(group.bytes_per_response.map(bytes)),
            counts_by_name(&group.errors),
        ]);
    }
    Titled::new(
        "Requesters: clients that only send Metadata requests",
        table,
    )
}
