//! The expected bytes follow from Avro's specification. `tests/live/full/avro.rs` compares random
//! records with fastavro.

use serde_json::{Value, json};

use super::*;
use chaos_common::digits::hex;
use chaos_model::SchemaId;

/// The first file is the schema, and the others are its imports.
fn load(texts: &[&str]) -> Result<Encoder, String> {
    let names = Vec::from_iter((0..texts.len()).map(|index| format!("{index}.avsc")));
    let copies = names
        .iter()
        .zip(texts)
        .map(|(name, text)| (name.clone(), text.as_bytes().into()))
        .collect();
    let spec = SchemaSpec {
        format: chaos_model::SchemaFormat::Avro,
        schema_file: names[0].clone(),
        imports: names[1..].to_vec(),
        id: SchemaId::Fixed(1),
    };
    Encoder::load(
        &spec,
        &PlanFiles {
            copies,
            ..PlanFiles::default()
        },
    )
    .map_err(|error| error.to_string())
}

/// The datum in hexadecimal, or the error.
fn encoded(encoder: &Encoder, json: &str) -> String {
    let mut out = Vec::new();
    encoder
        .encode(json.as_bytes(), &mut out)
        .map_or_else(|error| error, |()| hex(&out))
}

#[track_caller]
fn check(schema: &Value, rows: &[(&str, &str)]) {
    let encoder = load(&[&schema.to_string()]).unwrap();
    for (json, expected) in rows {
        let found = encoded(&encoder, json);
        assert!(
            found == *expected || (expected.contains(' ') && found.contains(expected)),
            "{json} as {schema} is {found}"
        );
    }
}

fn decimal(precision: u32, scale: u32) -> Value {
    json!({ "type": "bytes", "logicalType": "decimal", "precision": precision, "scale": scale })
}

fn record(name: &str, fields: &Value) -> Value {
    json!({ "type": "record", "name": name, "fields": fields })
}

#[test]
fn a_decimal_keeps_every_digit() {
    const REJECTED: &str = "expected a decimal";
    check(
        &decimal(20, 1),
        &[
            ("1234567890123456.78", REJECTED),
            ("12.8", "040080"),
            ("-12.8", "0280"),
            ("-12.9", "04ff7f"),
        ],
    );
    check(
        &decimal(20, 2),
        &[
            ("12345678901234567.89", "10112210f47de98115"),
            ("0", "0200"),
            ("-0.0", "0200"),
            ("\"1.270\"", "027f"),
        ],
    );
    check(
        &decimal(9, 8),
        &[
            ("0.00000001", "0201"),
            ("1e-8", "0201"),
            ("1E-9", REJECTED),
            ("10", REJECTED),
            ("\"1,5\"", REJECTED),
        ],
    );
    // 2 to the power of 128.
    check(
        &decimal(40, 0),
        &[
            (
                "340282366920938463463374607431768211456",
                &format!("2201{}", "00".repeat(16)),
            ),
            ("1e999999999", REJECTED),
        ],
    );
    let fixed = json!(
        {
            "type": "fixed",
            "name": "F",
            "size": 3,
            "logicalType": "decimal",
            "precision": 6,
            "scale": 2
        }
    );
    check(&fixed, &[("-0.01", "ffffff"), ("2.56", "000100")]);
    check(
        &json!({ "type": "bytes", "logicalType": "big-decimal" }),
        &[("1.50", "0804009604"), ("-1e3", "0602ff05")],
    );
}

#[test]
fn no_number_is_rounded() {
    const REJECTED: &str = "without rounding";
    let tenth = [
        ("0.1", "cdcccc3d"),
        ("0.10000000149011612", "cdcccc3d"),
        ("\"-Infinity\"", "000080ff"),
    ];
    check(
        &json!("float"),
        &[
            &tenth[..],
            &[
                ("16777217", REJECTED),
                ("0.123456789012", REJECTED),
                ("1e39", REJECTED),
            ],
        ]
        .concat(),
    );
    check(
        &json!("double"),
        &[
            ("0.1", "9a9999999999b93f"),
            ("9007199254740993", REJECTED),
            ("1e-999", REJECTED),
            ("1e999", REJECTED),
        ],
    );
    check(
        &json!(["float", "double"]),
        &[("16777217", "020000001000007041")],
    );
    check(
        &json!("int"),
        &[
            ("-2147483648", "ffffffff0f"),
            ("2147483648", "expected int"),
            ("1.5", "expected int"),
        ],
    );
    check(
        &json!("long"),
        &[
            ("9223372036854775807", "feffffffffffffffff01"),
            ("9223372036854775808", "expected long"),
        ],
    );
}

#[test]
fn bytes_have_one_code_point_each() {
    check(
        &json!("bytes"),
        &[
            (r#""\u00ff""#, "02ff"),
            ("[255, 0]", "04ff00"),
            (r#""\u0100""#, "expected bytes"),
        ],
    );
    check(
        &json!({ "type": "fixed", "name": "F", "size": 2 }),
        &[
            (r#""\u00ff\u00fe""#, "fffe"),
            (r#""\u00ff""#, "expected 2 bytes"),
        ],
    );
    check(&json!("string"), &[(r#""\u00ff 1""#, "08c3bf2031")]);
}

#[test]
fn a_union_names_the_type_under_a_logical_type() {
    let nullable = |base_type: &str, logical: &str| json!(["null", { "type": base_type, "logicalType": logical }]);
    check(
        &nullable("long", "timestamp-millis"),
        &[
            (r#"{"long": 64}"#, "028001"),
            ("64", "028001"),
            ("null", "00"),
        ],
    );
    check(
        &nullable("int", "date"),
        &[
            (r#"{"int": -1}"#, "0201"),
            (r#"{"long": 1}"#, "fits no type"),
        ],
    );
    let uuid = "9092AB35-6625-4001-8000-0000000000AC";
    check(
        &nullable("string", "uuid"),
        &[(
            &format!(r#"{{"string": "{uuid}"}}"#),
            &format!("0248{}", hex(uuid.as_bytes())),
        )],
    );
    check(
        &json!(["null", decimal(4, 0)]),
        &[
            (r#"{"bytes": "1"}"#, "020231"),
            ("\"1\"", "020201"),
            (r#"{"bytes": 1}"#, "020201"),
        ],
    );
}

#[test]
fn a_default_is_in_avros_encoding_and_an_alias_is_no_field() {
    let fields = json!([
        { "name": "a", "type": decimal(4, 2), "default": "\u{0}", "aliases": ["old"] },
        { "name": "b", "type": { "type": "array", "items": "double" }, "default": [0.5] },
    ]);
    check(
        &record("R", &fields),
        &[
            ("{}", "020002000000000000e03f00"),
            (r#"{"old": 1}"#, "has no such field"),
        ],
    );
}

#[test]
fn comments_are_skipped_and_imports_are_defined_at_their_first_use() {
    let status = r#"/* A "header" */ {"type": "record", "name": "S", "namespace": "n", "doc": "http://a/*b*/", // One more.
        "fields": [{"name": "kind", "type": "m.Kind"}, {"name": "path", "type": ["null", "Path"]}, {"name": "again", "type": "Path"}]}"#;
    let path = r#"{"type": "record", "name": "Path", "namespace": "n", "fields": [
        {"name": "kind", "type": {"type": "enum", "name": "m.Kind", "symbols": ["A", "B"]}}]}"#;
    assert!(
        load(&[status])
            .unwrap_err()
            .starts_with("0.avsc: the type `m.Kind` is not defined\n  name the files")
    );
    let encoder = load(&[status, path, path]).unwrap();
    let record = r#"{"kind": "B", "path": {"n.Path": {"kind": "A"}}, "again": {"kind": "B"}}"#;
    assert_eq!(encoded(&encoder, record), "02020002");
    assert!(
        encoder.text().contains("http://a/*b*/")
            && encoded(&load(&[encoder.text()]).unwrap(), record) == "02020002"
    );
    assert!(
        load(&[status, path, &path.replace('B', "C")])
            .unwrap_err()
            .starts_with("2.avsc: it defines `m.Kind` differently")
    );
    assert!(
        load(&["/*\n*/ {]"])
            .unwrap_err()
            .starts_with("0.avsc:2:5: invalid JSON")
    );
}

#[test]
fn a_schema_cannot_make_a_record_arbitrarily_large() {
    let huge = json!(
        {
            "type": "fixed",
            "name": "F",
            "size": 4_000_000_000_u64,
            "logicalType": "decimal",
            "precision": 10
        }
    );
    assert!(
        load(&[&huge.to_string()])
            .unwrap_err()
            .contains("a record may have only 16 MiB")
    );

    let field =
        |name: &str, field_type: Value| json!({ "name": name, "type": field_type, "default": {} });
    let doubled = (1..=30).map(|level| {
        let halves = ["a", "b"].map(|name| field(name, json!(format!("R{}", level - 1))));
        field(
            &format!("f{level}"),
            record(&format!("R{level}"), &json!(halves)),
        )
    });
    let fields = Vec::from_iter(
        [field("f0", record("R0", &json!([])))]
            .into_iter()
            .chain(doubled),
    );
    check(
        &record("Top", &json!(fields)),
        &[("{}", "by over 100000 values")],
    );
    check(
        &record("Endless", &json!([field("next", json!("Endless"))])),
        &[("{}", "by over 100000 values")],
    );

    let large = json!(
        { "type": "fixed", "name": "F", "size": 9 << 20, "logicalType": "decimal", "precision": 10 }
    );
    check(
        &json!({ "type": "array", "items": large }),
        &[("[1, 1]", "exceeds the limit of 16 MiB")],
    );

    let link = |level: usize| {
        record(
            &format!("R{level}"),
            &json!([field("next", json!(format!("R{}", level + 1)))]),
        )
        .to_string()
    };
    let chain = Vec::from_iter((0..100).map(link));
    assert!(
        load(&Vec::from_iter(chain.iter().map(String::as_str)))
            .unwrap_err()
            .contains("more than 64 levels")
    );
}
