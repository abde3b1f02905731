//! What bounds a load on an existing cluster.

use super::matrix::{self, Started, State};
use super::{FAULT_OPTIONS, Fake, with_cluster};

#[tokio::test]
async fn a_stalled_terminal() {
    with_cluster(State::Healthy, async |cluster| {
        cluster.check_stalled_terminal().await;
    })
    .await;
}

#[tokio::test]
async fn an_unread_pipe() {
    with_cluster(State::Healthy, async |cluster| {
        cluster.check_unread_pipe().await;
    })
    .await;
}

#[tokio::test]
async fn the_disk_guard_needs_no_reader() {
    with_cluster(State::SmallDisk, async |cluster| {
        cluster.check_small_disk_with_stalled_output().await;
    })
    .await;
}

#[tokio::test]
async fn results_that_cannot_be_written_delay_neither_abort_if_nor_the_clean_up() {
    with_cluster(State::Healthy, async |cluster| {
        cluster.check_stalled_results().await;
    })
    .await;
}

fn hide_disk_space(cluster: matrix::Cluster<'_>) {
    std::fs::write(cluster.folder.join("no-log-dirs"), "").unwrap();
}

#[tokio::test]
async fn unknown_disk_space() {
    with_cluster(State::Healthy, async |cluster| {
        cluster
            .check_disk_space_that_becomes_unknown(&|| hide_disk_space(cluster))
            .await;
        cluster.check_unknown_disk_space().await;
    })
    .await;
}

#[tokio::test]
async fn unknown_disk_space_and_an_application_that_writes_without_end() {
    with_cluster(State::Healthy, async |cluster| {
        hide_disk_space(cluster);
        cluster.check_application_that_writes_without_end().await;
    })
    .await;
}

/// Ctrl-Z also suspends whatever reads standard error, such as `tee`. A file stands for that.
#[tokio::test]
async fn ctrl_z_in_a_pipeline_is_answered_on_the_terminal() {
    let fake = Fake::start(State::Healthy);
    matrix::write_plans(fake.folder.path());
    let chaos = fake.chaos(&format!("run restart.toml {FAULT_OPTIONS}"));
    let words = Vec::from_iter(
        [chaos.get_program()]
            .into_iter()
            .chain(chaos.get_args())
            .map(|word| format!("'{}'", word.display())),
    );
    let mut script = std::process::Command::new("script");
    script.args([
        "-qfec",
        &format!("echo $$ >pid; exec {} >log 2>&1", words.join(" ")),
        "/dev/null",
    ]);
    script
        .current_dir(&fake.folder)
        .env("XDG_STATE_HOME", fake.folder.path())
        .env("SHELL", "/bin/sh")
        .stdin(std::process::Stdio::piped());
    let mut terminal = Started::of(script);
    matrix::until("the fault", async || {
        fake.folder.path().join("down-0").exists()
    })
    .await;
    let pid = std::fs::read_to_string(fake.folder.path().join("pid")).unwrap();
    let signal = |signal| {
        rustix::process::kill_process(
            rustix::process::Pid::from_raw(pid.trim().parse().unwrap()).unwrap(),
            signal,
        )
        .unwrap();
    };
    signal(rustix::process::Signal::TSTP);
    terminal.until_printed("The run goes on").await;
    signal(rustix::process::Signal::INT);
    terminal.assert_end(Some(130), "").await;
    assert!(!fake.folder.path().join("down-0").exists());
}

#[test]
fn the_producers_of_watch_suite_and_hunt_take_no_client_settings() {
    let fake = Fake::start(State::Healthy);
    // A run is refused if a native producer takes this.
    std::fs::write(fake.folder.path().join("client"), "partitioner.class=a.B").unwrap();
    let options = "--command-config client --dry-run";
    let refusal = fake.output(&format!("bench {options}"), 2);
    assert!(
        refusal.contains("cannot apply `partitioner.class`"),
        "{refusal}"
    );
    fake.output(&format!("watch {options}"), 0);
    for command in ["suite --faults app-kill", "hunt"] {
        fake.output(&format!("{command} --feed orders {options} -- true"), 0);
    }
}
