//! Derives an application's consumer group from the wire, in place of a `[[consumer-groups]]`
//! section and the members' reports.

use std::collections::BTreeMap;
use std::time::Duration;

use super::model::ConsumerGroup;
use crate::apps::model::App;
use chaos_model::{Commit, EngineKind, GroupSpec};
use chaos_recording::apps::APP_ENGINE;

/// `None`: it reads nothing. The fields that the analysis does not use are left at their defaults.
pub(super) fn spec(app: &App) -> Option<GroupSpec> {
    let group = app.group()?;
    let mut config = BTreeMap::new();
    if group.is_static {
        config.insert("group.instance.id".to_owned(), app.name.clone());
    }
    if group.reads_committed {
        config.insert("isolation.level".to_owned(), "read_committed".to_owned());
    }
    Some(GroupSpec {
        name: app.name.clone(),
        count: 0,
        topics: app.inputs.iter().cloned().collect(),
        engine: EngineKind::Java,
        config,
        process: Duration::ZERO,
        on_assign: Duration::ZERO,
        commit: Commit::Auto,
        output: None,
        transaction: None,
        bootstrap: None,
    })
}

pub(super) fn completed(mut group: ConsumerGroup, app: &App) -> ConsumerGroup {
    if app.is_unmeasured() {
        group.history.forget_fetches();
        group.totals = group.history.totals(&|_| true);
        group.final_lag = None;
    }
    group.engine = APP_ENGINE;
    group.commit = "unknown";
    group.unread = app.work.as_ref().and_then(|work| work.unread);
    group.totals.skipped = app.audit.skipped;
    group.totals.reprocessed = app.audit.reprocessed;
    group.not_audited = Some(
        app.audit
            .not_audited
            .clone()
            .unwrap_or_else(|| format!("the wire does not show what `{}` processes", app.name)),
    );
    group
}
