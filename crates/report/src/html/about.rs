//! The run's plan, software versions and machine.

use maud::{Markup, html};

use super::Content;
use chaos_common::digits::bytes;
use chaos_recording::event::RunStarted;

/// Maximum number of characters of the plan shown.
const PLAN_MAX: usize = 100_000;

pub(crate) fn section(content: Content<'_>) -> Markup {
    let Some(ms) = content.findings.ended_ms else {
        return run_details(content.run, Some("not recorded: the run was aborted"));
    };
    let side = if ms < 0 { "before" } else { "after" };
    let ms = ms.unsigned_abs();
    run_details(
        content.run,
        Some(&format!(
            "{}.{:03} s {side} the start of the steady phase",
            ms / 1_000,
            ms % 1_000
        )),
    )
}

pub(crate) fn run_details(run: &RunStarted, ended: Option<&str>) -> Markup {
    let machine = run
        .machine
        .iter()
        .map(|(name, value)| (name.as_str(), machine_value(name, value)));
    let versions = run
        .versions
        .iter()
        .map(|(name, value)| (name.as_str(), value.clone()));
    // Earlier releases stored node commands.
    let plan = chaos_model::secret::mask_plan(&run.plan_text);
    let end = plan.char_indices().nth(PLAN_MAX).map(|(end, _)| end);
    html! {
        dl class="about" {
            dt { "run" } dd { (run.run_id) }
            dt { "plan" } dd { (run.plan_path) }
            dt { "SHA-256 of the plan" } dd { code { (run.plan_sha256) } }
            dt { "seed" } dd { (run.seed) }
            dt { "start of the steady phase (time 0)" } dd { (run.steady_at) }
            @if let Some(ended) = ended { dt { "end" } dd { (ended) } }
            @for (name, value) in versions { dt { (name) } dd { (value) } }
            @for (name, value) in machine { dt { "machine: " (name) } dd { (value) } }
        }
        h3 { "Plan" }
        @for setting in &run.unapplied { p class="note" { "Warning: " (setting) "." } }
        pre class="plan" { code { (plan[..end.unwrap_or(plan.len())]) } }
        @if end.is_some() { p class="note" { "The rest of the plan is in run.json." } }
    }
}

fn machine_value(name: &str, value: &str) -> String {
    match value.parse() {
        Ok(count) if name == "memory_bytes" => bytes(count),
        _ => value.to_owned(),
    }
}
