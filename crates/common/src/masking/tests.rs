use std::cell::Cell;

use proptest::prelude::*;

use super::*;

/// One line for each way to print a secret.
const FORMS: &str = include_str!("../../../../tests/support/secret_forms.txt");

/// Lines without a secret that have the name of one.
const ORDINARY: &str = include_str!("../../../../tests/support/ordinary_lines.txt");

fn forms() -> impl Iterator<Item = String> {
    FORMS
        .lines()
        .filter(|line| !line.starts_with('#'))
        .map(|line| line.replace("<newline>", "\n"))
}

#[test]
fn only_the_secret_is_masked() {
    for text in [
        "ERROR cannot connect: {'user': 'app', 'sasl_plain_password': '{}', 'retries': 3}",
        "Error: refused { password: '{}', host: 'db' }",
        "error: {Host:db Password:{} Port:5432}: timeout",
        "WARN Config(password={}, host=db) was rejected",
        "401 for Authorization: {}",
        "ERROR token={} has been revoked",
        r#"{"msg":"login with {\"password\":\"{}\",\"user\":\"app\"} failed","level":"error"}"#,
        r#"{"msg":"password={}","level":"error"}"#,
        "cannot reach postgres://billing:{}@localhost/shop: refused",
        "curl -u app:{} https://registry",
        "Password for user app: {}",
        "sshpass -p {} ssh -p 22 host",
        "login with password={} was refused: SASL_AUTHENTICATION_FAILED",
        "amqp://a:{}@one,amqp://b:{}@two",
        "Property: shop.password\n    Value: \"{}\"\n    Reason: size must be at least 32",
        "  '--password',\n  '{}',\n  'shop'",
    ] {
        assert_eq!(
            Masked::new(&text.replace("{}", "made-up")).0,
            text.replace("{}", MASK)
        );
    }
}

#[test]
fn error_names_status_codes_and_prose_stay_as_they_are() {
    let mut masker = Masker::default();
    let changed = Vec::from_iter(
        ORDINARY
            .lines()
            .map(|line| (masker.mask(line), line))
            .filter(|(masked, line)| masked != line),
    );
    assert!(changed.is_empty(), "{changed:#?}");
}

#[test]
fn every_kafka_error_stays_after_a_name() {
    for error in (1..=120).filter_map(kafka_protocol::ResponseError::try_from_code) {
        let mut constant = String::new();
        for letter in format!("{error:?}").chars() {
            if letter.is_uppercase() && !constant.is_empty() {
                constant.push('_');
            }
            constant.push(letter.to_ascii_uppercase());
        }
        for text in [
            format!("topic user-auth: {constant}"),
            format!("{{reset-password={constant}, a=b}}"),
        ] {
            assert_eq!(Masked::new(&text).0, text);
        }
    }
}

#[test]
fn a_private_key_that_is_cut_off_hides_no_later_error() {
    let body = "Ab0+".repeat(16);
    let text = format!(
        "db | -----BEGIN RSA PRIVATE KEY-----\ndb | {body}\ndb | {body}\ndb | FATAL giving up\n"
    );
    assert_eq!(Masked::new(&text).0, text.replace(&body, MASK));
}

#[test]
fn a_default_password_is_masked_only_after_a_name() {
    let mut masker = Masker::new(secrets_of([("POSTGRES_PASSWORD", "postgres")]));
    assert_eq!(
        masker.mask("postgres:5432 refused password=postgres"),
        "postgres:5432 refused password=********"
    );
}

#[test]
fn the_program_decides_which_argument_is_a_password() {
    let secrets = |command: &[&'static str]| {
        let mut arguments = Arguments::default();
        Vec::from_iter(command.iter().flat_map(|word| {
            arguments
                .secrets_in(word)
                .into_iter()
                .map(|range| &word[range])
        }))
    };
    assert_eq!(
        secrets(&["/usr/bin/mysql", "-uapp", "-pone", "shop"]),
        ["one"]
    );
    assert_eq!(
        secrets(&["sshpass", "-p", "one two", "ssh", "-p", "22"]),
        ["one two"]
    );
    assert_eq!(secrets(&["kcat", "-p", "3", "-P", "-a", "x"]), [""; 0]);
}

thread_local! {
    static SEARCHED_BYTES: Cell<usize> = const { Cell::new(0) };
}

pub(super) fn count_searched(bytes: usize) {
    SEARCHED_BYTES.set(SEARCHED_BYTES.get() + bytes);
}

#[test]
fn twice_the_text_takes_twice_the_work() {
    let searched = |part: &str, bytes: usize| {
        SEARCHED_BYTES.set(0);
        Masked::new(&part.repeat(bytes / part.len()));
        SEARCHED_BYTES.get()
    };
    for part in [
        "token=[none ",
        "token=\"null ",
        "token: the ",
        "password=a b ",
        "password ",
        "secret 'a",
        "('token', ",
        "/a/token: ",
        "--password -",
        "mysql -u 'a ",
        "a:b@c://",
        "Basic ",
        "-----BEGIN PRIVATE KEY----- ",
        "token=\\\"%5C%22",
        "password:\n",
    ] {
        // The windows at the end of the text are shorter, so the ratio is a little over 2. A
        // quadratic search makes it nearly 4.
        let once = searched(part, 4_000);
        let twice = searched(part, 8_000);
        assert!(twice * 10 < once * 22, "{part:?}: {once} and {twice} bytes");
    }
}

#[test]
fn a_value_that_was_handed_over_is_masked_in_any_encoding() {
    let mut masker = Masker::new(["pen\"cil ü&", "ab"]);
    // `printf 'app:pen"cil ü&' | base64` gives the last.
    for (text, expected) in [
        ("tried pen\"cil ü&.", "tried ********."),
        (r#"tried "pen\"cil \u00fc\u0026""#, "tried \"********\""),
        ("/login?p=pen%22cil+%C3%BC%26&q", "/login?p=********&q"),
        ("ab is absent", "******** is absent"),
        ("sent YXBwOnBlbiJjaWwgw7wm", "sent YXBwOn********"),
    ] {
        assert_eq!(masker.mask(text), expected);
    }
}

#[test]
fn variables_give_their_secrets() {
    let variables = [
        ("DB_PASS", "one!"),
        ("URL", "amqp://me:two@host"),
        ("PWD", "/srv"),
        ("USE_TOKEN", "true"),
        ("MODE", "fast"),
    ];
    assert_eq!(secrets_of(variables), ["one!", "two"]);
}

#[test]
fn stored_text_is_masked_when_it_is_read() {
    assert_eq!(
        serde_json::from_str::<Masked>(r#""{ password: 'cut off her""#).unwrap(),
        "{ password: '********"
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]

    #[test]
    fn no_form_keeps_any_part_of_a_secret(
        secret in "[g-z]{3}(-[g-z]{3}){2}|[g-z]{12}|[G-Z]{12}|[g-z]{4}[0-9]{4}[G-Z]{4}|[g-z]{4}[!#$+~^][g-z]{6}"
    ) {
        for form in forms() {
            let plain = form.replace("{}", &secret);
            let in_json = serde_json::json!({ "msg": plain }).to_string();
            let twice = serde_json::json!({ "log": in_json }).to_string();
            for text in [plain, in_json, twice] {
                // An application's output arrives line by line.
                let mut masker = Masker::default();
                let masked =
                    Vec::from_iter(text.lines().map(|line| masker.mask(line).0)).join("\n");
                let is_kept =
                    |part: &str| masked.matches(part).count() > form.matches(part).count();
                prop_assert!(
                    !is_kept(&secret[..5]) && !is_kept(&secret[secret.len() - 5..]),
                    "{text}\n{masked}"
                );
                prop_assert_eq!(&Masked::new(&masked).0, &masked);
            }
        }
    }
}

proptest! {
    #[test]
    fn a_password_can_have_spaces_and_punctuation(
        secret in r"[hjqxz]{4}([ ,;:@/'=&(\[<]?[hjqxz]{4}){2}"
    ) {
        let nested = format!("Some(Login {{ pass: Some({secret:?}) }})");
        for text in [
            format!("password: {secret:?}, x"),
            format!("{{'password': '{secret}'}}"),
            nested,
        ] {
            let masked = Masked::new(&text);
            prop_assert!(
                !masked.contains(&secret[..4]) && !masked.contains(&secret[secret.len() - 4..]),
                "{masked}"
            );
            prop_assert_eq!(masked.matches(MASK).count(), 1);
        }
    }

    #[test]
    fn any_text_can_be_masked(
        text in r#"(password|Bearer|Basic|-u|mysql|-p|key|value|for|x|,|\t|=|:| |"|'|\\|\n|%|C3|u00|ü|\[|\)|://|@|<|>|-----BEGIN PRIVATE KEY-----|-----END){0,24}"#
    ) {
        prop_assert_eq!(
            Masker::new(["ü"]).mask(&text).matches('\n').count(),
            text.matches('\n').count()
        );
    }
}

/// The lines outside the gap, as they are saved.
fn masked_around(lines: &[&str], gap: Range<usize>) -> Vec<Masked> {
    let mut masker = Masker::default();
    let mut saved = Vec::from_iter(lines[..gap.start].iter().map(|line| masker.mask(line)));
    let mut skipped = Skipped::default();
    for line in &lines[gap.clone()] {
        skipped.add(format!("{line}\n").as_bytes());
    }
    masker.skip(&skipped);
    saved.extend(lines[gap.end..].iter().map(|line| masker.mask(line)));
    saved
}

#[test]
fn no_gap_uncovers_a_secret() {
    let secret = "Zq7xK2mW9vTb4LpR";
    let body = secret.repeat(4);
    let longer = [
        format!("-----BEGIN PRIVATE KEY-----\n{body}\n{body}\n{secret}\n-----END PRIVATE KEY-----"),
        format!(
            "INFO ------BEGIN RSA PRIVATE KEY-----\nINFO {body}\nINFO {body}\nINFO -----END RSA \
             PRIVATE KEY-----"
        ),
        format!("db:\n  password: |\n    {secret}\n    {secret}\n    {secret}\n  host: db"),
        format!(
            "a.PlainLoginModule required\n  serviceName=kafka\n  user_ann=\"{secret}\"\n  \
             user_bob=\"{secret}\";"
        ),
        format!("redis-cli \\\n-h cache \\\n-n 1 \\\n-a {secret}"),
        format!("command:\n- redis-cli\n- --tls\n- -a\n- {secret}"),
    ];
    let mut gaps = 0;
    for text in forms().map(|form| form.replace("{}", secret)).chain(longer) {
        let text = format!("starting\n{text}");
        let lines = Vec::from_iter(text.lines());
        assert!(!Masked::new(&text).contains(secret), "{text}");
        for end in 1..lines.len() {
            for start in 0..end {
                let saved = masked_around(&lines, start..end);
                assert!(
                    saved.iter().all(|line| !line.contains(secret)),
                    "without lines {start}..{end}: {saved:?}"
                );
                gaps += 1;
            }
        }
    }
    assert!(gaps > 100, "{gaps}");
}

#[test]
fn ordinary_lines_after_a_gap_stay_readable() {
    let lines = [
        "-----BEGIN PRIVATE KEY-----",
        "-----END PRIVATE KEY-----",
        "ERROR no leader",
        "\tat a.B",
        "{\"a\":1}",
        "\tat c.D",
    ];
    assert_eq!(
        masked_around(&lines, 1..3)[1..],
        ["\t********", "{\"a\":1}", "\tat c.D"]
    );
    assert_eq!(
        masked_around(&[" INFO sent", " INFO done"], 0..1),
        [" INFO done"]
    );
}
