//! Counts requests by client from one broker's request log. No I/O.
//!
//! A broker logs a request after it has responded, so requests in flight during a kill are not
//! counted.

use std::collections::BTreeMap;

use memchr::memmem::find;

/// The first message that Kafka logs at each start.
const START: &[u8] = b"Registered signal handlers";
const REQUEST: &[u8] = b"Completed request:";
/// Maximum prefix of a line that is parsed. The request header comes first, and a Fetch entry can
/// be megabytes long.
const LINE_BYTES_MAX: usize = 4096;

/// Completed requests by client ID and API name, such as `METADATA`.
pub type RequestCounts = BTreeMap<(String, String), u64>;

#[derive(Clone, Debug, Default)]
pub(super) struct RequestCounter {
    counts: RequestCounts,
    line: Vec<u8>,
    has_start: bool,
    lacks_beginning: bool,
}

impl RequestCounter {
    /// Processes a chunk, which may end in the middle of a line.
    pub(super) fn push(&mut self, chunk: &[u8]) {
        for part in chunk.split_inclusive(|byte| *byte == b'\n') {
            let room = LINE_BYTES_MAX.saturating_sub(self.line.len());
            self.line.extend_from_slice(&part[..part.len().min(room)]);
            if part.ends_with(b"\n") {
                self.end_line();
            }
        }
    }

    /// Returns the counts, or `None` if the start of the log is missing, which would make them too
    /// low.
    pub(super) fn finish(mut self) -> Option<RequestCounts> {
        self.end_line();
        (!self.lacks_beginning).then_some(self.counts)
    }

    fn end_line(&mut self) {
        if find(&self.line, REQUEST).is_some() {
            // Every log begins with the startup message. Without it, the container engine has
            // rotated the start away.
            self.lacks_beginning |= !self.has_start;
            if let (Some(client), Some(kind)) = (
                value_of(&self.line, "clientId"),
                value_of(&self.line, "requestApiKeyName"),
            ) {
                *self.counts.entry((client, kind)).or_default() += 1;
            }
        } else if !self.has_start {
            self.has_start = find(&self.line, START).is_some();
        }
        self.line.clear();
    }
}

/// The first string value of `key` in a JSON line. Our client IDs contain nothing that needs
/// escaping.
fn value_of(line: &[u8], key: &str) -> Option<String> {
    let head = format!("\"{key}\":\"");
    let rest = &line[find(line, head.as_bytes())? + head.len()..];
    let end = find(rest, b"\"")?;
    Some(String::from_utf8_lossy(&rest[..end]).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: &str = "[2026-11-29] INFO Registered signal handlers for TERM, INT, HUP\n";

    fn request(client: &str, kind: &str) -> String {
        format!(
            "[2026-11-29] DEBUG Completed \
             request:{{\"isForwarded\":false,\"requestHeader\":{{\"requestApiKey\":3,\"\
             requestApiVersion\":13,\"correlationId\":1,\"clientId\":\"{client}\",\"\
             requestApiKeyName\":\"{kind}\"}},\"request\":{{\"clientId\":\"x\"}}}} (kafka)\n"
        )
    }

    fn count(text: &str, chunk_bytes: usize) -> Option<Vec<(String, String, u64)>> {
        let mut counter = RequestCounter::default();
        for chunk in text.as_bytes().chunks(chunk_bytes) {
            counter.push(chunk);
        }
        Some(
            counter
                .finish()?
                .into_iter()
                .map(|((client, kind), count)| (client, kind, count))
                .collect(),
        )
    }

    #[test]
    fn requests_are_counted_by_client_and_api_for_any_chunk_size() {
        let text = [
            START,
            &request("a-0", "METADATA"),
            &request("a-0", "PRODUCE"),
            START,
            &request("a-0", "METADATA"),
        ]
        .concat();
        let expected = vec![
            ("a-0".to_owned(), "METADATA".to_owned(), 2),
            ("a-0".to_owned(), "PRODUCE".to_owned(), 1),
        ];
        for chunk_bytes in [1, 7, 100, 10_000] {
            assert_eq!(
                count(&text, chunk_bytes),
                Some(expected.clone()),
                "{chunk_bytes}"
            );
        }
    }

    #[test]
    fn a_log_without_its_beginning_gives_no_counts() {
        let whole = [START, &request("a-0", "METADATA")].concat();
        let cut = [&request("a-0", "METADATA"), START].concat();
        assert!(count(&whole, 100).is_some());
        assert_eq!(count(&cut, 100), None);
    }

    #[test]
    fn only_the_start_of_a_long_line_is_parsed() {
        let long = request("a-0", "FETCH")
            .replace("} (kafka)", &format!("{} (kafka)", "x".repeat(100_000)));
        assert_eq!(
            count(&[START, &long].concat(), 999),
            Some(vec![("a-0".to_owned(), "FETCH".to_owned(), 1)])
        );
    }
}
