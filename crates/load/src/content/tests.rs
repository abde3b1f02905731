use std::io::Write;

use proptest::prelude::*;
use serde_json::Value;

use super::*;
use chaos_kafka::wire::headers::Headers;
use chaos_model::{SchemaFormat, SchemaSpec};

pub(super) fn spec(value: ValueSpec) -> ContentSpec {
    ContentSpec {
        value,
        key: None,
        headers: Vec::new(),
        schema: None,
        has_id_header: true,
    }
}

pub(super) fn load(
    spec: &ContentSpec,
    producers: u32,
    files: &[(&str, &[u8])],
) -> Result<Content, String> {
    let folder = tempfile::tempdir().unwrap();
    for (name, bytes) in files {
        std::fs::write(folder.path().join(name), bytes).unwrap();
    }
    Content::load(
        &fuzz::group(producers),
        spec,
        &PlanFiles {
            directory: folder.path().to_owned(),
            ..PlanFiles::default()
        },
    )
    .map_err(|error| error.to_string())
}

fn values(content: &Content, seed: u64, producer: u32, count: u64) -> Vec<String> {
    let mut writer = Writer::new(content, seed, ProducerIndex(producer));
    let mut value = |sequence| {
        writer.write(sequence, SAMPLE_UNIX_MS, Some(0)).unwrap();
        String::from_utf8_lossy(writer.written().value.unwrap()).into_owned()
    };
    (0..count).map(&mut value).collect()
}

fn avro(file: &str, id: u32) -> Option<SchemaSpec> {
    Some(SchemaSpec {
        format: SchemaFormat::Avro,
        schema_file: file.to_owned(),
        imports: Vec::new(),
        id: SchemaId::Fixed(id),
    })
}

fn replayed(name: &str, bytes: &[u8]) -> Result<Content, String> {
    load(
        &spec(ValueSpec::File(name.to_owned(), None)),
        1,
        &[(name, bytes)],
    )
}

#[test]
fn a_template_depends_only_on_the_seed_and_covers_its_ranges() {
    let text = r#"{"id":"{id}","n":{counter},"i":{int:-1..1},"f":{float:-0.05..0.05},"c":"{choice:a|b}","t":"{timestamp:iso}","u":"{uuid}"}"#;
    let content = load(&spec(ValueSpec::Template(text.to_owned())), 2, &[]).unwrap();
    let all = values(&content, 7, 1, 200);
    assert!(all == values(&content, 7, 1, 200) && all[0] != values(&content, 8, 1, 1)[0]);
    let distinct = |field: &str| {
        let field_in =
            |text: &String| serde_json::from_str::<Value>(text).unwrap()[field].to_string();
        Vec::from_iter(std::collections::BTreeSet::from_iter(
            all.iter().map(field_in),
        ))
    };
    assert_eq!(
        [
            distinct("id").len(),
            distinct("u").len(),
            distinct("f").len()
        ],
        [200, 200, 11]
    );
    assert_eq!(
        [
            distinct("i").join(" "),
            distinct("c").join(" "),
            distinct("t").join(" ")
        ],
        ["-1 0 1", r#""a" "b""#, r#""2026-01-01T00:00:00.000Z""#]
    );
    assert!(all[3].contains(r#""n":7,"#), "{}", all[3]);
}

#[test]
fn an_array_on_each_line_is_a_record() {
    assert_eq!(
        values(&replayed("f.jsonl", b"[1,{}]\r\n\r\n[2]").unwrap(), 1, 0, 3),
        ["[1,{}]", "[2]", "[1,{}]"]
    );
    assert_eq!(
        values(&replayed("f.jsonl", b"[1,{}]\n\n").unwrap(), 1, 0, 3),
        ["1", "{}", "1"]
    );
}

#[test]
fn encodings_line_ends_and_json_layouts_give_the_same_records() {
    let lines = "{\"a\":1,\"b\":\"x ]} \\\" y\"}\n{\"a\":[2]}\n";
    let utf16 = Vec::from_iter(
        "\u{feff}"
            .encode_utf16()
            .chain(lines.encode_utf16())
            .flat_map(u16::to_le_bytes),
    );
    let pretty =
        "{\r\n  \"a\": 1,\r\n  \"b\": \"x ]} \\\" y\"\r\n}\r\n\r\n{\n  \"a\": [\n    2\n  ]\n}";
    let texts = [
        lines.to_owned(),
        format!("\u{feff}\r\n{}\r\n \r\n", lines.replace('\n', "\r\n\r\n")),
        format!("[{}]", lines.trim().replace('\n', ",")),
        pretty.to_owned(),
        format!("\u{feff}\n[\n{}\n]\n", pretty.replace("}\r\n\r\n", "},")),
    ];
    for bytes in texts.iter().map(String::as_bytes).chain([&utf16[..]]) {
        let expected = Vec::from_iter(lines.lines().cycle().take(5));
        assert_eq!(
            values(&replayed("records", bytes).unwrap(), 1, 0, 5),
            expected,
            "{}",
            bytes.escape_ascii()
        );
    }
    assert_eq!(
        values(
            &replayed("a.csv", b"\xef\xbb\xbf1, a\r\n\r\n2, b").unwrap(),
            1,
            0,
            3
        ),
        ["1, a", "2, b", "1, a"]
    );
}

#[test]
fn producers_divide_a_file_and_each_repeats_its_part() {
    let text = String::from_iter((0..3_000).map(|number| format!("{number}\n")));
    let content = load(
        &spec(ValueSpec::File("n".to_owned(), None)),
        2,
        &[("n", text.as_bytes())],
    )
    .unwrap();
    let second = values(&content, 1, 1, 1_502);
    assert_eq!(
        [&second[0], &second[1_499], &second[1_500], &second[1_501]],
        ["1500", "2999", "1500", "1501"]
    );
    let content = load(
        &spec(ValueSpec::File("n".to_owned(), Some(FileFormat::Base64))),
        3,
        &[("n", b"YQ==\n")],
    )
    .unwrap();
    assert_eq!(values(&content, 1, 2, 2), ["a", "a"]);
}

#[test]
fn a_kcat_dump_keeps_binary_values_keys_headers_and_tombstones() {
    let dump = b"{\"topic\":\"t\",\"offset\":0,\"headers\":[\"h\",\"1\",\"chaos-id\",\"old\"],\"key\":\"k\",\"payload\":\"\\u0000\xff\"}\n\
                 {\"topic\":\"t\",\"offset\":1,\"key\":null,\"payload\":null}\n{\"topic\":\"t\",\"offset\":2,\"key\":7,\"payload\":{\"a\":1}}";
    let content = replayed("dump", dump).unwrap();
    let mut writer = Writer::new(&content, 1, ProducerIndex(0));
    let mut next = |sequence| {
        writer.write(sequence, 0, None).unwrap();
        let Written {
            key,
            value,
            headers,
            ..
        } = writer.written();
        let names = |headers: Headers<'_>| {
            headers
                .iter()
                .map(|(name, _)| name.escape_ascii().to_string())
                .collect::<String>()
        };
        format!(
            "{:?} {} {} {}",
            key.map(String::from_utf8_lossy),
            value.unwrap_or_default().escape_ascii(),
            value.is_none(),
            names(headers)
        )
    };
    assert_eq!(
        [0, 1, 2].map(&mut next),
        [
            r#"Some("k") \x00\xff false h"#,
            "None  true ",
            r#"Some("7") {\"a\":1} false "#
        ]
    );
}

#[test]
fn a_bad_file_is_named_with_its_line_and_without_its_content() {
    for (bytes, expected) in [
        (
            &b"{\"a\":1}\n\n{\"secret\":}\n"[..],
            "f.jsonl:3: the record that begins here is invalid JSON: expected value",
        ),
        (
            b"{\"a\":1}\n{\"secret\":1\n{\"a\":3}\n",
            "f.jsonl:2: the record that begins here is invalid JSON: expected `,` or `}` on its \
             line 2",
        ),
        (
            b"{\"a\":\"secret\n{\"a\":3}\n",
            "f.jsonl:1: the record that begins here is invalid JSON: EOF while parsing a string",
        ),
        (
            b"[{\"a\":1}\n] [{\"a\":2}]",
            "f.jsonl:2: there is more after the array that holds the records",
        ),
        (b"[{\"a\":1},", "f.jsonl:1: the array has no closing `]`"),
        (
            b"{\"topic\":\"t\",\"offset\":0,\"key\":null,\"payload\":null}\n{}",
            "f.jsonl:2: this is not a record of a kcat dump",
        ),
        (b"\xef\xbb\xbf\r\n", "f.jsonl: the file has no records"),
    ] {
        assert_eq!(
            replayed("f.jsonl", bytes).unwrap_err().lines().next(),
            Some(expected)
        );
    }
    let template = |text: &str| {
        load(
            &spec(ValueSpec::TemplateFile("t.json".to_owned())),
            1,
            &[("t.json", text.as_bytes())],
        )
        .unwrap_err()
    };
    assert!(
        template("{\r\n \"a\": \"{ids}\"}").starts_with("t.json:2:8: unknown placeholder `{ids}`")
    );
    assert!(template("{\n \"a\": 1,\n \"b\": {id}\n}").starts_with("t.json:3: invalid JSON"));
}

#[test]
fn avro_has_confluents_framing_and_a_mismatch_names_its_field() {
    let schema = include_bytes!("../../../../tests/data/flows/order.avsc");
    let with = |text: String| {
        load(
            &ContentSpec {
                schema: avro("s.avsc", 258),
                ..spec(ValueSpec::Template(text))
            },
            1,
            &[("s.avsc", schema)],
        )
    };
    let good = r#"{"id":"{id}","price":-1.28,"at":1,"tier":"BASIC","former":{"shop.Tier":"GOLD"},"items":[{"count":-2}]}"#;
    let content = with(good.to_owned()).unwrap();
    let mut writer = Writer::new(&content, 1, ProducerIndex(0));
    writer.write(0, 0, None).unwrap();
    let Written { value, id, .. } = writer.written();
    assert_eq!(
        value.unwrap(),
        [
            &[0, 0, 0, 1, 2, 72],
            &id.unwrap()[..],
            &[2, 0x80, 2, 2, 2, 0, 2, 3, 0, 0]
        ]
        .concat()
    );
    for (from, to, expected) in [
        (
            "-2",
            "\"2\"",
            "/items/0/count does not match the Avro schema: expected int",
        ),
        (
            "\"at\"",
            "\"when\"",
            "/when does not match the Avro schema: the schema has no such field",
        ),
        (
            "\"at\":1,",
            "",
            "/at does not match the Avro schema: it is missing, and has no default",
        ),
        (
            "BASIC",
            "{choice:GOLD|SILVER}",
            "/tier does not match the Avro schema: expected one of GOLD, BASIC",
        ),
        (
            "1.28",
            "1.285",
            "/price does not match the Avro schema: expected a decimal with at most 6 digits, 2 \
             after the point",
        ),
    ] {
        assert_eq!(
            with(good.replace(from, to))
                .unwrap_err()
                .lines()
                .next()
                .unwrap(),
            format!("record.template: {expected}")
        );
    }
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

#[test]
fn a_compressed_file_gives_its_records_and_another_binary_file_is_named() {
    let lz4 = |bytes: &[u8]| {
        let mut encoder = lz4_flex::frame::FrameEncoder::new(Vec::new());
        encoder.write_all(bytes).unwrap();
        encoder.finish().unwrap()
    };
    type Compress = fn(&[u8]) -> Vec<u8>;
    let codecs: &[Compress] = &[
        gzip,
        lz4,
        #[cfg(feature = "zstd")]
        |bytes| zstd::encode_all(bytes, 1).unwrap(),
    ];
    for compress in codecs {
        let two_frames = [
            compress(b"\xef\xbb\xbf{\"a\":1}\r\n"),
            compress(b"{\"a\":2}\n"),
        ]
        .concat();
        let content = replayed("records", &two_frames).unwrap();
        assert_eq!(
            values(&content, 1, 0, 3),
            [r#"{"a":1}"#, r#"{"a":2}"#, r#"{"a":1}"#]
        );
        assert!(
            replayed("records", &two_frames[..two_frames.len() - 9])
                .unwrap_err()
                .contains("cannot be decompressed")
        );
    }
    let tar = [&[b'x'; 257][..], b"ustar\0"].concat();
    for (bytes, kind) in [
        (&b"BZh91AY&SY"[..], "bzip2"),
        (b"PK\x03\x04", "ZIP"),
        (b"Obj\x01", "Avro"),
        (&gzip(&tar), "tar archive"),
    ] {
        assert!(
            replayed("records", bytes).unwrap_err().contains(kind),
            "{kind}"
        );
    }
}

#[test]
fn only_what_kcat_can_have_written_is_detected_as_its_dump() {
    const DUMP: &str = r#"{"topic":"t","partition":0,"offset":5,"key":null,"payload":{"z":12345678901234567.890, "a":1}}"#;
    let dead_letter = DUMP.replace("\"key\"", "\"error\":\"timeout\",\"key\"");
    let first = |content: Content| {
        (
            content.format().unwrap(),
            values(&content, 1, 0, 1).remove(0),
        )
    };
    let payload = r#"{"z":12345678901234567.890, "a":1}"#.to_owned();
    assert_eq!(
        first(replayed("f", DUMP.as_bytes()).unwrap()),
        (FileFormat::Kcat, payload.clone())
    );
    for other in [&dead_letter, &DUMP.replace("\"key\":null,", "")] {
        assert_eq!(
            first(replayed("f", other.as_bytes()).unwrap()),
            (FileFormat::Json, other.clone())
        );
        let stated = spec(ValueSpec::File("f".to_owned(), Some(FileFormat::Kcat)));
        assert_eq!(
            first(load(&stated, 1, &[("f", other.as_bytes())]).unwrap()).1,
            payload
        );
    }
    assert!(
        replayed("f", format!("{DUMP}\n{dead_letter}").as_bytes())
            .unwrap_err()
            .starts_with("f:2: this is not a record of a kcat")
    );
    let undecoded = br#"{"topic":"t","offset":5,"key":null,"payload":null,"payload_error":"Invalid CP1 magic byte"}"#;
    assert!(
        replayed("f", undecoded)
            .unwrap_err()
            .starts_with("f:1: kcat could not deserialise this record")
    );
}

#[test]
fn one_binary_decimal_shows_that_all_decimal_strings_of_a_file_are_bytes() {
    let spec = ContentSpec {
        schema: avro("s", 0),
        ..spec(ValueSpec::File("f.json".to_owned(), None))
    };
    let schema = br#"{"type": "bytes", "logicalType": "decimal", "precision": 4, "scale": 0}"#;
    let first = |file: &str| {
        load(&spec, 1, &[("s", schema), ("f.json", file.as_bytes())])
            .map(|content| values(&content, 1, 0, 1)[0].clone())
    };
    assert_eq!(first(r#""1" "2""#).unwrap(), "\0\0\0\0\0\x02\x01");
    assert_eq!(first(r#""1" "\u0004\u00d2""#).unwrap(), "\0\0\0\0\0\x021");
    assert!(
        first(r#""1" "1,5""#)
            .unwrap_err()
            .contains("expected a decimal")
    );
}

const SEEDS: [&[u8]; 3] = [
    include_bytes!("../../../../fuzz/seeds/template"),
    include_bytes!("../../../../fuzz/seeds/json"),
    include_bytes!("../../../../fuzz/seeds/kcat"),
];

#[test]
fn the_seeds_of_the_fuzzer_are_valid() {
    assert_eq!(SEEDS.map(fuzz::fuzz), [4; 3]);
}

proptest! {
    #[test]
    fn a_changed_file_is_rejected_or_gives_records(
        seed in prop::sample::select(&SEEDS[1..]),
        changes in prop::collection::vec(any::<(prop::sample::Index, prop::sample::Index)>(), 1..4),
    ) {
        let mut data = seed.to_vec();
        for (to, from) in &changes {
            data[1 + to.index(seed.len() - 1)] = *from.get(seed);
        }
        prop_assert!([0, 4].contains(&fuzz::fuzz(&data)));
    }
}

#[test]
fn a_producer_repeats_the_same_part_of_a_streamed_file_and_of_a_decoded_one() {
    let lines = Vec::from_iter((0..3_300).map(|number| format!("{{\"n\":{number}}}")));
    let mut content = load(
        &spec(ValueSpec::File("f.jsonl".to_owned(), None)),
        3,
        &[("f.jsonl", lines.join("\n").as_bytes())],
    )
    .unwrap();
    let expected = Vec::from_iter(lines[1_100..2_200].iter().cycle().take(2_500).cloned());
    assert_eq!(values(&content, 1, 1, 2_500), expected);
    let ValueSource::Replay(replay) = &mut content.values else {
        panic!("not a file")
    };
    assert_eq!(std::mem::take(&mut replay.decoded).len(), 3_300);
    assert_eq!(values(&content, 1, 1, 2_500), expected);
}
