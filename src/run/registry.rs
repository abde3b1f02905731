//! Looks up a schema's ID in the user's schema registry, through Confluent's REST API.

use std::collections::BTreeMap;
use std::time::Duration;

use hyper::Uri;
use reqwest::StatusCode;
use reqwest::header::CONTENT_TYPE;
use serde_json::{Value, json};

use chaos_common::digits::url_segment;
use chaos_common::masking::Masked;
use chaos_common::retry::{self, Limits};
use chaos_kafka::net::security::http;
use chaos_load::content::SchemaFile;
use chaos_model::{RegistrySpec, SchemaFormat};

/// The environment variable with `USER:PASSWORD`. Its name is fixed, or a plan could send any
/// variable to a server of its choice.
const USER_INFO: &str = "CHAOS_REGISTRY_USER_INFO";

/// A registry may quote the whole schema.
const MESSAGE_CHARS_MAX: usize = 300;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
const RESPONSE_MIB_MAX: usize = 1;

/// For a registry that should be up already: a wrong URL should not take long to report.
pub(super) const RUNNING: Limits = Limits {
    retry_for: Duration::from_secs(5),
    timeout: REQUEST_TIMEOUT,
};
/// For a registry that the run may just have started. Confluent's image has no health check, so
/// only a request shows that it listens.
pub(super) const STARTING: Limits = Limits {
    retry_for: Duration::from_secs(120),
    timeout: Duration::from_secs(135),
};
const ONCE: Limits = Limits {
    retry_for: Duration::ZERO,
    timeout: REQUEST_TIMEOUT,
};

/// A schema for the registry, under one subject.
struct Entry<'a> {
    registry: &'a RegistrySpec,
    subject: &'a str,
    body: Value,
    limits: Limits,
}

/// `files` ends with the schema. Each file before it has its name as its subject, as with
/// Confluent's serializers.
pub(super) async fn schema_id(
    registry: &RegistrySpec,
    format: &SchemaFormat,
    files: &[SchemaFile],
    limits: Limits,
) -> Result<u32, String> {
    let mut versions = BTreeMap::new();
    let mut id = 0;
    for (position, file) in (1..).zip(files) {
        // The user's copy of a file that the registry has built in.
        if position < files.len()
            && files
                .iter()
                .all(|other| !other.references.contains(&file.name))
        {
            continue;
        }
        let mut body = json!({ "schema": file.text });
        if *format != SchemaFormat::Avro {
            let reference = |name: &String| {
                let version = versions.get(name).ok_or_else(|| {
                    format!(
                        "{} and {name} refer to each other, which no registry can store",
                        file.path
                    )
                })?;
                Ok(json!({ "name": name, "subject": name, "version": version }))
            };
            body["references"] = file
                .references
                .iter()
                .map(reference)
                .collect::<Result<_, String>>()?;
            body["schemaType"] = format.name().to_uppercase().into();
        }
        if position == files.len() {
            id = number(
                &Entry {
                    registry,
                    subject: &registry.subject,
                    body,
                    limits,
                },
                "id",
            )
            .await?;
        } else {
            versions.insert(
                &file.name,
                number(
                    &Entry {
                        registry,
                        subject: &file.name,
                        body,
                        limits,
                    },
                    "version",
                )
                .await?,
            );
        }
    }
    Ok(id)
}

/// The ID or the version of a schema. It is looked up first, so that an existing one is never
/// registered again.
async fn number(
    entry @ &Entry {
        registry, subject, ..
    }: &Entry<'_>,
    field: &str,
) -> Result<u32, String> {
    let RegistrySpec {
        url, may_register, ..
    } = registry;
    let failed = |why: String| format!("the schema registry at {url} {why}");
    let mut response = post(entry, "").await.map_err(failed)?;
    // A serializer registers the text that it derives from its classes, in which type names are
    // fully qualified.
    if response.0 == StatusCode::NOT_FOUND && entry.body["schemaType"].is_string() {
        response = post(entry, "?normalize=true").await.map_err(failed)?;
    }
    if response.0 == StatusCode::NOT_FOUND && *may_register {
        response = post(entry, "/versions").await.map_err(failed)?;
        // The response to a registration may have only the ID.
        if response.0.is_success() && response.1[field].is_null() {
            response = post(entry, "").await.map_err(failed)?;
        }
    }
    let id = response.1[field].as_u64().and_then(|id| id.try_into().ok());
    Err(failed(match (response.0, id) {
        (status, Some(id)) if status.is_success() => return Ok(id),
        (StatusCode::NOT_FOUND, _) if !may_register => {
            let other = if subject == registry.subject {
                "set `subject`"
            } else {
                "set the schema's `id`"
            };
            let hint = latest_hint(registry).await.unwrap_or_else(|| {
                format!("{other}, or allow it with `register = \"if-missing\"`")
            });
            format!("does not have this schema under the subject {subject:?}; {hint}")
        }
        (status @ (StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN), _) => {
            format!("returned HTTP {status}; set {USER_INFO}=USER:PASSWORD")
        }
        (StatusCode::CONFLICT, _) => {
            format!("rejects the schema as incompatible with the subject {subject:?}")
        }
        (status, _) => match response.1["message"].as_str() {
            Some(message) => format!(
                "returned HTTP {status}: {}",
                Masked::new(message).excerpt(0, MESSAGE_CHARS_MAX)
            ),
            None => format!("returned HTTP {status} without a schema ID; check the URL"),
        },
    }))
}

/// `None` if the records' subject has no version. If it has, registering would change what its
/// other users get as the latest.
async fn latest_hint(registry: &RegistrySpec) -> Option<String> {
    let (_, latest) = send(registry, &registry.subject, "/versions/latest", None, ONCE)
        .await
        .ok()?;
    let subject = &registry.subject;
    let version = latest["version"].as_u64()?;
    let id = latest["id"].as_u64()?;
    Some(format!(
        "the latest version of {subject:?} is {version}; if that is the same schema, replace \
         `registry` with `id = {id}`"
    ))
}

async fn post(
    Entry {
        registry,
        subject,
        body,
        limits,
    }: &Entry<'_>,
    ending: &str,
) -> Result<(StatusCode, Value), String> {
    send(registry, subject, ending, Some(body), *limits).await
}

/// Even a registration is safe to repeat: a registry returns the ID of a schema that it has.
async fn send(
    registry: &RegistrySpec,
    subject: &str,
    ending: &str,
    body: Option<&Value>,
    limits: Limits,
) -> Result<(StatusCode, Value), String> {
    let url: Uri = registry
        .url
        .parse()
        .map_err(|error| format!("is not a valid URL: {error}"))?;
    let client = http::client(http::system_tls(&url)?, REQUEST_TIMEOUT)?;
    let url = format!(
        "{}/subjects/{}{ending}",
        url.to_string().trim_end_matches('/'),
        url_segment(subject)
    );
    let attempt = || {
        let mut request = match body {
            Some(body) => client.post(&url).body(body.to_string()),
            None => client.get(&url),
        };
        request = request.header(CONTENT_TYPE, "application/vnd.schemaregistry.v1+json");
        if let Ok(user_info) = std::env::var(USER_INFO) {
            let (user, password) = user_info.split_once(':').unwrap_or((&user_info, ""));
            request = request.basic_auth(user, Some(password));
        }
        http::attempt(request, RESPONSE_MIB_MAX)
    };
    let (status, body) = retry::run(limits, attempt)
        .await
        .ok_or_else(|| format!("did not respond within {} s", limits.timeout.as_secs()))??;
    Ok((status, serde_json::from_slice(&body).unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_common::retry::mock::{MockServer, Reply};

    const FOUND: Reply = Reply::Http(200, r#"{"id":4}"#);

    /// The status, and the number of requests.
    async fn look_up(replies: &[Reply]) -> (Result<u16, String>, usize) {
        let server = MockServer::start(replies).await;
        let registry = RegistrySpec {
            url: server.url.clone(),
            subject: "orders-value".to_owned(),
            may_register: false,
        };
        let response = send(&registry, &registry.subject, "", Some(&json!({})), STARTING).await;
        (
            response.map(|(status, _)| status.as_u16()),
            server.requests().len(),
        )
    }

    #[tokio::test]
    async fn a_registry_that_is_starting_is_asked_again() {
        for reply in [
            Reply::Reset,
            Reply::Close,
            Reply::Raw("HTTP/1.1 200 OK\r\ncontent-length: 8\r\n\r\n{"),
            Reply::Http(429, ""),
            Reply::Http(500, r#"{"error_code":50003}"#),
        ] {
            assert_eq!(look_up(&[reply, FOUND]).await, (Ok(200), 2), "{reply:?}");
        }
    }

    #[tokio::test]
    async fn a_rejection_or_another_protocol_is_final() {
        assert_eq!(look_up(&[Reply::Http(401, ""), FOUND]).await, (Ok(401), 1));
        let (status, requests) = look_up(&[Reply::Raw("SSH-2.0\r\n"), FOUND]).await;
        assert!(status.is_err() && requests == 1, "{status:?}");
    }

    #[tokio::test]
    async fn a_refused_connection_is_transient() {
        let (_socket, address) = chaos_common::clock::loopback::closed_port();
        let client = http::client(None, REQUEST_TIMEOUT).unwrap();
        let attempt = http::attempt(client.get(format!("http://{address}")), 1).await;
        assert!(attempt.outcome.is_err() && attempt.retry_after.is_some());
    }
}
