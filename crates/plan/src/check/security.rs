//! `[cluster.security]`, and the settings that conflict with it.

use std::path::PathBuf;

use chaos_config::grammar::problem::Problem;
use chaos_config::grammar::raw::Fields;
use chaos_model::{ClusterConfig, Login, NODE_USER, PasswordSource, SecuritySpec};

/// Suffix of the property that limits the length of SASL sessions (KIP-368).
const SESSION_LENGTH: &str = "connections.max.reauth.ms";

pub(super) fn read(cluster: &Fields<'_>) -> Option<SecuritySpec> {
    let fields = cluster.table("security")?;
    let protocol = fields.choice("protocol")?;
    let tls = protocol != "SASL_PLAINTEXT";
    let sasl = protocol != "SSL";
    reject_unless(
        &fields,
        sasl,
        &["mechanism", "user", "password"],
        "`protocol = \"SSL\"` does not use SASL",
    );
    reject_unless(
        &fields,
        tls,
        &["valid"],
        "`protocol = \"SASL_PLAINTEXT\"` does not use certificates",
    );
    if fields
        .duration("valid")
        .is_some_and(|valid| valid.is_zero())
    {
        let problem = Problem::error(fields.span_of("valid"), "`valid` must be greater than 0");
        fields.problems.push(problem.hint(
            "use `valid = \"2min\"` or more, so that the cluster starts before its certificates \
             expire",
        ));
    }
    if sasl && !fields.has("mechanism") {
        let problem = Problem::error(
            fields.key_span("protocol"),
            format!("`protocol = \"{protocol}\"` requires `mechanism`"),
        );
        fields.problems.push(
            problem
                .hint("for example `mechanism = \"SCRAM-SHA-512\"`")
                .absent(),
        );
    }
    let login = if sasl { Some(login(&fields)?) } else { None };
    Some(SecuritySpec {
        tls,
        login,
        valid: fields.duration("valid").filter(|_| fields.has("valid")),
    })
}

pub(super) fn reject_unless(fields: &Fields<'_>, applies: bool, keys: &[&str], reason: &str) {
    for key in keys.iter().filter(|key| !applies && fields.has(key)) {
        fields.reject_key(
            key,
            format!("`{key}` does not apply: {reason}"),
            "remove this key",
        );
    }
}

fn login(fields: &Fields<'_>) -> Option<Login> {
    let mechanism = fields.choice("mechanism")?;
    let user = fields.text("user")?;
    if user.value == NODE_USER {
        let problem = Problem::error(
            user.span,
            format!("the user name `{NODE_USER}` is reserved for the cluster's nodes"),
        );
        fields
            .problems
            .push(problem.hint("choose another user name"));
        return None;
    }
    let password = match fields.table("password") {
        None => PasswordSource::Generated,
        Some(source) if source.has("env") => {
            PasswordSource::Env(source.text("env")?.value.to_owned())
        }
        Some(source) => PasswordSource::File(PathBuf::from(source.text("file")?.value)),
    };
    Some(Login {
        mechanism,
        user: user.value.to_owned(),
        password,
    })
}

/// Turns the authorizer on, so that a resource without ACLs stays open. The plan's own properties
/// win.
pub(super) fn enable_authorizer(spec: &mut ClusterConfig) {
    for (name, value) in [
        (
            "authorizer.class.name",
            "org.apache.kafka.metadata.authorizer.StandardAuthorizer".to_owned(),
        ),
        // Traffic between brokers is not authenticated.
        (
            "super.users",
            format!("User:ANONYMOUS;User:{NODE_USER};User:CN={NODE_USER}"),
        ),
        ("allow.everyone.if.no.acl.found", "true".to_owned()),
    ] {
        spec.config.entry(name.to_owned()).or_insert(value);
    }
}

/// Reports settings that conflict with a secured cluster.
pub(super) fn check(spec: &ClusterConfig, cluster: &Fields<'_>) {
    let Some(security) = &spec.security else {
        return;
    };
    if security.login.is_some()
        && spec
            .config
            .keys()
            .any(|name| name.ends_with(SESSION_LENGTH))
    {
        let message = format!(
            "with `{SESSION_LENGTH}`, brokers close producer connections when the SASL session \
             expires"
        );
        let problem = Problem::warning(cluster.span_of("config"), message);
        cluster.problems.push(problem.hint(
            "the Java client re-authenticates on the open connection, but the native producer \
             does not",
        ));
    }
    if security.tls && spec.links.clients {
        let message = "client link faults are not supported with TLS, because the proxy cannot \
                       read client IDs"
            .to_owned();
        let problem = Problem::error(cluster.key_span("security"), message);
        cluster.problems.push(problem.hint(
            "use `protocol = \"SASL_PLAINTEXT\"`, or remove the steps with `link = { from = \
             \"clients\", ... }`",
        ));
    }
}
