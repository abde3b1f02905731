//! The content of a producer group's records, if it is not the default binary value.

use super::template::Template;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContentSpec {
    pub value: ValueSpec,
    pub key: Option<Template>,
    pub headers: Vec<(String, Template)>,
    pub schema: Option<SchemaSpec>,
    /// Each record gets the header that the audit and end-to-end latency need.
    pub has_id_header: bool,
}

/// Paths are as the plan gives them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ValueSpec {
    Template(String),
    TemplateFile(String),
    /// `None`: the format is detected.
    File(String, Option<FileFormat>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileFormat {
    Lines,
    /// JSON values one after the other, or in one array.
    Json,
    /// The output of `kcat -J`.
    Kcat,
    /// One Base64 value on each line.
    Base64,
    /// The output of `kafka-console-consumer.sh`, with a tab before each value.
    Console,
    Csv,
}

impl FileFormat {
    pub const ALL: [Self; 6] = [
        Self::Lines,
        Self::Json,
        Self::Kcat,
        Self::Base64,
        Self::Console,
        Self::Csv,
    ];

    /// As in a plan.
    pub fn name(self) -> &'static str {
        match self {
            Self::Lines => "lines",
            Self::Json => "json",
            Self::Kcat => "kcat",
            Self::Base64 => "base64",
            Self::Console => "console",
            Self::Csv => "csv",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SchemaFormat {
    Avro,
    /// With the name of the message. `None`: the first of the file.
    Protobuf(Option<String>),
    Json,
}

impl SchemaFormat {
    pub fn name(&self) -> &'static str {
        match self {
            Self::Avro => "Avro",
            Self::Protobuf(_) => "Protobuf",
            Self::Json => "JSON",
        }
    }
}

/// JSON values are encoded with this schema, in Confluent's framing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchemaSpec {
    pub format: SchemaFormat,
    pub schema_file: String,
    /// The files that define the types which the schema only uses.
    pub imports: Vec<String>,
    pub id: SchemaId,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SchemaId {
    Fixed(u32),
    Registry(RegistrySpec),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegistrySpec {
    pub url: String,
    pub subject: String,
    /// The schema is added to the subject if it is missing there.
    pub may_register: bool,
}

impl ContentSpec {
    pub fn paths(&self) -> impl Iterator<Item = &str> {
        let value = if let ValueSpec::TemplateFile(path) | ValueSpec::File(path, _) = &self.value {
            Some(path)
        } else {
            None
        };
        value
            .into_iter()
            .chain(
                self.schema
                    .iter()
                    .flat_map(|schema| schema.imports.iter().chain([&schema.schema_file])),
            )
            .map(String::as_str)
    }

    pub fn registry(&self) -> Option<&RegistrySpec> {
        if let SchemaId::Registry(registry) = &self.schema.as_ref()?.id {
            Some(registry)
        } else {
            None
        }
    }
}
