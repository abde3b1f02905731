//! `[cluster.security]` in plans: its valid settings, and the features that conflict with it.

use chaos_model::PasswordSource;

use crate::plan_check::{BASE, KILL, diagnostics_of, problems};

/// `BASE` with these lines in `[cluster.security]`.
fn secured(lines: &str) -> String {
    BASE.replacen(
        "[[topic]]",
        &format!("[cluster.security]\n{lines}\n\n[[topic]]"),
        1,
    )
}

#[test]
fn security() {
    let cases = [
        "",
        "protocol = \"TLS\"",
        "protocol = \"SASL_SSL\"",
        "protocol = \"SSL\"\nmechanism = \"PLAIN\"",
        "protocol = \"SSL\"\npassword = { env = \"SECRET\" }",
        "protocol = \"SASL_PLAINTEXT\"\nmechanism = \"PLAIN\"\nvalid = \"1min\"",
        "protocol = \"SSL\"\nvalid = \"0s\"",
        "protocol = \"SASL_SSL\"\nmechanism = \"GSSAPI\"",
        "protocol = \"SASL_SSL\"\nmechanism = \"PLAIN\"\nuser = \"chaos-node\"",
        "protocol = \"SASL_SSL\"\nmechanism = \"PLAIN\"\npassword = \"secret\"",
        "protocol = \"SASL_SSL\"\nmechanism = \"PLAIN\"\npassword = {}",
        "protocol = \"SASL_SSL\"\nmechanism = \"PLAIN\"\npassword = { env = \"A\", file = \"b\" }",
    ];
    let cases: Vec<(&str, String)> = cases
        .iter()
        .map(|lines| {
            (
                "[[topic]]",
                format!("[cluster.security]\n{lines}\n\n[[topic]]"),
            )
        })
        .collect();
    let cases: Vec<(&str, &str)> = cases
        .iter()
        .map(|(from, to)| (*from, to.as_str()))
        .collect();
    insta::assert_snapshot!(diagnostics_of(&cases));
}

#[test]
fn client_link_faults_with_tls_are_an_error() {
    let tls = secured("protocol = \"SSL\"");
    assert!(problems(&tls).is_empty(), "{}", problems(&tls));
    let by = |engine: &str| {
        problems(&tls.replacen("rate =", &format!("engine = \"{engine}\"\nrate ="), 1)).to_string()
    };
    assert_eq!(by("librdkafka"), "");
    assert_eq!(by("java"), "");
    let with_link_fault = |text: &str| {
        text.replacen(
            KILL,
            "link = { from = \"clients\", to = 2, fault = \"reset\", for = \"2s\" }",
            1,
        )
    };
    let message = problems(&with_link_fault(&tls)).to_string();
    assert!(
        message.contains("client link faults are not supported with TLS"),
        "{message}"
    );
    let message = problems(&with_link_fault(&secured(
        "protocol = \"SASL_PLAINTEXT\"\nmechanism = \"PLAIN\"",
    )))
    .to_string();
    assert!(!message.contains("with TLS"), "{message}");
}

#[test]
fn expiring_sasl_sessions_are_a_warning() {
    let session = |text: &str| {
        text.replacen(
            "\"broker.session.timeout.ms\" = 9000",
            "\"connections.max.reauth.ms\" = 9000",
            1,
        )
    };
    let message = problems(&session(&secured(
        "protocol = \"SASL_PLAINTEXT\"\nmechanism = \"PLAIN\"",
    )))
    .to_string();
    assert!(
        message.starts_with(
            "warning: with `connections.max.reauth.ms`, brokers close producer connections"
        ),
        "{message}"
    );
    assert_eq!(problems(&session(BASE)).to_string(), "");
}

#[test]
fn no_property_of_a_plan_holds_a_secret() {
    for name in [
        "ssl.keystore.key",
        "ssl.truststore.password",
        "listener.name.client.plain.sasl.jaas.config",
    ] {
        let text = BASE.replacen(
            "\"broker.session.timeout.ms\" = 9000",
            &format!("\"{name}\" = \"x\""),
            1,
        );
        let message = problems(&text).to_string();
        assert!(
            message.contains(&format!("`{name}` is a secret and cannot be set in a plan")),
            "{message}"
        );
    }
    let text = BASE.replacen("acks = \"all\"", "\"sasl.jaas.config\" = \"x\"", 1);
    let message = problems(&text).to_string();
    assert!(
        message.contains("secrets are not allowed in plans"),
        "{message}"
    );
}

#[test]
fn a_plan_names_the_source_of_the_password() {
    let security_of = |lines: &str| {
        chaos_plan::read("plan.toml", &secured(lines))
            .unwrap()
            .plan
            .cluster
            .security
            .unwrap()
    };
    let login = "protocol = \"SASL_SSL\"\nmechanism = \"SCRAM-SHA-256\"";
    let rows = [
        ("", PasswordSource::Generated),
        (
            "password = { env = \"SECRET\" }",
            PasswordSource::Env("SECRET".into()),
        ),
        (
            "password = { file = \"/run/x\" }",
            PasswordSource::File("/run/x".into()),
        ),
    ];
    for (line, expected) in rows {
        let security = security_of(&format!("{login}\n{line}"));
        assert_eq!(
            (security.protocol(), security.login.unwrap().password),
            ("SASL_SSL", expected)
        );
    }
    let tls = security_of("protocol = \"SSL\"\nvalid = \"2min\"");
    assert_eq!(
        (tls.login, tls.valid),
        (None, Some(std::time::Duration::from_secs(120)))
    );
}
