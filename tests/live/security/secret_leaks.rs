//! No secret may appear in the results, the output or any process's arguments.

use std::path::Path;
use std::process::Stdio;

use super::secured::plan_text;
use crate::program::chaos;
use crate::results::run_json;
use crate::support;

/// Easy to search for, and needs every kind of escaping on its way to the brokers.
const PASSWORD: &str = "n\"o\\w€here-7f3b9";

/// Strings that must not appear: a part of the password that no escaping changes, and the header of
/// a private key.
const SECRET_MARKERS: [&str; 2] = ["here-7f3b9", "PRIVATE KEY"];

fn arguments_of_all() -> Vec<String> {
    let processes = std::fs::read_dir("/proc").unwrap().map_while(Result::ok);
    let lines = processes.filter_map(|process| std::fs::read(process.path().join("cmdline")).ok());
    lines
        .map(|line| String::from_utf8_lossy(&line).into_owned())
        .collect()
}

fn files_below(folder: &Path) -> Vec<std::path::PathBuf> {
    let entries = std::fs::read_dir(folder)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    entries
        .flat_map(|path| {
            if path.is_dir() {
                files_below(&path)
            } else {
                vec![path]
            }
        })
        .collect()
}

#[tokio::test]
async fn no_secret_leaks_from_a_run() {
    let _turn = support::turn(2).await;
    let folder = tempfile::tempdir().unwrap();
    let plan = folder.path().join("secured.toml");
    let out = folder.path().join("out");
    let security = "protocol = \"SASL_SSL\"\nmechanism = \"SCRAM-SHA-512\"\npassword = { env = \
                    \"CHAOS_TEST_SECRET\" }";
    // The Java client needs the credentials too.
    let java = "[[producers]]\nname = \"java\"\nengine = \"java\"\ntopics = [\"orders\"]\nrate = \
                \"10/s\"\n";
    let librdkafka = java.replace("java", "librdkafka")
        + "[[consumer-groups]]\nname = \"readers\"\ntopics = [\"orders\"]\n";
    // Tracing slows the generator down. Without a step the run needs no baseline, so its verdict
    // does not depend on that.
    let text = plan_text(security, "", "0s").replace(
        "warmup = \"2s\"\nsteady = \"2s\"",
        "warmup = \"8s\"\nsteady = \"0s\"",
    );
    std::fs::write(
        &plan,
        [text.split_once("[[step]]").unwrap().0, java, &librdkafka].concat(),
    )
    .unwrap();
    // Use maximum verbosity, and save the nodes' logs.
    let arguments = [
        "run",
        plan.to_str().unwrap(),
        "--out",
        out.to_str().unwrap(),
        "-vvv",
        "--request-log",
    ];
    let mut child = chaos(&arguments)
        .env("CHAOS_TEST_SECRET", PASSWORD)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let stderr = child.stderr.take().unwrap();
    let stderr = std::thread::spawn(move || std::io::read_to_string(stderr).unwrap());
    let mut seen = Vec::new();
    while child.try_wait().unwrap().is_none() {
        seen.extend(
            arguments_of_all()
                .into_iter()
                .filter(|line| SECRET_MARKERS.iter().any(|marker| line.contains(marker))),
        );
        std::thread::sleep(std::time::Duration::from_millis(200));
    }
    let output = child.wait_with_output().unwrap();
    let stderr = stderr.join().unwrap();
    assert!(
        output.status.success(),
        "{}{}",
        stderr.lines().last().unwrap_or(""),
        String::from_utf8_lossy(&output.stdout)
    );
    assert_eq!(seen, Vec::<String>::new(), "in the arguments of a process");
    let run = run_json(&out);
    for group in run["groups"].as_array().unwrap() {
        let totals = &group["totals"];
        assert!(
            totals["ok"].as_u64() > Some(0) && totals["failed"] == 0,
            "{}: {totals:#}",
            group["name"]
        );
    }
    let [processed, unread] =
        ["processed", "unread"].map(|field| run["consumer_groups"][0][field].as_u64().unwrap());
    assert!(
        processed > 0 && run["totals"]["ok"] == processed + unread,
        "{} {}",
        run["totals"],
        run["consumer_groups"]
    );
    let files = files_below(&out);
    assert!(
        files.iter().any(|file| file.ends_with("run.json"))
            && files.iter().any(|file| file.starts_with(out.join("logs"))),
        "{files:?}"
    );
    let texts = files.into_iter().map(|file| {
        (
            file.display().to_string(),
            String::from_utf8_lossy(&std::fs::read(&file).unwrap()).into_owned(),
        )
    });
    let printed = [
        ("stderr".to_owned(), stderr),
        (
            "stdout".to_owned(),
            String::from_utf8_lossy(&output.stdout).into_owned(),
        ),
    ];
    for (source, text) in texts.chain(printed) {
        for marker in SECRET_MARKERS {
            assert!(!text.contains(marker), "{marker} is in {source}");
        }
    }
}

#[test]
fn a_missing_password_is_reported_before_anything_starts() {
    let folder = tempfile::tempdir().unwrap();
    let plan = folder.path().join("secured.toml");
    let security = "protocol = \"SASL_SSL\"\nmechanism = \"PLAIN\"\npassword = { env = \
                    \"CHAOS_TEST_NO_SUCH\" }";
    std::fs::write(&plan, plan_text(security, "", "1s")).unwrap();
    let out = folder.path().join("out");
    let output = chaos(&[
        "run",
        plan.to_str().unwrap(),
        "--out",
        out.to_str().unwrap(),
    ])
    .output()
    .unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(3), "{stderr}");
    assert!(
        stderr.contains(
            "cannot set up the cluster's password: environment variable CHAOS_TEST_NO_SUCH"
        ),
        "{stderr}"
    );
}
