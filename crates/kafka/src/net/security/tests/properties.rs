//! Tests of realistic client properties files.

use super::*;

const LOGIN: &str =
    "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config=";
const OAUTH: &str = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n";

#[tokio::test]
async fn case_white_space_line_ends_and_unrelated_properties_do_not_matter() {
    let file = "security.protocol = sasl_ssl\nsasl.mechanism: Scram-Sha-512\nsasl.jaas.config=module required \\\n  username='mallory' \\\n  \
        password=\"correct horse\";\nssl.truststore.type=jks\nssl.truststore.location=truststore.jks\nssl.truststore.password=store-secret\n\
        ssl.endpoint.identification.algorithm=HTTPS\nssl.protocol=TLSv1.2\nssl.enabled.protocols=TLSv1.1, tlsv1.2\nacks=all\n\
        ssl.cipher.suites=TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384\nsasl.kerberos.service.name=kafka\nsasl.login.refresh.buffer.seconds=9\n\
        schema.registry.ssl.truststore.location=none\n";
    for file in [file.to_owned(), file.replace('\n', " \t\r\n")] {
        let security = configured(&file).unwrap();
        assert!(!format!("{security:?}").contains(PASSWORD));
        let tls = Some(ServerTls::of((text("broker.pem"), text("broker.key"))));
        let secured = secure(
            &security,
            Broker {
                tls,
                ..Broker::with_sasl(&[Mechanism::ScramSha512], PASSWORD)
            },
            "localhost",
        )
        .await;
        let super::super::Stream::Tls(stream) = secured.unwrap().stream else {
            panic!("no TLS")
        };
        let suite = stream
            .get_ref()
            .1
            .negotiated_cipher_suite()
            .unwrap()
            .suite();
        assert_eq!(
            suite.as_str(),
            Some("TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384")
        );
    }
}

#[tokio::test]
async fn librdkafkas_names_are_understood_and_its_passwords_have_no_escapes() {
    const UNESCAPED: &str = r#"a\b"c\\=d"#;
    let file = format!(
        "security.protocol=sasl_ssl\r\nsasl.mechanisms=PLAIN\r\nsasl.username = mallory\r\nsasl.password={UNESCAPED}\r\n\
         ssl.ca.location=ca.pem\nssl.certificate.location=client.pem\nssl.key.location=client.key\nssl.endpoint.identification.algorithm=none"
    );
    let tls = Some(ServerTls::of((text("broker.pem"), text("broker.key"))));
    secure(
        &configured(&file).unwrap(),
        Broker {
            tls,
            ..Broker::with_sasl(&[Mechanism::Plain], UNESCAPED)
        },
        "other-name",
    )
    .await
    .unwrap();
    let oauth = "sasl.oauthbearer.method=OIDC\nsasl.oauthbearer.client.id=a\nsasl.oauthbearer.client.secret=b\n\
                 sasl.oauthbearer.extensions=c=d,e=f\nsasl.oauthbearer.token.endpoint.url=http://127.0.0.1:1/token";
    assert!(configured(&format!("{OAUTH}{oauth}")).unwrap().uses_oauth());
}

#[test]
fn settings_of_unused_layers_are_ignored() {
    for file in [
        "client.id=x",
        "ssl.truststore.location=none\nssl.other=x\nsasl.mechanism=GSSAPI",
    ] {
        assert_eq!(configured(file).unwrap().protocol(), "PLAINTEXT");
    }
}

#[test]
fn each_ignored_security_setting_gets_a_warning_without_its_value() {
    let login = "sasl.mechanism=PLAIN\nsasl.jaas.config=PlainLoginModule required username=a password=pencil;";
    let rows = [
        (
            login.to_owned(),
            "ignoring `sasl.mechanism`, `sasl.jaas.config`, because `security.protocol` is not set",
        ),
        (
            format!("#security.protocol=SASL_SSL\r{login}"),
            "because `security.protocol` is not set",
        ),
        (
            format!("security.protocol=SSL\n{login}"),
            "because `security.protocol` is SSL; set it to SASL_SSL",
        ),
        (
            format!("security.protocol=SASL_PLAINTEXT\n{login}\nssl.key.password=pencil"),
            "ignoring `ssl.key.password`, because",
        ),
        (
            "spring.kafka.security.protocol=SSL".to_owned(),
            "ignoring `spring.kafka.security.protocol`, and connecting with PLAINTEXT",
        ),
        (
            "security.protocol=SSL\nspring.kafka.ssl.key-password=pencil".to_owned(),
            "ssl.key-password`, and connecting with SSL",
        ),
        (
            "KAFKA_SASL_PASSWORD=pencil".to_owned(),
            "ignoring `KAFKA_SASL_PASSWORD`",
        ),
        (
            "securityProtocol: SSL".to_owned(),
            "ignoring `securityProtocol`",
        ),
        (
            "{\n \"security.protocol\": \"SSL\"\n}".to_owned(),
            "ignoring `\"security.protocol\"`",
        ),
        (
            "acks=1\nsecruity.protocol=sasl_ssl".to_owned(),
            "line 2 names a protocol",
        ),
        (
            "kafka:\n  security:\n    protocol: SSL".to_owned(),
            "line 3 names a protocol",
        ),
        (
            "export KAFKA_SECURITY_PROTOCOL=\"SASL_SSL\"".to_owned(),
            "line 1 names a protocol",
        ),
        (
            "KafkaClient {\n a.PlainLoginModule required\n password=\"pencil\";\n};".to_owned(),
            "it is a JAAS file",
        ),
        (text("ca.pem"), "it is a PEM file"),
        (
            format!(
                "security.protocol=ssl\nenable.ssl.certificate.verification=false\nssl.ca.pem={}",
                text("ca.pem").replace('\n', "\\n")
            ),
            "`enable.ssl.certificate.verification=false` is not supported",
        ),
    ];
    for (file, expected) in rows {
        let warnings = configured(&file).unwrap().ignored_in(&file);
        assert!(
            matches!(
                &warnings[..],
                [warning] if warning.contains(expected) && !warning.contains("pencil")
            ),
            "{file}: {warnings:?}"
        );
    }
    for file in [
        "client.id=ssl-test\n# sasl.jaas.config=PlainLoginModule required;".to_owned(),
        "security.protocol=PLAINTEXT\nssl.endpoint.identification.algorithm=".to_owned(),
        "schema.registry.ssl.truststore.location=/etc/ssl/a.jks".to_owned(),
        format!(
            "security.protocol=SASL_SSL\n{login}\nproducer.security.protocol=SASL_SSL\nproducer.sasl.mechanism=PLAIN"
        ),
    ] {
        assert_eq!(
            configured(&file).unwrap().ignored_in(&file),
            [""; 0],
            "{file}"
        );
    }
}

#[test]
fn a_message_lists_only_the_first_of_many_names() {
    let names =
        String::from_iter((0..2_000).map(|number| format!("ssl.{}{number}=1\n", "x".repeat(500))));
    let error = configured(&format!("security.protocol=SSL\n{names}"))
        .unwrap_err()
        .to_string();
    for message in [
        error,
        configured(&names).unwrap().ignored_in(&names).concat(),
    ] {
        assert!(
            message.len() < 1_000 && message.contains("(2000 in all)"),
            "{message}"
        );
    }
}

#[test]
fn errors_name_the_property_and_show_no_secret() {
    let ssl = |more: &str| format!("security.protocol=SSL\n{more}");
    let sasl = |more: &str| format!("security.protocol=SASL_SSL\n{more}");
    let endpoint = |url: &str| format!("{OAUTH}sasl.oauthbearer.token.endpoint.url={url}");
    let mechanisms =
        "`sasl.mechanism` must be one of PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER;";
    let rows = [
        (
            "\nsecurity.protocol=TLS".to_owned(),
            "`security.protocol` must be PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL (line 2)",
        ),
        (
            "SECURITY.PROTOCOL=SSL".to_owned(),
            "unknown or unsupported security settings: `SECURITY.PROTOCOL`",
        ),
        (
            ssl("ssl.crl.location=a\nssl.keys=a"),
            "unknown or unsupported security settings: `ssl.crl.location`, `ssl.keys`",
        ),
        (ssl("ssl.ca.location=a"), "`ssl.ca.location`: a: "),
        (
            sasl("sasl.mechanism=PLAIN\nsasl.mechanisms=SCRAM-SHA-256"),
            "`sasl.mechanisms` conflicts with `sasl.mechanism`",
        ),
        (
            format!("{LOGIN}module required;\nsasl.password=pencil"),
            "`sasl.password` conflicts with `sasl.jaas.config`",
        ),
        (
            ssl("ssl.truststore.location=a"),
            "`ssl.truststore.location`: a: ",
        ),
        (
            ssl("ssl.truststore.location=generate"),
            "`ssl.truststore.location`: generate: the file is not a JKS, PKCS12 or PEM store",
        ),
        (
            ssl("ssl.truststore.location=truststore.p12"),
            "`ssl.truststore.password` is missing",
        ),
        (
            ssl("ssl.truststore.location=truststore.jks\nssl.truststore.password=pencil"),
            "`ssl.truststore.password` is wrong for",
        ),
        (
            ssl("ssl.keystore.location=client.p12\nssl.keystore.password=pencil"),
            "`ssl.keystore.password` is wrong for client.p12 (line 3)",
        ),
        (
            ssl("ssl.keystore.location=client.jks\nssl.key.password=pencil"),
            "`ssl.keystore.location`: client.jks: it is encrypted, and `ssl.key.password` is wrong",
        ),
        (
            ssl("ssl.keystore.type=PKCS11"),
            "`ssl.keystore.type` must be JKS, PKCS12 or PEM",
        ),
        (
            ssl("ssl.truststore.certificates=x"),
            "the truststore cannot be read as PEM",
        ),
        (
            ssl("ssl.keystore.key=pencil"),
            "`ssl.keystore.certificate.chain` is missing",
        ),
        (
            ssl("ssl.endpoint.identification.algorithm=ldap"),
            "`ssl.endpoint.identification.algorithm` must be https",
        ),
        (
            ssl("ssl.enabled.protocols=TLSv1.1"),
            "`ssl.enabled.protocols` must include TLSv1.2 or TLSv1.3",
        ),
        (
            ssl("ssl.cipher.suites=TLS_RSA_WITH_AES_128_CBC_SHA"),
            "`ssl.cipher.suites` must include",
        ),
        (
            ssl("config.providers=env\nssl.key.password=${env:pencil}"),
            "`ssl.key.password` uses a config provider",
        ),
        (
            sasl(""),
            "`sasl.mechanism` is missing: Java's default, GSSAPI",
        ),
        (
            sasl("sasl.mechanism=gssapi"),
            &format!("{mechanisms} GSSAPI is not supported"),
        ),
        (
            sasl("sasl.mechanism=AWS_MSK_IAM\nsasl.client.callback.handler.class=x"),
            "`sasl.mechanism` needs a Java login class",
        ),
        (
            sasl("sasl.mechanism=pencil"),
            &format!("{mechanisms} this mechanism is not supported"),
        ),
        (
            sasl("sasl.mechanism=PLAIN"),
            "`sasl.jaas.config` is missing",
        ),
        (
            format!("{LOGIN}module required username=pencil;"),
            "`sasl.jaas.config` has no password",
        ),
        (
            format!("{LOGIN}pencil"),
            "`sasl.jaas.config` must have the form",
        ),
        (
            format!("{LOGIN}module required username=a password=pencil tokenauth=\"true\";"),
            "`sasl.jaas.config` sets tokenauth",
        ),
        (
            OAUTH.to_owned(),
            "`sasl.oauthbearer.token.endpoint.url` is missing",
        ),
        (
            format!("{OAUTH}sasl.login.callback.handler.class=io.strimzi.Handler"),
            "`sasl.login.callback.handler.class` names an unsupported",
        ),
        (
            endpoint("ftp://host/token"),
            "`sasl.oauthbearer.token.endpoint.url` must be an http or https URL",
        ),
        (
            endpoint("http://a:pencil@127.0.0.1/"),
            "`sasl.oauthbearer.token.endpoint.url` must be an http or https URL",
        ),
        (
            endpoint("http://127.0.0.1/\nsasl.jaas.config=module required;"),
            "`sasl.oauthbearer.client.credentials.client.id` is missing",
        ),
    ];
    for (file, expected) in rows {
        let error = configured(&file).unwrap_err().to_string();
        assert!(
            error.starts_with(expected) && !error.to_lowercase().contains("pencil"),
            "{file}: {error}"
        );
    }
}
