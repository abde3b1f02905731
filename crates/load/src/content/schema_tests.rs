//! Protobuf and JSON Schema. The expected bytes follow from Protobuf's encoding and Confluent's
//! framing.

use super::encoder::Encoder;
use super::*;
use chaos_model::{SchemaFormat, SchemaSpec};

const ORDER: &str = r#"syntax = "proto3";
package shop;
import "common/money.proto";
import "google/protobuf/timestamp.proto";
message Order {
  map<string, int32> tags = 4;
  message Item { sint32 count = 1; }
  string order_id = 1;
  common.Money price = 2;
  google.protobuf.Timestamp at = 3;
}
message Refund { Order.Item item = 1; }
"#;
const MONEY: &str = "syntax = \"proto3\";\npackage common;\nmessage Money { int64 cents = 1; }\n";

/// The first file is the schema.
fn load(format: SchemaFormat, files: &[(&str, &str)]) -> Result<Encoder, String> {
    let spec = SchemaSpec {
        format,
        schema_file: files[0].0.to_owned(),
        imports: files
            .iter()
            .map(|(name, _)| (*name).to_owned())
            .filter(|name| name.starts_with("listed/"))
            .collect(),
        id: SchemaId::Fixed(1),
    };
    let copies = files
        .iter()
        .map(|(name, text)| ((*name).to_owned(), text.as_bytes().into()))
        .collect();
    Encoder::load(
        &spec,
        &PlanFiles {
            directory: "/nowhere".into(),
            copies,
            are_records_valid: false,
        },
    )
    .map_err(|error| error.to_string())
}

fn protobuf(message: Option<&str>, order: &str, money: &str) -> Result<Encoder, String> {
    load(
        SchemaFormat::Protobuf(message.map(str::to_owned)),
        &[
            ("proto/shop/order.proto", order),
            ("proto/common/money.proto", money),
        ],
    )
}

fn checked(encoder: &Encoder, json: &str) -> Result<Vec<u8>, String> {
    let mut out = Vec::new();
    encoder.check(json.as_bytes(), &mut out).map(|()| out)
}

#[test]
fn a_message_follows_its_indexes() {
    let rows: [(Option<&str>, &str, &[u8]); 4] = [
        (
            None,
            r#"{"orderId":"a","price":{"cents":"300"},"at":"1970-01-01T00:00:01Z"}"#,
            b"\0\x0a\x01a\x12\x03\x08\xac\x02\x1a\x02\x08\x01",
        ),
        (Some("shop.Order"), r#"{"order_id":"a"}"#, b"\0\x0a\x01a"),
        (
            Some("Refund"),
            r#"{"item":{"count":-2}}"#,
            b"\x02\x02\x0a\x02\x08\x03",
        ),
        (Some("Order.Item"), r#"{"count":1}"#, b"\x04\0\0\x08\x02"),
    ];
    for (message, json, expected) in rows {
        assert_eq!(
            checked(&protobuf(message, ORDER, MONEY).unwrap(), json).unwrap(),
            [&[0; 5], expected].concat(),
            "{json}"
        );
    }
    let files = protobuf(None, ORDER, MONEY).unwrap().files;
    let names = Vec::from_iter(
        files
            .iter()
            .map(|file| (file.name.as_str(), file.references.join(","))),
    );
    assert_eq!(
        names,
        [
            ("common/money.proto", String::new()),
            ("order.proto", "common/money.proto".to_owned())
        ]
    );
}

#[test]
fn a_bad_proto_file_is_named_with_its_place() {
    let rows = [
        (
            protobuf(
                None,
                &ORDER.replace("= 1; }\n  string", "= ; }\n  string"),
                MONEY,
            ),
            "proto/shop/order.proto:7:",
        ),
        (
            protobuf(None, &ORDER.replace("common.Money", "common.Cash"), MONEY),
            "proto/shop/order.proto:9:3: ",
        ),
        (
            protobuf(None, ORDER, &MONEY.replace("int64", "Long")),
            "proto/common/money.proto:3:17: ",
        ),
        (
            protobuf(None, &ORDER.replace("common/", "other/"), MONEY),
            "proto/shop/order.proto:3: \"other/money.proto\" is not found",
        ),
        (
            protobuf(Some("der"), ORDER, MONEY),
            "proto/shop/order.proto: it has no message \"der\", only: shop.Order, shop.Refund, \
             shop.Order.Item",
        ),
        (
            protobuf(None, "// New.\nedition = \"2023\";", MONEY),
            "proto/shop/order.proto: Protobuf editions are not supported",
        ),
    ];
    for (loaded, expected) in rows {
        let error = loaded.unwrap_err();
        assert!(error.starts_with(expected), "{error}");
    }
}

#[test]
fn a_mismatch_names_its_field_and_not_its_value() {
    let encoder = protobuf(None, ORDER, MONEY).unwrap();
    for (json, expected) in [
        (
            r#"{"price":{"cents":"pencil"}}"#,
            "price.cents does not match shop.Order",
        ),
        (
            r#"{"price":"pencil"}"#,
            "price does not match shop.Order: expected",
        ),
        (r#"{"prize":"pencil"}"#, "unrecognized field name 'prize'"),
        (r#"{} pencil"#, "invalid JSON"),
    ] {
        let error = checked(&encoder, json).unwrap_err();
        assert!(
            error.contains(expected) && !error.contains("pencil"),
            "{error}"
        );
    }
}

#[test]
fn json_is_checked_against_its_schema_and_those_that_it_refers_to() {
    let order = r##"{"type":"object","required":["price"],"properties":{"price":{"$ref":"money.json#/definitions/cents"},"next":{"$ref":"#"}}}"##;
    let money = r#"{"definitions":{"cents":{"type":"integer"}}}"#;
    let encoder = load(
        SchemaFormat::Json,
        &[("s/order.json", order), ("s/money.json", money)],
    )
    .unwrap();
    assert_eq!(
        checked(&encoder, r#"{"price":1}"#).unwrap(),
        b"\0\0\0\0\0{\"price\":1}"
    );
    let error = checked(&encoder, r#"{"price":1,"next":{"price":"pencil"}}"#).unwrap_err();
    assert_eq!(
        error,
        "/next/price does not match the JSON Schema: value is not of type \"integer\""
    );
    for (files, expected) in [
        (
            &[("o.json", order)][..],
            "o.json:1: \"money.json\" is not found",
        ),
        (
            &[("o.json", order), ("money.json", "{\n,")],
            "money.json:2:1: invalid JSON",
        ),
        (
            &[("o.json", r#"{"properties":{"a":{"type":"text"}}}"#)],
            "o.json: invalid JSON Schema at #/properties/a/type",
        ),
    ] {
        let error = load(SchemaFormat::Json, files).unwrap_err();
        assert!(error.starts_with(expected), "{error}");
    }
}

#[test]
fn the_files_of_a_registry_are_built_in_and_are_no_references() {
    let names = Vec::from_iter(
        include_str!("registry_types.txt")
            .lines()
            .filter_map(|line| line.strip_prefix("== ")),
    );
    let imports = String::from_iter(names.iter().map(|name| format!("import {name:?};")));
    let order = format!(
        "syntax = 'proto3'; {imports} message M {{ google.type.Date on = 1; \
         confluent.type.Decimal sum = 2 [(confluent.field_meta) = {{ params: [{{ key: 'scale', \
         value: '2' }}] }}]; }}"
    );
    let own_date = (
        "google/type/date.proto",
        "syntax = 'proto3'; package google.type; message Date { int32 day = 3; }",
    );
    for files in [
        &[("o.proto", order.as_str())][..],
        &[("o.proto", &order), own_date],
    ] {
        let encoder = load(SchemaFormat::Protobuf(None), files).unwrap();
        assert_eq!(
            checked(&encoder, r#"{"on":{"day":9},"sum":{"scale":2}}"#).unwrap()[6..],
            *b"\x0a\x02\x18\x09\x12\x02\x18\x02"
        );
        assert!(names.len() == 20 && encoder.files.iter().all(|file| file.references.is_empty()));
    }
}

#[test]
fn a_required_field_is_required_at_any_depth() {
    let order = "syntax = 'proto2'; message M { required int32 id = 1; repeated M items = 2; \
                 map<string, M> named = 3; }";
    let encoder = protobuf(None, order, MONEY).unwrap();
    assert_eq!(checked(&encoder, r#"{"id":0}"#).unwrap()[6..], *b"\x08\0");
    for (json, field) in [
        ("{}", "`id`"),
        (r#"{"id":1,"items":[{"id":2},{}]}"#, "`items.id`"),
        (r#"{"id":1,"named":{"a":{}}}"#, "`named.id`"),
    ] {
        assert!(
            checked(&encoder, json)
                .unwrap_err()
                .ends_with(&format!("{field} is missing")),
            "{json}"
        );
    }
}

#[test]
fn a_listed_schema_is_found_by_its_id() {
    for (reference, id) in [
        ("https://example.com/s/cents", "https://example.com/s/cents"),
        ("cents", "https://example.com/s/cents#"),
        ("/other/cents", "https://example.com/other/cents"),
        ("urn:shop:cents", "urn:shop:cents"),
    ] {
        let order =
            format!(r#"{{"$id":"https://example.com/s/order","items":{{"$ref":"{reference}"}}}}"#);
        let money = format!(
            r#"{{"$id":"{id}","anyOf":[{{"type":"integer"}},{{"allOf":[{{"type":"array"}},{{"$ref":"https://example.com/s/order"}}]}}]}}"#
        );
        let encoder = load(
            SchemaFormat::Json,
            &[("o.json", &order), ("listed/money.json", &money)],
        )
        .unwrap();
        assert_eq!(
            ["[1,[2]]", "[1.5]", "[[1.5]]"].map(|json| checked(&encoder, json).is_ok()),
            [true, false, false],
            "{reference}"
        );
    }
}

#[test]
fn a_file_of_the_same_name_in_the_directory_above_is_another_schema() {
    let schema = r#"{"$id":"https://example.com/v2/o.json","allOf":[{"$ref":"../o.json"}]}"#;
    let encoder = load(
        SchemaFormat::Json,
        &[
            ("v2/o.json", schema),
            ("v2/../o.json", r#"{"type":"integer"}"#),
        ],
    )
    .unwrap();
    assert_eq!(encoder.files.len(), 2);
}

#[test]
fn each_spelling_of_a_draft_selects_its_keywords() {
    // `const` came with draft 6, and `prefixItems` with 2020-12.
    for (uri, accepted) in [
        ("https://json-schema.org/draft-04/schema", [true, true]),
        ("https://json-schema.org/draft-07/schema#", [false, true]),
        ("http://json-schema.org/schema#", [false, true]),
        (
            "http://iglucentral.com/schemas/com.snowplowanalytics.self-desc/schema/jsonschema/1-0-0#",
            [false, true],
        ),
        (
            "http://json-schema.org/draft/2020-12/schema#",
            [false, false],
        ),
    ] {
        let schema = format!(
            r#"{{"$schema":"{uri}","properties":{{"a":{{"const":1}}}},"prefixItems":[{{"type":"string"}}]}}"#
        );
        let encoder = load(SchemaFormat::Json, &[("o.json", &schema)]).unwrap();
        assert_eq!(
            [r#"{"a":2}"#, "[1]"].map(|json| checked(&encoder, json).is_ok()),
            accepted,
            "{uri}"
        );
    }
    load(
        SchemaFormat::Json,
        &[(
            "o.json",
            r#"{"$schema":"http://json-schema.org/draft-03/schema#"}"#,
        )],
    )
    .unwrap_err();
}
