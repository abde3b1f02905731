//! Records, flows, checks and helpers up to the point where a cluster would start, and the report
//! of a recorded flow.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;

use serde_json::json;

use crate::groups::replayed;
use crate::program::{chaos, text};

const HEAD: &str = "name = 'p'\n[[topic]]\nname = 'orders'\npartitions = 1\nreplication = 1\n";
const SCHEMA: &str = r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"string"}]}"#;

fn feeding(record: &str) -> String {
    format!("[[producers]]\nname = 'feed'\ntopics = ['orders']\nrate = '1/s'\nrecord = {record}\n")
}

/// The exit code and output of a command, one directory above the plan. No container engine is
/// reachable, so a run that would start ends with 3.
fn outcome(arguments: &[&str], plan: &str) -> (Option<i32>, String) {
    let folder = tempfile::tempdir().unwrap();
    std::fs::create_dir(folder.path().join("in")).unwrap();
    let plan = format!("{HEAD}{plan}");
    for (name, text) in [
        ("p.toml", &*plan),
        ("o.avsc", SCHEMA),
        ("t.json", "{\"id\": \"{id}\"}\r\n"),
        ("bad.jsonl", "{}\n{\n"),
        ("r.jsonl", "{}"),
    ] {
        std::fs::write(folder.path().join("in").join(name), text).unwrap();
    }
    let engine = format!("unix://{}", folder.path().join("none.sock").display());
    let mut command = chaos(arguments);
    let output = command
        .current_dir(folder.path())
        .env("DOCKER_HOST", engine)
        .env("CHAOS_REGISTRY_USER_INFO", "ann:pencil")
        .output()
        .unwrap();
    (output.status.code(), text(&output))
}

#[test]
fn a_dry_run_prints_samples_from_files_beside_the_plan() {
    let plan =
        feeding("{ template-file = 't.json', key = 'k{counter}', headers = { source = 'test' } }");
    let (code, output) = outcome(&["run", "in/p.toml", "--dry-run"], &plan);
    assert!(
        code == Some(0) && output.contains("key k2  source: test  {\"id\": \"9092"),
        "{output}"
    );
}

#[test]
fn a_bad_file_is_named_by_every_command_before_a_cluster_starts() {
    for arguments in [
        &["run", "in/p.toml"][..],
        &["run", "in/p.toml", "--dry-run"],
        &["plan", "check", "in/p.toml"],
        &["compare", "in/p.toml", "--vary", "seed=1,2"],
        &["suite", "--feed", "orders=in/bad.jsonl", "--", "true"],
    ] {
        let (code, output) = outcome(arguments, &feeding("{ file = 'bad.jsonl' }"));
        assert!(
            code == Some(2)
                && output.contains("bad.jsonl:2: the record that begins here is invalid JSON"),
            "{arguments:?}: {output}"
        );
    }
}

#[test]
fn mistakes_in_the_new_tables_are_named() {
    let flow = |keys: &str| format!("{}[[flow]]\nfrom = 'orders'\n{keys}\n", feeding("{}"));
    let app = "[[apps]]\nname = 'a'\ncommand = ['true']\nlisten = 1\n";
    for (plan, expected) in [
        (feeding("{ template = '{idd}' }"), "p.toml:10:24"),
        (feeding("{ template = '{id}', size = '1 KiB' }"), "`size`"),
        (
            feeding("{ key = 'k' }"),
            "`key` requires `template`, `template-file` or `file`",
        ),
        (
            feeding(
                "{ template = '{}', avro = { schema = 'o.avsc', registry = 'http://a:pencil@host' \
                 } }",
            ),
            "without credentials",
        ),
        (flow("to = 'orders'"), "`to` is the same topic as `from`"),
        (
            flow("to = 'b'\nid = 'orderId'"),
            "is not the place of an ID",
        ),
        (
            flow("to = 'b'\noutput-id = 'key'"),
            "name both `id` and `output-id`",
        ),
        (
            flow("to = 'b'\napp = 'biling'"),
            "unknown application `biling`",
        ),
        (format!("{app}count = 2"), "`listen` serves one instance"),
        (
            format!("{app}[[step]]\nat = '0s'\nscale = {{ group = 'a', to = 2 }}"),
            "`a` has `listen`",
        ),
    ] {
        let (code, output) = outcome(&["plan", "check", "in/p.toml"], &plan);
        assert!(
            code == Some(2) && output.contains(expected) && !output.contains("pencil"),
            "{plan}: {output}"
        );
    }
}

#[test]
fn commands_of_a_plan_need_permission_even_beside_a_typed_application() {
    for table in [
        "[[flow]]\nfrom = 'orders'\ncommand = ['true']",
        "[[flow]]\nfrom = 'orders'\nto = 'b'\nbefore = ['true']",
        "[[check]]\ncommand = ['true']",
        "[[helper]]\nname = 'h'\ncommand = ['true']",
    ] {
        let plan = feeding("{}") + table;
        let code = |more: &[&str]| outcome(&[&["run", "in/p.toml"], more].concat(), &plan).0;
        assert_eq!(
            [code(&[]), code(&["--", "true"]), code(&["--allow-exec"])],
            [Some(2), Some(2), Some(3)],
            "{table}"
        );
    }
}

#[test]
fn a_taken_port_is_an_error_before_a_cluster_starts() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port().to_string();
    let (code, output) = outcome(&["run", "in/p.toml", "--listen", &port, "--", "true"], "");
    assert!(
        code == Some(3) && output.contains(&format!("cannot listen on port {port}")),
        "{output}"
    );
}

#[test]
fn the_suite_distinguishes_templates_from_records_and_builds_the_flows() {
    let arguments = "suite --dry-run --feed a=in/t.json --feed b=in/r.jsonl --flow a:out:dead \
                     --flow b --sink cat --listen 9092 -- true";
    let (code, output) = outcome(&Vec::from_iter(arguments.split(' ')), "");
    let plan: toml::Table = output
        .parse()
        .unwrap_or_else(|_| panic!("{code:?}: {output}"));
    let plan = serde_json::to_value(plan).unwrap();
    assert!(
        plan["producers"][1]["record"]["template-file"].is_string()
            && plan["producers"][2]["record"]["file"].is_string(),
        "{output}"
    );
    let flows = json!(
        [
            { "from": "a", "to": "out", "dead-letter": "dead" },
            { "from": "b", "command": ["sh", "-c", "cat"] }
        ]
    );
    assert_eq!(plan["flow"], flows);
    assert!(
        !output.contains("scale ="),
        "a fixed port serves one instance"
    );
}

/// Runs a plan against a schema registry that sends these responses. Returns the requested paths
/// and the command's output.
fn run_with_registry(
    more_keys: &str,
    more: &[&str],
    responses: &'static [(u16, &str)],
) -> (Vec<String>, String) {
    run_with_schema(
        ("avro", "o.avsc", json!({ "schema": SCHEMA })),
        more_keys,
        more,
        responses,
    )
}

/// `posted` is the body that the registry must get.
fn run_with_schema(
    (format, file, posted): (&str, &str, serde_json::Value),
    more_keys: &str,
    more: &[&str],
    responses: &'static [(u16, &str)],
) -> (Vec<String>, String) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/base/", listener.local_addr().unwrap());
    let serve = move |(status, body): &(u16, &str)| {
        let mut stream = BufReader::new(listener.accept().unwrap().0);
        let head = Vec::from_iter(
            (&mut stream)
                .lines()
                .map(Result::unwrap)
                .take_while(|line| !line.is_empty()),
        );
        let length = head
            .iter()
            .find_map(|line| line.strip_prefix("content-length: "))
            .map_or(0, |length| length.parse().unwrap());
        let mut request = vec![0; length];
        stream.read_exact(&mut request).unwrap();
        assert_eq!(
            serde_json::from_slice::<serde_json::Value>(&request)
                .ok()
                .as_ref(),
            head[0].starts_with("POST").then_some(&posted)
        );
        assert!(
            head.contains(&"authorization: Basic YW5uOnBlbmNpbA==".to_owned()),
            "{head:?}"
        );
        write!(
            stream.get_mut(),
            "HTTP/1.1 {status} -\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        )
        .unwrap();
        head[0].split(' ').nth(1).unwrap().to_owned()
    };
    let server = std::thread::spawn(move || Vec::from_iter(responses.iter().map(serve)));
    let plan = feeding(&format!(
        "{{ template-file = 't.json', {format} = {{ schema = '{file}', registry = \
         '{url}'{more_keys} }} }}"
    ));
    let output = outcome(&[&["run", "in/p.toml"], more].concat(), &plan).1;
    (server.join().unwrap(), output)
}

#[test]
fn a_schema_is_registered_only_on_request() {
    const LOOKUP: &str = "/base/subjects/orders-value";
    const REGISTER: &str = ", register = 'if-missing'";
    let (requested, output) = run_with_registry("", &[], &[(404, "{}")]);
    assert!(
        requested == [LOOKUP]
            && output.contains("does not have this schema under the subject \"orders-value\""),
        "{output}"
    );
    assert!(
        run_with_registry(REGISTER, &[], &[])
            .1
            .contains("registers a schema; review it with --dry-run, then add --allow-exec")
    );
    let (requested, output) = run_with_registry(
        REGISTER,
        &["--allow-exec"],
        &[(404, "{}"), (200, r#"{"id":4}"#)],
    );
    assert!(
        requested == [LOOKUP.to_owned(), format!("{LOOKUP}/versions")]
            && output.contains("container engine"),
        "{output}"
    );
    assert!(
        run_with_registry(REGISTER, &["--allow-exec"], &[(200, r#"{"id":4}"#)])
            .1
            .contains("container engine")
    );
}

#[test]
fn a_protobuf_schema_is_also_looked_up_in_its_normal_form_and_the_latest_version_is_offered() {
    const PROTO: &str = "syntax = 'proto3'; import 'google/type/date.proto'; message M { string \
                         id = 1; google.type.Date on = 2; }";
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, PROTO).unwrap();
    let schema = || {
        (
            "protobuf",
            file.path().to_str().unwrap(),
            json!({ "schema": PROTO, "schemaType": "PROTOBUF", "references": [] }),
        )
    };
    let (requested, output) = run_with_schema(
        schema(),
        ", register = 'if-missing'",
        &["--allow-exec"],
        &[(404, "{}"), (200, r#"{"id":4}"#)],
    );
    assert!(
        requested[1].ends_with("/orders-value?normalize=true")
            && output.contains("container engine"),
        "{output}"
    );
    let (_, output) = run_with_schema(
        schema(),
        "",
        &[],
        &[(404, "{}"), (404, "{}"), (200, r#"{"id":4,"version":2}"#)],
    );
    assert!(
        output.contains("`id = 4`") && !output.contains("if-missing"),
        "{output}"
    );
}

/// The recording replayed a file that no longer exists, whose IDs look like markup and formulas.
#[test]
fn a_stored_flow_opens_without_its_files_and_its_ids_stay_text() {
    let (folder, run) = replayed("flows/store");
    let flow = &run["flows"][0];
    let finding = &run["flows"][0]["findings"][0];
    assert_eq!(
        json!([run["verdict"], run["apps"][0]["reason_codes"]]),
        json!(["FAIL", ["flow_broken"]])
    );
    assert_eq!(
        json!([finding["kind"], finding["count"], finding["incident"]]),
        json!(["missing", flow["missing"], 1])
    );
    let read = |name: &str| std::fs::read_to_string(folder.path().join(name)).unwrap();
    assert!(
        finding["examples"][0]["id"]
            .as_str()
            .unwrap()
            .starts_with("=<b>")
    );
    assert!(
        read("flows.csv").contains(",'=<b>")
            && read("report.html").contains("=&lt;b&gt;")
            && !read("report.html").contains("=<b>")
    );
    for name in ["facts.jsonl", "report.html", "flows.csv"] {
        assert!(
            !read(name).contains("private-customer"),
            "{name} holds a payload"
        );
    }
    assert!(!run.to_string().contains("private-customer"));
}

#[test]
fn a_condition_or_a_source_that_cannot_work_is_rejected() {
    let avro = feeding("{ template-file = 't.json', avro = { schema = 'o.avsc', id = 1 } }");
    let rows = [
        (
            feeding("{}"),
            "from = 'orders'\nwhen = 'amount > 1'",
            "`when` is not a condition",
        ),
        (
            avro,
            "from = 'orders'\nwhen = '/amount > 1'",
            "a JSON pointer needs JSON values",
        ),
        (
            feeding("{}"),
            "source = ['true']\nid = 'key'",
            "the lines of `source` have no key",
        ),
        (feeding("{}"), "source = ['true']", "--allow-exec"),
    ];
    for (plan, keys, expected) in rows {
        let (code, output) = outcome(
            &["run", "in/p.toml"],
            &format!("{plan}[[flow]]\nto = 'out'\n{keys}\n"),
        );
        assert!(
            code == Some(2) && output.contains(expected),
            "{keys}: {output}"
        );
    }
}

#[test]
fn a_dry_run_says_what_it_assumed_about_a_file() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("r.csv"), "name,city\rann,oslo\r").unwrap();
    for (format, records, has_remark) in [("auto", 1, true), ("csv", 1, false), ("lines", 2, false)]
    {
        let record = format!("{{ file = 'r.csv', format = '{format}' }}");
        let plan = format!(
            "name = 'p'\ntopic = [{{ name = 'orders', partitions = 1, replication = 1 }}]\n{}",
            feeding(&record)
        );
        std::fs::write(folder.path().join("p.toml"), plan).unwrap();
        let output = text(
            &chaos(&["run", "p.toml", "--dry-run"])
                .current_dir(&folder)
                .output()
                .unwrap(),
        );
        assert!(
            output.contains(&format!("of {records} in the file")),
            "{output}"
        );
        assert_eq!(
            output.contains("its first row is a header"),
            has_remark,
            "{output}"
        );
    }
}
