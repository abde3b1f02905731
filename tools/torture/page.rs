//! Writes the results of all rounds as Markdown and CSV.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;

use anyhow::Context as _;
use serde::{Deserialize, Serialize};

use crate::rounds::Outcome;

/// The settings that the rounds used.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct About<'a> {
    pub(crate) chaos: &'a str,
    pub(crate) seed: u64,
    pub(crate) kafka: &'a str,
}

/// The columns of `rounds.csv` that the page uses.
#[derive(Deserialize)]
struct Row {
    round: u32,
    command: String,
    blow: String,
    ended: String,
    verdict: String,
    facts: usize,
    problems: String,
}

/// Writes `about.json` and `rounds.csv`, and `README.md` from them.
///
/// # Errors
/// They cannot be written.
pub(crate) fn write(out: &Path, about: &About<'_>, outcomes: &[Outcome]) -> anyhow::Result<()> {
    let context = || format!("cannot write to {}", out.display());
    std::fs::create_dir_all(out).with_context(context)?;
    std::fs::write(out.join("about.json"), serde_json::to_string(about)? + "\n")
        .with_context(context)?;
    let mut rows = csv::Writer::from_path(out.join("rounds.csv")).with_context(context)?;
    outcomes
        .iter()
        .try_for_each(|outcome| rows.serialize(outcome))
        .with_context(context)?;
    rows.flush().with_context(context)?;
    std::fs::write(out.join("README.md"), page_of(out)?).with_context(context)
}

fn page_of(folder: &Path) -> anyhow::Result<String> {
    let rows: Vec<Row> = csv::Reader::from_path(folder.join("rounds.csv"))?
        .deserialize()
        .collect::<Result<_, _>>()?;
    Ok(page(
        &serde_json::from_slice(&std::fs::read(folder.join("about.json"))?)?,
        &rows,
    ))
}

fn page(about: &About<'_>, outcomes: &[Row]) -> String {
    let survived = outcomes
        .iter()
        .filter(|outcome| outcome.problems.is_empty())
        .count();
    let rounds = outcomes.len();
    let facts = outcomes.iter().map(|outcome| outcome.facts).sum::<usize>();
    let mut text = format!(
        "# Does `chaos` keep its results when it is killed or starved?\n\n**{survived} of \
         {rounds} rounds passed.** They cover signals, CPU starvation and closed output on \
         clusters that `chaos` starts. They do\nnot cover a crash of the machine, a full disk or \
         an existing cluster.\n\n`make torture` ran chaos {} on Kafka {}, with seed {}. Each \
         round disrupts one `chaos run` or `chaos compare`\nat a random moment, and then checks \
         that:\n\n- the recording, `facts.jsonl`, still has every event that was read from it \
         before ({facts} events in total);\n- `run.json` is valid, and the exit code, verdict and \
         reasons are consistent with the fault;\n- `chaos report` reproduces a complete run's \
         results and can read an incomplete run;\n- `chaos clean` removes all of the run's \
         resources and leaves an unrelated container, network and volume untouched.\n\nThe \
         expected behaviour is described \
         in\n[docs/reference/cli.md](../../docs/reference/cli.md).\n\n## By fault\n\n| fault | \
         rounds | survived | exit codes | verdicts |\n|---|---|---|---|---|\n",
        about.chaos, about.kafka, about.seed
    );
    let mut faults: BTreeMap<&str, Vec<&Row>> = BTreeMap::new();
    for outcome in outcomes {
        faults.entry(&outcome.blow).or_default().push(outcome);
    }
    for (blow, of_fault) in faults {
        let survived = of_fault
            .iter()
            .filter(|outcome| outcome.problems.is_empty())
            .count();
        let codes = counted(of_fault.iter().map(|round| &*round.ended));
        let verdicts = counted(of_fault.iter().map(|round| &*round.verdict));
        // Writing to a string cannot fail.
        let _ = writeln!(
            text,
            "| {blow} | {} | {survived} | {codes} | {verdicts} |",
            of_fault.len()
        );
    }
    text.push_str(
        "\nThe verdict comes from `run.json` (the last run's, for a comparison). *None* means \
         that the load had not started.\n[rounds.csv](rounds.csv) has every round.\n",
    );
    for Row {
        round,
        command,
        blow,
        problems,
        ..
    } in outcomes
        .iter()
        .filter(|outcome| !outcome.problems.is_empty())
    {
        let _ = writeln!(
            text,
            "\nRound {round} ({command}; {blow}) failed: {}",
            problems.replace('\n', " ")
        );
    }
    text
}

/// Each value with its count: `0 (3), 130 (2)`.
fn counted<'a>(values: impl Iterator<Item = &'a str>) -> String {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for value in values {
        *counts.entry(value).or_default() += 1;
    }
    counts
        .into_iter()
        .map(|(value, count)| format!("{value} ({count})"))
        .collect::<Vec<_>>()
        .join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(round: u32, problem: Option<&str>) -> Outcome {
        Outcome {
            round,
            command: "run, 1 node",
            blow: "SIGKILL",
            moment: "drain",
            after_ms: 7,
            ended: "SIGKILL".to_owned(),
            verdict: "none".to_owned(),
            reasons: Vec::new(),
            facts: 3,
            cleaned: 2,
            problems: problem.map(str::to_owned).into_iter().collect(),
        }
    }

    #[test]
    fn the_published_page_matches_its_data() {
        let folder = crate::generated::published("torture");
        crate::generated::assert_current(&folder.join("README.md"), &page_of(&folder).unwrap());
    }

    #[test]
    fn the_page_counts_passed_rounds_and_shows_the_failed_ones() {
        let folder = tempfile::tempdir().unwrap();
        write(
            folder.path(),
            &About {
                chaos: "1",
                seed: 5,
                kafka: "4.3.0",
            },
            &[outcome(1, None), outcome(2, Some("a | b\nc"))],
        )
        .unwrap();
        let page = std::fs::read_to_string(folder.path().join("README.md")).unwrap();
        assert!(
            page.contains("1 of 2 rounds passed") && page.contains("with seed 5"),
            "{page}"
        );
        assert!(
            page.contains("| SIGKILL | 2 | 1 | SIGKILL (2) | none (2) |"),
            "{page}"
        );
        assert!(
            page.contains("Round 2 (run, 1 node; SIGKILL) failed: a | b c")
                && !page.contains("Round 1"),
            "{page}"
        );
        assert_eq!(
            std::fs::read_to_string(folder.path().join("rounds.csv"))
                .unwrap()
                .lines()
                .count(),
            4,
            "a header, and two rows, one of two lines"
        );
    }
}
