//! Writes a run's directory as events arrive, and returns the findings at the end.
//!
//! The files depend only on the events, so replaying `facts.jsonl` into another directory gives the
//! same bytes. Call [`Results::write`] per event, [`Results::tick`] once a second, and
//! [`Results::finish`] after the last event.

use std::collections::BTreeMap;

use crate::html::{Content, REPORT, page};
use crate::incidents;
use crate::json::{LeftOut, document};
use chaos_analysis::{Analysis, Findings};
use chaos_recording::error::{RecordError, Result};
use chaos_recording::event::{Event, TimedEvent};
use chaos_recording::files::{
    Files, Interval, RECOVERY, RUN, RecoveryRow, replace, write_recovery, write_recovery_rows,
};
use chaos_recording::folder::RunFolder;
use chaos_recording::histogram::LatencyHistogram;

/// Above this number of outages, `recovery.csv` is not rewritten until the run ends.
pub const LIVE_ROWS_MAX: usize = 20_000;

/// Rewriting `recovery.csv` explains every outage again. Rewrites are spaced so that the thread of
/// the events explains at most this many per second, on average.
const LIVE_ROWS_PER_TICK: usize = 1_000;

/// The writer of a run's directory.
#[derive(Debug)]
pub struct Results {
    folder: RunFolder,
    files: Files,
    analysis: Analysis,
    outage_count: usize,
    ticks_since_rewrite: usize,
}

impl Results {
    /// Creates the files with their headers. `run.json` is written with the run's first event.
    ///
    /// # Errors
    /// If a file cannot be created.
    pub fn create(folder: RunFolder) -> Result<Self> {
        Self::with_compression(folder, false)
    }

    pub fn with_compression(folder: RunFolder, gzip_events: bool) -> Result<Self> {
        let files = Files::create(&folder, gzip_events)?;
        write_recovery(&folder.file(RECOVERY), &[])?;
        Ok(Self {
            folder,
            files,
            analysis: Analysis::new(),
            outage_count: 0,
            ticks_since_rewrite: 0,
        })
    }

    /// Records an event. The first one writes `run.json` with the verdict INTERRUPTED, so that the
    /// file is correct if the process dies before [`Self::finish`] replaces it.
    ///
    /// # Errors
    /// If a file cannot be written, or a histogram in the event cannot be decoded.
    pub fn write(&mut self, timed: &TimedEvent) -> Result<()> {
        self.files.write(timed)?;
        self.analysis.fold(timed);
        if matches!(timed.event, Event::RunStarted(_)) {
            self.write_run(&self.analysis.finish())?;
        }
        Ok(())
    }

    /// Flushes the files. Call it once a second.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn tick(&mut self) -> Result<()> {
        let outage_count = self.analysis.stretches();
        self.ticks_since_rewrite += 1;
        let affordable = LIVE_ROWS_MAX.min(self.ticks_since_rewrite * LIVE_ROWS_PER_TICK);
        if outage_count != self.outage_count && outage_count <= affordable {
            self.ticks_since_rewrite = 0;
            self.outage_count = outage_count;
            write_recovery_rows(
                &self.folder.file(RECOVERY),
                self.analysis.recovery_rows(false),
            )?;
        }
        self.files.tick()
    }

    /// Completes the directory after the last event, and returns the findings.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn finish(mut self) -> Result<(RunFolder, Analysis, Findings)> {
        write_recovery_rows(
            &self.folder.file(RECOVERY),
            self.analysis.recovery_rows(true),
        )?;
        for (tag, series) in outage_series(self.analysis.recovery_rows(false)) {
            let start_s = seconds(series.from_us);
            let length_s = seconds(series.until_us - series.from_us);
            self.files.write_interval(&Interval {
                tag: &tag,
                start_s,
                length_s,
                histogram: &series.outages,
            })?;
        }
        self.files.tick()?;
        let findings = self.analysis.finish();
        self.write_run(&findings)?;
        self.write_page(&findings)?;
        Ok((self.folder, self.analysis, findings))
    }

    pub fn analysis(&self) -> &Analysis {
        &self.analysis
    }

    fn write_page(&self, findings: &Findings) -> Result<()> {
        let path = self.folder.file(REPORT);
        let content = page_of(&self.analysis, findings).map_err(|source| RecordError::Json {
            path: path.clone(),
            source,
        })?;
        content.map_or(Ok(()), |content| replace(&path, content.as_bytes()))
    }

    fn write_run(&self, findings: &Findings) -> Result<()> {
        incidents::write(self.folder.path(), findings)?;
        let path = self.folder.file(RUN);
        let Some(run) = self.analysis.run() else {
            return Ok(());
        };
        let left_out = LeftOut {
            metadata_rows_left_out: self.files.metadata_rows_left_out(),
            layer_rows_left_out: self.files.layer_rows_left_out(),
        };
        let content = document(run, findings, left_out).map_err(|source| RecordError::Json {
            path: path.clone(),
            source,
        })?;
        replace(&path, content.as_bytes())
    }
}

/// The run's HTML report; `None` if the first event is missing.
pub(super) fn page_of(
    analysis: &Analysis,
    findings: &Findings,
) -> std::result::Result<Option<String>, serde_json::Error> {
    let Some(run) = analysis.run() else {
        return Ok(None);
    };
    page(Content {
        run,
        findings,
        series: &analysis.series(),
        errors: analysis.errors(),
    })
    .map(Some)
}

/// Outages of one group at one step, and the time that they span.
struct OutageSeries {
    from_us: i64,
    until_us: i64,
    outages: LatencyHistogram,
}

/// By tag: `GROUP/outage/step-N`.
fn outage_series(rows: impl Iterator<Item = RecoveryRow>) -> BTreeMap<String, OutageSeries> {
    let mut all = BTreeMap::new();
    for row in rows {
        let (Some(step), Some(from_us), Ok(outage_us)) =
            (row.step, row.first_due_us, u64::try_from(row.outage_us))
        else {
            continue;
        };
        let tag = format!("{}/outage/step-{:04}", row.group, step.0);
        let until_us = from_us + row.outage_us;
        let series = all.entry(tag).or_insert_with(|| OutageSeries {
            from_us,
            until_us,
            outages: LatencyHistogram::new(),
        });
        series.from_us = series.from_us.min(from_us);
        series.until_us = series.until_us.max(until_us);
        series.outages.record(outage_us);
    }
    all
}

fn seconds(time_us: i64) -> f64 {
    let span = std::time::Duration::from_micros(time_us.unsigned_abs()).as_secs_f64();
    if time_us < 0 { -span } else { span }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;
    use chaos_recording::event_reader::EventReader;
    use chaos_recording::sample::{Pair, Sample};

    fn sample() -> Sample {
        Sample::new(&[("steady", 2)])
            .expect("records.failed", "==", 0.0)
            .pairs("steady", 2, 2)
            .load("steady", -2, 12)
            .generator(-2, 12, 800)
            .step(1, "kill", "1", 10_000)
            .gap(Pair("steady", 0, 0), 9_995, Some(19_000))
            .gap(Pair("steady", 1, 1), 10_020, Some(20_000))
            .load("steady", 12, 30)
            .end(30_000)
    }

    fn write(path: &Path, events: &[TimedEvent]) -> Results {
        let mut results = Results::create(RunFolder::exactly(path).unwrap()).unwrap();
        for event in events {
            results.write(event).unwrap();
            if matches!(event.event, Event::Second(_)) {
                results.tick().unwrap();
            }
        }
        results
    }

    fn texts(path: &Path) -> BTreeMap<String, String> {
        let read = |entry: fs::DirEntry| {
            (
                entry.file_name().into_string().unwrap(),
                fs::read_to_string(entry.path()).unwrap(),
            )
        };
        fs::read_dir(path)
            .unwrap()
            .map(|entry| read(entry.unwrap()))
            .collect()
    }

    #[test]
    fn replaying_the_events_gives_the_same_bytes_in_every_file() {
        let root = tempfile::tempdir().unwrap();
        let first = root.path().join("first");
        let second = root.path().join("second");
        let (_, _, findings) = write(&first, &sample().events).finish().unwrap();
        let events: Vec<TimedEvent> = EventReader::open(&first)
            .unwrap()
            .map(Result::unwrap)
            .collect();
        let (_, _, replayed) = write(&second, &events).finish().unwrap();
        assert_eq!(serde_json::json!(findings), serde_json::json!(replayed));
        let names: Vec<String> = texts(&first).into_keys().collect();
        assert_eq!(
            names,
            [
                "brokers.csv",
                "errors.csv",
                "facts.jsonl",
                "incidents.csv",
                "latency.hlog",
                "layers.csv",
                "metadata.csv",
                "recovery.csv",
                "report.html",
                "run.json",
                "seconds.csv",
                "steps.csv"
            ]
        );
        assert_eq!(texts(&first), texts(&second));
    }

    #[test]
    fn run_json_names_the_layer_that_delayed_a_step() {
        let root = tempfile::tempdir().unwrap();
        write(
            root.path(),
            &chaos_recording::sample::scenarios::killed()
                .probes(0, 2, 5, 1_000, 0)
                .end(40_000)
                .events,
        )
        .finish()
        .unwrap();
        let run: serde_json::Value = serde_json::from_str(&texts(root.path())[RUN]).unwrap();
        let delay = serde_json::json!({
            "layer": "detected",
            "node": 2,
            "group": null,
            "partition": "orders/0",
            "since_ms": 10_020,
            "for_ms": 8_976,
            "of_ms": 9_280,
            "is_stuck": false,
            "in_words": "orders/0: 9.0 of 9.3 s because broker 2 stayed in the ISR until its \
                         session expired and the controller fenced it",
        });
        let table = [
            ("/layers/0/step", serde_json::json!(1)),
            ("/layers/0/held", delay),
            (
                "/layers/0/waterfall/stages/0/layer",
                serde_json::json!("detected"),
            ),
            (
                "/layers/0/waterfall/stages/2/not_before_ms",
                serde_json::json!(19_002),
            ),
            (
                "/layers/0/waterfall/segments/5",
                serde_json::json!(
                    {
                        "layer": "route",
                        "node": 3,
                        "group": "steady",
                        "since_ms": 19_040,
                        "for_ms": 5
                    }
                ),
            ),
            ("/probes/requests/Metadata", serde_json::json!(10)),
        ];
        for (pointer, value) in table {
            assert_eq!(run.pointer(pointer), Some(&value), "{pointer}");
        }
    }

    #[test]
    fn a_killed_run_leaves_valid_files_marked_interrupted() {
        let root = tempfile::tempdir().unwrap();
        let events = sample().events;
        drop(write(root.path(), &events[..events.len() - 2]));
        let texts = texts(root.path());
        let run: serde_json::Value = serde_json::from_str(&texts[RUN]).unwrap();
        assert_eq!(
            (run["verdict"].as_str(), run["ended_at"].is_null()),
            (Some("INTERRUPTED"), true)
        );
        assert_eq!(texts[RECOVERY].lines().count(), 3, "{}", texts[RECOVERY]);
    }

    #[test]
    fn recovery_csv_is_rewritten_less_often_as_it_grows() {
        let root = tempfile::tempdir().unwrap();
        let mut stream = Sample::new(&[("steady", 1)]);
        for partition in 0..=LIVE_ROWS_PER_TICK as i32 {
            stream = stream.gap(Pair("steady", 0, partition), 1_000, Some(9_000));
        }
        let mut results = write(root.path(), &stream.events);
        let rows_after_ticks = [(); 2].map(|()| {
            results.tick().unwrap();
            texts(root.path())[RECOVERY].lines().count() - 1
        });
        assert_eq!(rows_after_ticks, [0, LIVE_ROWS_PER_TICK + 1]);
    }

    #[test]
    fn run_json_holds_what_other_programs_read() {
        let root = tempfile::tempdir().unwrap();
        write(root.path(), &sample().events).finish().unwrap();
        let texts = texts(root.path());
        let run: serde_json::Value = serde_json::from_str(&texts[RUN]).unwrap();
        let table = [
            ("/plan_text", serde_json::json!("name = \"sample\"\n")),
            ("/seed", serde_json::json!(7)),
            ("/started_at", serde_json::json!("2026-11-29T10:00:00.000Z")),
            ("/ended_at", serde_json::json!("2026-11-29T10:00:32.000Z")),
            ("/verdict", serde_json::json!("PASS")),
            ("/reasons", serde_json::json!([])),
            (
                "/totals",
                serde_json::json!(
                    {"due": 3200, "sent": 3200, "ok": 3200, "failed": 0, "indeterminate": 0}
                ),
            ),
            ("/groups/0/name", serde_json::json!("steady")),
            ("/groups/0/engine", serde_json::json!("native")),
            ("/groups/0/producers", serde_json::json!(2)),
            ("/groups/0/metadata_requests/total", serde_json::json!(0)),
            (
                "/groups/0/metadata_requests/by_reason",
                serde_json::json!({}),
            ),
            ("/layers", serde_json::json!([])),
            ("/probes", serde_json::json!(null)),
            ("/metadata_rows_left_out", serde_json::json!(0)),
            ("/layer_rows_left_out", serde_json::json!(0)),
            ("/groups/0/first_ack_ms", serde_json::json!(null)),
            (
                "/groups/0/latency/baseline/response/p99_us",
                serde_json::json!(2000),
            ),
            ("/steps/0/was_controller", serde_json::json!(true)),
            ("/steps/0/outages/0/outage_ms/max", serde_json::json!(9980)),
            ("/generator/lateness_p50_us", serde_json::json!(800)),
            ("/generator/lateness_p99_us", serde_json::json!(800)),
            ("/generator/lateness_max_us", serde_json::json!(800)),
            ("/generator/cpu_seconds", serde_json::json!(2.1)),
            ("/generator/rss_bytes_max", serde_json::json!(40_000_000)),
            ("/generator/threads_max", serde_json::json!(3)),
        ];
        for (pointer, value) in table {
            assert_eq!(run.pointer(pointer), Some(&value), "{pointer}");
        }
        assert!(
            texts["latency.hlog"].contains("Tag=steady/outage/step-0001,11.995,"),
            "{}",
            texts["latency.hlog"]
        );
        assert_eq!(
            texts[RECOVERY].lines().nth(1),
            Some("1,0,steady,0,orders,0,9950,9995,9997,19000,9005,true")
        );
        assert_eq!(
            texts[RECOVERY].lines().nth(2),
            Some("1,0,steady,0,orders,1,,,,,0,true")
        );
    }
}
