//! Records that are written while the metadata log is followed.

use chaos_common::clock::Clock;
use chaos_kafka::admin::Admin;
use chaos_kafka::raft::LogEntry;
use chaos_kafka::raft::record::MetadataRecord;

use super::create_topic;
use super::seen::Seen;

/// Creates topics one by one. Each must be reported once and in order: after its request, and then
/// as committed.
pub(super) async fn assert_each_is_reported(seen: &Seen, admin: &Admin, clock: &Clock) {
    for name in (0..16).map(|number| format!("quick-{number}")) {
        let before = seen.records().len();
        let requested = clock.now();
        create_topic(admin, &name, 2, 1, &[("retention.ms", "1000")]).await;
        seen.until(&name, |image| image.topic(&name.as_str().into()).is_some())
            .await;
        let mut records = seen.records().split_off(before);
        records.retain(|seen| {
            matches!(
                seen.record.entry,
                LogEntry::Metadata(MetadataRecord::Topic { .. })
            )
        });
        let [created] = &records[..] else {
            panic!("{name}: {records:?}")
        };
        assert!(
            requested <= created.arrived && Some(created.arrived) <= created.committed,
            "{name}: {created:?}"
        );
    }
}
