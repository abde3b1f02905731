//! Repeats the plan of a suite, each time with another seed.

use std::path::Path;

use super::{RunOptions, Series};
use crate::ui::colour::Tone;
use chaos_report::scorecard::Run;

/// Adds each run to `runs` as it ends.
pub(crate) async fn run_suite(
    series: &Series<'_>,
    first: &RunOptions<'_>,
    repeat: u32,
    folder: &Path,
    runs: &mut Vec<Run>,
) -> anyhow::Result<()> {
    let all = async {
        for number in 1..=repeat {
            if !series.may_continue() {
                break;
            }
            series
                .screen
                .note(Tone::Plain, &format!("run {number} of {repeat}"));
            let mut options = RunOptions {
                out: Some(folder.join(Run::folder(number))),
                ..first.clone()
            };
            options.plan.seed += u64::from(number - 1);
            let ended = series.run(&options, &series.screen).await?;
            runs.push(match ended.interrupted {
                Some(_) => Run::missing(number),
                None => Run::parse(number, &ended.results.json()?)?,
            });
        }
        Ok(())
    };
    series.execute(all).await
}
