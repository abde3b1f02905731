//! The problem that each finding of a hunt stands for, from the `run.json` of its trial.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::trial_namespace;
use chaos_analysis::problems::{Kind, Problem};
use chaos_hunt::{Finding, SymptomKind};

/// By trial. The trials of releases before 1.2 have none.
#[derive(Debug, Default)]
pub struct Problems(BTreeMap<u32, Vec<Problem>>);

#[derive(Deserialize)]
struct Run {
    #[serde(default)]
    problems: Vec<Problem>,
}

impl Problems {
    pub fn add(&mut self, trial: u32, run_json: &str) -> serde_json::Result<()> {
        let Run { mut problems } =
            serde_json::from_str(&run_json.replace(&trial_namespace(trial), ""))?;
        // A trial's plan is not a file that `chaos compare` could read.
        for fix in problems.iter_mut().flat_map(|problem| &mut problem.fixes) {
            fix.command = None;
        }
        self.0.insert(trial, problems);
        Ok(())
    }

    /// The worst problem of its trial that is of its kind.
    pub(super) fn of(&self, finding: &Finding) -> Option<&Problem> {
        self.0
            .get(&finding.trial)?
            .iter()
            .find(|problem| kinds(finding.symptom).contains(&problem.kind))
    }
}

fn kinds(symptom: SymptomKind) -> &'static [Kind] {
    match symptom {
        SymptomKind::CrashLoop | SymptomKind::Crash => &[Kind::Crash, Kind::Exit],
        SymptomKind::Hang => &[Kind::Hang],
        SymptomKind::Loss | SymptomKind::Skipped => &[Kind::Lost],
        SymptomKind::BrokenGuarantee => {
            &[Kind::Lost, Kind::Reordered, Kind::Duplicated, Kind::NotMet]
        }
        SymptomKind::CheckFailed => &[Kind::NotMet],
        SymptomKind::FailedSends => &[Kind::Failed, Kind::ClientBug],
        SymptomKind::Repeated | SymptomKind::RequestLoop | SymptomKind::ClientBug => {
            &[Kind::ClientBug]
        }
    }
}
