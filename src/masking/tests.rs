use proptest::prelude::*;

use super::*;

/// One line for each way to print a secret.
const FORMS: &str = include_str!("../../tests/support/secret_forms.txt");

fn forms() -> impl Iterator<Item = String> {
    FORMS.lines().filter(|line| !line.starts_with('#')).map(|line| line.replace("<newline>", "\n"))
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
    ] {
        assert_eq!(Masked::new(&text.replace("{}", "made-up")).0, text.replace("{}", MASK));
    }
}

#[test]
fn ordinary_lines_stay_as_they_are() {
    for text in [
        "FATAL: password authentication failed for user \"billing\"",
        "Access denied for user 'app'@'localhost' (using password: YES)",
        "Authentication failed during authentication due to invalid credentials with SASL mechanism SCRAM-SHA-256",
        "Topic authorization failed for topics [orders]; principal User:app@EXAMPLE.COM",
        "Expiring 3 record(s) for tokens-0:120000 ms has passed since batch creation",
        "Cancelled RequestHeader(apiKey=LIST_OFFSETS, apiVersion=9) and api_key=3",
        "\tssl.key.password = null\n\tsasl.jaas.config = [hidden]\n\tssl.client.auth = none",
        "invoiced key=customer-7 from orders:3@120 and topic:orders[0]@12",
        "\tat com.acme.Vault.getPassword(Vault.java:12)",
        "at run (file:///app/node_modules/@scope/x.js:1:2) via https://host:8080/users?mail=a@b.org",
        "SyntaxError: Unexpected token '<' in secret::parse",
        "--- PASS: TestOrders (0.2s) in PWD=/srv/app, 100% done & saved",
        "KAFKA_SASL_PASSWORD_FILE=/run/password: the token has expired",
        "Post \"https://idp/oauth/token\": connection refused",
    ] {
        assert_eq!(Masked::new(text).0, text);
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
        assert_eq!((&*masker.mask(text), &*masker.without_values(text)), (expected, expected));
    }
    assert_eq!(masker.without_values("\x1b[1mpassword=other"), "\x1b[1mpassword=other");
}

#[test]
fn variables_give_their_secrets() {
    let variables = [("DB_PASS", "one!"), ("URL", "amqp://me:two@host"), ("PWD", "/srv"), ("USE_TOKEN", "true"), ("MODE", "fast")];
    assert_eq!(secrets_of(variables), ["one!", "two"]);
}

#[test]
fn stored_text_is_masked_when_it_is_read() {
    assert_eq!(serde_json::from_str::<Masked>(r#""{ password: 'cut off her""#).unwrap(), "{ password: '********");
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
                let masked = Vec::from_iter(text.lines().map(|line| masker.mask(line).0)).join("\n");
                let is_kept = |part: &str| masked.matches(part).count() > form.matches(part).count();
                prop_assert!(!is_kept(&secret[..5]) && !is_kept(&secret[secret.len() - 5..]), "{text}\n{masked}");
                prop_assert_eq!(&Masked::new(&masked).0, &masked);
            }
        }
    }
}

proptest! {
    #[test]
    fn a_password_can_have_spaces_and_punctuation(secret in r"[hjqxz]{4}([ ,;:@/'=&(\[<]?[hjqxz]{4}){2}") {
        let nested = format!("Some(Login {{ pass: Some({secret:?}) }})");
        for text in [format!("password: {secret:?}, x"), format!("{{'password': '{secret}'}}"), nested] {
            let masked = Masked::new(&text);
            prop_assert!(!masked.contains(&secret[..4]) && !masked.contains(&secret[secret.len() - 4..]), "{masked}");
            prop_assert_eq!(masked.matches(MASK).count(), 1);
        }
    }

    #[test]
    fn any_text_can_be_masked(
        text in r#"(password|Bearer|Basic|-u|value|x|=|:| |"|'|\\|\n|%|C3|u00|ü|\[|\)|://|@|<|>|-----BEGIN PRIVATE KEY-----|-----END){0,24}"#
    ) {
        prop_assert_eq!(Masker::new(["ü"]).mask(&text).matches('\n').count(), text.matches('\n').count());
    }
}
