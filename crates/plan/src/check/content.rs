//! The templates, files and schemas in a producer group's `record`. The files are read when a run
//! starts.

use std::ops::Range;

use chaos_config::grammar::problem::Problem;
use chaos_config::grammar::raw::Fields;
use chaos_model::template::{Piece, Template};
use chaos_model::{
    ContentSpec, FileFormat, ProducerSpec, RegistrySpec, SchemaFormat, SchemaId, SchemaSpec,
    ValueSpec,
};

/// Whether the values come from a template or a file.
pub(super) fn is_given(record: &Fields<'_>) -> bool {
    ["template", "template-file", "file"]
        .iter()
        .any(|key| record.has(key))
}

/// `None` for binary values. `prefix` begins the topics on an existing cluster.
pub(super) fn read(
    group: &ProducerSpec,
    producers: &Fields<'_>,
    prefix: &str,
    text: &str,
) -> Option<ContentSpec> {
    let fields = producers.table("record")?;
    let reject = |key: &str, message: String, hint: &str| {
        fields
            .problems
            .push(Problem::error(fields.key_span(key), message).hint(hint));
    };
    let template = |source: &str, span: Range<usize>| {
        // A value without escapes appears verbatim in the plan.
        let start = text
            .get(span.clone())
            .and_then(|written| written.find(source))
            .map(|at| span.start + at);
        Template::parse(source).unwrap_or_else(|error| {
            let span = start.map_or(span, |start| {
                start + error.span.start..start + error.span.end
            });
            fields
                .problems
                .push(Problem::error(span, error.message).hint(error.hint));
            Template::default()
        })
    };
    if fields.has("format") && !fields.has("file") {
        reject("format", "`format` requires `file`".to_owned(), "remove it");
    }
    let format = FileFormat::ALL
        .into_iter()
        .find(|format| fields.choice("format") == Some(format.name()));
    let inline = fields
        .text("template")
        .inspect(|inline| drop(template(inline.value, inline.span.clone())));
    let path = |key| fields.text(key).map(|path| path.value.to_owned());
    let value = inline.map(|inline| ValueSpec::Template(inline.value.to_owned()));
    let value = value
        .or(path("template-file").map(ValueSpec::TemplateFile))
        .or(path("file").map(|path| ValueSpec::File(path, format)));
    if !is_given(&fields) {
        for key in [
            "key",
            "headers",
            "avro",
            "protobuf",
            "json-schema",
            "id-header",
        ]
        .into_iter()
        .filter(|key| fields.has(key))
        {
            reject(
                key,
                format!("`{key}` requires `template`, `template-file` or `file`"),
                "for example `template = '{\"id\":\"{id}\"}'`",
            );
        }
    }
    let key = fields.text("key").map(|key| template(key.value, key.span));
    if key.as_ref().is_some_and(|key| key.has(&Piece::Key)) {
        reject(
            "key",
            "a key cannot contain `{key}`".to_owned(),
            "use it in the value or in a header",
        );
    }
    let headers = fields.config("headers");
    for header in headers
        .iter()
        .filter(|header| ["chaos-id", "chaos-step"].contains(&header.key.as_str()))
    {
        fields.problems.push(
            Problem::error(header.key_span.clone(), "chaos sets this header itself")
                .hint("choose another name"),
        );
    }
    let has_id_header = fields.choice("id-header") != Some("off");
    if !has_id_header && producers.has("transaction") {
        reject(
            "id-header",
            "transactions are audited by record identity".to_owned(),
            "remove `id-header`",
        );
    }
    let topic = group.topics.first().map_or("", |topic| {
        topic.as_str().strip_prefix(prefix).unwrap_or_default()
    });
    Some(ContentSpec {
        key,
        headers: headers
            .into_iter()
            .map(|header| (header.key, template(&header.value, header.value_span)))
            .collect(),
        schema: read_schema(&fields, topic),
        has_id_header,
        value: value?,
    })
}

fn read_schema(record: &Fields<'_>, topic: &str) -> Option<SchemaSpec> {
    let (format, fields) = if let Some(fields) = record.table("protobuf") {
        (
            SchemaFormat::Protobuf(fields.text("message").map(|name| name.value.to_owned())),
            fields,
        )
    } else if let Some(fields) = record.table("json-schema") {
        (SchemaFormat::Json, fields)
    } else {
        (SchemaFormat::Avro, record.table("avro")?)
    };
    let schema_file = fields.text("schema")?.value.to_owned();
    let imports = fields
        .texts("imports")
        .iter()
        .flatten()
        .map(|path| path.value.to_owned())
        .collect();
    let Some(url) = fields.text("registry") else {
        for key in ["subject", "register"]
            .into_iter()
            .filter(|key| fields.has(key))
        {
            fields.problems.push(
                Problem::error(fields.key_span(key), format!("`{key}` requires `registry`"))
                    .hint("remove it"),
            );
        }
        return Some(SchemaSpec {
            format,
            schema_file,
            imports,
            id: SchemaId::Fixed(fields.integer("id")? as u32),
        });
    };
    let parsed = url
        .value
        .parse::<hyper::Uri>()
        .ok()
        .filter(|url| matches!(url.scheme_str(), Some("http" | "https")));
    if parsed.is_none_or(|parsed| parsed.query().is_some() || url.value.contains('@')) {
        let hint = "write http://HOST:PORT or https://HOST, and put any USER:PASSWORD in the \
                    variable CHAOS_REGISTRY_USER_INFO";
        fields.problems.push(
            Problem::error(
                url.span.clone(),
                "`registry` must be an HTTP URL without credentials",
            )
            .hint(hint),
        );
    }
    let subject = fields.text("subject").map_or_else(
        || format!("{topic}-value"),
        |subject| subject.value.to_owned(),
    );
    let may_register = fields.choice("register") == Some("if-missing");
    Some(SchemaSpec {
        format,
        schema_file,
        imports,
        id: SchemaId::Registry(RegistrySpec {
            url: url.value.to_owned(),
            subject,
            may_register,
        }),
    })
}
