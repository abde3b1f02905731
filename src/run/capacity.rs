//! Runs a plan at each load that a capacity search asks for.

use std::path::Path;

use super::compare::RUNS;
use super::{DiskBudget, Prepared, Series};
use crate::ui::colour::Tone;
use chaos_analysis::capacity::{Search, SearchRun};
use chaos_analysis::findings::Verdict;
use chaos_engine::worker::Workers;
use chaos_report::capacity as report;

/// `prepare` gives the plan of a load. The files are rewritten after every run. A signal or an
/// `[[abort-if]]` ends the search.
pub(crate) async fn find_capacity(
    series: &Series<'_>,
    prepare: impl AsyncFn(u64) -> anyhow::Result<Prepared>,
    workers: Option<&Workers>,
    folder: &Path,
    search: &mut Search,
) -> anyhow::Result<()> {
    let all = async {
        let disk_budget = DiskBudget::default();
        while let Some(load) = search.next()
            && series.may_continue()
        {
            let number = search.runs.len() + 1;
            let head = format!("run {number} ({})", search.raised.describe(load));
            let name = format!("{RUNS}/{number:02}-{load}");
            series
                .screen
                .note(Tone::Plain, &format!("{head}: starting"));
            let mut prepared = prepare(load).await?;
            if let Some(existing) = &mut prepared.existing {
                existing.disk_budget = disk_budget.clone();
            }
            let options = prepared.options(workers, Some(folder.join(&name)));
            let ended = series.run(&options, &series.screen.for_subtask()).await?;
            if ended.results.findings.verdict != Verdict::Interrupted {
                let point = SearchRun::of(name, load, &ended.results.findings);
                let (tone, reason) = point
                    .reason
                    .as_ref()
                    .map_or((Tone::Good, String::new()), |reason| {
                        (Tone::Warning, format!(": {reason}"))
                    });
                series.screen.note(
                    tone,
                    &format!("{head}: {}{reason}", report::label(point.outcome)),
                );
                search.runs.push(point);
                report::write(search, folder)?;
            }
        }
        Ok(())
    };
    series.execute(all).await
}
