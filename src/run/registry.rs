//! Looks up a schema's ID in the user's schema registry, through Confluent's REST API.

use std::collections::BTreeMap;
use std::time::Duration;

use hyper::Uri;
use reqwest::StatusCode;
use reqwest::header::CONTENT_TYPE;
use serde_json::{Value, json};

use crate::digits::url_segment;
use crate::kafka::net::security::http;
use crate::load::content::SchemaFile;
use crate::masking::Masked;
use crate::model::{RegistrySpec, SchemaFormat};

/// The environment variable with `USER:PASSWORD`. Its name is fixed, or a plan could send any
/// variable to a server of its choice.
const USER_INFO: &str = "CHAOS_REGISTRY_USER_INFO";

/// A registry may quote the whole schema.
const MESSAGE_CHARS_MAX: usize = 300;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
const RESPONSE_MIB_MAX: usize = 1;

/// A schema for the registry, under one subject.
struct Entry<'a> {
    registry: &'a RegistrySpec,
    subject: &'a str,
    body: Value,
}

/// `files` ends with the schema. Each file before it has its name as its subject, as with
/// Confluent's serializers.
pub(super) async fn schema_id(
    registry: &RegistrySpec,
    format: &SchemaFormat,
    files: &[SchemaFile],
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
    let (_, latest) = send(registry, &registry.subject, "/versions/latest", None)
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
    }: &Entry<'_>,
    ending: &str,
) -> Result<(StatusCode, Value), String> {
    send(registry, subject, ending, Some(body)).await
}

async fn send(
    registry: &RegistrySpec,
    subject: &str,
    ending: &str,
    body: Option<&Value>,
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
    let mut request = match body {
        Some(body) => client.post(url).body(body.to_string()),
        None => client.get(url),
    };
    request = request.header(CONTENT_TYPE, "application/vnd.schemaregistry.v1+json");
    if let Ok(user_info) = std::env::var(USER_INFO) {
        let (user, password) = user_info.split_once(':').unwrap_or((&user_info, ""));
        request = request.basic_auth(user, Some(password));
    }
    let response =
        tokio::time::timeout(REQUEST_TIMEOUT, http::exchange(request, RESPONSE_MIB_MAX)).await;
    let (status, body) = response
        .map_err(|_| format!("did not respond within {} s", REQUEST_TIMEOUT.as_secs()))??;
    Ok((status, serde_json::from_slice(&body).unwrap_or_default()))
}
