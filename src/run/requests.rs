//! `requests.csv`: the number of requests that each broker served per client.
//!
//! The counts come from the brokers' request logs after the load, not from events.

use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;

use chaos_cluster::runtime::Deployment;
use chaos_cluster::{ClusterError, SavedLog, SavedLogs};
use chaos_common::clock::Clock;
use chaos_common::ids::BrokerId;
use chaos_kafka::admin::Admin;
use chaos_model::ClusterConfig;
use chaos_recording::error::RecordError;
use chaos_recording::files::{TableWriter, replace};

pub(super) const REQUESTS: &str = "requests.csv";

const COLUMNS: [&str; 4] = ["node", "client", "request", "count"];

/// Client id prefix of the requests that mark the end of a run in the logs.
const MARKER: &str = "chaos log marker ";
const NETWORK_THREADS: u16 = 3;
const MARKER_TIMEOUT: Duration = Duration::from_secs(2);
const LOG_TIMEOUT: Duration = Duration::from_secs(15);

/// Saves the logs once they contain every completed request, and returns whether that happened in
/// time.
///
/// A network thread logs a request after it has responded, but before it handles the next one.
/// Connections are assigned to the threads in turn, so one marker request per thread, each on a new
/// connection, is logged after everything that the run sent.
pub(super) async fn collect(
    cluster: &dyn Deployment,
    spec: &ClusterConfig,
    folder: &Path,
    clock: &Clock,
) -> Result<(SavedLogs, bool), ClusterError> {
    let threads = spec
        .config
        .get("num.network.threads")
        .and_then(|count| count.parse().ok())
        .unwrap_or(NETWORK_THREADS);
    let targets = cluster
        .nodes()
        .iter()
        .flat_map(|node| (0..threads).map(move |thread| (node, format!("{MARKER}{thread}"))));
    let requests = targets.map(async |(node, client)| {
        let admin = Admin::new(
            Vec::new(),
            cluster.access().clients.named(&client),
            clock.clone(),
        )
        .with_call_timeout(MARKER_TIMEOUT);
        // A broker that is down has nothing more to log.
        admin
            .metadata_of(node.client_listener.as_ref()?, Some(&[]))
            .await
            .ok()
            .map(|_| (node.id, client))
    });
    let markers: Vec<_> = join_all(requests).await.into_iter().flatten().collect();
    let deadline = clock.now() + LOG_TIMEOUT;
    loop {
        let saved = cluster.collect_logs(folder).await?;
        let is_complete = !saved.logs.iter().any(|log| lacks_marker(log, &markers));
        if is_complete || clock.now() >= deadline {
            return Ok((saved, is_complete));
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

/// A log without request counts will never show a marker, and is not waited for.
fn lacks_marker(log: &SavedLog, markers: &[(BrokerId, String)]) -> bool {
    let Some(counts) = log.requests.as_ref().filter(|counts| !counts.is_empty()) else {
        return false;
    };
    markers.iter().any(|(node, client)| {
        *node == log.node && !counts.contains_key(&(client.clone(), "METADATA".to_owned()))
    })
}

/// Writes the table. Returns `Ok(false)` without writing if any node's requests cannot be counted,
/// because the totals would be too low.
pub(super) fn write(path: &Path, logs: &[SavedLog]) -> Result<bool, RecordError> {
    let Some(counts) = logs
        .iter()
        .map(|log| Some((log.node, log.requests.as_ref()?)))
        .collect::<Option<Vec<_>>>()
    else {
        return Ok(false);
    };
    // The readiness check always sends requests, so empty counts mean that request logging was off.
    if counts.iter().all(|(_, requests)| requests.is_empty()) {
        return Ok(false);
    }
    let csv_error = |source| RecordError::Csv {
        path: path.to_path_buf(),
        source,
    };
    let mut table = TableWriter::new(Vec::new());
    table.write_record(COLUMNS).map_err(csv_error)?;
    for (node, requests) in counts {
        for ((client, request), count) in requests
            .iter()
            .filter(|((client, _), _)| !client.starts_with(MARKER))
        {
            table
                .write_record([&node.to_string(), client, request, &count.to_string()])
                .map_err(csv_error)?;
        }
    }
    let content = table.into_inner().map_err(RecordError::io("write", path))?;
    replace(path, &content)?;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_cluster::RequestCounts;

    fn log(node: i32, requests: Option<RequestCounts>) -> SavedLog {
        SavedLog {
            node: BrokerId(node),
            path: format!("broker-{node}.log").into(),
            bytes_cut: 0,
            requests,
        }
    }

    fn metadata(client: &str) -> ((String, String), u64) {
        ((client.to_owned(), "METADATA".to_owned()), 3)
    }

    #[test]
    fn a_log_is_incomplete_until_it_has_every_marker_of_its_broker() {
        let markers = [(1, "m0"), (1, "m1"), (2, "m2")]
            .map(|(node, client)| (BrokerId(node), client.to_owned()));
        let lacks = |clients: &[&str]| {
            lacks_marker(
                &log(1, Some(clients.iter().copied().map(metadata).collect())),
                &markers,
            )
        };
        assert_eq!(
            [
                lacks(&["a-0"]),
                lacks(&["m1"]),
                lacks(&["m0", "m1"]),
                lacks(&[])
            ],
            [true, true, false, false]
        );
    }

    #[test]
    fn every_count_has_a_row_and_one_lost_count_leaves_no_table() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join(REQUESTS);
        let counts = || Some(RequestCounts::from([metadata("a-0"), metadata(MARKER)]));
        assert!(!write(&path, &[log(1, counts()), log(2, None)]).unwrap());
        assert!(!write(&path, &[log(1, Some(RequestCounts::new()))]).unwrap());
        assert!(!path.exists());
        assert!(
            write(
                &path,
                &[log(1, counts()), log(2, Some(RequestCounts::new()))]
            )
            .unwrap()
        );
        assert_eq!(
            std::fs::read_to_string(&path).unwrap(),
            "node,client,request,count\n1,a-0,METADATA,3\n"
        );
    }
}
