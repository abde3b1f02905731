//! Reads the metadata refresh schedules from the plans that stored runs contain.
//! `analysis::compare::refresh` interprets them.

use std::collections::BTreeMap;
use std::path::PathBuf;

use chaos_analysis::compare::refresh::Schedule;
use chaos_common::ordering::CollectTree;
use chaos_recording::event::Event;
use chaos_recording::event_reader::EventReader;

/// Schedules by the SHA-256 of their plans. A missing run or an invalid plan has no entry; the
/// analysis warns if it needs one.
pub(crate) fn schedules(folders: &[PathBuf]) -> BTreeMap<String, Schedule> {
    let of_run = |folder: &PathBuf| {
        let run = EventReader::open(folder)
            .ok()?
            .map_while(Result::ok)
            .find_map(|timed| match timed.event {
                Event::RunStarted(run) => Some(run),
                _ => None,
            })?;
        let plan = chaos_plan::read(&run.plan_path, &run.plan_text).ok()?.plan;
        Some((run.plan_sha256, Schedule::of(&plan)))
    };
    folders.iter().filter_map(of_run).collect_tree()
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_analysis::compare::refresh::warnings;

    /// The warnings for one variant per (max.age, ramp), all times in seconds.
    fn warnings_of(
        group: &str,
        variants: [(u32, u32); 2],
        [warmup, steady, recovery]: [u32; 3],
    ) -> Vec<String> {
        warnings(&variants.map(|(age, ramp)| {
            let text = format!(
                "name = 'p'\ntopic = [{{ name = 't', partitions = 1, replication = 1 }}]\nphases \
                 = {{ warmup = '{warmup}s', steady = '{steady}s', recovery = '{recovery}s' \
                 }}\nstep = [{{ at = '0s', add-partitions = {{ topic = 't', to = 2 }} \
                 }}]\n[[producers]]\nname = 'g'\ntopics = ['t']\nrate = '1/s'\n{group}\nramp = \
                 '{ramp}s'\nconfig = {{ 'metadata.max.age.ms' = {age}000 }}\n"
            );
            Schedule::of(&chaos_plan::read("p.toml", &text).unwrap().plan)
        }))
    }

    #[test]
    fn each_flaw_of_a_plan_has_a_warning_and_following_it_removes_the_warning() {
        let together = [(2, 0), (10, 0)];
        let spread = [(2, 2), (10, 10)];
        let in_step = "phases.warmup to at least 10s";
        for (group, variants, phases, endings) in [
            (
                "count = 5",
                together,
                [2, 3, 11],
                vec!["at least 100s (20s with a ramp of one max.age)", in_step],
            ),
            ("count = 5", together, [2, 100, 11], vec![in_step]),
            ("count = 5", spread, [10, 20, 11], vec![]),
            (
                "count = 5",
                spread,
                [10, 19, 11],
                vec!["phases.steady to at least 20s"],
            ),
            (
                "count = 5",
                spread,
                [10, 20, 5],
                vec!["phases.recovery to more than 10s"],
            ),
            // Five clients that start 2 s apart share the phase of a 2 s period.
            (
                "count = 5",
                [(2, 10), (10, 10)],
                [10, 20, 11],
                vec![in_step],
            ),
            (
                "count = 1",
                together,
                [2, 3, 11],
                vec!["phases.steady to at least 100s"],
            ),
            ("count = 5", [(300, 0); 2], [2, 3, 11], vec![]),
        ] {
            let found = warnings_of(group, variants, phases);
            assert_eq!(
                found.len(),
                endings.len(),
                "{variants:?} {phases:?}: {found:?}"
            );
            assert!(
                found
                    .iter()
                    .zip(endings)
                    .all(|(warning, ending)| warning.ends_with(ending)),
                "{found:?}"
            );
        }
    }
}
