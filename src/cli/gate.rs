//! `--baseline` and `--tolerance`, which make `chaos compare` and `chaos suite` a regression gate.

use std::io::Write;
use std::path::{Path, PathBuf};

use super::{Exit, Output, UsageError};
use crate::analyze::compare::gate::{BASELINE_RUNS_MIN, Gate, GateSubject, Tolerance};
use crate::report::markdown::escape;

#[derive(Debug, clap::Args)]
pub(super) struct GateArgs {
    /// Exit with 1 only if the result is worse than the one that this command has stored in DIR
    #[arg(long, value_name = "DIR", conflicts_with = "dry_run")]
    baseline: Option<PathBuf>,
    /// How much worse than the baseline a metric may be, such as outage.max=20% or outage.max=2s; repeatable
    #[arg(long, value_name = "METRIC=AMOUNT", requires = "baseline", value_parser = Tolerance::parse)]
    pub(super) tolerance: Vec<Tolerance>,
}

/// The stored results, which are read before anything runs.
#[derive(Debug)]
pub(super) struct Baseline {
    subjects: Vec<GateSubject>,
    tolerances: Vec<Tolerance>,
}

impl GateArgs {
    pub(super) fn is_given(&self) -> bool {
        self.baseline.is_some()
    }

    pub(super) fn read(&self, read: impl FnOnce(&Path) -> anyhow::Result<Vec<GateSubject>>) -> Result<Option<Baseline>, UsageError> {
        let Some(folder) = &self.baseline else { return Ok(None) };
        let unusable = |why: String| UsageError(format!("--baseline {}: {why}", folder.display()));
        let subjects = read(folder).map_err(|error| unusable(format!("{error:#}")))?;
        for name in self.tolerance.iter().map(|tolerance| tolerance.metric.name()) {
            let of_metric = subjects.iter().flat_map(|subject| &subject.values).filter(|((metric, _), _)| *metric == name);
            let runs = of_metric.map(|(_, values)| values.len()).max().unwrap_or(0);
            if runs < BASELINE_RUNS_MIN {
                let advice = format!("--tolerance needs {BASELINE_RUNS_MIN} to estimate its noise, so record the baseline with --repeat");
                return Err(unusable(format!("{name} is known in {runs} of its runs; {advice}")));
            }
        }
        Ok(Some(Baseline { subjects, tolerances: self.tolerance.clone() }))
    }
}

impl Baseline {
    /// Prints the result after the report, or on standard error if that is JSON.
    pub(super) fn judge(&self, current: &[GateSubject], is_json: bool, is_markdown: bool) -> anyhow::Result<Exit> {
        let gate = Gate::of(&self.subjects, current, &self.tolerances);
        if is_json {
            write!(std::io::stderr(), "{gate}")?;
        } else if is_markdown {
            let items: String = gate.lines().map(|(label, line)| format!("- {label}: {}\n", escape(line))).collect();
            write!(Output::stdout(), "\n## Against the baseline: {}\n\n{items}", gate.verdict().word())?;
        } else {
            write!(Output::stdout(), "\n{gate}")?;
        }
        Ok(Exit::from(gate.verdict()))
    }
}
