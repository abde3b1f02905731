//! An application prints secrets in every known form. Only its own log file may keep them.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::*;

/// One line for each way to print a secret.
const FORMS: &str = include_str!("../../support/secret_forms.txt");

const ALPHABETS: [&[u8]; 3] = [b"ghjkmnpqrstvwxyz", b"GHJKMNPQRSTVWXYZ", b"ghjkMNPQ23456789"];

/// The lines in a random order, and the secret of each.
fn planted(seed: u64) -> (String, Vec<String>) {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut lines = Vec::from_iter(FORMS.lines().filter(|line| !line.starts_with('#')).map(|form| {
        let alphabet = ALPHABETS[random.random_range(0..ALPHABETS.len())];
        let secret = String::from_iter((0..14).map(|_| char::from(alphabet[random.random_range(0..alphabet.len())])));
        let level = ["ERROR", "WARN", "FATAL"][random.random_range(0..3)];
        (secret.clone(), format!("{level} planted {}\n", form.replace("<newline>", "\n").replace("{}", &secret)))
    }));
    lines.sort();
    let (secrets, lines): (Vec<_>, Vec<_>) = lines.into_iter().unzip();
    (lines.concat(), secrets)
}

fn readable(path: &std::path::Path, bytes: &[u8]) -> String {
    let mut plain = Vec::new();
    if path.extension().is_some_and(|end| end == "gz") {
        std::io::copy(&mut flate2::read::MultiGzDecoder::new(bytes), &mut plain).unwrap();
    }
    String::from_utf8_lossy(&[bytes, &plain].concat()).into_owned()
}

#[test]
fn no_output_of_a_run_a_suite_or_a_hunt_has_a_secret_that_the_application_printed() {
    const GIVEN: &str = "handed-over-by-chaos";
    let first: u64 = std::env::var("PROPTEST_RNG_SEED").map_or_else(|_| std::process::id().into(), |seed| seed.parse().unwrap());
    let commands = ["run app.toml --allow-exec", "suite --faults app-kill --feed orders", "hunt --for 20s --feed orders"];
    for (seed, command) in (first..).zip(commands.iter().cycle().take(6)) {
        let (fake, (lines, secrets)) = (Fake::start(State::Healthy), planted(seed));
        let write = |name: &str, text: &str| std::fs::write(fake.folder.path().join(name), text).unwrap();
        write("lines", &lines);
        write("app.sh", "echo ERROR tried $DB_PASSWORD; sleep 2; cat lines; exit 1");
        let head = "name = 'p'\nphases = { warmup = '0s', steady = '4s', recovery = '0s' }\n";
        write("app.toml", &format!("{head}[[apps]]\nname = 'app'\ncommand = ['sh', 'app.sh']\n"));
        let script = if command.starts_with("run") { "" } else { " -- sh app.sh" };
        let printed = text(&fake.chaos(&format!("{command} --out out{script}")).env("DB_PASSWORD", GIVEN).output().unwrap());
        let outputs = files(&fake.folder.path().join("out")).into_iter().map(|(path, bytes)| (readable(&path, &bytes), path));
        let (logs, mut others): (Vec<_>, Vec<_>) =
            outputs.partition(|(_, path)| path.parent().unwrap().ends_with("apps") && path.extension().is_some_and(|end| end == "log"));
        assert!(logs.iter().any(|(log, _)| secrets.iter().all(|secret| log.contains(secret)) && !log.contains(GIVEN)), "{printed}");
        assert!(others.iter().any(|(text, _)| text.contains("planted")), "`{command}` quotes no line: {printed}");
        others.push((printed, "the terminal".into()));
        for (text, path) in others {
            let leaked = secrets.iter().map(String::as_str).chain([GIVEN]).find(|secret| text.contains(secret));
            assert_eq!(leaked, None, "`{command}`, seed {seed}: {}", path.display());
        }
    }
}
