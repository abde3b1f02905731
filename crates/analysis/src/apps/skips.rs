//! Turns the offsets that an application never fetched into records.

use super::model::{App, Skip};
use crate::count::Count;
use crate::{Analysis, retention};
use chaos_app_tracker::bug::BugKind;
use chaos_recording::apps::SkipReason;
use chaos_recording::files::millis;

impl Analysis {
    pub(super) fn count_skips(&self, app: &mut App) {
        let had_skips = !app.skips.is_empty();
        for skip in app.skips.iter_mut().map(|skip| &mut skip.what) {
            skip.records = self.records_in(&app.name, skip);
            skip.is_planned = skip.reason == SkipReason::Deleted && self.is_planned(skip);
        }
        // A consumer is right to pass over markers and aborted records.
        app.skips
            .retain(|skip| skip.what.records != Count::exactly(0));
        if had_skips && app.skips.is_empty() {
            app.bugs.retain(|bug| bug.bug != BugKind::OffsetJump);
        }
    }

    /// Deleted ranges cannot be read, and runs before 3.0.0 read none. The rest of the partition
    /// then shows whether each offset is a record.
    fn records_in(&self, app: &str, skip: &Skip) -> Count {
        let read = self.effects.skipped_records(app, &skip.partition, skip.to);
        if let Some(read) = read.filter(|read| {
            skip.reason != SkipReason::Deleted && (read.is_complete || read.records > 0)
        }) {
            return Count {
                at_least: read.records,
                is_exact: read.is_complete,
            };
        }
        match self.audit.offsets_without_data(&skip.partition) {
            0 => Count::exactly(skip.offsets),
            // A marker follows at least one record.
            _ if skip.reason == SkipReason::Deleted => Count::at_least(skip.offsets / 2),
            others => Count::at_least(
                skip.offsets
                    .saturating_sub(others)
                    .max(u64::from(skip.offsets > 1)),
            ),
        }
    }

    fn is_planned(&self, skip: &Skip) -> bool {
        let Some(plan) = &self.settings.plan else {
            return false;
        };
        let log = retention::Log {
            topic: skip.partition.topic.as_str(),
            oldest_ms: plan.phases.warmup.as_millis() as i64 + millis(self.last_us),
            bytes: self.audit.log_bytes(&skip.partition),
        };
        plan.deletes_records_of(&skip.partition.topic)
            || retention::can_remove_records(&self.settings, log)
    }
}
