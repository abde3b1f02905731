//! Programs print secrets in every known form. No file of a result may keep them, and only its
//! owner may read it.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Stdio;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::*;
use crate::program::signal;

/// One line for each way to print a secret.
const FORMS: &str = include_str!("../../support/secret_forms.txt");

const ALPHABETS: [&[u8]; 3] = [
    b"ghjkmnpqrstvwxyz",
    b"GHJKMNPQRSTVWXYZ",
    b"ghjkMNPQ23456789",
];

/// The lines in a random order, and the secret of each.
fn planted(seed: u64) -> (String, Vec<String>) {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut lines = Vec::from_iter(FORMS.lines().filter(|line| !line.starts_with('#')).map(
        |form| {
            let alphabet = ALPHABETS[random.random_range(0..ALPHABETS.len())];
            let secret = String::from_iter(
                (0..14).map(|_| char::from(alphabet[random.random_range(0..alphabet.len())])),
            );
            let level = ["ERROR", "WARN", "FATAL"][random.random_range(0..3)];
            (
                secret.clone(),
                format!(
                    "{level} planted {}\n",
                    form.replace("<newline>", "\n").replace("{}", &secret)
                ),
            )
        },
    ));
    lines.sort();
    let (secrets, lines): (Vec<_>, Vec<_>) = lines.into_iter().unzip();
    (lines.concat(), secrets)
}

fn readable(path: &Path, bytes: &[u8]) -> String {
    let mut plain = Vec::new();
    if path.extension().is_some_and(|end| end == "gz") {
        std::io::copy(&mut flate2::read::MultiGzDecoder::new(bytes), &mut plain).unwrap();
    }
    String::from_utf8_lossy(&[bytes, &plain].concat()).into_owned()
}

fn mode(path: &Path) -> u32 {
    path.metadata().unwrap().permissions().mode() & 0o777
}

#[test]
fn no_output_of_a_run_a_suite_or_a_hunt_has_a_secret_that_a_program_printed() {
    const GIVEN: &str = "handed-over-by-chaos";
    let first: u64 = std::env::var("PROPTEST_RNG_SEED")
        .map_or_else(|_| std::process::id().into(), |seed| seed.parse().unwrap());
    let commands = [
        "run app.toml --allow-exec",
        "suite --faults app-kill --feed orders",
        "hunt --for 20s --feed orders",
    ];
    let commands = commands
        .iter()
        .cycle()
        .take(6)
        .chain(&["run commands.toml --allow-exec"]);
    for (seed, command) in (first..).zip(commands) {
        let fake = Fake::start(State::Healthy);
        let (lines, secrets) = planted(seed);
        let write =
            |name: &str, text: &str| std::fs::write(fake.folder.path().join(name), text).unwrap();
        write("lines", &lines);
        write(
            "apps.sh",
            "echo ERROR tried $DB_PASSWORD; sleep 2; cat lines; exit 1",
        );
        write("helper.sh", "echo ERROR tried $DB_PASSWORD; cat lines >&2");
        write(
            "check.sh",
            "echo ERROR tried $DB_PASSWORD; cat lines; exit 1",
        );
        let head = "name = 'p'\nphases = { warmup = '0s', steady = '4s', recovery = '0s' }\n";
        let [app, helper, check] = ["apps", "helper", "check"]
            .map(|kind| format!("[[{kind}]]\nname = '{kind}'\ncommand = ['sh', '{kind}.sh']\n"));
        write("app.toml", &format!("{head}{app}"));
        let load = "[[topic]]\nname = 't'\npartitions = 1\nreplication = 1\n[[producers]]\nname = \
                    'g'\ntopics = ['t']\nrate = '20/s'\n";
        write(
            "commands.toml",
            &format!("{}{load}{helper}{check}", head.replace("4s", "1s")),
        );
        let script = if command.starts_with("run") {
            ""
        } else {
            " -- sh apps.sh"
        };
        let printed = text(
            &fake
                .chaos(&format!("{command} --out out{script}"))
                .env("DB_PASSWORD", GIVEN)
                .output()
                .unwrap(),
        );
        let outputs = files(&fake.folder.path().join("out"))
            .into_iter()
            .map(|(path, bytes)| (readable(&path, &bytes), path));
        let (logs, mut others): (Vec<_>, Vec<_>) =
            outputs.partition(|(_, path)| path.extension().is_some_and(|end| end == "log"));
        let whole_logs = logs
            .iter()
            .filter(|(log, _)| log.matches("planted").count() >= secrets.len())
            .count();
        assert!(
            whole_logs
                >= if command.contains("commands.toml") {
                    2
                } else {
                    1
                },
            "`{command}` saved {whole_logs} logs: {printed}"
        );
        assert!(
            others.iter().any(|(text, _)| text.contains("planted")),
            "`{command}` quotes no line: {printed}"
        );
        assert_eq!(mode(&fake.folder.path().join("out")), 0o700, "{command}");
        for (_, path) in &logs {
            assert_eq!(mode(path), 0o600, "{}", path.display());
        }
        others.push((printed, "the terminal".into()));
        for (text, path) in others.into_iter().chain(logs) {
            let leaked = secrets
                .iter()
                .map(String::as_str)
                .chain([GIVEN])
                .find(|secret| text.contains(secret));
            assert_eq!(leaked, None, "`{command}`, seed {seed}: {}", path.display());
        }
    }
}

/// Runs a command until its application has written its variables to the file `seen`. Returns that
/// file's first line, and the command's output.
async fn variables_seen(fake: &Fake, arguments: &str) -> (String, String) {
    let path = fake.folder.path().join("seen");
    std::fs::write(&path, "").unwrap();
    let seen = || std::fs::read_to_string(&path).unwrap();
    let mut command = fake.chaos(arguments);
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    matrix::until("the application's start", async || {
        seen().contains('\n') || child.try_wait().unwrap().is_some()
    })
    .await;
    if child.try_wait().unwrap().is_none() {
        signal(&child, "INT");
    }
    let output = text(&child.wait_with_output().unwrap());
    (seen().lines().next().unwrap_or_default().to_owned(), output)
}

#[tokio::test]
async fn the_plan_of_a_suite_runs_with_the_variables_of_its_apps_file() {
    let fake = Fake::start(State::Healthy);
    let apps = format!(
        "[[apps]]\nname = 'a'\ncommand = ['sh', '-c', 'echo $STRIPE >>seen']\nenv = {{ STRIPE = \
         '{SECRET}' }}\n"
    );
    std::fs::write(fake.folder.path().join("apps.toml"), apps).unwrap();
    for arguments in [
        "suite --apps apps.toml --faults app-kill --allow-exec --out out",
        "run out/suite.toml --allow-exec --out out/again",
    ] {
        let (seen, output) = variables_seen(&fake, arguments).await;
        assert_eq!(seen, SECRET, "{output}");
        assert!(!output.contains(SECRET), "{output}");
    }
    for (path, bytes) in files(&fake.folder.path().join("out")) {
        assert!(!readable(&path, &bytes).contains(SECRET), "{path:?}");
    }
}

/// A finding's plan is this one with faults, and is masked in the same way.
#[tokio::test]
async fn the_plan_that_a_hunt_prints_runs_with_the_variables_of_its_command() {
    let fake = Fake::start(State::Healthy);
    let script = "export MODE=fast; export AUTH=none; echo $MODE $AUTH >>seen";
    let mut hunt = fake.chaos(&format!("hunt --feed orders --dry-run -- {script}"));
    let plan = hunt.output().unwrap().stdout;
    std::fs::write(fake.folder.path().join("plan.toml"), plan).unwrap();
    let (seen, output) = variables_seen(&fake, "run plan.toml --allow-exec").await;
    assert_eq!(seen, "fast none", "{output}");
}
