//! `config-file` and `--set`: what is read, how problems are located, and what a run stores.

use std::fs;

use chaos_plan::vary::{self, Change};
use chaos_plan::{Parsed, PlanError};
use kafka_chaos::run::compare::Manifest;
use tempfile::TempDir;

use crate::plan_properties::joined;
use crate::program::{chaos, text};

const PRODUCER: &str = include_str!("../data/properties/producer.properties");
const PLAN: &str = r#"name = "files"
topic = [{ name = "t", partitions = 1, replication = 1 }]

[[producers]]
name = "p"
topics = ["t"]
rate = "20/s"
config-file = "conf/a.properties"
config = { queue.buffering.max.ms = 7 }
"#;

fn folder(plan: &str, file: impl AsRef<[u8]>) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir(folder.path().join("conf")).unwrap();
    fs::write(folder.path().join("plan.toml"), plan).unwrap();
    fs::write(folder.path().join("conf/a.properties"), file).unwrap();
    folder
}

/// The files are deleted before this returns.
fn load(plan: &str, file: impl AsRef<[u8]>) -> Result<Parsed, PlanError> {
    chaos_plan::read_file(&folder(plan, file).path().join("plan.toml"))
}

fn run(folder: &TempDir, arguments: &str) -> (Option<i32>, String) {
    let output = chaos(&arguments.split(' ').collect::<Vec<_>>())
        .env_remove("CHAOS_KAFKA")
        .current_dir(folder)
        .output()
        .unwrap();
    (output.status.code(), text(&output))
}

#[test]
fn a_file_is_read_however_it_was_saved_and_the_plan_overrides_it() {
    let windows = format!(
        "\u{feff}{}",
        PRODUCER.replace("ALL\n", "ALL \t\n").replace('\n', "\r\n")
    );
    let utf16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let repeated = format!("# Jürgen\nacks=0\n{PRODUCER}");
    let latin_1 = [&b"# J\xfcrgen\n"[..], PRODUCER.as_bytes()].concat();
    for file in [
        PRODUCER.as_bytes(),
        &latin_1,
        windows.as_bytes(),
        &utf16,
        repeated.as_bytes(),
    ] {
        let plan = load(PLAN, file).unwrap().plan;
        assert_eq!(
            joined(&plan.producers[0].config),
            "acks=all batch.size=32768 compression.type=lz4 linger.ms=7"
        );
    }
}

#[test]
fn problems_name_the_file_and_line() {
    let error = load(PLAN, PRODUCER.replace("32768", "32k")).unwrap_err();
    insta::assert_snapshot!(error.render(false));
    for line in ["acks=\"all\"", "acks=all # safest"] {
        assert!(
            load(PLAN, line)
                .unwrap_err()
                .to_string()
                .contains("quotes and trailing comments are part of the value"),
            "{line}"
        );
    }
}

#[test]
fn the_stored_plan_needs_no_file_and_holds_no_secret() {
    let more = "security.protocol=SASL_SSL\nKAFKA_SSL_KEY_PASSWORD=made-up\nconfig.providers=https://me:made-up@host\n";
    let checked = load(PLAN, [PRODUCER, more].concat()).unwrap();
    let changes = [Change::Vary("producers.p.config.acks=1,all".to_owned())];
    let variants = vary::variants("plan.toml", &checked.plan.source.text, &changes).unwrap();
    let manifest = Manifest::of(&checked.plan, &changes, 2, None, &variants);
    let everything = format!("{checked:?} {} {manifest:?}", checked.warnings);
    assert!(
        !everything.contains("made-up") && !everything.contains("example.com"),
        "{everything}"
    );
    assert!(
        everything.contains("`security.protocol` is ignored: the cluster uses PLAINTEXT"),
        "{everything}"
    );
    let resumed = manifest.variants("stored".as_ref()).unwrap();
    assert_eq!(
        joined(&resumed[0].checked.plan.producers[0].config),
        "acks=1 batch.size=32768 compression.type=lz4 linger.ms=7"
    );
    // A stored plan can be rerun as a file, even if its config files have changed.
    assert_eq!(
        load(&manifest.plan_text, "acks=0")
            .unwrap()
            .plan
            .source
            .text,
        manifest.plan_text
    );
}

#[test]
fn brokers_and_consumer_groups_take_files() {
    let server = "node.id=7\nlisteners=SSL://:9093\nKAFKA_NUM_IO_THREADS=3\nnum.partitions=2\nssl.\
                  keystore.location=/made-up\ndelegation.token.secret.key=made-up\nauthorizer.\
                  class.name=A\nplugin.unlock=made-up\n";
    let cluster = "[cluster]\nconfig-file = 'conf/a.properties'\nconfig = { num.partitions = 5 }\n";
    let base = PLAN.replace("config-file", "# ");
    let checked = load(&(base.clone() + cluster), server).unwrap();
    assert_eq!(
        joined(&checked.plan.cluster.config),
        "num.io.threads=3 num.partitions=5"
    );
    assert!(!checked.plan.source.text.contains("made-up"));
    assert_eq!(
        checked.warnings.lines(),
        [
            "conf/a.properties:8:1: Kafka 4.3.0 has no broker property `plugin.unlock`; check the \
             name"
        ]
    );

    let group = base
        + "[[consumer-groups]]\nname = 'g'\ntopics = ['t']\nconfig-file = 'conf/a.properties'\n";
    let consumer = "group.id=billing\nenable.auto.commit=false\nfetch.wait.max.ms=50\ndefault.api.\
                    timeout.ms=5\n";
    let error = load(&group, consumer).unwrap_err().to_string();
    assert!(
        error.contains("conf/a.properties:2:1") && error.contains("choose the mode with `commit`"),
        "{error}"
    );
    let folder = folder(&(group + "commit = 'Sync'\n"), consumer);
    let (code, shown) = run(&folder, "plan show plan.toml");
    assert_eq!(code, Some(0), "{shown}");
    for part in [
        "fetch.max.wait.ms",
        "`group.id` is ignored",
        "the librdkafka engine has no property `default.api.timeout.ms`",
    ] {
        assert!(shown.contains(part), "{part}: {shown}");
    }
}

#[test]
fn unusable_files_are_rejected_without_showing_their_content() {
    let large = "#".repeat(300_000);
    let many = "a.b=1\n".repeat(1_001);
    for (path, file, expected) in [
        ("conf/b.properties", "", "conf/b.properties: No such file"),
        ("conf", "", "not a regular file"),
        (
            "conf/a.properties",
            &large,
            "exceeds the limit of 262144 bytes",
        ),
        (
            "conf/a.properties",
            &many,
            "has 1001 properties; the limit is 1000",
        ),
        (
            "conf/a.properties",
            "[made-up]\nacks=1",
            "a.properties:1: this line is not a property",
        ),
        (
            "conf/a.properties",
            "ssl.key.password=\nmade-up",
            "a.properties:2: this line is not a property",
        ),
        (
            "conf/a.properties",
            "ssl.keystore.key=-----BEGIN\nMIIE+made-up/A==",
            "a.properties:2: this line is not a property",
        ),
    ] {
        let error = load(&PLAN.replace("conf/a.properties", path), file)
            .unwrap_err()
            .render(false);
        assert!(
            error.contains(expected)
                && error.contains("plan.toml:8:15")
                && !error.contains("made-up"),
            "{error}"
        );
    }
    assert!(
        chaos_plan::read("plan.toml", PLAN)
            .unwrap_err()
            .to_string()
            .contains("conf/a.properties has not been read")
    );
}

#[test]
fn files_can_be_varied_and_a_copied_plan_reads_them_again() {
    let folder = folder(PLAN, "acks=1");
    fs::write(folder.path().join("b.properties"), "acks=2").unwrap();
    let compare =
        "compare plan.toml --dry-run --vary producers.p.config-file=conf/a.properties,b.properties";
    let (code, printed) = run(&folder, compare);
    assert!(
        code == Some(2)
            && printed.contains("b.properties:1:1")
            && printed.contains("`acks` must be one of"),
        "{printed}"
    );
    fs::write(folder.path().join("b.properties"), "acks=0").unwrap();
    assert_eq!(run(&folder, compare).0, Some(0));
    assert_eq!(
        run(&folder, "plan new copy --template plan.toml --out -").1,
        PLAN.replacen("files", "copy", 1)
    );
}

#[test]
fn set_overrides_keys_of_the_plan() {
    let folder = folder(PLAN, PRODUCER);
    fs::write(folder.path().join("b.properties"), "acks=2").unwrap();
    let set = |arguments: &str| {
        run(
            &folder,
            &format!("run plan.toml --dry-run --set {arguments}"),
        )
    };
    let (code, printed) =
        set("seed=4 --set seed=5 --seed 6 --set cluster.kafka=4.0 --kafka 3.9.2 --set name=a,b");
    assert!(
        code == Some(0)
            && printed.contains("a,b: dry run")
            && printed.contains("plan.toml, seed 5, Kafka 4.0.2"),
        "{printed}"
    );
    assert!(
        printed.contains("note: conf/a.properties:2:1: `bootstrap.servers` is ignored"),
        "{printed}"
    );
    for (arguments, expected) in [
        ("seed", "--set 'seed': missing `=`"),
        ("producers.q.count=2", "`producers` has no entry `q`"),
        ("producers.p.count=0", "plan.toml with --set:"),
        ("producers.p.config-file=b.properties", "b.properties:1:1"),
        (
            "cluster.config.delegation.token.secret.key=made-up",
            "a secret cannot be set on the command line",
        ),
    ] {
        let (code, printed) = set(arguments);
        assert!(
            code == Some(2) && printed.contains(expected) && !printed.contains("made-up"),
            "{arguments}: {printed}"
        );
    }
}
