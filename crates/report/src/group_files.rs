//! The CSV files of consumer groups. Like `incidents.csv`, they are derived from the analysis.

use std::path::Path;

use chaos_analysis::groups::model::{ConsumerGroup, History, length_ms};
use chaos_causes::code;
use chaos_recording::error::Result;
use chaos_recording::files::{cell, millis, replace_table};

macro_rules! row {
    ($($cell:expr),* $(,)?) => { vec![$($cell.to_string()),*] };
}

type Rows = Vec<Vec<String>>;

/// The name of a file, its columns after `group`, and a group's rows.
type File = (&'static str, &'static str, fn(&History) -> Rows);

const FILES: [File; 6] = [
    (
        "group-lag.csv",
        "time_ms,lag,committed_lag,processed,reread,two_owners,commits,commit_failures,\
         follower_partitions",
        samples,
    ),
    (
        "group-rebalances.csv",
        "step,generation,start_ms,duration_ms,trigger,revoked,moved",
        rebalances,
    ),
    (
        "group-pauses.csv",
        "step,topic,partition,start_ms,duration_ms,resumed,cause,breakdown",
        pauses,
    ),
    (
        "group-owners.csv",
        "topic,partition,member,start_ms,end_ms",
        owners,
    ),
    (
        "group-audit.csv",
        "step,finding,topic,partition,first_offset,last_offset,records,time_ms",
        anomalies,
    ),
    ("group-totals.csv", "name,value", totals),
];

pub(super) fn write(folder: &Path, groups: &[ConsumerGroup]) -> Result<()> {
    FILES.iter().try_for_each(|(name, columns, rows)| {
        let rows = groups.iter().flat_map(|group| {
            rows(&group.history)
                .into_iter()
                .map(|row| [row![group.name], row].concat())
        });
        replace_table(&folder.join(name), &format!("group,{columns}"), rows)
    })
}

fn samples(history: &History) -> Rows {
    let rows = history.samples.iter().map(|(source, sample)| {
        let known = |count| (!history.is_from_wire).then_some(count);
        let counts = row![
            cell(history.of_fetches(sample.processed)),
            cell(known(sample.reread)),
            cell(known(sample.two_owners)),
            sample.commits,
            sample.commit_failures,
            cell(sample.from_followers)
        ];
        [
            row![
                millis(source.at_us),
                cell(sample.lag),
                cell(sample.committed_lag)
            ],
            counts,
        ]
        .concat()
    });
    rows.collect()
}

fn rebalances(history: &History) -> Rows {
    let rows = history.rebalances.iter().map(|(source, rebalance)| {
        row![
            cell(source.step),
            rebalance.generation,
            millis(rebalance.during.start),
            length_ms(&rebalance.during),
            code(rebalance.trigger),
            rebalance.revoked,
            rebalance.moved
        ]
    });
    rows.collect()
}

fn pauses(history: &History) -> Rows {
    let rows = history.pauses.iter().map(|(source, pause)| {
        let parts: Vec<String> = pause
            .breakdown
            .iter()
            .map(|part| format!("{}={}", part.cause.code(), part.duration_ms))
            .collect();
        let prefix = row![
            cell(source.step),
            pause.partition.topic,
            pause.partition.partition
        ];
        [
            prefix,
            row![
                millis(pause.during.start),
                length_ms(&pause.during),
                pause.resumed,
                pause.proof.reason.cause.code(),
                parts.join(" ")
            ],
        ]
        .concat()
    });
    rows.collect()
}

fn owners(history: &History) -> Rows {
    let rows = history.owners.iter().flat_map(|(name, owners)| {
        owners.iter().map(|(member, during)| {
            row![
                name.topic,
                name.partition,
                member,
                millis(during.start),
                millis(during.end)
            ]
        })
    });
    rows.collect()
}

fn anomalies(history: &History) -> Rows {
    let rows = history.anomalies.iter().flatten().map(|(source, anomaly)| {
        let prefix = row![
            cell(source.step),
            code(anomaly.kind),
            anomaly.partition.topic,
            anomaly.partition.partition
        ];
        [
            prefix,
            row![
                anomaly.first_offset,
                anomaly.last_offset,
                anomaly.records,
                millis(anomaly.at_us)
            ],
        ]
        .concat()
    });
    rows.collect()
}

fn totals(history: &History) -> Rows {
    let totals = serde_json::json!(history.totals(&|_| true));
    let known = |name: &str, value: Option<i64>| match name {
        "processed" | "paused_partitions" | "paused_at_end" | "longest_pause_ms"
        | "longest_blocked_ms" => history.of_fetches(value?),
        _ => value,
    };
    totals
        .as_object()
        .into_iter()
        .flatten()
        .map(|(name, value)| row![name, cell(known(name, value.as_i64()))])
        .collect()
}
