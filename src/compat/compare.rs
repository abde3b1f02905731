//! The released reports of a comparison take only its findings, in which damaged records are warnings with a prefix.

use crate::analyze::compare::results::ComparisonFindings;

impl ComparisonFindings {
    /// What `analyze::compare::alerts` returns for the runs behind these findings.
    pub fn released_alerts(&self) -> Vec<String> {
        self.warnings.iter().filter(|warning| warning.starts_with("Records ")).cloned().collect()
    }
}
