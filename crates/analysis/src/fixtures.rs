//! Results for the tests of the analysis and of the reports.

use crate::capacity::{Axis, Outcome, Search, SearchRun};
use crate::findings::ExpectationFinding;
use crate::forecast::{Measurement, Rates};

/// A complete search from 100 to 3,000. `outcome` takes the load and the run's index.
pub fn run_search(outcome: impl Fn(u64, usize) -> Outcome) -> Search {
    let plan = "<p>".to_owned();
    let thresholds = vec![15_000.0];
    let mut search = Search {
        plan,
        raised: Axis::Rate,
        from: 100,
        to: 3_000,
        precision_percent: 10,
        thresholds,
        is_unoptimised: false,
        runs: Vec::new(),
    };
    while let Some(load) = search.next() {
        let outcome = outcome(load, search.runs.len());
        let value = Some(load as f64 * 30.0);
        let text = "outage.max <= 15000 ms".to_owned();
        let value_in_words = format!("{} ms", load * 30);
        search.runs.push(SearchRun {
            run: format!("runs/{}", search.runs.len()),
            load,
            outcome,
            reason: (outcome != Outcome::Passed).then(|| "why".to_owned()),
            records_per_second: Some(load as f64),
            latency_p99_us: None,
            longest_outage_ms: 0,
            overloaded_at: None,
            expectations: vec![ExpectationFinding {
                text,
                metric: None,
                value,
                met: Some(load <= 500),
                value_in_words,
                unknown: None,
            }],
        });
    }
    search
}

/// With a max.age of 10 s and responses of 500 bytes.
pub fn measured(clients: u32, steady: f64, peak: Option<f64>) -> Measurement {
    let rates = |requests| Rates {
        requests_per_second: requests,
        response_bytes_per_second: Some(requests * 500.0),
    };
    let run = format!("run-{clients}");
    let plan = "p".to_owned();
    let group = "g".to_owned();
    Measurement {
        run,
        plan,
        group,
        clients,
        max_age_ms: 10_000,
        baseline_seconds: 20,
        steady: rates(steady),
        peak: peak.map(rates),
    }
}
