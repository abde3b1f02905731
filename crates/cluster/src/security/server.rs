//! Renders a node's secret properties as a Java properties file.

use chaos_kafka::net::security::{ClientCertificate, Credentials, Mechanism, Secret};
use chaos_kafka::properties::property_line;
use chaos_model::{NODE_USER, SecuritySpec};

const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";
const SCRAM_MODULE: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";

/// The file's content. `identity`: the node's certificate and the CA's. `users`: the client user
/// and the inter-node password.
pub(super) fn properties(
    spec: &SecuritySpec,
    identity: Option<(&ClientCertificate, &str)>,
    users: Option<(&Credentials, &Secret)>,
) -> Secret {
    let mut lines = String::new();
    let mut set = |name: &str, value: &str| lines.push_str(&property_line(name, value));
    if let Some((certificate, authority)) = identity {
        set("ssl.keystore.type", "PEM");
        set("ssl.keystore.certificate.chain", &certificate.chain);
        set("ssl.keystore.key", certificate.key.expose());
        set("ssl.truststore.type", "PEM");
        set("ssl.truststore.certificates", authority);
        set(
            "ssl.client.auth",
            if spec.login.is_none() {
                "required"
            } else {
                "none"
            },
        );
    }
    if let Some((clients, node_password)) = users {
        let mechanism = clients.mechanism.name();
        set("listener.name.client.sasl.enabled.mechanisms", mechanism);
        let known = entry(&clients.user, &clients.password);
        let module = match clients.mechanism {
            Mechanism::Plain => format!("{PLAIN_MODULE} required {known};"),
            Mechanism::ScramSha256 | Mechanism::ScramSha512 => format!("{SCRAM_MODULE} required;"),
        };
        set(
            &format!(
                "listener.name.client.{}.sasl.jaas.config",
                mechanism.to_lowercase()
            ),
            &module,
        );
        set("sasl.mechanism.controller.protocol", "PLAIN");
        set("listener.name.controller.sasl.enabled.mechanisms", "PLAIN");
        let node_login = format!(
            "username=\"{}\" password=\"{}\"",
            NODE_USER,
            quoted(node_password.expose())
        );
        let nodes = entry(NODE_USER, node_password);
        set(
            "listener.name.controller.plain.sasl.jaas.config",
            &format!("{PLAIN_MODULE} required {node_login} {nodes} {known};"),
        );
    }
    Secret::new(lines)
}

pub(super) fn client_login(credentials: &Credentials) -> Secret {
    let module = if credentials.mechanism == Mechanism::Plain {
        PLAIN_MODULE
    } else {
        SCRAM_MODULE
    };
    let user = quoted(&credentials.user);
    let password = quoted(credentials.password.expose());
    Secret::new(format!(
        "{module} required username=\"{user}\" password=\"{password}\";"
    ))
}

/// The JAAS option that defines a user for a PLAIN listener.
fn entry(user: &str, password: &Secret) -> String {
    format!(
        "\"user_{}\"=\"{}\"",
        quoted(user),
        quoted(password.expose())
    )
}

fn quoted(text: &str) -> String {
    text.replace('\\', "\\\\")
        .replace('"', "\\\"")
        .replace('\n', "\\n")
        .replace('\r', "\\r")
        .replace('\t', "\\t")
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_model::{Login, PasswordSource};

    fn spec(tls: bool, sasl: bool) -> SecuritySpec {
        let login = Login {
            mechanism: "PLAIN",
            user: "chaos".into(),
            password: PasswordSource::Generated,
        };
        SecuritySpec {
            tls,
            login: sasl.then_some(login),
            valid: None,
        }
    }

    #[test]
    fn special_characters_in_a_password_are_escaped() {
        let clients = Credentials {
            mechanism: Mechanism::Plain,
            user: "chaos".into(),
            password: Secret::new("a\"b\\c ä;€\n"),
        };
        let text = properties(
            &spec(false, true),
            None,
            Some((&clients, &Secret::new("x"))),
        );
        let lines: Vec<&str> = text.expose().lines().collect();
        assert_eq!(lines.len(), 5);
        let expected = r#"listener.name.client.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required "user_chaos"="a\\"b\\\\c \u00e4;\u20ac\\n";"#;
        assert_eq!(lines[1], expected);
    }

    #[test]
    fn client_certificates_are_required_without_sasl() {
        let certificate = ClientCertificate {
            chain: "one\ntwo\n".into(),
            key: Secret::new("key"),
        };
        for (sasl, expected) in [
            (false, "ssl.client.auth=required\n"),
            (true, "ssl.client.auth=none\n"),
        ] {
            let text = properties(&spec(true, sasl), Some((&certificate, "authority")), None);
            assert!(
                text.expose().contains(expected) && text.expose().contains("chain=one\\ntwo\\n\n"),
                "{}",
                text.expose()
            );
        }
    }

    #[test]
    fn a_scram_password_is_in_the_file_only_for_the_controller_listener() {
        let clients = Credentials {
            mechanism: Mechanism::ScramSha512,
            user: "chaos".into(),
            password: Secret::new("secret"),
        };
        let text = properties(
            &spec(false, true),
            None,
            Some((&clients, &Secret::new("x"))),
        );
        let with: Vec<&str> = text
            .expose()
            .lines()
            .filter(|line| line.contains("secret"))
            .collect();
        assert!(
            matches!(with[..], [line] if line.starts_with("listener.name.controller.plain.")),
            "{with:?}"
        );
        assert!(
            text.expose()
                .contains("listener.name.client.scram-sha-512.sasl.jaas.config=")
        );
    }
}
