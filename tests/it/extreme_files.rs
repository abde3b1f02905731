//! Files that exhaust the stack, memory or time of a parser are ordinary errors.

use std::process::Command;

use crate::program::text;

/// Runs `chaos` with 1 GB of address space. It has one allocator arena, because each reserves
/// 128 MB.
fn outcome(arguments: &str, files: &[(&str, &str)]) -> (Option<i32>, String) {
    let folder = tempfile::tempdir().unwrap();
    for (name, content) in files {
        std::fs::write(folder.path().join(name), content).unwrap();
    }
    let script = format!("ulimit -v 1000000; MALLOC_ARENA_MAX=1 exec \"$0\" {arguments}");
    let output = Command::new("sh")
        .args(["-c", &script, env!("CARGO_BIN_EXE_chaos")])
        .current_dir(&folder)
        .output()
        .unwrap();
    (output.status.code(), text(&output))
}

fn with_schema(format: &str, schema: &str, records: &str) -> (Option<i32>, String) {
    let plan = format!(
        "name = 'p'\ntopic = [{{ name = 't', partitions = 1, replication = 1 \
         }}]\n[[producers]]\nname = 'g'\ntopics = ['t']\nrate = '1/s'\nrecord = {{ file = \
         'r.jsonl', {format} = {{ schema = 'extreme', id = 1 }} }}"
    );
    outcome(
        "plan check p.toml",
        &[("p.toml", &plan), ("extreme", schema), ("r.jsonl", records)],
    )
}

#[track_caller]
fn assert_exceeded((code, output): (Option<i32>, String)) {
    assert!(
        code == Some(2) && output.contains("extreme: it exceeds the parser's limit of"),
        "{code:?}: {output}"
    );
}

#[test]
fn json_schemas() {
    // Only a record with `a` enters the cycle.
    let cycle = r##"{"definitions":{"d":{"allOf":[{"$ref":"#/definitions/e"}]},"e":{"allOf":[{"$ref":"#/definitions/d"}]}},
                     "properties":{"a":{"$ref":"#/definitions/d"}}}"##;
    assert_eq!(with_schema("json-schema", cycle, "{}\n{}").0, Some(0));
    assert_exceeded(with_schema("json-schema", cycle, "{}\n{\"a\":1}"));
    let level = |n| {
        format!(
            r##""d{n}":{{"allOf":[{{"$ref":"#/definitions/d{0}"}},{{"$ref":"#/definitions/d{0}"}}]}},"##,
            n + 1
        )
    };
    let doubling = format!(
        r##"{{"$ref":"#/definitions/d0","definitions":{{{}"d40":{{}}}}}}"##,
        String::from_iter((0..40).map(level))
    );
    assert_exceeded(with_schema("json-schema", &doubling, "{}"));
}

#[test]
fn many_unicode_patterns_are_within_the_limits() {
    let object = |value: &dyn Fn(u32) -> serde_json::Value| {
        serde_json::Map::from_iter((0..100).map(|n| (format!("f{n}"), value(n))))
    };
    let properties = object(
        &|n| serde_json::json!({ "pattern": format!(r"^[\p{{L}}\p{{N}} ]{{1,{}}}$", 200 + n) }),
    );
    let records = ["Zoe", "Zoë"]
        .map(|name| serde_json::Value::from(object(&|_| name.into())).to_string())
        .join("\n");
    let (code, output) = with_schema(
        "json-schema",
        &serde_json::json!({ "properties": properties }).to_string(),
        &records,
    );
    assert_eq!(code, Some(0), "{output}");
}

#[test]
fn protobuf_schemas() {
    let (code, output) = with_schema("protobuf", &"message A {".repeat(50_000), "{}");
    assert!(
        code == Some(2) && output.contains("recursion limit for nested messages"),
        "{output}"
    );
    let option = format!(
        "option (x) = {{ {}{} }};",
        "a <".repeat(100_000),
        ">".repeat(100_000)
    );
    let extension = "import 'google/protobuf/descriptor.proto'; extend \
                     google.protobuf.FileOptions { M x = 50000; }";
    for part in [
        format!("package {}a;", "a.".repeat(100_000)),
        format!("{extension} {option}"),
    ] {
        assert_exceeded(with_schema(
            "protobuf",
            &format!("syntax = 'proto3'; {part} message M {{ M a = 1; }}"),
            "{}",
        ));
    }
}

#[test]
fn yaml_files() {
    let deep = format!("a: {}{}", "[".repeat(400_000), "]".repeat(400_000));
    let aliases = format!(
        "a: &a \"{}\"\nb: [{}]",
        "x\\n".repeat(150_000),
        "*a,".repeat(20_000)
    );
    for (option, content) in [("--omb", deep), ("--omb-driver", aliases)] {
        assert_exceeded(outcome(
            &format!("bench --dry-run {option} extreme"),
            &[("extreme", &content)],
        ));
    }
}
