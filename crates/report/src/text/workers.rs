//! The workers of a run: a sentence for the summary, and a table.

use super::table::{Table, Titled};
use chaos_analysis::workers::{State, Worker};
use chaos_common::digits::{bytes, grouped, moment_ms, span_us};

/// `None` for a run without workers.
pub(crate) fn sentence(workers: &[Worker]) -> Option<String> {
    let error_us = workers.iter().map(|worker| worker.clock_error_us).max()?;
    let mut text = format!(
        "{} of {} finished",
        workers
            .iter()
            .filter(|worker| worker.state == State::Finished)
            .count(),
        workers.len()
    );
    let busiest = workers
        .iter()
        .filter_map(|worker| worker.usage.baseline_cpu_percent)
        .reduce(f64::max);
    text.extend(busiest.map(|percent| format!("; the busiest used {percent:.0} % of a core")));
    Some(format!(
        "{text}; their times are accurate to {}",
        span_us(error_us)
    ))
}

pub(crate) fn table(workers: &[Worker]) -> Titled {
    let mut table = Table::new(&[
        "worker",
        "<name",
        "<state",
        "producers",
        "requesters",
        "members",
        "ok",
        "CPU",
        "memory",
        "delay p99",
        "max",
        "clock error",
    ]);
    let count = |count: u32| {
        if count == 0 {
            String::new()
        } else {
            grouped(count.into())
        }
    };
    for Worker {
        worker,
        name,
        state,
        lost_at_ms,
        producers,
        requesters,
        members,
        totals,
        clock_error_us,
        usage,
        ..
    } in workers
    {
        let state = if *state == State::Finished {
            "finished"
        } else {
            "unfinished"
        };
        table.row([
            worker.to_string(),
            name.clone(),
            lost_at_ms.map_or_else(
                || state.to_owned(),
                |ms| format!("lost at {}", moment_ms(ms)),
            ),
            count(*producers),
            count(*requesters),
            count(*members),
            grouped(totals.ok),
            usage
                .baseline_cpu_percent
                .map_or_else(|| "unknown".to_owned(), |percent| format!("{percent:.0} %")),
            usage
                .rss_bytes_max
                .map_or_else(|| "unknown".to_owned(), bytes),
            usage
                .baseline_lateness_p99_us
                .map(span_us)
                .unwrap_or_default(),
            usage.lateness_max_us.map(span_us).unwrap_or_default(),
            span_us(*clock_error_us),
        ]);
    }
    let notes = vec![
        "CPU (of one core) and the p99 of the send delay are those of the baseline.".to_owned(),
    ];
    Titled {
        title: "Workers",
        table,
        notes,
    }
}
