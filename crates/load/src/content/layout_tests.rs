//! The records of console dumps, tables and logs.

use super::tests::{load, spec};
use super::*;

/// The format, and each record as `HEADER=VALUE ... KEY -> VALUE`.
fn read_as(
    name: &str,
    text: &str,
    format: Option<FileFormat>,
) -> Result<(FileFormat, Vec<String>), String> {
    let content = load(
        &spec(ValueSpec::File(name.to_owned(), format)),
        1,
        &[(name, text.as_bytes())],
    )?;
    let mut writer = Writer::new(&content, 1, ProducerIndex(0));
    let record = |sequence| {
        writer.write(sequence, 0, None).unwrap();
        let Written {
            key,
            value,
            headers,
            ..
        } = writer.written();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let headers = headers.iter().map(|(name, value)| {
            format!("{}={} ", text(name), value.map_or("none".to_owned(), text))
        });
        let key = key.map(|key| format!("{} -> ", text(key)));
        String::from_iter(
            headers
                .chain(key)
                .chain([value.map_or("tombstone".to_owned(), text)]),
        )
    };
    Ok((
        content.format().unwrap(),
        (0..content.records().unwrap()).map(record).collect(),
    ))
}

#[track_caller]
fn assert_records(name: &str, text: &str, format: FileFormat, expected: &[&str]) {
    for end in ["\n", "\r\n", "\r"] {
        let (found, records) = read_as(name, &text.replace('\n', end), None).unwrap();
        let expected = Vec::from_iter(expected.iter().map(|record| record.replace('\n', end)));
        assert_eq!(
            (found, records),
            (format, expected),
            "{text:?} with {end:?}"
        );
    }
}

#[test]
fn a_console_dump_keeps_keys_headers_and_tombstones() {
    let rows: [(&str, &[&str]); 7] = [
        (
            "{\"k\":1}\t{\"v\":1}\n{\"k\":2}\tnull\n",
            &["{\"k\":1} -> {\"v\":1}", "{\"k\":2} -> tombstone"],
        ),
        (
            "user:1\t{\"v\":1}\nnull\t[2]\n\t{}\n7\t{}",
            &["user:1 -> {\"v\":1}", "[2]", "{}", "7 -> {}"],
        ),
        ("{\"k\":1}\ta b\n", &["{\"k\":1} -> a b"]),
        ("null\ta\nnull\tb\tc\n", &["a", "b\tc"]),
        ("CreateTime:1\ta\nNO_TIMESTAMP\tb\n", &["a", "b"]),
        (
            "LogAppendTime:1\tPartition:0\tOffset:5\tNO_HEADERS\tk:1\ta\tb\n",
            &["k:1 -> a\tb"],
        ),
        (
            "h:1,2,i:null,chaos-id:old,j:{\"a\":1,\"b\":2}\tk\t{}\n",
            &["h=1,2 i=none j={\"a\":1,\"b\":2} k -> {}"],
        ),
    ];
    for (text, expected) in rows {
        for name in ["dump.txt", "dump.json"] {
            assert_records(name, text, FileFormat::Console, expected);
        }
    }
    assert_eq!(
        read_as("d", "a\tb\n", Some(FileFormat::Console)).unwrap().1,
        ["a -> b"]
    );
}

#[test]
fn a_table_gives_its_rows_without_the_header() {
    let rows: [(&str, &str, &[&str]); 9] = [
        (
            "t.csv",
            "sku,note\n1,\"a \"\"b\"\",\n\nc\"\n\n2,5\" disk\n",
            &["1,\"a \"\"b\"\",\n\nc\"", "2,5\" disk"],
        ),
        (
            "t.CSV",
            "\u{feff}\"sku\";\"price\"\n1;1,5\n;\n\"sku\";\"price\"\n2;\"x\ny\"",
            &["1;1,5", "2;\"x\ny\""],
        ),
        ("t.tsv", "sku\tdata\na\t{}\n", &["a\t{}"]),
        ("t.csv", ",price\n0,5\n", &["0,5"]),
        ("t.csv", "name,city\nann,oslo\n", &["ann,oslo"]),
        ("t.csv", "ann,-1\nbob,2\n", &["ann,-1", "bob,2"]),
        ("t.csv", "A-1,ann\nA-2,bob\n", &["A-1,ann", "A-2,bob"]),
        (
            "t.csv",
            "ann@example.com\nbob@example.com\n",
            &["ann@example.com", "bob@example.com"],
        ),
        ("export", "sku|price\na|1\nb|2\n", &["a|1", "b|2"]),
    ];
    for (name, text, expected) in rows {
        assert_records(name, text, FileFormat::Csv, expected);
    }
    assert_eq!(
        read_as("t.csv", "a,b\r1,\"x\ny\"\r2,z\r", None).unwrap().1,
        ["1,\"x\ny\"", "2,z"]
    );
    assert_eq!(
        read_as("t", "city,2025\noslo,1\n", Some(FileFormat::Csv))
            .unwrap()
            .1,
        ["oslo,1"]
    );
    assert_eq!(
        read_as("t.csv", "a,b\n1,2\n", Some(FileFormat::Lines))
            .unwrap()
            .1,
        ["a,b", "1,2"]
    );
}

#[test]
fn producers_divide_the_rows_of_a_table() {
    let text = String::from_iter(
        ["n,text\n".to_owned()]
            .into_iter()
            .chain((0..3_000).map(|number| format!("{number},\"a\nb\"\n"))),
    );
    let content = load(
        &spec(ValueSpec::File("t.csv".to_owned(), None)),
        2,
        &[("t.csv", text.as_bytes())],
    )
    .unwrap();
    for (producer, first) in [(0, "0,\"a\nb\""), (1, "1500,\"a\nb\"")] {
        let mut writer = Writer::new(&content, 1, ProducerIndex(producer));
        let repeated = Vec::from_iter(
            (0..=1_500).filter(|sequence| writer.text(*sequence, 0).unwrap() == first.as_bytes()),
        );
        assert_eq!(repeated, [0, 1_500]);
    }
}

#[test]
fn each_line_of_a_log_is_a_record_and_gets_no_remark() {
    for text in [
        "[2026-03-04 05:06:07,890] INFO up\n[2026-03-04 05:06:08,000] WARN slow",
        "[1] ready\n[2] done",
        "[    0.000000] Linux\n[    0.100000] x86",
        "[INFO] a\n[INFO] b",
        "{main} a\n{main} b",
        "2026-03-04T05:06:07Z\t{\"a\":1}\n2026-03-04T05:06:08Z\t{\"a\":2}",
        "2026-03-04T05:06:07Z\tinfo\t{\"a\":1}\n2026-03-04T05:06:08Z\twarn\t{\"a\":2}",
        "INFO\t{\"a\":1}\nERROR\t{\"a\":2}",
        "INFO:root:{\"a\":1}\nINFO:root:{\"a\":2}",
        "java.io.IOException: \"gone\n\tat a.B(B.java:1)\n\tat a.C(C.java:2)",
    ] {
        assert_records(
            "app.log",
            text,
            FileFormat::Lines,
            &Vec::from_iter(text.lines()),
        );
        assert_eq!(
            load(
                &spec(ValueSpec::File("f".to_owned(), None)),
                1,
                &[("f", text.as_bytes())]
            )
            .unwrap()
            .remark(),
            None,
            "{text}"
        );
    }
}

#[test]
fn json_has_any_line_end_and_indentation() {
    for text in [
        "{\"a\":1}\n{\"a\":2}\n",
        "[\n\t{\n\t\t\"a\":\t1\n\t},\n\t{\"a\":2}\n]",
        "[\t{\"a\":1},\n\t{\"a\":2}]",
        "{\"a\":1} {\"a\":2}",
    ] {
        assert_records("f", text, FileFormat::Json, &["{\"a\":1}", "{\"a\":2}"]);
    }
    assert_records("f", "[1]\n[2]\n", FileFormat::Json, &["[1]", "[2]"]);
}

#[test]
fn a_file_that_can_be_read_in_two_ways_gets_a_remark() {
    for (name, text, expected) in [
        ("f", "a\tb\nc\td\n", "format = \"console\""),
        ("f", "a:{}\nb:{}\n", "separate the two with a tab"),
        (
            "f",
            "MSH|1\rPID|1\nMSH|2\rPID|2\n",
            "carriage returns are part of it",
        ),
        ("f.csv", "a,b\nc,d\ne,f\n", "is a header"),
        ("f.csv", "a,1\nc,2\n", "is a record"),
    ] {
        let content = load(
            &spec(ValueSpec::File(name.to_owned(), None)),
            1,
            &[(name, text.as_bytes())],
        )
        .unwrap();
        assert!(
            content.records() == Some(2)
                && content
                    .remark()
                    .is_some_and(|remark| remark.contains(expected)),
            "{text}"
        );
    }
}

#[test]
fn what_would_give_wrong_records_is_named() {
    for (name, text, expected) in [
        (
            "f",
            "a\t{}\nb\t{}\nProcessed a total of 2 messages\n",
            "f:3: this line of a console consumer's dump has no tab",
        ),
        (
            "f",
            "a\t{\n  \"v\": 1\n}\n",
            "f:2: this line of a console consumer's dump has no tab",
        ),
        (
            "f",
            "{\"k\":1},{\"v\":1}\n{\"k\":2},{\"v\":2}\n",
            "f: each line has two JSON values",
        ),
        (
            "f",
            "{\"a\":1}\r{\"a\":}\r",
            "f:2: the record that begins here is invalid JSON",
        ),
        (
            "f.csv",
            "a,b\r1,2\r3,\"x\r4,y\r",
            "f.csv:3: the row that begins here has a field without its closing quote",
        ),
        (
            "f.csv",
            "Orders,,\n,,\nsku,n,price\na,1,2\n",
            "f.csv: its first row has fewer fields",
        ),
        (
            "f.csv",
            "Orders, March\nsku,n,price\na,1,2\nb,3,4\n",
            "f.csv: its first row has fewer fields",
        ),
        (
            "f.csv",
            "sep=;\nsku;n;price\na;1;2\n",
            "f.csv: its first row has fewer fields",
        ),
        ("f.csv", "sku,price\n", "f.csv: the file has no records"),
    ] {
        let error = read_as(name, text, None).unwrap_err();
        assert!(error.starts_with(expected), "{error}");
    }
}

#[test]
fn a_placeholder_in_some_records_does_not_make_a_template() {
    for (name, text, expected) in [
        (
            "f",
            "{\"path\":\"/users/{id}\"}\n{\"path\":\"/users/{id}\"}\n",
            false,
        ),
        ("f", "{\"error\":\"no {key}\"}\n{\"error\":null}\n", false),
        ("f", "PUT /users/{id}\nGET /\n", false),
        ("f.log", "no {key}\nok\n", false),
        ("f.csv", "error,n\nno {key},1\n", false),
        ("f", "{\"a\":1}\n", false),
        ("f", "{\"path\":\"/users/{id}\"}\n", true),
        ("f", "{\n \"path\": \"/users/{id}\",\n \"n\": 1\n}\n", true),
        ("f", "[\n{\"a\":\"{id}\"},\n{\"a\":1}\n]\n", true),
        ("f", "{\n\t\"n\":\t{int:1..2}\n}\n", true),
        ("f", "<a>\n<url>/users/{id}</url>\n</a>\n", true),
        ("f", "id: {id}\nstate: new\n", true),
    ] {
        let files = PlanFiles {
            copies: [(name.to_owned(), text.as_bytes().into())].into(),
            ..PlanFiles::default()
        };
        assert_eq!(files.is_template(name), expected, "{text}");
    }
}
