//! Each row's results are those of Java 17, or of Node 20 where Java rejects the pattern.

use serde_json::{Value, json};

use crate::content::PlanFiles;
use crate::content::json_schema::Validator;
use chaos_model::{SchemaFormat, SchemaId, SchemaSpec};

/// A pattern, a text that it matches, and one that it does not.
const ROWS: &[[&str; 3]] = &[
    [
        r"^[\w-\.]+@([\w-]+\.)+[\w-]{2,4}$",
        "a-b.c@example.com",
        "a,b@example.com",
    ],
    [r"^[\p{L}\p{Z}\p{N}_.:/=+\-@]{0,256}$", "Zoë 李-7", "Zoë!"],
    [r"^\p{L}{1,255}$", "abc", "ab1"],
    [r"^(\p{Lu}\p{Ll}+ ?){3,100}$", "Åsa Öst Ek", "Åsa Öst"],
    [r"^[^\P{L}a]{3}$", "bcé", "aéé"],
    [r"^.{2,65535}$", "ab", "a"],
    [r"^[\s\S]{2,100000}$", "é\n", "é"],
    [r"^[+--]$", ",", "a"],
    [r"^[a~~b]$", "~", "c"],
    [r"^[\d-a]$", "-", "b"],
    [r"^[a-\d]$", "-", "b"],
    [r"^\<a\>\/\_\@$", "<a>/_@", "a/_@"],
    [r"^(?=.*\d)\w+$", "a1", "é1"],
    [r"^\d$", "7", "٧"],
    [r"^\S\s\S$", "a\u{b}b", "a_b"],
    [
        r"^[\u0020-\uD7FF\uE000-\uFFFD\uD800\uDC00-\uDBFF\uDFFF\t]*$",
        "a\t😀",
        "\na",
    ],
    [r"^[^\uD800-\uDFFF]$", "é", "ab"],
    [r"^\uD83D\uDE00$", "😀", "😁"],
    [r"^[^\0-\037]\cJ\x41[\b]$", "a\nA\u{8}", "\u{1f}\nA\u{8}"],
    [r"^{\w+}$", "{a}", "a"],
    [r"^a{,2}]$", "a{,2}]", "a]"],
    [r"^\[([^[\]]*)]$", "[a]", "[[]"],
    [r"^[^]$", "\n", ""],
    [r"^[]a]$", "]", "b"],
    [r"^[a-z&&[^b]]$", "a", "b"],
    [r"^(?<q>a|b)\k<q>(?<!aa)$", "bb", "aa"],
    [r"^(a|b)\1$", "bb", "ab"],
    [r"(?i)\A\Qa.b\E\h\p{Alnum}\p{Punct}\z", "A.B 1$", "AxB 1$"],
    [r"^(?>a|ab)c++$", "acc", "abc"],
    [r"^\p{IsLatin}\p{Script=Greek}$", "aβ", "βa"],
];

fn load(schema: &Value) -> Result<Validator, String> {
    let spec = SchemaSpec {
        format: SchemaFormat::Json,
        schema_file: "s".to_owned(),
        imports: Vec::new(),
        id: SchemaId::Fixed(1),
    };
    let files = PlanFiles {
        copies: [("s".to_owned(), schema.to_string().as_bytes().into())].into(),
        ..PlanFiles::default()
    };
    Validator::load(&spec, &files)
        .map(|(validator, _)| validator)
        .map_err(|error| error.to_string())
}

fn accepts<const N: usize>(schema: &Value, values: [Value; N]) -> [bool; N] {
    let validator = load(schema).unwrap();
    values.map(|value| validator.check(value.to_string().as_bytes()).is_ok())
}

#[test]
fn patterns_of_java_and_javascript_match_values_and_names() {
    for [pattern, good, bad] in ROWS {
        assert_eq!(
            accepts(
                &json!({ "pattern": pattern }),
                [json!(good), json!(bad), json!(1)]
            ),
            [true, false, true],
            "{pattern}"
        );
        let names =
            json!({ "patternProperties": { *pattern: true }, "additionalProperties": false });
        assert_eq!(
            accepts(&names, [json!({ *good: 1 }), json!({ *bad: 1 })]),
            [true, false],
            "{pattern}"
        );
    }
}

#[test]
fn a_counted_repetition_ends_at_its_bound() {
    for (pattern, letter, bound) in [
        (r"^\p{L}{1,255}$", "é", 255),
        (r"^\p{L}{1,255}$", "e", 255),
        (r"^[a-z]{0,5000}$", "e", 5_000),
    ] {
        assert_eq!(
            accepts(
                &json!({ "pattern": pattern }),
                [bound, bound + 1].map(|count| json!(letter.repeat(count)))
            ),
            [true, false]
        );
    }
}

#[test]
fn only_keywords_are_patterns() {
    let schema = json!(
        {
            "properties": {
                "default": { "pattern": r"^[\w-.]$" }, "pattern": { "const": { "pattern": "a" } }
            }
        }
    );
    let values = [
        json!({ "default": "-", "pattern": { "pattern": "a" } }),
        json!({ "default": "," }),
    ];
    assert_eq!(accepts(&schema, values), [true, false]);
    let same = json!(
        {
            "patternProperties": {
                r"\d": { "minimum": 1 },
                r"[\d]": { "maximum": 3 },
                "[0-9]": { "not": { "const": 2 } }
            }
        }
    );
    assert_eq!(
        accepts(&same, [0, 1, 2, 4].map(|number| json!({ "7": number }))),
        [false, true, false, false]
    );
    let referring = json!(
        {
            "patternProperties": { r"a\.": { "type": "integer" } },
            "items": { "$ref": "#/patternProperties/a%5C." }
        }
    );
    assert_eq!(
        accepts(&referring, [json!([1]), json!(["a"])]),
        [true, false]
    );
}

#[test]
fn errors_show_the_pattern_as_it_was_written() {
    let mismatch = load(&json!({ "items": { "pattern": r"^\d$" } }))
        .unwrap()
        .check(br#"["pencil"]"#)
        .unwrap_err();
    assert_eq!(
        mismatch,
        r#"/0 does not match the JSON Schema: value does not match "^\d$""#
    );
    for pattern in ["(a", "[a", "[z-a]", "*", "a\\"] {
        let error = load(&json!({ "items": { "pattern": pattern } })).unwrap_err();
        assert!(
            error.starts_with(&format!(
                "s: invalid JSON Schema at #/items/pattern: {} is not a regular",
                json!(pattern)
            )),
            "{error}"
        );
    }
}
