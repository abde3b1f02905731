//! The `sasl.*` properties.

use std::collections::BTreeMap;
use std::sync::Arc;

use hyper::Uri;

use super::{Properties, PropertiesError, ReadFile, jaas, ssl};
use crate::net::security::oauth::{Grant, TokenOrigin, TokenSource};
use crate::net::security::sasl::{Credentials, Mechanism, OAUTHBEARER};
use crate::net::security::secret::Secret;
use crate::net::security::session::Sasl;
use crate::net::security::tls::Tls;
use chaos_common::clock::Clock;
use chaos_common::ordering::CollectTree;

const MECHANISM: &str = "sasl.mechanism";
const JAAS: &str = "sasl.jaas.config";
const HANDLER: &str = "sasl.login.callback.handler.class";
const RETRIEVER: &str = "sasl.oauthbearer.jwt.retriever.class";
const ENDPOINT: &str = "sasl.oauthbearer.token.endpoint.url";
const CLIENT_ID: &str = "sasl.oauthbearer.client.credentials.client.id";
const CLIENT_SECRET: &str = "sasl.oauthbearer.client.credentials.client.secret";
const SCOPE: &str = "sasl.oauthbearer.scope";
const URL_ENCODE: &str = "sasl.oauthbearer.header.urlencode";
const CLIENT_HANDLER: &str = "sasl.client.callback.handler.class";
/// Kafka's own tools ignore it.
const COMMAND: &str = "sasl.oauthbearer.token.command";
const KNOWN: [&str; 10] = [
    MECHANISM,
    JAAS,
    HANDLER,
    RETRIEVER,
    ENDPOINT,
    CLIENT_ID,
    CLIENT_SECRET,
    SCOPE,
    URL_ENCODE,
    COMMAND,
];

const MSK_IAM: &str = "AWS_MSK_IAM";

/// A part of the names of a service's login classes, the service, and the command that replaces
/// them.
const SERVICES: [(&str, &str, &str); 3] = [
    (
        "software.amazon.msk.auth.iam.",
        "Amazon MSK",
        // Without a fixed session name, each token of an assumed role has another principal, and
        // MSK rejects the re-authentication.
        r#"AWS_ROLE_SESSION_NAME=chaos python3 -c "from aws_msk_iam_sasl_signer import MSKAuthTokenProvider as P; print(P.generate_auth_token('REGION')[0])""#,
    ),
    (
        "com.google.cloud.hosted.kafka.",
        "Google Cloud, with its kafka-auth-local-server,",
        "curl -fsS http://localhost:14293",
    ),
    (
        ".azure.",
        "Event Hubs",
        "az account get-access-token --resource https://NAMESPACE.servicebus.windows.net",
    ),
];

/// The JAAS options that select an identity for Amazon MSK, and the signer's function for each.
const MSK_IDENTITIES: [(&str, &str); 2] = [
    (
        "awsRoleArn",
        "generate_auth_token_from_role_arn('REGION', 'ROLE_ARN')",
    ),
    (
        "awsProfileName",
        "generate_auth_token_from_profile('REGION', 'PROFILE')",
    ),
];

/// Properties for brokers, Kerberos, Java's login thread or token validation, by prefix.
const IRRELEVANT: [&str; 14] = [
    "sasl.enabled.mechanisms",
    "sasl.mechanism.",
    "sasl.server.",
    "sasl.kerberos.",
    "sasl.login.connect.",
    "sasl.login.read.",
    "sasl.login.refresh.",
    "sasl.login.retry.",
    "sasl.oauthbearer.clock.",
    "sasl.oauthbearer.expected.",
    "sasl.oauthbearer.jwks.",
    "sasl.oauthbearer.jwt.validator.",
    "sasl.oauthbearer.scope.claim.",
    "sasl.oauthbearer.sub.claim.",
];

/// The Kafka classes whose behaviour is implemented here.
const CLASSES: [(&str, &[&str]); 2] = [
    (HANDLER, &["OAuthBearerLoginCallbackHandler"]),
    (
        RETRIEVER,
        &[
            "DefaultJwtRetriever",
            "ClientCredentialsJwtRetriever",
            "FileJwtRetriever",
        ],
    ),
];

const NEEDS_LOGIN: &str = "SASL requires a username and password";

/// Mechanisms that can be named in an error. Any other value could be a misplaced secret.
const UNSUPPORTED: [&str; 3] = ["GSSAPI", "SCRAM-SHA-1", "EXTERNAL"];

pub(super) fn read(properties: &Properties, read: ReadFile<'_>) -> Result<Sasl, PropertiesError> {
    if let Some(script) = properties.get(COMMAND) {
        return with_command(properties, script);
    }
    reject_service_classes(properties)?;
    // First, because an unsupported mechanism explains the unsupported properties that come with
    // it.
    let mechanism = mechanism(properties)?;
    properties.check_names("sasl.", &KNOWN, &IRRELEVANT)?;
    for (name, classes) in CLASSES {
        let is_kafkas = |class: &str| {
            class.starts_with("org.apache.kafka.")
                && classes.iter().any(|known| class.ends_with(known))
        };
        if properties.get(name).is_some_and(|class| !is_kafkas(class)) {
            return Err(properties.invalid(
                name,
                format!(
                    "names an unsupported class; use Kafka's {}, or set `{COMMAND}`",
                    classes.join(" or ")
                ),
            ));
        }
    }
    let options = jaas_options(properties)?;
    let Some(mechanism) = mechanism else {
        let origin = match properties
            .get(ENDPOINT)
            .and_then(|url| url.strip_prefix("file:"))
        {
            Some(path) => TokenOrigin::File(path.strip_prefix("//").unwrap_or(path).to_owned()),
            None => TokenOrigin::Grant(Box::new(grant(properties, &options, read)?)),
        };
        return Ok(with_tokens(origin, &options));
    };
    let name = if properties.1.contains_key(MECHANISM) {
        "sasl.username"
    } else {
        JAAS
    };
    properties.get(JAAS).ok_or(PropertiesError::Missing {
        name,
        why: NEEDS_LOGIN,
    })?;
    if options
        .get("tokenauth")
        .is_some_and(|value| value.eq_ignore_ascii_case("true"))
    {
        return Err(properties.invalid(
            JAAS,
            "sets tokenauth, but delegation tokens are not supported",
        ));
    }
    let missing = |name: &'static str, option: &str| {
        if properties.1.contains_key(JAAS) {
            PropertiesError::Missing {
                name,
                why: NEEDS_LOGIN,
            }
        } else {
            properties.invalid(JAAS, format!("has no {option}"))
        }
    };
    let [user, password] = [("sasl.username", "username"), ("sasl.password", "password")]
        .map(|(name, option)| options.get(option).ok_or_else(|| missing(name, option)));
    Ok(Sasl::password(Credentials {
        mechanism,
        user: user?.to_owned(),
        password: Secret::new(password?),
    }))
}

/// The command replaces any login class, so that one file can serve Kafka's tools too. Amazon MSK
/// accepts OAUTHBEARER on its IAM listener.
fn with_command(properties: &Properties, script: &str) -> Result<Sasl, PropertiesError> {
    if script.is_empty() {
        return Err(properties.invalid(
            COMMAND,
            "is empty; give a shell command that prints a token",
        ));
    }
    if !properties.is(MECHANISM, MSK_IAM) && mechanism(properties)?.is_some() {
        return Err(properties.invalid(COMMAND, format!("requires `{MECHANISM}={OAUTHBEARER}`")));
    }
    properties.check_names(
        "sasl.",
        &[&KNOWN[..], &[CLIENT_HANDLER]].concat(),
        &IRRELEVANT,
    )?;
    Ok(with_tokens(
        TokenOrigin::Command(Secret::new(script)),
        &jaas_options(properties)?,
    ))
}

fn with_tokens(origin: TokenOrigin, options: &Properties) -> Sasl {
    let extensions = options.0.iter().filter_map(|(name, (_, value))| {
        Some((name.strip_prefix("extension_")?.to_owned(), value.clone()))
    });
    Sasl::OAuth(Arc::new(TokenSource::new(
        origin,
        extensions.collect(),
        Clock::real(),
    )))
}

/// The login classes of managed services run only in a JVM.
fn reject_service_classes(properties: &Properties) -> Result<(), PropertiesError> {
    let options = jaas_options(properties).ok();
    let identity = MSK_IDENTITIES.iter().find(|(option, _)| {
        options
            .as_ref()
            .is_some_and(|options| options.get(option).is_some())
    });
    let with_identity = |command: &str| {
        identity.map_or(command.to_owned(), |(_, call)| {
            command.replace("generate_auth_token('REGION')", call)
        })
    };
    let needs_command =
        |name, (_, service, command): (&str, &str, &str)| PropertiesError::Property {
            name,
            wrong: format!(
                "needs a Java login class (line {}); for {service} add this line:\n  {COMMAND}={}",
                properties.line(name),
                with_identity(command)
            ),
        };
    if properties.is(MECHANISM, MSK_IAM) {
        return Err(needs_command(MECHANISM, SERVICES[0]));
    }
    for name in [HANDLER, CLIENT_HANDLER, JAAS] {
        let class = properties
            .get(name)
            .and_then(|value| value.split_whitespace().next())
            .unwrap_or_default();
        if let Some(service) = SERVICES.into_iter().find(|(part, ..)| class.contains(part)) {
            return Err(needs_command(name, service));
        }
    }
    Ok(())
}

/// `None` means OAUTHBEARER.
fn mechanism(properties: &Properties) -> Result<Option<Mechanism>, PropertiesError> {
    let missing = PropertiesError::Missing {
        name: MECHANISM,
        why: "Java's default, GSSAPI, is not supported",
    };
    let name = properties
        .get(MECHANISM)
        .ok_or(missing)?
        .to_ascii_uppercase();
    let mechanism = Mechanism::named(&name);
    if mechanism.is_some() || name == OAUTHBEARER {
        return Ok(mechanism);
    }
    let supported = Mechanism::ALL.map(Mechanism::name).join(", ");
    let given = if UNSUPPORTED.contains(&name.as_str()) {
        name.as_str()
    } else {
        "this mechanism"
    };
    Err(properties.invalid(
        MECHANISM,
        format!("must be one of {supported}, {OAUTHBEARER}; {given} is not supported"),
    ))
}

fn jaas_options(properties: &Properties) -> Result<Properties, PropertiesError> {
    let malformed = || {
        properties.invalid(
            JAAS,
            "must have the form `MODULE required username=\"...\" password=\"...\";`",
        )
    };
    let options = properties
        .get(JAAS)
        .map(|line| jaas::options(line).ok_or_else(malformed))
        .transpose()?
        .unwrap_or_default();
    Ok(Properties(
        options
            .into_iter()
            .map(|(name, value)| (name, (properties.line(JAAS), Secret::new(value))))
            .collect_tree(),
        BTreeMap::new(),
    ))
}

/// Since Kafka 4.1, properties override the JAAS options. As in Java, the endpoint's `ssl.*`
/// settings are JAAS options.
fn grant(
    properties: &Properties,
    options: &Properties,
    read: ReadFile<'_>,
) -> Result<Grant, PropertiesError> {
    let missing = PropertiesError::Missing {
        name: ENDPOINT,
        why: "OAUTHBEARER needs it, or `sasl.oauthbearer.token.command`",
    };
    let is_valid = |url: &Uri| {
        matches!(url.scheme_str(), Some("http" | "https"))
            && url
                .authority()
                .is_some_and(|authority| !authority.as_str().contains('@'))
    };
    let url = properties
        .get(ENDPOINT)
        .ok_or(missing)?
        .parse()
        .ok()
        .filter(is_valid);
    let url = url.ok_or_else(|| {
        properties.invalid(
            ENDPOINT,
            "must be an http or https URL without a username, or file:PATH",
        )
    })?;
    let is_encoded = match properties.get(URL_ENCODE) {
        None => false,
        Some(flag) => flag
            .to_ascii_lowercase()
            .parse()
            .map_err(|_| properties.invalid(URL_ENCODE, "must be true or false"))?,
    };
    let setting = |name, option| {
        properties
            .get(name)
            .or(options.get(option))
            .map(str::trim)
            .filter(|value| !value.is_empty())
    };
    let credential = |name, option, why| -> Result<String, PropertiesError> {
        let value = setting(name, option).ok_or(PropertiesError::Missing { name, why })?;
        Ok(if is_encoded {
            form_urlencoded::byte_serialize(value.as_bytes()).collect()
        } else {
            value.to_owned()
        })
    };
    Ok(Grant {
        client_id: credential(
            CLIENT_ID,
            "clientId",
            "set it, or clientId in `sasl.jaas.config`",
        )?,
        client_secret: Secret::new(credential(
            CLIENT_SECRET,
            "clientSecret",
            "set it, or clientSecret in `sasl.jaas.config`",
        )?),
        scope: setting(SCOPE, "scope").map(str::to_owned),
        tls: (url.scheme_str() == Some("https"))
            .then(|| ssl::read(options, read))
            .transpose()?
            .map(Tls::into_config)
            .transpose()?,
        url,
    })
}
