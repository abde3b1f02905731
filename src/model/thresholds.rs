//! Every threshold by which an application is judged, with its reason. Limits on memory and on the number of events are not thresholds.

use std::time::Duration;

// Resolution of the observations.

/// A broker that is not overloaded responds within this time, on top of any wait that the request allows.
pub(crate) const RESPONSE_TIME: Duration = Duration::from_millis(500);

/// Scheduling delays and the time between two polls of the leaders add up to this, so shorter differences prove nothing.
pub(crate) const MARGIN: Duration = Duration::from_secs(1);

/// An offset or a request that has not been confirmed for this long is no longer current: several polls or retries have been missed.
pub(crate) const STALE_AFTER: Duration = Duration::from_secs(2);

/// Something that happens this often is no coincidence. A client can have one request in flight and one prepared when it should stop.
pub(crate) const REPEATS_MIN: usize = 3;

/// With fewer intervals, the longest one may still be well below the application's own.
pub(crate) const SAMPLES_MIN: u32 = 8;

// Defaults of Kafka and its clients, for the timers that the wire does not show.

/// `auto.commit.interval.ms`.
pub(crate) const COMMIT_INTERVAL: Duration = Duration::from_secs(5);

/// `request.timeout.ms` of most clients.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// librdkafka's `socket.timeout.ms`, which is the longest timer of any common client.
pub(crate) const SOCKET_TIMEOUT: Duration = Duration::from_secs(60);

/// The session timeout of the group protocols in which the broker chooses it.
pub(crate) const SESSION_TIMEOUT: Duration = Duration::from_secs(45);

/// The interval at which brokers abort transactions that have timed out.
pub(crate) const ABORT_INTERVAL: Duration = Duration::from_secs(10);

/// A broker that is down is fenced, and its leaders and coordinators have moved, within this time.
pub(crate) const FAILOVER_TIME: Duration = Duration::from_secs(15);

// The time that a correct client needs.

/// Requests that it sends sooner after a fault or after its first progress were decided before.
pub(crate) const REACTION_TIME: Duration = Duration::from_millis(300);

/// To retry after an injected error, or to fetch its offsets after an assignment.
pub(crate) const RETRY_TIME: Duration = Duration::from_millis(1_300);

/// The first process starts for this long after its first progress, so that its usual interval is known before a later rule fires.
pub(crate) const START_UP_TIME: Duration = Duration::from_millis(1_500);

/// To reach its next retry or commit. A shorter remainder of an outage keeps the cause of the part before it.
pub(crate) const CATCH_UP_TIME: Duration = Duration::from_millis(2_500);

/// To reconnect, rejoin its group and commit or fetch, once it has a reason to.
pub(crate) const RESUME_TIME: Duration = Duration::from_secs(5);

/// An interval can exceed the application's usual one by half before it is a stall: timers drift, and batches vary.
pub(crate) const SLACK: f64 = 1.5;

/// After the load, the applications are idle once no record has waited for this long. It covers the polling delay of log end offsets.
pub(crate) const QUIET_FOR: Duration = Duration::from_millis(1_500);

/// An application that feeds another is never idle. This long after the load, it is enough that no old record is waiting.
pub(crate) const BUSY_FOR: Duration = Duration::from_secs(12);

// Behaviour that no default explains.

/// Requests that fail for this long have outlasted the longest default backoff, 1 s, several times.
pub(crate) const PERSISTENT: Duration = Duration::from_secs(3);

/// Behaviour that lasts this long is not a backoff, a garbage collection or the follow-up of a cooperative rebalance.
pub(crate) const SUSTAINED: Duration = Duration::from_secs(10);

/// An idle client sends fewer requests of one API per second, so one that sends this many is retrying.
pub(crate) const RETRIES_PER_SECOND: u64 = 3;

/// Metadata requests, or failed connections to one broker, per second and client ID. The Java client's backoffs allow 10 and 20.
pub(crate) const FLOOD_PER_SECOND: u64 = 50;

/// Requests of one API per second without any progress. With the usual backoff of 100 ms, a client sends 10.
pub(crate) const LOOP_PER_SECOND: u64 = 100;

/// A rate is raised at this multiple of the baseline's, which is measured over only a few seconds.
pub(crate) const RATE_FACTOR: u64 = 5;

/// A process that takes over the work of a peer can double what it holds, so a leak must triple it.
pub(crate) const LEAK_FACTOR: u64 = 3;

/// Threads, files or connections. The default pools of JVMs and database clients are smaller.
pub(crate) const LEAK_COUNT_MIN: u64 = 32;

/// A JVM's resident memory grows by less while it touches its young generation for the first time.
pub(crate) const LEAK_BYTES_MIN: u64 = 512 << 20;

/// The share of one core. A busy loop gets at least this on a machine that it shares with the brokers.
pub(crate) const SPIN_CPU_PERCENT: u64 = 40;

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    fn constants(text: &str) -> Vec<String> {
        let product = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        product.lines().filter_map(|line| Some(line.split_once("const ")?.1.split_once(" = ")?.0.to_owned())).collect()
    }

    fn constants_under(folder: &Path) -> Vec<String> {
        let paths =
            fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).filter(|path| path.file_stem() != Some("tests".as_ref()));
        paths.flat_map(|path| if path.is_dir() { constants_under(&path) } else { constants(&fs::read_to_string(path).unwrap()) }).collect()
    }

    #[test]
    fn there_are_at_most_30_thresholds_and_the_judging_code_has_no_others() {
        assert!(constants(include_str!("thresholds.rs")).len() <= 30);
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
        let mut others = [constants_under(&source.join("engine/traffic")), constants_under(&source.join("analyze/apps"))].concat();
        // Limits, the intervals of timers, error codes and lists.
        others.retain(|one| !["_MAX: ", "_INTERVAL: ", ": i16", ": [", ": &["].iter().any(|kind| one.contains(kind)));
        assert_eq!(others, [""; 0]);
    }
}
