//! The entry point of the fuzzer, which the tests also call.

use std::time::Duration;

use super::{Content, PlanFiles, SAMPLE_UNIX_MS, Writer};
use chaos_common::ids::ProducerIndex;
use chaos_model::LoadProfile;
use chaos_model::{
    Active, ContentSpec, EngineKind, FileFormat, Load, ProducerSpec, RecordSpec, SchemaId,
    SchemaSpec, ValueSpec,
};

pub(super) fn group(producers: u32) -> ProducerSpec {
    ProducerSpec {
        name: "g".to_owned(),
        count: producers,
        engine: EngineKind::Native,
        share: None,
        topics: vec!["orders".into()],
        load: Load::Max,
        record: RecordSpec {
            size_bytes: 100,
            keys: None,
        },
        active: Active {
            from: Duration::ZERO,
            until: None,
        },
        ramp: Duration::ZERO,
        config: [].into(),
        bootstrap: None,
        profile: LoadProfile::default(),
        content: None,
        transaction: None,
    }
}

/// Reads arbitrary bytes as a template or a file of records, and returns how many records were
/// generated. The first byte selects the format. What follows a zero byte is an Avro schema.
///
/// # Panics
/// If a record of a file that was accepted cannot be generated.
#[cfg_attr(
    not(fuzzing),
    expect(unreachable_pub, reason = "only the fuzzer's build exports it")
)]
pub fn fuzz(data: &[u8]) -> usize {
    let [choice, data @ ..] = data else { return 0 };
    let copies = ["values", "schema"]
        .into_iter()
        .zip(data.splitn(2, |byte| *byte == 0));
    let files = PlanFiles {
        copies: copies
            .map(|(name, bytes)| (name.to_owned(), bytes.into()))
            .collect(),
        ..PlanFiles::default()
    };
    let formats = [
        None,
        Some(FileFormat::Lines),
        Some(FileFormat::Json),
        Some(FileFormat::Kcat),
        Some(FileFormat::Base64),
    ];
    let value = match formats.get(usize::from(choice % 6)) {
        Some(format) => ValueSpec::File("values".to_owned(), *format),
        None => ValueSpec::TemplateFile("values".to_owned()),
    };
    let avro = SchemaSpec {
        format: chaos_model::SchemaFormat::Avro,
        schema_file: "schema".to_owned(),
        imports: Vec::new(),
        id: SchemaId::Fixed(1),
    };
    let avro = Some(avro).filter(|_| files.copies.contains_key("schema"));
    let Ok(content) = Content::load(
        &group(2),
        &ContentSpec {
            value,
            key: None,
            headers: Vec::new(),
            schema: avro,
            has_id_header: true,
        },
        &files,
    ) else {
        return 0;
    };
    let mut writer = Writer::new(&content, 1, ProducerIndex(1));
    let written = (0..4)
        .filter(|sequence| writer.write(*sequence, SAMPLE_UNIX_MS, Some(0)).is_ok())
        .count();
    assert!(written == 4 || content.records().is_none());
    written
}
