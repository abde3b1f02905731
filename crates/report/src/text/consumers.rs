//! The tables of consumers: records read, end-to-end latency and errors.

use super::head::or_dash;
use super::table::{Table, Titled};
use chaos_analysis::Findings;
use chaos_analysis::consumers::ConsumerError;
use chaos_analysis::findings::Quantiles;
use chaos_common::digits::{grouped, span_us};

/// Each consumer, by window.
pub(crate) fn consumers(findings: &Findings) -> Titled {
    let mut table = Table::new(&[
        "<consumer",
        "<window",
        "records",
        "end to end p50",
        "p99",
        "max",
        "max lag",
        "final lag",
        "errors",
    ]);
    for consumer in &findings.consumers {
        let mut row = vec![
            consumer.name.clone(),
            "run".to_owned(),
            grouped(consumer.records),
            String::new(),
            String::new(),
            String::new(),
        ];
        row.extend(
            [
                consumer.behind_max,
                consumer.behind_at_end,
                Some(consumer.errors.values().sum()),
            ]
            .map(|count| or_dash(count.map(grouped))),
        );
        table.row(row);
        for (window, times) in [
            ("warm-up", consumer.warmup),
            ("baseline", consumer.baseline),
            ("after", consumer.after),
        ] {
            if let Some(Quantiles {
                count,
                p50_us,
                p99_us,
                max_us,
            }) = times
            {
                table.row([
                    String::new(),
                    window.to_owned(),
                    grouped(count),
                    span_us(p50_us),
                    span_us(p99_us),
                    span_us(max_us),
                ]);
            }
        }
    }
    Titled::new("Consumers: end to end = arrival - due", table)
}

pub(crate) fn errors(errors: &[ConsumerError]) -> Titled {
    let mut table = Table::new(&["<consumer", "<window", "<error", "count"]);
    for row in errors {
        table.row([
            row.consumer.clone(),
            row.window.to_owned(),
            row.error.clone(),
            grouped(row.count),
        ]);
    }
    Titled::new("Consumer errors", table)
}
