//! The CSV files of applications.

use std::path::Path;

use chaos_analysis::apps::model::{App, Timed};
use chaos_recording::error::Result;
use chaos_recording::files::{cell, replace_table};

const SECONDS: &str = "app,instance,second,acknowledged,fetched,reported_failed,metadata_requests,\
                       responses,errors,connections,bootstrap_connections,lost_connections,\
                       established,retried_batches,commits,injected_faults";

pub(super) fn write(folder: &Path, apps: &[App]) -> Result<()> {
    let seconds = apps.iter().flat_map(|app| {
        app.seconds.iter().map(|second| {
            let counts = &second.counts;
            let measured = |count| (!app.is_unmeasured()).then_some(count);
            let records = [
                measured(counts.acknowledged),
                measured(counts.fetched),
                app.is_verifiable().then_some(counts.reported_failed),
            ];
            let requests = [
                counts.metadata_requests,
                counts.responses,
                counts.errors.values().sum(),
            ];
            let connections = [
                counts.connections,
                counts.bootstrap_connections,
                counts.lost_connections,
                second.established,
            ];
            let rest = requests.into_iter().chain(connections).chain([
                counts.retried_batches,
                counts.commits,
                counts.injected_faults,
            ]);
            [
                app.name.clone(),
                second.instance.to_string(),
                second.second.to_string(),
            ]
            .into_iter()
            .chain(records.into_iter().chain(rest.map(Some)).map(cell))
        })
    });
    replace_table(&folder.join("app-seconds.csv"), SECONDS, seconds)?;
    if apps.iter().any(|app| !app.progress.is_empty()) {
        let progress = apps.iter().flat_map(|app| {
            app.progress.iter().map(|Timed { at_ms, what }| {
                [
                    app.name.clone(),
                    at_ms.to_string(),
                    cell(what.input),
                    what.done.to_string(),
                    cell(what.unread),
                    cell(what.committed_lag),
                ]
            })
        });
        replace_table(
            &folder.join("app-progress.csv"),
            "app,time_ms,input,done,unread,committed_lag",
            progress,
        )?;
    }
    let offsets = apps.iter().flat_map(|app| {
        app.offsets
            .iter()
            .map(move |(partition, samples)| (app, partition, samples))
    });
    let offsets = offsets.flat_map(|(app, partition, samples)| {
        samples.iter().map(|sample| {
            [
                app.name.clone(),
                partition.topic.to_string(),
                partition.partition.to_string(),
                sample.at_ms.to_string(),
                cell(sample.position),
                cell(sample.committed),
            ]
        })
    });
    replace_table(
        &folder.join("app-offsets.csv"),
        "app,topic,partition,time_ms,fetch_position,committed_offset",
        offsets,
    )
}
