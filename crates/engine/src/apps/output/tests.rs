use std::os::unix::fs::MetadataExt;

use super::saver::FILE_BYTES_MAX;
use super::*;

/// Long enough for any backlog.
const PATIENT: Duration = Duration::from_secs(600);

const NOTE_END: &str = ", because the output came faster than it could be saved\n";

/// A backlog and its saver, which works only when the test says so.
struct Stepped {
    folder: tempfile::TempDir,
    backlog: Backlog,
    saver: Saver,
    printed: Arc<Mutex<Printed>>,
}

impl Stepped {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let printed = Arc::default();
        let saver = Saver::new(
            folder.path().join("app-0.log"),
            Masker::new(["hunter2"]),
            Some(Arc::clone(&printed)),
        );
        Self {
            folder,
            backlog: Backlog::default(),
            saver,
            printed,
        }
    }

    fn print(&mut self, second: u64, stream: Stream, text: &str) {
        if let Some(lines) = self.backlog.complete_lines(stream, text.as_bytes()) {
            self.backlog.push(Moment(second * 1_000_000), stream, lines);
        }
    }

    /// Prints batches of 32 lines, each of 1 KiB.
    fn flood(&mut self, stream: Stream, level: &str, batches: usize) {
        let batch = format!("{level} {}\n", "x".repeat(1_022 - level.len())).repeat(32);
        for _ in 0..batches {
            self.print(0, stream, &batch);
        }
    }

    fn save(&mut self) -> RecentLines {
        while let Some(batch) = self.backlog.pop() {
            self.saver.save(batch);
        }
        self.saver.recent.lock().clone()
    }

    fn saved(&mut self) -> String {
        self.save();
        self.saver.finish();
        std::fs::read_to_string(self.folder.path().join("app-0.log")).unwrap()
    }

    /// The count and the text of each kind.
    fn warnings(&mut self) -> Vec<(u64, Masked)> {
        self.save();
        let observations = self
            .printed
            .lock()
            .take("app", 0)
            .into_iter()
            .flat_map(|evidence| evidence.observations);
        observations
            .map(|observation| (observation.count, observation.text))
            .collect()
    }
}

#[test]
fn the_first_line_of_the_last_series_of_errors_is_kept() {
    let mut log = Stepped::new();
    for (second, line) in [
        (1, "ERROR at start-up\n"),
        (20, "ERROR fenced\n"),
        (21, "state is ERROR\n"),
        (40, "INFO closed\n"),
    ] {
        log.print(second, Stream::Err, line);
    }
    assert_eq!(
        log.save().logged_error(),
        Some(("ERROR fenced".into(), Moment(21_000_000)))
    );
    log.print(
        60,
        Stream::Err,
        &format!(
            "{} ERROR due to a.FencedException: old epoch\n",
            "é".repeat(300)
        ),
    );
    assert_eq!(
        log.save().logged_error().unwrap().0,
        "a.FencedException: old epoch"
    );
}

#[test]
fn a_long_line_with_fields_is_quoted_by_its_message() {
    let padding = "x".repeat(300);
    for line in [
        format!("{{\"host\":\"{padding}\",\"level\":50,\"msg\":\"no leader\"}}\n"),
        format!("host={padding} level=error msg=\"no leader\"\n"),
    ] {
        let mut log = Stepped::new();
        log.print(0, Stream::Out, &line);
        let recent = log.save();
        assert_eq!(recent.logged_error().unwrap().0, "ERROR no leader");
        assert_eq!(recent.last_lines(), ["ERROR no leader"]);
    }
}

#[test]
fn a_recent_error_is_quoted_in_place_of_the_end_of_its_stack_trace() {
    let hidden = |text: &str, second: u64| {
        let mut log = Stepped::new();
        log.print(0, Stream::Err, text);
        log.save().hidden_error(Moment(second * 1_000_000))
    };
    let node = "TypeError: no group\n    at run (a.js:1)\n  code: 22\n}\n";
    assert_eq!(
        [hidden(node, 1), hidden(node, 60)],
        [Some("TypeError: no group".into()), None]
    );
    assert_eq!(
        hidden(
            "ERROR retrying\nTraceback\n  File a.py\n    run()\nKeyError: 1\n",
            1
        ),
        None
    );
    let source = "INFO state ERROR ended\n    if code == UNKNOWN_SERVER_ERROR:\nKeyError: 1\nINFO \
                  a\nINFO b\nINFO c\n";
    assert_eq!(hidden(source, 1), Some("KeyError: 1".into()));
}

#[test]
fn warnings_become_evidence_without_secrets_and_a_flood_hides_no_error() {
    let mut log = Stepped::new();
    let mut second = |text: String| {
        log.print(0, Stream::Out, &text);
        log.warnings()
    };
    assert_eq!(
        second(format!("{}ERROR fenced\n", "INFO sent\n".repeat(5_000))),
        [(1, "ERROR fenced".into())]
    );
    assert_eq!(
        second("WARN tried hunter2\n".repeat(5_000)),
        [(1_000, "WARN tried ********".into())]
    );
    assert_eq!(second("INFO sent\n".to_owned()), []);
    assert_eq!(
        second("fail: Billing.Worker[0]\n      not delivered\n".to_owned()),
        [(1, "ERROR not delivered".into())]
    );
}

#[test]
fn the_file_of_an_application_is_masked_across_chunks_and_lines() {
    let mut log = Stepped::new();
    for chunk in [
        "ERROR password=made-",
        "up\nProperty: db.password\n",
        "Value: made-up\n",
    ] {
        log.print(0, Stream::Err, chunk);
        log.print(0, Stream::Out, "tick\n");
    }
    let derived = format!("{:?} {:?}", log.warnings(), log.save());
    assert!(
        derived.contains("ERROR password") && !derived.contains("made"),
        "{derived}"
    );
    assert_eq!(
        log.saved(),
        "tick\nERROR password=********\nProperty: db.password\ntick\nValue: ********\ntick\n"
    );
}

#[test]
fn a_flood_keeps_its_errors_and_its_end_and_the_other_lines_are_counted() {
    let mut log = Stepped::new();
    log.flood(Stream::Out, "DEBUG", 600);
    log.print(
        0,
        Stream::Out,
        "DEBUG before\nERROR fenced with hunter2\nDEBUG after\n",
    );
    log.flood(Stream::Out, "DEBUG", 100);
    log.print(0, Stream::Out, "the end\n");
    log.backlog.skips_to_end = true;
    let saved = log.saved();

    // Eight batches are the first to exceed 256 KiB. The 92 before them are left out.
    let before = 600 * 32 + 1;
    let after = 1 + 92 * 32;
    let start = format!(
        "chaos: left out 19,201 lines{NOTE_END}ERROR fenced with ********\nchaos: left out 2,945 \
         lines{NOTE_END}"
    );
    assert!(
        saved.starts_with(&start) && saved.ends_with("x\nthe end\n"),
        "{}",
        &saved[..400]
    );
    assert_eq!(saved.lines().count(), 3 + 8 * 32 + 1);
    assert_eq!(log.saver.lines_left_out, before + after);
    assert_eq!(log.warnings(), [(1, "ERROR fenced with ********".into())]);
}

#[test]
fn a_flood_of_errors_is_left_out_too() {
    let mut log = Stepped::new();
    log.flood(Stream::Out, "ERROR", 108);
    log.backlog.skips_to_end = true;
    let saved = log
        .saved()
        .lines()
        .filter(|line| line.starts_with("ERROR"))
        .count() as u64;
    // Of the 100 overdue batches, 64 KiB, and half a line for each batch after the first.
    assert_eq!(saved, 64 + 99 / 2 + 8 * 32);
    assert_eq!(saved + log.saver.lines_left_out, 108 * 32);
}

#[test]
fn a_secret_that_begins_in_lines_that_were_left_out_is_masked() {
    // The first flood is dropped from the backlog, and the second is only overdue.
    for batches in [600, 20] {
        let mut log = Stepped::new();
        log.print(0, Stream::Err, "starting\nProperty: db.password\n");
        log.flood(Stream::Out, "DEBUG", batches);
        log.print(0, Stream::Err, "Value: made-up\npanic: the end\n");
        log.backlog.skips_to_end = true;
        let saved = log.saved();
        assert!(
            !saved.contains("db.password")
                && saved.ends_with("\nValue: ********\npanic: the end\n")
        );
    }
}

#[tokio::test]
async fn every_line_of_standard_output_is_passed_on_although_the_log_leaves_some_out() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("app-0.log");
    let log = OutputLog::new(path.clone(), Masker::default(), None);
    let text = format!("{}\n", "x".repeat(999)).repeat(20_000) + "the end\n";
    let mut passed_on = Vec::new();
    for chunk in text.as_bytes().chunks(32 << 10) {
        log.write(
            Moment(0),
            &GuestOutput::Out(chunk.to_vec().into()),
            |lines| passed_on.extend_from_slice(lines),
        );
    }
    let output = log.finish(Moment(0), Duration::ZERO).await;
    assert!(passed_on == text.as_bytes());
    assert_eq!(output.last_lines().last().unwrap(), &"the end");
    assert!(
        std::fs::read_to_string(path)
            .unwrap()
            .ends_with("the end\n")
    );
}

#[test]
fn the_files_are_bounded_and_private() {
    let mut log = Stepped::new();
    let noise = format!("{}\n", "x".repeat(100_000));
    for _ in 0..200 {
        log.print(0, Stream::Out, &noise);
        log.save();
    }
    assert_eq!(log.saver.lines_left_out, 0);
    let files = Vec::from_iter(
        std::fs::read_dir(log.folder.path())
            .unwrap()
            .map(|file| file.unwrap().metadata().unwrap()),
    );
    assert_eq!(files.len(), 2);
    for file in files {
        assert!(file.len() <= FILE_BYTES_MAX, "{}", file.len());
        assert_eq!(file.mode() & 0o777, 0o600);
    }
}

#[tokio::test]
async fn the_end_of_the_output_is_masked_and_needs_no_line_break() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("app-0.log");
    let log = OutputLog::new(path.clone(), Masker::new(["hunter2"]), None);
    log.write(
        Moment(0),
        &GuestOutput::Out("noise\n".repeat(20).into()),
        |_| {},
    );
    for chunk in ["\x1b[31mpassword hun", "ter2\x07\r\nno line end"] {
        log.write(Moment(0), &GuestOutput::Err(chunk.into()), |_| {
            panic!("it is not standard output")
        });
    }
    let last = log.finish(Moment(0), PATIENT).await.last_lines();
    assert_eq!(
        (last.len(), &last[8..]),
        (10, &["password ********".into(), "no line end".into()][..])
    );
    assert!(
        std::fs::read_to_string(&path)
            .unwrap()
            .ends_with("password ********\nno line end\n")
    );
}
