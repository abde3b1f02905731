//! Recorded runs of the matrix of conditions and clients (`tests/live/full/matrix.rs`).

mod conditions;
mod grading;

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

use flate2::Compression;
use flate2::write::GzEncoder;
use tempfile::TempDir;

use self::conditions::CLIENTS;
use self::grading::{HISTORY, grade};
use crate::program::{chaos, text};

pub(crate) fn unpack(archive: &Path) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let output = Command::new("tar")
        .arg("-xJf")
        .arg(archive)
        .current_dir(folder.path())
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "cannot unpack {}: {}",
        archive.display(),
        text(&output)
    );
    let history = folder.path().join(HISTORY);
    let mut compressed = GzEncoder::new(File::create(&history).unwrap(), Compression::none());
    std::io::copy(
        &mut File::open(history.with_extension("")).unwrap(),
        &mut compressed,
    )
    .unwrap();
    compressed.finish().unwrap();
    folder
}

#[test]
fn each_client_has_the_true_cause_or_the_true_observation_first() {
    let mut wrong = 0;
    for condition in conditions::all() {
        let folder = unpack(&condition.recording());
        crate::figures::consistent(&condition.name, folder.path());
        for row in grade(&condition, folder.path()) {
            println!("{}", row.text);
            wrong += usize::from(!row.is_right);
        }
    }
    assert_eq!(wrong, 0, "wrong cells");
}

#[test]
fn each_condition_has_a_valid_plan_and_one_kind_of_result_for_each_client() {
    let folder = tempfile::tempdir().unwrap();
    let plan = folder.path().join("plan.toml");
    for condition in conditions::all() {
        for client in CLIENTS {
            let cell = condition.cell(client);
            let kinds = [
                cell.unaffected.is_some(),
                cell.unreachable.is_some(),
                cell.damage.is_some(),
                !cell.first.is_empty(),
            ];
            assert_eq!(
                kinds.into_iter().filter(|is_set| *is_set).count(),
                1,
                "{}, {client}",
                condition.name
            );
            assert!(
                cell.causes.is_empty() || !cell.first.is_empty(),
                "{}, {client}",
                condition.name
            );
        }
        fs::write(&plan, condition.plan_text()).unwrap();
        let output = chaos(&["plan", "check"]).arg(&plan).output().unwrap();
        assert!(
            output.status.success(),
            "{}: {}",
            condition.name,
            text(&output)
        );
    }
}

/// The grading itself must be able to fail.
#[test]
fn a_recording_of_another_condition_is_graded_wrong() {
    let all = conditions::all();
    let named = |name: &str| all.iter().find(|condition| condition.name == name).unwrap();
    let folder = unpack(&named("size-limit").recording());
    let wrong = grade(named("min-isr"), folder.path())
        .into_iter()
        .filter(|row| !row.is_right)
        .count();
    // The four writers, and the row of all causes.
    assert_eq!(wrong, 5);
}
