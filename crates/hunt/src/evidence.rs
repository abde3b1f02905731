//! The requests and the log lines around the faults of a finding.

use serde::{Deserialize, Serialize};

use chaos_analysis::apps::model::App;
use chaos_common::masking::Masked;
use chaos_common::ordering::Order;

/// Of a longer sequence or log, the middle is left out.
const FIRST: usize = 18;
const LAST: usize = 6;

const LINES_BEFORE_ERROR: usize = 3;
const LINE_CHARS_MAX: usize = 240;
const ERROR_WORDS: [&str; 5] = ["error", "exception", "failed", "fatal", "panic"];

/// One row of the sequence diagram.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Message {
    /// `count` equal exchanges in a row, from this time on. `broker` is that of the first.
    Exchange {
        at_ms: i64,
        instance: u32,
        broker: i32,
        api: String,
        response: String,
        is_success: bool,
        count: usize,
    },
    Fault {
        at_ms: i64,
        description: String,
    },
    Omitted {
        count: usize,
    },
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    pub sequence: Vec<Message>,
    pub log: Vec<Masked>,
}

impl Evidence {
    pub(super) fn of(app: &App, log: &Masked) -> Self {
        Self {
            sequence: shortened(sequence(app), |count| Message::Omitted { count }),
            log: excerpt(log).iter().map(|line| Masked::new(line)).collect(),
        }
    }
}

fn sequence(app: &App) -> Vec<Message> {
    let mut timed = Vec::new();
    for firing in &app.trace.firings {
        let description = app
            .rules
            .iter()
            .find(|rule| rule.name == firing.what.rule)
            .map(|rule| rule.description.clone());
        timed.extend(description.map(|description| {
            (
                firing.at_ms,
                Message::Fault {
                    at_ms: firing.at_ms,
                    description,
                },
            )
        }));
    }
    for exchange in &app.trace.exchanges {
        let at_ms = exchange.at_ms;
        let request = &exchange.what;
        let response = if request.has_response {
            request.error.as_deref().unwrap_or("OK")
        } else {
            "no response"
        }
        .to_owned();
        let is_success = request.has_response && request.error.is_none();
        let instance = request.instance;
        let broker = request.node.0;
        let api = request.api.clone();
        timed.push((
            at_ms,
            Message::Exchange {
                at_ms,
                instance,
                broker,
                api,
                response,
                is_success,
                count: 1,
            },
        ));
    }
    timed.order_by_key(|(at_ms, _)| *at_ms);
    let mut all: Vec<Message> = timed.into_iter().map(|(_, message)| message).collect();
    all.dedup_by(|next, first| match (next, first) {
        (
            Message::Exchange {
                instance,
                api,
                response,
                ..
            },
            Message::Exchange {
                instance: by,
                api: other_api,
                response: got,
                count,
                ..
            },
        ) => {
            let is_repeat = (instance, api, response) == (by, other_api, got);
            *count += usize::from(is_repeat);
            is_repeat
        }
        _ => false,
    });
    // Of a fault that fired repeatedly, the last firings matter.
    let faults: Vec<usize> = (0..all.len())
        .filter(|at| matches!(all[*at], Message::Fault { .. }))
        .collect();
    let start = faults
        .iter()
        .rev()
        .take(2)
        .next_back()
        .map_or(0, |at| at.saturating_sub(LINES_BEFORE_ERROR));
    all.split_off(start)
}

/// Lines in a row that differ only in their numbers are one line.
fn folded(log: &Masked) -> Vec<String> {
    let printable = |line: &str| {
        String::from_iter(
            line.chars()
                .take(LINE_CHARS_MAX)
                .map(|char| if char.is_control() { ' ' } else { char }),
        )
    };
    let lines = Vec::from_iter(log.lines().map(printable));
    let words = |line: &String| line.replace(|character: char| character.is_ascii_digit(), "");
    let line = |same: &[String]| {
        if same.len() == 1 {
            same[0].clone()
        } else {
            format!("{} [{} similar lines]", same[0], same.len())
        }
    };
    lines
        .chunk_by(|previous, next| words(previous) == words(next))
        .map(line)
        .collect()
}

/// From shortly before the first error on, or else the end.
fn excerpt(log: &Masked) -> Vec<String> {
    let mut lines = folded(log);
    let is_error = |line: &String| {
        ERROR_WORDS
            .iter()
            .any(|word| line.to_lowercase().contains(word))
    };
    let start = lines
        .iter()
        .position(is_error)
        .map_or(lines.len().saturating_sub(FIRST), |at| {
            at.saturating_sub(LINES_BEFORE_ERROR)
        });
    shortened(lines.split_off(start), |count| {
        format!("... {count} more lines")
    })
}

fn shortened<T>(mut all: Vec<T>, gap: impl Fn(usize) -> T) -> Vec<T> {
    if all.len() > FIRST + LAST + 1 {
        let omitted = FIRST..all.len() - LAST;
        let marker = gap(omitted.len());
        all.splice(omitted, [marker]);
    }
    all
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_excerpt_has_no_colours_and_folds_repeated_lines() {
        let repeats = String::from_iter(
            (1..=300).map(|attempt| format!("\x1b[31mERROR\x1b[0m attempt {attempt}\n")),
        );
        assert_eq!(
            super::excerpt(&super::Masked::new(&format!("started\n{repeats}gave up\n"))),
            ["started", "ERROR attempt 1 [300 similar lines]", "gave up"]
        );
    }
}
